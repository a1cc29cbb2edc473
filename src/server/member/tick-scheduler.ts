/**
 * Schedules the Raft ticks of a member. A timer for every tick would account for most of the CPU
 * time of an idle member. The member therefore sleeps until the next tick on which work is due, and
 * counts the ticks in between when it next wakes up, for whatever reason.
 *
 * Invariant: no more ticks are counted than were planned before the sleep. Time by which the member
 * wakes up late, such as a process pause, is not counted, so it cannot cause an election.
 */

import type { Cancel, Time } from '../../common/lib/environment.js';
import { startTimer } from '../../common/lib/time/timeout.js';

export interface TickSchedulerDeps {
  readonly time: Pick<Time, 'nowMs' | 'every'>;
  /** Returns how many ticks after the one at `tickedAtMs` work is next due: at least 1. */
  ticksUntilDue(tickedAtMs: number): number;
  /** Counts ticks on which nothing was due. */
  count(count: number): void;
  /** Runs `count` ticks, `lateMs` later than planned. */
  tick(count: number, lateMs: number): void;
}

export class TickScheduler {
  readonly #deps: TickSchedulerDeps;
  readonly #tickMs: number;
  /** The time of the last tick that was counted. */
  #tickedAtMs: number;
  /** The number of ticks from the last one that was counted until the timer fires. */
  #plannedTicks = 0;
  #dueMs = 0;
  #cancelTimer: Cancel | undefined;
  #isStopped = false;

  constructor(deps: TickSchedulerDeps, tickMs: number) {
    this.#deps = deps;
    this.#tickMs = tickMs;
    this.#tickedAtMs = deps.time.nowMs();
  }

  /**
   * Counts the ticks that have passed during the sleep so far. Call it before an input is processed,
   * or they would count against the timeouts that the input starts. The last planned tick is left
   * to the timer, so that a busy member polls its sockets between any two such ticks.
   */
  catchUp(): void {
    if (this.#plannedTicks <= 1) return;
    const elapsedTicks = Math.floor((this.#deps.time.nowMs() - this.#tickedAtMs) / this.#tickMs);
    const count = Math.min(elapsedTicks, this.#plannedTicks - 1);
    if (count < 1) return;
    this.#plannedTicks -= count;
    this.#tickedAtMs += count * this.#tickMs;
    this.#deps.count(count);
  }

  /** Moves the timer to the next tick on which work is due. Call it after inputs were processed. */
  plan(): void {
    // A timer for the very next tick stays, so that a busy member does not move it on every input.
    if (this.#isStopped || this.#plannedTicks === 1) return;
    const { time, ticksUntilDue } = this.#deps;
    const ticks = ticksUntilDue(this.#tickedAtMs);
    if (ticks === this.#plannedTicks) return;
    this.#cancelTimer?.();
    this.#plannedTicks = ticks;
    this.#dueMs = this.#tickedAtMs + ticks * this.#tickMs;
    const delayMs = Math.max(0, this.#dueMs - time.nowMs());
    this.#cancelTimer = startTimer(time, delayMs, () => this.#onTimer());
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
    this.#plannedTicks = 0;
  }

  #onTimer(): void {
    const count = this.#plannedTicks;
    this.#plannedTicks = 0;
    this.#tickedAtMs = this.#deps.time.nowMs();
    this.#deps.tick(count, Math.max(0, this.#tickedAtMs - this.#dueMs));
    if (this.#plannedTicks === 0) this.plan();
  }
}
