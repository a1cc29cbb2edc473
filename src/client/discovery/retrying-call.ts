/**
 * Implements `Discovery.run`: picks an instance, calls it under a deadline and records the result.
 * It retries on another instance when that is safe: the connection was refused, or the caller
 * declared the call idempotent.
 */

import type { Cancel, Time } from '../../lib/environment.js';
import { pause, startTimer } from '../../lib/time/timeout.js';
import {
  isOnTheWayTo,
  limitIn,
  nameLimit,
  resultOf,
  resultOfValue,
  wasLastAttempt,
  wasRefused,
} from '../../model/error-classification.js';
import { isRollcallError, isTimeout, RollcallError } from '../../model/errors.js';
import type { Instance } from '../../model/instance.js';
import { onAbort } from '../core/deadline.js';
import { aborted } from '../core/operation.js';
import { check, checkOptions, checkSignal, checkTimeout, checkWork } from '../core/validate.js';
import type { AcquireOptions, CallResult, PickHandle, RunContext, RunOptions } from '../types.js';

/**
 * Base delay before retrying a call that failed because this process ran out of file descriptors or
 * ports. It is multiplied by the attempt number.
 */
const LIMITED_PAUSE_MS = 50;

/** The function that makes the call to the picked instance. */
export type RunFunction<T> = (instance: Instance, context: RunContext) => Promise<T>;
export interface RunHost {
  /** Picks an instance and counts the call. A repeated call is charged to the retry budget. */
  readonly acquire: (options: AcquireOptions) => PickHandle;
  readonly maxAttempts: number;
  readonly time: Time;
  /**
   * Returns the IDs of all instances at the same address and port, including this one. If one
   * refuses a connection, all of them will.
   */
  readonly sharing?: (instance: Instance) => readonly string[];
}

export async function runPicked<T>(
  host: RunHost,
  fn: RunFunction<T>,
  options: RunOptions<T> = {},
): Promise<T> {
  checkRun(fn, options);
  return new Call(host, fn, options).run();
}

function checkRun<T>(fn: unknown, options: RunOptions<T>): void {
  checkOptions('run', options);
  const { timeoutMs, attemptTimeoutMs } = options;
  if (timeoutMs !== undefined) checkTimeout(timeoutMs);
  if (attemptTimeoutMs !== undefined) checkTimeout(attemptTimeoutMs);
  checkSignal(options.signal);
  for (const name of ['isFailure', 'isFailureResponse'] as const)
    check(name, options[name] === undefined || typeof options[name] === 'function', 'a function');
  checkWork('fn', fn);
}

class Call<T> {
  readonly #host: RunHost;
  readonly #fn: RunFunction<T>;
  readonly #options: RunOptions<T>;
  readonly #limit: Limit;
  readonly #exclude: string[];
  /** Number of attempts that failed with a refused connection. */
  #refused = 0;

  constructor(host: RunHost, fn: RunFunction<T>, options: RunOptions<T>) {
    this.#host = host;
    this.#fn = fn;
    this.#options = options;
    this.#exclude = [...(options.exclude ?? [])];
    // Create the deadline last, because only `run` releases it and nothing may throw in between.
    this.#limit = new Limit(host.time, options);
  }

  async run(): Promise<T> {
    try {
      return await this.#run();
    } finally {
      this.#limit.release();
    }
  }

  async #run(): Promise<T> {
    let picked = this.#acquire(1);
    for (let attempt = 1; ; attempt++) {
      let value: T;
      try {
        value = await this.#try(picked, attempt);
      } catch (error) {
        const failure = { error, result: report(picked, () => this.#judge(error)) };
        const next = await this.#another(picked.instance, failure, attempt);
        if (next === undefined) throw this.#limit.wasGivenUp ? this.#limit.signal.reason : error;
        picked = next;
        continue;
      }
      report(picked, () => resultOfValue(value, this.#options.isFailureResponse));
      return value;
    }
  }

  async #try(picked: PickHandle, attempt: number): Promise<T> {
    const { attemptTimeoutMs: timeoutMs } = this.#options;
    const { signal } = this.#limit;
    const own =
      timeoutMs === undefined ? undefined : new Limit(this.#host.time, { signal, timeoutMs });
    const limit = own ?? this.#limit;
    try {
      const called = call(this.#fn, picked.instance, { signal: limit.signal, attempt });
      return await limit.race(called);
    } finally {
      own?.release();
    }
  }

  /**
   * Classifies a failed attempt. Cancellation by the caller and local resource limits do not count
   * against the instance, but a timeout does.
   */
  #judge(error: unknown): CallResult {
    if (this.#limit.wasGivenUp) return 'cancelled';
    if (this.#limit.signal.aborted) return 'error';
    return resultOf(error, this.#options.isFailure);
  }

  /**
   * Picks the instance for a retry. Returns undefined if the call must not be retried or no
   * instance is left.
   */
  async #another(
    instance: Instance,
    { error, result }: { readonly error: unknown; readonly result: CallResult },
    attempt: number,
  ): Promise<PickHandle | undefined> {
    const isLimited = limitIn(error) !== undefined;
    if (isLimited) nameLimit(error);
    const isUnsent = (isLimited || wasRefused(error)) && isOnTheWayTo(instance, error);
    const isRefused = isUnsent && !isLimited;
    if (isRefused) this.#refused++;
    const sharing = isRefused ? this.#host.sharing?.(instance) : undefined;
    this.#exclude.push(...(sharing ?? [instance.id]));
    const attempts = { made: attempt, refused: this.#refused };
    if (wasLastAttempt(this.#host.maxAttempts, attempts) || this.#limit.signal.aborted)
      return undefined;
    const mayRepeat = this.#options.idempotent === true && (result === 'error' || isLimited);
    if (!mayRepeat && !isUnsent) return undefined;
    try {
      if (isLimited) await pause(this.#host.time, LIMITED_PAUSE_MS * attempt, this.#limit.signal);
      return this.#acquire(attempt + 1, !isUnsent);
    } catch {
      // Let the caller see the original failure, which is more useful than "no instance left".
      return undefined;
    }
  }

  /**
   * Picks an instance for an attempt. `repeated` is false after a refused connection, which added
   * no load and so does not use the retry budget.
   */
  #acquire(attempt: number, repeated = false): PickHandle {
    this.#limit.signal.throwIfAborted();
    const { key, role, tags } = this.#options;
    const exclude = this.#exclude;
    return this.#host.acquire({ exclude, key, role, tags, attempt, repeated });
  }
}

/** Ends the pick even if `classify`, which runs the application's predicate, throws. */
function report(picked: PickHandle, classify: () => CallResult): CallResult {
  try {
    const result = classify();
    picked.report(result);
    return result;
  } finally {
    picked[Symbol.dispose]();
  }
}

/** Calls `fn` and turns a synchronous throw or return value into a promise. */
async function call<T>(fn: RunFunction<T>, instance: Instance, context: RunContext): Promise<T> {
  return fn(instance, context);
}

/**
 * Combines the caller's abort signal and a timeout into one signal. Call `release` when the call
 * ends to remove the listener and the timer.
 */
class Limit {
  readonly #controller = new AbortController();
  readonly #onAbort: () => void;
  readonly #unlisten: (() => void) | undefined;
  readonly #cancel: Cancel | undefined;
  /** True if the caller cancelled the call, as opposed to any timeout expiring. */
  wasGivenUp = false;

  constructor(time: Time, { signal, timeoutMs }: Pick<RunOptions, 'signal' | 'timeoutMs'>) {
    this.#onAbort = () => {
      const { reason } = signal!;
      this.wasGivenUp = !isTimeout(reason);
      const isOurs = isRollcallError(reason);
      this.#controller.abort(isOurs ? reason : aborted(signal!, 'unknown'));
    };
    if (signal?.aborted === true) this.#onAbort();
    else this.#unlisten = signal && onAbort(signal, this.#onAbort);
    if (timeoutMs === undefined) return;
    const late = new RollcallError('TIMEOUT', `call timed out after ${timeoutMs} ms`, {
      outcome: 'unknown',
    });
    this.#cancel = startDeadline(time, timeoutMs, () => this.#controller.abort(late));
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /**
   * Settles with `promise`, or rejects when the deadline aborts, even if the call ignores its
   * signal.
   */
  race<T>(called: Promise<T>): Promise<T> {
    const { signal } = this.#controller;
    return new Promise((resolve, reject) => {
      const onAbort = (): void => reject(signal.reason);
      const done = (): void => signal.removeEventListener('abort', onAbort);
      if (signal.aborted) onAbort();
      else signal.addEventListener('abort', onAbort, { once: true });
      called.then(resolve, reject).finally(done);
    });
  }

  release(): void {
    this.#cancel?.();
    this.#unlisten?.();
  }
}

/** A timer that fires this much too late indicates that the process was paused. */
const LATE_MS = 20;
/** Maximum extra time after a process pause to read responses that arrived during it. */
const READ_MS_MAX = 100;

/**
 * Starts a deadline timer that tolerates process pauses. Timers run before sockets are read, so
 * after a long pause every buffered response would otherwise count as a timeout and every instance
 * as unhealthy.
 */
function startDeadline(time: Time, ms: number, end: () => void): Cancel {
  const dueMs = time.nowMs() + ms;
  let cancel = startTimer(time, ms, () => {
    const lateMs = time.nowMs() - dueMs;
    if (lateMs < LATE_MS) end();
    else cancel = startTimer(time, Math.min(lateMs, READ_MS_MAX), end);
  });
  return () => cancel();
}
