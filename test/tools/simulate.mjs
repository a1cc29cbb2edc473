/** Runs the deterministic simulator: whole clusters in virtual time, each generated from a seed. */
import { spawnSync } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { root } from '../../scripts/staleness.mjs';
import { SCENARIOS } from '../regression-seeds.mjs';

const SEEDS_MAX = 2 ** 31;
const USAGE = `npm run simulate -- [options]

Simulates one cluster per seed in virtual time. Exits with 1 if a seed violates a guarantee.

  --minutes N   run seeds for N minutes
  --seeds N     number of seeds to run (default: 1000)
  --first S     first seed (default: derived from the clock)
  --jobs J      number of parallel runs (default: all cores)
  --scenario checks
                run managed instances with health checks instead of the default clients
  --scenario rollouts
                run callers of services with traffic splits and rollouts
  --scenario storm
                run reconnect storms of a large fleet against members with limited CPU
  --scenario lost-writes
                truncate logs, restore old disk copies, and start members with a wrong clock
  --scenario operations
                run deploys, faults and commands, and check where the callers' calls go
  --scenario upgrade
                run the default, checks, rollouts and operations across a cluster upgrade
  --seed S      run one seed twice and compare the runs; set SIM_SHOW=1 to print member logs
`;

function readNumber(text, name) {
  const number = Number(text);
  if (!Number.isSafeInteger(number) || number < 1)
    throw new Error(`--${name} must be a positive integer`);
  return number;
}

function readOptions() {
  const { values } = parseArgs({
    options: {
      seed: { type: 'string' },
      seeds: { type: 'string' },
      first: { type: 'string' },
      minutes: { type: 'string' },
      jobs: { type: 'string' },
      scenario: { type: 'string' },
      help: { type: 'boolean', short: 'h' },
    },
  });
  const { help, scenario: scenarioName = 'default', ...flagValues } = values;
  if (help) return undefined;
  if (!SCENARIOS.includes(scenarioName))
    throw new Error(`--scenario must be one of ${SCENARIOS.join(', ')}, got "${scenarioName}"`);
  const scenario = scenarioName === 'default' ? undefined : scenarioName;
  const numbers = Object.entries(flagValues).map(([name, text]) => [name, readNumber(text, name)]);
  const {
    seed,
    seeds,
    first,
    minutes,
    jobs = availableParallelism(),
  } = Object.fromEntries(numbers);
  if (seed !== undefined && minutes === undefined && seeds === undefined)
    return { twice: seed, scenario };
  const firstSeed = first ?? seed ?? (Math.floor(Date.now() / 1_000) % 1_000_000) * 1_000 + 1;
  return {
    first: firstSeed,
    seeds: seeds ?? (minutes ? SEEDS_MAX : 1_000),
    minutes,
    jobs,
    scenario,
  };
}

function run(args) {
  return spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' }).status ?? 1;
}

function main() {
  const runOptions = readOptions();
  if (runOptions === undefined) {
    process.stdout.write(USAGE);
    return 0;
  }
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const compileStatus = run([
    compiler,
    '--noCheck',
    '-p',
    join(root, 'test', 'sim', 'tsconfig.json'),
  ]);
  if (compileStatus !== 0) return compileStatus;
  const buildDir = join(root, 'node_modules', '.cache', 'rollcall-sim');
  const program = join(buildDir, 'test', 'support', 'programs', 'simulate.js');
  return run(['--enable-source-maps', program, JSON.stringify(runOptions)]);
}

try {
  process.exitCode = main();
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 2;
}
