/**
 * Acquires a lock, permit or leadership: joins the wait queue, and rejoins it whenever the place in
 * it is lost. The participants of a group join in the same way, and do not wait for a turn.
 */

import { sleep, withTimeout } from '../../common/lib/time/timeout.js';
import {
  invalidArgument,
  isRollcallError,
  messageWithoutCode,
  RollcallError,
} from '../../common/model/errors.js';
import { onAbort, withDeadline } from '../core/deadline.js';
import { abortedError } from '../core/errors.js';
import { type AuthErrorTracker, toTransientLog } from '../core/log.js';
import { checkSignal, validateTimeout } from '../core/validate-arguments.js';
import { RELEASE_WAIT_MS_MAX } from '../limits.js';
import type { Bytes, LockOptions } from '../types.js';
import { type QueueConfig, RejoinRequest } from './blockers.js';
import { checkBeforeRead } from './checked-signal.js';
import { alreadyHeldError, getLocalQueue } from './local-queue.js';
import { findEnclosingNodes, waitWhileNested } from './nesting.js';
import { isTransient, type QueueNode, RETRY_DELAY_MS } from './queue-node.js';
import type { RecipeDeps } from './shared-session.js';
import { MAX_TIMEOUT, scanQueue } from './wait-queue.js';

/** Delay before rejoining the queue after an error that an operator must resolve. */
const REJECTED_REJOIN_DELAY_MS = 2_000;

export interface WaitOptions extends QueueConfig {
  readonly data: Bytes;
  /** Authentication error state, shared by all waiters on this lock. */
  readonly authErrors: AuthErrorTracker;
  /** If true, a release clears the node's data (see `Deletion`), so nothing may depend on it. */
  readonly marksRelease?: boolean;
  /** If true, permission errors are retried even on the first attempt to join the queue. */
  readonly retryIfDenied?: boolean;
  /** True for a role, whose wait ends when the drain begins (see `Handovers`). */
  readonly endsOnDrain?: boolean;
  /** Called with each node that the caller gets, before it waits. */
  readonly onJoined?: (node: QueueNode) => void;
  /** True if the caller was in the queue before. */
  readonly isRejoining?: boolean;
}

interface WaitContext {
  readonly deps: RecipeDeps;
  waitOptions: WaitOptions;
  /** True for a try-lock, which fails instead of waiting. */
  readonly isTryLock: boolean;
  readonly deadline: AbortSignal;
  /** The most recent error that forced the waiter to rejoin the queue. */
  lastError?: unknown;
  /**
   * True once the waiter has joined and watched the queue, which proves that its arguments and
   * permissions were valid.
   */
  hasJoinedQueue: boolean;
  /** The queue in which the caller is waiting now. */
  queue?: { readonly isBlocked: boolean } | undefined;
}

/**
 * Acquires a lock or permit. A cancelled caller is rejected immediately, and cleanup continues in
 * the background.
 */
export async function acquire(
  deps: RecipeDeps,
  waitOptions: WaitOptions,
  options: LockOptions,
): Promise<AcquiredLock> {
  const { timeoutMs, signal } = options;
  const validationError = timeoutMs === undefined ? undefined : validateTimeout(timeoutMs);
  if (validationError !== undefined) throw invalidArgument(validationError);
  checkSignal(signal);
  const wait = (lockOptions: LockOptions) => acquireWithDeadline(deps, waitOptions, lockOptions);
  const enclosingNodes = timeoutMs === 0 ? undefined : findEnclosingNodes(deps, waitOptions);
  return await (enclosingNodes === undefined
    ? wait(options)
    : waitWhileNested(deps, { ...waitOptions, enclosingNodes }, options, wait));
}

async function acquireWithDeadline(
  deps: RecipeDeps,
  waitOptions: WaitOptions,
  { timeoutMs, signal }: LockOptions,
): Promise<AcquiredLock> {
  const isTryLock = timeoutMs === 0;
  const { time, holders } = deps;
  const closeSignal = waitOptions.endsOnDrain ? holders.handovers.signal : holders.stopSignal;
  const waitMs = isTryLock ? deps.timeoutMs : timeoutMs;
  try {
    return await withDeadline({ time, timeoutMs: waitMs, signal, closeSignal }, (deadline) => {
      const hasJoinedQueue = waitOptions.isRejoining === true;
      const waitContext: WaitContext = { deps, waitOptions, isTryLock, deadline, hasJoinedQueue };
      const createError = (): RollcallError => {
        if (signal?.aborted === true) return abortedError(signal);
        if (closeSignal.aborted) return closeSignal.reason;
        const text = `timed out waiting to acquire ${waitOptions.path}`;
        if (waitContext.queue?.isBlocked)
          return new RollcallError('TIMEOUT', text, { reason: 'LOCK_HELD' });
        return deps.createTimeoutError(text, waitContext.lastError);
      };
      return raceWithDeadline(deadline, () => acquireWithRetries(waitContext), createError);
    });
  } catch (error) {
    if (isTryLock && isRollcallError(error, 'TIMEOUT') && error.reason !== 'LOCK_HELD')
      throw holderUnknownError(waitOptions.path, error);
    if (!closeSignal.aborted || !isRollcallError(error, 'CLOSED')) throw error;
    await holders.waitUntilClosed(signal);
    throw signal?.aborted === true && !holders.stopSignal.aborted ? abortedError(signal) : error;
  }
}

/** Callers of a try-lock skip their work on TIMEOUT, so an outage must have another code. */
function holderUnknownError(path: string, cause: RollcallError): RollcallError {
  const text = `cannot find out whether ${path} is held: ${messageWithoutCode(cause)}`;
  return new RollcallError('UNAVAILABLE', text, { cause });
}

/**
 * Runs the acquisition and rejects as soon as `deadline` aborts. A lock that is acquired after that
 * is released.
 */
function raceWithDeadline(
  deadline: AbortSignal,
  start: () => Promise<AcquiredLock>,
  createDeadlineError: () => RollcallError,
): Promise<AcquiredLock> {
  if (deadline.aborted) return Promise.reject(createDeadlineError());
  return new Promise((resolve, reject) => {
    const removeAbortListener = onAbort(deadline, () => reject(createDeadlineError()));
    start().then((acquiredLock) => {
      removeAbortListener();
      // The caller was already rejected by the same deadline, so the lock must be released here.
      if (deadline.aborted) void acquiredLock.releaseQuietly();
      else resolve(acquiredLock);
    }, reject);
  });
}

async function acquireWithRetries(waitContext: WaitContext): Promise<AcquiredLock> {
  const { deps, isTryLock, deadline } = waitContext;
  if (isTryLock) await checkFree(waitContext);
  for (;;) {
    try {
      return await joinAndWait(waitContext);
    } catch (error) {
      if (error instanceof RejoinRequest) {
        if (isTryLock) throw alreadyHeldError(waitContext.waitOptions.path);
        waitContext.waitOptions = { ...waitContext.waitOptions, prefix: error.prefix };
        continue;
      }
      const delayMs = isTryLock || deadline.aborted ? undefined : planRejoin(waitContext, error);
      if (delayMs === undefined) throw error;
      waitContext.lastError = error;
      await sleep(deps.time, delayMs, deadline);
      if (deadline.aborted) throw error;
    }
  }
}

/**
 * Reports the error and returns the delay before the next attempt, or undefined if the error is the
 * caller's. A waiter that has been in the queue rejoins after every error that can pass.
 */
function planRejoin(
  { deps, waitOptions, hasJoinedQueue }: WaitContext,
  error: unknown,
): number | undefined {
  if (!isRollcallError(error) || error.code === 'CLOSED' || error.code === 'INVALID_ARGUMENT')
    return undefined;
  const { path, authErrors, retryIfDenied = false } = waitOptions;
  if ((hasJoinedQueue || retryIfDenied) && authErrors.recordIfAuthError(error))
    return REJECTED_REJOIN_DELAY_MS;
  const isPlaceLost = isTransient(error) || error.code === 'NO_NODE';
  if (!isPlaceLost && !hasJoinedQueue) return undefined;
  const log = isPlaceLost ? toTransientLog(deps.log) : deps.log;
  log.warn({ path, error }, 'lost the place in the queue; rejoining at the back');
  return isPlaceLost ? RETRY_DELAY_MS : REJECTED_REJOIN_DELAY_MS;
}

/** Fails a try-lock early, so that the waiters are not disturbed by a node that leaves again. */
async function checkFree({ deps, waitOptions, deadline }: WaitContext): Promise<void> {
  const { path, limit } = waitOptions;
  const getCallOptions = () => ({ ...MAX_TIMEOUT, signal: deadline });
  const childCount = (await deps.tree.get(path, getCallOptions()))?.stat.childCount ?? 0;
  if (childCount < limit) return;
  let count = 0;
  for await (const _ of scanQueue(deps.tree, path, { getCallOptions }))
    if (++count === limit) throw alreadyHeldError(path);
}

async function joinAndWait(waitContext: WaitContext): Promise<AcquiredLock> {
  const { deps, waitOptions, isTryLock, deadline } = waitContext;
  const { session, release } = await deps.session.acquire();
  let queueNode: QueueNode | undefined;
  const onLive = (): void => {
    waitContext.hasJoinedQueue = true;
    waitOptions.authErrors.clear();
  };
  try {
    deadline.throwIfAborted();
    const queue = getLocalQueue(session, waitOptions, deps.time);
    const node = await queue.join(waitOptions.data);
    queueNode = node;
    deadline.throwIfAborted();
    waitOptions.onJoined?.(node);
    waitContext.queue = queue;
    // A group has no limit, so its participants do not wait.
    if (waitOptions.limit !== Number.POSITIVE_INFINITY) {
      const listener = node.listen({ onLive, onDeleted: ignore, onEnd: ignore });
      const removeAbortListener = onAbort(deadline, () => node.abort(deadline.reason));
      await queue.waitForTurn(node, { isTryLock, onBlocked: onLive }).finally(removeAbortListener);
      listener[Symbol.dispose]();
    }
    // Reading the state checks the clock. After a process pause, events may be processed before the
    // timer that detects session expiry.
    if (session.state !== 'CONNECTED' || node.signal.aborted)
      throw new RollcallError('TIMEOUT', 'the session is not connected');
    onLive();
    return new AcquiredLock(deps, node, release, waitOptions.marksRelease === true);
  } catch (error) {
    waitContext.queue = undefined;
    const reason = queueNode?.signal.aborted === true ? queueNode.signal.reason : error;
    void cleanUpAttempt(deps, queueNode, release);
    throw reason;
  }
}

function ignore(): void {}

async function cleanUpAttempt(
  { log }: RecipeDeps,
  queueNode: QueueNode | undefined,
  releaseSession: () => void,
) {
  await queueNode?.leave().catch((error) => {
    const text = 'failed to delete a queue node; it blocks other waiters until its session ends';
    log.warn({ path: queueNode.path, error }, text);
  });
  releaseSession();
}

/**
 * An acquired lock or permit. Its signal aborts before its node is deleted, so no other client is
 * granted the lock while this one still considers it held. The exceptions are a process pause and a
 * forced deletion of the node, which fencing tokens protect against.
 */
export class AcquiredLock {
  readonly queueNode: QueueNode;
  readonly #deps: RecipeDeps;
  readonly #releaseSession: () => void;
  readonly #marksRelease: boolean;
  #removeHandle: (() => void) | undefined;
  #released: Promise<void> | undefined;

  /** `releaseSession` is called once, when the node has been released. */
  constructor(
    deps: RecipeDeps,
    queueNode: QueueNode,
    releaseSession: () => void,
    marksRelease: boolean,
  ) {
    this.#deps = deps;
    this.queueNode = queueNode;
    this.#releaseSession = releaseSession;
    this.#marksRelease = marksRelease;
    checkBeforeRead(queueNode.signal, () => queueNode.lossError);
  }

  /** Runs a job under the lock, and releases it. */
  async run<T>(job: () => Promise<T>): Promise<T> {
    const { holders } = this.#deps;
    try {
      return await holders.runJob(this.queueNode, job);
    } finally {
      // A failed release is only logged, so that it does not mask the job's result.
      await this.releaseQuietly();
      if (holders.stopSignal.aborted) await holders.waitUntilClosed();
    }
  }

  /** Leaves the release to the application, which need not release a lock that it has lost. */
  passToApplication({ endsOnDrain = false } = {}): this {
    const { holders } = this.#deps;
    const { signal } = this.queueNode;
    const drainSignal = holders.handovers.signal;
    const onDrain = (): void => {
      if (!holders.stopSignal.aborted) holders.handovers.track(this.#releaseForDrain());
    };
    const stopFollowingDrain = endsOnDrain ? onAbort(drainSignal, onDrain) : ignore;
    const onLost = (): void => {
      stopFollowingDrain();
      const isShutdown = (endsOnDrain ? drainSignal : holders.stopSignal).aborted;
      if (!isShutdown) this.release().catch(ignore);
    };
    this.#removeHandle = holders.addHandle(this.queueNode);
    if (signal.aborted) onLost();
    else onAbort(signal, onLost);
    if (endsOnDrain && drainSignal.aborted) onDrain();
    return this;
  }

  /** Gives the application a moment to stop its work and to release the lock itself. */
  async #releaseForDrain(): Promise<void> {
    const { holders } = this.#deps;
    this.queueNode.abort(holders.handovers.signal.reason);
    await holders.waitForRelease(this.queueNode, RELEASE_WAIT_MS_MAX);
    await this.releaseQuietly();
  }

  /**
   * Releases the lock. Rejects with TIMEOUT after the client's timeout, in which case the release
   * continues in the background.
   */
  release(): Promise<void> {
    this.#removeHandle?.();
    // The abort listeners may call this method again, so they run once the promise is stored.
    this.#released ??= Promise.resolve().then(() => this.#waitUntilLeft());
    void this.#leave().catch(ignore);
    return this.#released;
  }

  /** Like `release`, but logs a failure instead of rejecting. */
  async releaseQuietly(): Promise<void> {
    await this.release().catch((error) => {
      toTransientLog(this.#deps.log).warn(
        { path: this.queueNode.path, error },
        'the cluster did not confirm the lock release',
      );
    });
  }

  #leave(): Promise<void> {
    return this.queueNode.leave({ isRelease: this.#marksRelease });
  }

  async #waitUntilLeft(): Promise<void> {
    const { time, timeoutMs } = this.#deps;
    const left = this.#leave().finally(this.#releaseSession);
    const isConfirmed = await withTimeout(
      time,
      timeoutMs,
      left.then(() => true),
    );
    if (isConfirmed) return;
    const text =
      `the cluster did not confirm the deletion of ${this.queueNode.path} within ${timeoutMs} ms; ` +
      'it will be deleted when its session ends, at the latest';
    throw new RollcallError('TIMEOUT', text, { outcome: 'unknown' });
  }
}
