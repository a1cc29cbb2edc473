/**
 * Call statistics as reported by callers. Each caller reports to one member, so the queried member
 * fans out to all others and sums the results. Each member authorizes the request itself.
 */
import type * as wire from '../gen/index.js';
import { CallTimes, NO_CALLS } from '../lib/latency-histogram.js';
import {
  type CallsFigures,
  type CallsPage,
  faredOf,
  type SplitReport,
} from '../model/call-stats.js';
import { invalid, type RollcallError } from '../model/errors.js';
import { CALLS_INSTANCE_MINUTES, CALLS_MINUTES, CALLS_ROWS_MAX } from '../model/limits.js';
import { nameProblem } from '../model/path.js';
import { splitReportFrom } from '../rpc/convert.js';
import type { Outgoing } from '../rpc/message-types.js';
import type { Service } from '../server/service.js';
import { askOthers, type Questioner } from './member-fanout.js';

const MINUTES_DEFAULT = CALLS_INSTANCE_MINUTES;
/** Maximum time to wait for the other members. A healthy member responds within milliseconds. */
const OTHERS_MS_MAX = 1_500;

export async function callsFor(
  { service: name, minutes: wanted, localOnly }: wire.CallsRequest,
  { service }: { readonly service: Service },
  { party, timeoutMs }: Questioner,
): Promise<Outgoing<wire.CallsResponse> | RollcallError> {
  const problem = name === '' ? undefined : nameProblem(name);
  if (problem !== undefined) return invalid(`service: ${problem}`);
  const minutes = wanted || MINUTES_DEFAULT;
  if (minutes > CALLS_MINUTES) return invalid(`minutes must be at most ${CALLS_MINUTES}`);
  const page = service.calls({ service: name, minutes }, party);
  if (localOnly) return shown(page, []);
  const question = { name: 'Calls', request: { service: name, minutes, localOnly: true } } as const;
  const patienceMs = Math.min(OTHERS_MS_MAX, timeoutMs / 2 || OTHERS_MS_MAX);
  const { answers, silent } = await askOthers(service, question, { party, timeoutMs: patienceMs });
  return shown(sumOf([page, ...answers.map(pageFrom)]), silent);
}

function pageFrom(answer: wire.CallsResponse): CallsPage {
  const { services, instances, minutes, split, deniedReports } = answer;
  return {
    split,
    deniedReports,
    reports: answer.reports.map(splitReportFrom),
    services: services.map(figuresFrom),
    instances: instances.map(figuresFrom),
    minutes: minutes.map(figuresFrom),
  };
}

function figuresFrom({ name, time, callers, times }: wire.CallsRow): CallsFigures {
  return { name, time, callers, times: times ?? NO_CALLS };
}

/**
 * Merges the statistics of several members. Each caller reports to only one member, so the counts
 * can be summed.
 */
export function sumOf(pages: readonly CallsPage[]): CallsPage {
  const busiest = (rows: readonly CallsFigures[]) =>
    summed(rows)
      .sort((a, b) => b.times.count - a.times.count)
      .slice(0, CALLS_ROWS_MAX);
  return {
    services: busiest(pages.flatMap(({ services }) => services)),
    instances: busiest(pages.flatMap(({ instances }) => instances)),
    minutes: summed(pages.flatMap(({ minutes }) => minutes)).sort((a, b) => a.time - b.time),
    ...reportsOf(pages),
  };
}

/**
 * Merges the split reports of the members that have the same traffic split in force as the first
 * page.
 */
function reportsOf(
  pages: readonly CallsPage[],
): Pick<CallsPage, 'split' | 'reports' | 'deniedReports'> {
  const split = pages[0]?.split ?? '';
  const sums = new Map<number, SplitReport>();
  const current = pages.filter((page) => page.split === split);
  for (const report of current.flatMap(({ reports }) => reports)) {
    const found = sums.get(report.identityHash);
    const add = (side: 'old' | 'new') =>
      faredOf(report[side].times, found?.[side].times ?? NO_CALLS);
    sums.set(report.identityHash, {
      identityHash: report.identityHash,
      old: add('old'),
      new: add('new'),
    });
  }
  const deniedReports = current.reduce((sum, page) => sum + page.deniedReports, 0);
  return { split, reports: [...sums.values()], deniedReports };
}

interface Summed extends CallsFigures {
  readonly times: CallTimes;
}

function summed(rows: readonly CallsFigures[]): Summed[] {
  const sums = new Map<string, Summed>();
  for (const { name, time, callers, times } of rows) {
    const key = `${time} ${name}`;
    const found = sums.get(key);
    const sum = found?.times ?? new CallTimes();
    sum.merge(times);
    sums.set(key, { name, time, callers: callers + (found?.callers ?? 0), times: sum });
  }
  return [...sums.values()];
}

function shown(
  { services, instances, minutes, split, reports, deniedReports }: CallsPage,
  unreachableMembers: readonly string[],
): Outgoing<wire.CallsResponse> {
  return {
    services: services.map(rowOf),
    instances: instances.map(rowOf),
    minutes: minutes.map(rowOf),
    unreachableMembers,
    split,
    deniedReports,
    reports: reports.map(({ identityHash, old, new: fresh }) => ({
      identityHash,
      oldVersion: old.times,
      newVersion: fresh.times,
    })),
  };
}

function rowOf({ name, time, callers, times: row }: CallsFigures): Outgoing<wire.CallsRow> {
  const times = new CallTimes();
  times.merge(row);
  const { count: requests, failures, maxUs } = times;
  const [medianMs, p99Ms] = [times.quantileMs(0.5), times.quantileMs(0.99)];
  const figures = { requests, failures, medianMs, p99Ms, maxMs: maxUs / 1_000 };
  return { name, time, callers, ...figures, times: times.row };
}
