/**
 * Asks whether a server is well, again and again, one question at a time. One that is not answered in time is given up,
 * since its answer may never come, and the next one begins. Keeps no process from its end.
 */

import type { Time } from '../lib/environment.js';
import { pause } from '../lib/time/timeout.js';

/** That of the machine, whatever a test puts in its place later. */
const { setImmediate } = globalThis;

export interface Questions<Answer> {
  /** `signal` aborts when nobody waits for the answer any longer. */
  readonly ask: (signal: AbortSignal) => Promise<Answer>;
  readonly timeoutMs: number;
  /** Hears each answer, and says after how many milliseconds to ask again. */
  readonly hear: (
    answer: PromiseSettledResult<Answer>,
    isLate: boolean,
  ) => number | Promise<number>;
}

/** Resolves when `over` aborts. */
export async function keepAsking<Answer>(
  { ask, timeoutMs, hear }: Questions<Answer>,
  over: AbortSignal,
): Promise<void> {
  while (!over.aborted) {
    const limit = new AbortController();
    const { signal } = limit;
    const late = new Error(`the check took longer than ${timeoutMs} ms`);
    const giveUp = (): void => limit.abort(late);
    // Timers ring before sockets are read: where this process stood still, the answer may lie there.
    const timer = setTimeout(() => setImmediate(giveUp), timeoutMs).unref();
    const end = (): void => limit.abort();
    over.addEventListener('abort', end, { once: true });
    // Listens first: what is answered to being given up is no answer.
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

/** Nobody waits for the next question. */
const idle: Pick<Time, 'every'> = {
  every: (ms, ask) => {
    const timer = setTimeout(ask, ms).unref();
    return () => clearTimeout(timer);
  },
};
