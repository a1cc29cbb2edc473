/**
 * Hides timed-out instances from ZooKeeper clients. Rollcall may keep an instance listed after its
 * session times out, but ZooKeeper clients expect an ephemeral node to disappear with its session.
 * Instances that were restored from a backup, or whose health probe timed out, stay visible.
 */
import { type NameList, NO_NAMES, type NodeStat } from '../../common/model/node.js';
import { isWithin, lastPathSegment, parentPath } from '../../common/model/path.js';
import type { NodeRecord, NodeTable } from './node-table.js';
import type { SessionTable } from './sessions.js';
import type { SuspectTable } from './suspect-instances.js';

interface Tables {
  readonly nodes: NodeTable;
  readonly sessions: SessionTable;
  readonly suspects: SuspectTable;
}

export class HiddenNodes {
  readonly #state: Tables;
  /**
   * Cache of the child names that ZooKeeper clients see, keyed by the complete name list. An entry
   * is invalid once the parent's `childrenRevision` changes, as it does when an instance times out
   * or registers again.
   */
  readonly #names = new WeakMap<NameList, { revision: number; names: NameList }>();

  constructor(state: Tables) {
    this.#state = state;
  }

  get mayExist(): boolean {
    return this.#state.sessions.placeholders.size > 0;
  }

  includes(node: NodeRecord | undefined): boolean {
    if (node === undefined || !this.mayExist) return false;
    return this.#state.sessions.get(node.owner)?.placeholderKind === 'loss';
  }

  has(path: string): boolean {
    return this.mayExist && this.includes(this.#state.nodes.get(path));
  }

  /**
   * Returns the children of a node that are hidden from ZooKeeper clients because their session
   * timed out, in no particular order.
   */
  childrenOf(path: string): NodeRecord[] {
    const { nodes, suspects } = this.#state;
    if (!this.mayExist) return [];
    const children = suspects.inService(path).map((row) => nodes.get(row.path));
    return children.filter((node): node is NodeRecord => this.includes(node));
  }

  /**
   * Returns a node's stat as ZooKeeper clients see it: the child count excludes instances whose
   * session timed out.
   */
  visibleStat(path: string, stat: NodeStat): NodeStat {
    const hiddenCount = this.mayExist ? this.childrenOf(path).length : 0;
    return hiddenCount === 0 ? stat : { ...stat, childCount: stat.childCount - hiddenCount };
  }

  /**
   * Returns the child names that ZooKeeper clients see, which exclude instances whose session timed
   * out. Do not call it while a transaction is being applied.
   */
  visibleNames(path: string): NameList {
    const parent = this.#state.nodes.get(path);
    if (parent?.children === undefined) return NO_NAMES;
    const allNames = parent.children.names();
    const revision = parent.stat.childrenRevision;
    const cached = this.#names.get(allNames);
    if (cached?.revision === revision) return cached.names;
    const names = omitNames(
      allNames,
      new Set(this.childrenOf(path).map((node) => lastPathSegment(node.path))),
    );
    this.#names.set(allNames, { revision, names });
    return names;
  }

  /**
   * Counts the timed-out instances under `path` that are hidden from ZooKeeper clients. It descends
   * only into nodes for which `mayEnter` returns true.
   */
  countBelow(path: string, mayEnter: (path: string) => boolean): number {
    let count = 0;
    for (const service of this.#state.suspects.services()) {
      if (!isWithin(service, path)) continue;
      const ancestors = [service, parentPath(service)!].filter((ancestor) =>
        isWithin(ancestor, path),
      );
      if (ancestors.every(mayEnter)) count += this.childrenOf(service).length;
    }
    return count;
  }
}

/**
 * Returns the name list without the omitted names. Unaffected chunks keep their object identity,
 * and thereby their cached encoding.
 */
export function omitNames(list: NameList, omittedNames: ReadonlySet<string>): NameList {
  if (omittedNames.size === 0) return list;
  const parts = list.parts.map((part) => {
    const chunkNames = Array.from({ length: part.size }, (_, index) => part.at(index));
    const visibleNames = chunkNames.filter((name) => !omittedNames.has(name));
    if (visibleNames.length === chunkNames.length) return part;
    return { size: visibleNames.length, at: (index: number) => visibleNames[index]! };
  });
  const omittedBytes = [...omittedNames].reduce((sum, name) => sum + name.length, 0);
  return { size: list.size - omittedNames.size, bytes: list.bytes - omittedBytes, parts };
}
