/**
 * The wait queue of a lock or election: the ephemeral children of a path, ordered by creation
 * rather than by name so that programs without the SDK can join it. New nodes join only at the
 * back, so a paginated listing finds all of a node's predecessors even if its pages are read at
 * different revisions.
 */

import { ignoreErrorCodes } from '../../common/model/errors.js';
import type { Cause } from '../../common/model/event.js';
import { REQUEST_TIMEOUT_MS_MAX } from '../../common/model/limits.js';
import { compareNodesByCreation, type TreeNode } from '../../common/model/node.js';
import type * as api from '../types.js';

export interface WaitQueue {
  /** The queue's nodes in creation order. The first one holds the lock. */
  readonly nodes: readonly TreeNode[];
  /** The listing reflects all changes up to this revision. */
  readonly revision: api.RevisionNumber;
}

/**
 * Identifies a node as observed at `revision`. `createRevision` distinguishes it from a later node
 * at the same path.
 */
export interface ObservedNode {
  readonly path: string;
  readonly createRevision: api.RevisionNumber;
  readonly revision: api.RevisionNumber;
}

/** A waiter's predecessors in the queue, as observed at `revision`. */
export interface Predecessors extends WaitQueue {
  /**
   * Maximum number of concurrent holders. A waiter acquires once it has fewer predecessors than
   * this.
   */
  readonly maxHolders: number;
}

interface Deletion {
  /** Why the node was deleted, or undefined if the deletion was not observed directly. */
  readonly cause: Cause | undefined;
}

export interface DeletionListener {
  /**
   * Called when the node is deleted. `cause` is undefined if the deletion was not observed
   * directly.
   */
  onDeleted(cause: Cause | undefined): void;
  /** Called if the watch ends first, with the error if it failed or undefined if it was closed. */
  onEnd(error: Error | undefined): void;
}

/**
 * Returns call options with the maximum timeout, for lock operations that must not be abandoned
 * with an unknown outcome. The call ends early only if its session ends or `signal` aborts.
 */
export function withMaxTimeout(signal?: AbortSignal): api.CallOptions {
  return { timeoutMs: REQUEST_TIMEOUT_MS_MAX, signal };
}

/** Lists all children of a path, following pagination. */
export async function listAllChildren(
  tree: api.Tree,
  path: string,
  options: api.ListOptions,
): Promise<WaitQueue> {
  const firstPage = await tree.list(path, options);
  const nodes = [...firstPage.nodes];
  for (let { next: after } = firstPage; after !== undefined; ) {
    const page = await tree.list(path, { ...options, after });
    nodes.push(...page.nodes);
    after = page.next;
  }
  return { nodes, revision: firstPage.revision };
}

export async function readQueue(
  tree: api.Tree,
  path: string,
  options: api.CallOptions,
): Promise<WaitQueue> {
  const { nodes, revision } = await listAllChildren(tree, path, options);
  return { nodes: nodes.filter(isQueueNode).sort(compareNodesByCreation), revision };
}

/** Returns the nodes in the queue at `path`. The result is empty if the path does not exist. */
export async function listQueueNodes(
  tree: api.Tree,
  path: string,
  options: api.CallOptions,
): Promise<readonly TreeNode[]> {
  const queue = await readQueue(tree, path, options).catch(ignoreErrorCodes('NO_NODE'));
  return queue?.nodes ?? [];
}

export function isQueueNode({ stat }: TreeNode): boolean {
  return stat.kind === 'ephemeral';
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
  const watch = tree.watch(node.path, { from: node.revision });
  return watchUntilDeletion(watch, (event) => findNodeDeletion(event, node), listener);
}

/**
 * Waits for a free semaphore slot: calls `onDeleted` as soon as fewer than `maxHolders` of the
 * waiter's predecessors (`nodes`) remain, or `onEnd` if the watch ends first. It watches the whole
 * queue at `path`, because any predecessor may leave first.
 */
export function onceSlotFree(
  tree: api.Tree,
  path: string,
  { nodes, revision, maxHolders }: Predecessors,
  listener: DeletionListener,
): Disposable {
  const remainingPaths = new Set(nodes.map((node) => node.path));
  const findDeletion = (event: api.WatchEvent): Deletion | undefined => {
    if (event.type === 'change')
      for (const change of event.changes)
        if (change.type === 'deleted') remainingPaths.delete(change.path);
    // A snapshot means that events were missed, so make the caller list the queue again.
    return event.type === 'snapshot' || remainingPaths.size < maxHolders
      ? { cause: undefined }
      : undefined;
  };
  return watchUntilDeletion(
    tree.watch(path, { scope: 'children', from: revision }),
    findDeletion,
    listener,
  );
}

function watchUntilDeletion(
  watch: api.Watch,
  findDeletion: (event: api.WatchEvent) => Deletion | undefined,
  listener: DeletionListener,
): Disposable {
  let isDone = false;
  const finish = (notify: () => void): void => {
    if (isDone) return;
    isDone = true;
    void watch.close();
    notify();
  };
  watch.subscribe(
    (event) => {
      const deletion = findDeletion(event);
      if (deletion !== undefined) finish(() => listener.onDeleted(deletion.cause));
    },
    (error) => finish(() => listener.onEnd(error)),
  );
  return { [Symbol.dispose]: () => finish(() => undefined) };
}

function findNodeDeletion(
  event: api.WatchEvent,
  { path, createRevision }: ObservedNode,
): Deletion | undefined {
  if (event.type === 'change')
    return event.changes.find((change) => change.type === 'deleted' && change.path === path);
  if (event.type !== 'snapshot') return undefined;
  const stillExists = event.nodes.some(({ stat }) => stat.createRevision === createRevision);
  return stillExists ? undefined : { cause: undefined };
}
