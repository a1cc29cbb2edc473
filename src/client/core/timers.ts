/**
 * Timer utilities: a single re-armable timer per owner, batching per event-loop iteration, and
 * keeping the process alive while work is pending.
 */

import { runOutsideContext } from '../../common/lib/async/async-context.js';
import type { Backoff } from '../../common/lib/backoff.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import { realTimers, TIMER_MS_MAX } from '../../common/lib/time/system-clock.js';

/**
 * A timer that fires this much too late indicates that the process was paused or its event loop was
 * blocked.
 */
const LATE_MS = 20;

/**
 * A timer that fires at the earliest time requested since it last fired. The callback receives
 * `lateMs`, how late the timer fired, and `wasProcessPaused`. After a pause, network input may
 * still be unread, because Node.js runs timers before I/O; rearm the timer to run after that input.
 */
export class DeadlineTimer {
  readonly #time: Time;
  readonly #onFire: (wasProcessPaused: boolean, lateMs: number) => void;
  #dueMs = Number.POSITIVE_INFINITY;
  #wasProcessPaused = false;
  #cancel: Cancel | undefined;

  constructor(time: Time, onFire: (wasProcessPaused: boolean, lateMs: number) => void) {
    this.#time = time;
    this.#onFire = onFire;
  }

  fireBy(atMs: number): void {
    if (atMs >= this.#dueMs) return;
    this.#cancel?.();
    this.#dueMs = atMs;
    // Set the timer outside the async context. Its owner serves many requests, and the timer must
    // not keep any of their contexts alive.
    const nowMs = this.#time.nowMs();
    const fire = (): void => this.#fire(Math.max(atMs, nowMs));
    this.#cancel = runOutsideContext(() => this.#time.after(atMs - nowMs, fire));
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#dueMs = Number.POSITIVE_INFINITY;
  }

  #fire(dueMs: number): void {
    this.stop();
    const lateMs = this.#time.nowMs() - dueMs;
    // Never report a pause twice in a row. Otherwise a process that always lags would never expire
    // anything.
    this.#wasProcessPaused = !this.#wasProcessPaused && lateMs >= LATE_MS;
    this.#onFire(this.#wasProcessPaused, lateMs);
  }
}

/** Returns a setter that keeps the process alive for as long as it was last called with true. */
export function createKeepAlive(time: Time): (isNeeded: boolean) => void {
  let cancel: Cancel | undefined;
  return (isNeeded) => {
    if (isNeeded) cancel ??= time.every(TIMER_MS_MAX, () => {});
    else {
      cancel?.();
      cancel = undefined;
    }
  };
}

/**
 * Returns a function that schedules `run` once for the end of the current event-loop iteration:
 * after the running code and its microtasks, but before the next I/O or timer.
 */
export function createTickScheduler(run: () => void): () => void {
  let isScheduled = false;
  const runNow = (): void => {
    isScheduled = false;
    run();
  };
  const afterMicrotasks = (): void => realTimers.nextTick(runNow);
  return () => {
    if (isScheduled) return;
    isScheduled = true;
    runOutsideContext(realTimers.queueMicrotask, afterMicrotasks);
  };
}

/**
 * Backoff for reconnecting to members. The first delay is short, because the next member is
 * probably healthy.
 */
export const RECONNECT_BACKOFF: Backoff = { baseMs: 50, maxMs: 2_000 };
/** Backoff for retrying a request that a member rejected. */
export const REQUEST_BACKOFF: Backoff = { baseMs: 20, maxMs: 500 };
