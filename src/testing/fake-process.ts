/**
 * Simulates a member's process. All of the member's work is scheduled through it, so it can be
 * paused (like SIGSTOP) and killed (like SIGKILL). While paused, tasks are queued up to a limit and
 * interval ticks are skipped. After a kill, nothing runs and no timer remains.
 */

import type { Time } from '../common/lib/environment.js';
import { realTimers } from '../common/lib/time/system-clock.js';

/**
 * Maximum number of queued tasks for a paused member, which covers a few minutes of peer messages.
 */
const QUEUED_TASKS_MAX = 50_000;

export class FakeProcess implements Time {
  readonly #timers = new Set<() => void>();
  #queuedTasks: (() => void)[] = [];
  isPaused = false;
  #isKilled = false;

  run(task: () => void): void {
    if (this.#isKilled) return;
    if (!this.isPaused) task();
    else this.#queuedTasks.push(task);
  }

  /** Like `run`, but drops the task if the queue is full. Use it for messages that may be lost. */
  runUnlessFull(task: () => void): void {
    if (this.#queuedTasks.length < QUEUED_TASKS_MAX) this.run(task);
  }

  /** Resolves when the process is not paused. Never resolves after it has been killed. */
  whenRunning(): Promise<void> {
    return new Promise((resolve) => this.run(resolve));
  }

  nowMs(): number {
    return realTimers.now();
  }

  wallMs(): number {
    return realTimers.dateNow();
  }

  defer(task: () => void): void {
    realTimers.setImmediate(() => this.run(task));
  }

  /**
   * Runs a task periodically and returns a function that cancels it. Ticks during a pause are
   * skipped.
   */
  every(intervalMs: number, task: () => void): () => void {
    const timer = realTimers.setInterval(() => {
      if (!this.isPaused) task();
    }, intervalMs);
    return this.#trackTimer(() => realTimers.clearInterval(timer));
  }

  /** Runs a task after a delay and returns a function that cancels it. */
  after(delayMs: number, task: () => void): () => void {
    const timer = realTimers.setTimeout(() => {
      this.#timers.delete(cancel);
      this.run(task);
    }, delayMs);
    const cancel = this.#trackTimer(() => realTimers.clearTimeout(timer));
    return cancel;
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    while (!this.isPaused && this.#queuedTasks.length > 0) {
      for (const task of this.#queuedTasks.splice(0)) this.run(task);
    }
  }

  kill(): void {
    this.#isKilled = true;
    this.#queuedTasks = [];
    for (const clear of [...this.#timers]) clear();
  }

  #trackTimer(clear: () => void): () => void {
    if (this.#isKilled) clear();
    const cancel = (): void => {
      this.#timers.delete(cancel);
      clear();
    };
    this.#timers.add(cancel);
    return cancel;
  }
}
