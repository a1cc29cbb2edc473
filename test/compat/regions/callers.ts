/** Records which region has responded to each call of a group of callers. */
import { createInterface } from 'node:readline';
import { expect } from 'vitest';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import type { Program } from '../../support/system/languages.js';
import { POLL } from './secured-region.js';

/** It exceeds the calls that a caller has in flight, so that no older call ends after a sample. */
const SAMPLE_CALLS = 40;
/** Spring's application prints one line for a round of six calls, with their distinct responses. */
const SAMPLE_ROUNDS = 3;

/** The number of occurrences of each result, by caller. */
export type Counts = Readonly<Record<string, Readonly<Record<string, number>>>>;

export class Callers {
  readonly #results = new Map<string, string[]>();

  /** Collects the program's output lines of the form `PREFIX RESULT`. */
  add(name: string, program: Program, prefix = name): void {
    const results: string[] = [];
    this.#results.set(name, results);
    createInterface(program.child.stdout!).on('line', (line) => {
      if (line.startsWith(`${prefix} `)) results.push(line.slice(prefix.length + 1));
    });
  }

  /** Waits until every caller has had a run of new responses that are all from this region. */
  async untilIn(region: string): Promise<void> {
    const waits = [...this.#results].map(async ([message, results]) => {
      const [from, size] = [results.length, message === 'spring' ? SAMPLE_ROUNDS : SAMPLE_CALLS];
      await expect
        .poll(() => results.slice(from).slice(-size), { ...POLL, message })
        .toEqual(new Array(size).fill(region));
    });
    await Promise.all(waits);
  }

  /** Counts the results until `action` has ended and all calls go to `region`. */
  async count(title: string, region: string, action: () => Promise<unknown>): Promise<Counts> {
    const starts = [...this.#results.values()].map(({ length }) => length);
    await action();
    await this.untilIn(region);
    const counts = Object.fromEntries(
      [...this.#results].map(([name, results], i) => [name, tally(results.slice(starts[i]))]),
    );
    recordMeasurement(title, JSON.stringify(counts));
    return counts;
  }

  /** Checks that no call reaches another region during `action`, and that none of the SDK or the proxy fails. */
  async expectOnly(title: string, region: string, action: () => Promise<unknown>): Promise<void> {
    await this.untilIn(region);
    expectRegions(await this.count(title, region, action), [region]);
  }
}

function tally(results: readonly string[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const result of results) counts[result] = (counts[result] ?? 0) + 1;
  return counts;
}

/**
 * Checks that exactly these regions have responded to each caller. Calls of third-party clients may
 * fail, because their timeouts can expire on a busy machine.
 */
export function expectRegions(counts: Counts, regions: readonly string[]): void {
  for (const [caller, byResult] of Object.entries(counts)) {
    const mayFail = caller !== 'sdk' && caller !== 'proxy';
    const results = Object.keys(byResult)
      .flatMap((result) => (caller === 'spring' ? result.split(',') : result))
      .filter((result) => !(mayFail && /^(failed|error)/.test(result)));
    expect
      .soft(new Set(results), `${caller}: ${JSON.stringify(byResult)}`)
      .toEqual(new Set(regions));
  }
}
