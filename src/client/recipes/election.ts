/**
 * Leader election recipe: a distributed lock whose node holds the value that the leader publishes.
 */
import { pause } from '../../lib/time/timeout.js';
import type { RollcallError } from '../../model/errors.js';
import { nodesByCreation, type TreeNode } from '../../model/node.js';
import { sharedLimit } from '../core/deadline.js';
import { LockedOut } from '../core/log.js';
import { reader, StateCell } from '../core/observable.js';
import { aborted } from '../core/operation.js';
import { checkOptions, checkWork } from '../core/validate.js';
import type * as api from '../types.js';
import { acquire, type Held, type WaitTerms } from './lock.js';
import type { RecipeHost } from './shared-session.js';
import { standingAt, stands } from './wait-queue.js';

/**
 * Delay before campaigning again after losing leadership. It prevents a tight loop if another
 * client keeps deleting the leader's node.
 */
const AGAIN_MS = 200;

export function createElection(host: RecipeHost, path: string): api.Election {
  const lockedOut = new LockedOut(host.log, { path });
  const terms = { path, kind: 'candidate', lockedOut };
  return {
    path,
    get error() {
      return lockedOut.problem;
    },
    async campaign(value, options = {}) {
      checkOptions('campaign', options);
      return leadershipOf(await acquire(host, { ...terms, data: value }, options));
    },
    run: (fn, options = {}) => runElected({ host, terms }, fn, options),
    leader: (options = {}) => readLeader(host, path, options),
    observe: (options = {}) => {
      checkOptions('observe', options);
      return observeLeaders({ host, path, lockedOut }, options.signal);
    },
  };
}

async function runElected<T>(
  { host, terms }: { readonly host: RecipeHost; readonly terms: Omit<WaitTerms, 'data'> },
  fn: (led: api.LeaderContext) => Promise<T>,
  options: api.ElectionRunOptions,
): Promise<T> {
  checkOptions('election.run', options);
  checkWork('fn', fn);
  const { value = host.label, signal } = options;
  for (;;) {
    const candidate = { ...terms, data: value, isLasting: true };
    const leadership = leadershipOf(await acquire(host, candidate, { signal }));
    const [end] = await Promise.allSettled([lead(leadership, fn, signal)]);
    // Return the callback's result only if leadership was not lost. Otherwise another leader may
    // have taken over, and the work may not be valid.
    if (!leadership.signal.aborted) {
      await leadership.resign().catch((error) => {
        host.log.warn({ error }, 'the cluster did not confirm resigning from leadership');
      });
      if (end.status === 'rejected') throw end.reason;
      return end.value;
    }
    host.log.warn({ error: leadership.signal.reason }, 'leadership lost; campaigning again');
    await pause(host.time, AGAIN_MS, signal);
    if (signal?.aborted === true) throw aborted(signal);
  }
}

async function lead<T>(
  { signal: held, fencingToken, set }: api.Leadership,
  fn: (led: api.LeaderContext) => Promise<T>,
  asked: AbortSignal | undefined,
): Promise<T> {
  const signal = asked === undefined ? held : AbortSignal.any([held, asked]);
  return fn({ signal, fencingToken, set });
}

function leadershipOf(held: Held): api.Leadership {
  const { signal, createRevision, session, path } = held.seat;
  return {
    signal,
    fencingToken: createRevision,
    async set(value, options) {
      signal.throwIfAborted();
      await session.set(path, value, options);
    },
    resign: () => held.release(),
    [Symbol.asyncDispose]: () => held.release(),
  };
}

/**
 * Returns the current leader. New candidates only join the back of the queue, so a first node that
 * still exists is still the leader.
 */
async function readLeader(
  host: RecipeHost,
  path: string,
  options: api.CallOptions,
): Promise<api.Leader | undefined> {
  checkOptions('leader', options);
  const { timeoutMs = host.timeoutMs } = options;
  const { takeMs } = sharedLimit(timeoutMs, () => host.time.nowMs());
  const left = (): api.CallOptions => ({ ...options, timeoutMs: takeMs() });
  for (;;) {
    const [first] = await standingAt(host.tree, path, left());
    if (first === undefined) return undefined;
    const node = await host.tree.get(first.path, left());
    if (node?.stat.createRevision === first.stat.createRevision) return leaderOf(node);
  }
}

/** Converts the first node in the election queue to the public `Leader` type. */
function leaderOf({ data, stat }: TreeNode): api.Leader {
  return { value: data, fencingToken: stat.createRevision };
}

/**
 * Yields the current leader and every change, in revision order, so an old leader never follows a
 * newer one. A slow consumer gets only the latest leader; only the current queue is kept in memory.
 */
export function observeLeaders(
  watched: WatchedLine,
  signal?: AbortSignal,
): AsyncIterable<api.Leader | undefined> {
  return reader((over) => readLeaders(watched, over), signal);
}

interface WatchedLine {
  readonly host: Pick<RecipeHost, 'watch'>;
  readonly path: string;
  readonly lockedOut: LockedOut;
}

/** The first node in the election queue, or `unknown` until the first snapshot arrives. */
type First = TreeNode | undefined | 'unknown';

async function* readLeaders(
  { host, path, lockedOut }: WatchedLine,
  signal: AbortSignal,
): AsyncGenerator<api.Leader | undefined, void, undefined> {
  const line = new Map<string, TreeNode>();
  const first = new StateCell<First>('unknown');
  let failure: RollcallError | undefined;
  const watch = host.watch(path, signal);
  watch.deliverTo({
    event: (event) => {
      if (!takeEvent(line, event)) return;
      lockedOut.over();
      first.set([...line.values()].sort(nodesByCreation)[0]);
    },
    denied: (error) => void lockedOut.heed(error),
    ended: (error) => {
      failure = error;
      first.close(first.value);
    },
  });
  try {
    for await (const node of first.values(signal)) {
      if (node !== 'unknown') yield node && leaderOf(node);
    }
    if (failure !== undefined) throw failure;
  } finally {
    await watch.close();
  }
}

/**
 * Applies a watch event to the queue, and returns false if the event carries no node data.
 * Unchanged nodes keep their object identity. Data is compared too, because a node from another
 * cluster could have the same revision numbers.
 */
function takeEvent(line: Map<string, TreeNode>, event: api.WatchEvent): boolean {
  if (event.type === 'snapshot') {
    const before = new Map(line);
    line.clear();
    for (const node of event.nodes) add(line, before.get(node.path), node);
  } else if (event.type === 'change') {
    for (const { type, path, node } of event.changes) {
      if (type === 'deleted') line.delete(path);
      else add(line, line.get(path), node);
    }
  } else return false;
  return true;
}

function add(line: Map<string, TreeNode>, before: TreeNode | undefined, node: TreeNode): void {
  if (!stands(node)) return;
  const isSame =
    before?.stat.createRevision === node.stat.createRevision &&
    before.stat.version === node.stat.version &&
    Buffer.compare(before.data, node.data) === 0;
  line.set(node.path, isSame ? before : node);
}
