/**
 * Simulates a member's process. All of the member's work is scheduled through it, so it can be
 * paused (like SIGSTOP) and killed (like SIGKILL). While paused, tasks are queued up to a limit and
 * interval ticks are skipped. After a kill, nothing runs and no timer remains.
 */

import type { Time } from '../lib/environment.js';
import { ownTimers } from '../lib/time/system-clock.js';

/**
 * Maximum number of queued tasks for a paused member, which covers a few minutes of peer messages.
 */
const WAITING_MAX = 50_000;

export class Stoppable implements Time {
  readonly #timers = new Set<() => void>();
  #waiting: (() => void)[] = [];
  isStopped = false;
  #hasEnded = false;

  run(task: () => void): void {
    if (this.#hasEnded) return;
    if (!this.isStopped) task();
    else this.#waiting.push(task);
  }

  /** Like `run`, but drops the task if the queue is full. Use it for messages that may be lost. */
  runUnlessFull(task: () => void): void {
    if (this.#waiting.length < WAITING_MAX) this.run(task);
  }

  /** Resolves when the process is not paused. Never resolves after it has been killed. */
  turn(): Promise<void> {
    return new Promise((resolve) => this.run(resolve));
  }

  nowMs(): number {
    return ownTimers.now();
  }

  wallMs(): number {
    return ownTimers.dateNow();
  }

  defer(task: () => void): void {
    ownTimers.setImmediate(() => this.run(task));
  }

  /**
   * Runs a task periodically and returns a function that cancels it. Ticks during a pause are
   * skipped.
   */
  every(intervalMs: number, task: () => void): () => void {
    const timer = ownTimers.setInterval(() => {
      if (!this.isStopped) task();
    }, intervalMs);
    return this.#kept(() => ownTimers.clearInterval(timer));
  }

  /** Runs a task after a delay and returns a function that cancels it. */
  after(delayMs: number, task: () => void): () => void {
    const timer = ownTimers.setTimeout(() => {
      this.#timers.delete(cancel);
      this.run(task);
    }, delayMs);
    const cancel = this.#kept(() => ownTimers.clearTimeout(timer));
    return cancel;
  }

  stop(): void {
    this.isStopped = true;
  }

  goOn(): void {
    this.isStopped = false;
    while (!this.isStopped && this.#waiting.length > 0) {
      for (const task of this.#waiting.splice(0)) this.run(task);
    }
  }

  end(): void {
    this.#hasEnded = true;
    this.#waiting = [];
    for (const clear of [...this.#timers]) clear();
  }

  #kept(clear: () => void): () => void {
    if (this.#hasEnded) clear();
    const once = (): void => {
      this.#timers.delete(once);
      clear();
    };
    this.#timers.add(once);
    return once;
  }
}
