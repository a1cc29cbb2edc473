/**
 * Deadline and cancellation helpers, which combine a caller's abort signal and timeout into one
 * signal. All timers and listeners are removed when the wait ends.
 */

import type { Cancel, Time } from '../../common/lib/environment.js';
import { startTimer } from '../../common/lib/time/timeout.js';
import { REQUEST_TIMEOUT_MS_MAX } from '../../common/model/limits.js';

export interface DeadlineOptions {
  readonly time: Time;
  /** Timeout in milliseconds. If undefined, only the signals end the wait. */
  readonly timeoutMs: number | undefined;
  /**
   * Called when the timeout ends. If it returns true the timeout starts again, up to the longest
   * timeout of a request in all. A default timeout uses it, because no fixed time suits every link.
   */
  readonly isProgressing?: (() => boolean) | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Additional signal that ends the wait when the owning object, such as the client, is closed. */
  readonly closeSignal?: AbortSignal | undefined;
}

/**
 * Runs `wait` with a signal that aborts on timeout or cancellation. The timer keeps the process
 * alive until then.
 */
export async function withDeadline<T>(
  { time, timeoutMs, isProgressing, signal, closeSignal }: DeadlineOptions,
  wait: (deadlineSignal: AbortSignal) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  const signals = [signal, closeSignal].filter((source) => source !== undefined);
  const abort = (): void => controller.abort(signals.find(({ aborted }) => aborted)?.reason);
  let cancelTimer: Cancel | undefined;
  const startPeriod = (periodMs: number, totalMs: number): void => {
    cancelTimer = startTimer(time, periodMs, () => {
      if (totalMs >= REQUEST_TIMEOUT_MS_MAX || isProgressing?.() !== true) abort();
      else startPeriod(periodMs, totalMs + periodMs);
    });
  };
  if (timeoutMs !== undefined) startPeriod(timeoutMs, timeoutMs);
  const listenerRemovers = signals.map((source) => onAbort(source, abort));
  if (signals.some(({ aborted }) => aborted)) abort();
  try {
    return await wait(controller.signal);
  } finally {
    cancelTimer?.();
    for (const removeListener of listenerRemovers) removeListener();
  }
}

/**
 * Shares one timeout across the steps of a multi-step call. Each step gets the time that remains.
 * Without a timeout each step has its own default, because their number grows with the data.
 */
export function createSharedDeadline<TimeoutMs extends number | undefined>(
  timeoutMs: TimeoutMs,
  nowMs: () => number,
): { readonly nextTimeoutMs: () => number | TimeoutMs } {
  if (timeoutMs === undefined) return { nextTimeoutMs: () => timeoutMs };
  const deadlineMs = nowMs() + timeoutMs;
  let isFirst = true;
  const nextTimeoutMs = (): number => {
    const remainingMs = isFirst ? timeoutMs : Math.max(0, deadlineMs - nowMs());
    isFirst = false;
    return remainingMs;
  };
  return { nextTimeoutMs };
}

/**
 * The callbacks waiting on one abort signal. Thousands of calls, watches and clients may share a
 * signal, so each signal gets a single listener. Invariant: the listener is attached exactly while
 * at least one callback is waiting.
 */

interface AbortWaiters {
  readonly callbacks: Set<() => void>;
  readonly onAbort: () => void;
}

const waitersBySignal = new WeakMap<AbortSignal, AbortWaiters>();

/**
 * Calls `callback` once when the signal aborts, and returns a function that unregisters it. Each
 * registration must use a distinct function.
 */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const { callbacks } = waitersBySignal.get(signal) ?? attachListener(signal);
  callbacks.add(callback);
  return () => removeWaiter(signal, callback);
}

function attachListener(signal: AbortSignal): AbortWaiters {
  const callbacks = new Set<() => void>();
  const onAbort = (): void => {
    waitersBySignal.delete(signal);
    for (const callback of [...callbacks]) callback();
  };
  const waiters = { callbacks, onAbort };
  waitersBySignal.set(signal, waiters);
  signal.addEventListener('abort', onAbort, { once: true });
  return waiters;
}

function removeWaiter(signal: AbortSignal, callback: () => void): void {
  const waiters = waitersBySignal.get(signal);
  if (waiters === undefined || !waiters.callbacks.delete(callback) || waiters.callbacks.size > 0)
    return;
  waitersBySignal.delete(signal);
  signal.removeEventListener('abort', waiters.onAbort);
}
