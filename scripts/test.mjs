/**
 * Test runner: `node scripts/test.mjs [--tier NAME] [PATH...] [options]`. Installs and builds when
 * needed, runs one tier, and ends with the line "N passed, N failed, N skipped". CONTRIBUTING.md
 * describes the tiers and the options.
 */
import './require-posix.mjs';
import './setup.mjs';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { DEFAULT_SEED, parseSeed, TIERS } from '../test/tiers.mjs';
import { runChecks } from './checks.mjs';
import { extractNodeOption, runOnNode } from './node.mjs';
import { killDescendants } from './process-tree.mjs';
import { root } from './staleness.mjs';
import { TestReport } from './test-report.mjs';

const USAGE = `npm test -- [PATH...] [options]

Runs the default tier, or the test files of any tier whose paths contain a PATH.

  --tier NAME      ${Object.keys(TIERS).join(', ')}
  -t, --name TEXT  only tests whose titles match this regular expression
  -u, --update     regenerate snapshots
  --seed N         the seed of all tiers except the default one (default: ${DEFAULT_SEED})
  --node WHICH     on another Node.js: a version such as 26.1, or a path
  --timings        list the slowest files`;

/** How long the event loop may stay busy after the last test before that counts as a leak. */
const DRAIN_MS_MAX = 20_000;

/** @satisfies {import('node:util').ParseArgsConfig['options']} */
const OPTIONS = {
  help: { type: 'boolean', short: 'h' },
  tier: { type: 'string' },
  name: { type: 'string', short: 't' },
  update: { type: 'boolean', short: 'u' },
  seed: { type: 'string' },
  timings: { type: 'boolean' },
};

const print = (line) => process.stdout.write(`${line}\n`);

function parseOptions(args) {
  const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
  const name = values.tier ?? 'default';
  if (!Object.hasOwn(TIERS, name))
    throw new Error(`unknown tier "${name}": use one of ${Object.keys(TIERS).join(', ')}`);
  const seed = values.seed === undefined ? DEFAULT_SEED : parseSeed(values.seed);
  const isPartial = positionals.length > 0 || values.name !== undefined;
  // A path selects tests of any tier, unless a tier is named too.
  const isAnyTier = positionals.length > 0 && values.tier === undefined;
  const projects = Object.values(TIERS).flatMap((tier) => tier.projects);
  const tier = isAnyTier ? { projects } : TIERS[name];
  return { ...values, tier, paths: positionals, seed, isPartial };
}

async function runTests(report, { tier, paths, name, update }) {
  // vitest is imported dynamically because, in a fresh clone, it is only installed when this file's
  // first import (the setup script) runs.
  const { startVitest } = await import('vitest/node');
  const options = {
    root,
    watch: false,
    project: tier.projects,
    reporters: [report],
    testNamePattern: name,
    update,
  };
  const streams = { stdout: report.output, stderr: report.output };
  const vitest = await startVitest('test', paths, options, undefined, streams);
  await vitest.close();
}

/** Gives the run its own temporary directory, and fails it if files or processes are left behind. */
async function withLeakCheck(report, run) {
  const directory = mkdtempSync(join(tmpdir(), 'rollcall-'));
  // Make the directory world-writable like /tmp, because some tests start members as another user.
  chmodSync(directory, 0o1777);
  process.env.TMPDIR = directory;
  // vitest calls process.exit on SIGINT and SIGTERM, so this runs then too.
  process.once('exit', () => {
    killDescendants(process.pid);
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  });
  await run();
  const isDrained = await Promise.race([
    once(process, 'beforeExit'),
    sleep(DRAIN_MS_MAX, false, { ref: false }),
  ]);
  if (!isDrained)
    report.addFailure('test run', 'a test left a process running that holds its output');
  // Other names belong to third-party tools, such as npm and Chromium.
  for (const name of readdirSync(directory).filter((entry) => entry.startsWith('rollcall')))
    report.addFailure('temporary files', `a test did not remove ${name}`);
}

async function run(options) {
  const { tier, paths, seed, isPartial } = options;
  if (options.help) {
    print(USAGE);
    return 0;
  }
  print(
    isPartial
      ? `Running ${paths.join(' ') || tier.title} (seed ${seed})`
      : `Running ${tier.title}: about ${tier.minutes} minutes on two cores`,
  );
  process.env.ROLLCALL_TEST_SEED = String(seed);
  process.env.ROLLCALL_TEST_BUILT = '1';
  // Thousands of processes load the same code.
  process.env.NODE_COMPILE_CACHE = join(root, 'node_modules', '.cache', 'compiled');
  const report = new TestReport(print, { paths, timings: options.timings });
  await withLeakCheck(report, () =>
    Promise.all([tier.hasChecks && !isPartial && runChecks(report), runTests(report, options)]),
  );
  return report.finish() ? 0 : 1;
}

try {
  const { versionOrPath, rest } = extractNodeOption(process.argv.slice(2));
  const self = fileURLToPath(import.meta.url);
  process.exitCode =
    versionOrPath === undefined
      ? await run(parseOptions(rest))
      : runOnNode(versionOrPath, self, rest);
} catch (error) {
  process.stderr.write(`test: ${error.message}\n`);
  process.exitCode = 1;
}
// Exit explicitly, so that a leaked handle (already reported above) cannot keep the process alive.
process.stdout.write('', () => process.exit());
