/**
 * Implements the `root` option: a prefix for all node paths of a client, like ZooKeeper's chroot.
 * Returned paths have the prefix removed. An invalid path is passed through unchanged, so that the
 * cluster rejects it.
 */

import type { TreeNode } from '../../common/model/node.js';
import { isWithin, ROOT } from '../../common/model/path.js';

export class PathPrefix {
  /** The path prefix, or empty if there is none. */
  readonly #root: string;

  constructor(root = '') {
    this.#root = root === ROOT ? '' : root;
  }

  get isEmpty(): boolean {
    return this.#root === '';
  }

  /** Converts a client path to the full path in the cluster. */
  toFullPath(path: string): string {
    if (this.#root === '' || typeof path !== 'string' || !path.startsWith(ROOT)) return path;
    return path === ROOT ? this.#root : this.#root + path;
  }

  /** Converts a full path in the cluster to the path that the client sees. */
  toClientPath(path: string): string {
    if (this.#root === '' || !isWithin(path, this.#root)) return path;
    return path === this.#root ? ROOT : path.slice(this.#root.length);
  }

  toClientNode(node: TreeNode): TreeNode {
    return this.isEmpty ? node : { ...node, path: this.toClientPath(node.path) };
  }
}

export const NO_ROOT = new PathPrefix();
