/**
 * Defines one vitest project for each directory in test/tiers.mjs. Test files that start no
 * processes share a worker, because loading the product costs more than most of their tests. Files
 * that do start processes get their own worker, so that leftovers from one cannot affect another.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { listFiles, root } from './scripts/staleness.mjs';
import { readRegressionSeeds } from './test/regression-seeds.mjs';
import { TEST_TIMEOUT_MS, WAIT_TIMEOUT_MS } from './test/support/runner/timeouts.js';
import { DEFAULT_SEED, FIXED_SEED, FOLDERS, TIMED_OUT } from './test/tiers.mjs';

/**
 * True when scripts/test.mjs has just built the sources. Its tests then import dist/, which saves
 * about 10% of the run time. Plain `npx vitest` compiles src/ on import, so that a change can be
 * tested without a build.
 */
const isBuilt = process.env.ROLLCALL_TEST_BUILT !== undefined;
const SOURCES = isBuilt && {
  // The web UI is built as one bundle, so its modules are compiled on import.
  alias: [{ find: /^(\.\.\/)+src\/(?!ui\/)/, replacement: join(root, 'dist/') }],
  server: { deps: { external: [/\/dist\//] } },
};

type Folder = keyof typeof FOLDERS;

/** The seed of all tiers except `npm test`. */
const SEED = Number(process.env.ROLLCALL_TEST_SEED ?? DEFAULT_SEED);

/** Returns how many files run at once. Projects that differ in this must run one after another. */
function getScheduling(folder: Folder, seed: number) {
  const { processes, realTime } = FOLDERS[folder];
  // Slow tests need the CPU cores for their member processes.
  if (processes && realTime) return { maxWorkers: 2, sequence: { groupOrder: 2 } };
  // The tests of the integration tier spend half of their time waiting for disks and timers.
  if (seed !== FIXED_SEED) return { maxWorkers: 5, sequence: { groupOrder: 1 } };
  return { maxWorkers: 3, sequence: { groupOrder: 0 } };
}

function project(folder: Folder, seed: number) {
  const rules = FOLDERS[folder];
  return {
    ...SOURCES,
    name: folder as string,
    include: [`test/${folder}/**/*.test.ts`],
    setupFiles: rules.processes ? [] : ['test/support/runner/tier-setup.ts'],
    provide: { folder, seed },
    isolate: rules.processes,
    // Many tests provoke the SDK's warnings, which would bury the results.
    execArgv: ['--disable-warning=RollcallWarning'],
    // Retry only under scripts/test.mjs, whose report checks and prints every retry.
    retry: isBuilt && rules.realTime ? { count: 1, condition: TIMED_OUT } : 0,
    ...getScheduling(folder, seed),
  };
}

/** The files of `npm test` that the integration tier runs again, with all their inputs. */
const SAMPLED_FILE_MARKERS = { unit: /fc\.assert\(|sampleRows[(<]/, protocol: /sampleRows[(<]/ };

/** Returns the projects that run files again: those that `npm test` samples, and regression seeds. */
function rerunProjects() {
  const sampled = Object.entries(SAMPLED_FILE_MARKERS).flatMap(([folder, marker]) =>
    (listFiles(`test/${folder}`) as string[])
      .filter((file) => file.endsWith('.test.ts'))
      .filter((file) => marker.test(readFileSync(join(root, file), 'utf8')))
      .map((target) => ({ target, seed: SEED })),
  );
  // A run with `--seed` tests that seed alone.
  const regressions = SEED === DEFAULT_SEED ? readRegressionSeeds() : [];
  const reruns = new Map<string, ReturnType<typeof project>>();
  for (const { target, seed } of [...sampled, ...regressions]) {
    if (!target.endsWith('.test.ts')) continue;
    const folder = target.split('/')[1] as Folder;
    const name = `${folder}:${seed}`;
    const include = [...(reruns.get(name)?.include ?? []), target];
    reruns.set(name, { ...project(folder, seed), name, include });
  }
  return [...reruns.values()];
}

const projects = (Object.keys(FOLDERS) as Folder[]).map((folder) =>
  project(folder, FOLDERS[folder].realTime ? SEED : FIXED_SEED),
);

export default defineConfig({
  test: {
    pool: 'forks',
    // These limits only detect hangs, so they are generous.
    testTimeout: TEST_TIMEOUT_MS,
    hookTimeout: TEST_TIMEOUT_MS,
    teardownTimeout: 10_000,
    expect: { poll: { timeout: WAIT_TIMEOUT_MS } },
    allowOnly: false,
    coverage: {
      include: ['src/**/*.ts'],
      exclude: ['src/common/gen/**', 'src/ui/**'],
      reporter: ['text-summary', 'html', 'lcovonly'],
    },
    projects: [...projects, ...(isBuilt ? rerunProjects() : [])].map((test) => ({
      extends: true as const,
      test,
    })),
  },
});
