/**
 * Test tiers. A test file's top-level directory determines its tier and the rules that it must
 * follow, so there is no list of slow tests. CONTRIBUTING.md explains where a new test belongs.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

/** Where `npm run test:all` and the release soak record their results. */
export const RESULTS_DIR = join(import.meta.dirname, '..', '.test-results');

/**
 * The directories under test/ that may contain test files, and what their tests may use. Tests
 * without `realTime` wait only for events, use fixed seeds, and are never retried or skipped.
 */
export const FOLDERS = {
  unit: { sockets: false, processes: false, realTime: false },
  protocol: { sockets: true, processes: false, realTime: false },
  smoke: { sockets: true, processes: true, realTime: false },
  integration: { sockets: true, processes: false, realTime: true },
  e2e: { sockets: true, processes: true, realTime: true },
  compat: { sockets: true, processes: true, realTime: true },
  robustness: { sockets: true, processes: true, realTime: true },
};

/**
 * The vitest projects that run some files of a directory of `npm test` again: property tests with a
 * fresh seed, and sampled tables with all their rows.
 */
export const FULL_RUNS = { 'unit-full': 'unit', 'protocol-full': 'protocol' };

/**
 * The tests that each npm script runs. `projects` lists vitest projects: the test directories and
 * `FULL_RUNS`.
 */
export const TIERS = {
  default: {
    title: 'lint, types, and the unit, protocol and smoke tests',
    projects: ['unit', 'protocol', 'smoke'],
    hasChecks: true,
    minutes: 2.5,
  },
  integration: {
    title: 'integration tests',
    projects: ['integration', ...Object.keys(FULL_RUNS)],
    minutes: 12,
  },
  e2e: { title: 'end-to-end tests', projects: ['e2e'], minutes: 20 },
  compat: { title: 'compatibility tests', projects: ['compat'], minutes: 25 },
  robustness: { title: 'robustness tests', projects: ['robustness'], minutes: 240 },
};

/** The seed of property tests and simulations in `npm test`. */
export const FIXED_SEED = 20_260_101;

/**
 * Matches the errors of a test that timed out: vitest's timeouts, the SDK's deadline and gRPC's
 * deadline. Only these failures are retried. A failed `expect.poll` is not retried, because it may
 * indicate a lost write.
 */
export const TIMED_OUT = /^((Test|Hook) timed out in |TIMEOUT: |4 DEADLINE_EXCEEDED: )/;

/** A 32-bit seed derived from the commit, so that a run with fresh seeds can be repeated. */
export function commitSeed() {
  try {
    const commit = execFileSync('git', ['rev-parse', 'HEAD'], {
      cwd: import.meta.dirname,
      encoding: 'utf8',
      stdio: 'pipe',
    });
    return Number.parseInt(commit.slice(0, 8), 16);
  } catch {
    // Not a git checkout.
    return FIXED_SEED + 1_000;
  }
}

/**
 * Returns the seed for tests that explore new inputs: the value of `--seed`, or else the seed
 * derived from the commit.
 */
export function freshSeed() {
  return Number(process.env.ROLLCALL_TEST_SEED ?? commitSeed());
}
