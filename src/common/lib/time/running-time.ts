/**
 * Time without the periods in which the agent was paused or its event loop was blocked. An instance
 * is judged by this time, because the agent could not have seen its response in those periods.
 */
import type { Cancel, Time } from '../common/lib/environment.js';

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
