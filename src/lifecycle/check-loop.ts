/**
 * Runs a server's health check in a loop, one check at a time. A check that times out is abandoned,
 * because it may never complete, and the next one starts. The loop never keeps the process alive.
 */

import type { Time } from '../lib/environment.js';
import { pause } from '../lib/time/timeout.js';

/** The real `setImmediate`, captured before a test can install fake timers. */
const { setImmediate } = globalThis;

export interface Questions<Answer> {
  /** Runs one check. `signal` aborts when the check times out or the loop stops. */
  readonly ask: (signal: AbortSignal) => Promise<Answer>;
  readonly timeoutMs: number;
  /** Receives each result and returns the delay before the next check, in milliseconds. */
  readonly hear: (
    answer: PromiseSettledResult<Answer>,
    isLate: boolean,
  ) => number | Promise<number>;
}

/** Runs the check loop. Resolves when `stopSignal` aborts. */
export async function keepAsking<Answer>(
  { ask, timeoutMs, hear }: Questions<Answer>,
  over: AbortSignal,
): Promise<void> {
  while (!over.aborted) {
    const limit = new AbortController();
    const { signal } = limit;
    const late = new Error(`the check took longer than ${timeoutMs} ms`);
    const giveUp = (): void => limit.abort(late);
    // Node.js runs timers before it reads sockets. After a pause of this process, the response may
    // already be buffered, so defer the timeout.
    const timer = setTimeout(() => setImmediate(giveUp), timeoutMs).unref();
    const end = (): void => limit.abort();
    over.addEventListener('abort', end, { once: true });
    // Subscribe to the abort first, so that whatever the check returns in reaction to being aborted
    // does not count as its result.
    const [answer] = await Promise.allSettled([Promise.race([givenUp(signal), ask(signal)])]);
    clearTimeout(timer);
    over.removeEventListener('abort', end);
    if (over.aborted) return;
    const pauseMs = await hear(answer, signal.aborted);
    if (pauseMs > 0) await pause(idle, pauseMs, over);
  }
}

function givenUp(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason), { once: true });
  });
}

/** Timers that do not keep the process alive while waiting for the next check. */
const idle: Pick<Time, 'every'> = {
  every: (ms, ask) => {
    const timer = setTimeout(ask, ms).unref();
    return () => clearTimeout(timer);
  },
};
