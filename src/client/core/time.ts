/**
 * Timer utilities: a single re-armable timer per owner, batching per event-loop iteration, and
 * keeping the process alive while work is pending.
 */

import type { Backoff } from '../../lib/backoff.js';
import type { Cancel, Time } from '../../lib/environment.js';
import { ownTimers, TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import { outside } from './context.js';

/**
 * A timer that fires this much too late indicates that the process was paused or its event loop was
 * blocked.
 */
export const LATE_MS = 20;

/**
 * A timer that fires at the earliest time requested since it last fired. The callback's
 * `wasProcessPaused` means that input received during a pause is still unread, because timers run
 * before I/O; a timer set for now fires after that input. `lateMs` is how late the timer fired.
 */
export class Alarm {
  readonly #time: Time;
  readonly #wake: (wasStill: boolean, lateMs: number) => void;
  #atMs = Number.POSITIVE_INFINITY;
  #wasStill = false;
  #cancel: Cancel | undefined;

  constructor(time: Time, wake: (wasStill: boolean, lateMs: number) => void) {
    this.#time = time;
    this.#wake = wake;
  }

  by(atMs: number): void {
    if (atMs >= this.#atMs) return;
    this.#cancel?.();
    this.#atMs = atMs;
    // Set the timer outside the async context. Its owner serves many requests, and the timer must
    // not keep any of their contexts alive.
    const nowMs = this.#time.nowMs();
    const ring = (): void => this.#ring(Math.max(atMs, nowMs));
    this.#cancel = outside(() => this.#time.after(atMs - nowMs, ring));
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#atMs = Number.POSITIVE_INFINITY;
  }

  #ring(dueMs: number): void {
    this.stop();
    const lateMs = this.#time.nowMs() - dueMs;
    // Never report a pause twice in a row. Otherwise a process that always lags would never expire
    // anything.
    this.#wasStill = !this.#wasStill && lateMs >= LATE_MS;
    this.#wake(this.#wasStill, lateMs);
  }
}

/** Returns a setter that keeps the process alive for as long as it was last called with true. */
export function keepsAlive(time: Time): (isNeeded: boolean) => void {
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
export function atTurnEnd(run: () => void): () => void {
  let isScheduled = false;
  const now = (): void => {
    isScheduled = false;
    run();
  };
  const afterMicrotasks = (): void => ownTimers.nextTick(now);
  return () => {
    if (isScheduled) return;
    isScheduled = true;
    outside(ownTimers.queueMicrotask, afterMicrotasks);
  };
}

/**
 * Backoff for reconnecting to members. The first delay is short, because the next member is
 * probably healthy.
 */
export const RECONNECT_BACKOFF: Backoff = { baseMs: 50, maxMs: 2_000 };
/** Backoff for retrying a request that a member rejected. */
export const REQUEST_BACKOFF: Backoff = { baseMs: 20, maxMs: 500 };
