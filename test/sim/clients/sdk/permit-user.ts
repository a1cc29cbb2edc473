/**
 * Workload that occasionally acquires a semaphore permit, and then releases or loses it. It checks
 * that no permit is granted while the semaphore is full (I19).
 */
import type { Permit } from '../../../../src/client/index.js';
import type { SeededRandom } from '../../world.js';
import type { Machine } from './machine.js';
import { told, type Work } from './program.js';

const PATH = '/sdk/locks/semaphore';
const LIMIT = 2;

interface Held {
  readonly machine: Machine;
  readonly history: string | undefined;
  readonly permit: Permit;
  /** The machine's total pause time at the moment of the grant. */
  readonly stoodStillMs: number;
}

/** Tracks which clients hold a semaphore permit, as far as their applications know. */
export class Holders {
  #held: Held[] = [];

  came(machine: Machine, permit: Permit): void {
    const { history } = machine;
    const others = this.#held.filter((one) => one.history === history && isCertain(one));
    if (others.length >= LIMIT)
      machine.problem(
        `I19 acquired a permit for ${PATH} while it was full, held by ${others.map((one) => one.machine.name).join(', ')}`,
      );
    const stoodStillMs = machine.pausedForMs;
    this.#held = [...others, { machine, history, permit, stoodStillMs }];
  }
}

/**
 * Returns whether a permit is certainly still held. A process that was paused may have lost its
 * permit without knowing it.
 */
function isCertain({ machine, permit, stoodStillMs }: Held): boolean {
  return !permit.signal.aborted && !machine.isDead && machine.pausedForMs === stoodStillMs;
}

export class PermitUser implements Work {
  readonly #machine: Machine;
  readonly #random: SeededRandom;
  readonly #holders: Holders;
  #permit: Permit | undefined;
  /** Number of acquire and release calls in progress. */
  #underWay = 0;
  #isDraining = false;

  constructor(machine: Machine, random: SeededRandom, holders: Holders) {
    this.#machine = machine;
    this.#random = random;
    this.#holders = holders;
  }

  act(): void {
    if (this.#underWay > 0 || this.#random.below(3) > 0) return;
    if (this.#permit === undefined) this.#do('asks', () => this.#ask());
    else this.#giveBack();
  }

  drain(): void {
    this.#isDraining = true;
    this.#giveBack();
  }

  problems(): readonly string[] {
    return this.#underWay > 0 ? ['is still acquiring or releasing a semaphore permit at the end of the run'] : [];
  }

  #do(what: string, task: () => Promise<void>): void {
    this.#underWay++;
    task()
      .catch(told(this.#machine, `${what} for a place`))
      .finally(() => {
        this.#underWay--;
      });
  }

  async #ask(): Promise<void> {
    const timeoutMs = this.#random.pick([0, 400, 1_000]);
    const permit = await this.#machine.client
      .semaphore(PATH, { limit: LIMIT })
      .acquire({ timeoutMs });
    if (!permit.signal.aborted) this.#holders.came(this.#machine, permit);
    this.#permit = permit;
    if (this.#isDraining) this.#giveBack();
  }

  #giveBack(): void {
    const permit = this.#permit;
    this.#permit = undefined;
    if (permit !== undefined) this.#do('gives back', () => permit.release());
  }
}
