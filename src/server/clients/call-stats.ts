/**
 * Call statistics that clients have reported to this member, per service and minute, and for recent
 * minutes also per instance. They are kept only in memory and do not include reports sent to other
 * members. Invariant: a report is added to its service exactly once or not at all. Nothing is
 * stored for services that are not in the catalog, or for which the reporter lacks the `report`
 * permission.
 */

import { mayHaveMore, shownBy, Tally } from '../../admission/fair-share.js';
import type { CallWindow } from '../../catalog/service-health.js';
import { splitOf, stageOf } from '../../catalog/split.js';
import { instancePath, servicePath } from '../../codec/instance.js';
import type { Clock } from '../../lib/environment.js';
import { CallTimes, type CallTimesRow, callTimesProblem } from '../../lib/latency-histogram.js';
import { hash32 } from '../../lib/murmur3.js';
import { Ration } from '../../lib/rate-limiter.js';
import { ANYBODY } from '../../model/access.js';
import {
  type CallsFigures,
  type CallsPage,
  type CallsQuestion,
  faredOf,
  type ServiceReport,
} from '../../model/call-stats.js';
import {
  CALL_REPORT_MS,
  CALL_REPORT_ROWS_MAX,
  CALL_REPORTS_SOON_MAX,
  CALLS_BYTES_MAX,
  CALLS_INSTANCE_MINUTES,
  CALLS_MINUTE_BYTES_MAX,
  CALLS_MINUTES,
  CALLS_PER_REPORT_MAX,
  CALLS_ROWS_MAX,
  SPLIT_REPORTERS_MAX,
} from '../../model/limits.js';
import { fullName, rootAbove, rootFor, shownName } from '../../model/namespace.js';
import { nameProblem } from '../../model/path.js';
import type { State } from '../../state/state-machine.js';
import type { AttachOptions } from '../service.js';
import type { Gate } from './read-authorizer.js';

const MINUTE_MS = 60_000;
/**
 * Placeholder instance ID for the combined statistics of instances that are not tracked
 * individually.
 */
const OTHERS = '';

/**
 * Measured memory overhead of one statistics cell (excluding its name and histogram buckets), and
 * of each bucket.
 */
const CELL_BYTES = 250;
const STEP_BYTES = 12;

/** The client that sends a call report. */
interface Speaker {
  readonly identities: readonly string[];
  readonly holder: string;
  readonly root: string;
}

const NONE: CallsPage = {
  services: [],
  instances: [],
  minutes: [],
  split: '',
  reports: [],
  deniedReports: 0,
};

interface Service {
  readonly times: CallTimes;
  /** Call statistics per instance ID. */
  readonly instances: Map<string, CallTimes>;
  callers: number;
}

interface CallsPorts {
  readonly state: State;
  readonly gate: Pick<Gate, 'problem'>;
  readonly clock: Clock;
}

export class Calls {
  readonly #ports: CallsPorts;
  /**
   * Offset from the monotonic clock to wall-clock minute boundaries, so that all members use the
   * same minutes.
   */
  readonly #offsetMs: number;
  /** Per-minute buckets, oldest first. */
  readonly #minutes: Minute[] = [];
  /**
   * Cumulative statistics for metrics, by full service name. They reset when the member restarts or
   * the service has had no reports for an hour.
   */
  readonly #totals = new Map<string, CallTimes>();
  readonly #split: SplitCalls;
  /** Number of reports received, and number of those that were rejected in whole or in part. */
  readonly figures = { taken: 0, refused: 0 };

  constructor(ports: CallsPorts) {
    this.#ports = ports;
    const { clock, state } = ports;
    this.#split = new SplitCalls(state);
    this.#offsetMs = (clock.wallMs() % MINUTE_MS) - (clock.nowMs() % MINUTE_MS);
  }

  take(reporter: Reporter, speaker: Speaker, services: readonly ServiceReport[]): void {
    const nowMs = this.#ports.clock.nowMs();
    this.figures.taken++;
    if (!isSensible(services) || !reporter.mayReport(nowMs, services)) {
      this.figures.refused++;
      return;
    }
    const minute = this.#minuteAt(nowMs);
    let isWhole = true;
    for (const report of services) {
      const full = fullName(speaker.root, report.service);
      const isAdded =
        this.#authorize(speaker, full, report) &&
        this.#add(minute, speaker, full, report.instances);
      if (!isAdded || !this.#split.add(full, speaker, report)) isWhole = false;
      if (isAdded && reporter.isFirst(minute.number, full)) minute.services.get(full)!.callers++;
    }
    if (!isWhole) this.figures.refused++;
    this.#trim();
  }

  read(
    { service, minutes: wanted }: CallsQuestion,
    asker: Pick<AttachOptions, 'identities' | 'namespace'>,
  ): CallsPage {
    const { gate, clock } = this.#ports;
    const now = this.#numberAt(clock.nowMs());
    const minutes = this.#minutes.filter(({ number }) => number > now - wanted);
    const root = rootFor(asker);
    if (service === '') {
      const isShown = (full: string): boolean =>
        rootAbove(full) === root &&
        gate.problem(asker.identities, 'read', servicePath(full)) === undefined;
      return { ...NONE, services: busiest(byService(minutes), isShown) };
    }
    const full = fullName(root, service);
    if (gate.problem(asker.identities, 'read', servicePath(full)) !== undefined) return NONE;
    const split = this.#split.of(full);
    const found = minutes.flatMap(({ number, services }) => {
      const one = services.get(full);
      return one === undefined ? [] : [{ number, ...one }];
    });
    if (found.length === 0) return { ...NONE, ...split };
    const sum = new Sum();
    const instances = new Map<string, Sum>();
    for (const one of found) {
      sum.add(one);
      for (const [id, times] of one.instances) sumOf(instances, id).add({ times, callers: 0 });
    }
    return {
      ...split,
      services: [figuresOf(service, sum)],
      instances: busiest(instances, () => true),
      minutes: found.map(({ number, times, callers }) => {
        const time = this.#timeOf(number);
        return { name: '', time, callers, times: times.row };
      }),
    };
  }

  /** The calls to a service, by its full name, in this minute and the previous one. */
  recent(service: string): CallWindow {
    const nowMs = this.#ports.clock.nowMs();
    let [requests, failures] = [0, 0];
    for (const { services } of this.#recentMinutes()) {
      const times = services.get(service)?.times;
      requests += times?.count ?? 0;
      failures += times?.failures ?? 0;
    }
    const windowMs = nowMs + this.#offsetMs - (this.#numberAt(nowMs) - 1) * MINUTE_MS;
    return { requests, failures, windowMs };
  }

  /** The full names of the services that have `recent` calls. */
  recentServices(): readonly string[] {
    return [...new Set(this.#recentMinutes().flatMap(({ services }) => [...services.keys()]))];
  }

  #recentMinutes(): readonly Minute[] {
    const now = this.#numberAt(this.#ports.clock.nowMs());
    return this.#minutes.slice(-2).filter(({ number }) => number >= now - 1);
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
   * Checks the `report` permission. The authorizer logs denials; for a split service they are also
   * counted, for `rollout status`.
   */
  #authorize({ identities }: Speaker, full: string, report: ServiceReport): boolean {
    const path = servicePath(full);
    const isKnown = this.#totals.has(full) || this.#ports.state.tree.stat(path) !== undefined;
    if (!isKnown) return false;
    if (this.#ports.gate.problem(identities, 'report', path) === undefined) return true;
    this.#split.countDenied(full, report);
    return false;
  }

  #add(
    minute: Minute,
    { holder }: Speaker,
    full: string,
    instances: ServiceReport['instances'],
  ): boolean {
    const service = minute.service(full, holder);
    if (service === undefined) return false;
    const total = this.#totals.get(full) ?? new CallTimes();
    this.#totals.set(full, total);
    for (const { id, times } of instances) {
      total.merge(times!);
      minute.merge(service.times, times!, holder);
      const told = this.#isInstance(service, full, id) ? id : OTHERS;
      minute.merge(minute.instance(service, told, holder), times!, holder);
    }
    return true;
  }

  /**
   * Returns whether the instance is registered, or left so recently that its last calls are still
   * being reported.
   */
  #isInstance({ instances }: Service, full: string, id: string): boolean {
    if (id === OTHERS || instances.has(id)) return true;
    const { tree } = this.#ports.state;
    return tree.stat(instancePath(full, id)) !== undefined || tree.departures(full, id).length > 0;
  }

  #numberAt(nowMs: number): number {
    return Math.floor((nowMs + this.#offsetMs) / MINUTE_MS);
  }

  #timeOf(number: number): number {
    const { clock } = this.#ports;
    const agoMs = clock.nowMs() + this.#offsetMs - number * MINUTE_MS;
    return Math.round((clock.wallMs() - agoMs) / MINUTE_MS) * MINUTE_MS;
  }

  #minuteAt(nowMs: number): Minute {
    const number = this.#numberAt(nowMs);
    const last = this.#minutes.at(-1);
    if (last?.number === number) return last;
    const minute = new Minute(number);
    this.#minutes.push(minute);
    while (this.#minutes[0]!.number <= number - CALLS_MINUTES) this.#minutes.shift();
    for (const old of this.#minutes)
      if (old.number <= number - CALLS_INSTANCE_MINUTES) old.dropInstances();
    for (const full of this.#totals.keys())
      if (!this.#minutes.some(({ services }) => services.has(full))) {
        this.#totals.delete(full);
        this.#split.drop(full);
      }
    this.#split.prune();
    return minute;
  }

  /**
   * Enforces the memory limit by dropping the oldest per-instance data first, then the oldest
   * minutes. The current minute has its own limit.
   */
  #trim(): void {
    let { bytes } = this;
    for (const minute of this.#minutes.slice(0, -1)) {
      if (bytes <= CALLS_BYTES_MAX) return;
      bytes -= minute.dropInstances();
    }
    while (bytes > CALLS_BYTES_MAX && this.#minutes.length > 1)
      bytes -= this.#minutes.shift()!.bytes;
  }
}

/**
 * Per-connection state for call reports: rate limits, and the services already reported in this
 * minute.
 */
export class Reporter {
  /**
   * Allows twice the normal report rate plus a small burst, because a closing client flushes its
   * remaining statistics.
   */
  readonly #usual = new Ration(CALL_REPORT_MS / 2, 4);
  readonly #soon = new Ration(CALL_REPORT_MS, CALL_REPORTS_SOON_MAX);
  #minute = 0;
  readonly #services = new Set<string>();

  mayReport(nowMs: number, services: readonly ServiceReport[]): boolean {
    return this.#usual.takes(nowMs) || (services.some(hasNewFailed) && this.#soon.takes(nowMs));
  }

  /** Returns whether this is the connection's first report for the service in the given minute. */
  isFirst(minute: number, service: string): boolean {
    if (minute !== this.#minute) this.#services.clear();
    this.#minute = minute;
    if (this.#services.has(service)) return false;
    this.#services.add(service);
    return true;
  }
}

class Minute {
  readonly number: number;
  readonly services = new Map<string, Service>();
  bytes = 0;
  /** Memory use in bytes, per quota key of the client that caused it. */
  readonly #held = new Tally();
  #hasInstances = false;

  constructor(number: number) {
    this.number = number;
  }

  /**
   * Returns the statistics of a service, creating them if needed. Returns undefined if the client
   * has used up its memory share.
   */
  service(full: string, holder: string): Service | undefined {
    const found = this.services.get(full);
    if (found !== undefined || !this.#mayHaveMore(holder)) return found;
    const service = { times: new CallTimes(), instances: new Map(), callers: 0 };
    this.services.set(full, service);
    this.#grow(CELL_BYTES + full.length, holder);
    return service;
  }

  /**
   * Returns the statistics of an instance, creating them if needed. If the client has used up its
   * memory share, returns the service's shared overflow entry.
   */
  instance({ instances }: Service, id: string, holder: string): CallTimes {
    const told = this.#mayHaveMore(holder) ? id : OTHERS;
    const found = instances.get(told);
    if (found !== undefined) return found;
    const times = new CallTimes();
    instances.set(told, times);
    this.#hasInstances = true;
    this.#grow(CELL_BYTES + told.length, holder);
    return times;
  }

  merge(times: CallTimes, row: CallTimesRow, holder: string): void {
    const before = times.steps.length;
    times.merge(row);
    const steps = times.steps.length - before;
    if (steps > 0) this.#grow(steps * STEP_BYTES, holder);
  }

  /** Drops the per-instance statistics and returns the number of bytes freed. */
  dropInstances(): number {
    if (!this.#hasInstances) return 0;
    this.#hasInstances = false;
    const before = this.bytes;
    this.bytes = 0;
    for (const [full, { times, instances }] of this.services) {
      instances.clear();
      this.bytes += CELL_BYTES + full.length + times.steps.length * STEP_BYTES;
    }
    return before - this.bytes;
  }

  #mayHaveMore(holder: string): boolean {
    const own = this.#held.of(holder);
    return mayHaveMore({ limit: CALLS_MINUTE_BYTES_MAX, used: this.bytes, own }, () => false);
  }

  #grow(bytes: number, holder: string): void {
    this.bytes += bytes;
    this.#held.add(holder, bytes);
  }
}

/** Call statistics summed over several minutes. */
class Sum {
  readonly times = new CallTimes();
  callers = 0;

  add({ times, callers }: Pick<Service, 'times' | 'callers'>): void {
    this.times.merge(times);
    this.callers = Math.max(this.callers, callers);
  }
}

function sumOf(sums: Map<string, Sum>, name: string): Sum {
  const found = sums.get(name) ?? new Sum();
  sums.set(name, found);
  return found;
}

function byService(minutes: readonly Minute[]): ReadonlyMap<string, Sum> {
  const sums = new Map<string, Sum>();
  for (const { services } of minutes)
    for (const [full, service] of services) sumOf(sums, full).add(service);
  return sums;
}

function busiest(
  sums: ReadonlyMap<string, Sum>,
  isShown: (name: string) => boolean,
): readonly CallsFigures[] {
  return [...sums]
    .filter(([name]) => isShown(name))
    .sort(([, a], [, b]) => b.times.count - a.times.count)
    .slice(0, CALLS_ROWS_MAX)
    .map(([name, sum]) => figuresOf(shownName(name), sum));
}

function figuresOf(name: string, { times, callers }: Sum): CallsFigures {
  return { name, time: 0, callers, times: times.row };
}

function hasNewFailed({ instances }: ServiceReport): boolean {
  return instances.some(({ isNew, times }) => isNew && times!.failures > 0);
}

/**
 * Validates a report as a whole: if one service's data is invalid, the rest is not trusted either.
 */
function isSensible(services: readonly ServiceReport[]): boolean {
  let rows = 0;
  for (const { service, instances } of services) {
    rows += Math.max(1, instances.length);
    if (rows > CALL_REPORT_ROWS_MAX || nameProblem(service) !== undefined) return false;
    for (const { id, times } of instances) {
      if (id !== '' && nameProblem(id) !== undefined) return false;
      if (times === undefined || callTimesProblem(times, CALLS_PER_REPORT_MAX) !== undefined)
        return false;
    }
  }
  return true;
}

interface Told {
  readonly split: string;
  deniedReports: number;
  readonly reports: Map<number, { readonly old: CallTimes; readonly new: CallTimes }>;
}

/**
 * Call statistics for the old and new version of split services, per reporter. Invariant: only
 * calls made under the current traffic split are counted, and nothing is stored for a service that
 * is not split.
 */
class SplitCalls {
  readonly #state: State;
  /** Split statistics by full service name. */
  readonly #services = new Map<string, Told>();

  constructor(state: State) {
    this.#state = state;
  }

  /**
   * Returns false if there is no room for another identity. A shared overflow row would let an
   * identity count twice: by name on one member, and in that row on another.
   */
  add(full: string, speaker: Speaker, { split, instances }: ServiceReport): boolean {
    if (!split) return true;
    const told = this.#toldOf(full);
    if (told?.split !== split) return true;
    const { reports } = told;
    const who = hash32(this.#identityOf(speaker, full));
    if (!reports.has(who) && reports.size >= SPLIT_REPORTERS_MAX) return false;
    const sides = reports.get(who) ?? { old: new CallTimes(), new: new CallTimes() };
    for (const { isNew, times } of instances) sides[isNew ? 'new' : 'old'].merge(times!);
    reports.set(who, sides);
    return true;
  }

  /**
   * The identity that a report counts for. Under enforced rules it is the credential that has the
   * `report` grant, so that further credentials and source addresses add no reporters. All clients
   * that have the grant only by address, or as `anonymous`, count as one.
   */
  #identityOf({ identities, holder }: Speaker, full: string): string {
    const { rights } = this.#state.tree;
    if (rights.mode !== 'enforce') return holder;
    return shownBy(rights.grantees(identities, 'report', servicePath(full))) ?? ANYBODY;
  }

  countDenied(full: string, { split }: ServiceReport): void {
    const told = split ? this.#toldOf(full) : undefined;
    if (told !== undefined && told.split === split) told.deniedReports++;
  }

  of(full: string): Pick<CallsPage, 'split' | 'reports' | 'deniedReports'> {
    const told = this.#toldOf(full);
    const { split, deniedReports } = told ?? NONE;
    return {
      split,
      deniedReports,
      reports: [...(told?.reports ?? [])].map(([who, sides]) => ({
        identityHash: who,
        old: faredOf(sides.old),
        new: faredOf(sides.new),
      })),
    };
  }

  /**
   * Returns the entry for the service's current traffic split, or undefined if the service is not
   * split.
   */
  #toldOf(full: string): Told | undefined {
    const split = splitOf(this.#state.tree.settings(full)?.settings);
    if (split === undefined) {
      this.#services.delete(full);
      return undefined;
    }
    const stage = stageOf(split);
    const found = this.#services.get(full);
    if (found?.split === stage) return found;
    const told = { split: stage, deniedReports: 0, reports: new Map() };
    this.#services.set(full, told);
    return told;
  }

  /** Drops the entries of services that are no longer split. */
  prune(): void {
    for (const full of this.#services.keys()) this.#toldOf(full);
  }

  drop(full: string): void {
    this.#services.delete(full);
  }
}
