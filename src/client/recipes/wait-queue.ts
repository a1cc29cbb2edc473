/**
 * Reads and watches of a wait queue, whose rules are in `common/model/wait-queue.ts`. New nodes join
 * only at the back, so a paginated listing finds all of a node's predecessors even if its pages are
 * read at different revisions.
 */

import { ignoreErrorCodes } from '../../common/model/errors.js';
import type { Cause } from '../../common/model/event.js';
import { PAGE_NODES_MAX, REQUEST_TIMEOUT_MS_MAX } from '../../common/model/limits.js';
import type { TreeNode } from '../../common/model/node.js';
import { formatEndCursor, isQueueNode, parsePrefix } from '../../common/model/wait-queue.js';
import type { TreeWatch } from '../core/watch.js';
import type * as api from '../types.js';

/**
 * Identifies a node as observed at `revision`. `createRevision` distinguishes it from a later node
 * at the same path.
 */
export interface ObservedNode {
  readonly path: string;
  readonly createRevision: api.RevisionNumber;
  readonly revision: api.RevisionNumber;
}

export interface Deletion {
  /** Why the node was deleted, or undefined if the deletion was not observed directly. */
  readonly cause: Cause | undefined;
  /**
   * True if a holder released the node, which it marks by clearing the data in the same revision.
   * The next waiter then needs no read to learn what else has happened to the queue.
   */
  readonly isRelease: boolean;
}

export interface DeletionListener {
  /** Called when a member has accepted the watch. */
  onLive?(): void;
  onDeleted(deletion: Deletion): void;
  /** Called if the watch ends first, with the error if it failed or undefined if it was closed. */
  onEnd(error: Error | undefined): void;
}

/**
 * Call options for lock operations that must not be abandoned with an unknown outcome. The call
 * ends early only if its session ends.
 */
export const MAX_TIMEOUT = { timeoutMs: REQUEST_TIMEOUT_MS_MAX } as const;

/** The first page of a scan is small, because the scan may skip most of the queue. */
const FIRST_PAGE_NODES = 8;

/** Lists all children of a path, following pagination. */
export async function listAllChildren(
  tree: api.Tree,
  path: string,
  options: api.ListOptions,
): Promise<Pick<api.Listing, 'nodes' | 'revision'>> {
  const firstPage = await tree.list(path, options);
  const nodes = [...firstPage.nodes];
  for (let { next: after } = firstPage; after !== undefined;) {
    const page = await tree.list(path, { ...options, after });
    nodes.push(...page.nodes);
    after = page.next;
  }
  return { nodes, revision: firstPage.revision };
}

export interface ScanOptions {
  readonly getCallOptions: () => api.CallOptions;
  /** Returns true if only the first of the numbered nodes with this prefix is needed. */
  readonly canSkip?: (prefix: string) => boolean;
}

/** Yields the nodes of a queue in name order, and nothing if the path does not exist. */
export async function* scanQueue(
  tree: api.Tree,
  path: string,
  { getCallOptions, canSkip }: ScanOptions,
): AsyncGenerator<{ readonly node: TreeNode; readonly revision: api.RevisionNumber }> {
  let limit = FIRST_PAGE_NODES;
  for (let after: string | undefined = ''; after !== undefined;) {
    const page: api.Listing | undefined = await tree
      .list(path, { ...getCallOptions(), after, limit })
      .catch(ignoreErrorCodes('NO_NODE'));
    if (page === undefined) return;
    for (const node of page.nodes.filter(isQueueNode)) yield { node, revision: page.revision };
    const prefix = parsePrefix(page.next ?? '');
    if (prefix !== undefined && isQueueNode(page.nodes.at(-1)!) && canSkip?.(prefix) === true) {
      after = formatEndCursor(prefix);
    } else {
      after = page.next;
      limit = Math.min(limit * 4, PAGE_NODES_MAX);
    }
  }
}

/**
 * Calls `onDeleted` once when the node is deleted, or `onEnd` if the watch ends first. Disposing
 * the result cancels both.
 */
export function onceDeleted(
  tree: api.Tree,
  node: ObservedNode,
  listener: DeletionListener,
): Disposable {
  const watch = tree.watch(node.path, { from: node.revision }) as TreeWatch;
  let isDone = false;
  const finish = (notify?: () => void): void => {
    if (isDone) return;
    isDone = true;
    void watch.close();
    notify?.();
  };
  watch.deliverTo({
    onEvent: (event) => {
      if (event.type === 'live') listener.onLive?.();
      const deletion = findDeletion(event, node);
      if (deletion !== undefined) finish(() => listener.onDeleted(deletion));
    },
    onEnd: (error) => finish(() => listener.onEnd(error)),
  });
  return { [Symbol.dispose]: () => finish() };
}

function findDeletion(
  event: api.WatchEvent,
  { createRevision }: ObservedNode,
): Deletion | undefined {
  if (event.type === 'snapshot') {
    const stillExists = event.nodes.some(({ stat }) => stat.createRevision === createRevision);
    return stillExists ? undefined : { cause: undefined, isRelease: false };
  }
  if (event.type !== 'change') return undefined;
  const index = event.changes.findIndex(({ type }) => type === 'deleted');
  if (index < 0) return undefined;
  const { cause, node } = event.changes[index]!;
  return { cause, isRelease: index > 0 && node.data.length === 0 };
}
