/**
 * `npm run test:explore`: runs the randomized tests with fresh seeds for a given time, and appends
 * each failure to the fixed cases, so that the repeatable tiers fail until it is fixed.
 */
import './require-posix.mjs';
import './setup.mjs';
import { randomInt } from 'node:crypto';
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { parseSeed } from '../test/tiers.mjs';
import { readNumber } from '../test/tools/programs.mjs';
import { listTargets } from './explore-targets.mjs';
import { runAndCapture } from './run-and-capture.mjs';
import { listFiles, root } from './staleness.mjs';

const TARGETS = listTargets(
  ['test/unit', 'test/integration']
    .flatMap((dir) => listFiles(dir))
    .filter((file) => file.endsWith('.test.ts'))
    .filter((file) => readFileSync(join(root, file), 'utf8').includes('fc.assert(')),
);
const TARGET_NAMES = TARGETS.map(({ name }) => name).join(', ');
const USAGE = `npm run test:explore -- [TARGET...] [options]

Runs the targets in turn, each for one to four minutes, and starts none after the time is up.
Targets (default: all): ${TARGET_NAMES}

  --minutes N  how long to run (default: 20)
  --seed N     the seed of the first run (default: random)`;
/** The distance between the seeds of two runs. The simulator takes consecutive seeds. */
const SEED_STRIDE = 100_000;

const print = (line) => process.stdout.write(`${line}\n`);

function findTarget(name) {
  const target = TARGETS.find((candidate) => candidate.name === name);
  if (target === undefined) throw new Error(`unknown target "${name}": use ${TARGET_NAMES}`);
  return target;
}

/** Runs a target once, and returns a description of each failure. */
async function explore({ getArgs, parseFailures }, seed) {
  const args = getArgs(seed);
  const { output, exitCode } = await runAndCapture(args);
  if (exitCode === 0) return [];
  const cases = parseFailures(output, seed);
  for (const { file, line } of cases) appendFileSync(join(root, file), `${line}\n`);
  if (cases.length === 0) return [`node ${args.join(' ')} exited with ${exitCode}`];
  return cases.map(({ file, line }) => `${line} (added to ${file})`);
}

async function main() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      help: { type: 'boolean', short: 'h' },
      minutes: { type: 'string', default: '20' },
      seed: { type: 'string' },
    },
  });
  if (values.help) {
    print(USAGE);
    return 0;
  }
  const targets = positionals.length === 0 ? TARGETS : positionals.map(findTarget);
  const endMs = performance.now() + readNumber(values.minutes, 'minutes') * 60_000;
  const firstSeed = values.seed === undefined ? randomInt(1, 2 ** 31) : parseSeed(values.seed);
  const runs = [];
  while (performance.now() < endMs) {
    const target = targets[runs.length % targets.length];
    const seed = 1 + ((firstSeed - 1 + runs.length * SEED_STRIDE) % (2 ** 32 - 1));
    print(`\nExploring ${target.name} with seed ${seed}`);
    runs.push({ name: target.name, seed, failures: await explore(target, seed) });
  }
  print('');
  for (const { name, seed, failures } of runs) {
    print(`${failures.length === 0 ? 'ok    ' : 'not ok'}  ${name.padEnd(14)} seed ${seed}`);
    for (const failure of failures) print(`FAILED ${failure}`);
  }
  const skipped = targets.slice(runs.length);
  for (const { name } of skipped) print(`SKIPPED ${name}: the time was up`);
  const failed = runs.filter(({ failures }) => failures.length > 0).length;
  print(`${runs.length - failed} passed, ${failed} failed, ${skipped.length} skipped`);
  return failed === 0 ? 0 : 1;
}

try {
  process.exitCode = await main();
} catch (error) {
  process.stderr.write(`test:explore: ${error.message}\n`);
  process.exitCode = 1;
}
