/** Relates a node of the tree to the locks and groups that the member's query returns. */
import { decodeKey, GROUP_PART_NAMES, KEYS_NAME } from '../model/group-nodes.js';
import { childPath, isWithin, lastPathSegment, parentPath, ROOT } from '../model/path.js';
import { LAST_RUN_NAME } from '../model/periodic-run.js';
import { type Contender, isHolder, type Queue, type QueueFilter } from '../model/queues.js';

/** A lock, a permit, leadership, a place in a group or a key, which a program holds. */
export interface HeldLock
  extends Pick<Queue, 'path' | 'kind'>,
    Pick<Contender, 'node' | 'client' | 'host'> {
  /** Set for a key of a group. */
  readonly key?: string;
}

/** A node at most this far below the path of a queue can belong to it, as `shares/HASH/ID` does. */
const DEPTH_MAX = 3;

/** Returns the filters for the queues to which a node may belong, the nearest first. */
export function listEnclosingFilters(node: string): QueueFilter[] {
  const filters: QueueFilter[] = [];
  for (let path = node; path !== ROOT && filters.length <= DEPTH_MAX; path = parentPath(path)!) {
    const key = findKeyOfNode(path, node);
    filters.push({ path, isExact: true, ...(key !== undefined && { key, keyLimit: 1 }) });
  }
  return filters;
}

/** Returns the key whose lock is at `node`, if `group` is a group. */
export function findKeyOfNode(group: string, node: string): string | undefined {
  const isKey = parentPath(node) === childPath(group, KEYS_NAME);
  return isKey ? decodeKey(lastPathSegment(node)) : undefined;
}

/** Returns whether the node is that of the queue, or one that its recipe writes. */
export function isPartOfQueue({ path, kind, contenders }: Queue, node: string): boolean {
  if (node === path || node === childPath(path, LAST_RUN_NAME)) return true;
  if (contenders.some((contender) => isWithin(contender.node, node))) return true;
  return kind === 'group' && GROUP_PART_NAMES.some((name) => isWithin(node, childPath(path, name)));
}

/**
 * Returns what the deletion of a node with its subtree takes from running programs. `queues` are
 * those in the subtree, and those of `listEnclosingFilters`.
 */
export function selectHeldLocks(queues: readonly Queue[], deleted: string): HeldLock[] {
  const distinct = new Map(queues.map((queue) => [queue.path, queue]));
  return [...distinct.values()].flatMap(({ path, kind, contenders, keys }) =>
    contenders.filter(isHolder).flatMap(({ node, client, host, keyCount }): HeldLock[] => {
      const held = { path, kind, node, client, host };
      if (isWithin(node, deleted)) return [held];
      if (keyCount > 0 && deleted === childPath(path, KEYS_NAME)) return [held];
      const key = findKeyOfNode(path, deleted);
      const isOwner = keys.some((it) => it.key === key && it.owner === lastPathSegment(node));
      return isOwner ? [{ ...held, node: deleted, key: key! }] : [];
    }),
  );
}
