/**
 * The view of the tree for ZooKeeper clients. In ZooKeeper an ephemeral node ends with its session,
 * so a listed suspect whose session timed out is *hidden* from these clients. Restored suspects and
 * suspects from a probe timeout stay visible. If there are no placeholder sessions, this code
 * visits no nodes.
 */
import { type NameList, NO_NAMES, type NodeStat } from '../model/node.js';
import { isWithin, lastPathSegment, parentPath } from '../model/path.js';
import type { NodeRecord, NodeTable } from './nodes.js';
import type { SessionTable } from './sessions.js';
import type { SuspectTable } from './suspects.js';

interface Tables {
  readonly nodes: NodeTable;
  readonly sessions: SessionTable;
  readonly suspects: SuspectTable;
}

export class HiddenNodes {
  readonly #state: Tables;
  /**
   * Cache of visible child names, keyed by the complete name list. Hiding or reclaiming a child
   * raises `childrenRevision`, which invalidates the entry.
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

  /** The hidden children of a node, in no particular order. */
  childrenOf(path: string): NodeRecord[] {
    const { nodes, suspects } = this.#state;
    if (!this.mayExist) return [];
    const children = suspects.inService(path).map((row) => nodes.get(row.path));
    return children.filter((node): node is NodeRecord => this.includes(node));
  }

  /** The stat of the node at `path`, with a child count that omits hidden children. */
  visibleStat(path: string, stat: NodeStat): NodeStat {
    const hidden = this.mayExist ? this.childrenOf(path).length : 0;
    return hidden === 0 ? stat : { ...stat, childCount: stat.childCount - hidden };
  }

  /** The names of the children that are not hidden. Not for use within a transaction. */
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
   * Counts the hidden nodes under `path`, descending only into nodes for which `mayEnter` returns
   * true.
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
function omitNames(list: NameList, omitted: ReadonlySet<string>): NameList {
  if (omitted.size === 0) return list;
  const parts = list.parts.map((part) => {
    const chunkNames = Array.from({ length: part.size }, (_, index) => part.at(index));
    const visibleNames = chunkNames.filter((name) => !omitted.has(name));
    if (visibleNames.length === chunkNames.length) return part;
    return { size: visibleNames.length, at: (index: number) => visibleNames[index]! };
  });
  const omittedBytes = [...omitted].reduce((sum, name) => sum + name.length, 0);
  return { size: list.size - omitted.size, bytes: list.bytes - omittedBytes, parts };
}
