/**
 * The targets of `npm run test:explore`: how each runs with a seed, and which fixed cases its
 * failures become. Pure.
 */
import { REGRESSION_SEEDS_FILE, SCENARIOS } from '../test/regression-seeds.mjs';

/**
 * @typedef {{ file: string, line: string }} FixedCase A line to append to a file.
 * @typedef {object} Target
 * @property {string} name
 * @property {(seed: number) => string[]} getArgs The arguments of Node.js for one run.
 * @property {(output: string, seed: number) => FixedCase[]} parseFailures
 */

const CAUSE_CHARS_MAX = 160;

const toSeedCase = (target, seed, cause) => ({
  file: REGRESSION_SEEDS_FILE,
  line: `${target} ${seed} ${cause.slice(0, CAUSE_CHARS_MAX)}`,
});

/** @returns {Target} */
function simulation(name) {
  const flags = ['--minutes', '1', '--scenario', name];
  return {
    name,
    getArgs: (seed) => ['test/tools/simulate.mjs', ...flags, '--first', `${seed}`],
    parseFailures: (output) =>
      [...output.matchAll(/^seed (\d+) violates an invariant:\n +(.+)/gm)].map(([, seed, cause]) =>
        toSeedCase(name, seed, cause),
      ),
  };
}

/** @returns {Target} */
function testFiles(name, args) {
  return {
    name,
    getArgs: (seed) => ['scripts/test.mjs', '--seed', `${seed}`, ...args],
    parseFailures: (output, seed) => {
      const failures = [...output.matchAll(/^FAILED (test\/\S+\.test\.ts)(?: >|:)? (.+)/gm)];
      const causes = new Map(failures.map(([, file, cause]) => [file, cause]));
      return [...causes].map(([file, cause]) => toSeedCase(file, seed, cause));
    },
  };
}

/** @type {Target} */
const FUZZING = {
  name: 'fuzz',
  getArgs: (seed) => ['test/tools/fuzz.mjs', '--minutes', '2', '--seed', `${seed}`],
  parseFailures: (output) =>
    [...output.matchAll(/^FOUND (.+)[\s\S]*?^corpus: (\S+ [0-9a-f]*) /gm)].map(
      ([, cause, input]) => ({
        file: 'test/fuzz/corpus.txt',
        line: `${input} ${cause.slice(0, CAUSE_CHARS_MAX)}`,
      }),
    ),
};

/**
 * @param {string[]} propertyFiles The test files that have property tests.
 * @returns {Target[]}
 */
export function listTargets(propertyFiles) {
  return [
    ...SCENARIOS.map(simulation),
    FUZZING,
    testFiles('crash-points', ['test/robustness/crash-points/']),
    testFiles('properties', ['--tier', 'integration', ...propertyFiles]),
    testFiles('coherence', ['test/robustness/coherence/']),
    testFiles('mixes', ['test/robustness/load/random-mixes.test.ts']),
    testFiles('faults', ['test/robustness/soak/']),
  ];
}
