/**
 * Passive health tracking for the instances of one service: outlier ejection, circuit breakers,
 * concurrency limits and slow start. Calls are reported through `begin` and `end`, instance lists
 * through `setInstances`, and time through `tick`. Changes are reported synchronously. Time and
 * randomness are injected.
 *
 * Each instance has one state, that of its circuit breaker. Outlier detection only opens it. Two rules
 * keep capacity in service: an error that the instances share counts against none of them, and errors
 * or recoveries of other instances start an instance's probes early.
 *
 * Invariant: `#unusable` holds exactly the current instances with an open breaker, in the order in
 * which they opened, and `#halfOpen` those with a half-open breaker.
 */

import { diffLists, type ListDiff } from '../../common/catalog/list-diff.js';
import { assert } from '../../common/lib/assert.js';
import type { Random } from '../../common/lib/environment.js';
import type { Instance } from '../../common/model/instance.js';
import type { BreakerState, HealthEvent, ObservedHealth } from '../api/balancing.js';
import type { BalancingConfig, BreakerConfig } from '../balancers/config.js';
import {
  type BreakerChange,
  type CallResult,
  CircuitBreaker,
  ROUNDING_MS,
} from './circuit-breaker.js';
import { type InstanceRecord, InstanceRecords, resetHealth } from './instance-records.js';
import { clearCounts, OutlierDetector } from './outlier-detection.js';
import { RUN_MAX, SharedErrors } from './shared-errors.js';
import { SlowStart } from './slow-start.js';

export type HealthConfig = Pick<
  BalancingConfig,
  'ejection' | 'breaker' | 'serviceBreaker' | 'limits' | 'slowStartMs'
>;

export type HealthChange = Pick<HealthEvent, 'id' | 'type' | 'reason'>;

/**
 * Admission decision for a call. `go`: allowed. `busy`: a concurrency limit is reached. `open`: a
 * circuit breaker blocks it.
 */
export type Admission = 'go' | 'busy' | 'open';

export type HealthState = Pick<ObservedHealth, 'breaker' | 'ejectedForMs' | 'slowStartFactor'>;

/**
 * Minimum interval between ticks, so that thousands of nearly simultaneous timers are handled in
 * one batch.
 */
const TICK_GAP_MS_MIN = 20;
const NEVER_MS = Number.POSITIVE_INFINITY;

const NO_DIFFERENCE: ListDiff<Instance> = { removed: [], added: [] };
const EVENT_TYPE_BY_STATE = { OPEN: 'opened', HALF_OPEN: 'half-opened', CLOSED: 'closed' } as const;

const BREAKERS_DISABLED = 'circuit breakers were disabled';

/** The breaker of an instance if only ejection is enabled. It probes, but never opens by itself. */
const EJECTION_ONLY_BREAKER: BreakerConfig = {
  consecutiveFailures: 0,
  windowMs: 10_000,
  minCalls: Number.POSITIVE_INFINITY,
  failurePercent: 100,
  slowMs: Number.POSITIVE_INFINITY,
  slowPercent: 100,
  openMs: 5_000,
  maxOpenMs: 5_000,
  probes: 3,
};

export class HealthTracker {
  #config: HealthConfig;
  readonly #onChange: (change: HealthChange) => void;
  readonly #records = new InstanceRecords();
  readonly #unusable = new Set<InstanceRecord>();
  readonly #halfOpen = new Set<InstanceRecord>();
  readonly #slowStart: SlowStart;
  #outlierDetector: OutlierDetector<InstanceRecord> | undefined;
  readonly #random: Random;
  #serviceBreaker: CircuitBreaker | undefined;
  readonly #sharedErrors = new SharedErrors();
  #errorsSinceEarlyProbe = 0;
  /** The latest instance list, or undefined before the first one. */
  #instances: readonly Instance[] | undefined;
  #inFlight = 0;
  /** The in-flight calls whose response has begun, which the limits omit. The caller counts them. */
  respondingCount = 0;
  /**
   * Incremented whenever the result of `isUsable`, `isHalfOpen` or `slowStartFactor` may have
   * changed.
   */
  version = 0;
  /** Lower bound on the time of the next scheduled transition, excluding slow start. */
  #dueMs = NEVER_MS;

  constructor(config: HealthConfig, random: Random, onChange: (change: HealthChange) => void) {
    this.#config = config;
    this.#onChange = onChange;
    this.#slowStart = new SlowStart(config.slowStartMs);
    this.#outlierDetector = config.ejection && new OutlierDetector(config.ejection);
    this.#random = random;
    this.#reconfigureServiceBreaker();
  }

  get inFlightCount(): number {
    return this.#inFlight;
  }

  get serviceBreaker(): BreakerState {
    return this.#serviceBreaker?.state ?? 'CLOSED';
  }

  /** Returns the IDs of the instances that may be unusable, half-open or in slow start. */
  listAffectedIds(): string[] {
    const ids = [...this.#unusable, ...this.#halfOpen].map(({ id }) => id);
    return [...ids, ...this.#slowStart.rampingIds];
  }

  /** Returns true if the instance is neither ejected nor blocked by an open circuit breaker. */
  isUsable(id: string): boolean {
    if (this.#unusable.size === 0) return true;
    const record = this.#records.get(id);
    return record === undefined || !this.#unusable.has(record);
  }

  /** Returns true if the instance's circuit breaker is half-open and lets probe calls through. */
  isHalfOpen(id: string): boolean {
    if (this.#halfOpen.size === 0) return false;
    const record = this.#records.get(id);
    return record !== undefined && this.#halfOpen.has(record);
  }

  /**
   * Returns the fraction of the instance's weight that applies during slow start, from 0.1 to 1.
   */
  slowStartFactor(id: string, nowMs: number): number {
    return this.#slowStart.getFactor(id, nowMs);
  }

  getState(id: string, nowMs: number): HealthState {
    const record = this.#records.get(id);
    return {
      breaker: record === undefined ? 'CLOSED' : getReportedState(record),
      ejectedForMs: record?.isEjected === true ? Math.max(0, record.ejectedUntilMs - nowMs) : 0,
      slowStartFactor: this.#slowStart.getFactor(id, nowMs),
    };
  }

  /** Returns true if the instance's latest errors are more than the others' error rate explains. */
  hasUnusualErrors(id: string): boolean {
    const record = this.#records.get(id);
    return record === undefined || this.#sharedErrors.hasUnusualErrors(record);
  }

  /**
   * Decides whether to admit a call, given the instance's number of in-flight requests. If the
   * result is `go`, the caller must call `end` exactly once; otherwise it must not. In panic mode
   * (no healthy instances), the instance's own circuit breaker is ignored.
   */
  begin(id: string, inFlightCount: number, nowMs: number, isPanic = false): Admission {
    if (this.#isFull(inFlightCount)) return 'busy';
    const record = this.#records.getOrCreate(id, nowMs);
    const serviceBreaker = this.#serviceBreaker;
    this.#onServiceChange(serviceBreaker?.tick(nowMs));
    if (serviceBreaker?.begin(nowMs) === false) return 'open';
    const breaker = this.#getBreaker(record);
    if (isPanic && breaker?.isTripped === true) record.hasUnlimitedProbes = true;
    if (breaker?.state === 'HALF_OPEN' && !breaker.begin(nowMs) && !record.hasUnlimitedProbes) {
      serviceBreaker?.cancel(0, nowMs);
      return 'open';
    }
    record.inFlight++;
    this.#inFlight++;
    return 'go';
  }

  /**
   * Records the end of a call. `latencyMs` is the time since `begin` on the same clock as `nowMs`;
   * it identifies calls that started before a state change.
   */
  end(id: string, result: 'ok' | 'error' | 'cancelled', latencyMs: number, nowMs: number): void {
    const record = this.#records.get(id);
    assert(
      record !== undefined && record.inFlight > 0,
      'end() was called for a call that was not admitted',
    );
    this.#records.release(record);
    this.#inFlight--;
    if (result === 'cancelled') {
      record.breaker?.cancel(latencyMs, nowMs);
      this.#serviceBreaker?.cancel(latencyMs, nowMs);
      return;
    }
    this.#onServiceChange(this.#serviceBreaker?.end(result, latencyMs, nowMs));
    if (record.isUp && nowMs - latencyMs + ROUNDING_MS >= record.sinceMs)
      this.#recordResult(record, result, latencyMs, nowMs);
  }

  /**
   * Runs all due transitions: readmissions, half-opening breakers, outlier sweeps and slow-start
   * steps.
   */
  tick(nowMs: number): void {
    if (this.#slowStart.tick(nowMs)) this.version++;
    if (nowMs < this.#dueMs) return;
    this.#onServiceChange(this.#serviceBreaker?.tick(nowMs));
    for (const record of [...this.#unusable])
      if (nowMs >= record.breaker!.nextDueMs()) this.#onOpenPeriodEnded(record, nowMs);
    const ejectedOutliers = this.#outlierDetector?.sweepIfDue(this.#records.values(), nowMs) ?? [];
    for (const { state, reason } of ejectedOutliers) this.#onEjected(state, reason);
    this.#dueMs = NEVER_MS;
    this.#scheduleBy(Math.max(this.#getEarliestDueMs(), nowMs + TICK_GAP_MS_MIN));
  }

  /** Returns when `tick` must next be called, or Infinity if nothing is scheduled. */
  nextDueMs(): number {
    return Math.min(this.#dueMs, this.#slowStart.nextDueMs());
  }

  /**
   * Sets the routable instances, which must have unique IDs. Instances in the first list skip slow
   * start.
   */
  setInstances(
    instances: readonly Instance[],
    nowMs: number,
    difference = diffLists(this.#instances ?? [], instances),
  ): void {
    const isFirst = this.#instances === undefined;
    this.#instances = instances;
    const { replaced, removed } = this.#records.setInstances(instances, difference);
    for (const record of replaced) this.#onTakeover(record, nowMs);
    for (const record of removed) this.#resetRecord(record, nowMs);
    this.#sharedErrors.instanceCount = instances.length;
    this.#slowStart.setInstances(isFirst ? NO_DIFFERENCE : difference, instances.length, nowMs);
    this.#endEjections(
      this.#outlierDetector?.resize(instances.length, nowMs),
      'too few instances remain',
      nowMs,
    );
    this.version++;
  }

  /** Applies a new configuration, keeping all health state that is still meaningful. */
  reconfigure(config: HealthConfig, nowMs: number): void {
    this.#config = config;
    this.#slowStart.reconfigure(config.slowStartMs);
    this.#reconfigureOutlierDetection(config.ejection, nowMs);
    for (const record of this.#records.values()) this.#reconfigureBreaker(record);
    this.#reconfigureServiceBreaker();
    this.#dueMs = this.#getEarliestDueMs();
    this.version++;
  }

  #isFull(inFlightCount: number): boolean {
    const { limits } = this.#config;
    if (limits === undefined) return false;
    const serviceCount = this.#inFlight - this.respondingCount;
    return inFlightCount >= limits.maxRequests || serviceCount >= limits.maxServiceRequests;
  }

  #getBreaker(record: InstanceRecord): CircuitBreaker | undefined {
    const config = this.#breakerConfig;
    record.breaker ??= config && new CircuitBreaker(config, this.#random);
    return record.breaker;
  }

  get #breakerConfig(): BreakerConfig | undefined {
    return this.#config.breaker ?? (this.#config.ejection && EJECTION_ONLY_BREAKER);
  }

  #recordResult(
    record: InstanceRecord,
    result: CallResult,
    latencyMs: number,
    nowMs: number,
  ): void {
    const isError = result === 'error';
    const endedRun = isError ? 0 : Math.min(record.errorsSinceSuccess, RUN_MAX);
    if (!isError) this.#sharedErrors.recordSuccess(record);
    const isShared = isError && this.#sharedErrors.recordError(record);
    const breaker = this.#getBreaker(record);
    if (breaker === undefined) return;
    if (breaker.isCounting(nowMs - latencyMs)) {
      // A short run counts only when it ends, because it may be about to remove the instance.
      const errorCount = record.errorsSinceSuccess > RUN_MAX ? 1 : endedRun;
      if (errorCount > 0) this.#probeEarly(errorCount, nowMs);
      const reason = this.#outlierDetector?.recordResult(record, isError, nowMs, isShared);
      this.#scheduleBy(this.#outlierDetector?.sweepAtMs ?? NEVER_MS);
      if (reason !== undefined) return this.#onEjected(record, reason);
    }
    if (isShared) return breaker.cancel(latencyMs, nowMs);
    const change = breaker.end(result, latencyMs, nowMs);
    if (change?.state === 'OPEN') this.#onOpened(record, change, nowMs);
    if (change?.state === 'CLOSED') this.#onClosed(record, change, nowMs);
  }

  /**
   * Counts errors of an instance that stays in service. It may be overloaded, so the instance that has been
   * out of service for the longest is probed before its time. Each such probe takes one error more
   * than the last, so the probes of a dead instance grow with the square root of the errors.
   */
  #probeEarly(errorCount: number, nowMs: number): void {
    const [record] = this.#unusable;
    if (record === undefined) return;
    this.#errorsSinceEarlyProbe += errorCount;
    if (this.#errorsSinceEarlyProbe <= record.earlyProbeCount) return;
    this.#errorsSinceEarlyProbe = 0;
    record.earlyProbeCount++;
    this.#startProbes(record, 'the other instances are failing too', nowMs);
  }

  #onOpenPeriodEnded(record: InstanceRecord, nowMs: number): void {
    const reason = 'the ejection period has ended';
    // In panic mode, an instance that returned without probes would receive all calls.
    if (!record.isEjected || record.hasUnlimitedProbes)
      return this.#startProbes(record, reason, nowMs);
    this.#outlierDetector?.readmit(record, nowMs);
    this.#endEjections([record], reason, nowMs);
  }

  #startProbes(record: InstanceRecord, readmissionReason: string, nowMs: number): void {
    const change = record.breaker?.halfOpen(nowMs);
    if (change === undefined) return;
    if (!record.isEjected) return this.#report(record, 'half-opened', change.reason);
    this.#outlierDetector?.readmit(record, nowMs);
    this.#report(record, 'readmitted', readmissionReason);
  }

  #onEjected(record: InstanceRecord, reason: string): void {
    record.isTrippedByEjection = true;
    this.#getBreaker(record)?.openUntil(record.ejectedUntilMs);
    this.#report(record, 'ejected', reason);
  }

  /** Handles an opened breaker. A failed probe renews an ejection if the ejection limit allows it. */
  #onOpened(record: InstanceRecord, { reason }: BreakerChange, nowMs: number): void {
    if (record.isTrippedByEjection && this.#outlierDetector?.eject(record, nowMs) === true)
      return this.#onEjected(record, reason);
    if (this.#config.breaker === undefined) return this.#resetBreaker(record, nowMs);
    if (record.isTrippedByEjection) record.breaker!.limitOpenPeriod(nowMs);
    record.isTrippedByEjection = false;
    clearCounts(record);
    this.#report(record, 'opened', reason);
  }

  /**
   * Handles a closed breaker. The first instance to recover from a shared outage would receive all
   * calls, so all others are probed too.
   */
  #onClosed(record: InstanceRecord, { reason }: BreakerChange, nowMs: number): void {
    const { isTrippedByEjection } = record;
    this.#markInService(record);
    if (!isTrippedByEjection) this.#report(record, 'closed', reason);
    for (const other of [...this.#unusable])
      this.#startProbes(other, 'another instance has recovered', nowMs);
  }

  /** Returns instances to service without probes, after the outlier detector has readmitted them. */
  #endEjections(records: readonly InstanceRecord[] = [], reason: string, nowMs: number): void {
    for (const record of records) this.#resetBreaker(record, nowMs);
    for (const record of records) this.#report(record, 'readmitted', reason);
  }

  #resetBreaker(record: InstanceRecord, nowMs: number): void {
    record.breaker?.reset(nowMs);
    this.#markInService(record);
  }

  #markInService(record: InstanceRecord): void {
    record.isTrippedByEjection = false;
    record.earlyProbeCount = 0;
    record.ejectedUntilMs = 0;
    this.#updateIndexes(record);
  }

  #report(record: InstanceRecord, type: HealthChange['type'], reason: string): void {
    this.#updateIndexes(record);
    this.#scheduleBy(record.breaker?.nextDueMs() ?? NEVER_MS);
    this.#onChange({ id: record.id, type, reason });
  }

  #onServiceChange(change: BreakerChange | undefined): void {
    if (change === undefined) return;
    this.#scheduleBy(this.#serviceBreaker?.nextDueMs() ?? NEVER_MS);
    this.#onChange({
      id: undefined,
      type: EVENT_TYPE_BY_STATE[change.state],
      reason: change.reason,
    });
  }

  #updateIndexes(record: InstanceRecord): void {
    const state = record.breaker?.state;
    if (state !== 'HALF_OPEN') record.hasUnlimitedProbes = false;
    this.#setMembership(record, this.#unusable, state === 'OPEN');
    this.#setMembership(record, this.#halfOpen, state === 'HALF_OPEN');
  }

  #setMembership(record: InstanceRecord, set: Set<InstanceRecord>, isMember: boolean): void {
    if (isMember === set.has(record)) return;
    if (isMember) set.add(record);
    else set.delete(record);
    this.version++;
  }

  #scheduleBy(dueMs: number): void {
    if (dueMs < this.#dueMs) this.#dueMs = dueMs;
  }

  #getEarliestDueMs(): number {
    let dueMs = this.#outlierDetector?.sweepAtMs ?? NEVER_MS;
    for (const { breaker } of this.#unusable) dueMs = Math.min(dueMs, breaker!.nextDueMs());
    return Math.min(dueMs, this.#serviceBreaker?.nextDueMs() ?? NEVER_MS);
  }

  #onTakeover(record: InstanceRecord, nowMs: number): void {
    const { isEjected } = record;
    const state = getReportedState(record);
    this.#resetRecord(record, nowMs);
    const reason = 'another server took over the instance ID';
    if (isEjected) this.#report(record, 'readmitted', reason);
    if (state !== 'CLOSED') this.#report(record, 'closed', reason);
  }

  #resetRecord(record: InstanceRecord, nowMs: number): void {
    this.#outlierDetector?.remove(record);
    this.#sharedErrors.remove(record);
    this.#unusable.delete(record);
    this.#halfOpen.delete(record);
    resetHealth(record, nowMs);
  }

  #reconfigureOutlierDetection(config: HealthConfig['ejection'], nowMs: number): void {
    const outlierDetector = this.#outlierDetector;
    if (config !== undefined) {
      outlierDetector?.reconfigure(config);
      this.#outlierDetector ??= new OutlierDetector(config);
      this.#endEjections(
        this.#outlierDetector.resize(this.#instances?.length ?? 0, nowMs),
        'the ejection limit was lowered',
        nowMs,
      );
      return;
    }
    this.#outlierDetector = undefined;
    const ejectedRecords = [...this.#unusable].filter(({ isEjected }) => isEjected);
    for (const record of this.#records.values()) outlierDetector?.readmit(record, nowMs);
    this.#endEjections(ejectedRecords, 'outlier detection was disabled', nowMs);
  }

  #reconfigureBreaker(record: InstanceRecord): void {
    const { breaker, ejection } = this.#config;
    const config = this.#breakerConfig;
    const isReported = getReportedState(record) !== 'CLOSED';
    const isCauseDisabled = record.isTrippedByEjection ? !ejection : isReported && !breaker;
    if (config !== undefined && !isCauseDisabled) return record.breaker?.reconfigure(config);
    record.breaker = undefined;
    this.#markInService(record);
    if (isReported) this.#report(record, 'closed', BREAKERS_DISABLED);
  }

  #reconfigureServiceBreaker(): void {
    const config = this.#config.serviceBreaker;
    const breaker = this.#serviceBreaker;
    this.#serviceBreaker = config && (breaker ?? new CircuitBreaker(config, this.#random));
    if (config !== undefined) breaker?.reconfigure(config);
    else if (breaker?.isTripped)
      this.#onServiceChange({ state: 'CLOSED', reason: BREAKERS_DISABLED });
  }
}

function getReportedState({ breaker, isTrippedByEjection }: InstanceRecord): BreakerState {
  return breaker === undefined || isTrippedByEjection ? 'CLOSED' : breaker.state;
}
