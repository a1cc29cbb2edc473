/** When a caller waits no more: his signal, a deadline, or both in one. Nothing of it is left when the wait has ended. */

import type { Time } from '../../lib/environment.js';
import { startTimer } from '../../lib/time/timeout.js';

export interface LimitTerms {
  readonly time: Time;
  /** Unset: the signal alone ends it. */
  readonly timeoutMs: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Ends it, too: of what the caller uses, as his client. */
  readonly over?: AbortSignal | undefined;
}

/** `wait` is given a signal that aborts when either says so. The process stays alive for as long. */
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

/** For a call of several parts: each has what is left of the time that all of them have together. */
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
 * Callers' signals: thousands of calls, watches and clients may share one, and each signal gets one
 * listener however many wait on it. Invariant: a signal is listened to exactly as long as somebody waits.
 */

interface Waiting {
  readonly runs: Set<() => void>;
  readonly onAbort: () => void;
}

const waitingOn = new WeakMap<AbortSignal, Waiting>();

/** Calls `run`, of which each is its own, once when the signal aborts. Returns how to take it back. */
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
