/**
 * Call statistics for the web UI, from the reports that callers send to all members. They cover the
 * current minute and the one before it.
 */

import { areCallsFailing } from '../../../catalog/service-health.js';
import { isSlow, SLOW_MS } from '../../../format/alert-thresholds.js';
import { describeLatency } from '../../../format/units.js';
import type { CallsRow } from '../../../gen/index.js';
import { CallTimes } from '../../../lib/latency-histogram.js';
import { CALLS_MINUTES } from '../../../model/limits.js';
import type { Calls, Problem } from '../../../model/ui-views.js';
import type { Sight } from './data-source.js';

const MINUTE_MS = 60_000;
/**
 * Callers report every ten seconds, so this is the shortest window over which a rate is computed.
 */
const FIRST_MS = 10_000;

export interface CallsSeen {
  readonly all: Calls | undefined;
  readonly byName: ReadonlyMap<string, Calls>;
  /** The members that did not return their call statistics. */
  readonly silent: readonly string[];
}

/**
 * Returns recent call statistics by service name or, if `service` is given, by the IDs of its
 * instances.
 */
export function callsOf(sight: Sight, service = ''): Promise<CallsSeen> {
  return sight.lately(`calls of ${service}`, async () => {
    const [present, lately] = await Promise.all(
      [1, 2].map(async (minutes) => {
        const found = await sight.own('Calls', { service, minutes });
        const rows = (service === '' ? found?.services : found?.instances) ?? [];
        return { rows, silent: found?.unreachableMembers ?? [] };
      }),
    );
    // Limit the window to the uptime, since a cluster that has just started has no earlier calls.
    const { uptimeMs } = sight.service.status();
    const sinceMinuteMs = Math.max(Math.min(sight.time % MINUTE_MS, uptimeMs), FIRST_MS);
    const began = new Map(present!.rows.map(({ name, requests }) => [name, requests]));
    const byName = new Map<string, Calls>();
    const all = new CallTimes();
    let [callers, longestMs] = [0, sinceMinuteMs];
    for (const row of lately!.rows) {
      // Extend the window to the previous minute only if the row had calls in it.
      const overMs = sinceMinuteMs + (row.requests > (began.get(row.name) ?? 0) ? MINUTE_MS : 0);
      if (row.times !== undefined) all.merge(row.times);
      byName.set(row.name, seen(row, overMs));
      callers = Math.max(callers, row.callers);
      longestMs = Math.max(longestMs, overMs);
    }
    const { count: requests, failures, maxUs } = all;
    const [medianMs, p99Ms] = [all.quantileMs(0.5), all.quantileMs(0.99)];
    const sum = { requests, failures, medianMs, p99Ms, maxMs: maxUs / 1_000, callers };
    return {
      all: requests === 0 ? undefined : seen(sum, longestMs),
      byName,
      silent: lately!.silent,
    };
  });
}

function seen(
  row: Pick<CallsRow, 'requests' | 'failures' | 'medianMs' | 'p99Ms' | 'maxMs' | 'callers'>,
  overMs: number,
): Calls {
  const { requests, failures, medianMs, p99Ms, maxMs, callers } = row;
  const perSecond = (requests * 1_000) / overMs;
  const failedShare = requests === 0 ? 0 : failures / requests;
  return { perSecond, failures, failedShare, medianMs, p99Ms, maxMs, callers };
}

/** Maximum number of services whose last hour of statistics is fetched. */
const LOOKED_AT_MAX = 20;

/** Returns when the calls to each service began to fail, in Unix milliseconds. */
export async function failingSince(
  sight: Sight,
  services: readonly string[],
): Promise<ReadonlyMap<string, number>> {
  const isFailing = (minute: CallsRow) => areCallsFailing({ ...minute, windowMs: MINUTE_MS });
  const entries = services.map(async (service, i) => {
    const minutes = i < LOOKED_AT_MAX ? await lastHourOf(sight, service) : [];
    return [service, beganAt(minutes, isFailing) ?? sight.time - (sight.time % MINUTE_MS)] as const;
  });
  return new Map(await Promise.all(entries));
}

/**
 * Returns a problem for each slow service, slowest first. Latency needs an hour of history, so it
 * is not part of a service's health.
 */
export async function slowProblems(sight: Sight, { byName }: CallsSeen): Promise<Problem[]> {
  const candidates = [...byName]
    .filter(([, calls]) => isSlow(calls, 0))
    .sort(([, a], [, b]) => b.p99Ms - a.p99Ms)
    .slice(0, LOOKED_AT_MAX);
  return (await Promise.all(candidates.map((one) => problemIn(sight, one)))).flat();
}

function lastHourOf(sight: Sight, service: string): Promise<readonly CallsRow[]> {
  return sight.lately(`last hour of ${service}`, async () => {
    const found = await sight.own('Calls', { service, minutes: CALLS_MINUTES });
    return found?.minutes ?? [];
  });
}

async function problemIn(sight: Sight, [service, calls]: [string, Calls]): Promise<Problem[]> {
  const minutes = await lastHourOf(sight, service);
  const place = { cause: `services/${encodeURIComponent(service)}`, causeText: 'View instances' };
  const usual = minutes.map(({ p99Ms }) => p99Ms).sort((a, b) => a - b);
  if (!isSlow(calls, usual[usual.length >> 1] ?? 0)) return [];
  const text = `One in a hundred calls to ${service} takes ${describeLatency(calls.p99Ms)} or more`;
  const since = beganAt(minutes, ({ p99Ms }) => p99Ms > SLOW_MS);
  return [{ level: 'broken', word: 'SLOW', text, since: since ?? sight.time, ...place }];
}

/** Returns the start time of the most recent unbroken run of bad minutes. */
function beganAt(
  minutes: readonly CallsRow[],
  isBad: (minute: CallsRow) => boolean,
): number | undefined {
  // Skip the current minute, which may not have enough calls yet.
  const before = minutes.slice(0, -1);
  const good = before.findLastIndex((minute) => !isBad(minute));
  return (before[good + 1] ?? minutes.at(-1))?.time;
}
