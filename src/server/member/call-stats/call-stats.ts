/**
 * Call statistics that clients have reported to this member, per service and minute, and for recent
 * minutes also per instance. They are kept only in memory and do not include reports sent to other
 * members. Invariant: a report is added to its service exactly once or not at all. Nothing is
 * stored for services that are not in the catalog, or for which the reporter lacks the `report`
 * permission.
 */

import {
  findAuthenticatedIdentity,
  UsageCounter,
  withinFairShare,
} from '../../../common/admission/fair-share.js';
import type { CallWindow } from '../../../common/catalog/service-health.js';
import { instancePath, servicePath } from '../../../common/codec/instance.js';
import type { Clock } from '../../../common/lib/environment.js';
import {
  CallTimes,
  type CallTimesRow,
  validateCallTimes,
} from '../../../common/lib/latency-histogram.js';
import { hash32 } from '../../../common/lib/murmur3.js';
import { RateLimiter } from '../../../common/lib/rate-limiter.js';
import { ANONYMOUS_IDENTITY } from '../../../common/model/access.js';
import {
  type CallStatsQuery,
  type CallStatsResponse,
  type CallStatsRow,
  type CallTrend,
  listBusiestTrends,
  type MemberCallStats,
  mergeReportSpans,
  type ReportSpan,
  type ServiceReport,
  sumCallResults,
} from '../../../common/model/call-stats.js';
import {
  CALL_REPORT_MS,
  CALL_REPORT_ROWS_MAX,
  CALLS_INSTANCE_MINUTES,
  CALLS_MINUTES,
  CALLS_ROWS_MAX,
  EARLY_CALL_REPORT_BURST,
} from '../../../common/model/limits.js';
import { MAX_MEMORY_BUDGETS } from '../../../common/model/memory-budgets.js';
import {
  extractNamespaceRoot,
  qualifyName,
  resolveNamespaceRoot,
  toClientName,
} from '../../../common/model/namespace.js';
import { ROOT, validateName } from '../../../common/model/path.js';
import { getStageKey } from '../../../common/model/split.js';
import type { CallerRate } from '../../../common/model/subscribers.js';
import type { State } from '../../state/state-machine.js';
import { CALLS_MINUTE_SHARE, CALLS_PER_REPORT_MAX, SPLIT_REPORTERS_MAX } from '../limits.js';
import type { AttachOptions } from '../member-api.js';
import type { ReadAuthorizer } from '../read-authorizer.js';
import { CallerRates } from './caller-rates.js';

const MINUTE_MS = 60_000;
/**
 * Placeholder instance ID for the combined statistics of instances that are not tracked
 * individually.
 */
const OTHER_INSTANCES_ID = '';

/**
 * Measured memory overhead of the statistics entry for one instance, excluding its name
 * and histogram buckets.
 */
const CELL_BYTES = 320;
/** The entry of a service also has a map of instances, which takes memory even when it is empty. */
const SERVICE_BYTES = CELL_BYTES + 320;
/** Measured memory overhead of each latency histogram bucket. */
const BUCKET_BYTES = 12;

/** The client that sends a call report. */
interface ReportingClient {
  readonly identities: readonly string[];
  readonly quotaKey: string;
  readonly root: string;
}

const EMPTY_PAGE: CallStatsResponse = {
  services: [],
  instances: [],
  minutes: [],
  trends: [],
  split: '',
  reports: [],
  deniedReports: 0,
};

interface ServiceStats {
  readonly times: CallTimes;
  /** Call statistics per instance ID. */
  readonly instances: Map<string, CallTimes>;
  callers: number;
  reportSpan?: ReportSpan;
}

interface CallStatsDeps {
  readonly state: State;
  readonly authorizer: Pick<ReadAuthorizer, 'checkAccess'>;
  readonly clock: Clock;
}

export class CallStatsStore {
  readonly #deps: CallStatsDeps;
  /**
   * Offset from the monotonic clock to wall-clock minute boundaries, so that all members use the
   * same minutes.
   */
  readonly #offsetMs: number;
  /** Per-minute buckets, oldest first. */
  readonly #minutes: MinuteBucket[] = [];
  /**
   * Cumulative statistics for metrics, by full service name. They reset when the member restarts or
   * the service has had no reports for an hour.
   */
  readonly #totals = new Map<string, CallTimes>();
  readonly #splitStats: SplitCallStats;
  /** The time since which no statistics were lost, in Unix milliseconds. */
  #completeSince: number;
  /** Number of reports received, and number of those that were rejected in whole or in part. */
  readonly reportCounts = { received: 0, refused: 0 };
  /** Its times include `#offsetMs`, so that its minutes are the same on all members. */
  readonly #callerRates = new CallerRates();
  readonly #bytesMax: number;

  constructor(deps: CallStatsDeps, bytesMax = MAX_MEMORY_BUDGETS.callStats) {
    this.#bytesMax = bytesMax;
    this.#deps = deps;
    const { clock, state } = deps;
    this.#splitStats = new SplitCallStats(state);
    this.#completeSince = clock.wallMs();
    this.#offsetMs = (clock.wallMs() % MINUTE_MS) - (clock.nowMs() % MINUTE_MS);
  }

  recordReport(
    reporter: ReportLimiter,
    client: ReportingClient,
    services: readonly ServiceReport[],
    callerName = '',
  ): void {
    const nowMs = this.#deps.clock.nowMs();
    this.reportCounts.received++;
    if (!isValidReport(services) || !reporter.mayReport(nowMs, services)) {
      this.reportCounts.refused++;
      return;
    }
    const minute = this.#getMinuteBucket(nowMs);
    let isFullyAccepted = true;
    for (const report of services) {
      const qualifiedName = qualifyName(client.root, report.service);
      const isAdded =
        this.#authorize(client, qualifiedName, report) &&
        this.#add(minute, client, qualifiedName, report.instances);
      if (!isAdded || !this.#splitStats.add(qualifiedName, client, report)) isFullyAccepted = false;
      if (isAdded && client.root === ROOT)
        this.#callerRates.add(callerName, report, nowMs + this.#offsetMs);
      if (isAdded && reporter.isFirstReportInMinute(minute.number, qualifiedName))
        minute.services.get(qualifiedName)!.callers++;
    }
    if (!isFullyAccepted) this.reportCounts.refused++;
    this.#evictOldest();
  }

  /** Covers only the default namespace, like the list of subscribers. */
  listCallerRates(request: { service: string; limit: number }): CallerRate[] {
    return this.#callerRates.list(request, this.#deps.clock.nowMs() + this.#offsetMs);
  }

  read(
    query: CallStatsQuery,
    principal: Pick<AttachOptions, 'identities' | 'namespace'>,
  ): MemberCallStats {
    const end = query.trendsUntil || this.#deps.clock.wallMs() + MINUTE_MS;
    const start = end - (end % MINUTE_MS) - query.minutes * MINUTE_MS;
    const incompleteUntil = this.#completeSince > start ? this.#completeSince : 0;
    return { ...this.#readPage(query, start, principal), incompleteUntil };
  }

  #readPage(
    { service, minutes: minuteCount, trendsUntil }: CallStatsQuery,
    start: number,
    principal: Pick<AttachOptions, 'identities' | 'namespace'>,
  ): CallStatsResponse {
    const { authorizer, clock } = this.#deps;
    const currentMinute = this.#minuteNumberAt(clock.nowMs());
    const minutes = this.#minutes.filter(({ number }) => number > currentMinute - minuteCount);
    const root = resolveNamespaceRoot(principal);
    if (service === '') {
      const isVisible = (qualifiedName: string): boolean =>
        extractNamespaceRoot(qualifiedName) === root &&
        authorizer.checkAccess(principal.identities, 'read', servicePath(qualifiedName)) ===
          undefined;
      if (trendsUntil)
        return { ...EMPTY_PAGE, trends: this.#listTrends(start, minuteCount, isVisible) };
      return { ...EMPTY_PAGE, services: listBusiest(aggregateByService(minutes), isVisible) };
    }
    const qualifiedName = qualifyName(root, service);
    if (
      authorizer.checkAccess(principal.identities, 'read', servicePath(qualifiedName)) !== undefined
    )
      return EMPTY_PAGE;
    const split = this.#splitStats.getStats(qualifiedName);
    const serviceMinutes = minutes.flatMap(({ number, services }) => {
      const stats = services.get(qualifiedName);
      return stats === undefined ? [] : [{ number, ...stats }];
    });
    if (serviceMinutes.length === 0) return { ...EMPTY_PAGE, ...split };
    const sum = new StatsAggregate();
    const instances = new Map<string, StatsAggregate>();
    for (const stats of serviceMinutes) {
      sum.add(stats);
      for (const [id, times] of stats.instances)
        getOrCreateAggregate(instances, id).add({ times, callers: 0 });
    }
    return {
      ...split,
      trends: [],
      services: [toStatsRow(service, sum)],
      instances: listBusiest(instances, () => true),
      minutes: serviceMinutes.map(({ number, times, callers }) => {
        const time = this.#minuteStartTime(number);
        return { name: '', time, callers, times: times.row };
      }),
    };
  }

  /** Returns the results under the current split of a service, given its full name. */
  getSplitStats(service: string): Pick<CallStatsResponse, 'split' | 'reports'> {
    return this.#splitStats.getStats(service);
  }

  #listTrends(start: number, length: number, isVisible: (name: string) => boolean): CallTrend[] {
    const trends = new Map<string, { requests: number[]; failures: number[] }>();
    const zeros = () => new Array<number>(length).fill(0);
    for (const { number, services } of this.#minutes) {
      const index = (this.#minuteStartTime(number) - start) / MINUTE_MS;
      if (index < 0 || index >= length) continue;
      for (const [name, { times }] of services) {
        const trend = trends.get(name) ?? { requests: zeros(), failures: zeros() };
        trend.requests[index] = times.allCalls;
        trend.failures[index] = times.allFailures;
        trends.set(name, trend);
      }
    }
    const visibleTrends = [...trends].filter(([name]) => isVisible(name));
    return listBusiestTrends(
      visibleTrends.map(([name, trend]) => ({ name: toClientName(name), ...trend })),
    );
  }

  /**
   * The calls to a service, by its full name, in this minute and the previous one. They determine
   * its health, so untimed calls are left out, and connects are included.
   */
  recent(service: string): CallWindow {
    const nowMs = this.#deps.clock.nowMs();
    let [requests, failures] = [0, 0];
    for (const { services } of this.#recentMinutes()) {
      const times = services.get(service)?.times;
      if (times === undefined) continue;
      requests += times.count + times.connects;
      failures += times.failures + times.failedConnects;
    }
    const windowMs = nowMs + this.#offsetMs - (this.#minuteNumberAt(nowMs) - 1) * MINUTE_MS;
    return { requests, failures, windowMs };
  }

  /**
   * Returns the namespace-qualified names of the services with reported calls in this minute or the
   * previous one.
   */
  recentServices(): readonly string[] {
    return [...new Set(this.#recentMinutes().flatMap(({ services }) => [...services.keys()]))];
  }

  #recentMinutes(): readonly MinuteBucket[] {
    const currentMinute = this.#minuteNumberAt(this.#deps.clock.nowMs());
    return this.#minutes.slice(-2).filter(({ number }) => number >= currentMinute - 1);
  }

  /** Cumulative statistics since this member started counting, by full service name. */
  get totals(): ReadonlyMap<string, CallTimes> {
    return this.#totals;
  }

  /** Approximate memory use in bytes. */
  get bytes(): number {
    return this.#minutes.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /**
   * Returns whether the client may report call results for this service. If the service has a
   * traffic split, denials are counted so that `rollout show` can show them.
   */
  #authorize(
    { identities }: ReportingClient,
    qualifiedName: string,
    report: ServiceReport,
  ): boolean {
    const path = servicePath(qualifiedName);
    const isKnown =
      this.#totals.has(qualifiedName) || this.#deps.state.tree.stat(path) !== undefined;
    if (!isKnown) return false;
    if (this.#deps.authorizer.checkAccess(identities, 'report', path) === undefined) return true;
    this.#splitStats.countDenied(qualifiedName, report);
    return false;
  }

  #add(
    minute: MinuteBucket,
    { quotaKey }: ReportingClient,
    qualifiedName: string,
    instances: ServiceReport['instances'],
  ): boolean {
    const service = minute.getOrCreateService(qualifiedName, quotaKey);
    if (service === undefined) return false;
    const now = Math.floor(this.#deps.clock.wallMs());
    service.reportSpan = mergeReportSpans(
      { firstReportTime: now, lastReportTime: now },
      service.reportSpan,
    );
    const total = this.#totals.getOrInsertComputed(qualifiedName, () => new CallTimes());
    for (const { id, times } of instances) {
      total.merge(times!);
      minute.merge(service.times, times!, quotaKey);
      const statsId = this.#isKnownInstance(service, qualifiedName, id) ? id : OTHER_INSTANCES_ID;
      minute.merge(minute.getOrCreateInstance(service, statsId, quotaKey), times!, quotaKey);
    }
    return true;
  }

  /**
   * Returns whether the instance is registered, or left so recently that its last calls are still
   * being reported.
   */
  #isKnownInstance({ instances }: ServiceStats, qualifiedName: string, id: string): boolean {
    if (id === OTHER_INSTANCES_ID || instances.has(id)) return true;
    const { tree } = this.#deps.state;
    return (
      tree.stat(instancePath(qualifiedName, id)) !== undefined ||
      tree.departures(qualifiedName, id).length > 0
    );
  }

  #minuteNumberAt(nowMs: number): number {
    return Math.floor((nowMs + this.#offsetMs) / MINUTE_MS);
  }

  #minuteStartTime(number: number): number {
    const { clock } = this.#deps;
    const agoMs = clock.nowMs() + this.#offsetMs - number * MINUTE_MS;
    return Math.round((clock.wallMs() - agoMs) / MINUTE_MS) * MINUTE_MS;
  }

  #getMinuteBucket(nowMs: number): MinuteBucket {
    const number = this.#minuteNumberAt(nowMs);
    const lastBucket = this.#minutes.at(-1);
    if (lastBucket?.number === number) return lastBucket;
    const minute = new MinuteBucket(number, this.#bytesMax * CALLS_MINUTE_SHARE);
    this.#minutes.push(minute);
    while (this.#minutes[0]!.number <= number - CALLS_MINUTES) this.#minutes.shift();
    for (const bucket of this.#minutes)
      if (bucket.number <= number - CALLS_INSTANCE_MINUTES) bucket.dropInstances();
    for (const qualifiedName of this.#totals.keys())
      if (!this.#minutes.some(({ services }) => services.has(qualifiedName))) {
        this.#totals.delete(qualifiedName);
        this.#splitStats.drop(qualifiedName);
      }
    this.#splitStats.prune();
    return minute;
  }

  /**
   * Enforces the memory limit by dropping the oldest per-instance data first, then the oldest
   * minutes. The current minute has its own limit.
   */
  #evictOldest(): void {
    let { bytes } = this;
    for (const minute of this.#minutes.slice(0, -1)) {
      if (bytes <= this.#bytesMax) return;
      bytes -= minute.dropInstances();
    }
    while (bytes > this.#bytesMax && this.#minutes.length > 1) {
      const oldest = this.#minutes.shift()!;
      bytes -= oldest.bytes;
      this.#completeSince = this.#minuteStartTime(oldest.number + 1);
    }
  }
}

/**
 * Per-connection state for call reports: rate limits, and the services already reported in this
 * minute.
 */
export class ReportLimiter {
  /**
   * Allows twice the normal report rate plus a small burst, because a closing client flushes its
   * remaining statistics.
   */
  readonly #regularLimiter = new RateLimiter(CALL_REPORT_MS / 2, 4);
  readonly #failureLimiter = new RateLimiter(CALL_REPORT_MS, EARLY_CALL_REPORT_BURST);
  #minute = 0;
  readonly #services = new Set<string>();

  mayReport(nowMs: number, services: readonly ServiceReport[]): boolean {
    return (
      this.#regularLimiter.tryAcquire(nowMs) ||
      (services.some(hasNewVersionFailures) && this.#failureLimiter.tryAcquire(nowMs))
    );
  }

  /** Returns whether this is the connection's first report for the service in the given minute. */
  isFirstReportInMinute(minute: number, service: string): boolean {
    if (minute !== this.#minute) this.#services.clear();
    this.#minute = minute;
    if (this.#services.has(service)) return false;
    this.#services.add(service);
    return true;
  }
}

class MinuteBucket {
  readonly number: number;
  readonly services = new Map<string, ServiceStats>();
  bytes = 0;
  /** Memory use in bytes, per quota key of the client that caused it. */
  readonly #bytesByQuotaKey = new UsageCounter();
  #hasInstances = false;
  readonly #bytesMax: number;

  constructor(number: number, bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.number = number;
  }

  /**
   * Returns the statistics of a service, creating them if needed. Returns undefined if the client
   * has used up its memory share.
   */
  getOrCreateService(qualifiedName: string, quotaKey: string): ServiceStats | undefined {
    const existing = this.services.get(qualifiedName);
    if (existing !== undefined || !this.#withinFairShare(quotaKey)) return existing;
    const service = { times: new CallTimes(), instances: new Map(), callers: 0 };
    this.services.set(qualifiedName, service);
    this.#accountBytes(SERVICE_BYTES + qualifiedName.length, quotaKey);
    return service;
  }

  /**
   * Returns the statistics of an instance, creating them if needed. If the client has used up its
   * memory share, returns the service's shared overflow entry.
   */
  getOrCreateInstance({ instances }: ServiceStats, id: string, quotaKey: string): CallTimes {
    const statsId = this.#withinFairShare(quotaKey) ? id : OTHER_INSTANCES_ID;
    const existing = instances.get(statsId);
    if (existing !== undefined) return existing;
    const times = new CallTimes();
    instances.set(statsId, times);
    this.#hasInstances = true;
    this.#accountBytes(CELL_BYTES + statsId.length, quotaKey);
    return times;
  }

  merge(times: CallTimes, row: CallTimesRow, quotaKey: string): void {
    const previousBucketCount = times.steps.length;
    times.merge(row);
    const addedBucketCount = times.steps.length - previousBucketCount;
    if (addedBucketCount > 0) this.#accountBytes(addedBucketCount * BUCKET_BYTES, quotaKey);
  }

  /** Drops the per-instance statistics and returns the number of bytes freed. */
  dropInstances(): number {
    if (!this.#hasInstances) return 0;
    this.#hasInstances = false;
    const previousBytes = this.bytes;
    this.bytes = 0;
    for (const [qualifiedName, { times, instances }] of this.services) {
      instances.clear();
      this.bytes += SERVICE_BYTES + qualifiedName.length + times.steps.length * BUCKET_BYTES;
    }
    return previousBytes - this.bytes;
  }

  #withinFairShare(quotaKey: string): boolean {
    const ownBytes = this.#bytesByQuotaKey.get(quotaKey);
    return withinFairShare(
      { limit: this.#bytesMax, used: this.bytes, usedByClient: ownBytes },
      () => false,
    );
  }

  #accountBytes(bytes: number, quotaKey: string): void {
    this.bytes += bytes;
    this.#bytesByQuotaKey.add(quotaKey, bytes);
  }
}

/** Call statistics summed over several minutes. */
class StatsAggregate {
  readonly times = new CallTimes();
  callers = 0;
  reportSpan: ReportSpan | undefined;

  add({ times, callers, reportSpan }: Omit<ServiceStats, 'instances'>): void {
    if (reportSpan !== undefined) this.reportSpan = mergeReportSpans(reportSpan, this.reportSpan);
    this.times.merge(times);
    this.callers = Math.max(this.callers, callers);
  }
}

function getOrCreateAggregate(sums: Map<string, StatsAggregate>, name: string): StatsAggregate {
  return sums.getOrInsertComputed(name, () => new StatsAggregate());
}

function aggregateByService(minutes: readonly MinuteBucket[]): ReadonlyMap<string, StatsAggregate> {
  const sums = new Map<string, StatsAggregate>();
  for (const { services } of minutes)
    for (const [qualifiedName, service] of services)
      getOrCreateAggregate(sums, qualifiedName).add(service);
  return sums;
}

function listBusiest(
  sums: ReadonlyMap<string, StatsAggregate>,
  isVisible: (name: string) => boolean,
): readonly CallStatsRow[] {
  return [...sums]
    .filter(([name]) => isVisible(name))
    .sort(([, a], [, b]) => b.times.volume - a.times.volume)
    .slice(0, CALLS_ROWS_MAX)
    .map(([name, sum]) => toStatsRow(toClientName(name), sum));
}

function toStatsRow(name: string, { times, callers, reportSpan }: StatsAggregate): CallStatsRow {
  return { name, time: 0, callers, times: times.row, ...(reportSpan && { reportSpan }) };
}

function hasNewVersionFailures({ instances }: ServiceReport): boolean {
  return instances.some(({ isNew, times }) => isNew && (times!.failures || times!.untimedFailures));
}

/**
 * Validates a report as a whole: if one service's data is invalid, the rest is not trusted either.
 */
function isValidReport(services: readonly ServiceReport[]): boolean {
  let rows = 0;
  for (const { service, instances } of services) {
    rows += Math.max(1, instances.length);
    if (rows > CALL_REPORT_ROWS_MAX || validateName(service) !== undefined) return false;
    for (const { id, times } of instances) {
      if (id !== '' && validateName(id) !== undefined) return false;
      if (times === undefined || validateCallTimes(times, CALLS_PER_REPORT_MAX) !== undefined)
        return false;
    }
  }
  return true;
}

interface SplitStatsEntry {
  readonly split: string;
  deniedReports: number;
  readonly reports: Map<number, { readonly old: CallTimes; readonly new: CallTimes }>;
}

/**
 * Call statistics for the old and new version of each service that has a traffic split, per
 * reporting client identity. Invariant: only calls made under the current split percentage are
 * counted, and nothing is stored for a service without a split.
 */
class SplitCallStats {
  readonly #state: State;
  /** Split statistics by full service name. */
  readonly #services = new Map<string, SplitStatsEntry>();

  constructor(state: State) {
    this.#state = state;
  }

  /**
   * Adds a client's call report to the statistics of the service's traffic split. Returns false if
   * the limit on reporting identities is reached. Extra identities are not merged into an overflow
   * row, because one could then be counted twice when the members' statistics are combined.
   */
  add(
    qualifiedName: string,
    client: ReportingClient,
    { split, instances }: ServiceReport,
  ): boolean {
    if (!split) return true;
    const entry = this.#getCurrentEntry(qualifiedName);
    if (entry?.split !== split) return true;
    const { reports } = entry;
    const reporterHash = hash32(this.#getReporterIdentity(client, qualifiedName));
    if (!reports.has(reporterHash) && reports.size >= SPLIT_REPORTERS_MAX) return false;
    const versionStats = reports.get(reporterHash) ?? {
      old: new CallTimes(),
      new: new CallTimes(),
    };
    for (const { isNew, times } of instances) versionStats[isNew ? 'new' : 'old'].merge(times!);
    reports.set(reporterHash, versionStats);
    return true;
  }

  /**
   * Returns the identity to which a client's call report is attributed in canary analysis. When
   * access rules are enforced, it is the credential that has the `report` permission, so one client
   * cannot pose as many by changing its address. Clients that have the permission only by IP
   * address or as `anonymous` share one identity.
   */
  #getReporterIdentity({ identities, quotaKey }: ReportingClient, qualifiedName: string): string {
    const { rbac } = this.#state.tree;
    if (rbac.mode !== 'enforce') return quotaKey;
    return (
      findAuthenticatedIdentity(rbac.grantees(identities, 'report', servicePath(qualifiedName))) ??
      ANONYMOUS_IDENTITY
    );
  }

  countDenied(qualifiedName: string, { split }: ServiceReport): void {
    const entry = split ? this.#getCurrentEntry(qualifiedName) : undefined;
    if (entry !== undefined && entry.split === split) entry.deniedReports++;
  }

  getStats(qualifiedName: string): Pick<CallStatsResponse, 'split' | 'reports' | 'deniedReports'> {
    const entry = this.#getCurrentEntry(qualifiedName);
    const { split, deniedReports } = entry ?? EMPTY_PAGE;
    return {
      split,
      deniedReports,
      reports: [...(entry?.reports ?? [])].map(([reporterHash, versionStats]) => ({
        identityHash: reporterHash,
        old: sumCallResults(versionStats.old),
        new: sumCallResults(versionStats.new),
      })),
    };
  }

  /**
   * Returns the entry for the service's current traffic split, or undefined if the service is not
   * split.
   */
  #getCurrentEntry(qualifiedName: string): SplitStatsEntry | undefined {
    const { split } = this.#state.tree.settings(qualifiedName).release;
    if (split === undefined) {
      this.#services.delete(qualifiedName);
      return undefined;
    }
    const stage = getStageKey(split);
    const existing = this.#services.get(qualifiedName);
    if (existing?.split === stage) return existing;
    const entry = { split: stage, deniedReports: 0, reports: new Map() };
    this.#services.set(qualifiedName, entry);
    return entry;
  }

  /** Drops the statistics of services that no longer have a traffic split. */
  prune(): void {
    for (const qualifiedName of this.#services.keys()) this.#getCurrentEntry(qualifiedName);
  }

  drop(qualifiedName: string): void {
    this.#services.delete(qualifiedName);
  }
}
