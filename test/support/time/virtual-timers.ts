/** Virtual time for code that uses Node's timers directly instead of an injected clock. */
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { onTestFinished, vi } from 'vitest';
import type { Time } from '../../../src/common/lib/environment.js';
import { realTimers } from '../../../src/common/lib/time/system-clock.js';
import { settle } from '../client/test-time.js';

const START = new Date('2026-01-01T00:00:00Z');

function virtualSleep(ms = 0, value?: unknown, { signal }: { signal?: AbortSignal } = {}) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const abort = (): void => {
      clearTimeout(timer);
      reject(signal?.reason);
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    }, ms);
    signal?.addEventListener('abort', abort, { once: true });
  });
}

/**
 * `vi.useFakeTimers` until the end of the current test, including the `setTimeout` that modules
 * import from node:timers/promises. `setImmediate` and I/O stay real.
 */
export function useVirtualTimers(): void {
  const original = timers.setTimeout;
  vi.useFakeTimers({
    now: START,
    toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance'],
  });
  timers.setTimeout = virtualSleep as typeof original;
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.useRealTimers();
    timers.setTimeout = original;
    syncBuiltinESMExports();
  });
}

/** Exposes the fake timers as a `Time`. `systemTime` deliberately ignores fake timers. */
export const virtualTime: Time = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  defer: (run) => void setImmediate(run),
  after(ms, run) {
    const timer = setTimeout(run, Math.ceil(ms));
    return () => clearTimeout(timer);
  },
  every(ms, run) {
    const timer = setInterval(run, Math.ceil(ms));
    return () => clearInterval(timer);
  },
};

/** Fires one timer after another until the promise settles. Only for work that does no I/O. */
export async function advanceUntilSettled<T>(work: Promise<T>): Promise<T> {
  let isSettled = false;
  const end = (): void => {
    isSettled = true;
  };
  work.then(end, end);
  await settle();
  while (!isSettled && vi.isFakeTimers()) {
    vi.advanceTimersToNextTimer();
    await settle();
  }
  return work;
}

/** Waits for real I/O to make the condition true. Virtual time does not advance meanwhile. */
export async function waitForIo(condition: () => boolean): Promise<void> {
  while (!condition()) {
    if (!vi.isFakeTimers()) throw new Error('the test ended before the condition was met');
    await new Promise((resolve) => realTimers.setTimeout(resolve, 2));
  }
}
