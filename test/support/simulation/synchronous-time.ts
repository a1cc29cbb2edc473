import { IndexedHeap } from '../../../src/common/lib/collections/indexed-heap.js';
import type { Cancel, Time } from '../../../src/common/lib/environment.js';

interface Timer {
  readonly atMs: number;
  run: (() => void) | undefined;
  heapIndex: number;
}

/** A fake clock that, unlike `TestTime`, does not wait for promises, so it can run millions of timers. */
export class SynchronousTime implements Time {
  readonly #timers = new IndexedHeap<Timer>((a, b) => a.atMs < b.atMs);
  #nowMs = 0;

  nowMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#nowMs;
  }

  after(ms: number, run: () => void): Cancel {
    const timer: Timer = { atMs: this.#nowMs + Math.max(1, ms), run, heapIndex: -1 };
    this.#timers.add(timer);
    return () => {
      timer.run = undefined;
    };
  }

  every(): Cancel {
    throw new Error('periodic timers are not simulated');
  }

  defer(run: () => void): void {
    this.after(0, run);
  }

  advance(ms: number): void {
    const endMs = this.#nowMs + ms;
    for (let timer = this.#timers.first; timer && timer.atMs <= endMs; timer = this.#timers.first) {
      this.#timers.remove(timer);
      this.#nowMs = timer.atMs;
      timer.run?.();
    }
    this.#nowMs = endMs;
  }
}
