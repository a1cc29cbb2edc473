/**
 * Runs simulation seeds in worker threads, without a test runner, for as long as requested. Prints
 * periodic progress, each failure immediately with a command to reproduce it, and a final summary.
 * Started by `npm run simulate`.
 */
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { RUN, type RunResult, runSeed, type Scenario } from '../../sim/run.js';
import { type SimulationPlan, SimulationTally } from '../simulation/tally.js';

const PROGRESS_MS = 10_000;
const VIOLATIONS_SHOWN_MAX = 5;
/**
 * Worker heap limits. A simulation allocates many short-lived objects, so a large young generation
 * reduces garbage collection.
 */
const WORKER_HEAP_LIMITS = { maxYoungGenerationSizeMb: 96, maxOldGenerationSizeMb: 2_048 };

/**
 * Runs in a worker thread. It requests each next seed by posting the result of the previous one.
 */
async function serveSeeds(): Promise<void> {
  const port = parentPort!;
  port.on('message', async (seed: number | undefined) => {
    if (seed === undefined) port.close();
    else port.postMessage(await simulateSeed(seed, workerData));
  });
  port.postMessage(undefined);
}

/** Runs one seed. An exception is reported as an invariant violation. */
async function simulateSeed(
  seed: number,
  scenario?: Scenario,
  skipsShrinking = false,
): Promise<RunResult & { readonly seed: number }> {
  try {
    return { seed, ...(await runSeed({ seed, scenario, skipsShrinking, ...RUN })) };
  } catch (error) {
    const problems = [error instanceof Error ? String(error.stack) : String(error)];
    const emptyStats = { traceHash: 0, events: 0, revision: 0, operations: 0, virtualMs: 0 };
    return { seed, problems, ...emptyStats, counts: new Map() };
  }
}

/**
 * Distributes the seeds over worker threads. Resolves with the number of seeds that violated an
 * invariant.
 */
async function coordinateWorkers(options: SimulationPlan): Promise<number> {
  const tally = new SimulationTally(options);
  const timer = setInterval(() => tally.printProgress(), PROGRESS_MS);
  const jobs = Math.min(options.jobs, options.seeds);
  await Promise.all(Array.from({ length: jobs }, () => runWorker(tally, options.scenario)));
  clearInterval(timer);
  tally.printSummary();
  return tally.failures;
}

function runWorker(tally: SimulationTally, scenario?: Scenario): Promise<void> {
  return new Promise((resolve, reject) => {
    const worker = new Worker(new URL(import.meta.url), {
      resourceLimits: WORKER_HEAP_LIMITS,
      workerData: scenario,
    });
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
async function runTwice(seed: number, scenario?: Scenario): Promise<boolean> {
  const firstRun = await simulateSeed(seed, scenario);
  const secondRun = await simulateSeed(seed, scenario, true);
  const isDeterministic =
    firstRun.traceHash === secondRun.traceHash && firstRun.events === secondRun.events;
  const violationLines = firstRun.problems
    .slice(0, VIOLATIONS_SHOWN_MAX)
    .map((violation) => `  ${violation}\n`);
  const { events, revision, operations, virtualMs } = firstRun;
  const trace = firstRun.traceHash.toString(16).padStart(8, '0');
  const runSummary = `${(virtualMs / 1_000).toFixed(1)} s, ${events} events, ${operations} operations`;
  process.stdout.write(`seed ${seed}: ${runSummary}, revision ${revision}, trace ${trace}\n`);
  process.stdout.write(
    isDeterministic ? 'second run: same trace\n' : 'second run: DIFFERENT TRACE\n',
  );
  if (violationLines.length > 0)
    process.stdout.write(`invariant violations:\n${violationLines.join('')}`);
  else process.stdout.write('no invariant violations\n');
  return isDeterministic && violationLines.length === 0;
}

async function main(
  options: SimulationPlan | { readonly twice: number; readonly scenario?: Scenario },
): Promise<number> {
  if ('twice' in options) return (await runTwice(options.twice, options.scenario)) ? 0 : 1;
  return (await coordinateWorkers(options)) === 0 ? 0 : 1;
}

if (isMainThread) process.exitCode = await main(JSON.parse(process.argv[2]!));
else await serveSeeds();
