/**
 * Runs simulation seeds in worker threads, without a test runner, for as long as requested. Prints
 * periodic progress, each failure immediately with a command to reproduce it, and a final summary.
 * Started by `npm run simulate`.
 */
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { RUN, type RunResult, runSeed } from '../../sim/run.js';
import { Tally, type Wish } from '../simulation-tally.js';

const PROGRESS_MS = 10_000;
const PROBLEMS_SHOWN = 5;
/**
 * Worker heap limits. A simulation allocates many short-lived objects, so a large young generation
 * reduces garbage collection.
 */
const HEAP = { maxYoungGenerationSizeMb: 96, maxOldGenerationSizeMb: 2_048 };

/**
 * Runs in a worker thread. It requests each next seed by posting the result of the previous one.
 */
async function work(): Promise<void> {
  const port = parentPort!;
  port.on('message', async (seed: number | undefined) => {
    if (seed === undefined) port.close();
    else port.postMessage(await resultOf(seed));
  });
  port.postMessage(undefined);
}

/** Runs one seed. An exception is reported as an invariant violation. */
async function resultOf(seed: number): Promise<RunResult & { readonly seed: number }> {
  try {
    return { seed, ...(await runSeed({ seed, ...RUN })) };
  } catch (error) {
    const problems = [error instanceof Error ? String(error.stack) : String(error)];
    const nothing = { traceHash: 0, events: 0, revision: 0, operations: 0, virtualMs: 0 };
    return { seed, problems, ...nothing, counts: new Map() };
  }
}

/**
 * Distributes the seeds over worker threads. Resolves with the number of seeds that violated an
 * invariant.
 */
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

/**
 * Runs one seed twice. Returns true if it has no violations and both runs produce the same trace.
 */
async function runTwice(seed: number): Promise<boolean> {
  const once = await resultOf(seed);
  const again = await resultOf(seed);
  const isSame = once.traceHash === again.traceHash && once.events === again.events;
  const shown = once.problems.slice(0, PROBLEMS_SHOWN).map((problem) => `  ${problem}\n`);
  const { events, revision, operations, virtualMs } = once;
  const trace = once.traceHash.toString(16).padStart(8, '0');
  const ran = `${(virtualMs / 1_000).toFixed(1)} s, ${events} events, ${operations} operations`;
  process.stdout.write(`seed ${seed}: ${ran}, revision ${revision}, trace ${trace}\n`);
  process.stdout.write(isSame ? 'second run: same trace\n' : 'second run: DIFFERENT TRACE\n');
  if (shown.length > 0) process.stdout.write(`invariant violations:\n${shown.join('')}`);
  else process.stdout.write('no invariant violations\n');
  return isSame && shown.length === 0;
}

async function main(wish: Wish | { readonly twice: number }): Promise<number> {
  if ('twice' in wish) return (await runTwice(wish.twice)) ? 0 : 1;
  return (await lead(wish)) === 0 ? 0 : 1;
}

if (isMainThread) process.exitCode = await main(JSON.parse(process.argv[2]!));
else await work();
