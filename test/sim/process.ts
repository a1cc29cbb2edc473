/**
 * A simulated OS process. It can be paused, as by SIGSTOP or a suspended machine. Tasks that arrive
 * during a pause are queued and run when it resumes.
 */
import type { World } from './world.js';

export class SimProcess {
  readonly #world: World;
  #isDead = false;
  #isPaused = false;
  #queuedTasks: (() => void)[] = [];
  readonly #turnRejecters = new Set<() => void>();

  constructor(world: World) {
    this.#world = world;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /**
   * Runs a task in the process, or queues it while the process is paused. All input must go through
   * here.
   */
  run(task: () => void): void {
    if (this.#isDead) return;
    if (this.#isPaused || this.#queuedTasks.length > 0) this.#queuedTasks.push(task);
    else task();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#world.schedule(0, () => this.#runNextQueued());
  }

  /**
   * Runs one queued task per simulation event. New tasks queue behind the backlog, which preserves
   * order as on a connection.
   */
  #runNextQueued(): void {
    if (this.#isPaused) return;
    this.#queuedTasks.shift()?.();
    if (this.#queuedTasks.length > 0) this.#world.schedule(0, () => this.#runNextQueued());
  }

  kill(): void {
    this.#isDead = true;
    this.#queuedTasks = [];
    for (const rejectTurn of this.#turnRejecters) rejectTurn();
    this.#turnRejecters.clear();
  }

  /** Resolves when the process next gets to run. Rejects if it dies first. */
  turn(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#isDead) reject(new Error('the process is dead'));
      const rejectTurn = () => reject(new Error('the process died'));
      this.#turnRejecters.add(rejectTurn);
      this.run(() => {
        this.#turnRejecters.delete(rejectTurn);
        resolve();
      });
    });
  }

  after(delayMs: number, task: () => void): void {
    this.#world.schedule(delayMs, () => this.run(task));
  }

  /** Runs a task periodically and returns a function that stops it. Missed ticks are skipped. */
  every(intervalMs: number, task: () => void): () => void {
    let isStopped = false;
    const tick = () => {
      if (isStopped) return;
      task();
      this.after(intervalMs, tick);
    };
    this.after(intervalMs, tick);
    return () => {
      isStopped = true;
    };
  }
}
