/**
 * A wait queue: the ephemeral children of a path, ordered by creation rather than by name so that
 * programs without the SDK can join it. A node's predecessors can only decrease, so pages read at
 * different revisions are as good as one snapshot, and a single listing is enough.
 */
import type { Cause } from '../../model/event.js';
import { REQUEST_TIMEOUT_MS_MAX } from '../../model/limits.js';
import { nodesByCreation, type TreeNode } from '../../model/node.js';
import { unless } from '../core/operation.js';
import type * as api from '../types.js';

export interface Line {
  /** The queue's nodes in creation order. The first one holds the lock. */
  readonly nodes: readonly TreeNode[];
  /** The listing reflects all changes up to this revision. */
  readonly revision: api.RevisionNumber;
}

/**
 * Identifies a node as observed at `revision`. `createRevision` distinguishes it from a later node
 * at the same path.
 */
export interface SeenNode {
  readonly path: string;
  readonly createRevision: api.RevisionNumber;
  readonly revision: api.RevisionNumber;
}

/** A waiter's predecessors in the queue, as observed at `revision`. */
export interface Crowd extends Line {
  /**
   * Maximum number of concurrent holders. A waiter acquires once it has fewer predecessors than
   * this.
   */
  readonly places: number;
}

interface Gone {
  /** Why the node was deleted, or undefined if the deletion was not observed directly. */
  readonly cause: Cause | undefined;
}

export interface GoneListener {
  /**
   * Called when the node is deleted. `cause` is undefined if the deletion was not observed
   * directly.
   */
  gone(cause: Cause | undefined): void;
  /** Called if the watch ends first, with the error if it failed or undefined if it was closed. */
  ended(error: Error | undefined): void;
}

/**
 * Returns call options with the maximum timeout, for calls whose outcome must become known. Such a
 * call ends early only with its session or its signal.
 */
export function patient(signal?: AbortSignal): api.CallOptions {
  return { timeoutMs: REQUEST_TIMEOUT_MS_MAX, signal };
}

/** Lists all children of a path, following pagination. */
export async function childrenAt(
  tree: api.Tree,
  path: string,
  options: api.ListOptions,
): Promise<Line> {
  const first = await tree.list(path, options);
  const nodes = [...first.nodes];
  for (let { next: after } = first; after !== undefined; ) {
    const page = await tree.list(path, { ...options, after });
    nodes.push(...page.nodes);
    after = page.next;
  }
  return { nodes, revision: first.revision };
}

export async function lineAt(
  tree: api.Tree,
  path: string,
  options: api.CallOptions,
): Promise<Line> {
  const { nodes, revision } = await childrenAt(tree, path, options);
  return { nodes: nodes.filter(stands).sort(nodesByCreation), revision };
}

/** Returns the nodes in the queue at `path`. The result is empty if the path does not exist. */
export async function standingAt(
  tree: api.Tree,
  path: string,
  options: api.CallOptions,
): Promise<readonly TreeNode[]> {
  const line = await lineAt(tree, path, options).catch(unless('NO_NODE'));
  return line?.nodes ?? [];
}

export function stands({ stat }: TreeNode): boolean {
  return stat.kind === 'ephemeral';
}

/**
 * Calls `onDeleted` once when the node is deleted, or `onEnd` if the watch ends first. Disposing
 * the result cancels both.
 */
export function onceGone(tree: api.Tree, node: SeenNode, listener: GoneListener): Disposable {
  const watch = tree.watch(node.path, { from: node.revision });
  return onceIn(watch, (event) => goneBy(event, node), listener);
}

/**
 * Calls `onDeleted` as soon as fewer than `maxHolders` of `nodes` remain, or `onEnd` if the watch
 * ends first. It watches the whole queue at `path`, because any predecessor may leave first.
 */
export function onceFewer(
  tree: api.Tree,
  path: string,
  { nodes, revision, places }: Crowd,
  listener: GoneListener,
): Disposable {
  const left = new Set(nodes.map((node) => node.path));
  const find = (event: api.WatchEvent): Gone | undefined => {
    if (event.type === 'change')
      for (const change of event.changes) if (change.type === 'deleted') left.delete(change.path);
    // A snapshot means that events were missed, so make the caller list the queue again.
    return event.type === 'snapshot' || left.size < places ? { cause: undefined } : undefined;
  };
  return onceIn(tree.watch(path, { scope: 'children', from: revision }), find, listener);
}

function onceIn(
  watch: api.Watch,
  find: (event: api.WatchEvent) => Gone | undefined,
  listener: GoneListener,
): Disposable {
  let isOver = false;
  const over = (tell: () => void): void => {
    if (isOver) return;
    isOver = true;
    void watch.close();
    tell();
  };
  watch.subscribe(
    (event) => {
      const gone = find(event);
      if (gone !== undefined) over(() => listener.gone(gone.cause));
    },
    (error) => over(() => listener.ended(error)),
  );
  return { [Symbol.dispose]: () => over(() => undefined) };
}

function goneBy(event: api.WatchEvent, { path, createRevision }: SeenNode): Gone | undefined {
  if (event.type === 'change')
    return event.changes.find((change) => change.type === 'deleted' && change.path === path);
  if (event.type !== 'snapshot') return undefined;
  const isThere = event.nodes.some(({ stat }) => stat.createRevision === createRevision);
  return isThere ? undefined : { cause: undefined };
}
