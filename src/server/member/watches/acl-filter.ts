/**
 * Filters watch events by ACL. Each event is checked against its node's ACL both at the time of the
 * event and now (guarantee W11), and against the ACLs of its ancestors, as a listing would be.
 * Connections with the same identities share the filtered batch, so that a protocol adapter encodes
 * it only once.
 */

import { isInstancePath, reduceToHostPort } from '../../../common/codec/instance.js';
import type { EventBatch, TreeEvent } from '../../../common/model/event.js';
import { asRevision, NO_SESSION, type SessionId } from '../../../common/model/id-types.js';
import { type NodeStat, READ, type TreeNode } from '../../../common/model/node.js';
import { parentPath } from '../../../common/model/path.js';
import type { Tree } from '../../state/state-machine.js';
import type { WatchScope } from '../member-api.js';
import type { Channel, Watch } from './watch-types.js';

export class WatchAclFilter {
  readonly #tree: Tree;
  /**
   * Cache of ACL-filtered event batches, by watch channel and client identities; an entry is
   * undefined if no event is visible. Cleared whenever the tree's revision changes.
   */
  #filteredCache = new WeakMap<EventBatch, Map<string, EventBatch | undefined>>();
  #cacheRevision = 0;
  /**
   * The last ACL of each deleted node. Needed because the event history still contains events of
   * its descendants. Oldest first; an entry is dropped when its deletion leaves that history.
   */
  readonly #deletedAclIds = new Map<string, Pick<TreeEvent, 'aclId' | 'revision'>>();

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /**
   * Records the ACLs of deleted nodes. Must be called with all events before they are delivered.
   */
  recordDeletions(events: readonly TreeEvent[]): void {
    for (const { type, path, aclId, revision } of events) {
      if (type !== 'deleted') continue;
      if (this.#deletedAclIds.size > 0) this.#deletedAclIds.delete(path);
      if (aclId !== 0) this.#deletedAclIds.set(path, { aclId, revision });
    }
    if (this.#deletedAclIds.size === 0 || events.length === 0) return;
    // These events are still to be delivered, even if they are too large for the history.
    const oldestRevision = Math.min(this.#tree.compactRevision, events[0]!.revision);
    for (const [path, { revision }] of this.#deletedAclIds) {
      if (revision >= oldestRevision) break;
      this.#deletedAclIds.delete(path);
    }
  }

  /** Fast path: returns whether every watcher of the channel may see the entire batch. */
  isVisibleToAll(batch: EventBatch, channel: Channel): boolean {
    if (!this.#tree.isRestricted) return true;
    return (
      this.#tree.rbac.mode !== 'enforce' &&
      batch.events.every(this.#createVisibilityTest(channel, (aclId) => aclId === 0))
    );
  }

  /**
   * Returns the events that the watch may see: the same batch object if all are visible, or
   * undefined if none are.
   */
  filterBatch(batch: EventBatch, watch: Watch): EventBatch | undefined {
    const { channel, subscriber } = watch;
    if (this.isVisibleToAll(batch, channel)) return batch;
    if (this.#isRegistrantWatch(watch)) return this.#filterForRegistrant(batch, watch);
    if (this.#cacheRevision !== this.#tree.revision) {
      this.#filteredCache = new WeakMap();
      this.#cacheRevision = this.#tree.revision;
    }
    const cache = this.#filteredCache.getOrInsertComputed(
      batch,
      () => new Map<string, EventBatch | undefined>(),
    );
    const key = `${channel.scope}:${channel.path}\n${subscriber.binding.identityKey}`;
    if (!cache.has(key)) cache.set(key, this.#computeFiltered(batch, watch));
    return cache.get(key);
  }

  /** Returns the reason if the client's roles no longer allow the watch. */
  getDenial({ subscriber, channel }: Watch): string | undefined {
    const { rbac } = this.#tree;
    const { identities } = subscriber.binding;
    if (rbac.mode !== 'enforce' || canWatch(rbac, identities, channel)) return undefined;
    return rbac.authorize(identities, 'read', channel.path).reason;
  }

  /**
   * Returns whether an ACL hides the watched node itself. The watch would look current and receive
   * nothing. A registration goes on, because its session still owns the instance.
   */
  isHidden({ subscriber, channel, followsAcls }: Watch): boolean {
    const { path, scope } = channel;
    const { identities, session } = subscriber.binding;
    if (!followsAcls || this.#tree.isAllowedByNodeAcl(path, identities)) return false;
    return !(
      scope === 'node' &&
      isInstancePath(path) &&
      isOwnedBy(session, this.#tree.stat(path)!)
    );
  }

  #isRegistrantWatch({ subscriber, channel }: Watch): boolean {
    const { rbac } = this.#tree;
    return (
      rbac.mode === 'enforce' && canWatchAsRegistrant(rbac, subscriber.binding.identities, channel)
    );
  }

  /**
   * Filters and redacts a batch for a client that watches its own registration. Not cached, because
   * the result is specific to its session.
   */
  #filterForRegistrant(batch: EventBatch, { subscriber, channel }: Watch): EventBatch | undefined {
    const { identities, session } = subscriber.binding;
    const events = this.#filterByAcl(identities, batch, channel);
    if (events.length === 0) return undefined;
    return { revision: batch.revision, events: events.map((event) => redactEvent(session, event)) };
  }

  #computeFiltered(batch: EventBatch, { subscriber, channel }: Watch): EventBatch | undefined {
    const { identities } = subscriber.binding;
    const { rbac } = this.#tree;
    if (rbac.mode === 'enforce' && !rbac.isAllowed(identities, 'read', channel.path))
      return undefined;
    const events = this.#filterByAcl(identities, batch, channel);
    if (events.length === batch.events.length) return batch;
    return events.length === 0 ? undefined : { revision: batch.revision, events };
  }

  /** Returns the events that the ACLs allow these identities to see. */
  #filterByAcl(identities: readonly string[], { events }: EventBatch, channel: Channel) {
    const isReader = (aclId: number) => this.#tree.allows(aclId, READ, identities, channel.path);
    return events.filter(this.#createVisibilityTest(channel, isReader));
  }

  /**
   * Creates a predicate for whether an event is visible. `allows` must accept the node's ACL and
   * those of its ancestors up to the watched node, because the event reveals their names. Each path
   * is looked up once for all events.
   */
  #createVisibilityTest(
    channel: Channel,
    allows: (aclId: number) => boolean,
  ): (event: TreeEvent) => boolean {
    const cache = new Map<string, AclChainNode>();
    const isByName = channel.scope === 'names';
    return ({ type, path, aclId, stat }) => {
      if (!isByName && !allows(aclId)) return false;
      let chainNode: AclChainNode | undefined = this.#getAclChain(path, channel, cache);
      // Start the check at the parent if the node's own ACL is not needed here: a deletion event
      // carries that ACL itself, and a name is visible to any client that may read the parent.
      if (isByName || type === 'deleted') chainNode = chainNode?.parent;
      for (; chainNode !== undefined; chainNode = chainNode.parent)
        if (!allows(getLatestAclId(chainNode, stat))) return false;
      return true;
    };
  }

  #getAclChain(
    path: string,
    channel: Channel,
    cache: Map<string, AclChainNode>,
  ): AclChainNode | undefined {
    const uncachedPaths: string[] = [];
    let ancestorPath: string | undefined = path;
    while (
      ancestorPath !== undefined &&
      ancestorPath.length >= channel.path.length &&
      !cache.has(ancestorPath)
    ) {
      uncachedPaths.push(ancestorPath);
      ancestorPath = parentPath(ancestorPath);
    }
    let parent = ancestorPath === undefined ? undefined : cache.get(ancestorPath);
    for (
      let nodePath = uncachedPaths.pop();
      nodePath !== undefined;
      nodePath = uncachedPaths.pop()
    ) {
      const previousAclId = this.#deletedAclIds.get(nodePath)?.aclId ?? 0;
      const { since: createdAtRevision, aclId: currentAclId } = this.#tree.accessAt(nodePath) ?? {
        since: 0,
        aclId: previousAclId,
      };
      parent = { parent, createdAtRevision, currentAclId, previousAclId };
      cache.set(nodePath, parent);
    }
    return parent;
  }
}

/**
 * One node in a chain of ancestors, with the ACLs needed for filtering. The node may have been
 * deleted.
 */
interface AclChainNode {
  readonly parent: AclChainNode | undefined;
  /** Revision at which the current node at this path was created. */
  readonly createdAtRevision: number;
  /** ID of the node's current ACL. */
  readonly currentAclId: number;
  /** ACL ID of the previously deleted node at this path. */
  readonly previousAclId: number;
}

/**
 * Returns the ACL that applies to an event with this stat. A node that is newer than the event's has
 * been deleted and recreated since, so the ACL of the deleted one applies.
 */
function getLatestAclId(node: AclChainNode, { createRevision }: NodeStat): number {
  return node.createdAtRevision > createRevision ? node.previousAclId : node.currentAclId;
}

const NO_REVISION = asRevision(0);
const REDACTED_STAT: Omit<NodeStat, 'kind' | 'owner'> = {
  createRevision: NO_REVISION,
  modifyRevision: NO_REVISION,
  childrenRevision: NO_REVISION,
  createTime: 0,
  modifyTime: 0,
  ttlMs: 0,
  version: 0,
  aclVersion: 0,
  createCount: 0,
  childCount: 0,
  dataLength: 0,
  ordinal: 0,
  sequence: 0,
  incarnation: NO_REVISION,
};

/** The path and scope of a watch, as needed for authorization. */
interface WatchTarget {
  readonly path: string;
  readonly scope: WatchScope;
}

type PermissionChecker = Pick<Tree['rbac'], 'isAllowed'>;

/**
 * Returns whether the client may watch this instance node only through its `register` permission,
 * without having `read`. Such a client sees its own instance in full, but only the address of an
 * instance that another client registered, as in an ID_IN_USE error.
 */
export function canWatchAsRegistrant(
  permissions: PermissionChecker,
  identities: readonly string[],
  { path, scope }: WatchTarget,
): boolean {
  return (
    scope === 'node' &&
    isInstancePath(path) &&
    !permissions.isAllowed(identities, 'read', path) &&
    permissions.isAllowed(identities, 'register', path)
  );
}

/** Returns whether the client's roles allow the watch. */
export function canWatch(
  permissions: PermissionChecker,
  identities: readonly string[],
  target: WatchTarget,
): boolean {
  return (
    permissions.isAllowed(identities, 'read', target.path) ||
    canWatchAsRegistrant(permissions, identities, target)
  );
}

export function redactNode(session: SessionId, node: TreeNode): TreeNode {
  if (isOwnedBy(session, node.stat)) return node;
  const { path, stat, data } = node;
  return { path, ...redactToAddress(stat, data) };
}

function redactEvent(session: SessionId, event: TreeEvent): TreeEvent {
  const { stat } = event;
  if (isOwnedBy(session, stat)) return event;
  const { type, path, revision, ordinal, cause, aclId, data, isHidden } = event;
  const hiddenField = isHidden && { isHidden };
  return {
    type,
    path,
    revision,
    ordinal,
    cause,
    aclId,
    ...hiddenField,
    ...redactToAddress(stat, data),
  };
}

/** Redacts the stat of a node that the session does not own, leaving only its kind and owner. */
export function redactStat(session: SessionId, stat: NodeStat): NodeStat {
  return isOwnedBy(session, stat) ? stat : { ...REDACTED_STAT, kind: stat.kind, owner: stat.owner };
}

function isOwnedBy(session: SessionId, { owner }: NodeStat): boolean {
  return owner !== NO_SESSION && owner === session;
}

function redactToAddress(stat: NodeStat, fullData: Uint8Array) {
  const data = reduceToHostPort(fullData);
  return { stat: { ...stat, dataLength: data.length }, data };
}
