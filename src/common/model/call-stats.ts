/**
 * Call statistics: the reports that callers send about their calls, and the aggregated results that
 * a member returns to queries.
 */
import { CallTimes, type CallTimesRow } from '../lib/latency-histogram.js';
import { CALL_REPORT_MS, CALLS_ROWS_MAX } from './limits.js';

export interface ServiceReport {
  readonly service: string;
  readonly instances: readonly {
    /** The instance id. Empty for the aggregate of several instances. */
    readonly id: string;
    readonly times?: CallTimesRow | undefined;
    /** True if the instance runs the new version of a traffic split. */
    readonly isNew?: boolean;
  }[];
  /**
   * The seed and weight of the traffic split in effect during these calls, as in "x7f3/5". Absent
   * if the service had no split.
   */
  readonly split?: string;
}

/** A number of completed requests, and the failures among them. */
export interface CallCounts {
  readonly requests: number;
  readonly failures: number;
}

/** The results of the requests to one version of a service. */
export interface CallResults extends CallCounts {
  /** Responses with a 4xx status or its gRPC equivalent. They are not among the failures. */
  readonly clientErrors: number;
  /** The latency histogram of these requests, and the number of those that are untimed. */
  readonly times: CallTimesRow;
}

/**
 * Merges latency histograms and derives the request, failure and client error counts from the sum.
 */
export function sumCallResults(...rows: readonly CallTimesRow[]): CallResults {
  const sum = new CallTimes();
  for (const row of rows) sum.merge(row);
  const { allCalls, allFailures, clientErrors } = sum;
  return { requests: allCalls, failures: allFailures, clientErrors, times: sum.row };
}

/** Returns the figures that are displayed for a set of calls. Untimed calls have no latency. */
export function summarizeCallTimes(times: CallTimes) {
  const isTimed = times.count > 0;
  return {
    requests: times.allCalls,
    failures: times.allFailures,
    medianMs: isTimed ? times.quantileMs(0.5) : undefined,
    p99Ms: isTimed ? times.quantileMs(0.99) : undefined,
    maxMs: isTimed ? times.maxUs / 1_000 : undefined,
  };
}

/** Call results for the old and new version of a traffic split, as reported by one identity. */
export interface VersionCallResults {
  readonly old: CallResults;
  readonly new: CallResults;
}

/** Call statistics for both versions of a traffic split, as reported by one client identity. */
export interface SplitReport extends VersionCallResults {
  /**
   * Opaque id of the reporting identity. It is only useful for telling whether two reports have the
   * same sender.
   */
  readonly identityHash: number;
}

/** Sums the reports of each identity, whose connections may report to several members. */
export function mergeSplitReports(reports: readonly SplitReport[]): SplitReport[] {
  return [...Map.groupBy(reports, ({ identityHash }) => identityHash)].map(
    ([identityHash, parts]) => ({
      identityHash,
      old: sumCallResults(...parts.map((part) => part.old.times)),
      new: sumCallResults(...parts.map((part) => part.new.times)),
    }),
  );
}

export interface CallStatsQuery {
  /** The service to query. Empty selects all services. */
  readonly service: string;
  /** Length of the query window in minutes, including the current minute. */
  readonly minutes: number;
  /**
   * If set, the response has only trends, for the complete minutes before this time in Unix
   * milliseconds.
   */
  readonly trendsUntil?: number;
}

/** The calls to one service in each minute, oldest first. */
export interface CallTrend {
  readonly name: string;
  readonly requests: readonly number[];
  readonly failures: readonly number[];
}

/** Returns the trends with the most requests, busiest first. */
export function listBusiestTrends(trends: Iterable<CallTrend>): CallTrend[] {
  return [...trends]
    .map((trend) => ({ trend, total: trend.requests.reduce((sum, count) => sum + count, 0) }))
    .sort((a, b) => b.total - a.total)
    .slice(0, CALLS_ROWS_MAX)
    .map(({ trend }) => trend);
}

/** When the first and the last of some reports arrived, in milliseconds. Both are 0 if unknown. */
export interface ReportSpan {
  readonly firstReportTime: number;
  readonly lastReportTime: number;
}

export function mergeReportSpans(a: ReportSpan, b: ReportSpan = a): ReportSpan {
  return {
    firstReportTime: Math.min(a.firstReportTime, b.firstReportTime),
    lastReportTime: Math.max(a.lastReportTime, b.lastReportTime),
  };
}

const MINUTE_MS = 60_000;

/**
 * Returns the time that the reports of this minute and the previous one cover, which turns their
 * counts into rates. A report covers the interval before it. Once reports stop, the rates decay.
 */
export function getRateWindowMs(
  { firstReportTime, lastReportTime }: ReportSpan,
  now: number,
): number {
  const end = now - lastReportTime < CALL_REPORT_MS ? lastReportTime : now;
  return Math.min(end - firstReportTime + CALL_REPORT_MS, MINUTE_MS + (now % MINUTE_MS));
}

export interface CallStatsRow {
  /**
   * The service name or instance id. Empty for an aggregate of several instances, and for a
   * per-minute row.
   */
  readonly name: string;
  /** Start of the minute in Unix milliseconds, or 0 if this is not a per-minute row. */
  readonly time: number;
  /** The highest number of callers that reported in any single minute. */
  readonly callers: number;
  readonly times: CallTimesRow;
  /** Only the row of a service has it. */
  readonly reportSpan?: ReportSpan | undefined;
}

export interface CallStatsResponse {
  readonly services: readonly CallStatsRow[];
  readonly instances: readonly CallStatsRow[];
  /** Per-minute statistics, oldest first. */
  readonly minutes: readonly CallStatsRow[];
  readonly trends: readonly CallTrend[];
  /**
   * The seed and weight of the queried service's current traffic split, to which `reports` belong.
   * Empty if the service has no split.
   */
  readonly split: string;
  readonly reports: readonly SplitReport[];
  /**
   * Number of reports for the current split that were ignored because their senders lack the
   * `report` permission.
   */
  readonly deniedReports: number;
}

/** The call statistics of one member. */
export interface MemberCallStats extends CallStatsResponse {
  /**
   * The time since which the member's statistics are complete, in Unix milliseconds. It is 0 if
   * they cover the whole query window.
   */
  readonly incompleteUntil: number;
}
