/**
 * Reads the children of a service's node for an index, in slices if the caller must not hold the
 * event loop. The index applies events meanwhile, so it may see a node twice but misses none.
 */
import type { TreeNode } from '../../../common/model/node.js';
import { lastPathSegment } from '../../../common/model/path.js';
import type { Tree } from '../../state/state-machine.js';

export class ServiceLoader {
  readonly #tree: Tree;
  readonly #path: string;
  /** The last child that was read, or undefined once all were. */
  #cursor: string | undefined = '';

  constructor(tree: Tree, path: string) {
    this.#tree = tree;
    this.#path = path;
  }

  get hasStarted(): boolean {
    return this.#cursor !== '';
  }

  get isDone(): boolean {
    return this.#cursor === undefined;
  }

  /** Returns the next children: all, or at most `limit`. Fewer than that means that it is done. */
  take(limit = Number.POSITIVE_INFINITY): readonly TreeNode[] {
    const after = this.#cursor;
    if (after === undefined) return [];
    const request = { after, limit, bytesMax: Number.POSITIVE_INFINITY, withData: true };
    const { nodes = [], more } = this.#tree.children(this.#path, request) ?? {};
    this.#cursor = more ? lastPathSegment(nodes.at(-1)!.path) : undefined;
    return nodes;
  }
}
