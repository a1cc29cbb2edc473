/**
 * Passive health tracking for one discovery view: outlier ejection, circuit breakers, concurrency
 * limits and slow start. Calls are reported through `begin` and `end`, instance lists through
 * `setInstances`, and time through `tick`. Changes are reported synchronously. Time and randomness
 * are injected.
 *
 * Invariant: `#unusable` holds exactly the listed instances that are ejected or have an open
 * breaker, and `#halfOpen` those with a half-open breaker.
 */
import { assert } from '../../lib/assert.js';
import type { Random } from '../../lib/environment.js';
import type { Instance } from '../../model/instance.js';
import type { BreakerState, HealthEvent, InstanceHealth } from '../api/balancing.js';
import type { BalancingTerms } from '../balancers/config.js';
import { type Breaker, type BreakerChange, Breakers, ROUNDING_MS } from './breaker.js';
import { byId, type Difference, differenceOf, isSameServer } from './instance-diff.js';
import { createTrack, Ejections, type Track } from './outlier-detection.js';

export type HealthTerms = Pick<
  BalancingTerms,
  'ejection' | 'breaker' | 'serviceBreaker' | 'limits' | 'slowStartMs'
>;

export type HealthChange = Pick<HealthEvent, 'id' | 'type' | 'reason'>;

/**
 * Admission decision for a call. `go`: allowed. `busy`: a concurrency limit is reached. `open`: a
 * circuit breaker blocks it.
 */
export type Admission = 'go' | 'busy' | 'open';

export type HealthState = Pick<InstanceHealth, 'breaker' | 'ejectedForMs' | 'slowStartFactor'>;

/**
 * Minimum interval between ticks, so that thousands of nearly simultaneous timers are handled in
 * one batch.
 */
const PASS_GAP_MS = 20;
const NEVER_MS = Number.POSITIVE_INFINITY;

const NO_DIFFERENCE: Difference = { start: 0, before: [], after: [] };
const TYPE_OF = { OPEN: 'opened', HALF_OPEN: 'half-opened', CLOSED: 'closed' } as const;

export class Health {
  #terms: HealthTerms;
  readonly #tell: (change: HealthChange) => void;
  readonly #records = new Records();
  readonly #out = new Set<InstanceRecord>();
  readonly #onTrial = new Set<InstanceRecord>();
  readonly #warmth: Warmth;
  #ejections: Ejections<InstanceRecord> | undefined;
  readonly #breakers: Breakers<InstanceRecord>;
  /** The latest instance list, or undefined before the first one. */
  #instances: readonly Instance[] | undefined;
  #upCount = 0;
  #underWay = 0;
  /**
   * Incremented whenever the result of `isUsable`, `isHalfOpen` or `getSlowStartFactor` may have
   * changed.
   */
  version = 0;
  /** Lower bound on the time of the next scheduled transition, excluding slow start. */
  #dueMs = NEVER_MS;

  constructor(terms: HealthTerms, random: Random, tell: (change: HealthChange) => void) {
    this.#terms = terms;
    this.#tell = tell;
    this.#warmth = new Warmth(terms.slowStartMs);
    this.#ejections = terms.ejection && new Ejections(terms.ejection);
    this.#breakers = new Breakers(terms, random, (record, change) => this.#turned(record, change));
  }

  get serviceBreaker(): BreakerState {
    return this.#breakers.serviceState;
  }

  /** Returns true if the instance is neither ejected nor blocked by an open circuit breaker. */
  isUsable(id: string): boolean {
    if (this.#out.size === 0) return true;
    const record = this.#records.get(id);
    return record === undefined || !this.#out.has(record);
  }

  /** Returns true if the instance's circuit breaker is half-open and lets probe calls through. */
  isOnTrial(id: string): boolean {
    if (this.#onTrial.size === 0) return false;
    const record = this.#records.get(id);
    return record !== undefined && this.#onTrial.has(record);
  }

  /**
   * Returns the fraction of the instance's weight that applies during slow start, from 0.1 to 1.
   */
  slowStartFactor(id: string, nowMs: number): number {
    return this.#warmth.of(id, nowMs);
  }

  stateOf(id: string, nowMs: number): HealthState {
    const record = this.#records.get(id);
    return {
      breaker: record?.breaker?.state ?? 'CLOSED',
      ejectedForMs: record?.isOut === true ? Math.max(0, record.outUntilMs - nowMs) : 0,
      slowStartFactor: this.#warmth.of(id, nowMs),
    };
  }

  // ---- Calls ----

  /**
   * Decides whether to admit a call. `active` is the instance's number of in-flight requests. If
   * the result is `go`, the caller must call `end` exactly once; otherwise it must not. In panic
   * mode, the instance's own breaker is ignored.
   */
  begin(id: string, active: number, nowMs: number, isPanic = false): Admission {
    if (this.#isFull(active)) return 'busy';
    const record = this.#records.take(id, nowMs);
    if (!this.#breakers.begin(record, nowMs, isPanic)) return 'open';
    record.underWay++;
    this.#underWay++;
    return 'go';
  }

  /**
   * Records the end of a call. `latencyMs` is the time since `begin` on the same clock as `nowMs`;
   * it identifies calls that started before a state change.
   */
  end(id: string, result: 'ok' | 'error' | 'cancelled', latencyMs: number, nowMs: number): void {
    const record = this.#records.get(id);
    assert(record !== undefined && record.underWay > 0, 'end() was called for a call that was not admitted');
    this.#records.release(record);
    this.#underWay--;
    if (result === 'cancelled') {
      this.#breakers.cancel(record, latencyMs, nowMs);
      return;
    }
    this.#breakers.endOfService(result, latencyMs, nowMs);
    const beganMs = nowMs - latencyMs + ROUNDING_MS;
    if (!record.isListed || beganMs < record.sinceMs) return;
    const change = record.breaker?.end(result, latencyMs, nowMs);
    if (change !== undefined) this.#turned(record, change);
    if (!(beganMs < record.inSinceMs)) this.#judge(record, result === 'error', nowMs);
  }

  // ---- Timers ----

  /**
   * Runs all due transitions: readmissions, half-opening breakers, outlier sweeps and slow-start
   * steps.
   */
  pass(nowMs: number): void {
    if (this.#warmth.pass(nowMs)) this.version++;
    if (nowMs < this.#dueMs) return;
    this.#breakers.pass(this.#out, nowMs);
    this.#readmitted(this.#ejections?.readmitDue(nowMs), 'the ejection period has ended');
    const ejected = this.#ejections?.sweepDue(this.#records.values(), nowMs) ?? [];
    for (const { track, reason } of ejected) this.#ejected(track, reason);
    this.#dueMs = NEVER_MS;
    this.#dueBy(Math.max(this.#earliestMs(), nowMs + PASS_GAP_MS));
  }

  /** Returns when `tick` must next be called, or Infinity if nothing is scheduled. */
  nextDueMs(): number {
    return Math.min(this.#dueMs, this.#warmth.nextDueMs());
  }

  // ---- Instance list and configuration ----

  /**
   * Sets the routable instances, which must have unique IDs. Instances in the first list skip slow
   * start.
   */
  retain(instances: readonly Instance[], nowMs: number): void {
    const isFirst = this.#instances === undefined;
    const difference = differenceOf(this.#instances ?? [], instances);
    this.#instances = instances;
    this.#upCount = instances.length;
    const { renewed, lost } = this.#records.retain(instances, difference);
    for (const record of renewed) this.#renew(record, nowMs);
    for (const record of lost) this.#forget(record, nowMs);
    this.#warmth.retain(isFirst ? NO_DIFFERENCE : difference, this.#upCount, nowMs);
    this.#readmitted(this.#ejections?.resize(this.#upCount, nowMs), 'too few instances remain');
    this.version++;
  }

  /** Applies a new configuration, keeping all health state that is still meaningful. */
  retune(terms: HealthTerms, nowMs: number): void {
    this.#terms = terms;
    this.#warmth.retune(terms.slowStartMs);
    this.#retuneEjections(terms.ejection, nowMs);
    this.#breakers.retune(terms, this.#records.values());
    this.#dueMs = this.#earliestMs();
    this.version++;
  }

  // ---- Admission ----

  #isFull(active: number): boolean {
    const { limits } = this.#terms;
    if (limits === undefined) return false;
    return active >= limits.maxRequests || this.#underWay >= limits.maxServiceRequests;
  }

  // ---- Ejections and breaker changes ----

  #judge(record: InstanceRecord, isError: boolean, nowMs: number): void {
    if (this.#ejections === undefined) return;
    const reason = this.#ejections.end(record, isError, nowMs);
    this.#dueBy(this.#ejections.sweepAtMs);
    if (reason !== undefined) this.#ejected(record, reason);
  }

  #ejected(record: InstanceRecord, reason: string): void {
    this.#mark(record);
    this.#dueBy(record.outUntilMs);
    this.#tell({ id: record.id, type: 'ejected', reason });
  }

  #readmitted(records: readonly InstanceRecord[] = [], reason: string): void {
    for (const record of records) {
      this.#mark(record);
      this.#tell({ id: record.id, type: 'readmitted', reason });
    }
  }

  /** Handles a circuit breaker state change. `record` is undefined for the service-wide breaker. */
  #turned(record: InstanceRecord | undefined, { state, reason }: BreakerChange): void {
    if (record !== undefined) this.#mark(record);
    this.#dueBy(this.#breakers.nextDueMs(record === undefined ? [] : [record]));
    this.#tell({ id: record?.id, type: TYPE_OF[state], reason });
  }

  #mark(record: InstanceRecord): void {
    const state = record.breaker?.state;
    this.#place(record, this.#out, record.isOut || state === 'OPEN');
    this.#place(record, this.#onTrial, state === 'HALF_OPEN');
  }

  #place(record: InstanceRecord, set: Set<InstanceRecord>, isIn: boolean): void {
    if (isIn === set.has(record)) return;
    if (isIn) set.add(record);
    else set.delete(record);
    this.version++;
  }

  #dueBy(dueMs: number): void {
    if (dueMs < this.#dueMs) this.#dueMs = dueMs;
  }

  #earliestMs(): number {
    const ejectionsMs = this.#ejections?.nextDueMs() ?? NEVER_MS;
    return Math.min(ejectionsMs, this.#breakers.nextDueMs(this.#out));
  }

  // ---- Resetting state after a takeover, list change or reconfiguration ----

  #renew(record: InstanceRecord, nowMs: number): void {
    const { isOut, breaker } = record;
    this.#forget(record, nowMs);
    const reason = 'another server took over the instance ID';
    if (isOut) this.#tell({ id: record.id, type: 'readmitted', reason });
    if (breaker?.isTurned === true) this.#tell({ id: record.id, type: 'closed', reason });
  }

  #forget(record: InstanceRecord, nowMs: number): void {
    this.#ejections?.forget(record);
    this.#out.delete(record);
    this.#onTrial.delete(record);
    renew(record, nowMs);
  }

  #retuneEjections(terms: HealthTerms['ejection'], nowMs: number): void {
    const ejections = this.#ejections;
    if (terms !== undefined) {
      ejections?.retune(terms);
      this.#ejections ??= new Ejections(terms);
      this.#readmitted(this.#ejections.resize(this.#upCount, nowMs), 'the ejection limit was lowered');
      return;
    }
    this.#ejections = undefined;
    const out = [...this.#out].filter(({ isOut }) => isOut);
    for (const record of this.#records.values()) ejections?.readmit(record, nowMs);
    this.#readmitted(out, 'outlier detection was disabled');
  }
}

/** Minimum slow-start weight factor, the same as in Envoy. */
const WARMTH_MIN = 0.1;
/**
 * Interval between weight updates during slow start. Twenty steps in ten seconds give a smooth
 * ramp.
 */
const STEP_MS = 500;

/**
 * Slow start: ramps a new instance from 10% to 100% of its weight. An instance is new when it
 * becomes UP or when another server takes over its ID. Invariant: only UP instances are ramping,
 * and none if slow start is disabled.
 */
class Warmth {
  #slowStartMs: number;
  /** Start time of the ramp for each instance in slow start, by ID. */
  readonly #warming = new Map<string, number>();
  /** Number of instances in the latest list. */
  #upCount = 0;
  #nextStepMs = Number.POSITIVE_INFINITY;

  constructor(slowStartMs: number) {
    this.#slowStartMs = slowStartMs;
  }

  /**
   * Sets the slow-start window. Instances that already exist when it is enabled keep their full
   * weight.
   */
  retune(slowStartMs: number): void {
    this.#slowStartMs = slowStartMs;
    if (slowStartMs > 0) return;
    this.#warming.clear();
    this.#arm(Number.POSITIVE_INFINITY);
  }

  /** Applies a list change. `upCount` is the new total number of instances. */
  retain({ before, after }: Difference, upCount: number, nowMs: number): void {
    this.#upCount = upCount;
    if (this.#slowStartMs === 0) return;
    const gone = byId(before);
    for (const instance of after) {
      const former = gone.get(instance.id);
      gone.delete(instance.id);
      if (!isSameServer(instance, former)) this.#warming.set(instance.id, nowMs);
    }
    for (const id of gone.keys()) this.#warming.delete(id);
    this.#arm(Math.min(this.#nextStepMs, nowMs + STEP_MS));
  }

  /**
   * Returns the instance's weight factor, from 0.1 to 1. If all instances are new, none is
   * throttled and the factor is 1.
   */
  of(id: string, nowMs: number): number {
    if (this.#warming.size === 0 || this.#warming.size >= this.#upCount) return 1;
    const sinceMs = this.#warming.get(id);
    if (sinceMs === undefined) return 1;
    return Math.min(1, Math.max(WARMTH_MIN, (nowMs - sinceMs) / this.#slowStartMs));
  }

  /** Advances the ramp if a step is due. Returns true if weights have changed. */
  pass(nowMs: number): boolean {
    if (nowMs < this.#nextStepMs) return false;
    for (const [id, sinceMs] of this.#warming) {
      if (nowMs - sinceMs >= this.#slowStartMs) this.#warming.delete(id);
    }
    this.#arm(nowMs + STEP_MS);
    return true;
  }

  nextDueMs(): number {
    return this.#nextStepMs;
  }

  #arm(stepMs: number): void {
    this.#nextStepMs = this.#warming.size > 0 ? stepMs : Number.POSITIVE_INFINITY;
  }
}

/**
 * Health state of one instance. A record is created on the first call rather than at registration,
 * and removed once the instance is gone and its last call has ended. Invariant: every record's
 * instance is listed or has in-flight calls.
 */
export interface InstanceRecord extends Track {
  readonly id: string;
  isListed: boolean;
  /**
   * Time at which the current server took over the ID. Calls that started earlier went to its
   * predecessor.
   */
  sinceMs: number;
  underWay: number;
  breaker: Breaker | undefined;
}

export class Records {
  readonly #byId = new Map<string, InstanceRecord>();

  get(id: string): InstanceRecord | undefined {
    return this.#byId.get(id);
  }

  values(): IterableIterator<InstanceRecord> {
    return this.#byId.values();
  }

  /**
   * Returns the instance's record, creating it if necessary. A newly called instance was just
   * picked, so it is listed and UP.
   */
  take(id: string, nowMs: number): InstanceRecord {
    const known = this.#byId.get(id);
    if (known !== undefined) return known;
    const record: InstanceRecord = {
      ...createTrack(nowMs),
      id,
      isListed: true,
      sinceMs: Number.NEGATIVE_INFINITY,
      underWay: 0,
      breaker: undefined,
    };
    this.#byId.set(id, record);
    return record;
  }

  /**
   * Ends an in-flight call, and deletes the record if it was the last call to an unlisted instance.
   */
  release(record: InstanceRecord): void {
    record.underWay--;
    if (record.underWay === 0 && !record.isListed) this.#byId.delete(record.id);
  }

  /**
   * Applies a list change. Returns the records whose ID another server took over (`replaced`) and
   * those that left the list (`removed`).
   */
  retain(instances: readonly Instance[], { before, after }: Difference) {
    const gone = byId(before);
    const renewed: InstanceRecord[] = [];
    for (const instance of after) {
      const former = gone.get(instance.id);
      gone.delete(instance.id);
      const record = this.#byId.get(instance.id);
      if (record === undefined) continue;
      record.isListed = true;
      record.isUp = true;
      if (former !== undefined && !isSameServer(instance, former)) renewed.push(record);
    }
    const lost = this.#lose(gone.keys());
    // A call may have created a record for an instance that had already left the list.
    if (this.#byId.size > instances.length) lost.push(...this.#lose(this.#strangers(instances)));
    return { renewed, lost };
  }

  #lose(ids: Iterable<string>): InstanceRecord[] {
    const lost: InstanceRecord[] = [];
    for (const id of ids) {
      const record = this.#byId.get(id);
      if (record === undefined) continue;
      record.isListed = false;
      record.isUp = false;
      lost.push(record);
      if (record.underWay === 0) this.#byId.delete(id);
    }
    return lost;
  }

  #strangers(instances: readonly Instance[]): string[] {
    const present = byId(instances);
    const listed = [...this.#byId.values()].filter(({ isListed }) => isListed);
    return listed.map(({ id }) => id).filter((id) => !present.has(id));
  }
}

/** Resets a record, because the health of the previous server says nothing about its successor. */
function renew(record: InstanceRecord, nowMs: number): void {
  const { isUp } = record;
  Object.assign(record, createTrack(nowMs), { isUp, sinceMs: nowMs, breaker: undefined });
}
