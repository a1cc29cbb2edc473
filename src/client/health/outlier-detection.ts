/**
 * Outlier detection, as in Envoy: temporarily ejects instances that have consecutive errors or a
 * poor success rate compared with the others. Invariant: the number of ejected UP instances never
 * exceeds `getMaxEjected`, so at least one always remains. Time is injected.
 */
import type { EjectionTerms } from '../balancers/config.js';

/** Outlier detection state of one instance. */
export interface Track {
  /**
   * True if the instance is UP in the current list. Only such instances are compared and count
   * toward the ejection limit.
   */
  isUp: boolean;
  errorsInRow: number;
  /** Number of calls since the last sweep. `errors` covers the same period. */
  calls: number;
  errors: number;
  isOut: boolean;
  outUntilMs: number;
  /**
   * Ejection time multiplier. It increases with each ejection and decreases for each sweep interval
   * without one.
   */
  times: number;
  /**
   * Time at which the instance was added or last readmitted. Calls that started earlier are
   * ignored.
   */
  inSinceMs: number;
}

export interface Verdict<T> {
  readonly track: T;
  readonly reason: string;
}

export function createTrack(nowMs: number): Track {
  return {
    isUp: true,
    errorsInRow: 0,
    calls: 0,
    errors: 0,
    isOut: false,
    outUntilMs: 0,
    times: 0,
    inSinceMs: nowMs,
  };
}

/**
 * Returns how many instances may be ejected at once: `maxPercent` of them, at least one, but never
 * all.
 */
export function outMax(instances: number, maxPercent: number): number {
  const share = Math.max(1, Math.floor((instances * maxPercent) / 100));
  return Math.max(0, Math.min(share, instances - 1));
}

export class Ejections<T extends Track> {
  #terms: EjectionTerms;
  readonly #out = new Set<T>();
  /** Number of ejected instances that are UP. */
  #upOut = 0;
  #instances = 0;
  /** Time of the next sweep, or Infinity if there has been no call since the last one. */
  sweepAtMs = Number.POSITIVE_INFINITY;

  constructor(terms: EjectionTerms) {
    this.#terms = terms;
  }

  /**
   * Applies a new configuration. The caller must call `resize` afterwards; the next recorded call
   * schedules a sweep.
   */
  retune(terms: EjectionTerms): void {
    this.#terms = terms;
    this.sweepAtMs = Number.POSITIVE_INFINITY;
  }

  /** Records a call's result. Returns the reason if this ejected the instance. */
  end(track: T, isError: boolean, nowMs: number): string | undefined {
    if (track.isOut) return undefined;
    this.#armSweep(nowMs);
    track.calls++;
    if (isError) track.errors++;
    track.errorsInRow = isError ? track.errorsInRow + 1 : 0;
    const { consecutiveErrors } = this.#terms;
    if (!isError || consecutiveErrors === 0 || track.errorsInRow < consecutiveErrors)
      return undefined;
    return this.#eject(track, nowMs) ? `${track.errorsInRow} consecutive errors` : undefined;
  }

  /** Readmits and returns the instances whose ejection period has ended. */
  readmitDue(nowMs: number): T[] {
    const due = [...this.#out].filter(({ outUntilMs }) => nowMs >= outUntilMs);
    for (const track of due) this.readmit(track, nowMs);
    return due;
  }

  /** Runs the periodic success rate sweep if it is due. Returns the instances that it ejected. */
  sweepDue(tracks: Iterable<T>, nowMs: number): Verdict<T>[] {
    if (nowMs < this.sweepAtMs) return [];
    this.sweepAtMs = Number.POSITIVE_INFINITY;
    const counted = [...tracks];
    const judged = counted.filter(({ isUp, isOut }) => isUp && !isOut);
    const found = outliers(judged, this.#terms);
    const ejected = found.filter(({ track }) => this.#eject(track, nowMs));
    for (const track of counted) {
      track.calls = 0;
      track.errors = 0;
    }
    return ejected;
  }

  /**
   * Updates the number of UP instances. Readmits and returns the ejected instances that now exceed
   * the ejection limit.
   */
  resize(instances: number, nowMs: number): T[] {
    this.#instances = instances;
    const up = [...this.#out].filter(({ isUp }) => isUp);
    this.#upOut = up.length;
    const excess = up.length - outMax(instances, this.#terms.maxPercent);
    if (excess <= 0) return [];
    const first = up.sort((a, b) => a.outUntilMs - b.outUntilMs).slice(0, excess);
    for (const track of first) this.readmit(track, nowMs);
    return first;
  }

  readmit(track: T, nowMs: number): void {
    this.forget(track);
    track.isOut = false;
    track.inSinceMs = nowMs;
    track.errorsInRow = 0;
    track.calls = 0;
    track.errors = 0;
  }

  /** Removes an instance from the ejected set, for example because it was deregistered. */
  forget(track: T): void {
    if (this.#out.delete(track) && track.isUp) this.#upOut--;
  }

  /** Returns the time of the next sweep or readmission, or Infinity if there is none. */
  nextDueMs(): number {
    let dueMs = this.sweepAtMs;
    for (const { outUntilMs } of this.#out) dueMs = Math.min(dueMs, outUntilMs);
    return dueMs;
  }

  #armSweep(nowMs: number): void {
    if (this.sweepAtMs !== Number.POSITIVE_INFINITY) return;
    const { deviations, failurePercent, sweepMs } = this.#terms;
    if (deviations > 0 || failurePercent > 0) this.sweepAtMs = nowMs + sweepMs;
  }

  #eject(track: T, nowMs: number): boolean {
    const { maxPercent, sweepMs, baseMs, maxMs } = this.#terms;
    if (!track.isUp || this.#upOut >= outMax(this.#instances, maxPercent)) return false;
    const sweepsIn = Math.max(0, Math.floor((nowMs - track.inSinceMs) / sweepMs));
    track.times = Math.max(0, track.times - sweepsIn) + 1;
    track.isOut = true;
    track.outUntilMs = nowMs + Math.min(baseMs * track.times, Math.max(baseMs, maxMs));
    this.#out.add(track);
    this.#upOut++;
    return true;
  }
}

type Counts = Readonly<Pick<Track, 'calls' | 'errors'>>;

/**
 * Returns the outliers, worst first: instances whose success rate is far below the mean, or whose
 * own failure rate reaches the threshold.
 */
export function outliers<T extends Counts>(
  tracks: readonly T[],
  terms: EjectionTerms,
): Verdict<T>[] {
  const judged = tracks.filter(({ calls }) => calls >= terms.minRequests);
  if (judged.length < terms.minInstances) return [];
  const least = leastSuccess(judged, terms.deviations);
  const found: Verdict<T>[] = [];
  for (const track of judged.sort((a, b) => successOf(a) - successOf(b))) {
    const reason = tooLittleSuccess(track, least) ?? tooManyFailures(track, terms);
    if (reason !== undefined) found.push({ track, reason });
  }
  return found;
}

/**
 * Returns the success rate, in percent, below which an instance is an outlier. Returns 0 if this
 * check is disabled.
 */
function leastSuccess(judged: readonly Counts[], deviations: number): number {
  if (deviations === 0) return 0;
  let sum = 0;
  for (const counts of judged) sum += successOf(counts);
  const mean = sum / judged.length;
  let squares = 0;
  for (const counts of judged) squares += (successOf(counts) - mean) ** 2;
  return mean - deviations * Math.sqrt(squares / judged.length);
}

function tooLittleSuccess(counts: Counts, least: number): string | undefined {
  const success = successOf(counts);
  if (success >= least) return undefined;
  return `${rounded(success)}% of ${counts.calls} calls succeeded, below the threshold of ${rounded(least)}%`;
}

function tooManyFailures(
  { calls, errors }: Counts,
  { failurePercent }: EjectionTerms,
): string | undefined {
  const failed = (errors * 100) / calls;
  if (failurePercent === 0 || failed < failurePercent) return undefined;
  return `${rounded(failed)}% of ${calls} calls failed`;
}

function successOf({ calls, errors }: Counts): number {
  return ((calls - errors) * 100) / calls;
}

function rounded(percent: number): number {
  return Math.round(percent * 10) / 10;
}
