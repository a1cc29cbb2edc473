/**
 * Collects this client's per-instance call statistics and reports them to a member every ten
 * seconds, or sooner if the new version of a split fails. Invariant: each call is reported at most
 * once. A report that was handed to a stream is never resent, and statistics that could not be sent
 * wait for the next report.
 */

import type { CallReport } from '../../common/gen/index.js';
import type { Time } from '../../common/lib/environment.js';
import { CallTimes, NO_CALLS } from '../../common/lib/latency-histogram.js';
import { RateLimiter } from '../../common/lib/rate-limiter.js';
import type { ServiceReport } from '../../common/model/call-stats.js';
import { UNREPORTED_INSTANCES_MAX } from '../../common/model/client-limits.js';
import {
  CALL_REPORT_BYTES_MAX,
  CALL_REPORT_MS,
  CALL_REPORT_ROWS_MAX,
  EARLY_CALL_REPORT_BURST,
} from '../../common/model/limits.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { DeadlineTimer } from '../core/timers.js';
import { EARLY_CALL_REPORT_MS } from '../limits.js';

/**
 * Maximum number of forwarded calls to one service between two reports. A member rejects a whole
 * report with an implausible count, so one program could otherwise void the calls of all others.
 */
const FORWARDED_CALLS_MAX = 10_000_000;

type Report = Outgoing<CallReport>;

export interface CallStatsEntry {
  readonly service: string;
  /**
   * The seed and weight of the traffic split under which the calls were made, or empty if there was
   * none.
   */
  readonly split: string;
  /** True if the calls went to the new version of a traffic split. */
  readonly isNew: boolean;
  /** Instance ID, or empty if the entry aggregates several instances. */
  readonly id: string;
  /** The histogram, which the load balancer keeps updating until it is reported. */
  readonly times: CallTimes;
}

export interface CallStatsReporterDeps {
  readonly time: Time;
  /**
   * Sends a report if a stream can take it now, calling `buildReport` only in that case. Returns
   * whether it was sent.
   */
  sendReport(buildReport: () => Report): boolean;
}

export class CallStatsReporter {
  readonly #deps: CallStatsReporterDeps;
  readonly #timer: DeadlineTimer;
  /** Per-instance call statistics that have not been reported yet. */
  #pending: readonly CallStatsEntry[] = [];
  #newEntries: CallStatsEntry[] = [];
  /** The entries among `#newEntries` that `forward` has added, so that it can merge into them. */
  readonly #forwardedEntries = new Map<string, CallTimes>();
  /** The number of calls in `#forwardedEntries`, by service. */
  readonly #forwardedCalls = new Map<string, number>();
  readonly #earlyReportLimiter = new RateLimiter(CALL_REPORT_MS, EARLY_CALL_REPORT_BURST);
  #isEarlyReportScheduled = false;

  constructor(deps: CallStatsReporterDeps) {
    this.#deps = deps;
    this.#timer = new DeadlineTimer(deps.time, () => this.#onTimer());
  }

  /**
   * Registers an instance's statistics for the next report. Called once per instance and reporting
   * period, just before its first call is recorded.
   */
  track(entry: CallStatsEntry): void {
    if (this.#newEntries.length === 0) this.#timer.fireBy(this.#deps.time.nowMs() + CALL_REPORT_MS);
    this.#newEntries.push(entry);
  }

  /**
   * Adds the untimed calls of another program to the next report. Returns false, and may have added
   * only some of them, if too much is waiting to be reported.
   */
  forward({ service, split = '', instances }: ServiceReport): boolean {
    for (const { id, isNew = false, times = NO_CALLS } of instances) {
      const key = `${service} ${split} ${isNew} ${id}`;
      const calls = (this.#forwardedCalls.get(service) ?? 0) + (times.untimedCalls ?? 0);
      if (calls > FORWARDED_CALLS_MAX) return false;
      let sum = this.#forwardedEntries.get(key);
      if (sum === undefined) {
        if (this.#forwardedEntries.size >= UNREPORTED_INSTANCES_MAX) return false;
        sum = new CallTimes();
        this.#forwardedEntries.set(key, sum);
        this.track({ service, split, isNew, id, times: sum });
      }
      sum.merge(times);
      this.#forwardedCalls.set(service, calls);
      if (isNew && times.untimedFailures) this.reportSoon();
    }
    return true;
  }

  /**
   * Schedules an early report, subject to a rate limit. Called when the new version of a split
   * fails a call.
   */
  reportSoon(): void {
    const nowMs = this.#deps.time.nowMs();
    if (this.#isEarlyReportScheduled || !this.#earlyReportLimiter.tryAcquire(nowMs)) return;
    this.#isEarlyReportScheduled = true;
    this.#timer.fireBy(nowMs + EARLY_CALL_REPORT_MS);
  }

  /** Stops the timer and sends any remaining statistics if a stream is available. */
  close(): void {
    this.#timer.stop();
    this.#flush();
  }

  #onTimer(): void {
    this.#isEarlyReportScheduled = false;
    this.#flush();
    if (this.#pending.length > UNREPORTED_INSTANCES_MAX)
      this.#pending = aggregateByService(this.#pending);
    if (this.#pending.length > 0) this.#timer.fireBy(this.#deps.time.nowMs() + CALL_REPORT_MS);
  }

  #flush(): void {
    this.#pending = [...this.#pending, ...this.#newEntries];
    this.#newEntries = [];
    this.#forwardedEntries.clear();
    this.#forwardedCalls.clear();
    if (this.#pending.length === 0) return;
    this.#deps.sendReport(() => {
      const { report, remaining: remainingEntries } = assembleReport(this.#pending);
      this.#pending = remainingEntries;
      return report;
    });
  }
}

/**
 * If the statistics do not all fit in one report, per-instance rows may use this fraction of it.
 * The rest is reserved for per-service totals.
 */
const INSTANCE_ROWS_FRACTION = 3 / 4;

/**
 * Builds a report and clears the histograms that it includes. `remaining` holds the entries that
 * did not fit.
 */
function assembleReport(entries: readonly CallStatsEntry[]): {
  report: Report;
  remaining: readonly CallStatsEntry[];
} {
  const sortedEntries = sortByCallCount(entries);
  const fullReport = new ReportBuilder();
  if (sortedEntries.every((entry) => fullReport.tryAdd(entry, 1))) {
    const report = fullReport.build();
    for (const { times } of entries) times.clear();
    return { report, remaining: [] };
  }
  const builder = new ReportBuilder();
  const overflowEntries = sortedEntries.filter(
    (entry) => !builder.tryAdd(entry, INSTANCE_ROWS_FRACTION),
  );
  const reportedEntries = new Set(sortedEntries);
  for (const entry of overflowEntries) reportedEntries.delete(entry);
  const remainingEntries = sortByCallCount(aggregateByService(overflowEntries)).filter(
    (entry) => !builder.tryAdd(entry, 1),
  );
  const report = builder.build();
  for (const { times } of reportedEntries) times.clear();
  return { report, remaining: remainingEntries };
}

function sortByCallCount(entries: readonly CallStatsEntry[]): CallStatsEntry[] {
  return [...entries].sort((a, b) => b.times.volume - a.times.volume);
}

/**
 * Returns the grouping key of an entry. Each combination of service and split appears once in a
 * report.
 */
function getGroupKey({ service, split }: CallStatsEntry): string {
  return `${service} ${split}`;
}

/** Merges entries into per-service totals and clears the source histograms. */
function aggregateByService(entries: readonly CallStatsEntry[]): readonly CallStatsEntry[] {
  const sums = new Map<string, CallStatsEntry>();
  for (const entry of entries) {
    const versionKey = `${getGroupKey(entry)} ${entry.isNew}`;
    const sum = sums.get(versionKey) ?? { ...entry, id: '', times: new CallTimes() };
    sum.times.merge(entry.times);
    entry.times.clear();
    sums.set(versionKey, sum);
  }
  return [...sums.values()];
}

/** Builds one report within the row and byte limits. */
class ReportBuilder {
  readonly #groups = new Map<string, CallStatsEntry[]>();
  #rows = 0;
  #bytes = 0;

  /**
   * Adds an entry, or returns false if the report would then exceed `fraction` of its size limits.
   */
  tryAdd(entry: CallStatsEntry, fraction: number): boolean {
    const { service, split } = entry;
    const group = getGroupKey(entry);
    const groupEntries = this.#groups.get(group);
    const groupHeaderBytes =
      groupEntries === undefined ? estimateStringBytes(service) + estimateStringBytes(split) : 0;
    const bytes = this.#bytes + estimateEntryBytes(entry) + groupHeaderBytes;
    const exceedsLimit =
      this.#rows >= CALL_REPORT_ROWS_MAX * fraction || bytes > CALL_REPORT_BYTES_MAX * fraction;
    if (exceedsLimit) return false;
    this.#rows++;
    this.#bytes = bytes;
    if (groupEntries === undefined) this.#groups.set(group, [entry]);
    else groupEntries.push(entry);
    return true;
  }

  build(): Report {
    const services = [...this.#groups.values()].map((entries) => {
      const { service, split } = entries[0]!;
      const instances = entries.map(({ id, isNew, times }) => ({ id, isNew, times: times.row }));
      return { service, split, instances };
    });
    return { services };
  }
}

/** Size of a protobuf field tag plus the length prefix of a message under 2 MB. */
const FIELD_HEADER_BYTES = 4;

function estimateStringBytes(text: string): number {
  return 2 * FIELD_HEADER_BYTES + Buffer.byteLength(text);
}

/** Returns an upper bound on the encoded size of an entry. */
function estimateEntryBytes({ id, times }: CallStatsEntry): number {
  const { failures, clientErrors, sumUs, maxUs, steps, untimedCalls, untimedFailures } = times;
  const numbers = [failures, clientErrors, sumUs, maxUs, ...steps];
  // Each of these fields also has a one-byte tag.
  if (untimedCalls > 0) numbers.push(0, untimedCalls, 0, untimedFailures);
  if (times.connects > 0) numbers.push(0, times.connects, 0, times.failedConnects);
  return numbers.reduce(
    (sum, value) => sum + getVarintBytes(value),
    estimateStringBytes(id) + 4 * FIELD_HEADER_BYTES,
  );
}

function getVarintBytes(value: number): number {
  return 1 + Math.floor(Math.log2(Math.max(1, value)) / 7);
}
