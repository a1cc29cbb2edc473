/** Reads the seeds that once failed. The format is described in regression-seeds.txt. */
import { readFileSync } from 'node:fs';

export const REGRESSION_SEEDS_FILE = 'test/regression-seeds.txt';

/** The scenarios of the simulator. `default` is the one that runs without `--scenario`. */
export const SCENARIOS = [
  'default',
  'checks',
  'rollouts',
  'storm',
  'lost-writes',
  'operations',
  'upgrade',
];

/**
 * Throws on a line that no tier would run.
 *
 * @param {string} text
 * @returns {{ target: string, seed: number }[]}
 */
export function parseRegressionSeeds(text) {
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  return lines.map((line) => {
    const [, target = '', seed] = /^(\S+) (\d+) \S/.exec(line) ?? [];
    const isTestFile = /^test\/(unit|protocol|integration|robustness)\/.*\.test\.ts$/.test(target);
    if (isTestFile || SCENARIOS.includes(target)) return { target, seed: Number(seed) };
    throw new Error(
      `${REGRESSION_SEEDS_FILE}: expected a scenario or a test file, a seed and a cause, got "${line}"`,
    );
  });
}

export function readRegressionSeeds() {
  return parseRegressionSeeds(
    readFileSync(new URL(`../${REGRESSION_SEEDS_FILE}`, import.meta.url), 'utf8'),
  );
}
