/**
 * A simulated OS process. It can be paused, as by SIGSTOP or a suspended machine. Tasks that arrive
 * during a pause are queued and run when it resumes. They are also queued while the process is busy
 * with work that it was charged for. One pass over the queue is an event-loop iteration.
 */
import { Cpu } from './cpu.js';
import type { World } from './world.js';

export class SimProcess {
  readonly #world: World;
  #isDead = false;
  #isPaused = false;
  #queuedTasks: (() => void)[] = [];
  readonly #turnRejecters = new Set<() => void>();
  readonly cpu: Cpu;
  #isDraining = false;
  #busyUntilMs = 0;
  #chargedMs = 0;

  constructor(world: World, cpu = new Cpu()) {
    this.#world = world;
    this.cpu = cpu;
  }

  /** Total time for which the process has been busy. */
  get busyMs(): number {
    return this.#chargedMs - this.remainingBusyMs;
  }

  /** Time for which the work that the current task was charged for continues. */
  get remainingBusyMs(): number {
    return Math.max(0, this.#busyUntilMs - this.#world.nowMs());
  }

  /** Accounts for work of the current task, which delays the next one. */
  charge(units: number): void {
    const costMs = units * this.cpu.unitMs;
    this.cpu.usedUnits += units;
    this.#chargedMs += costMs;
    this.#busyUntilMs = Math.max(this.#busyUntilMs, this.#world.nowMs()) + costMs;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /**
   * Runs a task in the process, or queues it while the process is paused or busy. All input must go
   * through here.
   */
  run(task: () => void): void {
    if (this.#isDead) return;
    if (!this.#isPaused && this.#queuedTasks.length === 0 && this.remainingBusyMs === 0)
      return task();
    this.#queuedTasks.push(task);
    this.#scheduleNextQueued();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#scheduleNextQueued();
  }

  #scheduleNextQueued(): void {
    if (this.#isDraining || this.#isPaused || this.#queuedTasks.length === 0) return;
    this.#isDraining = true;
    this.#world.schedule(this.remainingBusyMs, () => this.#runNextQueued());
  }

  /**
   * Runs one queued task per simulation event. New tasks queue behind the backlog, which preserves
   * order as on a connection.
   */
  #runNextQueued(): void {
    if (!this.#isPaused && this.remainingBusyMs === 0) this.#queuedTasks.shift()?.();
    this.#isDraining = false;
    this.#scheduleNextQueued();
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
