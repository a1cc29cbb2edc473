/**
 * Workload that occasionally acquires a semaphore permit, and then releases or loses it. It checks
 * that no permit is granted while the semaphore is full (I19).
 */
import type { Permit } from '../../../../src/client/index.js';
import type { SeededRandom } from '../../world.js';
import type { Machine } from './machine.js';
import { logSdkError, type Workload } from './program.js';

const SEMAPHORE_PATH = '/sdk/locks/semaphore';
const PERMIT_LIMIT = 2;

interface HeldPermit {
  readonly machine: Machine;
  readonly history: string | undefined;
  readonly permit: Permit;
  /** The machine's total pause time at the moment of the grant. */
  readonly pausedMsAtGrant: number;
}

/** Tracks which clients hold a semaphore permit, as far as their applications know. */
export class PermitHolders {
  #held: HeldPermit[] = [];

  recordGrant(machine: Machine, permit: Permit): void {
    const { history } = machine;
    const others = this.#held.filter(
      (holder) => holder.history === history && isCertainlyHeld(holder),
    );
    if (others.length >= PERMIT_LIMIT)
      machine.reportViolation(
        `I19 acquired a permit for ${SEMAPHORE_PATH} while it was full, held by ${others.map((holder) => holder.machine.name).join(', ')}`,
      );
    const pausedMsAtGrant = machine.pausedForMs;
    this.#held = [...others, { machine, history, permit, pausedMsAtGrant }];
  }
}

/**
 * Returns whether a permit is certainly still held. A process that was paused may have lost its
 * permit without knowing it.
 */
function isCertainlyHeld({ machine, permit, pausedMsAtGrant }: HeldPermit): boolean {
  return !permit.signal.aborted && !machine.isDead && machine.pausedForMs === pausedMsAtGrant;
}

export class PermitUser implements Workload {
  readonly #machine: Machine;
  readonly #random: SeededRandom;
  readonly #holders: PermitHolders;
  #permit: Permit | undefined;
  /** Number of acquire and release calls in progress. */
  #pendingCalls = 0;
  #isDraining = false;

  constructor(machine: Machine, random: SeededRandom, holders: PermitHolders) {
    this.#machine = machine;
    this.#random = random;
    this.#holders = holders;
  }

  tick(): void {
    if (this.#pendingCalls > 0 || this.#random.below(3) > 0) return;
    if (this.#permit === undefined) this.#runTask('acquires', () => this.#acquire());
    else this.#release();
  }

  drain(): void {
    this.#isDraining = true;
    this.#release();
  }

  getViolations(): readonly string[] {
    return this.#pendingCalls > 0
      ? ['is still acquiring or releasing a semaphore permit at the end of the run']
      : [];
  }

  #runTask(action: string, task: () => Promise<void>): void {
    this.#pendingCalls++;
    task()
      .catch(logSdkError(this.#machine, `${action} a permit`))
      .finally(() => {
        this.#pendingCalls--;
      });
  }

  async #acquire(): Promise<void> {
    const timeoutMs = this.#random.pick([0, 400, 1_000]);
    const permit = await this.#machine.client
      .semaphore(SEMAPHORE_PATH, { limit: PERMIT_LIMIT })
      .acquire({ timeoutMs });
    if (!permit.signal.aborted) this.#holders.recordGrant(this.#machine, permit);
    this.#permit = permit;
    if (this.#isDraining) this.#release();
  }

  #release(): void {
    const permit = this.#permit;
    this.#permit = undefined;
    if (permit !== undefined) this.#runTask('releases', () => permit.release());
  }
}
