/** What the regions of a scenario share: virtual time, pending tasks and the violations. */
import { World } from '../../world.js';
import type { Violation } from '../invariants.js';
import type { Region } from '../scenario.js';
import type { System } from './system.js';

/** Virtual time stands still for real I/O only at multiples of this. */
const SLICE_MS = 100;

export class Run {
  readonly world: World;
  readonly systems = new Map<Region, System>();
  /** The first occurrence of each violation. */
  readonly violations: (Violation & { readonly atMs: number })[] = [];
  /** The commands that run in any region. */
  commandCount = 0;
  readonly #pendingIo: (() => Promise<void>)[] = [];
  #error: unknown;

  constructor(seed: number) {
    this.world = new World(seed);
  }

  /** Runs a task in virtual time. If it rejects, the run ends with its error. */
  spawn(task: Promise<unknown> | undefined): void {
    task?.catch((error: unknown) => {
      this.#error ??= error;
    });
  }

  /** Runs a task that waits for real I/O, while virtual time stands still. */
  outsideTime<T>(task: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) =>
      this.#pendingIo.push(() => task().then(resolve, reject)),
    );
  }

  /** Advances virtual time until the condition holds. */
  async runUntil(isDone: () => boolean): Promise<void> {
    while (!isDone()) {
      await this.world.run(SLICE_MS);
      for (let task = this.#pendingIo.shift(); task; task = this.#pendingIo.shift()) {
        await task();
        await new Promise(setImmediate);
      }
      const members = [...this.systems.values()].flatMap(({ cluster }) => cluster.members);
      const error = this.#error ?? members.find(({ failure }) => failure)?.failure;
      if (error !== undefined) throw error;
    }
  }
}
