/** Runs a range of simulator seeds as one test. Test files that use it run in parallel. */
import { expect, test } from 'vitest';
import { formatReplayCommand, RUN, runSeed, type Scenario } from './run.js';

/** Minimum average number of log entries per seed, so that runs that do nothing cannot pass. */
const ENTRIES_MIN = 50;
/** The `lost-writes` scenario has no clients, and writes only what its fault needs. */
const LOST_WRITES_ENTRIES_MIN = 10;
const VIOLATIONS_PRINTED_MAX = 5;

export function testSeeds(seeds: readonly number[], name: string, scenario?: Scenario): void {
  test(`${name} violate no guarantee in the simulator`, { timeout: 600_000 }, async () => {
    const failures: string[] = [];
    let entries = 0;
    for (const seed of seeds) {
      const { problems, revision } = await runSeed({ seed, scenario, ...RUN });
      entries += revision;
      const summary = problems.slice(0, VIOLATIONS_PRINTED_MAX).join('\n  ');
      if (problems.length > 0)
        failures.push(`${formatReplayCommand(seed, scenario)}\n  ${summary}`);
    }
    expect(failures.join('\n')).toBe('');
    const entriesMin = scenario === 'lost-writes' ? LOST_WRITES_ENTRIES_MIN : ENTRIES_MIN;
    expect(entries).toBeGreaterThanOrEqual(seeds.length * entriesMin);
  });
}

/** Runs each seed twice. Both runs must be equal, and neither may violate a guarantee. */
export function testDeterminism(seeds: readonly number[], scenario?: Scenario): void {
  const subject = scenario === undefined ? 'the simulator' : `the ${scenario} scenario`;
  test(`${subject} produces an identical run when given the same seed twice`, {
    timeout: 600_000,
  }, async () => {
    for (const seed of seeds) {
      const firstRun = await runSeed({ seed, scenario, ...RUN });
      const secondRun = await runSeed({ seed, scenario, ...RUN });
      expect([seed, secondRun]).toEqual([seed, firstRun]);
      expect(firstRun.problems, formatReplayCommand(seed, scenario)).toEqual([]);
    }
  });
}

/** Returns `count` consecutive seeds, wrapping around at 32 bits. */
export function range(first: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, i) => (first + i) >>> 0);
}
