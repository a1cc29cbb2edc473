/**
 * Leader election recipe: a distributed lock whose node holds the value that the leader publishes.
 */
import { sleep } from '../../common/lib/time/timeout.js';
import type { RollcallError } from '../../common/model/errors.js';
import { compareNodesByCreation, type TreeNode } from '../../common/model/node.js';
import { formatQueuePrefix, isQueueNode } from '../../common/model/wait-queue.js';
import { createSharedDeadline } from '../core/deadline.js';
import { abortedError } from '../core/errors.js';
import { AuthErrorTracker, toTransientLog } from '../core/log.js';
import { createAbortableIterator, ObservableValue } from '../core/observable.js';
import { checkFunction, checkOptions } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import { type AcquiredLock, acquire, type WaitOptions } from './acquire.js';
import { checkBeforeRead } from './checked-signal.js';
import { forwardAbort } from './forward-abort.js';
import type { RecipeDeps } from './shared-session.js';
import { scanQueue } from './wait-queue.js';

/**
 * Delay before campaigning again after losing leadership. It prevents a tight loop if another
 * client keeps deleting the leader's node.
 */
const RECAMPAIGN_DELAY_MS = 200;

export function createElection(deps: RecipeDeps, path: string): api.Election {
  const authErrors = new AuthErrorTracker(deps.log, { path });
  const waitOptions = {
    path,
    prefix: formatQueuePrefix({ kind: 'election', limit: 1 }),
    limit: 1,
    authErrors,
    endsOnDrain: true,
  };
  return {
    path,
    get error() {
      return authErrors.lastError;
    },
    async campaign(value, options = {}) {
      checkOptions('campaign', options);
      const heldLock = await acquire(deps, { ...waitOptions, data: value }, options);
      return toLeadership(heldLock.passToApplication(waitOptions));
    },
    run: (fn, options = {}) => runElected({ deps, waitOptions }, fn, options),
    leader: (options = {}) => readLeader(deps, path, options),
    observe: (options = {}) => {
      checkOptions('observe', options);
      return observeLeaders({ deps, path, authErrors }, options.signal);
    },
  };
}

async function runElected<T>(
  {
    deps,
    waitOptions,
  }: { readonly deps: RecipeDeps; readonly waitOptions: Omit<WaitOptions, 'data'> },
  fn: (leaderContext: api.LeaderContext) => Promise<T>,
  options: api.ElectionRunOptions,
): Promise<T> {
  checkOptions('election.run', options);
  checkFunction('fn', fn);
  const { value = deps.label, signal } = options;
  const { handovers, stopSignal } = deps.holders;
  for (let isRejoining = false; ; isRejoining = true) {
    const candidate = { ...waitOptions, data: value, retryIfDenied: true, isRejoining };
    const heldLock = await acquire(deps, candidate, { signal });
    const leading = lead(deps, heldLock, fn, signal);
    handovers.track(leading);
    const { outcome, endReason } = await leading;
    if (handovers.signal.aborted) {
      const isInterrupted = endReason !== undefined;
      if (isInterrupted || stopSignal.aborted) await deps.holders.waitUntilClosed(signal);
      // A caller that stops the function itself gets its result, even if the drain came first.
      const isStoppedByCaller =
        signal?.aborted === true && !stopSignal.aborted && endReason === handovers.signal.reason;
      if (isInterrupted && !isStoppedByCaller) throw handovers.signal.reason;
    } else if (endReason !== undefined) {
      // Another leader may have taken over, so the function's result may not be valid.
      toTransientLog(deps.log).warn({ error: endReason }, 'leadership lost; campaigning again');
      await sleep(deps.time, RECAMPAIGN_DELAY_MS, signal);
      if (signal?.aborted === true) throw abortedError(signal);
      continue;
    }
    if (outcome.status === 'rejected') throw outcome.reason;
    return outcome.value;
  }
}

/** Runs the function, and resigns. `endReason` is set if leadership ended before it returned. */
async function lead<T>(
  { holders }: RecipeDeps,
  heldLock: AcquiredLock,
  fn: (leaderContext: api.LeaderContext) => Promise<T>,
  callerSignal: AbortSignal | undefined,
) {
  const { queueNode } = heldLock;
  const drainSignal = holders.handovers.signal;
  const stopFollowingDrain = forwardAbort(drainSignal, queueNode);
  const [outcome] = await Promise.allSettled([
    holders.run(queueNode, () => runAsLeader(toLeadership(heldLock), fn, callerSignal)),
  ]);
  stopFollowingDrain();
  const endReason: unknown = queueNode.signal.reason;
  await heldLock.releaseQuietly();
  return { outcome, endReason };
}

async function runAsLeader<T>(
  { signal: leadershipSignal, fencingToken, set }: api.Leadership,
  fn: (leaderContext: api.LeaderContext) => Promise<T>,
  callerSignal: AbortSignal | undefined,
): Promise<T> {
  // A function that starts after the abort would wait for the event in vain.
  leadershipSignal.throwIfAborted();
  if (callerSignal === undefined) return fn({ signal: leadershipSignal, fencingToken, set });
  const controller = new AbortController();
  // This lasts until the release, which thereby stops work that the function has left running.
  forwardAbort(leadershipSignal, controller);
  const stopFollowingCaller = forwardAbort(callerSignal, controller);
  try {
    const signal = checkBeforeRead(controller.signal, () => leadershipSignal.aborted);
    return await fn({ signal, fencingToken, set });
  } finally {
    stopFollowingCaller();
  }
}

function toLeadership(heldLock: AcquiredLock): api.Leadership {
  const { signal, createRevision } = heldLock.queueNode;
  return {
    signal,
    fencingToken: createRevision,
    async set(value, options) {
      signal.throwIfAborted();
      await heldLock.queueNode.set(value, options);
    },
    resign: () => heldLock.release(),
    [Symbol.asyncDispose]: () => heldLock.release(),
  };
}

/**
 * Returns the election's current leader, which is the first node in the candidate queue. New
 * candidates join at the back, so that node is still the leader if it still exists when read.
 */
async function readLeader(
  deps: RecipeDeps,
  path: string,
  options: api.CallOptions,
): Promise<api.Leader | undefined> {
  checkOptions('leader', options);
  const { timeoutMs = deps.timeoutMs } = options;
  const { nextTimeoutMs } = createSharedDeadline(timeoutMs, () => deps.time.nowMs());
  const getCallOptions = (): api.CallOptions => ({ ...options, timeoutMs: nextTimeoutMs() });
  for (;;) {
    let firstNode: TreeNode | undefined;
    for await (const { node } of scanQueue(deps.tree, path, {
      getCallOptions,
      canSkip: () => true,
    }))
      if (firstNode === undefined || compareNodesByCreation(node, firstNode) < 0) firstNode = node;
    if (firstNode === undefined) return undefined;
    const node = await deps.tree.get(firstNode.path, getCallOptions());
    if (node?.stat.createRevision === firstNode.stat.createRevision) return toLeader(node);
  }
}

/** Converts the first node in the election queue to the public `Leader` type. */
function toLeader({ data, stat }: TreeNode): api.Leader {
  return { value: data, fencingToken: stat.createRevision };
}

/**
 * Yields the current leader and every change, in revision order, so an old leader never follows a
 * newer one. A slow consumer gets only the latest leader; only the current queue is kept in memory.
 */
export function observeLeaders(
  queueWatch: WatchedQueue,
  signal?: AbortSignal,
): AsyncIterable<api.Leader | undefined> {
  return createAbortableIterator((abortSignal) => readLeaders(queueWatch, abortSignal), signal);
}

interface WatchedQueue {
  readonly deps: Pick<RecipeDeps, 'watch'>;
  readonly path: string;
  readonly authErrors: AuthErrorTracker;
}

/** The first node in the election queue, or `unknown` until the first snapshot arrives. */
type QueueHead = TreeNode | undefined | 'unknown';

async function* readLeaders(
  { deps, path, authErrors }: WatchedQueue,
  signal: AbortSignal,
): AsyncGenerator<api.Leader | undefined, void, undefined> {
  const queue = new Map<string, TreeNode>();
  const queueHead = new ObservableValue<QueueHead>('unknown');
  let failure: RollcallError | undefined;
  const watch = deps.watch(path, signal);
  watch.deliverTo({
    onEvent: (event) => {
      if (!applyEvent(queue, event)) return;
      authErrors.clear();
      queueHead.set(queue.values().next().value);
    },
    onDenied: (error) => void authErrors.recordIfAuthError(error),
    onEnd: (error) => {
      failure = error;
      queueHead.close(queueHead.value);
    },
  });
  try {
    for await (const node of queueHead.values(signal)) {
      if (node !== 'unknown') yield node && toLeader(node);
    }
    if (failure !== undefined) throw failure;
  } finally {
    await watch.close();
  }
}

/**
 * Applies a watch event to the queue, which is in creation order, and returns false if the event
 * carries no node data. Unchanged nodes keep their object identity. Data is compared too, because a
 * node from another cluster could have the same revision numbers.
 */
function applyEvent(queue: Map<string, TreeNode>, event: api.WatchEvent): boolean {
  if (event.type === 'snapshot') {
    const previousQueue = new Map(queue);
    queue.clear();
    for (const node of event.nodes.toSorted(compareNodesByCreation))
      upsertNode(queue, previousQueue.get(node.path), node);
  } else if (event.type === 'change') {
    for (const { type, path, node } of event.changes) {
      if (type === 'deleted') queue.delete(path);
      else upsertNode(queue, queue.get(path), node);
    }
  } else return false;
  return true;
}

function upsertNode(
  queue: Map<string, TreeNode>,
  previousNode: TreeNode | undefined,
  node: TreeNode,
): void {
  if (!isQueueNode(node)) return;
  const isUnchanged =
    previousNode?.stat.createRevision === node.stat.createRevision &&
    previousNode.stat.version === node.stat.version &&
    Buffer.compare(previousNode.data, node.data) === 0;
  queue.set(node.path, isUnchanged ? previousNode : node);
}
