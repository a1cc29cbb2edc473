/**
 * A simulated program that uses the SDK on its own machine. It starts a workload, runs it
 * periodically, and drains it at the end. Some machines occasionally pause for longer than their
 * session timeout.
 */
import { isRollcallError } from '../../../../src/client/index.js';
import type { SimProgram } from '../../parts.js';
import { type Pauses, standStill } from '../net/pauses.js';
import { Machine, type MachineTerms } from './machine.js';

/** The workload that a simulated program runs. */
export interface Work {
  /** Performs one step of the workload. It is called periodically until the workload is drained. */
  act(): void;
  /** Stops starting new operations. */
  drain(): void;
  /** Returns the violations found after the faults have healed and the workload has drained. */
  problems(): readonly string[];
}

export type CreateWork = (machine: Machine) => Work;

export interface ProgramTerms extends Omit<MachineTerms, 'timeoutMs'> {
  readonly create: CreateWork;
  readonly everyMs: number;
  readonly pauses: Pauses | undefined;
}

const TIMEOUT_MS = 1_200;

export class SdkProgram implements SimProgram {
  readonly name: string;
  readonly machine: Machine;
  readonly #terms: ProgramTerms;
  #work: Work | undefined;
  #isDraining = false;

  constructor(terms: ProgramTerms) {
    this.name = terms.name;
    this.#terms = terms;
    this.machine = new Machine({ ...terms, timeoutMs: TIMEOUT_MS });
  }

  get isGone(): boolean {
    return this.machine.isDead;
  }

  start(): void {
    const { machine } = this;
    const { cluster, create, everyMs, pauses } = this.#terms;
    machine.process.run(() => {
      this.#work = create(machine);
    });
    machine.every(everyMs, () => {
      if (!this.#isDraining) this.#work?.act();
    });
    if (pauses === undefined) return;
    standStill(cluster, pauses, {
      random: machine.random,
      get isGone() {
        return machine.isDead;
      },
      pause: (forMs) => machine.pause(forMs),
    });
  }

  die(): void {
    this.machine.die(this.#terms.random.pick(['exit', 'vanish']));
  }

  drain(): void {
    this.#isDraining = true;
    this.machine.process.run(() => this.#work?.drain());
  }

  problems(): readonly string[] {
    if (this.isGone) return [];
    return (this.#work?.problems() ?? []).map((text) => `${this.name} ${text}`);
  }
}

/**
 * Returns an error handler that logs a `RollcallError` to the trace. It rethrows anything else,
 * because the SDK must throw only those.
 */
export function told(machine: Machine, what: string): (error: unknown) => void {
  return (error) => {
    if (!isRollcallError(error)) throw error;
    machine.note(`${what} ${error.code} ${error.outcome}`);
  };
}
