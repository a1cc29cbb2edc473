/**
 * One call to an instance of a service: picked, accounted, under a deadline, and tried again on another instance where
 * that is safe: when the connection was refused, or when the caller says that it may be done twice.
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

/** Before a call is tried again for which its caller had no descriptor or port: others have to end first. Longer each time. */
const LIMITED_PAUSE_MS = 50;

/** The call to make, on the instance that was picked. */
export type RunFunction<T> = (instance: Instance, context: RunContext) => Promise<T>;
export interface RunHost {
  /** Counts the call, and takes what is repeated from the budget. */
  readonly acquire: (options: AcquireOptions) => PickHandle;
  readonly maxAttempts: number;
  readonly time: Time;
  /** Ids at the same address and port, its own included: who is refused by one is refused by all. */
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
  /** Attempts that have reached nobody. */
  #refused = 0;

  constructor(host: RunHost, fn: RunFunction<T>, options: RunOptions<T>) {
    this.#host = host;
    this.#fn = fn;
    this.#options = options;
    this.#exclude = [...(options.exclude ?? [])];
    // Last: it is released by `run`.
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

  /** What the caller does to a call, or lacks for it, is not the instance's fault, unless its time was up. */
  #judge(error: unknown): CallResult {
    if (this.#limit.wasGivenUp) return 'cancelled';
    if (this.#limit.signal.aborted) return 'error';
    return resultOf(error, this.#options.isFailure);
  }

  /** Where to try again; undefined when it must not be, or when there is nowhere. */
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
      // The first failure says more than "nothing left to pick".
      return undefined;
    }
  }

  /** What was refused has reached nobody: to ask another is no load on top. */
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

/** What throws at once, or answers without a promise, is like what does so later. */
async function call<T>(fn: RunFunction<T>, instance: Instance, context: RunContext): Promise<T> {
  return fn(instance, context);
}

/** The caller's signal and the deadline in one; linked by hand and unlinked when the call has ended. */
class Limit {
  readonly #controller = new AbortController();
  readonly #onAbort: () => void;
  readonly #unlisten: (() => void) | undefined;
  readonly #cancel: Cancel | undefined;
  /** By the caller, not by a deadline, whoever set it. */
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
    const late = new RollcallError('TIMEOUT', `not done within ${timeoutMs} ms`, {
      outcome: 'unknown',
    });
    this.#cancel = startDeadline(time, timeoutMs, () => this.#controller.abort(late));
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Ends with the limit, even when the call does not heed its signal. */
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

/** By so much late, it was this process that stood still. */
const LATE_MS = 20;
/** For reading what came meanwhile. */
const READ_MS_MAX = 100;

/**
 * Timers ring before sockets are read: without a wait, a process that stood still for longer than its deadlines would
 * take every answer that lies there for a timeout, and every instance for sick.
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
