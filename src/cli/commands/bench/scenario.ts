/**
 * Benchmark scenarios, read from YAML: the number of long-running simulated servers and the mix of
 * operations. Also contains the open-loop request scheduler.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { describeNear, nearNames } from '../../../lib/did-you-mean.js';
import { NODE_DATA_BYTES_MAX } from '../../../model/limits.js';
import { UsageError } from '../../errors.js';

/**
 * The benchmark operations. Each is timed from its scheduled start until the end point in its
 * description.
 */
export const OPERATIONS = {
  get: 'linearizable read of a node',
  set: 'write a node, until it is durable on a majority',
  list: 'list the instances of a service',
  subscribe: 'subscribe to a service, until the view is live',
  boot: 'start a server, until it is registered',
  deploy: 'replace a server, until the new one is registered and the old one is not',
  crash: 'start a server and kill it, until a subscriber is notified',
} as const;

export type OperationName = keyof typeof OPERATIONS;

export const OPERATION_NAMES = Object.keys(OPERATIONS) as readonly OperationName[];

export type Mix = Readonly<Partial<Record<OperationName, number>>>;

export interface Scenario {
  readonly services: number;
  /** Number of simulated servers per service. Each keeps its own connection and session alive. */
  readonly instances: number;
  /** Data size of each node that is read and written. */
  readonly bytes: number;
  /** Relative weights of the operations. Only their ratios matter. */
  readonly mix: Mix;
}

/**
 * Models a busy day: mostly lookups, some server starts, a rolling deployment and an occasional
 * crash.
 */
export const DEFAULT_SCENARIO: Scenario = {
  services: 10,
  instances: 5,
  bytes: 100,
  mix: { list: 45, get: 30, set: 19, subscribe: 5, boot: 0.6, deploy: 0.3, crash: 0.1 },
};

const COUNTS_MAX = { services: 1_000, instances: 1_000, bytes: NODE_DATA_BYTES_MAX } as const;
type CountName = keyof typeof COUNTS_MAX;
const REMEDY = 'see the example in `rollcall bench --help`';

/**
 * Parses a YAML scenario, using the defaults for omitted settings. Throws a UsageError if it is
 * invalid.
 */
export async function parseScenario(text: string): Promise<Scenario> {
  const given = await read(text);
  const known = [...Object.keys(COUNTS_MAX), 'mix'];
  for (const name of Object.keys(given)) if (!known.includes(name)) throw unknown(name, known);
  const counts = Object.keys(COUNTS_MAX).map((name) => [name, countOf(given, name as CountName)]);
  return { ...DEFAULT_SCENARIO, ...Object.fromEntries(counts), mix: mixOf(given.mix) };
}

/**
 * Parses YAML text that must be a mapping. The parser is loaded lazily, so that runs without a
 * scenario file do not pay for it.
 */
async function read(text: string): Promise<Readonly<Record<string, unknown>>> {
  const { parse } = await import('yaml');
  let given: unknown;
  try {
    given = parse(text, { maxAliasCount: 0 }) ?? {};
  } catch (error) {
    throw new UsageError(`the scenario is not valid YAML: ${firstLine(error)}`, REMEDY);
  }
  if (isRecord(given)) return given;
  throw new UsageError('a scenario must be a YAML mapping of settings, such as "services: 10"', REMEDY);
}

function countOf(given: Readonly<Record<string, unknown>>, name: CountName): number {
  const value = given[name] ?? DEFAULT_SCENARIO[name];
  const max = COUNTS_MAX[name];
  const isFit = typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= max;
  if (isFit) return value;
  throw new UsageError(`${name}: must be an integer from 1 to ${max}`, REMEDY);
}

function mixOf(given: unknown): Mix {
  if (given === undefined) return DEFAULT_SCENARIO.mix;
  if (!isRecord(given))
    throw new UsageError('mix: must map operations to weights, such as "get: 30"', REMEDY);
  for (const [name, share] of Object.entries(given)) {
    if (!Object.hasOwn(OPERATIONS, name)) throw unknown(name, OPERATION_NAMES);
    if (typeof share !== 'number' || !(share >= 0 && share < Number.POSITIVE_INFINITY))
      throw new UsageError(`mix: ${name}: the weight must be a non-negative number`, REMEDY);
  }
  if (Object.values(given).some((share) => share !== 0)) return given;
  throw new UsageError('mix: at least one operation needs a weight above 0', REMEDY);
}

/** 1/φ. Its multiples modulo 1 form a low-discrepancy sequence: any prefix covers [0, 1) evenly. */
const GOLDEN = 0.6180339887498949;

/**
 * Picks the operation for request number `n` deterministically, so that any range of requests
 * matches the weights of the mix.
 */
export function operationOf(mix: Mix, n: number): OperationName {
  const shares = Object.entries(mix) as [OperationName, number][];
  let left = ((n * GOLDEN) % 1) * shares.reduce((sum, [, share]) => sum + share, 0);
  for (const [name, share] of shares) {
    left -= share;
    if (left < 0) return name;
  }
  return shares.at(-1)![0];
}

function unknown(name: string, known: readonly string[]): UsageError {
  return new UsageError(`unknown setting ${name}${describeNear(nearNames(name, known))}`, REMEDY);
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

const firstLine = (error: unknown): string => String((error as Error).message).split('\n')[0]!;

interface Arrivals {
  readonly perSecond: number;
  readonly durationMs: number;
  /** Starts one request. `dueMs` is its scheduled start on the `performance.now()` clock. */
  readonly begin: (dueMs: number) => void;
  /** Stops the scheduling of further requests when aborted. */
  readonly signal: AbortSignal;
}

/**
 * Maximum number of overdue requests started before yielding to the event loop: a few milliseconds
 * of work.
 */
const BURST_MAX = 200;

/**
 * Open-loop scheduler: starts requests at a fixed rate, whether or not earlier ones have completed.
 * A stalled cluster therefore gets no fewer requests, and queueing time counts as latency (no
 * coordinated omission).
 */
export async function arrive({ perSecond, durationMs, begin, signal }: Arrivals): Promise<void> {
  const startMs = performance.now();
  const gapMs = 1_000 / perSecond;
  const count = Math.max(1, Math.round(durationMs / gapMs));
  let begun = 0;
  while (begun < count && !signal.aborted) {
    const due = Math.min(count, Math.floor((performance.now() - startMs) / gapMs) + 1);
    const until = Math.min(due, begun + BURST_MAX);
    while (begun < until && !signal.aborted) begin(startMs + begun++ * gapMs);
    await sleep(begun < due ? 0 : 1);
  }
}
