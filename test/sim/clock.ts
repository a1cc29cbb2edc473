/**
 * A member's own clock: its rate may change at any time, its wall time may be set to anything, and while its
 * machine is suspended its monotonic time stands still. Monotonic time never goes back.
 */

import type { Clock, Time } from '../../src/lib/environment.js';
import { TIMER_MS_MAX } from '../../src/lib/time/system-clock.js';
import type { SimProcess } from './process.js';
import type { SeededRandom, World } from './world.js';

/** By how much the rates of two clocks may differ, as share. */
export const RATE_ERROR = 0.05;

/**
 * `error` from -1 to 1. The bound is one of any two clocks, a slow client's and a fast leader's too: each is off the
 * world's time by half of it, or the two of them would differ by twice what anybody is promised anything for.
 */
export function rateOf(error: number): number {
  return (1 + RATE_ERROR) ** (error / 2);
}

/** Of a client's clock: a third are right, a third as wrong as may be. */
export function drawRate(random: SeededRandom): number {
  const off = random.pick([0, 0, -1, 1, (random.below(201) - 100) / 100]);
  return rateOf(off);
}

export class SimClock implements Clock {
  readonly #world: World;
  #rate = 1;
  #wallOffsetMs = 0;
  /** Where the present rate began, in time of the world and in its own. */
  #sinceMs = 0;
  #ownMs = 0;
  #isSuspended = false;

  constructor(world: World) {
    this.#world = world;
  }

  get rate(): number {
    return this.#rate;
  }

  nowMs(): number {
    if (this.#isSuspended) return this.#ownMs;
    return this.#ownMs + (this.#world.nowMs() - this.#sinceMs) * this.#rate;
  }

  wallMs(): number {
    return this.#world.wallMs() + this.#wallOffsetMs;
  }

  /** `error` from -1 to 1: as share of the furthest. */
  drift(error: number): void {
    this.#settle();
    this.#rate = rateOf(error);
  }

  setWall(offsetMs: number): void {
    this.#wallOffsetMs = offsetMs;
  }

  suspend(): void {
    this.#settle();
    this.#isSuspended = true;
  }

  wake(): void {
    if (!this.#isSuspended) return;
    this.#isSuspended = false;
    this.#sinceMs = this.#world.nowMs();
  }

  #settle(): void {
    this.#ownMs = this.nowMs();
    this.#sinceMs = this.#world.nowMs();
  }
}

/** Nothing ends by itself in a world: who keeps his process alive by a timer that rings after weeks needs none. */
const NEVER_MS = TIMER_MS_MAX;

/** Time as somebody has it whose process can be paused, and whose clock may be wrong. */
export function timeOf(process: SimProcess, clock: Clock & { readonly rate: number }): Time {
  const own = (ms: number): number => Math.max(0, Math.ceil(ms)) / clock.rate;
  return {
    nowMs: () => clock.nowMs(),
    wallMs: () => clock.wallMs(),
    defer: (run) => process.after(0, run),
    after(ms, run) {
      let isCancelled = false;
      process.after(own(ms), () => {
        if (!isCancelled) run();
      });
      return () => {
        isCancelled = true;
      };
    },
    every: (ms, run) => (ms >= NEVER_MS ? () => {} : process.every(own(ms), run)),
  };
}
