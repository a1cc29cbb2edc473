/**
 * Outlier detection, as in Envoy: decides which instances are ejected, for consecutive errors or a
 * poor success rate compared with the others, and for how long. The instance's circuit breaker ends
 * the ejection. Invariant: the number of ejected UP instances never exceeds `getMaxEjected`, so at
 * least one always remains. Time is injected.
 */
import type { EjectionConfig } from '../balancers/config.js';

/** Outlier detection state of one instance. */
export interface OutlierState {
  /**
   * True if the instance is UP in the current list. Only such instances are compared and count
   * toward the ejection limit.
   */
  isUp: boolean;
  consecutiveErrorCount: number;
  /** Number of calls since the last periodic success rate comparison. */
  calls: number;
  /** Number of failed calls since the last periodic success rate comparison. */
  errors: number;
  isEjected: boolean;
  ejectedUntilMs: number;
  /**
   * Ejection time multiplier. It increases with each ejection and decreases for each sweep interval
   * without one.
   */
  ejectionCount: number;
  /** Time at which the instance was added or last readmitted. */
  admittedAtMs: number;
}

export interface Outlier<T> {
  readonly state: T;
  readonly reason: string;
}

export function createOutlierState(nowMs: number): OutlierState {
  return {
    isUp: true,
    consecutiveErrorCount: 0,
    calls: 0,
    errors: 0,
    isEjected: false,
    ejectedUntilMs: 0,
    ejectionCount: 0,
    admittedAtMs: nowMs,
  };
}

export function clearCounts(state: OutlierState): void {
  state.consecutiveErrorCount = 0;
  state.calls = 0;
  state.errors = 0;
}

/**
 * Returns how many instances may be ejected at once: `maxPercent` of them, at least one, but never
 * all.
 */
export function getMaxEjected(instanceCount: number, maxPercent: number): number {
  const allowedCount = Math.max(1, Math.floor((instanceCount * maxPercent) / 100));
  return Math.max(0, Math.min(allowedCount, instanceCount - 1));
}

export class OutlierDetector<T extends OutlierState> {
  #config: EjectionConfig;
  readonly #ejected = new Set<T>();
  /** Number of ejected instances that are UP. */
  #ejectedUpCount = 0;
  #instanceCount = 0;
  /**
   * Time of the next success rate comparison (sweep), or Infinity if there has been no call since
   * the last one.
   */
  sweepAtMs = Number.POSITIVE_INFINITY;

  constructor(config: EjectionConfig) {
    this.#config = config;
  }

  /**
   * Applies a new configuration. The caller must then call `resize` to enforce the new ejection
   * limit. The success rate comparison is rescheduled on the next recorded call.
   */
  reconfigure(config: EjectionConfig): void {
    this.#config = config;
    this.sweepAtMs = Number.POSITIVE_INFINITY;
  }

  /**
   * Records a call's result. Returns the reason if this ejected the instance. An error that the
   * instances share counts only toward the rates.
   */
  recordResult(state: T, isError: boolean, nowMs: number, isShared = false): string | undefined {
    if (state.isEjected) return undefined;
    this.#armSweep(nowMs);
    state.calls++;
    if (isError) state.errors++;
    if (isShared) return undefined;
    state.consecutiveErrorCount = isError ? state.consecutiveErrorCount + 1 : 0;
    const { consecutiveErrors } = this.#config;
    if (!isError || consecutiveErrors === 0 || state.consecutiveErrorCount < consecutiveErrors)
      return undefined;
    return this.eject(state, nowMs)
      ? `${state.consecutiveErrorCount} consecutive errors`
      : undefined;
  }

  /** Runs the periodic success rate sweep if it is due. Returns the instances that it ejected. */
  sweepIfDue(states: Iterable<T>, nowMs: number): Outlier<T>[] {
    if (nowMs < this.sweepAtMs) return [];
    this.sweepAtMs = Number.POSITIVE_INFINITY;
    const allStates = [...states];
    const eligibleStates = allStates.filter(({ isUp, isEjected }) => isUp && !isEjected);
    const outlierList = findOutliers(eligibleStates, this.#config);
    const ejectedOutliers = outlierList.filter(({ state }) => this.eject(state, nowMs));
    for (const state of allStates) {
      state.calls = 0;
      state.errors = 0;
    }
    return ejectedOutliers;
  }

  /**
   * Updates the number of UP instances. Readmits and returns the ejected instances that now exceed
   * the ejection limit.
   */
  resize(instanceCount: number, nowMs: number): T[] {
    this.#instanceCount = instanceCount;
    const ejectedUpStates = [...this.#ejected].filter(({ isUp }) => isUp);
    this.#ejectedUpCount = ejectedUpStates.length;
    const excessCount =
      ejectedUpStates.length - getMaxEjected(instanceCount, this.#config.maxPercent);
    if (excessCount <= 0) return [];
    const statesToReadmit = ejectedUpStates
      .sort((a, b) => a.ejectedUntilMs - b.ejectedUntilMs)
      .slice(0, excessCount);
    for (const state of statesToReadmit) this.readmit(state, nowMs);
    return statesToReadmit;
  }

  readmit(state: T, nowMs: number): void {
    this.remove(state);
    state.isEjected = false;
    state.admittedAtMs = nowMs;
    clearCounts(state);
  }

  /** Removes an instance from the ejected set, for example because it was deregistered. */
  remove(state: T): void {
    if (this.#ejected.delete(state) && state.isUp) this.#ejectedUpCount--;
  }

  #armSweep(nowMs: number): void {
    if (this.sweepAtMs !== Number.POSITIVE_INFINITY) return;
    const { deviations, failurePercent, sweepMs } = this.#config;
    if (deviations > 0 || failurePercent > 0) this.sweepAtMs = nowMs + sweepMs;
  }

  /**
   * Ejects an instance, unless the ejection limit is reached. If it was readmitted early, its last
   * ejection continues.
   */
  eject(state: T, nowMs: number): boolean {
    const { maxPercent, sweepMs, baseMs, maxMs } = this.#config;
    if (!state.isUp || this.#ejectedUpCount >= getMaxEjected(this.#instanceCount, maxPercent))
      return false;
    if (nowMs >= state.ejectedUntilMs) {
      const healthyIntervals = Math.max(0, Math.floor((nowMs - state.admittedAtMs) / sweepMs));
      state.ejectionCount = Math.max(0, state.ejectionCount - healthyIntervals) + 1;
      const durationMs = Math.min(baseMs * state.ejectionCount, Math.max(baseMs, maxMs));
      state.ejectedUntilMs = nowMs + durationMs;
    }
    state.isEjected = true;
    this.#ejected.add(state);
    this.#ejectedUpCount++;
    return true;
  }
}

type Counts = Readonly<Pick<OutlierState, 'calls' | 'errors'>>;

/**
 * Returns the outliers, worst first: instances whose success rate is far below the mean, or whose
 * own failure rate reaches the threshold.
 */
export function findOutliers<T extends Counts>(
  states: readonly T[],
  config: EjectionConfig,
): Outlier<T>[] {
  const eligibleStates = states.filter(({ calls }) => calls >= config.minRequests);
  if (eligibleStates.length < config.minInstances) return [];
  const successThreshold = getSuccessThreshold(eligibleStates, config.deviations);
  const total = { calls: 0, errors: 0 };
  for (const { calls, errors } of eligibleStates) {
    total.calls += calls;
    total.errors += errors;
  }
  const outlierList: Outlier<T>[] = [];
  for (const state of eligibleStates.sort((a, b) => getSuccessRate(a) - getSuccessRate(b))) {
    const reason =
      (exceedsChance(state, total) ? checkSuccessRate(state, successThreshold) : undefined) ??
      checkFailureRate(state, config);
    if (reason !== undefined) outlierList.push({ state, reason });
  }
  return outlierList;
}

/**
 * Returns the success rate, in percent, below which an instance is an outlier. Returns 0 if this
 * check is disabled.
 */
function getSuccessThreshold(eligibleStates: readonly Counts[], deviations: number): number {
  if (deviations === 0) return 0;
  let sum = 0;
  for (const counts of eligibleStates) sum += getSuccessRate(counts);
  const mean = sum / eligibleStates.length;
  let sumOfSquares = 0;
  for (const counts of eligibleStates) sumOfSquares += (getSuccessRate(counts) - mean) ** 2;
  return mean - deviations * Math.sqrt(sumOfSquares / eligibleStates.length);
}

/** The standard errors by which an instance's error count must exceed its part of all errors. */
const STANDARD_ERRORS_MIN = 4;

/**
 * Returns true if an instance has more errors than chance explains. The deviation from the mean does
 * not show that: a single error is two standard deviations among five instances.
 */
function exceedsChance({ calls, errors }: Counts, total: Counts): boolean {
  const rate = total.errors / total.calls;
  const variance = calls * rate * (1 - rate) * (1 - calls / total.calls);
  return errors - calls * rate > STANDARD_ERRORS_MIN * Math.sqrt(variance);
}

function checkSuccessRate(counts: Counts, successThreshold: number): string | undefined {
  const successRate = getSuccessRate(counts);
  if (successRate >= successThreshold) return undefined;
  return `${roundToTenth(successRate)}% of ${counts.calls} calls succeeded, below the threshold of ${roundToTenth(successThreshold)}%`;
}

function checkFailureRate(
  { calls, errors }: Counts,
  { failurePercent }: EjectionConfig,
): string | undefined {
  const failureRate = (errors * 100) / calls;
  if (failurePercent === 0 || failureRate < failurePercent) return undefined;
  return `${roundToTenth(failureRate)}% of ${calls} calls failed`;
}

function getSuccessRate({ calls, errors }: Counts): number {
  return ((calls - errors) * 100) / calls;
}

function roundToTenth(percent: number): number {
  return Math.round(percent * 10) / 10;
}
