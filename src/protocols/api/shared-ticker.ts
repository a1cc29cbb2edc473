/**
 * Shared ticker: one timer drives all periodic tasks of a protocol adapter, such as sending session
 * heartbeats for thousands of registrations.
 */

import type { Cancel, Time } from '../../common/lib/environment.js';

const TICK_MS = 50;

interface PeriodicTask {
  readonly intervalMs: number;
  readonly callback: () => void;
  dueMs: number;
}

export class SharedTicker {
  readonly #tasks = new Set<PeriodicTask>();
  readonly #time: Time;
  #cancelTimer: Cancel | undefined;

  constructor(time: Time) {
    this.#time = time;
  }

  /**
   * Calls `callback` every `intervalMs`, up to one tick late. Returns a function that cancels the
   * task.
   */
  add(intervalMs: number, callback: () => void): () => void {
    const task = { intervalMs, callback, dueMs: this.#time.nowMs() + intervalMs };
    this.#tasks.add(task);
    this.#cancelTimer ??= this.#time.every(TICK_MS, () => this.#tick());
    return () => this.#remove(task);
  }

  #tick(): void {
    const now = this.#time.nowMs();
    for (const task of this.#tasks) {
      if (task.dueMs > now) continue;
      task.dueMs = now + task.intervalMs;
      task.callback();
    }
  }

  #remove(task: PeriodicTask): void {
    this.#tasks.delete(task);
    if (this.#tasks.size > 0) return;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }
}
