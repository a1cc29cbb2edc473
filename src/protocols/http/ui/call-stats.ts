/**
 * Call statistics for the web UI, from the reports that callers send to all members. They cover the
 * current minute and the one before it.
 */

import { areCallsFailing } from '../../../common/catalog/service-health.js';
import { isSlow, type LatencyStats, SLOW_MS } from '../../../common/format/alert-thresholds.js';
import { describeLatency } from '../../../common/format/units.js';
import type { TrafficResponse, TrafficRow } from '../../../common/gen/index.js';
import { CallTimes } from '../../../common/lib/latency-histogram.js';
import {
  type CallCounts,
  type CallTrend,
  getRateWindowMs,
  summarizeCallTimes,
} from '../../../common/model/call-stats.js';
import { CALLS_MINUTES } from '../../../common/model/limits.js';
import type { CallStatsSummary, HealthIssue, StatsGap } from '../../../common/model/ui-views.js';
import type { ViewDataSource } from './data-source.js';

const MINUTE_MS = 60_000;

export interface RecentCallStats {
  readonly all: CallStatsSummary | undefined;
  readonly byName: ReadonlyMap<string, CallStatsSummary>;
  /** The rate and latency of the timed calls, for the names that have any. */
  readonly latencyByName: ReadonlyMap<string, LatencyStats>;
  /** The members that did not return their call statistics. */
  readonly unreachableMembers: readonly string[];
}

/**
 * Returns recent call statistics by service name or, if `service` is given, by the IDs of its
 * instances.
 */
export function getRecentCallStats(source: ViewDataSource, service = ''): Promise<RecentCallStats> {
  return source.cached(`calls of ${service}`, async () => {
    const response = await source.queryLocalMember('Traffic', { service, minutes: 2 });
    const { services = [], instances = [], unreachableMembers = [] } = response ?? {};
    const byName = new Map<string, CallStatsSummary>();
    const latencyByName = new Map<string, LatencyStats>();
    const histogram = new CallTimes();
    let [callers, totalPerSecond] = [0, 0];
    for (const row of service === '' ? services : instances) {
      const seconds = getRateWindowMs(service === '' ? row : services[0]!, source.time) / 1_000;
      if (row.times !== undefined) histogram.merge(row.times);
      byName.set(row.name, toCallStats(row, row.requests / seconds));
      const perSecond = countTimedCalls(row).requests / seconds;
      if (row.p99Ms !== undefined) latencyByName.set(row.name, { perSecond, p99Ms: row.p99Ms });
      callers = Math.max(callers, row.callers);
      totalPerSecond += row.requests / seconds;
    }
    const sum = { ...summarizeCallTimes(histogram), callers };
    const all = sum.requests === 0 ? undefined : toCallStats(sum, totalPerSecond);
    return { all, byName, latencyByName, unreachableMembers };
  });
}

/** Leaves out the calls from xDS load reports, from which no health is derived. */
function countTimedCalls({ requests, failures, times }: TrafficRow): CallCounts {
  const { untimedCalls = 0, untimedFailures = 0 } = times ?? {};
  return { requests: requests - untimedCalls, failures: failures - untimedFailures };
}

function toCallStats(
  row: Pick<TrafficRow, 'requests' | 'failures' | 'medianMs' | 'p99Ms' | 'maxMs' | 'callers'>,
  perSecond: number,
): CallStatsSummary {
  const { requests, failures, medianMs, p99Ms, maxMs, callers } = row;
  const failedShare = requests === 0 ? 0 : failures / requests;
  return { perSecond, requests, failures, failedShare, medianMs, p99Ms, maxMs, callers };
}

/**
 * Maximum number of failing or slow services for which the web UI fetches the last hour of call
 * statistics.
 */
const HISTORY_LOOKUPS_MAX = 20;

/** Returns when the calls to each service began to fail, in Unix milliseconds. */
export async function getFailingSince(
  source: ViewDataSource,
  services: readonly string[],
): Promise<ReadonlyMap<string, number>> {
  const isFailing = (minute: TrafficRow) => {
    const { requests, failures } = countTimedCalls(minute);
    const { connects = 0, failedConnects = 0 } = minute.times ?? {};
    return areCallsFailing({
      requests: requests + connects,
      failures: failures + failedConnects,
      windowMs: MINUTE_MS,
    });
  };
  const entries = services.map(async (service, i) => {
    const minutes = i < HISTORY_LOOKUPS_MAX ? (await getLastHour(source, service)).minutes : [];
    return [
      service,
      findBadStreakStart(minutes, isFailing) ?? source.time - (source.time % MINUTE_MS),
    ] as const;
  });
  return new Map(await Promise.all(entries));
}

/**
 * Returns a health issue for each service with unusually slow calls, slowest first. Slowness is
 * checked here rather than in the service's health status, because it needs an hour of history.
 */
export async function findSlowServices(
  source: ViewDataSource,
  { latencyByName }: RecentCallStats,
): Promise<HealthIssue[]> {
  const candidates = [...latencyByName]
    .filter(([, calls]) => isSlow(calls, 0))
    .sort(([, a], [, b]) => b.p99Ms - a.p99Ms)
    .slice(0, HISTORY_LOOKUPS_MAX);
  return (await Promise.all(candidates.map((candidate) => checkLatency(source, candidate)))).flat();
}

export function getLastHour(
  source: ViewDataSource,
  service: string,
): Promise<Pick<TrafficResponse, 'minutes' | 'incompleteMembers' | 'unreachableMembers'>> {
  return source.cached(`last hour of ${service}`, async () => {
    const response = await source.queryLocalMember('Traffic', { service, minutes: CALLS_MINUTES });
    const { minutes = [], incompleteMembers = [], unreachableMembers = [] } = response ?? {};
    return { minutes, incompleteMembers, unreachableMembers };
  });
}

/** Returns the part of the time since `start` for which some members have no statistics. */
export function toStatsGap(
  incompleteMembers: TrafficResponse['incompleteMembers'],
  start: number,
): StatsGap | undefined {
  const members = incompleteMembers.filter(({ since }) => since > start);
  if (members.length === 0) return undefined;
  const until = Math.max(...members.map(({ since }) => since));
  return { members: members.map(({ member }) => member).sort(), until };
}

const TREND_MINUTES = 30;

interface CallTrends {
  readonly byName: ReadonlyMap<string, Omit<CallTrend, 'name'>>;
  readonly gap: StatsGap | undefined;
}

/** Returns the calls to each service in the last complete minutes. */
export function getCallTrends(source: ViewDataSource): Promise<CallTrends> {
  return source.cached('call trends', async () => {
    const trendsUntil = source.time - (source.time % MINUTE_MS);
    const response = await source.queryLocalMember('Traffic', {
      minutes: TREND_MINUTES,
      trendsUntil,
    });
    const { trends = [], incompleteMembers = [] } = response ?? {};
    return {
      byName: new Map(trends.map(({ name, ...trend }) => [name, trend])),
      gap: toStatsGap(incompleteMembers, trendsUntil - TREND_MINUTES * MINUTE_MS),
    };
  });
}

async function checkLatency(
  source: ViewDataSource,
  [service, calls]: [string, LatencyStats],
): Promise<HealthIssue[]> {
  const { minutes } = await getLastHour(source, service);
  const link = { cause: `services/${encodeURIComponent(service)}`, causeText: 'View instances' };
  const sortedP99s = minutes.flatMap(({ p99Ms }) => p99Ms ?? []).sort((a, b) => a - b);
  if (!isSlow(calls, sortedP99s[sortedP99s.length >> 1] ?? 0)) return [];
  const text = `One in a hundred calls to ${service} takes ${describeLatency(calls.p99Ms)} or more`;
  const since = findBadStreakStart(minutes, ({ p99Ms = 0 }) => p99Ms > SLOW_MS);
  return [{ level: 'broken', label: 'SLOW', text, since: since ?? source.time, ...link }];
}

/**
 * Returns the start time of the most recent run of consecutive minutes for which `isBad` is true.
 */
function findBadStreakStart(
  minutes: readonly TrafficRow[],
  isBad: (minute: TrafficRow) => boolean,
): number | undefined {
  // Skip the current minute, which may not have enough calls yet.
  const completeMinutes = minutes.slice(0, -1);
  const lastGoodIndex = completeMinutes.findLastIndex((minute) => !isBad(minute));
  return (completeMinutes[lastGoodIndex + 1] ?? minutes.at(-1))?.time;
}
