/**
 * Whom to leave out for a while, by comparing the instances of a service with each other and by their errors in a
 * row: Envoy's outlier detection. Invariant: of the instances that are UP never more are out than `outMax` says, so
 * never all. Pure: time is handed in.
 */
import type { EjectionTerms } from '../balancers/config.js';

/** What is known of one instance for this. */
export interface Track {
  /** Of the list: only those that are UP are compared, and counted as out. */
  isUp: boolean;
  errorsInRow: number;
  /** Since the last sweep. */
  calls: number;
  errors: number;
  isOut: boolean;
  outUntilMs: number;
  /** Ejections, as far as sweeps without one have not made up for them. */
  times: number;
  /** Since when it is in; calls that began before tell of the time before. */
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

/** How many of so many may be out at once: the share, or one; and one always stays. */
export function outMax(instances: number, maxPercent: number): number {
  const share = Math.max(1, Math.floor((instances * maxPercent) / 100));
  return Math.max(0, Math.min(share, instances - 1));
}

export class Ejections<T extends Track> {
  #terms: EjectionTerms;
  readonly #out = new Set<T>();
  /** Of `#out`, those that are UP. */
  #upOut = 0;
  #instances = 0;
  /** Infinity: nothing was called since the last one. */
  sweepAtMs = Number.POSITIVE_INFINITY;

  constructor(terms: EjectionTerms) {
    this.#terms = terms;
  }

  /** `resize` follows, and the next call arms the next sweep. */
  retune(terms: EjectionTerms): void {
    this.#terms = terms;
    this.sweepAtMs = Number.POSITIVE_INFINITY;
  }

  /** The end of a call; why its instance has just been ejected for it, if it has. */
  end(track: T, isError: boolean, nowMs: number): string | undefined {
    if (track.isOut) return undefined;
    this.#armSweep(nowMs);
    track.calls++;
    if (isError) track.errors++;
    track.errorsInRow = isError ? track.errorsInRow + 1 : 0;
    const { consecutiveErrors } = this.#terms;
    if (!isError || consecutiveErrors === 0 || track.errorsInRow < consecutiveErrors)
      return undefined;
    return this.#eject(track, nowMs) ? `${track.errorsInRow} errors in a row` : undefined;
  }

  /** Those whose time is up; they are in again. */
  readmitDue(nowMs: number): T[] {
    const due = [...this.#out].filter(({ outUntilMs }) => nowMs >= outUntilMs);
    for (const track of due) this.readmit(track, nowMs);
    return due;
  }

  /** When a sweep is due: those that it has ejected. */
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

  /** So many are UP now, and who is may have changed; those that must come back for it, and are in again. */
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

  /** The instance is gone. */
  forget(track: T): void {
    if (this.#out.delete(track) && track.isUp) this.#upOut--;
  }

  /** When something is due; Infinity: nothing. */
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
 * Whose rate stands out among instances that do the same work, the worst first: by success rate against the others', or by the
 * share of its own calls that failed.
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

/** Per cent; below it a success rate stands out. 0: none does. */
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
  return `${rounded(success)} % of ${counts.calls} calls succeeded, less than ${rounded(least)} %`;
}

function tooManyFailures(
  { calls, errors }: Counts,
  { failurePercent }: EjectionTerms,
): string | undefined {
  const failed = (errors * 100) / calls;
  if (failurePercent === 0 || failed < failurePercent) return undefined;
  return `${rounded(failed)} % of ${calls} calls failed`;
}

function successOf({ calls, errors }: Counts): number {
  return ((calls - errors) * 100) / calls;
}

function rounded(percent: number): number {
  return Math.round(percent * 10) / 10;
}
