/** Estimates the memory of nodes that have been read from the tree. */
import { estimateExtensionBytes } from './instance-extension.js';
import type { TreeNode } from './node.js';

/** The memory of a node with its stat, besides its path, data and extension. */
export const NODE_BYTES = 250;

export function estimateNodeBytes({ path, data, extension }: TreeNode): number {
  return NODE_BYTES + path.length + data.length + estimateExtensionBytes(extension);
}

/** The list itself counts like a node, so that an empty one is not free. */
export function estimateNodesBytes(nodes: Iterable<TreeNode>): number {
  let bytes = NODE_BYTES;
  for (const node of nodes) bytes += estimateNodeBytes(node);
  return bytes;
}
