/**
 * The recent replacements of ACLs. They can hide nodes from a watch or reveal them without an event
 * that the watch may see, so it needs a resync, also if it resumes from before one (guarantee W11).
 */

import type { Revision } from '../../../common/model/id-types.js';
import { READ } from '../../../common/model/node.js';
import { isWithin, parentPath } from '../../../common/model/path.js';
import { type AclChange, isAllowedByAcl } from '../../state/acl.js';
import type { Tree } from '../../state/state-machine.js';
import { ACL_CHANGES_RETAINED_MAX } from '../limits.js';
import type { EventTarget, Watch } from './watch-types.js';

export class AclChangeHistory {
  readonly #tree: Tree;
  /** Oldest first. */
  readonly #changes: { readonly change: AclChange; readonly revision: Revision }[] = [];
  #lastChange: AclChange | undefined;
  /** The revision of the last change that is no longer retained. */
  #droppedRevision = 0;

  constructor(tree: Tree) {
    this.#tree = tree;
    this.#lastChange = tree.lastAclChange;
  }

  /** Records and returns the change that the last command has made, if any. */
  recordNew(): AclChange | undefined {
    const { lastAclChange: change, revision } = this.#tree;
    if (change === this.#lastChange || change === undefined) return undefined;
    this.#lastChange = change;
    this.#changes.push({ change, revision });
    if (this.#changes.length > ACL_CHANGES_RETAINED_MAX)
      this.#droppedRevision = this.#changes.shift()!.revision;
    return change;
  }

  /** Returns whether a change after `revision` may have altered what the watch sees. */
  hasChangedSince(watch: Watch, revision: Revision): boolean {
    if (revision < this.#droppedRevision) return isSubjectToAcls(watch);
    for (let i = this.#changes.length - 1; i >= 0 && this.#changes[i]!.revision > revision; i--) {
      const { change } = this.#changes[i]!;
      if (isInScope(change.path, watch.channel) && altersAccess(change, watch)) return true;
    }
    return false;
  }
}

/** Returns whether the node's ACL decides anything about what a watch of this target sees. */
export function isInScope(path: string, target: EventTarget): boolean {
  if (target.scope === 'subtree') return isWithin(path, target.path);
  return path === target.path || (target.scope === 'children' && parentPath(path) === target.path);
}

export function altersAccess({ previous, current }: AclChange, watch: Watch): boolean {
  const { identities } = watch.subscriber.binding;
  return (
    isSubjectToAcls(watch) &&
    isAllowedByAcl(previous, READ, identities) !== isAllowedByAcl(current, READ, identities)
  );
}

function isSubjectToAcls({ followsAcls, bypassesAcls }: Watch): boolean {
  return followsAcls && !bypassesAcls;
}
