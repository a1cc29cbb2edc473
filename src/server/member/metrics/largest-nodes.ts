/**
 * Finds the nodes with the most data and the most children by scanning the whole tree one page at a
 * time.
 */

import type { Steps } from '../../../common/lib/time/time-slicing.js';
import type { LargeNode, LargestNodes } from '../../../common/model/diagnostics.js';
import { PAGE_BYTES_MAX, PAGE_NODES_MAX } from '../../../common/model/limits.js';
import type { Tree } from '../../state/state-machine.js';

const PAGE_OPTIONS = { limit: PAGE_NODES_MAX, bytesMax: PAGE_BYTES_MAX, withData: false };

/** Returns the top `count` nodes by size and by child count, largest first. */
export function* findLargestNodes(tree: () => Tree, count: number): Steps<LargestNodes> {
  const byBytes: LargeNode[] = [];
  const byChildren: LargeNode[] = [];
  for (let pageCursor: string | undefined; ;) {
    const { nodes, more } = tree().subtree('/', { ...PAGE_OPTIONS, after: pageCursor });
    for (const { path, stat } of nodes) {
      const node = { path, bytes: stat.dataLength, children: stat.childCount };
      if (node.bytes > 0) insertIfAmongLargest(byBytes, node, count, ({ bytes }) => bytes);
      if (node.children > 0)
        insertIfAmongLargest(byChildren, node, count, ({ children }) => children);
    }
    if (!more) return { byBytes, byChildren };
    pageCursor = nodes.at(-1)!.path;
    yield;
  }
}

/** Inserts the item into a list sorted in descending order, if it is among the `count` largest. */
export function insertIfAmongLargest<Item>(
  largest: Item[],
  item: Item,
  count: number,
  sizeOf: (item: Item) => number,
): void {
  const size = sizeOf(item);
  // Fast path: most items are smaller than every item in the list.
  if (largest.length >= count && sizeOf(largest.at(-1)!) >= size) return;
  const position = largest.findIndex((entry) => sizeOf(entry) < size);
  largest.splice(position < 0 ? largest.length : position, 0, item);
  if (largest.length > count) largest.pop();
}
