/**
 * Time without the periods in which this process was paused or its event loop was blocked. Timeouts
 * for an instance use this time, because its response could not have been read in those periods.
 */
import type { Cancel, Time } from '../environment.js';

/** A pause counts as at most this long. A call takes a few iterations of the event loop. */
const TICK_MS = 100;
/** The clock stops its timer after this many ticks without a reading. */
const IDLE_TICKS_MAX = 50;

/** Measures running time between readings that are at most five seconds apart. */
export class RunningClock {
  readonly #time: Time;
  #pausedMs = 0;
  #tickDueMs: number | undefined;
  #idleTicks = 0;

  constructor(time: Time) {
    this.#time = time;
  }

  readonly nowMs = (): number => {
    const nowMs = this.#time.nowMs();
    this.#idleTicks = 0;
    this.#tickDueMs ??= this.#scheduleTick(nowMs);
    return Math.min(nowMs, this.#tickDueMs) - this.#pausedMs;
  };

  #scheduleTick(fromMs: number): number {
    const dueMs = fromMs + TICK_MS;
    this.#time.after(TICK_MS, () => {
      const nowMs = this.#time.nowMs();
      this.#pausedMs += Math.max(0, nowMs - dueMs);
      this.#tickDueMs = ++this.#idleTicks < IDLE_TICKS_MAX ? this.#scheduleTick(nowMs) : undefined;
    });
    return dueMs;
  }
}

/** Calls back after `ms` of running time. */
export function startRunningTimer(
  time: Pick<Time, 'after'>,
  ms: number,
  callback: () => void,
): Cancel {
  const schedule = (leftMs: number): Cancel =>
    time.after(Math.min(leftMs, TICK_MS), () => {
      if (leftMs <= TICK_MS) callback();
      else cancel = schedule(leftMs - TICK_MS);
    });
  let cancel = schedule(ms);
  return () => cancel();
}
