/**
 * Mutation fuzzer for one target. It runs the seeds first, then mutations of the inputs in its
 * pool. With a `Coverage` it is coverage-guided; without one, the same random seed produces the
 * same inputs. A failing input is shrunk to a minimal one that still fails.
 */
import { performance } from 'node:perf_hooks';
import type { Random } from '../../src/common/lib/environment.js';
import type { Coverage } from './coverage.js';
import { mutate } from './mutate.js';
import type { Target } from './target.js';

/** Inputs per coverage query. One query costs about as much as running a hundred inputs. */
const BATCH = 200;
const POOL_SIZE_MAX = 2_000;
/**
 * Limit of CPU time for one input of up to INPUT_BYTES_MAX bytes, far above what any parser needs.
 * The elapsed time would depend on the other processes of the machine.
 */
const SLOW_MS = 1_000;

export interface Finding {
  readonly target: string;
  readonly input: Uint8Array;
  readonly error: string;
}

export interface FuzzOptions {
  readonly random: Random;
  readonly inputs: number;
  /** Deadline, as a `performance.now()` time, at which fuzzing stops early. */
  readonly untilMs?: number;
  readonly coverage?: Coverage;
}

export interface FuzzResult {
  readonly inputs: number;
  readonly kept: number;
  readonly finding: Finding | undefined;
}

export async function fuzz(target: Target, options: FuzzOptions): Promise<FuzzResult> {
  return new Fuzzer(target, options).run();
}

/** Runs the target on one input. Returns the failure text, or undefined if the input passes. */
export async function runInput(target: Target, input: Uint8Array): Promise<string | undefined> {
  const startUsage = process.threadCpuUsage();
  try {
    await target.run(input.slice());
  } catch (error) {
    return error instanceof Error ? (error.stack ?? error.message) : String(error);
  }
  const { user, system } = process.threadCpuUsage(startUsage);
  const durationMs = (user + system) / 1_000;
  return durationMs > SLOW_MS ? `took ${durationMs.toFixed(0)} ms` : undefined;
}

class Fuzzer {
  readonly #target: Target;
  readonly #options: FuzzOptions;
  readonly #pool: Uint8Array[];
  #inputs = 0;
  #kept = 0;

  constructor(target: Target, options: FuzzOptions) {
    this.#target = target;
    this.#options = options;
    this.#pool = [new Uint8Array(0), ...target.seeds];
  }

  async run(): Promise<FuzzResult> {
    let finding = await this.#feed(this.#pool);
    this.#rememberCoverage();
    while (finding === undefined && !this.#isFinished()) {
      const batch = Array.from({ length: BATCH }, () => this.#draw());
      finding = await this.#feed(batch);
      const blocks = this.#options.coverage?.takeNew() ?? [];
      if (finding === undefined && blocks.length > 0) await this.#keepNew(batch);
      // Mark the blocks as seen even if no single input was found to reach them.
      this.#options.coverage?.remember(blocks);
    }
    return { inputs: this.#inputs, kept: this.#kept, finding };
  }

  #isFinished(): boolean {
    const { inputs, untilMs = Number.POSITIVE_INFINITY } = this.#options;
    return this.#inputs >= inputs || performance.now() >= untilMs;
  }

  #draw(): Uint8Array {
    const { random } = this.#options;
    const pickInput = () => this.#pool[random.below(this.#pool.length)]!;
    return mutate(pickInput(), random, pickInput());
  }

  async #feed(batch: readonly Uint8Array[]): Promise<Finding | undefined> {
    for (const input of batch) {
      this.#inputs++;
      const error = await runInput(this.#target, input);
      if (error !== undefined) return this.#shrink(input, error);
    }
    return undefined;
  }

  #rememberCoverage(): void {
    const { coverage } = this.#options;
    coverage?.remember(coverage.takeNew());
  }

  /** Bisects a batch that reached new coverage, and adds the responsible inputs to the pool. */
  async #keepNew(batch: readonly Uint8Array[]): Promise<void> {
    // V8 reports a block separately only if it ran less often than the enclosing block, so run
    // another input as well.
    for (const input of [this.#pool[0]!, ...batch]) await runInput(this.#target, input);
    if (batch.length > 1) {
      if (this.#options.coverage!.takeNew().length === 0) return;
      const half = batch.length >> 1;
      await this.#keepNew(batch.slice(0, half));
      await this.#keepNew(batch.slice(half));
      return;
    }
    const blocks = this.#options.coverage!.takeNew();
    if (blocks.length === 0) return;
    this.#options.coverage!.remember(blocks);
    this.#addToPool(batch[0]!);
  }

  #addToPool(input: Uint8Array): void {
    this.#kept++;
    if (this.#pool.length < POOL_SIZE_MAX) this.#pool.push(input);
    else this.#pool[this.#options.random.below(POOL_SIZE_MAX)] = input;
  }

  /** Minimizes a failing input by removing every range that is not needed for the failure. */
  async #shrink(input: Uint8Array, error: string): Promise<Finding> {
    let smallest = { input, error };
    for (let step = Math.ceil(input.length / 2); step >= 1; step = step >> 1)
      for (let offset = 0; offset < smallest.input.length;) {
        const parts = [smallest.input.subarray(0, offset), smallest.input.subarray(offset + step)];
        const shorter = Uint8Array.from(Buffer.concat(parts));
        const failure = await runInput(this.#target, shorter);
        if (failure === undefined) offset += step;
        else smallest = { input: shorter, error: failure };
      }
    return { target: this.#target.name, ...smallest };
  }
}
