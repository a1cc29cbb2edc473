/**
 * Test tiers. A test file's top-level directory determines its tier and the rules that it must
 * follow, so there is no list of slow tests. CONTRIBUTING.md explains where a new test belongs.
 */
import { join } from 'node:path';

/** Where `npm run test:all` and the release soak record their results. */
export const RESULTS_DIR = join(import.meta.dirname, '..', '.test-results');

/**
 * The directories under test/ that may contain test files, and what their tests may use. Tests
 * without `realTime` wait only for events, use fixed seeds, and are never retried or skipped. They
 * must also pass on macOS, whose only loopback addresses are 127.0.0.1 and ::1.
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
 * The tests that each npm script runs. `projects` lists vitest projects. A project is a directory,
 * or `DIRECTORY:SEED` for files that run again with another seed (see vitest.config.ts). `minutes`
 * is measured on two cores.
 */
export const TIERS = {
  default: {
    title: 'lint, types, and the unit, protocol and smoke tests',
    projects: ['unit', 'protocol', 'smoke'],
    hasChecks: true,
    minutes: 3,
  },
  integration: {
    title: 'integration tests',
    projects: ['integration', 'integration:*', 'unit:*', 'protocol:*'],
    minutes: 11,
  },
  e2e: { title: 'end-to-end tests', projects: ['e2e'], minutes: 20 },
  compat: { title: 'compatibility tests', projects: ['compat'], minutes: 25 },
  robustness: { title: 'robustness tests', projects: ['robustness', 'robustness:*'], minutes: 240 },
};

/** The seed of property tests and simulations in `npm test`. */
export const FIXED_SEED = 20_260_101;

/** The seed of the other tiers, unless `--seed` gives another. */
export const DEFAULT_SEED = 20_261_101;

/**
 * Matches the errors of a test that timed out: vitest's timeouts, the SDK's deadline and gRPC's
 * deadline. Only these failures are retried. A failed `expect.poll` is not retried, because it may
 * indicate a lost write.
 */
export const TIMED_OUT = /^((Test|Hook) timed out in |TIMEOUT: |4 DEADLINE_EXCEEDED: )/;

/** Parses the value of `--seed`. Throws unless it is an integer from 1 to 2³² − 1. */
export function parseSeed(text) {
  if (/^[1-9]\d{0,9}$/.test(text) && Number(text) < 2 ** 32) return Number(text);
  throw new Error(`invalid --seed "${text}": use an integer from 1 to ${2 ** 32 - 1}`);
}
