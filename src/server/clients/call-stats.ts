/**
 * How calls to services went, as callers have told this member: by service and minute, and for a while by instance. Lives in memory
 * only, and knows nothing of what other members were told. Invariant: what a report says is added once to its service, or not at all;
 * nothing is kept of services that are not on the roll, or for which the reporter lacks `report`.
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
/** In place of an id: of several that are not told apart. */
const OTHERS = '';

/** What a cell takes beside its steps and its name, and each step: measured. */
const CELL_BYTES = 250;
const STEP_BYTES = 12;

/** Who reports. */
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
  /** By id. */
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
  /** Between the minutes of this member and those of the day, so that members have the same. */
  readonly #offsetMs: number;
  /** Oldest first. */
  readonly #minutes: Minute[] = [];
  /** By the full name of the service, since this member began or had heard nothing of it for an hour: for metrics. */
  readonly #totals = new Map<string, CallTimes>();
  readonly #split: SplitCalls;
  /** Reports, and those of which something was not believed. */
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

  /** Since this member counts them, by the full names of their services. */
  get totals(): ReadonlyMap<string, CallTimes> {
    return this.#totals;
  }

  /** About. */
  get bytes(): number {
    return this.#minutes.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The gate logs a denial; that of a split service is also counted, for `rollout status`. */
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

  /** On the roll, or gone from it so lately that its last calls still come. */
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

  /** The oldest instances go first, then the oldest minutes. The present one has a bound of its own. */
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

/** What a connection has reported of late. */
export class Reporter {
  /** Twice as often as is usual, and a few at once: one that closes says what is left. */
  readonly #usual = new Ration(CALL_REPORT_MS / 2, 4);
  readonly #soon = new Ration(CALL_REPORT_MS, CALL_REPORTS_SOON_MAX);
  #minute = 0;
  readonly #services = new Set<string>();

  mayReport(nowMs: number, services: readonly ServiceReport[]): boolean {
    return this.#usual.takes(nowMs) || (services.some(hasNewFailed) && this.#soon.takes(nowMs));
  }

  /** In this minute. */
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
  /** Bytes, by who made them necessary. */
  readonly #held = new Tally();
  #hasInstances = false;

  constructor(number: number) {
    this.number = number;
  }

  /** Undefined: there is no room for another one of this holder. */
  service(full: string, holder: string): Service | undefined {
    const found = this.services.get(full);
    if (found !== undefined || !this.#mayHaveMore(holder)) return found;
    const service = { times: new CallTimes(), instances: new Map(), callers: 0 };
    this.services.set(full, service);
    this.#grow(CELL_BYTES + full.length, holder);
    return service;
  }

  /** Where there is no room for more of this holder, that of all others: there is one for each service. */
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

  /** Gives the bytes that are free now. */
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

/** Over some minutes. */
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

/** All of it or nothing: who miscounts one service miscounts others. */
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
 * How the two versions of split services fare, by who reports. Invariant: only calls count that were made under the share that
 * is in force, and nothing is held of a service that is not split.
 */
class SplitCalls {
  readonly #state: State;
  /** By the full name of the service. */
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

  /** Under the present share; undefined: the service is not split. */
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
