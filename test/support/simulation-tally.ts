/**
 * Aggregates the results of many simulation runs: counts them as they finish, prints progress
 * periodically, and prints a summary at the end.
 */
import type { RunResult } from '../sim/run.js';

export interface Wish {
  readonly first: number;
  readonly seeds: number;
  readonly minutes?: number;
  readonly jobs: number;
}

type SeedResult = RunResult & { readonly seed: number };

const PROBLEMS_SHOWN = 5;
const SEED_BITS = 0x1_0000_0000;

export class Tally {
  failures = 0;
  readonly #wish: Wish;
  readonly #startedAtMs = performance.now();
  readonly #failed: number[] = [];
  readonly #counts = new Map<string, number>();
  #handedOut = 0;
  #done = 0;
  #virtualMs = 0;
  #operations = 0;
  #events = 0;
  #entries = 0;

  constructor(wish: Wish) {
    this.#wish = wish;
  }

  /** Returns the next seed to run, or undefined when the planned seeds or time are used up. */
  next(): number | undefined {
    const { first, seeds, minutes } = this.#wish;
    const isLate = minutes !== undefined && this.#seconds() >= minutes * 60;
    if (isLate || this.#handedOut >= seeds) return undefined;
    return (first + this.#handedOut++) % SEED_BITS;
  }

  add(result: SeedResult): void {
    this.#done++;
    this.#virtualMs += result.virtualMs;
    this.#operations += result.operations;
    this.#events += result.events;
    this.#entries += result.revision;
    for (const [what, times] of result.counts)
      this.#counts.set(what, (this.#counts.get(what) ?? 0) + times);
    if (result.problems.length > 0) this.#fail(result);
  }

  progress(): void {
    const range = `${this.#done} seeds from ${this.#wish.first}`;
    const hours = `${(this.#virtualMs / 3_600_000).toFixed(2)} virtual hours`;
    say(`${range}, ${this.failures} failed, ${hours}, ${this.#rate()} seeds/s`);
  }

  conclude(): void {
    this.progress();
    const sums = `${this.#events} events, ${this.#entries} entries`;
    say(
      `${this.#operations} operations, ${sums} in ${this.#seconds().toFixed(0)} s; event counts:`,
    );
    const counts = [...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1));
    for (const [what, times] of counts) say(`${String(times).padStart(12)}  ${what}`);
    if (this.failures === 0) return say('all invariants held');
    say(`${this.failures} seeds violated an invariant:`);
    for (const seed of this.#failed) say(`  ${again(seed)}`);
  }

  #fail({ seed, problems }: SeedResult): void {
    this.failures++;
    this.#failed.push(seed);
    say(`seed ${seed} violates an invariant:`);
    for (const problem of problems.slice(0, PROBLEMS_SHOWN)) say(`  ${problem}`);
    say(`  reproduce: ${again(seed)}`);
  }

  #rate(): string {
    return (this.#done / this.#seconds()).toFixed(1);
  }

  #seconds(): number {
    return (performance.now() - this.#startedAtMs) / 1_000;
  }
}

function again(seed: number): string {
  return `npm run simulate -- --seed ${seed}`;
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
