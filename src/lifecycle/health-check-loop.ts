/**
 * Runs a server's health check in a loop, one check at a time. A check that times out is abandoned,
 * because it may never complete, and the next one starts. The loop never keeps the process alive.
 */

import type { Time } from '../lib/environment.js';
import { sleep } from '../lib/time/timeout.js';

/** The real `setImmediate`, captured before a test can install fake timers. */
const { setImmediate } = globalThis;

export interface CheckLoopOptions<Result> {
  /** Runs one check. `signal` aborts when the check times out or the loop stops. */
  readonly runCheck: (signal: AbortSignal) => Promise<Result>;
  readonly timeoutMs: number;
  /** Receives each result and returns the delay before the next check, in milliseconds. */
  readonly onResult: (
    result: PromiseSettledResult<Result>,
    hasTimedOut: boolean,
  ) => number | Promise<number>;
}

/** Runs the check loop. Resolves when `stopSignal` aborts. */
export async function runCheckLoop<Result>(
  { runCheck, timeoutMs, onResult }: CheckLoopOptions<Result>,
  stopSignal: AbortSignal,
): Promise<void> {
  while (!stopSignal.aborted) {
    const checkController = new AbortController();
    const { signal } = checkController;
    const timeoutError = new Error(`the check took longer than ${timeoutMs} ms`);
    const abortOnTimeout = (): void => checkController.abort(timeoutError);
    // Node.js runs timers before it reads sockets. After a pause of this process, the response may
    // already be buffered, so defer the timeout.
    const timer = setTimeout(() => setImmediate(abortOnTimeout), timeoutMs).unref();
    const abortOnStop = (): void => checkController.abort();
    stopSignal.addEventListener('abort', abortOnStop, { once: true });
    // Subscribe to the abort first, so that whatever the check returns in reaction to being aborted
    // does not count as its result.
    const [result] = await Promise.allSettled([
      Promise.race([rejectOnAbort(signal), runCheck(signal)]),
    ]);
    clearTimeout(timer);
    stopSignal.removeEventListener('abort', abortOnStop);
    if (stopSignal.aborted) return;
    const pauseMs = await onResult(result, signal.aborted);
    if (pauseMs > 0) await sleep(unrefTimers, pauseMs, stopSignal);
  }
}

function rejectOnAbort(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason), { once: true });
  });
}

/** Timers that do not keep the process alive while waiting for the next check. */
const unrefTimers: Pick<Time, 'every'> = {
  every: (ms, callback) => {
    const timer = setTimeout(callback, ms).unref();
    return () => clearTimeout(timer);
  },
};
