/**
 * A simulated program that uses the SDK on its own machine. It starts a workload, runs it
 * periodically, and drains it at the end. Some machines occasionally pause for longer than their
 * session timeout.
 */
import { isRollcallError } from '../../../../src/client/index.js';
import type { SimProgram } from '../../interfaces.js';
import { type Pauses, schedulePauses } from '../net/pauses.js';
import { Machine, type MachineOptions } from './machine.js';

/** The workload that a simulated program runs. */
export interface Workload {
  /** Performs one step of the workload. It is called periodically until the workload is drained. */
  tick(): void;
  /** Stops starting new operations. */
  drain(): void;
  /** Returns the violations found after the faults have healed and the workload has drained. */
  getViolations(): readonly string[];
}

export type WorkloadFactory = (machine: Machine) => Workload;

export interface ProgramOptions extends Omit<MachineOptions, 'timeoutMs'> {
  readonly create: WorkloadFactory;
  readonly everyMs: number;
  readonly pauses: Pauses | undefined;
}

const TIMEOUT_MS = 1_200;

export class SdkProgram implements SimProgram {
  readonly name: string;
  readonly machine: Machine;
  readonly #options: ProgramOptions;
  #workload: Workload | undefined;
  #isDraining = false;

  constructor(options: ProgramOptions) {
    this.name = options.name;
    this.#options = options;
    this.machine = new Machine({ ...options, timeoutMs: TIMEOUT_MS });
  }

  get isGone(): boolean {
    return this.machine.isDead;
  }

  start(): void {
    const { machine } = this;
    const { cluster, create, everyMs, pauses } = this.#options;
    machine.process.run(() => {
      this.#workload = create(machine);
    });
    machine.every(everyMs, () => {
      if (!this.#isDraining) this.#workload?.tick();
    });
    if (pauses === undefined) return;
    schedulePauses(cluster, pauses, {
      random: machine.random,
      get isGone() {
        return machine.isDead;
      },
      pause: (forMs) => machine.pause(forMs),
    });
  }

  die(): void {
    this.machine.die(this.#options.random.pick(['exit', 'vanish']));
  }

  drain(): void {
    this.#isDraining = true;
    this.machine.process.run(() => this.#workload?.drain());
  }

  problems(): readonly string[] {
    if (this.isGone) return [];
    return (this.#workload?.getViolations() ?? []).map((text) => `${this.name} ${text}`);
  }
}

/**
 * Returns an error handler that logs a `RollcallError` to the trace. It rethrows anything else,
 * because the SDK must throw only those.
 */
export function logSdkError(machine: Machine, operation: string): (error: unknown) => void {
  return (error) => {
    if (!isRollcallError(error)) throw error;
    machine.note(`${operation} ${error.code} ${error.outcome}`);
  };
}
