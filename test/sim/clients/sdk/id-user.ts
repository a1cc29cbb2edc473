/**
 * Workload that generates IDs occasionally, as an application that stores rows would. It checks
 * that IDs are unique across all clients and increase within one generator.
 */
import type { Ids } from '../../../../src/client/index.js';
import { createIdGenerator } from '../../../../src/client/recipes/ids.js';
import { isRollcallError } from '../../../../src/model/errors.js';
import type { SeededRandom } from '../../world.js';
import type { Machine } from './machine.js';
import { told, type Work } from './program.js';

/**
 * How far ahead a generator reserves time. It is short enough that generator numbers are reassigned
 * within a run.
 */
const AHEAD_MS = 700;
const log = { debug() {}, info() {}, warn() {}, error() {} };

export class IdUser implements Work {
  readonly #machine: Machine;
  readonly #random: SeededRandom;
  /** The IDs that all machines have generated, each prefixed with its cluster epoch. */
  readonly #made: Set<string>;
  #ids: Ids<bigint | number> | undefined;
  #isAsking = false;
  #last = 0n;

  constructor(machine: Machine, random: SeededRandom, made: Set<string>) {
    this.#machine = machine;
    this.#random = random;
    this.#made = made;
  }

  act(): void {
    if (this.#ids === undefined) {
      if (!this.#isAsking && this.#random.below(4) === 0) this.#begin();
    } else if (this.#random.below(12) === 0) this.drain();
    else for (let i = this.#random.below(3); i > 0; i--) this.#make(this.#ids);
  }

  drain(): void {
    const ids = this.#ids;
    this.#ids = undefined;
    this.#last = 0n;
    ids?.close().catch(told(this.#machine, 'closes its ids'));
  }

  problems(): readonly string[] {
    return [];
  }

  #begin(): void {
    const { client, time, name: who } = this.#machine;
    this.#isAsking = true;
    createIdGenerator({ client, time, log, owner: who, leaseMs: AHEAD_MS, epochMs: 0 }, 'rows')
      .then((ids) => {
        this.#ids = ids;
      })
      .catch(told(this.#machine, 'asks for ids'))
      .finally(() => {
        this.#isAsking = false;
      });
  }

  #make(ids: Ids<bigint | number>): void {
    try {
      const id = BigInt(ids.next());
      const key = `${this.#machine.history} ${id}`;
      if (this.#made.has(key)) this.#machine.problem(`generated the duplicate id ${id}`);
      if (id <= this.#last) this.#machine.problem(`generated the id ${id} after the higher id ${this.#last}`);
      this.#made.add(key);
      this.#last = id;
    } catch (error) {
      // UNAVAILABLE is expected if the cluster has been unreachable for longer than the generator's
      // reservation.
      if (!isRollcallError(error, 'UNAVAILABLE')) throw error;
    }
  }
}
