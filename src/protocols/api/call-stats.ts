/**
 * Statistics of the calls that clients make to services, as reported by those clients. Each client
 * reports to one member, so the queried member fans out to all other members and sums the results.
 * Each member authorizes the request itself.
 */

import type * as wire from '../../common/gen/index.js';
import { CallTimes, NO_CALLS } from '../../common/lib/latency-histogram.js';
import { sumActiveRequests } from '../../common/model/active-requests.js';
import {
  type CallStatsResponse,
  type CallStatsRow,
  type CallTrend,
  listBusiestTrends,
  mergeReportSpans,
  mergeSplitReports,
  summarizeCallTimes,
} from '../../common/model/call-stats.js';
import { invalidArgument, type RollcallError } from '../../common/model/errors.js';
import {
  ACTIVE_REPORT_ROWS_MAX,
  CALLS_INSTANCE_MINUTES,
  CALLS_MINUTES,
  CALLS_ROWS_MAX,
} from '../../common/model/limits.js';
import { validateName } from '../../common/model/path.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { fromSplitTrafficMessage } from '../../common/rpc/proto-conversions.js';
import type { MemberApi } from '../../server/member/member-api.js';
import { fanOutToMembers, type RequestContext } from './member-fanout.js';

const MINUTES_DEFAULT = CALLS_INSTANCE_MINUTES;
/** Maximum time to wait for the other members. A healthy member responds within milliseconds. */
const FAN_OUT_MS_MAX = 1_500;

export async function getCallStats(
  { service: name, minutes: requestedMinutes, localOnly, trendsUntil }: wire.TrafficRequest,
  { service }: { readonly service: MemberApi },
  { principal, timeoutMs }: RequestContext,
): Promise<Outgoing<wire.TrafficResponse> | RollcallError> {
  const validationError = name === '' ? undefined : validateName(name);
  if (validationError !== undefined) return invalidArgument(`service: ${validationError}`);
  const minutes = requestedMinutes || MINUTES_DEFAULT;
  if (minutes > CALLS_MINUTES) return invalidArgument(`minutes must be at most ${CALLS_MINUTES}`);
  if (trendsUntil > 0 && name !== '')
    return invalidArgument('trends cover all services: omit either service or trendsUntil');
  const page = service.traffic({ service: name, minutes, trendsUntil }, principal);
  const since = page.incompleteUntil;
  const incompleteSelf = since > 0 ? [{ member: service.status().self.name, since }] : [];
  if (localOnly) return { ...toTrafficResponse(page, []), incompleteMembers: incompleteSelf };
  const fanOutRequest = {
    name: 'Traffic',
    request: { service: name, minutes, trendsUntil, localOnly: true },
  } as const;
  const { responses, unreachableMembers } = await fanOutToMembers(service, fanOutRequest, {
    principal,
    timeoutMs: getFanOutTimeoutMs(timeoutMs),
  });
  const sum = mergeCallPages([page, ...responses.map(fromTrafficResponse)]);
  return {
    ...toTrafficResponse(sum, unreachableMembers),
    incompleteMembers: [
      ...incompleteSelf,
      ...responses.flatMap(({ incompleteMembers }) => incompleteMembers),
    ],
  };
}

export async function countActiveRequests(
  { instances, localOnly }: wire.ActiveRequestsRequest,
  { service }: { readonly service: MemberApi },
  { principal, timeoutMs }: RequestContext,
): Promise<Outgoing<wire.ActiveRequestsResponse> | RollcallError> {
  if (instances.length > ACTIVE_REPORT_ROWS_MAX)
    return invalidArgument(`instances must have at most ${ACTIVE_REPORT_ROWS_MAX} entries`);
  const own = service.countActiveRequests(instances, principal);
  if (localOnly) return own;
  const { responses, unreachableMembers } = await fanOutToMembers(
    service,
    { name: 'ActiveRequests', request: { instances, localOnly: true } },
    { principal, timeoutMs: getFanOutTimeoutMs(timeoutMs) },
  );
  const parts = [own, ...responses];
  const isPartial = unreachableMembers.length > 0 || parts.some((part) => part.isPartial);
  return { ...sumActiveRequests(parts), isPartial };
}

function getFanOutTimeoutMs(clientTimeoutMs: number): number {
  return Math.min(FAN_OUT_MS_MAX, clientTimeoutMs / 2 || FAN_OUT_MS_MAX);
}

function fromTrafficResponse(response: wire.TrafficResponse): CallStatsResponse {
  const { services, instances, minutes, trends, split, deniedReports } = response;
  return {
    trends,
    split,
    deniedReports,
    reports: response.reports.map(fromSplitTrafficMessage),
    services: services.map(fromTrafficRow),
    instances: instances.map(fromTrafficRow),
    minutes: minutes.map(fromTrafficRow),
  };
}

function fromTrafficRow(row: wire.TrafficRow): CallStatsRow {
  const { name, time, callers, times, firstReportTime, lastReportTime } = row;
  return {
    name,
    time,
    callers,
    times: times ?? NO_CALLS,
    reportSpan: { firstReportTime, lastReportTime },
  };
}

/**
 * Merges the statistics of several members. Each caller reports to only one member, so the counts
 * can be summed.
 */
export function mergeCallPages(pages: readonly CallStatsResponse[]): CallStatsResponse {
  const mergeBusiestRows = (rows: readonly CallStatsRow[]) =>
    mergeRows(rows)
      .sort((a, b) => b.times.volume - a.times.volume)
      .slice(0, CALLS_ROWS_MAX);
  return {
    services: mergeBusiestRows(pages.flatMap(({ services }) => services)),
    instances: mergeBusiestRows(pages.flatMap(({ instances }) => instances)),
    minutes: mergeRows(pages.flatMap(({ minutes }) => minutes)).sort((a, b) => a.time - b.time),
    trends: mergeTrends(pages.flatMap(({ trends }) => trends)),
    ...mergeSplitStats(pages),
  };
}

function mergeTrends(trends: readonly CallTrend[]): CallTrend[] {
  const sums = new Map<string, CallTrend>();
  for (const { name, requests, failures } of trends) {
    const sum = sums.get(name);
    sums.set(name, {
      name,
      requests: requests.map((count, i) => count + (sum?.requests[i] ?? 0)),
      failures: failures.map((count, i) => count + (sum?.failures[i] ?? 0)),
    });
  }
  return listBusiestTrends(sums.values());
}

/**
 * Merges the members' call statistics for a traffic split (canary). Responses from members that see
 * a different split than the first response are ignored.
 */
function mergeSplitStats(
  pages: readonly CallStatsResponse[],
): Pick<CallStatsResponse, 'split' | 'reports' | 'deniedReports'> {
  const split = pages[0]?.split ?? '';
  const pagesWithSameSplit = pages.filter((page) => page.split === split);
  const deniedReports = pagesWithSameSplit.reduce((sum, page) => sum + page.deniedReports, 0);
  const reports = mergeSplitReports(pagesWithSameSplit.flatMap((page) => page.reports));
  return { split, reports, deniedReports };
}

interface MergedRow extends CallStatsRow {
  readonly times: CallTimes;
}

function mergeRows(rows: readonly CallStatsRow[]): MergedRow[] {
  const sums = new Map<string, MergedRow>();
  for (const { name, time, callers, times, reportSpan } of rows) {
    const key = `${time} ${name}`;
    const existingRow = sums.get(key);
    const sum = existingRow?.times ?? new CallTimes();
    sum.merge(times);
    sums.set(key, {
      name,
      time,
      callers: callers + (existingRow?.callers ?? 0),
      times: sum,
      reportSpan: reportSpan && mergeReportSpans(reportSpan, existingRow?.reportSpan),
    });
  }
  return [...sums.values()];
}

function toTrafficResponse(
  { services, instances, minutes, trends, split, reports, deniedReports }: CallStatsResponse,
  unreachableMembers: readonly string[],
): Outgoing<wire.TrafficResponse> {
  return {
    services: services.map(toTrafficRow),
    instances: instances.map(toTrafficRow),
    minutes: minutes.map(toTrafficRow),
    trends,
    unreachableMembers,
    split,
    deniedReports,
    reports: reports.map(({ identityHash, old, new: newSide }) => ({
      identityHash,
      oldVersion: old.times,
      newVersion: newSide.times,
    })),
  };
}

function toTrafficRow({
  name,
  time,
  callers,
  times: row,
  reportSpan,
}: CallStatsRow): Outgoing<wire.TrafficRow> {
  const times = new CallTimes();
  times.merge(row);
  return { name, time, callers, ...reportSpan, ...summarizeCallTimes(times), times: times.row };
}
