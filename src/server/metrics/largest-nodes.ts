/** The nodes that hold most, and those with most children: found by a walk over the whole tree, a page at a time. */

import type { LargeNode } from '../../model/diagnostics.js';
import { PAGE_BYTES_MAX, PAGE_NODES_MAX } from '../../model/limits.js';
import type { Tree } from '../../state/state-machine.js';

const PAGE = { limit: PAGE_NODES_MAX, bytesMax: PAGE_BYTES_MAX, withData: false };

export type LargestNodes = Awaited<ReturnType<typeof findLargest>>;

/** In both lists the largest are first. `pause` resolves when the member has done what was due. */
export async function findLargest(tree: () => Tree, count: number, pause: () => Promise<unknown>) {
  const byBytes: LargeNode[] = [];
  const byChildren: LargeNode[] = [];
  for (let after: string | undefined; ; ) {
    const { nodes, more } = tree().subtree('/', { ...PAGE, after });
    for (const { path, stat } of nodes) {
      const node = { path, bytes: stat.dataLength, children: stat.childCount };
      if (node.bytes > 0) keepLargest(byBytes, node, count, ({ bytes }) => bytes);
      if (node.children > 0) keepLargest(byChildren, node, count, ({ children }) => children);
    }
    if (!more) return { byBytes, byChildren };
    after = nodes.at(-1)!.path;
    await pause();
  }
}

/** Puts the item in its place, if it is among the `count` largest; the largest is the first. */
export function keepLargest<Item>(
  largest: Item[],
  item: Item,
  count: number,
  sizeOf: (item: Item) => number,
): void {
  const size = sizeOf(item);
  // Most are smaller than all of them.
  if (largest.length >= count && sizeOf(largest.at(-1)!) >= size) return;
  const at = largest.findIndex((one) => sizeOf(one) < size);
  largest.splice(at < 0 ? largest.length : at, 0, item);
  if (largest.length > count) largest.pop();
}
