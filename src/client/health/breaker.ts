/**
 * Circuit breaker for one instance or a whole service.
 *
 * - CLOSED: calls pass and are counted.
 * - OPEN: calls are blocked for a period that doubles, with jitter, each time the breaker reopens.
 * - HALF_OPEN: a few concurrent probe calls pass. That many successes close the breaker, and one
 *   failure reopens it.
 *
 * Calls that started before the breaker became half-open are ignored, because they reflect the
 * earlier state. Time and randomness are injected.
 */
import { equalJitterDelayMs } from '../../lib/backoff.js';
import type { Random } from '../../lib/environment.js';
import type { BreakerState } from '../api/balancing.js';
import type { BreakerTerms } from '../balancers/config.js';
import { SlidingCounts } from './window.js';

/**
 * Result of a call, as counted by a circuit breaker. Cancelled calls are not counted (see
 * `cancel`).
 */
export type CallResult = 'ok' | 'error';

export interface BreakerChange {
  readonly state: BreakerState;
  readonly reason: string;
}

const CALLS = 0;
const FAILURES = 1;
const SLOW = 2;
const KINDS = 3;

/**
 * Tolerance for floating-point error when a call's start time is recomputed from its end time and
 * latency.
 */
export const ROUNDING_MS = 1;

export class Breaker {
  #terms: BreakerTerms;
  readonly #random: Random;
  state: BreakerState = 'CLOSED';
  #counts: SlidingCounts;
  #failuresInRow = 0;
  /** Number of times that the breaker has opened since it last stayed closed for a long time. */
  #openings = 0;
  #openUntilMs = 0;
  #closedAtMs = Number.NEGATIVE_INFINITY;
  /** Calls that started before this time are ignored. */
  #countsFromMs = Number.NEGATIVE_INFINITY;
  /** Start times of the in-flight probe calls, at most `probes` of them. */
  #probes: number[] = [];
  #successes = 0;

  constructor(terms: BreakerTerms, random: Random) {
    this.#terms = terms;
    this.#random = random;
    this.#counts = new SlidingCounts(KINDS, terms.windowMs);
  }

  /** True if the breaker is open or half-open. */
  get isTurned(): boolean {
    return this.state !== 'CLOSED';
  }

  /**
   * Applies a new configuration. The state and backoff are kept; the window is reset if its length
   * changes.
   */
  retune(terms: BreakerTerms): void {
    if (terms.windowMs !== this.#terms.windowMs) {
      this.#counts = new SlidingCounts(KINDS, terms.windowMs);
    }
    this.#terms = terms;
  }

  /** Returns true if a call may proceed. The caller must then call `end` or `cancel`. */
  begin(nowMs: number): boolean {
    if (this.state !== 'HALF_OPEN') return this.state === 'CLOSED';
    const { probes, openMs } = this.#terms;
    if (this.#probes.length >= probes) this.#giveUp(nowMs - openMs);
    if (this.#probes.length >= probes) return false;
    this.#probes.push(nowMs);
    return true;
  }

  /**
   * Records a call's result and returns the state change, if any. `latencyMs` is the time since
   * `begin`, on the same clock as `nowMs`.
   */
  end(result: CallResult, latencyMs: number, nowMs: number): BreakerChange | undefined {
    const beganMs = nowMs - latencyMs;
    if (this.state === 'OPEN' || this.#isOfBefore(beganMs)) return undefined;
    if (this.state === 'CLOSED') return this.#count(result, latencyMs, nowMs);
    this.#giveBack(beganMs);
    return this.#probed(result, latencyMs, nowMs);
  }

  /** Releases a cancelled call without counting it. */
  cancel(latencyMs: number, nowMs: number): void {
    this.#giveBack(nowMs - latencyMs);
  }

  /** Moves an open breaker to half-open once its open period has elapsed. */
  pass(nowMs: number): BreakerChange | undefined {
    if (this.state !== 'OPEN' || nowMs < this.#openUntilMs) return undefined;
    this.state = 'HALF_OPEN';
    this.#countsFromMs = nowMs;
    this.#probes = [];
    this.#successes = 0;
    return { state: 'HALF_OPEN', reason: `allowing ${this.#terms.probes} concurrent probe calls` };
  }

  /** Returns when `tick` must next be called, or Infinity if nothing is scheduled. */
  nextDueMs(): number {
    return this.state === 'OPEN' ? this.#openUntilMs : Number.POSITIVE_INFINITY;
  }

  // ---- Closed state ----

  #count(result: CallResult, latencyMs: number, nowMs: number): BreakerChange | undefined {
    const isSlow = latencyMs >= this.#terms.slowMs;
    this.#counts.add(CALLS, nowMs);
    if (isSlow) this.#counts.add(SLOW, nowMs);
    if (result === 'ok') {
      this.#failuresInRow = 0;
    } else {
      this.#failuresInRow++;
      this.#counts.add(FAILURES, nowMs);
    }
    if (result === 'ok' && !isSlow) return undefined;
    const reason = this.#failure(result) ?? this.#excess(nowMs);
    return reason === undefined ? undefined : this.#open(reason, nowMs);
  }

  #failure(result: CallResult): string | undefined {
    const { consecutiveFailures } = this.#terms;
    if (result === 'ok' || consecutiveFailures === 0) return undefined;
    if (this.#failuresInRow < consecutiveFailures) return undefined;
    return `${this.#failuresInRow} consecutive failures`;
  }

  #excess(nowMs: number): string | undefined {
    const { minCalls, failurePercent, slowPercent } = this.#terms;
    const calls = this.#counts.total(CALLS, nowMs);
    if (calls < minCalls) return undefined;
    const failed = (this.#counts.total(FAILURES, nowMs) * 100) / calls;
    if (failed > 0 && failed >= failurePercent) return describeShare(failed, calls, 'failed');
    const slow = (this.#counts.total(SLOW, nowMs) * 100) / calls;
    if (slow > 0 && slow >= slowPercent) return describeShare(slow, calls, 'were slow');
    return undefined;
  }

  // ---- Half-open state ----

  #probed(result: CallResult, latencyMs: number, nowMs: number): BreakerChange | undefined {
    if (result === 'error') return this.#open('a probe call failed', nowMs);
    if (latencyMs >= this.#terms.slowMs) return this.#open('a probe call was slow', nowMs);
    this.#successes++;
    return this.#successes >= this.#terms.probes ? this.#close(nowMs) : undefined;
  }

  #isOfBefore(beganMs: number): boolean {
    return beganMs < this.#countsFromMs - ROUNDING_MS;
  }

  #giveBack(beganMs: number): void {
    const place = this.#probes.findIndex((probe) => Math.abs(probe - beganMs) <= ROUNDING_MS);
    if (place >= 0) this.#probes.splice(place, 1);
  }

  /**
   * Frees the slots of probes that started before `cutoffMs`, so that hung probes do not block new
   * ones forever.
   */
  #giveUp(beforeMs: number): void {
    this.#probes = this.#probes.filter((beganMs) => beganMs > beforeMs);
  }

  // ---- State transitions ----

  #open(reason: string, nowMs: number): BreakerChange {
    const { openMs, maxOpenMs } = this.#terms;
    const wasClosedForLong = this.state === 'CLOSED' && nowMs - this.#closedAtMs >= maxOpenMs;
    if (wasClosedForLong) this.#openings = 0;
    const backoff = { baseMs: openMs, maxMs: maxOpenMs };
    this.state = 'OPEN';
    this.#openUntilMs = nowMs + equalJitterDelayMs(backoff, this.#openings++, this.#random);
    this.#probes = [];
    return { state: 'OPEN', reason };
  }

  #close(nowMs: number): BreakerChange {
    this.state = 'CLOSED';
    this.#closedAtMs = nowMs;
    this.#failuresInRow = 0;
    this.#counts.clear();
    this.#probes = [];
    return { state: 'CLOSED', reason: `${this.#successes} consecutive probe calls succeeded` };
  }
}

function describeShare(percent: number, calls: number, what: string): string {
  return `${Math.round(percent)}% of ${calls} calls ${what}`;
}

/** An object that can own a circuit breaker, which is created on its first call. */
interface Guarded {
  breaker: Breaker | undefined;
}

/** Callback for breaker state changes. `holder` is undefined for the service-wide breaker. */
type Turned<T extends Guarded> = (guarded: T | undefined, change: BreakerChange) => void;

/** Configuration of the per-instance and service-wide breakers. An undefined one is disabled. */
interface BreakersTerms {
  readonly breaker: BreakerTerms | undefined;
  readonly serviceBreaker: BreakerTerms | undefined;
}

const NEVER_MS = Number.POSITIVE_INFINITY;
const SWITCHED_OFF: BreakerChange = { state: 'CLOSED', reason: 'circuit breakers were disabled' };

/**
 * The circuit breakers of one discovery view: an optional service-wide breaker, and one for each
 * instance that has been called. A call must pass both; if one admits it and the other rejects it,
 * neither counts it. State changes are reported through a callback.
 */
export class Breakers<T extends Guarded> {
  #terms: BreakersTerms;
  readonly #random: Random;
  readonly #turned: Turned<T>;
  readonly #service: Guarded;

  constructor(terms: BreakersTerms, random: Random, turned: Turned<T>) {
    this.#terms = terms;
    this.#random = random;
    this.#turned = turned;
    this.#service = { breaker: this.#create(terms.serviceBreaker) };
  }

  get serviceState(): BreakerState {
    return this.#service.breaker?.state ?? 'CLOSED';
  }

  /**
   * Returns true if the call may proceed. A call to an instance whose own breaker is open, as in
   * panic mode, is allowed but not counted. In panic mode a half-open breaker also admits more
   * calls than its probe limit.
   */
  begin(guarded: T, nowMs: number, isPanic: boolean): boolean {
    const service = this.#service.breaker;
    this.#tell(this.#service, service?.pass(nowMs));
    if (service?.begin(nowMs) === false) return false;
    guarded.breaker ??= this.#create(this.#terms.breaker);
    const { breaker } = guarded;
    if (breaker?.state !== 'HALF_OPEN' || breaker.begin(nowMs) || isPanic) return true;
    service?.cancel(0, nowMs);
    return false;
  }

  endOfService(result: CallResult, latencyMs: number, nowMs: number): void {
    this.#tell(this.#service, this.#service.breaker?.end(result, latencyMs, nowMs));
  }

  cancel({ breaker }: T, latencyMs: number, nowMs: number): void {
    breaker?.cancel(latencyMs, nowMs);
    this.#service.breaker?.cancel(latencyMs, nowMs);
  }

  /**
   * Advances the timers of the service-wide breaker and of `openHolders`, whose breakers may be
   * open.
   */
  pass(open: Iterable<T>, nowMs: number): void {
    for (const each of [this.#service, ...open]) this.#tell(each, each.breaker?.pass(nowMs));
  }

  /** Returns when the next open breaker becomes half-open, or Infinity if none is open. */
  nextDueMs(open: Iterable<T>): number {
    const dues = [this.#service, ...open].map(({ breaker }) => breaker?.nextDueMs() ?? NEVER_MS);
    return dues.reduce((a, b) => Math.min(a, b));
  }

  /** Applies a new configuration. Breakers keep their state, and disabled ones are removed. */
  retune(terms: BreakersTerms, all: Iterable<T>): void {
    this.#terms = terms;
    for (const guarded of all) this.#retune(guarded, terms.breaker);
    this.#retune(this.#service, terms.serviceBreaker);
    this.#service.breaker ??= this.#create(terms.serviceBreaker);
  }

  #retune(guarded: Guarded, terms: BreakerTerms | undefined): void {
    const { breaker } = guarded;
    if (terms !== undefined) return breaker?.retune(terms);
    guarded.breaker = undefined;
    if (breaker?.isTurned === true) this.#tell(guarded, SWITCHED_OFF);
  }

  #tell(guarded: Guarded, change: BreakerChange | undefined): void {
    if (change === undefined) return;
    this.#turned(guarded === this.#service ? undefined : (guarded as T), change);
  }

  #create(terms: BreakerTerms | undefined): Breaker | undefined {
    return terms && new Breaker(terms, this.#random);
  }
}
