/** Waiting that ends in bounded time and leaves no timer and no listener behind. Meanwhile the process stays alive: somebody waits. */
import type { Cancel, Time } from '../environment.js';

type Timers = Pick<Time, 'every'>;

/** Rings once. */
export function startTimer(time: Timers, ms: number, ring: () => void): Cancel {
  const cancel = time.every(ms, () => {
    cancel();
    ring();
  });
  return cancel;
}

/** Resolves after so long, or when the signal aborts. */
export function pause(time: Timers, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      cancel();
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const cancel = startTimer(time, ms, done);
    signal?.addEventListener('abort', done, { once: true });
    if (signal?.aborted === true) done();
  });
}

/** Settles as the work does, or resolves with undefined when the time is up before. What comes later is nobody's. */
export function within<T>(time: Timers, ms: number, work: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = startTimer(time, ms, () => resolve(undefined));
    work.then(resolve, reject).finally(cancel);
  });
}
