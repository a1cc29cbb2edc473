/**
 * Sleep and timeout helpers. They finish in bounded time and leak no timers or listeners. Their
 * timers keep the process alive, because a caller is waiting.
 */
import type { Cancel, Time } from '../environment.js';

type Timers = Pick<Time, 'every'>;

/** Starts a one-shot timer and returns a function that cancels it. */
export function startTimer(time: Timers, ms: number, callback: () => void): Cancel {
  const cancel = time.every(ms, () => {
    cancel();
    callback();
  });
  return cancel;
}

/** Resolves after `ms` milliseconds, or as soon as the signal aborts. */
export function sleep(time: Timers, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const finishSleep = (): void => {
      cancel();
      signal?.removeEventListener('abort', finishSleep);
      resolve();
    };
    const cancel = startTimer(time, ms, finishSleep);
    signal?.addEventListener('abort', finishSleep, { once: true });
    if (signal?.aborted === true) finishSleep();
  });
}

/**
 * Settles like the given promise, or resolves with undefined if `ms` milliseconds pass first. A
 * result that arrives later is ignored.
 */
export function withTimeout<T>(
  time: Timers,
  ms: number,
  promise: Promise<T>,
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = startTimer(time, ms, () => resolve(undefined));
    promise.then(resolve, reject).finally(cancel);
  });
}
