/**
 * Two kinds of tests, one after the other. What runs in the test's own process shares that process with the
 * files before it, for loading the product costs more than most of them. What starts processes has its own
 * for each file, so that nothing one leaves behind reaches another. The rows of the fault table that take too
 * long for every day are run by `node test/tools/fault-table.mjs`, which says so.
 */
import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { SLOW_TESTS } from './scripts/slow-tests.mjs';
import { PATIENCE_MS } from './test/support/patience.js';

const { ROLLCALL_LONG_ROWS: longRows, ROLLCALL_TEST_PART: part } = process.env;
/** They start members, compilers, browsers and programs of users, or load a core for minutes. */
const PROCESSES = ['test/*.test.ts', 'test/{e2e,sim,page}/**/*.test.ts'];
const isOfProcesses = (glob: string): boolean => /^test\/(e2e|sim|page)\//.test(glob);
const leftOut = part === 'quick' ? SLOW_TESTS : [];
const slowInside = SLOW_TESTS.filter((glob) => !isOfProcesses(glob));
const slowProcesses = SLOW_TESTS.filter(isOfProcesses);
/**
 * `npm test` has just built the sources: its tests run what it built. To compile them anew for each file took a tenth of all
 * time. Without it they are compiled as they are imported, so that a change can be tried at once.
 */
const SOURCES =
  part === undefined
    ? {}
    : {
        alias: [{ find: /^(\.\.\/)+src\//, replacement: join(import.meta.dirname, 'dist/') }],
        server: { deps: { external: [/\/dist\//] } },
      };

export default defineConfig({
  test: {
    pool: 'forks',
    testTimeout: 20_000,
    hookTimeout: 30_000,
    teardownTimeout: 10_000,
    allowOnly: false,
    // What must come true is waited for; a second was too little for a busy machine.
    expect: { poll: { timeout: PATIENCE_MS } },
    projects: [
      {
        extends: true,
        test: {
          ...SOURCES,
          name: 'inside',
          include: part === 'slow' ? slowInside : ['test/**/*.test.ts'],
          exclude: [...PROCESSES, ...leftOut],
          isolate: false,
          // Most of them wait for a clock or a disk for a part of their time.
          maxWorkers: 3,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          ...SOURCES,
          name: 'processes',
          include: [
            ...(part === 'slow' ? slowProcesses : PROCESSES),
            ...(longRows === undefined ? [] : ['test/**/*.fault.ts']),
          ],
          exclude: leftOut,
          // Their members share the machine with them.
          maxWorkers: 2,
          sequence: { groupOrder: 1 },
        },
      },
    ],
  },
});
