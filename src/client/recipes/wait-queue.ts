/**
 * The line at a path: its ephemeral children in the order of their creation, whatever their names, so that
 * programs without the SDK can stand in it. Who stood in front when a node was created can only become
 * fewer: that makes pages of different revisions as good as one, and one look at the line enough.
 */
import type { Cause } from '../../model/event.js';
import { REQUEST_TIMEOUT_MS_MAX } from '../../model/limits.js';
import { nodesByCreation, type TreeNode } from '../../model/node.js';
import { unless } from '../core/operation.js';
import type * as api from '../types.js';

export interface Line {
  /** The first holds. */
  readonly nodes: readonly TreeNode[];
  /** Everything up to here has been seen. */
  readonly revision: api.RevisionNumber;
}

/** A node and not its namesake, as it was seen at `revision`. */
export interface SeenNode {
  readonly path: string;
  readonly createRevision: api.RevisionNumber;
  readonly revision: api.RevisionNumber;
}

/** Those who stand in front, as they were seen at `revision`. */
export interface Crowd extends Line {
  /** How many may hold at once: who waits has his turn when fewer than that are in front. */
  readonly places: number;
}

interface Gone {
  /** undefined: it was not seen going. */
  readonly cause: Cause | undefined;
}

export interface GoneListener {
  /** undefined: it was not seen going. */
  gone(cause: Cause | undefined): void;
  /** The watch cannot go on; undefined: it was closed. */
  ended(error: Error | undefined): void;
}

/** A call that ends with its session or its signal: what it did must become known. */
export function patient(signal?: AbortSignal): api.CallOptions {
  return { timeoutMs: REQUEST_TIMEOUT_MS_MAX, signal };
}

/** All pages. */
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

/** None: nobody stands there, or has yet. */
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

/** Calls `gone` when the node is gone, or `ended` if the watch ends before that; nothing once it is disposed. */
export function onceGone(tree: api.Tree, node: SeenNode, listener: GoneListener): Disposable {
  const watch = tree.watch(node.path, { from: node.revision });
  return onceIn(watch, (event) => goneBy(event, node), listener);
}

/**
 * Calls `gone` as soon as fewer than `places` of `nodes` are left, or `ended` if the watch ends before that. It watches the whole line at
 * `path`, because any of them may leave first.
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
    // After a gap the line is looked at again.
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
