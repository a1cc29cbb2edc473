/**
 * Runs seeds without a test runner, as many as there is time for: a line of progress now and then, each failure at
 * once and with one command to run it again, and what happened in all of them at the end. Started by `npm run simulate`.
 */
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { RUN, type RunResult, runSeed } from '../../sim/run.js';
import { Tally, type Wish } from '../simulation-tally.js';

const PROGRESS_MS = 10_000;
const PROBLEMS_SHOWN = 5;
/** A run makes much that lives for some of its events only: with more room it is seldom looked at. */
const HEAP = { maxYoungGenerationSizeMb: 96, maxOldGenerationSizeMb: 2_048 };

/** A worker asks for the next seed with what came of the last one. */
async function work(): Promise<void> {
  const port = parentPort!;
  port.on('message', async (seed: number | undefined) => {
    if (seed === undefined) port.close();
    else port.postMessage(await resultOf(seed));
  });
  port.postMessage(undefined);
}

/** A run that throws has broken its promise too. */
async function resultOf(seed: number): Promise<RunResult & { readonly seed: number }> {
  try {
    return { seed, ...(await runSeed({ seed, ...RUN })) };
  } catch (error) {
    const problems = [error instanceof Error ? String(error.stack) : String(error)];
    const nothing = { traceHash: 0, events: 0, revision: 0, operations: 0, virtualMs: 0 };
    return { seed, problems, ...nothing, counts: new Map() };
  }
}

/** Resolves with the number of seeds that broke a promise. */
async function lead(wish: Wish): Promise<number> {
  const tally = new Tally(wish);
  const timer = setInterval(() => tally.progress(), PROGRESS_MS);
  const jobs = Math.min(wish.jobs, wish.seeds);
  await Promise.all(Array.from({ length: jobs }, () => runWorker(tally)));
  clearInterval(timer);
  tally.conclude();
  return tally.failures;
}

function runWorker(tally: Tally): Promise<void> {
  return new Promise((resolve, reject) => {
    const worker = new Worker(new URL(import.meta.url), { resourceLimits: HEAP });
    worker.on('message', (result: (RunResult & { readonly seed: number }) | undefined) => {
      if (result !== undefined) tally.add(result);
      worker.postMessage(tally.next());
    });
    worker.on('error', reject);
    worker.on('exit', () => resolve());
  });
}

/** One seed, and whether it is the same run again. */
async function runTwice(seed: number): Promise<boolean> {
  const once = await resultOf(seed);
  const again = await resultOf(seed);
  const isSame = once.traceHash === again.traceHash && once.events === again.events;
  const shown = once.problems.slice(0, PROBLEMS_SHOWN).map((problem) => `  ${problem}\n`);
  const { events, revision, operations, virtualMs } = once;
  const trace = once.traceHash.toString(16).padStart(8, '0');
  const ran = `${(virtualMs / 1_000).toFixed(1)} s, ${events} events, ${operations} operations`;
  process.stdout.write(`seed ${seed}: ${ran}, revision ${revision}, trace ${trace}\n`);
  process.stdout.write(isSame ? 'run again: the same trace\n' : 'run again: ANOTHER TRACE\n');
  if (shown.length > 0) process.stdout.write(`it breaks a promise:\n${shown.join('')}`);
  else process.stdout.write('it keeps every promise\n');
  return isSame && shown.length === 0;
}

async function main(wish: Wish | { readonly twice: number }): Promise<number> {
  if ('twice' in wish) return (await runTwice(wish.twice)) ? 0 : 1;
  return (await lead(wish)) === 0 ? 0 : 1;
}

if (isMainThread) process.exitCode = await main(JSON.parse(process.argv[2]!));
else await work();
