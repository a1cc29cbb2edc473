/**
 * Benchmark results: merges the measurements of the worker threads, samples resource usage and
 * identifies the bottleneck.
 */

import { cpus } from 'node:os';
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import type { MemberSummary } from '../../../client/index.js';
import { metricIn, readMetrics } from '../../direct-fetch.js';
import type { OperationName } from './scenario.js';

/**
 * The result of one load interval, as reported by a worker thread. It is sent between threads by
 * structured clone.
 */
export interface Outcome {
  /**
   * Latencies of successful requests in microseconds, measured from each request's scheduled start.
   */
  readonly latencies: ReadonlyMap<OperationName | 'all', RecordableHistogram>;
  /** Number of failed requests, by error code. */
  readonly failures: ReadonlyMap<string, number>;
  /** Number of requests that were never sent because too many were in flight. */
  readonly unsent: number;
  readonly seconds: number;
  /**
   * Event loop utilization (0 to 1) of the busiest worker thread. Near 1, the generator itself is
   * the bottleneck.
   */
  readonly busy: number;
}

/**
 * Highest p99 latency at which a rate counts as sustained. Most callers give up after one second.
 */
const PROMPT_MS = 1_000;
const FAILED_SHARE_MAX = 0.01;
/**
 * Above this event loop utilization, a worker thread is too busy to send its requests on schedule.
 */
const BUSY_MAX = 0.85;

export function merge(outcomes: readonly Outcome[]): Outcome {
  const latencies = new Map<OperationName | 'all', RecordableHistogram>();
  const failures = new Map<string, number>();
  for (const outcome of outcomes) {
    for (const [name, histogram] of outcome.latencies) {
      const sum = latencies.get(name) ?? createHistogram();
      sum.add(histogram);
      latencies.set(name, sum);
    }
    for (const [code, count] of outcome.failures)
      failures.set(code, (failures.get(code) ?? 0) + count);
  }
  return {
    latencies,
    failures,
    unsent: outcomes.reduce((sum, { unsent }) => sum + unsent, 0),
    seconds: Math.max(...outcomes.map(({ seconds }) => seconds)),
    busy: Math.max(...outcomes.map(({ busy }) => busy)),
  };
}

export type Percentiles = ReturnType<typeof percentilesOf>;

export function percentilesOf(histogram: RecordableHistogram | undefined) {
  const at = (percentile: number): number => (histogram?.percentile(percentile) ?? 0) / 1_000;
  const maxMs = histogram === undefined || histogram.count === 0 ? 0 : histogram.max / 1_000;
  return {
    count: histogram?.count ?? 0,
    p50Ms: at(50),
    p90Ms: at(90),
    p99Ms: at(99),
    p999Ms: at(99.9),
    maxMs,
  };
}

export function failedOf({ failures, unsent }: Outcome): number {
  return [...failures.values()].reduce((sum, count) => sum + count, unsent);
}

/** Returns "none failed", or the number of failures for each error code. */
export function describeFailed(outcome: Outcome): string {
  const { failures, unsent } = outcome;
  const parts = [...failures].map(([code, count]) => `${count} ${code}`);
  if (unsent > 0) parts.push(`${unsent} not sent`);
  return parts.length === 0 ? 'none failed' : `failed: ${parts.join(', ')}`;
}

/**
 * Returns whether the cluster sustained the rate: at most 1% of requests failed and p99 latency was
 * at most one second.
 */
export function isHeld(outcome: Outcome): boolean {
  const { count, p99Ms } = percentilesOf(outcome.latencies.get('all'));
  return failedOf(outcome) <= FAILED_SHARE_MAX * count && p99Ms <= PROMPT_MS;
}

export function isOwnLimit({ busy }: Pick<Outcome, 'busy'>): boolean {
  return busy > BUSY_MAX;
}

/**
 * A sample of resource counters: those of the members from their metrics endpoints, and those of
 * this machine from its kernel. Members whose metrics are unreachable are omitted, not estimated.
 */
export interface Reading {
  readonly atMs: number;
  readonly members: readonly MemberReading[];
  /** Busy and total CPU time of this machine, summed over all cores, in an arbitrary unit. */
  readonly machine: { readonly busy: number; readonly all: number };
}

interface MemberReading {
  readonly name: string;
  readonly role: string;
  readonly cpuSeconds: number;
  readonly fsyncSeconds: number;
  readonly residentBytes: number;
}

interface MemberCost extends Pick<MemberReading, 'name' | 'role' | 'residentBytes'> {
  /** Average number of CPU cores that the member used. */
  readonly cores: number;
  /** Fraction of the time that the member spent in fsync. */
  readonly disk: number;
}

export interface Cost {
  readonly members: readonly MemberCost[];
  /** CPU utilization (0 to 1) of this machine, across all processes. */
  readonly machine: number;
}

const TIMEOUT_MS = 2_000;

export async function read(members: readonly MemberSummary[]): Promise<Reading> {
  const readings = await Promise.all(members.map(readMember));
  const found = readings.filter((reading) => reading !== undefined);
  return { atMs: performance.now(), members: found, machine: readMachine() };
}

export function costBetween(before: Reading, after: Reading): Cost {
  const seconds = (after.atMs - before.atMs) / 1_000;
  const members = after.members.flatMap((now): MemberCost[] => {
    const then = before.members.find(({ name }) => name === now.name);
    // Skip a member that restarted during the interval, because its counters were reset.
    if (then === undefined || then.cpuSeconds > now.cpuSeconds) return [];
    const cores = (now.cpuSeconds - then.cpuSeconds) / seconds;
    const disk = (now.fsyncSeconds - then.fsyncSeconds) / seconds;
    return [{ ...now, cores, disk }];
  });
  const all = after.machine.all - before.machine.all;
  const machine = all === 0 ? 0 : (after.machine.busy - before.machine.busy) / all;
  return { members, machine };
}

async function readMember({
  httpAddress,
  name,
  role,
}: MemberSummary): Promise<MemberReading | undefined> {
  try {
    const text = await readMetrics(httpAddress, TIMEOUT_MS);
    return {
      name,
      role,
      cpuSeconds: metricIn(text, 'process_cpu_seconds_total'),
      fsyncSeconds: metricIn(text, 'log_fsync_seconds_sum'),
      residentBytes: metricIn(text, 'process_resident_memory_bytes'),
    };
  } catch {
    return undefined;
  }
}

function readMachine(): Reading['machine'] {
  const times = cpus().map(({ times: { user, nice, sys, irq, idle } }) => ({
    busy: user + nice + sys + irq,
    idle,
  }));
  const busy = times.reduce((sum, time) => sum + time.busy, 0);
  return { busy, all: busy + times.reduce((sum, { idle }) => sum + idle, 0) };
}

/**
 * Fraction of one CPU core above which a member is CPU-bound. A member's main loop is
 * single-threaded.
 */
const CORE_FULL = 0.9;
const MACHINE_FULL = 0.95;
const DISK_FULL = 0.8;

/** Describes the resource that limited throughput, as far as the collected metrics show. */
export function describeLimit(outcome: Pick<Outcome, 'busy'>, cost: Cost): string {
  if (isOwnLimit(outcome)) {
    return `the load generator: its event loops are ${percent(outcome.busy)} busy; give it more CPUs, or run several generators`;
  }
  const busiest = cost.members.toSorted((a, b) => b.cores - a.cores)[0];
  if (busiest !== undefined && busiest.cores > CORE_FULL) {
    return `${busiest.name}, the ${busiest.role}: its CPU, ${percent(busiest.cores)} of a core`;
  }
  const slowest = cost.members.toSorted((a, b) => b.disk - a.disk)[0];
  if (slowest !== undefined && slowest.disk > DISK_FULL) {
    return `${slowest.name}, the ${slowest.role}: its disk, ${percent(slowest.disk)} of the time in fsync`;
  }
  if (cost.machine > MACHINE_FULL) {
    return `the CPUs of this machine, ${percent(cost.machine)} busy: local members share them with the load generator`;
  }
  return "unknown: no measured resource is saturated; check the network and the members' machines";
}

export const percent = (share: number): string => `${Math.round(share * 100)} %`;
