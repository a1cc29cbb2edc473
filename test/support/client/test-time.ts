/**
 * A fake clock that advances only when the test advances it, and a deterministic source of
 * randomness.
 */
import type { Random, Time } from '../../../src/common/lib/environment.js';

export class TestTime implements Time {
  #nowMs = 1_000;
  #timers: { atMs: number; run: () => void }[] = [];

  nowMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return 1_700_000_000_000 + this.#nowMs;
  }

  after(ms: number, run: () => void): () => void {
    const timer = { atMs: this.#nowMs + Math.max(0, ms), run };
    this.#timers.push(timer);
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer);
    };
  }

  every(ms: number, run: () => void): () => void {
    const fire = (): void => {
      cancel = this.after(ms, fire);
      run();
    };
    let cancel = this.after(ms, fire);
    return () => cancel();
  }

  defer(run: () => void): void {
    this.after(0, run);
  }

  /**
   * Advances the clock. Each timer fires at its due time, and the async work that it starts settles
   * before the clock moves on.
   */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    await settle();
    for (;;) {
      const next = this.#timers
        .filter(({ atMs }) => atMs <= endMs)
        .sort((a, b) => a.atMs - b.atMs)[0];
      if (next === undefined) break;
      this.#timers = this.#timers.filter((other) => other !== next);
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
      next.run();
      await settle();
    }
    this.#nowMs = endMs;
  }

  /** Simulates a paused process: the clock jumps ahead, and overdue timers fire only afterwards. */
  async stall(ms: number): Promise<void> {
    this.#nowMs += ms;
    await this.advance(0);
  }
}

export async function settle(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve));
}

/**
 * Deterministic `Random` that picks the first of fewer than 8 choices, and the midpoint of a larger
 * range.
 */
export const firstChoice: Random = { below: (bound) => (bound < 8 ? 0 : bound >> 1) };
