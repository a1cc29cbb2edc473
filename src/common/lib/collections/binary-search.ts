/**
 * Binary search over a sorted array. Returns the number of leading items for which `isBefore` is
 * true (the partition point); it must be false for all later items.
 */
export function countBefore<Item>(
  sortedItems: readonly Item[],
  isBefore: (item: Item) => boolean,
): number {
  let low = 0;
  let high = sortedItems.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(sortedItems[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}
