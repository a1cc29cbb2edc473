/**
 * Test runner: `node scripts/test.mjs [--tier NAME] [PATH...] [options]`. Installs and builds when
 * needed, runs one tier, and ends with the line "N passed, N failed, N skipped". CONTRIBUTING.md
 * describes the tiers and the options.
 */
import './setup.mjs';
import { execFile } from 'node:child_process';
import { chmodSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { commitSeed, TIERS } from '../test/tiers.mjs';
import { runOnNode, takeNode } from './node.mjs';
import { root } from './staleness.mjs';
import { TestReport } from './test-report.mjs';

const OPTIONS = {
  tier: { type: 'string' },
  name: { type: 'string', short: 't' },
  update: { type: 'boolean', short: 'u' },
  shard: { type: 'string' },
  seed: { type: 'string' },
  timings: { type: 'boolean' },
};

const CHECKS = [
  ['format and lint', ['node_modules/@biomejs/biome/bin/biome', 'check', '--error-on-warnings']],
  ['types', ['node_modules/typescript/bin/tsc', '-p', 'test/tsconfig.json']],
  ['generated code', ['scripts/proto.mjs', '--check']],
];

const print = (line) => process.stdout.write(`${line}\n`);

function parseOptions(args) {
  const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
  // A path selects tests of any tier, unless a tier is named too.
  const name = values.tier ?? (positionals.length > 0 ? 'all' : 'default');
  if (!Object.hasOwn(TIERS, name))
    throw new Error(`unknown tier "${name}": use one of ${Object.keys(TIERS).join(', ')}`);
  const seed = values.seed ?? String(commitSeed());
  if (!/^\d{1,10}$/.test(seed) || Number(seed) >= 2 ** 32)
    throw new Error(`invalid --seed "${seed}": use an integer from 0 to ${2 ** 32 - 1}`);
  const isPartial = positionals.length > 0 || values.name !== undefined;
  return { ...values, tier: TIERS[name], paths: positionals, seed, isPartial };
}

async function runChecks(report) {
  for (const [name, args] of CHECKS) {
    const startedMs = performance.now();
    const failure = await new Promise((resolve) => {
      execFile(process.execPath, args, { cwd: root }, (error, stdout, stderr) =>
        resolve(error === null ? undefined : `${stdout}${stderr}`),
      );
    });
    report.addCheck(name, failure, performance.now() - startedMs);
  }
}

async function runTests(report, { tier, paths, name, update, shard }) {
  // Imported late: in a fresh clone the package is installed by the first import of this file.
  const { startVitest } = await import('vitest/node');
  const vitest = await startVitest('test', paths, {
    root,
    watch: false,
    project: tier.projects,
    reporters: [report],
    passWithNoTests: true,
    testNamePattern: name,
    update,
    shard,
  });
  await vitest.close();
}

/** Gives the run its own temporary directory, and fails the run if a test leaves files in it. */
async function withTemporaryDirectory(report, run) {
  const directory = mkdtempSync(join(tmpdir(), 'rollcall-'));
  // Like /tmp, because some tests start members as another user.
  chmodSync(directory, 0o1777);
  process.env.TMPDIR = directory;
  process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  await run();
  // Other names belong to third-party tools, such as npm and Chromium.
  for (const name of readdirSync(directory).filter((entry) => entry.startsWith('rollcall')))
    report.addFailure('temporary files', `a test did not remove ${name}`);
}

async function run(options) {
  const { tier, paths, seed, isPartial } = options;
  print(
    isPartial
      ? `Running ${paths.join(' ') || tier.title} (fresh seed ${seed})`
      : `Running ${tier.title}: about ${tier.minutes} minutes on two cores`,
  );
  process.env.ROLLCALL_TEST_SEED = seed;
  process.env.ROLLCALL_TEST_BUILT = '1';
  // Thousands of processes load the same code. Node.js 20 ignores this variable.
  process.env.NODE_COMPILE_CACHE = join(root, 'node_modules', '.cache', 'compiled');
  const report = new TestReport(print, { timings: options.timings });
  await withTemporaryDirectory(report, () =>
    Promise.all([tier.hasChecks && !isPartial && runChecks(report), runTests(report, options)]),
  );
  return report.finish() ? 0 : 1;
}

try {
  const { which, rest } = takeNode(process.argv.slice(2));
  const self = fileURLToPath(import.meta.url);
  process.exitCode =
    which === undefined ? await run(parseOptions(rest)) : runOnNode(which, self, rest);
} catch (error) {
  process.stderr.write(`test: ${error.message}\n`);
  process.exitCode = 1;
}
