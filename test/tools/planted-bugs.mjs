/**
 * Mutation testing for the simulator: proves that it finds bugs. Plants each bug from a list into a
 * copy of the build, one at a time, and runs seeds from 1 upwards until a guarantee is violated. A
 * bug that names a Raft model-checking scenario (`world`) is searched for there instead. A
 * bug that names a simulator `scenario` runs the seeds of that scenario.
 *
 * Pass bug names to plant only those. `--jobs J` sets the parallelism (default: all cores). Exits
 * with code 1 if a bug is not found within its seeds, or if the unmodified build violates a
 * guarantee on a seed that found one.
 */
import { spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { root } from '../../scripts/staleness.mjs';
import {
  applyPatch,
  compile,
  copyBuild,
  discard,
  exposePrivateFields,
  programPath,
} from './builds.mjs';

/** Time limit per seed. A seed that takes longer is considered hung. */
const SEED_MS_MAX = 300_000;
const PROCESS_CRASHED = 'the process crashed';
const PLANTED_DIR = join(root, 'test', 'sim', 'planted');

function readPlantedBugs(names) {
  const tables = readdirSync(PLANTED_DIR).filter((name) => name.endsWith('.json'));
  const plantedBugs = tables.flatMap((name) =>
    JSON.parse(readFileSync(join(PLANTED_DIR, name), 'utf8')),
  );
  const unknown = names.filter((name) => !plantedBugs.some((plant) => plant.name === name));
  if (unknown.length > 0) throw new Error(`unknown planted bug: ${unknown.join(', ')}`);
  return names.length === 0 ? plantedBugs : plantedBugs.filter(({ name }) => names.includes(name));
}

/**
 * Runs the seeds in order. Resolves with the first seed that violates a guarantee and its
 * violations, or undefined if none does.
 */
function firstViolation(build, seeds, scenario) {
  const program = programPath(build, 'first-violation.js');
  const args = [JSON.stringify(seeds), ...(scenario === undefined ? [] : [scenario])];
  const child = spawn(process.execPath, [program, ...args], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  return new Promise((resolve, reject) => {
    let completedSeeds = 0;
    let found;
    const onTimeout = () => {
      found = { seed: seeds[completedSeeds], problems: ['the seed timed out'] };
      child.kill('SIGKILL');
    };
    let timer = setTimeout(onTimeout, SEED_MS_MAX);
    createInterface(child.stdout).on('line', (line) => {
      const { seed, problems } = JSON.parse(line);
      if (problems.length > 0) found = { seed, problems };
      completedSeeds++;
      clearTimeout(timer);
      timer = setTimeout(onTimeout, SEED_MS_MAX);
    });
    child.on('close', (_, signal) => {
      clearTimeout(timer);
      if (found === undefined && signal !== null) reject(new Error(`killed by ${signal}`));
      if (completedSeeds < seeds.length)
        found ??= { seed: seeds[completedSeeds], problems: [PROCESS_CRASHED] };
      resolve(found);
    });
  });
}

/**
 * Runs the model checker on one Raft scenario. Resolves with the violations and the length of the
 * shortest trace, if there are any.
 */
function modelCheck(build, world) {
  exposePrivateFields(build, 'src/server/raft');
  const searchOptions = JSON.stringify({ world, json: true });
  const child = spawn(process.execPath, [programPath(build, 'worlds.js'), searchOptions], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  return new Promise((resolve) => {
    let text = '';
    child.stdout.on('data', (chunk) => {
      text += chunk;
    });
    child.on('close', () => {
      const { problems, trace } = JSON.parse(text);
      resolve(problems.length === 0 ? undefined : { steps: trace.length, problems });
    });
  });
}

async function plant({ worlds, simulator }, bug) {
  const compiled = bug.world === undefined ? simulator : worlds;
  const build = copyBuild(compiled, `rollcall-planted-${bug.name}`);
  try {
    for (const edit of bug.edits) applyPatch(build, { name: bug.name, ...edit });
    const seeds = Array.from({ length: bug.seedsMax ?? 0 }, (_, i) => 1 + i);
    const found = await (bug.world === undefined
      ? firstViolation(build, seeds, bug.scenario)
      : modelCheck(build, bug.world));
    report(bug, found);
    return { bug, found: isStalePatch(found) ? undefined : found };
  } finally {
    discard(build);
  }
}

/**
 * Returns true if the run failed because the patch no longer matches the surrounding code. Such a
 * failure proves nothing about the checkers.
 */
function isStalePatch(found) {
  const firstViolationText = found?.problems[0] ?? '';
  return (
    firstViolationText === PROCESS_CRASHED ||
    /\b(Reference|Syntax|Type)Error\b/.test(firstViolationText)
  );
}

function report({ rule, name, bug, seedsMax }, found) {
  const location = found?.seed === undefined ? `${found?.steps} steps` : `${found.seed}`;
  const seeds = found === undefined ? `not in ${seedsMax}` : location;
  const summary = found === undefined ? 'NOT FOUND' : (found.problems[0] ?? '').split('\n')[0];
  const detail = isStalePatch(found) ? `THE PATCH NO LONGER FITS THE CODE: ${summary}` : summary;
  const columns = [rule.padEnd(12), name.padEnd(26), seeds.padStart(10)];
  process.stdout.write(`${columns.join(' ')}  ${bug}\n${' '.repeat(52)}${detail.slice(0, 150)}\n`);
}

async function inParallel(tasks, jobs) {
  const results = [];
  const runWorker = async () => {
    for (let task = tasks.shift(); task; task = tasks.shift()) results.push(await task());
  };
  await Promise.all(Array.from({ length: jobs }, runWorker));
  return results;
}

/** Runs the seeds that found a bug on the unmodified build, and resolves with the first violation. */
async function findBaselineViolation(build, found) {
  for (const scenario of new Set(found.map(({ bug }) => bug.scenario))) {
    const detectingSeeds = found
      .filter(({ bug }) => bug.scenario === scenario)
      .flatMap((result) => result.found.seed ?? []);
    const seeds = [...new Set(detectingSeeds)].sort((a, b) => a - b);
    const violation = await firstViolation(build, seeds, scenario);
    if (violation !== undefined) return violation;
  }
  return undefined;
}

async function main() {
  const { values, positionals } = parseArgs({
    options: { jobs: { type: 'string' } },
    allowPositionals: true,
  });
  const bugs = readPlantedBugs(positionals);
  const builds = {
    worlds: compile('test/support/raft/worlds/tsconfig.json', 'rollcall-worlds'),
    simulator: copyBuild(compile('test/sim/tsconfig.json', 'rollcall-sim'), 'rollcall-planted'),
  };
  const jobs = Number(values.jobs ?? availableParallelism());
  const results = await inParallel(
    bugs.map((bug) => () => plant(builds, bug)),
    jobs,
  );
  const found = results.filter((result) => result.found !== undefined);
  const baselineViolation = await findBaselineViolation(builds.simulator, found);
  discard(builds.simulator);
  process.stdout.write(`${found.length} of ${bugs.length} planted bugs found\n`);
  if (baselineViolation !== undefined)
    process.stdout.write(
      `seed ${baselineViolation.seed} violates a guarantee without any planted bug: ${baselineViolation.problems[0]}\n`,
    );
  return found.length === bugs.length && baselineViolation === undefined ? 0 : 1;
}

try {
  process.exitCode = await main();
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 2;
}
