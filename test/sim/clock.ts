/**
 * Simulated clock of a member. Its rate can change at any time, its wall time can be set to any
 * value, and its monotonic time stops while the machine is suspended. Monotonic time never goes
 * backwards.
 */

import type { Clock, Time } from '../../src/common/lib/environment.js';
import { TIMER_MS_MAX } from '../../src/common/lib/time/system-clock.js';
import type { SimProcess } from './process.js';
import type { SeededRandom, World } from './world.js';

/** Maximum relative difference between the rates of any two clocks. */
export const RATE_ERROR = 0.05;

/**
 * Converts a drift `error` from -1 to 1 into a clock rate. `RATE_ERROR` bounds the difference
 * between any two clocks, such as a slow client's and a fast leader's. Each clock therefore
 * deviates from simulated time by at most half of it; otherwise two could differ by twice the drift
 * that the guarantees allow.
 */
export function toClockRate(error: number): number {
  return (1 + RATE_ERROR) ** (error / 2);
}

/**
 * Draws the rate of a client's clock. Roughly a third of the clocks are exact, and a third have the
 * maximum drift.
 */
export function drawRate(random: SeededRandom): number {
  const error = random.pick([0, 0, -1, 1, (random.below(201) - 100) / 100]);
  return toClockRate(error);
}

export class SimClock implements Clock {
  readonly #world: World;
  #rate = 1;
  #wallOffsetMs = 0;
  /** Time at which the current rate took effect, in simulated time and in local time. */
  #sinceMs = 0;
  #localMs = 0;
  #isSuspended = false;
  /** Number of times that the machine was suspended. */
  suspensions = 0;

  constructor(world: World) {
    this.#world = world;
  }

  get rate(): number {
    return this.#rate;
  }

  nowMs(): number {
    if (this.#isSuspended) return this.#localMs;
    return this.#localMs + (this.#world.nowMs() - this.#sinceMs) * this.#rate;
  }

  wallMs(): number {
    return this.#world.wallMs() + this.#wallOffsetMs;
  }

  /** Sets the drift as a fraction of the maximum, from -1 to 1. */
  drift(error: number): void {
    this.#rebase();
    this.#rate = toClockRate(error);
  }

  setWall(offsetMs: number): void {
    this.#wallOffsetMs = offsetMs;
  }

  suspend(): void {
    this.#rebase();
    this.#isSuspended = true;
    this.suspensions++;
  }

  wake(): void {
    if (!this.#isSuspended) return;
    this.#isSuspended = false;
    this.#sinceMs = this.#world.nowMs();
  }

  #rebase(): void {
    this.#localMs = this.nowMs();
    this.#sinceMs = this.#world.nowMs();
  }
}

/**
 * Intervals at least this long are not scheduled. They only serve to keep a process alive, and a
 * simulated process never exits on its own.
 */
const NEVER_MS = TIMER_MS_MAX;

/**
 * Returns the clock and timers of a simulated process, which can be paused and whose clock may
 * drift. Timers follow the monotonic clock, so they stop while the machine is suspended.
 */
export function createProcessTime(
  process: SimProcess,
  clock: Clock & { readonly rate: number; readonly suspensions?: number },
): Time {
  const toWorldMs = (ms: number): number => Math.max(0, Math.ceil(ms)) / clock.rate;
  const after: Time['after'] = (ms, run) => {
    const dueMs = clock.nowMs() + ms;
    let { suspensions } = clock;
    let isCancelled = false;
    const fire = (): void => {
      if (isCancelled) return;
      if (clock.suspensions === suspensions) return run();
      suspensions = clock.suspensions;
      process.after(toWorldMs(dueMs - clock.nowMs()), fire);
    };
    process.after(process.remainingBusyMs + toWorldMs(ms), fire);
    return () => {
      isCancelled = true;
    };
  };
  const every: Time['every'] = (ms, run) => {
    if (ms >= NEVER_MS) return () => {};
    let isCancelled = false;
    const tick = (): void => {
      if (!isCancelled) run();
      if (!isCancelled) after(ms, tick);
    };
    after(ms, tick);
    return () => {
      isCancelled = true;
    };
  };
  const defer: Time['defer'] = (run) => process.after(0, run);
  // A task sees the time that its own work takes, so that time slices end as they do on a real CPU.
  const nowMs = (): number => clock.nowMs() + process.remainingBusyMs * clock.rate;
  return { nowMs, wallMs: () => clock.wallMs(), defer, after, every };
}
