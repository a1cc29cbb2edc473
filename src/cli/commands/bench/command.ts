/**
 * `rollcall bench performance|load|stress`: load tests that measure the latency, maximum throughput
 * and long-term stability of a cluster.
 */

import type { MemberSummary } from '../../../client/index.js';
import { count, describeSize } from '../../../common/format/units.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { isAbsentRole } from '../../../common/model/membership.js';
import { readSystemLimit } from '../../../server/member/diagnostics/process-limits.js';
import { type Command, withClient } from '../../command-helpers.js';
import { EXIT, Exit, Failure } from '../../errors.js';
import { onSignals, terminationSignals } from '../../exec/signals.js';
import { getFileDescriptorLimit } from '../../member/process-tuning.js';
import { isDataFormat, type Output, parsePositiveInteger } from '../../option-parsers.js';
import { type Column, note, printLine, printObject, printTable } from '../../output.js';
import {
  computePercentiles,
  computeUsage,
  countFailures,
  describeBottleneck,
  describeFailures,
  formatPercent,
  isGeneratorSaturated,
  isRateSustained,
  type LoadResult,
  mergeResults,
  type Percentiles,
  type ResourceUsage,
  sampleResources,
} from './results.js';
import { OPERATIONS, readScenario, type Scenario } from './scenario.js';
import type { LoadInterval } from './thread.js';
import { WorkerPool } from './worker-pool.js';

export function addBench(program: Command): void {
  const group = program.child(
    'bench',
    'run a load test against a cluster and measure its performance',
  );
  addBenchmark(group, 'performance', runPerformanceTest, 1_000)
    .description('send requests at a constant rate and report latencies')
    .duration('--for <duration>', 'duration of the test', 30_000)
    .examples([
      ['', 'simulate 50 servers and 1000 req/s'],
      ['fleet.yaml --rate 200', 'use a scenario that models your own servers'],
    ]);
  addBenchmark(group, 'load', runLoadTest, 500)
    .description('increase the rate until the cluster saturates, and report the bottleneck')
    .duration('--every <duration>', 'increase the rate by 25% at this interval', 5_000)
    .examples([['', 'find the highest sustainable rate']]);
  addBenchmark(group, 'stress', runStressTest, 500)
    .description('run a soak test and report whether memory or latency grows')
    .duration('--for <duration>', 'duration of the test', 3_600_000)
    .duration('--every <duration>', 'reporting interval', 60_000)
    .examples([['--for 10m --every 10s', 'report every 10 s, then show the overall change']]);
  group.examples([
    ['performance --rate 2000', 'latency percentiles at 2000 req/s'],
    ['load', 'increase the rate until the cluster saturates'],
    ['stress --rate 1000 --for 8h', 'check for memory or latency growth'],
  ]);
  group.addHelpText('after', SCENARIO_HELP);
}

const SCENARIO_HELP = `
A scenario is a YAML file. These are the defaults:
  services: 10       # number of services
  instances: 5       # servers per service, each with its own connection and session
  bytes: 100         # data size of the nodes that are read and written
  mix:               # relative weights of the operations
    list: 45
    get: 30
    set: 19
    subscribe: 5
    boot: 0.6
    deploy: 0.3
    crash: 0.1

Operations (latency is measured from the scheduled start of each request):
${Object.entries(OPERATIONS)
  .map(([name, description]) => `  ${name.padEnd(10)} ${description}`)
  .join('\n')}`;

/** Flags of all three benchmarks. Each benchmark defines only those that it uses. */
interface BenchFlags {
  readonly rate: number;
  readonly for: number;
  readonly every: number;
  readonly output: Output;
}

type Benchmark = (measure: Measure, flags: BenchFlags) => Promise<void>;

/**
 * Adds a benchmark subcommand with the arguments common to all three. `perSecond` is the default of
 * `--rate`.
 */
function addBenchmark(group: Command, name: string, run: Benchmark, perSecond: number): Command {
  return group
    .command(name)
    .argument('[scenario]', 'YAML file; default: see `rollcall bench --help`')
    .option('--rate <n>', 'requests per second', parsePositiveInteger, perSecond)
    .output()
    .action(async (file: string | undefined, flags: BenchFlags, command: Command) => {
      await withBench(command, await readScenario(file), (measure) => run(measure, flags));
    });
}

/** Measures request latency at a constant rate. */
async function runPerformanceTest(measure: Measure, flags: BenchFlags): Promise<void> {
  await measure(flags.rate, WARM_UP_MS);
  const { result, cost } = await measure(flags.rate, flags.for);
  printProgress(flags.rate, result, cost);
  await printResult(result, flags.output, { rate: flags.rate, members: cost.members });
  if (!isRateSustained(result)) throw createOverloadError(flags.rate, { result, cost });
}

/**
 * Creates the error for a rate that the cluster cannot sustain, naming the bottleneck if it is
 * known.
 */
function createOverloadError(perSecond: number, { result, cost }: Measurement): Exit {
  const message = `the cluster cannot sustain ${perSecond} req/s`;
  return new Failure(message, `limited by: ${describeBottleneck(result, cost)}`);
}

const STEP_FACTOR = 1.25;

/**
 * Increases the request rate until the cluster cannot sustain it, and reports the last sustained
 * rate. A rate is sustained if nearly all requests succeed within one second.
 */
async function runLoadTest(measure: Measure, { rate, every, output }: BenchFlags): Promise<void> {
  await measure(rate, WARM_UP_MS);
  let lastSustained: { perSecond: number; result: LoadResult } | undefined;
  for (let perSecond = rate; ; perSecond = Math.round(perSecond * STEP_FACTOR)) {
    const measurement = await measure(perSecond, every);
    const { result, cost } = measurement;
    printProgress(perSecond, result, cost);
    if (isRateSustained(result)) {
      lastSustained = { perSecond, result };
      continue;
    }
    if (lastSustained === undefined) throw createOverloadError(perSecond, measurement);
    const bottleneck = describeBottleneck(result, cost);
    await printResult(lastSustained.result, output, {
      knee: lastSustained.perSecond,
      limit: bottleneck,
    });
    if (!isDataFormat(output)) {
      printLine(`\nhighest  ${lastSustained.perSecond} req/s`);
      printLine(`limit    ${bottleneck}`);
    }
    return;
  }
}

/** Soak test: holds one rate for a long time and reports whether memory use or latency grows. */
async function runStressTest(measure: Measure, flags: BenchFlags): Promise<void> {
  await measure(flags.rate, WARM_UP_MS);
  const intervals: Measurement[] = [];
  const endMs = performance.now() + flags.for;
  do {
    const measurement = await measure(flags.rate, flags.every);
    printProgress(flags.rate, measurement.result, measurement.cost);
    intervals.push(measurement);
  } while (performance.now() < endMs);
  const drift = computeDrift(intervals);
  const total = mergeResults(intervals.map(({ result }) => result));
  const seconds = intervals.reduce((sum, { result }) => sum + result.seconds, 0);
  await printResult({ ...total, seconds }, flags.output, { rate: flags.rate, drift });
  if (!isDataFormat(flags.output)) for (const line of describeDrift(drift)) printLine(line);
  if (countFailures(total) > 0) note('some requests failed: see the lines above');
}

type Drift = ReturnType<typeof computeDrift>;

/** Returns the p99 latency and each member's memory use in the first and in the last interval. */
function computeDrift(intervals: readonly Measurement[]) {
  const [firstInterval, lastInterval] = [intervals[0]!, intervals.at(-1)!];
  const p99 = ({ result }: Measurement): number =>
    computePercentiles(result.latencies.get('all')).p99Ms;
  const members = lastInterval.cost.members.flatMap(({ name, residentBytes }) => {
    const initialUsage = firstInterval.cost.members.find((member) => member.name === name);
    return initialUsage === undefined
      ? []
      : [{ name, residentBytes: [initialUsage.residentBytes, residentBytes] as const }];
  });
  return { p99Ms: [p99(firstInterval), p99(lastInterval)] as const, members };
}

function describeDrift({ p99Ms, members }: Drift): string[] {
  const [initialP99Ms, finalP99Ms] = p99Ms;
  const rows = members.map(({ name, residentBytes: [initialBytes, finalBytes] }) => {
    return `${name.padEnd(8)} ${describeSize(initialBytes)} at start, ${describeSize(finalBytes)} at end`;
  });
  return [
    '',
    `p99      ${formatMs(initialP99Ms)} at start, ${formatMs(finalP99Ms)} at end`,
    ...rows,
  ];
}

/** A row of the final results table: the throughput and latency percentiles of one operation. */
interface Row extends Omit<Percentiles, 'count'> {
  readonly operation: string;
  readonly perSecond: number;
}

const numericColumn = (title: string, value: (row: Row) => string): Column<Row> => ({
  title,
  value,
  align: 'right',
});

const COLUMNS: readonly Column<Row>[] = [
  { title: 'OPERATION', value: ({ operation }) => operation },
  numericColumn('REQ/S', ({ perSecond }) => formatNumber(perSecond)),
  numericColumn('P50', ({ p50Ms }) => formatMs(p50Ms)),
  numericColumn('P90', ({ p90Ms }) => formatMs(p90Ms)),
  numericColumn('P99', ({ p99Ms }) => formatMs(p99Ms)),
  numericColumn('P99.9', ({ p999Ms }) => formatMs(p999Ms)),
  numericColumn('MAX', ({ maxMs }) => formatMs(maxMs)),
];

/** Prints a progress line for one measurement interval to stderr. */
function printProgress(perSecond: number, result: LoadResult, cost: ResourceUsage): void {
  const { p50Ms, p99Ms } = computePercentiles(result.latencies.get('all'));
  const members = cost.members.map(
    ({ name, cores, residentBytes }) =>
      `${name} ${formatPercent(cores)} ${describeSize(residentBytes)}`,
  );
  const parts = [
    `${formatNumber(perSecond)}/s`,
    `p50 ${formatMs(p50Ms)}, p99 ${formatMs(p99Ms)}`,
    describeFailures(result),
    `generator ${formatPercent(result.busy)}`,
    ...members,
  ];
  note(parts.join('  '));
}

/**
 * Prints one row per operation, then the total. `extraFields` appears only in machine-readable
 * output.
 */
async function printResult(
  result: LoadResult,
  output: Output,
  extraFields: Readonly<Record<string, unknown>> = {},
): Promise<void> {
  const names = [...result.latencies.keys()].sort((a, b) => sortRank(a) - sortRank(b));
  const rows = names.map((operation): Row => {
    const { count, ...percentiles } = computePercentiles(result.latencies.get(operation));
    return { operation, perSecond: count / result.seconds, ...percentiles };
  });
  if (!isDataFormat(output)) return printTable(COLUMNS, rows);
  const { failures, unsent, seconds } = result;
  const failuresByCode = Object.fromEntries(failures);
  await printObject(
    { ...extraFields, seconds, operations: rows, failures: failuresByCode, unsent },
    output,
  );
}

const sortRank = (name: string): number => (name === 'all' ? 1 : 0);

/** Formats a number with three significant digits, or as an integer from 100 up. */
function formatNumber(value: number): string {
  return value >= 100 ? value.toFixed(0) : value.toPrecision(3);
}

function formatMs(value: number): string {
  return value >= 1_000 ? `${formatNumber(value / 1_000)} s` : `${formatNumber(value)} ms`;
}

/** The result of one load interval, and the resources that it used. */
interface Measurement {
  readonly result: LoadResult;
  readonly cost: ResourceUsage;
}

type Measure = (perSecond: number, durationMs: number) => Promise<Measurement>;

/** Warm-up time, in which connections open, caches fill and the JIT compiles hot code. */
const WARM_UP_MS = 3_000;
/** Each simulated server has one connection, and a second one while it fails over. */
const CONNECTIONS_PER_SERVER = 2;
const EXTRA_FILE_DESCRIPTORS = 100;
/**
 * Minimum process limit (`ulimit -u`): covers Node's internal threads and one thread per worker.
 */
const PROCESSES_MIN = 50;

/**
 * Sets up the load generator and runs `benchmark`. Always removes the benchmark's data from the
 * cluster, even after an error or an interrupt.
 */
async function withBench(
  command: Command,
  scenario: Scenario,
  benchmark: (measure: Measure) => Promise<void>,
): Promise<void> {
  checkLimits(scenario);
  await withClient(command, async (client) => {
    const members = (await client.members()).filter(({ role }) => !isAbsentRole(role));
    const pool = new WorkerPool({ endpoints: members.map(({ address }) => address), scenario });
    const doneController = new AbortController();
    try {
      const servers = scenario.services * scenario.instances;
      note(`starting ${count(servers, 'server')} of ${count(scenario.services, 'service')}`);
      await Promise.race([run(), rejectOnInterrupt(doneController.signal)]);
    } finally {
      doneController.abort();
      await pool.close();
    }

    async function run(): Promise<void> {
      await pool.addWorker();
      await benchmark((perSecond, durationMs) =>
        measureInterval(pool, members, { perSecond, durationMs }),
      );
    }
  });
}

/**
 * Measures one load interval. While the generator's own event loops are the bottleneck, adds a
 * worker thread and repeats the interval.
 */
async function measureInterval(
  pool: WorkerPool,
  members: readonly MemberSummary[],
  interval: LoadInterval,
): Promise<Measurement> {
  for (;;) {
    const startSample = await sampleResources(members);
    const result = await pool.runInterval(interval);
    const cost = computeUsage(startSample, await sampleResources(members));
    if (!isGeneratorSaturated(result) || !pool.canGrow) return { result, cost };
    await pool.addWorker();
  }
}

function checkLimits({ services, instances }: Scenario): void {
  const requiredFileCount = services * instances * CONNECTIONS_PER_SERVER + EXTRA_FILE_DESCRIPTORS;
  const filesMax = getFileDescriptorLimit();
  if (filesMax !== undefined && requiredFileCount > filesMax) {
    const message = `the benchmark needs ${requiredFileCount} open files, but the limit is ${filesMax}`;
    throw new Failure(
      message,
      `run ${inlineCommand`ulimit -n ${requiredFileCount}`}, or use fewer instances`,
    );
  }
  const processesMax = readSystemLimit('Max processes');
  if (processesMax !== undefined && processesMax < PROCESSES_MIN) {
    const message = `the process limit of ${processesMax} is too low`;
    throw new Failure(message, `raise it to at least ${inlineCommand`ulimit -u ${PROCESSES_MIN}`}`);
  }
}

/**
 * Returns a promise that rejects on Ctrl-C or another termination signal. Stops listening when
 * `cancelSignal` aborts.
 */
function rejectOnInterrupt(cancelSignal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    const stop = (): void => reject(new Exit(EXIT.interrupted, 'interrupted'));
    cancelSignal.addEventListener('abort', onSignals(terminationSignals(), stop), { once: true });
  });
}
