/** Runs health checks with a timeout and at an interval. No timer keeps the process alive. */
import type { Random, Time } from '../lib/environment.js';
import { sleep } from '../lib/time/timeout.js';
import type { CheckResult } from '../model/health-check.js';

/** The real `setImmediate`, captured before a test can install fake timers. */
const { setImmediate } = globalThis;

/** The timers of checks. Unlike `systemTime`, the default follows an application's fake timers. */
export type CheckTimers = Pick<Time, 'after' | 'defer'>;

export const CHECK_TIMERS: CheckTimers = {
  after: (ms, callback) => {
    const timer = setTimeout(callback, ms).unref();
    return () => clearTimeout(timer);
  },
  defer: (callback) => void setImmediate(callback),
};

/**
 * One run of a check. It must settle as soon as `signal` aborts. Otherwise it rejects only if it
 * has no result, because this process lacks a resource such as file descriptors.
 */
export type Check = (signal: AbortSignal) => Promise<CheckResult>;

/** Runs a check once. Rejects if the check has no result, or if `stopSignal` aborts. */
export async function runCheck(
  check: Check,
  timeoutMs: number,
  stopSignal: AbortSignal,
  timers = CHECK_TIMERS,
): Promise<CheckResult> {
  stopSignal.throwIfAborted();
  const controller = new AbortController();
  const output = `no response within ${timeoutMs}ms`;
  const abortOnTimeout = (): void => controller.abort(new Error(output));
  // Node.js runs timers before it reads sockets. After a pause of this process, the response may
  // already be buffered, so defer the timeout.
  const cancelTimeout = timers.after(timeoutMs, () => timers.defer(abortOnTimeout));
  const abortOnStop = (): void => controller.abort();
  stopSignal.addEventListener('abort', abortOnStop, { once: true });
  try {
    const result = await check(controller.signal);
    stopSignal.throwIfAborted();
    return result;
  } catch (error) {
    if (stopSignal.aborted || !controller.signal.aborted) throw error;
    return { status: 'critical', output, timedOut: true };
  } finally {
    cancelTimeout();
    stopSignal.removeEventListener('abort', abortOnStop);
  }
}

/**
 * Starts the work and settles like it, or rejects as soon as `signal` aborts. What the work returns
 * in reaction to the abort is ignored.
 */
export function abandonOnAbort<T>(work: () => T | Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const onAbort = (): void => reject(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    (async () => work())()
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', onAbort));
  });
}

const JITTER_PERCENT = 10;

/** Varies an interval at random, so that checks that start together spread out. */
export function addJitter(intervalMs: number, random: Random): number {
  return (intervalMs * (100 - JITTER_PERCENT + random.below(2 * JITTER_PERCENT + 1))) / 100;
}

/** Wraps `run`, so that a call during a run joins that run. */
export function joinRuns(run: () => Promise<void>): () => Promise<void> {
  let current: Promise<void> | undefined;
  return () =>
    (current ??= run().finally(() => {
      current = undefined;
    }));
}

export interface Schedule {
  readonly time: Pick<Time, 'after'>;
  /** Returns the time from the start of this run to the start of the next. */
  readonly getIntervalMs: () => number;
}

/** Calls `run` now and then at an interval, never concurrently, until `stopSignal` aborts. */
export async function runPeriodically(
  run: () => Promise<void>,
  { time, getIntervalMs }: Schedule,
  stopSignal: AbortSignal,
): Promise<void> {
  // `sleep` cancels its timer after the first call. Unlike `every`, `after` lets the process exit.
  const timers: Pick<Time, 'every'> = { every: (ms, callback) => time.after(ms, callback) };
  while (!stopSignal.aborted)
    await Promise.all([run(), sleep(timers, getIntervalMs(), stopSignal)]);
}
