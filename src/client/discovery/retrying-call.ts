/**
 * Implements `Discovery.run`: picks an instance, calls it under a deadline and records the result.
 * It retries on another instance when that is safe: nothing reached the instance, or the caller
 * declared the call idempotent.
 */

import type { Cancel, Time } from '../../common/lib/environment.js';
import { sleep, startTimer } from '../../common/lib/time/timeout.js';
import { check } from '../../common/model/check-options.js';
import {
  appendResourceLimitHint,
  classifyError,
  classifyValue,
  findResourceLimitHint,
  wasAborted,
  wasLastAttempt,
} from '../../common/model/error-classification.js';
import { isRollcallError, isTimeout, RollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
import { recordFailure, wasOnlyStreamRefused } from '../attempts/refused-streams.js';
import { RequestObserver } from '../attempts/request-observer.js';
import { TriedInstances } from '../attempts/tried-instances.js';
import { wasNeverSent } from '../attempts/unsent-proof.js';
import { onAbort } from '../core/deadline.js';
import { abortedError } from '../core/errors.js';
import {
  checkFunction,
  checkOptions,
  checkSignal,
  checkTimeout,
} from '../core/validate-arguments.js';
import type { AcquireOptions, CallResult, PickHandle, RunContext, RunOptions } from '../types.js';

/**
 * Base delay before retrying a call that failed because this process ran out of file descriptors or
 * ports. It is multiplied by the attempt number.
 */
const RESOURCE_LIMIT_BACKOFF_MS = 50;

/** The function that makes the call to the picked instance. */
export type RunFunction<T> = (instance: Instance, context: RunContext) => Promise<T>;
export interface RetryingCallDeps {
  /** Picks an instance and counts the call, or returns a wait, as `Discovery.acquireOrWait` does. */
  readonly acquire: (
    options: AcquireOptions,
    tried: readonly Instance[],
  ) => PickHandle | Promise<void>;
  readonly maxAttempts: number;
  readonly time: Time;
  /**
   * Returns all instances at the same address and port. If one refuses a connection, all of them
   * will.
   */
  readonly listAtSameAddress?: (instance: Instance) => readonly Instance[];
}

export async function runWithRetries<T>(
  deps: RetryingCallDeps,
  fn: RunFunction<T>,
  options: RunOptions<T> = {},
): Promise<T> {
  checkRunArguments(fn, options);
  return new RetryingCall(deps, fn, options).run();
}

function checkRunArguments<T>(fn: unknown, options: RunOptions<T>): void {
  checkOptions('run', options);
  const { timeoutMs, attemptTimeoutMs } = options;
  if (timeoutMs !== undefined) checkTimeout(timeoutMs);
  if (attemptTimeoutMs !== undefined) checkTimeout(attemptTimeoutMs);
  checkSignal(options.signal);
  for (const name of ['isFailure', 'isFailureResponse'] as const)
    check(name, options[name] === undefined || typeof options[name] === 'function', 'a function');
  checkFunction('fn', fn);
}

interface FailedAttempt {
  readonly error: unknown;
  readonly result: CallResult;
  readonly requests: RequestObserver;
}

class RetryingCall<T> {
  readonly #deps: RetryingCallDeps;
  readonly #fn: RunFunction<T>;
  readonly #options: RunOptions<T>;
  readonly #deadline: CallDeadline;
  readonly #tried = new TriedInstances();
  /** Number of attempts that failed with a refused connection or stream. */
  #refusedCount = 0;

  constructor(deps: RetryingCallDeps, fn: RunFunction<T>, options: RunOptions<T>) {
    this.#deps = deps;
    this.#fn = fn;
    this.#options = options;
    // Create the deadline last. Its timer is released only by `run`, so it would leak if the
    // constructor threw afterwards.
    this.#deadline = new CallDeadline(deps.time, options);
  }

  async run(): Promise<T> {
    try {
      return await this.#run();
    } finally {
      this.#deadline.release();
    }
  }

  async #run(): Promise<T> {
    const firstPick = this.#acquire(1);
    let pickHandle = firstPick instanceof Promise ? await firstPick : firstPick;
    for (let attempt = 1; ; attempt++) {
      const requests = new RequestObserver(pickHandle.instance, () => pickHandle.markResponded());
      let value: T;
      try {
        value = await this.#attempt(pickHandle, requests, attempt);
      } catch (error) {
        const classify = () => this.#classifyError(error, pickHandle, requests.status);
        const failure = { error, requests, result: reportResult(pickHandle, classify) };
        const retryPick = await this.#pickForRetry(pickHandle.instance, failure, attempt);
        if (retryPick === undefined)
          throw this.#deadline.wasCancelled ? this.#deadline.signal.reason : error;
        pickHandle = retryPick;
        continue;
      }
      const { isFailureResponse } = this.#options;
      reportResult(pickHandle, () => classifyValue(value, isFailureResponse, requests.status));
      return value;
    }
  }

  async #attempt(pickHandle: PickHandle, requests: RequestObserver, attempt: number): Promise<T> {
    const { attemptTimeoutMs: timeoutMs } = this.#options;
    const { signal } = this.#deadline;
    const attemptDeadline =
      timeoutMs === undefined
        ? undefined
        : new CallDeadline(this.#deps.time, { signal, timeoutMs });
    const deadline = attemptDeadline ?? this.#deadline;
    const context = { signal: deadline.signal, attempt };
    try {
      const promise = requests.observe(() => invoke(this.#fn, pickHandle.instance, context));
      return await deadline.race(promise);
    } catch (error) {
      if (requests.wasLastStreamRefused && !deadline.signal.aborted && !wasAborted(error))
        recordFailure(Object(error), true);
      throw error;
    } finally {
      requests.end();
      attemptDeadline?.release();
    }
  }

  /**
   * Classifies a failed attempt. An early abort, a refused stream and local resource limits do not
   * count against the instance. A timeout does, and so does a 5xx `status`, whatever the function
   * has made of it.
   */
  #classifyError(error: unknown, pickHandle: PickHandle, status = 0): CallResult {
    const { isFailure, isFailureResponse } = this.#options;
    if (status >= 500 && isFailure === undefined && isFailureResponse === undefined) return 'error';
    if (this.#deadline.wasCancelled) return pickHandle.classifyAbort();
    if (this.#deadline.signal.aborted) return 'error';
    if (wasAborted(error)) return pickHandle.classifyAbort();
    return wasOnlyStreamRefused(error) ? 'cancelled' : classifyError(error, isFailure);
  }

  /**
   * Picks the instance for a retry. Returns undefined if the call must not be retried or no
   * instance is left.
   */
  async #pickForRetry(
    instance: Instance,
    { error, result, requests }: FailedAttempt,
    attempt: number,
  ): Promise<PickHandle | undefined> {
    const isResourceLimit = findResourceLimitHint(error) !== undefined;
    const isStreamRefused = wasOnlyStreamRefused(error);
    if (isResourceLimit) appendResourceLimitHint(error);
    try {
      const isUnsent = await this.#deadline.race(wasNeverSent(instance, error, requests));
      const isRefused = isUnsent && !isResourceLimit;
      if (isRefused) this.#refusedCount++;
      this.#tried.add(instance, isStreamRefused);
      if (isRefused && !isStreamRefused)
        for (const other of this.#deps.listAtSameAddress?.(instance) ?? []) this.#tried.add(other);
      const attempts = { made: attempt, refused: this.#refusedCount };
      if (wasLastAttempt(this.#deps.maxAttempts, attempts)) return undefined;
      // A late abort counts as a failure, but its caller no longer wants a response.
      const hasFailed = result === 'error' && !wasAborted(error);
      const mayRepeat =
        this.#options.idempotent === true && (hasFailed || isResourceLimit || isStreamRefused);
      if (!mayRepeat && !isUnsent) return undefined;
      if (isResourceLimit)
        await sleep(this.#deps.time, RESOURCE_LIMIT_BACKOFF_MS * attempt, this.#deadline.signal);
      return await this.#acquire(attempt + 1, !isUnsent);
    } catch {
      // Let the caller see the original failure, which is more useful than "no instance left".
      return undefined;
    }
  }

  /**
   * Picks an instance for an attempt. A `repeated` attempt is charged to the retry budget. Retries
   * after a refused connection are not, because the failed attempt added no load.
   */
  #acquire(attempt: number, repeated = false): PickHandle | Promise<PickHandle> {
    this.#deadline.signal.throwIfAborted();
    const { exclude, key, role, tags } = this.#options;
    const pick = this.#deps.acquire(
      { exclude, key, role, tags, attempt, repeated },
      this.#tried.excluded,
    );
    if (!(pick instanceof Promise)) return pick;
    return this.#deadline.race(pick).then(() => this.#acquire(attempt));
  }
}

/**
 * Reports a call's result to the load balancer. The call stops counting as in flight even if
 * `classify`, which runs the application's predicate, throws.
 */
function reportResult(pickHandle: PickHandle, classify: () => CallResult): CallResult {
  try {
    const result = classify();
    pickHandle.report(result);
    return result;
  } finally {
    pickHandle[Symbol.dispose]();
  }
}

/** Calls `fn` and turns a synchronous throw or return value into a promise. */
async function invoke<T>(fn: RunFunction<T>, instance: Instance, context: RunContext): Promise<T> {
  return fn(instance, context);
}

/**
 * Combines the caller's abort signal and a timeout into one signal. Call `release` when the call
 * ends to remove the listener and the timer.
 */
class CallDeadline {
  readonly #controller = new AbortController();
  readonly #onAbort: () => void;
  readonly #removeAbortListener: (() => void) | undefined;
  readonly #cancel: Cancel | undefined;
  /** True if the caller cancelled the call, as opposed to any timeout expiring. */
  wasCancelled = false;

  constructor(time: Time, { signal, timeoutMs }: Pick<RunOptions, 'signal' | 'timeoutMs'>) {
    this.#onAbort = () => {
      const { reason } = signal!;
      this.wasCancelled = !isTimeout(reason);
      const isSdkError = isRollcallError(reason);
      this.#controller.abort(isSdkError ? reason : abortedError(signal!, 'unknown'));
    };
    if (signal?.aborted === true) this.#onAbort();
    else this.#removeAbortListener = signal && onAbort(signal, this.#onAbort);
    if (timeoutMs === undefined) return;
    const timeoutError = new RollcallError('TIMEOUT', `call timed out after ${timeoutMs} ms`, {
      outcome: 'unknown',
    });
    this.#cancel = startDeadline(time, timeoutMs, () => this.#controller.abort(timeoutError));
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /**
   * Settles with `promise`, or rejects when the deadline aborts, even if the call ignores its
   * signal.
   */
  race<T>(promise: Promise<T>): Promise<T> {
    const { signal } = this.#controller;
    return new Promise((resolve, reject) => {
      const onAbort = (): void => reject(signal.reason);
      const removeListener = (): void => signal.removeEventListener('abort', onAbort);
      if (signal.aborted) onAbort();
      else signal.addEventListener('abort', onAbort, { once: true });
      promise.then(resolve, reject).finally(removeListener);
    });
  }

  release(): void {
    this.#cancel?.();
    this.#removeAbortListener?.();
  }
}

/** A timer that fires this much too late indicates that the process was paused. */
const PROCESS_PAUSE_MS = 20;
/** Maximum extra time after a process pause to read responses that arrived during it. */
const PAUSE_GRACE_MS_MAX = 100;

/**
 * Starts a deadline timer that tolerates process pauses. Timers run before sockets are read, so
 * after a long pause every buffered response would otherwise count as a timeout and every instance
 * as unhealthy.
 */
function startDeadline(time: Time, ms: number, onExpire: () => void): Cancel {
  const dueMs = time.nowMs() + ms;
  let cancel = startTimer(time, ms, () => {
    const lateMs = time.nowMs() - dueMs;
    if (lateMs < PROCESS_PAUSE_MS) onExpire();
    else cancel = startTimer(time, Math.min(lateMs, PAUSE_GRACE_MS_MAX), onExpire);
  });
  return () => cancel();
}
