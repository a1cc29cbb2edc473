/**
 * `rollcall bench performance|load|stress`: load tests that measure the latency, maximum throughput
 * and long-term stability of a cluster.
 */

import { readFile } from 'node:fs/promises';
import type { MemberSummary } from '../../../client/index.js';
import { count, describeSize } from '../../../format/units.js';
import { systemLimit } from '../../../server/diagnostics/system-limit.js';
import { type Command, withClient } from '../../context.js';
import { EXIT, Exit, Failure, UsageError } from '../../errors.js';
import { endingSignals, onSignals } from '../../exec/signals.js';
import { descriptorLimit } from '../../member/process.js';
import { type Column, note, printLine, printObject, printTable } from '../../output.js';
import { isDataFormat, type Output, parseAtLeastOne } from '../../parse.js';
import {
  type Cost,
  costBetween,
  describeFailed,
  describeLimit,
  failedOf,
  isHeld,
  isOwnLimit,
  merge,
  type Outcome,
  type Percentiles,
  percent,
  percentilesOf,
  read,
} from './outcome.js';
import { DEFAULT_SCENARIO, OPERATIONS, parseScenario, type Scenario } from './scenario.js';
import type { Stretch } from './thread.js';
import { Crew } from './worker-pool.js';

export function addBench(program: Command): void {
  const group = program.child('bench', 'run a load test against a cluster and measure its performance');
  addKind(group, 'performance', hold, 1_000)
    .description('send requests at a constant rate and report latencies')
    .duration('--for <duration>', 'duration of the test', 30_000)
    .examples([
      ['', 'simulate 50 servers and 1000 req/s'],
      ['fleet.yaml --rate 200', 'use a scenario that models your own servers'],
    ]);
  addKind(group, 'load', raise, 500)
    .description('increase the rate until the cluster saturates, and report the bottleneck')
    .duration('--every <duration>', 'increase the rate by 25% at this interval', 5_000)
    .examples([['', 'find the highest sustainable rate']]);
  addKind(group, 'stress', endure, 500)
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
  .map(([name, what]) => `  ${name.padEnd(10)} ${what}`)
  .join('\n')}`;

/** Flags of all three benchmarks. Each benchmark defines only those that it uses. */
interface BenchFlags {
  readonly rate: number;
  readonly for: number;
  readonly every: number;
  readonly output: Output;
}

type Kind = (measure: Measure, flags: BenchFlags) => Promise<void>;

/**
 * Adds a benchmark subcommand with the arguments common to all three. `perSecond` is the default of
 * `--rate`.
 */
function addKind(group: Command, name: string, run: Kind, perSecond: number): Command {
  return group
    .command(name)
    .argument('[scenario]', 'YAML file; default: see below')
    .option('--rate <n>', 'requests per second', parseAtLeastOne, perSecond)
    .output()
    .action(async (file: string | undefined, flags: BenchFlags, command: Command) => {
      await withBench(command, await readScenario(file), (measure) => run(measure, flags));
    });
}

/** Measures request latency at a constant rate. */
async function hold(measure: Measure, flags: BenchFlags): Promise<void> {
  await measure(flags.rate, WARM_UP_MS);
  const { outcome, cost } = await measure(flags.rate, flags.for);
  noteStretch(flags.rate, outcome, cost);
  await printOutcome(outcome, flags.output, { rate: flags.rate, members: cost.members });
  if (!isHeld(outcome)) throw notHeld(flags.rate, { outcome, cost });
}

/**
 * Creates the error for a rate that the cluster cannot sustain, naming the bottleneck if it is
 * known.
 */
function notHeld(perSecond: number, { outcome, cost }: Measured): Exit {
  const message = `the cluster cannot sustain ${perSecond} req/s`;
  return new Failure(message, `limited by: ${describeLimit(outcome, cost)}`);
}

const STEP_FACTOR = 1.25;

/**
 * Increases the rate until the cluster cannot sustain it. A rate is sustained if nearly all
 * requests succeed within one second. The last sustained rate is reported as the knee.
 */
async function raise(measure: Measure, { rate, every, output }: BenchFlags): Promise<void> {
  await measure(rate, WARM_UP_MS);
  let knee: { perSecond: number; outcome: Outcome } | undefined;
  for (let perSecond = rate; ; perSecond = Math.round(perSecond * STEP_FACTOR)) {
    const measured = await measure(perSecond, every);
    const { outcome, cost } = measured;
    noteStretch(perSecond, outcome, cost);
    if (isHeld(outcome)) {
      knee = { perSecond, outcome };
      continue;
    }
    if (knee === undefined) throw notHeld(perSecond, measured);
    const limit = describeLimit(outcome, cost);
    await printOutcome(knee.outcome, output, { knee: knee.perSecond, limit });
    if (!isDataFormat(output)) {
      printLine(`\nhighest  ${knee.perSecond} req/s`);
      printLine(`limit    ${limit}`);
    }
    return;
  }
}

/** Soak test: holds one rate for a long time and reports whether memory use or latency grows. */
async function endure(measure: Measure, flags: BenchFlags): Promise<void> {
  await measure(flags.rate, WARM_UP_MS);
  const stretches: Measured[] = [];
  const endMs = performance.now() + flags.for;
  do {
    const measured = await measure(flags.rate, flags.every);
    noteStretch(flags.rate, measured.outcome, measured.cost);
    stretches.push(measured);
  } while (performance.now() < endMs);
  const drift = driftOf(stretches);
  const whole = merge(stretches.map(({ outcome }) => outcome));
  const seconds = stretches.reduce((sum, { outcome }) => sum + outcome.seconds, 0);
  await printOutcome({ ...whole, seconds }, flags.output, { rate: flags.rate, drift });
  if (!isDataFormat(flags.output)) for (const line of describeDrift(drift)) printLine(line);
  if (failedOf(whole) > 0) note('some requests failed: see the lines above');
}

type Drift = ReturnType<typeof driftOf>;

/** Returns the p99 latency and each member's memory use in the first and in the last interval. */
function driftOf(stretches: readonly Measured[]) {
  const [first, last] = [stretches[0]!, stretches.at(-1)!];
  const p99 = ({ outcome }: Measured): number => percentilesOf(outcome.latencies.get('all')).p99Ms;
  const members = last.cost.members.flatMap(({ name, residentBytes }) => {
    const then = first.cost.members.find((member) => member.name === name);
    return then === undefined
      ? []
      : [{ name, residentBytes: [then.residentBytes, residentBytes] as const }];
  });
  return { p99Ms: [p99(first), p99(last)] as const, members };
}

function describeDrift({ p99Ms, members }: Drift): string[] {
  const [first, last] = p99Ms;
  const rows = members.map(({ name, residentBytes: [then, now] }) => {
    return `${name.padEnd(8)} ${describeSize(then)} at start, ${describeSize(now)} at end`;
  });
  return ['', `p99      ${ms(first)} at start, ${ms(last)} at end`, ...rows];
}

/** A row of the final results table: the throughput and latency percentiles of one operation. */
interface Row extends Omit<Percentiles, 'count'> {
  readonly operation: string;
  readonly perSecond: number;
}

const figure = (title: string, value: (row: Row) => string): Column<Row> => ({
  title,
  value,
  align: 'right',
});

const COLUMNS: readonly Column<Row>[] = [
  { title: 'OPERATION', value: ({ operation }) => operation },
  figure('REQ/S', ({ perSecond }) => digits(perSecond)),
  figure('P50', ({ p50Ms }) => ms(p50Ms)),
  figure('P90', ({ p90Ms }) => ms(p90Ms)),
  figure('P99', ({ p99Ms }) => ms(p99Ms)),
  figure('P99.9', ({ p999Ms }) => ms(p999Ms)),
  figure('MAX', ({ maxMs }) => ms(maxMs)),
];

/** Prints a progress line for one measurement interval to stderr. */
function noteStretch(perSecond: number, outcome: Outcome, cost: Cost): void {
  const { p50Ms, p99Ms } = percentilesOf(outcome.latencies.get('all'));
  const members = cost.members.map(
    ({ name, cores, residentBytes }) => `${name} ${percent(cores)} ${describeSize(residentBytes)}`,
  );
  const parts = [
    `${digits(perSecond)}/s`,
    `p50 ${ms(p50Ms)}, p99 ${ms(p99Ms)}`,
    describeFailed(outcome),
    `generator ${percent(outcome.busy)}`,
    ...members,
  ];
  note(parts.join('  '));
}

/**
 * Prints one row per operation, then the total. `extraFields` appears only in machine-readable
 * output.
 */
async function printOutcome(
  outcome: Outcome,
  output: Output,
  more: Readonly<Record<string, unknown>> = {},
): Promise<void> {
  const names = [...outcome.latencies.keys()].sort((a, b) => rank(a) - rank(b));
  const rows = names.map((operation): Row => {
    const { count, ...rest } = percentilesOf(outcome.latencies.get(operation));
    return { operation, perSecond: count / outcome.seconds, ...rest };
  });
  if (!isDataFormat(output)) return printTable(COLUMNS, rows);
  const { failures, unsent, seconds } = outcome;
  const failed = Object.fromEntries(failures);
  await printObject({ ...more, seconds, operations: rows, failures: failed, unsent }, output);
}

const rank = (name: string): number => (name === 'all' ? 1 : 0);

/** Formats a number with three significant digits, or as an integer from 100 up. */
function digits(value: number): string {
  return value >= 100 ? value.toFixed(0) : value.toPrecision(3);
}

function ms(value: number): string {
  return value >= 1_000 ? `${digits(value / 1_000)} s` : `${digits(value)} ms`;
}

/** The result of one load interval, and the resources that it used. */
interface Measured {
  readonly outcome: Outcome;
  readonly cost: Cost;
}

type Measure = (perSecond: number, durationMs: number) => Promise<Measured>;

/** Warm-up time, in which connections open, caches fill and the JIT compiles hot code. */
const WARM_UP_MS = 3_000;
/** Each simulated server has two connections: an active one and a warm standby. */
const CONNECTIONS = 2;
const FILES_BESIDES = 100;
/**
 * Minimum process limit (`ulimit -u`): covers Node's internal threads and one thread per worker.
 */
const PROCESSES_MIN = 50;

async function readScenario(file: string | undefined): Promise<Scenario> {
  if (file === undefined) return DEFAULT_SCENARIO;
  const text = await readFile(file, 'utf8').catch((error: Error) => {
    throw new UsageError(`${file}: ${error.message}`, 'specify a YAML file that this user can read');
  });
  return parseScenario(text);
}

/**
 * Sets up the load generator and runs `benchmark`. Always removes the benchmark's data from the
 * cluster, even after an error or an interrupt.
 */
async function withBench(
  command: Command,
  scenario: Scenario,
  use: (measure: Measure) => Promise<void>,
): Promise<void> {
  checkLimits(scenario);
  await withClient(command, async (client) => {
    const members = (await client.members()).filter(({ role }) => role !== 'unreachable');
    const crew = new Crew({ endpoints: members.map(({ address }) => address), scenario });
    const over = new AbortController();
    try {
      const servers = scenario.services * scenario.instances;
      note(`starting ${count(servers, 'server')} of ${count(scenario.services, 'service')}`);
      await Promise.race([run(), interrupted(over.signal)]);
    } finally {
      over.abort();
      await crew.close();
    }

    async function run(): Promise<void> {
      await crew.grow();
      await use((perSecond, durationMs) => measure(crew, members, { perSecond, durationMs }));
    }
  });
}

/**
 * Measures one load interval. While the generator's own event loops are the bottleneck, adds a
 * worker thread and repeats the interval.
 */
async function measure(
  crew: Crew,
  members: readonly MemberSummary[],
  stretch: Stretch,
): Promise<Measured> {
  for (;;) {
    const before = await read(members);
    const outcome = await crew.load(stretch);
    const cost = costBetween(before, await read(members));
    if (!isOwnLimit(outcome) || !crew.canGrow) return { outcome, cost };
    await crew.grow();
  }
}

function checkLimits({ services, instances }: Scenario): void {
  const files = services * instances * CONNECTIONS + FILES_BESIDES;
  const filesMax = descriptorLimit();
  if (filesMax !== undefined && files > filesMax) {
    const message = `the benchmark needs ${files} open files, but the limit is ${filesMax}`;
    throw new Failure(message, `run \`ulimit -n ${files}\`, or use fewer instances`);
  }
  const processesMax = systemLimit('Max processes');
  if (processesMax !== undefined && processesMax < PROCESSES_MIN) {
    const message = `the process limit of ${processesMax} is too low`;
    throw new Failure(message, `raise it to at least \`ulimit -u ${PROCESSES_MIN}\``);
  }
}

/**
 * Returns a promise that rejects on Ctrl-C or another termination signal. Stops listening when
 * `cancelSignal` aborts.
 */
function interrupted(over: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    const stop = (): void => reject(new Exit(EXIT.interrupted, 'interrupted'));
    over.addEventListener('abort', onSignals(endingSignals(), stop), { once: true });
  });
}
