/**
 * Multi-version (MVCC) store of the model: holds every node at every revision. Writes must come in
 * revision order; reads may use any revision. Returned nodes are immutable.
 */
import type { TreeNode } from '../../../../src/common/model/node.js';
import { compareNames, comparePaths, parentPath } from '../../../../src/common/model/path.js';
import { isInWatchScope } from './equal.js';

interface Version {
  readonly revision: number;
  /** The node, or undefined if it was deleted at this revision. */
  readonly node: TreeNode | undefined;
}

type WatchTarget = Parameters<typeof isInWatchScope>[0];

export class Versions {
  readonly #byPath = new Map<string, Version[]>();
  /** Maps each parent path to the paths of all children it has ever had. */
  readonly #children = new Map<string, string[]>();
  #sortedPaths: string[] | undefined;

  /** Returns the latest version of a node. */
  get(path: string): TreeNode | undefined {
    return this.#byPath.get(path)?.at(-1)?.node;
  }

  at(path: string, revision: number): TreeNode | undefined {
    const versions = this.#byPath.get(path);
    return versions === undefined
      ? undefined
      : versions[countVersionsUpTo(versions, revision) - 1]?.node;
  }

  /**
   * Stores a version. The revision must not be lower than the path's last one; the same revision
   * replaces it.
   */
  put(path: string, revision: number, node: TreeNode | undefined): void {
    const versions = this.#byPath.get(path);
    if (versions === undefined) return this.#add(path, { revision, node });
    if (versions.at(-1)!.revision === revision) versions.pop();
    versions.push({ revision, node });
  }

  #add(path: string, version: Version): void {
    this.#byPath.set(path, [version]);
    this.#sortedPaths = undefined;
    const parent = parentPath(path);
    if (parent === undefined) return;
    const siblings = this.#children.get(parent);
    if (siblings === undefined) this.#children.set(parent, [path]);
    else siblings.push(path);
  }

  /** Returns the children of a node at a revision, sorted by name. */
  childrenAt(path: string, revision: number): TreeNode[] {
    return this.#nodesAt(this.#children.get(path) ?? [], revision).sort((a, b) =>
      compareNames(a.path, b.path),
    );
  }

  /** Returns a node and all its descendants at a revision, in depth-first order. */
  subtreeAt(path: string, revision: number): TreeNode[] {
    this.#sortedPaths ??= [...this.#byPath.keys()].sort(comparePaths);
    const subtreePaths = this.#sortedPaths.filter((candidate) =>
      isInWatchScope({ path, scope: 'subtree' }, candidate),
    );
    return this.#nodesAt(subtreePaths, revision);
  }

  /** Returns the initial snapshot for a watch on this path and scope. The order is unspecified. */
  scopeAt({ path, scope }: WatchTarget, revision: number): TreeNode[] {
    if (scope === 'children') return this.childrenAt(path, revision);
    return scope === 'subtree' ? this.subtreeAt(path, revision) : this.#nodesAt([path], revision);
  }

  /**
   * Returns a view of the tree at a past revision that ignores writes, for evaluating what a
   * command would have done.
   */
  asOf(revision: number): Pick<Versions, 'get' | 'put' | 'live'> {
    return {
      get: (path) => this.at(path, revision),
      put: () => {},
      live: () => this.subtreeAt('/', revision),
    };
  }

  /** Yields all nodes that currently exist. */
  *live(): Iterable<TreeNode> {
    for (const versions of this.#byPath.values()) {
      const { node } = versions.at(-1)!;
      if (node !== undefined) yield node;
    }
  }

  /** Yields the versions of a path in the revision range (`from`, `to`]. */
  *changes(path: string, [from, to]: readonly [number, number]): Iterable<Version> {
    const versions = this.#byPath.get(path) ?? [];
    for (let i = countVersionsUpTo(versions, from); i < versions.length; i++) {
      if (versions[i]!.revision > to) return;
      yield versions[i]!;
    }
  }

  #nodesAt(paths: readonly string[], revision: number): TreeNode[] {
    const nodes: TreeNode[] = [];
    for (const path of paths) {
      const node = this.at(path, revision);
      if (node !== undefined) nodes.push(node);
    }
    return nodes;
  }
}

/** Returns the number of versions at or before a revision (binary search). */
function countVersionsUpTo(versions: readonly Version[], revision: number): number {
  let low = 0;
  let high = versions.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (versions[middle]!.revision <= revision) low = middle + 1;
    else high = middle;
  }
  return low;
}
