/**
 * Workload that generates IDs occasionally, as an application that stores rows would. It checks
 * that IDs are unique across all clients and increase within one generator.
 */
import type { Ids } from '../../../../src/client/index.js';
import { createIdGenerator } from '../../../../src/client/recipes/id-generator.js';
import { isRollcallError } from '../../../../src/common/model/errors.js';
import type { SeededRandom } from '../../world.js';
import type { Machine } from './machine.js';
import { logSdkError, type Workload } from './program.js';

/**
 * How far ahead a generator reserves time. It is short enough that generator numbers are reassigned
 * within a run.
 */
const AHEAD_MS = 700;
const noopLogger = { debug() {}, info() {}, warn() {}, error() {} };

export class IdUser implements Workload {
  readonly #machine: Machine;
  readonly #random: SeededRandom;
  /** The IDs that all machines have generated, each prefixed with its cluster epoch. */
  readonly #generatedIds: Set<string>;
  #ids: Ids<bigint | number> | undefined;
  #isOpening = false;
  #lastId = 0n;

  constructor(machine: Machine, random: SeededRandom, generatedIds: Set<string>) {
    this.#machine = machine;
    this.#random = random;
    this.#generatedIds = generatedIds;
  }

  tick(): void {
    if (this.#ids === undefined) {
      if (!this.#isOpening && this.#random.below(4) === 0) this.#openGenerator();
    } else if (this.#random.below(12) === 0) this.drain();
    else for (let i = this.#random.below(3); i > 0; i--) this.#generateId(this.#ids);
  }

  drain(): void {
    const ids = this.#ids;
    this.#ids = undefined;
    this.#lastId = 0n;
    ids?.close().catch(logSdkError(this.#machine, 'closes its ids'));
  }

  getViolations(): readonly string[] {
    return [];
  }

  #openGenerator(): void {
    const { client, time, name } = this.#machine;
    this.#isOpening = true;
    createIdGenerator(
      { client, time, log: noopLogger, owner: name, leaseMs: AHEAD_MS, epochMs: 0 },
      'rows',
    )
      .then((ids) => {
        this.#ids = ids;
      })
      .catch(logSdkError(this.#machine, 'requests IDs'))
      .finally(() => {
        this.#isOpening = false;
      });
  }

  #generateId(ids: Ids<bigint | number>): void {
    try {
      const id = BigInt(ids.next());
      const key = `${this.#machine.history} ${id}`;
      if (this.#generatedIds.has(key))
        this.#machine.reportViolation(`generated the duplicate id ${id}`);
      if (id <= this.#lastId)
        this.#machine.reportViolation(`generated the id ${id} after the higher id ${this.#lastId}`);
      this.#generatedIds.add(key);
      this.#lastId = id;
    } catch (error) {
      // UNAVAILABLE is expected if the cluster has been unreachable for longer than the generator's
      // reservation.
      if (!isRollcallError(error, 'UNAVAILABLE')) throw error;
    }
  }
}
