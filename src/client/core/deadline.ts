/**
 * Deadline and cancellation helpers, which combine a caller's abort signal and timeout into one
 * signal. All timers and listeners are removed when the wait ends.
 */

import type { Time } from '../../lib/environment.js';
import { startTimer } from '../../lib/time/timeout.js';

export interface LimitTerms {
  readonly time: Time;
  /** Timeout in milliseconds. If undefined, only the signals end the wait. */
  readonly timeoutMs: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Additional signal that ends the wait when the owning object, such as the client, is closed. */
  readonly over?: AbortSignal | undefined;
}

/**
 * Runs `wait` with a signal that aborts on timeout or cancellation. The timer keeps the process
 * alive until then.
 */
export async function underLimit<T>(
  { time, timeoutMs, signal, over }: LimitTerms,
  wait: (limit: AbortSignal) => Promise<T>,
): Promise<T> {
  const limit = new AbortController();
  const signals = [signal, over].filter((each) => each !== undefined);
  const end = (): void => limit.abort(signals.find(({ aborted }) => aborted)?.reason);
  const cancel = timeoutMs === undefined ? undefined : startTimer(time, timeoutMs, end);
  const unlisten = signals.map((each) => onAbort(each, end));
  if (signals.some(({ aborted }) => aborted)) end();
  try {
    return await wait(limit.signal);
  } finally {
    cancel?.();
    for (const stop of unlisten) stop();
  }
}

/**
 * Shares one timeout across the steps of a multi-step call. Each step gets the time that remains.
 */
export function sharedLimit(
  timeoutMs: number,
  nowMs: () => number,
): { readonly takeMs: () => number } {
  const dueMs = nowMs() + timeoutMs;
  let isFirst = true;
  const takeMs = (): number => {
    const leftMs = isFirst ? timeoutMs : Math.max(0, dueMs - nowMs());
    isFirst = false;
    return leftMs;
  };
  return { takeMs };
}

/**
 * The callbacks waiting on one abort signal. Thousands of calls, watches and clients may share a
 * signal, so each signal gets a single listener. Invariant: the listener is attached exactly while
 * at least one callback is waiting.
 */

interface Waiting {
  readonly runs: Set<() => void>;
  readonly onAbort: () => void;
}

const waitingOn = new WeakMap<AbortSignal, Waiting>();

/**
 * Calls `callback` once when the signal aborts, and returns a function that unregisters it. Each
 * registration must use a distinct function.
 */
export function onAbort(signal: AbortSignal, run: () => void): () => void {
  const { runs } = waitingOn.get(signal) ?? listen(signal);
  runs.add(run);
  return () => forget(signal, run);
}

function listen(signal: AbortSignal): Waiting {
  const runs = new Set<() => void>();
  const onAbort = (): void => {
    waitingOn.delete(signal);
    for (const run of [...runs]) run();
  };
  const waiting = { runs, onAbort };
  waitingOn.set(signal, waiting);
  signal.addEventListener('abort', onAbort, { once: true });
  return waiting;
}

function forget(signal: AbortSignal, run: () => void): void {
  const waiting = waitingOn.get(signal);
  if (waiting === undefined || !waiting.runs.delete(run) || waiting.runs.size > 0) return;
  waitingOn.delete(signal);
  signal.removeEventListener('abort', waiting.onAbort);
}
