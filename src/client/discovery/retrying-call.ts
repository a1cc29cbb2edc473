/**
 * Implements `Discovery.run`: picks an instance, calls it under a deadline and records the result.
 * It retries on another instance when that is safe: the connection was refused, or the caller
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
  isErrorFromInstance,
  wasAborted,
  wasConnectFailure,
  wasLastAttempt,
} from '../../common/model/error-classification.js';
import { isRollcallError, isTimeout, RollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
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
  /** Picks an instance and counts the call. A repeated call is charged to the retry budget. */
  readonly acquire: (options: AcquireOptions) => PickHandle;
  readonly maxAttempts: number;
  readonly time: Time;
  /**
   * Returns the IDs of all instances at the same address and port, including this one. If one
   * refuses a connection, all of them will.
   */
  readonly getIdsAtSameAddress?: (instance: Instance) => readonly string[];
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

class RetryingCall<T> {
  readonly #deps: RetryingCallDeps;
  readonly #fn: RunFunction<T>;
  readonly #options: RunOptions<T>;
  readonly #deadline: CallDeadline;
  readonly #exclude: string[];
  /** Number of attempts that failed with a refused connection. */
  #refusedCount = 0;

  constructor(deps: RetryingCallDeps, fn: RunFunction<T>, options: RunOptions<T>) {
    this.#deps = deps;
    this.#fn = fn;
    this.#options = options;
    this.#exclude = [...(options.exclude ?? [])];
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
    let pickHandle = this.#acquire(1);
    for (let attempt = 1; ; attempt++) {
      let value: T;
      try {
        value = await this.#attempt(pickHandle, attempt);
      } catch (error) {
        const failure = {
          error,
          result: reportResult(pickHandle, () => this.#classifyError(error, pickHandle)),
        };
        const retryPick = await this.#pickForRetry(pickHandle.instance, failure, attempt);
        if (retryPick === undefined)
          throw this.#deadline.wasCancelled ? this.#deadline.signal.reason : error;
        pickHandle = retryPick;
        continue;
      }
      reportResult(pickHandle, () => classifyValue(value, this.#options.isFailureResponse));
      return value;
    }
  }

  async #attempt(pickHandle: PickHandle, attempt: number): Promise<T> {
    const { attemptTimeoutMs: timeoutMs } = this.#options;
    const { signal } = this.#deadline;
    const attemptDeadline =
      timeoutMs === undefined
        ? undefined
        : new CallDeadline(this.#deps.time, { signal, timeoutMs });
    const deadline = attemptDeadline ?? this.#deadline;
    try {
      const promise = invoke(this.#fn, pickHandle.instance, { signal: deadline.signal, attempt });
      return await deadline.race(promise);
    } finally {
      attemptDeadline?.release();
    }
  }

  /**
   * Classifies a failed attempt. An early abort and local resource limits do not count
   * against the instance, but a timeout does.
   */
  #classifyError(error: unknown, pickHandle: PickHandle): CallResult {
    if (this.#deadline.wasCancelled) return pickHandle.classifyAbort();
    if (this.#deadline.signal.aborted) return 'error';
    if (wasAborted(error)) return pickHandle.classifyAbort();
    return classifyError(error, this.#options.isFailure);
  }

  /**
   * Picks the instance for a retry. Returns undefined if the call must not be retried or no
   * instance is left.
   */
  async #pickForRetry(
    instance: Instance,
    { error, result }: { readonly error: unknown; readonly result: CallResult },
    attempt: number,
  ): Promise<PickHandle | undefined> {
    const isResourceLimit = findResourceLimitHint(error) !== undefined;
    if (isResourceLimit) appendResourceLimitHint(error);
    const isUnsent =
      (isResourceLimit || wasConnectFailure(error)) && isErrorFromInstance(instance, error);
    const isRefused = isUnsent && !isResourceLimit;
    if (isRefused) this.#refusedCount++;
    const idsAtSameAddress = isRefused ? this.#deps.getIdsAtSameAddress?.(instance) : undefined;
    this.#exclude.push(...(idsAtSameAddress ?? [instance.id]));
    const attempts = { made: attempt, refused: this.#refusedCount };
    if (wasLastAttempt(this.#deps.maxAttempts, attempts) || this.#deadline.signal.aborted)
      return undefined;
    // A late abort counts as a failure, but its caller no longer wants a response.
    const hasFailed = result === 'error' && !wasAborted(error);
    const mayRepeat = this.#options.idempotent === true && (hasFailed || isResourceLimit);
    if (!mayRepeat && !isUnsent) return undefined;
    try {
      if (isResourceLimit)
        await sleep(this.#deps.time, RESOURCE_LIMIT_BACKOFF_MS * attempt, this.#deadline.signal);
      return this.#acquire(attempt + 1, !isUnsent);
    } catch {
      // Let the caller see the original failure, which is more useful than "no instance left".
      return undefined;
    }
  }

  /**
   * Picks an instance for an attempt. A `repeated` attempt is charged to the retry budget. Retries
   * after a refused connection are not, because the failed attempt added no load.
   */
  #acquire(attempt: number, repeated = false): PickHandle {
    this.#deadline.signal.throwIfAborted();
    const { key, role, tags } = this.#options;
    const exclude = this.#exclude;
    return this.#deps.acquire({ exclude, key, role, tags, attempt, repeated });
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
