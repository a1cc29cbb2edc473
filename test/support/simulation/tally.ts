/**
 * Aggregates the results of many simulation runs: counts them as they finish, prints progress
 * periodically, and prints a summary at the end.
 */
import { formatReplayCommand, type RunResult, type Scenario } from '../../sim/run.js';

export interface SimulationPlan {
  readonly scenario?: Scenario;
  readonly first: number;
  readonly seeds: number;
  readonly minutes?: number;
  readonly jobs: number;
}

type SeedResult = RunResult & { readonly seed: number };

const PRINTED_VIOLATIONS_MAX = 5;
const SEED_RANGE = 0x1_0000_0000;

export class SimulationTally {
  failures = 0;
  readonly #plan: SimulationPlan;
  readonly #startedAtMs = performance.now();
  readonly #failedSeeds: number[] = [];
  readonly #counts = new Map<string, number>();
  #startedCount = 0;
  #finishedCount = 0;
  #virtualMs = 0;
  #operations = 0;
  #events = 0;
  #entries = 0;

  constructor(plan: SimulationPlan) {
    this.#plan = plan;
  }

  /** Returns the next seed to run, or undefined when the planned seeds or time are used up. */
  next(): number | undefined {
    const { first, seeds, minutes } = this.#plan;
    const isTimeUp = minutes !== undefined && this.#seconds() >= minutes * 60;
    if (isTimeUp || this.#startedCount >= seeds) return undefined;
    return (first + this.#startedCount++) % SEED_RANGE;
  }

  add(result: SeedResult): void {
    this.#finishedCount++;
    this.#virtualMs += result.virtualMs;
    this.#operations += result.operations;
    this.#events += result.events;
    this.#entries += result.revision;
    for (const [counterName, count] of result.counts)
      this.#counts.set(counterName, (this.#counts.get(counterName) ?? 0) + count);
    if (result.problems.length > 0) this.#fail(result);
  }

  printProgress(): void {
    const range = `${this.#finishedCount} seeds from ${this.#plan.first}`;
    const hours = `${(this.#virtualMs / 3_600_000).toFixed(2)} virtual hours`;
    printLine(`${range}, ${this.failures} failed, ${hours}, ${this.#rate()} seeds/s`);
  }

  printSummary(): void {
    this.printProgress();
    const sums = `${this.#events} events, ${this.#entries} entries`;
    printLine(
      `${this.#operations} operations, ${sums} in ${this.#seconds().toFixed(0)} s; event counts:`,
    );
    const counts = [...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1));
    for (const [counterName, count] of counts)
      printLine(`${String(count).padStart(12)}  ${counterName}`);
    if (this.failures === 0) return printLine('all invariants held');
    printLine(`${this.failures} seeds violated an invariant:`);
    for (const seed of this.#failedSeeds)
      printLine(`  ${formatReplayCommand(seed, this.#plan.scenario)}`);
  }

  #fail({ seed, problems }: SeedResult): void {
    this.failures++;
    this.#failedSeeds.push(seed);
    printLine(`seed ${seed} violates an invariant:`);
    for (const violation of problems.slice(0, PRINTED_VIOLATIONS_MAX)) printLine(`  ${violation}`);
    printLine(`  reproduce: ${formatReplayCommand(seed, this.#plan.scenario)}`);
  }

  #rate(): string {
    return (this.#finishedCount / this.#seconds()).toFixed(1);
  }

  #seconds(): number {
    return (performance.now() - this.#startedAtMs) / 1_000;
  }
}

function printLine(line: string): void {
  process.stdout.write(`${line}\n`);
}
