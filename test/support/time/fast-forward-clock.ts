/** A clock for tests with a real member: it runs with the system clock and can skip ahead. */

import type { Cancel, Time } from '../../../src/common/lib/environment.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { hasPendingDiskIo } from './disk-io.js';

/**
 * Virtual time that passes between two event-loop iterations. It equals one session tick of the
 * leader.
 */
const STEP_MS = 100;

interface Timer {
  dueMs: number;
  /** Undefined for a timer that fires once. */
  readonly intervalMs: number | undefined;
  readonly run: () => void;
}

/**
 * A `Time` that follows the system clock and can skip ahead. Unlike the system clock's, its
 * repeating timers do not keep the process alive.
 */
export class FastForwardClock implements Time {
  readonly #timers = new Set<Timer>();
  readonly #wallOriginMs = systemTime.wallMs() - systemTime.nowMs();
  #offsetMs = 0;
  /** The virtual time while `advance` is running, during which real time is ignored. */
  #steppedMs: number | undefined;
  #cancelWakeUp: Cancel | undefined;

  nowMs(): number {
    return this.#steppedMs ?? systemTime.nowMs() + this.#offsetMs;
  }

  wallMs(): number {
    return Math.floor(this.#wallOriginMs + this.nowMs());
  }

  defer(run: () => void): void {
    systemTime.defer(run);
  }

  after(ms: number, run: () => void): Cancel {
    return this.#add({ dueMs: this.nowMs() + Math.max(ms, 0), intervalMs: undefined, run });
  }

  every(ms: number, run: () => void): Cancel {
    const intervalMs = Math.max(ms, 1);
    return this.#add({ dueMs: this.nowMs() + intervalMs, intervalMs, run });
  }

  /**
   * Moves monotonic and wall time forward, from one due timer to the next: a leader treats one long
   * jump as a stall and expires nothing for it. Responses to clients may still be in flight when
   * this resolves.
   */
  async advance(ms: number): Promise<void> {
    if (this.#steppedMs !== undefined) throw new Error('the clock is already advancing');
    this.#cancelWakeUp?.();
    this.#steppedMs = this.nowMs();
    const endMs = this.#steppedMs + ms;
    try {
      let yieldedMs = Number.NEGATIVE_INFINITY;
      for (let timer = this.#next(); timer && timer.dueMs <= endMs; timer = this.#next()) {
        this.#steppedMs = Math.max(this.#steppedMs, timer.dueMs);
        this.#fire(timer);
        if (this.#steppedMs - yieldedMs < STEP_MS) continue;
        yieldedMs = this.#steppedMs;
        await yieldToIo();
      }
      this.#steppedMs = endMs;
      await yieldToIo();
    } finally {
      this.#offsetMs = this.#steppedMs - systemTime.nowMs();
      this.#steppedMs = undefined;
      this.#scheduleWakeUp();
    }
  }

  /** Advances until `work` settles, to skip waits such as an election timeout. */
  async advanceUntil<T>(work: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
    };
    work.then(settle, settle);
    while (!isSettled) await this.advance(STEP_MS);
    return work;
  }

  #add(timer: Timer): Cancel {
    this.#timers.add(timer);
    this.#scheduleWakeUp();
    return () => void this.#timers.delete(timer);
  }

  /** Returns the timer that is due first. Ties go to the timer that was created first. */
  #next(): Timer | undefined {
    let next: Timer | undefined;
    for (const timer of this.#timers) if (!next || timer.dueMs < next.dueMs) next = timer;
    return next;
  }

  #fire(timer: Timer): void {
    if (timer.intervalMs === undefined) this.#timers.delete(timer);
    else timer.dueMs = this.nowMs() + timer.intervalMs;
    timer.run();
  }

  /**
   * Schedules one system timer to fire the next due timer in real time. Does nothing during
   * `advance`.
   */
  #scheduleWakeUp(): void {
    if (this.#steppedMs !== undefined) return;
    this.#cancelWakeUp?.();
    const next = this.#next();
    if (next === undefined) return;
    this.#cancelWakeUp = systemTime.after(next.dueMs - this.nowMs(), () => {
      if (this.#timers.has(next) && next.dueMs <= this.nowMs()) this.#fire(next);
      this.#scheduleWakeUp();
    });
  }
}

/**
 * Yields for one event-loop iteration, and then until no disk I/O is pending. Otherwise one fsync
 * could span minutes of virtual time, in which timeouts expire and the disk appears stalled.
 */
async function yieldToIo(): Promise<void> {
  do await new Promise<void>((resolve) => systemTime.defer(resolve));
  while (hasPendingDiskIo());
}
