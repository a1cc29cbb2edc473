/**
 * Benchmark scenarios, read from YAML: the number of long-running simulated servers and the mix of
 * operations. Also contains the open-loop request scheduler.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { isJsonObject } from '../../../common/codec/untrusted-json.js';
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import { InvalidFileError } from '../../../common/lib/file-text.js';
import { readTextFile } from '../../../common/lib/fs/read-text-file.js';
import { NODE_DATA_BYTES_MAX } from '../../../common/model/limits.js';
import { toNumber } from '../../../common/yaml/values.js';
import { UsageError } from '../../errors.js';
import { CONFIG_BYTES_MAX } from '../../limits.js';

/**
 * The operations that a benchmark can run, with their help texts. Each text says where the latency
 * measurement of the operation ends.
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

export type OperationMix = Readonly<Partial<Record<OperationName, number>>>;

export interface Scenario {
  readonly services: number;
  /** Number of simulated servers per service. Each keeps its own connection and session alive. */
  readonly instances: number;
  /** Data size of each node that is read and written. */
  readonly bytes: number;
  /** Relative weights of the operations. Only their ratios matter. */
  readonly mix: OperationMix;
}

/**
 * The default benchmark scenario, which models a busy cluster: mostly lookups, some server starts,
 * a rolling deployment and an occasional crash.
 */
export const DEFAULT_SCENARIO: Scenario = {
  services: 10,
  instances: 5,
  bytes: 100,
  mix: { list: 45, get: 30, set: 19, subscribe: 5, boot: 0.6, deploy: 0.3, crash: 0.1 },
};

const COUNTS_MAX = { services: 1_000, instances: 1_000, bytes: NODE_DATA_BYTES_MAX } as const;
type CountName = keyof typeof COUNTS_MAX;
const HINT = 'see the example in `rollcall bench --help`';

/** Reads the file of `--scenario`. Throws a UsageError that names it. */
export async function readScenario(file: string | undefined): Promise<Scenario> {
  if (file === undefined) return DEFAULT_SCENARIO;
  try {
    return await parseScenario(readTextFile(file, CONFIG_BYTES_MAX));
  } catch (error) {
    if (error instanceof InvalidFileError) throw new UsageError(error.describe(file), HINT);
    const hint = error instanceof UsageError ? HINT : 'specify a YAML file that this user can read';
    throw new UsageError(`${file}: ${(error as Error).message}`, hint);
  }
}

/**
 * Parses a YAML scenario, using the defaults for omitted settings. Throws an InvalidFileError if
 * it is not YAML, and a UsageError for an invalid setting.
 */
export async function parseScenario(text: string): Promise<Scenario> {
  const input = await parseYamlMapping(text);
  const validNames = [...Object.keys(COUNTS_MAX), 'mix'];
  for (const name of Object.keys(input))
    if (!validNames.includes(name)) throw unknownSettingError(name, validNames);
  const counts = Object.keys(COUNTS_MAX).map((name) => [
    name,
    parseCount(input, name as CountName),
  ]);
  return { ...DEFAULT_SCENARIO, ...Object.fromEntries(counts), mix: parseMix(input.mix) };
}

/**
 * Parses YAML text that must be a mapping. The parser is loaded lazily, so that runs without a
 * scenario file do not pay for it.
 */
async function parseYamlMapping(text: string): Promise<Readonly<Record<string, unknown>>> {
  const { readYamlDocument } = await import('../../../common/yaml/read-yaml.js');
  const input = readYamlDocument(text)?.value ?? {};
  if (isJsonObject(input)) return input;
  throw new UsageError(
    'a scenario must be a YAML mapping of settings, such as "services: 10"',
    HINT,
  );
}

function parseCount(input: Readonly<Record<string, unknown>>, name: CountName): number {
  const value = toNumber(input[name] ?? DEFAULT_SCENARIO[name]);
  const max = COUNTS_MAX[name];
  const isValid =
    typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= max;
  if (isValid) return value;
  throw new UsageError(`${name}: must be an integer from 1 to ${max}`, HINT);
}

function parseMix(input: unknown): OperationMix {
  if (input === undefined) return DEFAULT_SCENARIO.mix;
  if (!isJsonObject(input))
    throw new UsageError('mix: must map operations to weights, such as "get: 30"', HINT);
  const weights = Object.entries(input).map(([name, text]) => [name, toNumber(text)] as const);
  for (const [name, weight] of weights) {
    if (!Object.hasOwn(OPERATIONS, name)) throw unknownSettingError(name, OPERATION_NAMES);
    if (typeof weight !== 'number' || !(weight >= 0 && weight < Number.POSITIVE_INFINITY))
      throw new UsageError(`mix: ${name}: the weight must be a non-negative number`, HINT);
  }
  if (weights.some(([, weight]) => weight !== 0)) return Object.fromEntries(weights);
  throw new UsageError('mix: at least one operation needs a weight above 0', HINT);
}

/** 1/φ. Its multiples modulo 1 form a low-discrepancy sequence: any prefix covers [0, 1) evenly. */
const INVERSE_GOLDEN_RATIO = 0.6180339887498949;

/**
 * Picks the operation for request number `n` deterministically, so that any range of requests
 * matches the weights of the mix.
 */
export function pickOperation(mix: OperationMix, n: number): OperationName {
  const weights = Object.entries(mix) as [OperationName, number][];
  let remainingWeight =
    ((n * INVERSE_GOLDEN_RATIO) % 1) * weights.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [name, weight] of weights) {
    remainingWeight -= weight;
    if (remainingWeight < 0) return name;
  }
  return weights.at(-1)![0];
}

function unknownSettingError(name: string, validNames: readonly string[]): UsageError {
  return new UsageError(
    `unknown setting ${name}${formatDidYouMean(findSimilarNames(name, validNames))}`,
    HINT,
  );
}

interface ScheduleOptions {
  readonly perSecond: number;
  readonly durationMs: number;
  /** Starts one request. `dueMs` is its scheduled start on the `performance.now()` clock. */
  readonly startRequest: (dueMs: number) => void;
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
export async function scheduleRequests({
  perSecond,
  durationMs,
  startRequest,
  signal,
}: ScheduleOptions): Promise<void> {
  const startMs = performance.now();
  const intervalMs = 1_000 / perSecond;
  const count = Math.max(1, Math.round(durationMs / intervalMs));
  let startedCount = 0;
  while (startedCount < count && !signal.aborted) {
    const dueCount = Math.min(count, Math.floor((performance.now() - startMs) / intervalMs) + 1);
    const batchEnd = Math.min(dueCount, startedCount + BURST_MAX);
    while (startedCount < batchEnd && !signal.aborted)
      startRequest(startMs + startedCount++ * intervalMs);
    await sleep(startedCount < dueCount ? 0 : 1);
  }
}
