/**
 * Content-defined chunking of long lists, as in rsync's and restic's deduplication. A block keeps its
 * identity while its items do, so a change of one item leaves the cached parts of all others valid.
 */
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { Instance } from '../../common/model/instance.js';

/** A list up to this length is one block. It is also the mean distance between boundaries. */
const BLOCK_ITEMS = 64;
const GOLDEN_RATIO = 0x9e3779b1;

function startsBlock({ createRevision, ordinal }: Instance): boolean {
  return Math.imul(createRevision + ordinal, GOLDEN_RATIO) >>> 0 < 2 ** 32 / BLOCK_ITEMS;
}

/** Returns a function that splits an immutable list. `getInstance` gives an item's position. */
export function createBlockSplitter<Item extends object>(
  getInstance: (item: Item) => Instance,
): (list: readonly Item[]) => readonly (readonly Item[])[] {
  /** The latest blocks of a list, by their first items. Each of those items refers to the table. */
  const tables = new WeakMap<Item, Map<Item, readonly Item[]>>();
  const split = memoizeWeak((list: readonly Item[]) => {
    const slices: Item[][] = [];
    for (const item of list)
      if (slices.length === 0 || startsBlock(getInstance(item))) slices.push([item]);
      else slices.at(-1)!.push(item);
    const table =
      slices.map(([first]) => tables.get(first!)).find(Boolean) ?? new Map<Item, readonly Item[]>();
    const blocks = slices.map((slice) => {
      const known = table.get(slice[0]!);
      return known?.length === slice.length && known.every((it, i) => it === slice[i])
        ? known
        : slice;
    });
    table.clear();
    for (const block of blocks) tables.set(block[0]!, table.set(block[0]!, block));
    return blocks;
  });
  return (list) => (list.length <= BLOCK_ITEMS ? [list] : split(list));
}
