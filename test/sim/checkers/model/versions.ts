/**
 * Every node as it was at every revision, written in the order of revisions and read at any. What it returns
 * never changes afterwards.
 */
import type { TreeNode } from '../../../../src/model/node.js';
import { compareNames, comparePaths, parentPath } from '../../../../src/model/path.js';
import { isMeant } from './equal.js';

interface Version {
  readonly revision: number;
  /** undefined: gone. */
  readonly node: TreeNode | undefined;
}

type Place = Parameters<typeof isMeant>[0];

export class Versions {
  readonly #byPath = new Map<string, Version[]>();
  /** Of each parent, the paths of all that were ever below it. */
  readonly #children = new Map<string, string[]>();
  #sorted: string[] | undefined;

  /** As of now. */
  get(path: string): TreeNode | undefined {
    return this.#byPath.get(path)?.at(-1)?.node;
  }

  at(path: string, revision: number): TreeNode | undefined {
    const versions = this.#byPath.get(path);
    return versions === undefined ? undefined : versions[after(versions, revision) - 1]?.node;
  }

  /** Later than any before, or the same again, which replaces it. */
  put(path: string, revision: number, node: TreeNode | undefined): void {
    const versions = this.#byPath.get(path);
    if (versions === undefined) return this.#add(path, { revision, node });
    if (versions.at(-1)!.revision === revision) versions.pop();
    versions.push({ revision, node });
  }

  #add(path: string, version: Version): void {
    this.#byPath.set(path, [version]);
    this.#sorted = undefined;
    const parent = parentPath(path);
    if (parent === undefined) return;
    const siblings = this.#children.get(parent);
    if (siblings === undefined) this.#children.set(parent, [path]);
    else siblings.push(path);
  }

  /** By name. */
  childrenAt(path: string, revision: number): TreeNode[] {
    return this.#nodesAt(this.#children.get(path) ?? [], revision).sort((a, b) =>
      compareNames(a.path, b.path),
    );
  }

  /** The node and all below it, in the order of a walk. */
  subtreeAt(path: string, revision: number): TreeNode[] {
    this.#sorted ??= [...this.#byPath.keys()].sort(comparePaths);
    const within = this.#sorted.filter((one) => isMeant({ path, scope: 'subtree' }, one));
    return this.#nodesAt(within, revision);
  }

  /** What a watch of this place is shown first. In no order that is promised. */
  scopeAt({ path, scope }: Place, revision: number): TreeNode[] {
    if (scope === 'children') return this.childrenAt(path, revision);
    return scope === 'subtree' ? this.subtreeAt(path, revision) : this.#nodesAt([path], revision);
  }

  /** As it was then, for whoever asks what would have happened. */
  asOf(revision: number): Pick<Versions, 'get' | 'put' | 'live'> {
    return {
      get: (path) => this.at(path, revision),
      put: () => {},
      live: () => this.subtreeAt('/', revision),
    };
  }

  /** Everything there is now. */
  *live(): Iterable<TreeNode> {
    for (const versions of this.#byPath.values()) {
      const { node } = versions.at(-1)!;
      if (node !== undefined) yield node;
    }
  }

  /** Each change of a path after the first revision and up to the second. */
  *changes(path: string, [from, to]: readonly [number, number]): Iterable<Version> {
    const versions = this.#byPath.get(path) ?? [];
    for (let i = after(versions, from); i < versions.length; i++) {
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

/** How many versions are of this revision or older. */
function after(versions: readonly Version[], revision: number): number {
  let low = 0;
  let high = versions.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (versions[middle]!.revision <= revision) low = middle + 1;
    else high = middle;
  }
  return low;
}
