/** One wake-up per owner, one run per turn, and the process awake for as long as something is under way. */

import type { Backoff } from '../../lib/backoff.js';
import type { Cancel, Time } from '../../lib/environment.js';
import { ownTimers, TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import { outside } from './context.js';

/** An alarm that is so late was held up by this process, which stood still. */
export const LATE_MS = 20;

/**
 * Wakes its owner no later than the earliest time asked for since the last wake-up. `wasStill`: what came while the process stood
 * still was not read yet, since timers ring before that. An alarm set for at once rings behind it. `lateMs`: how long
 * after its time it rings.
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
    // Its owner serves many: none of them is to live as long as its timer.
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
    // Not twice in a row: to a process that is always late, it would never be anything else.
    this.#wasStill = !this.#wasStill && lateMs >= LATE_MS;
    this.#wake(this.#wasStill, lateMs);
  }
}

/** Answers how to say whether something is under way: for as long the process is kept alive. */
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
 * Answers how to have something run once at the end of this turn: after all calls of the running code and of the promises
 * that settle with it, before the event loop moves on.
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

/** How long it waits before it tries again, for members: the first wait is short, because the next member is likely well. */
export const RECONNECT_BACKOFF: Backoff = { baseMs: 50, maxMs: 2_000 };
/** For a request that a member turned away. */
export const REQUEST_BACKOFF: Backoff = { baseMs: 20, maxMs: 500 };
