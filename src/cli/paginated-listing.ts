/** Paginated listing of children and subtrees. Only one page is in memory at a time. */
import type { Client, TreeNode } from '../client/index.js';

/**
 * Yields the children of a node in name order, by default without their data. With `recursive`,
 * yields the node itself and all its descendants, parents first.
 */
export async function* listNodes(
  client: Client,
  path: string,
  recursive = false,
  withData = false,
): AsyncGenerator<TreeNode> {
  let pageCursor: string | undefined;
  do {
    const { nodes, next } = await client.list(path, { after: pageCursor, recursive, withData });
    yield* nodes;
    pageCursor = next;
  } while (pageCursor !== undefined);
}

/** Collects up to `limit` items from an async iterable, without fetching further pages. */
export async function takeFirst<T>(source: AsyncIterable<T>, limit = Infinity): Promise<T[]> {
  const items: T[] = [];
  if (limit === 0) return items;
  for await (const item of source) {
    items.push(item);
    if (items.length >= limit) break;
  }
  return items;
}
