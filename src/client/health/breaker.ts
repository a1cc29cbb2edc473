/**
 * A circuit breaker, of one instance or of a whole service. CLOSED: calls pass and are counted. OPEN: none passes
 * until its time is up, which doubles at each return, with jitter. HALF_OPEN: a few at once find out; as many
 * successes close it, one failure opens it again. What began before it was half open is counted no more: those
 * calls tell of the time before. Pure: time and randomness are handed in.
 */
import { equalJitterDelayMs } from '../../lib/backoff.js';
import type { Random } from '../../lib/environment.js';
import type { BreakerState } from '../api/balancing.js';
import type { BreakerTerms } from '../balancers/config.js';
import { SlidingCounts } from './window.js';

/** What a call says; one that was cancelled says nothing (`cancel`). */
export type CallResult = 'ok' | 'error';

export interface BreakerChange {
  readonly state: BreakerState;
  readonly reason: string;
}

const CALLS = 0;
const FAILURES = 1;
const SLOW = 2;
const KINDS = 3;

/** Two readings of one clock subtracted from a third do not quite give the first. */
export const ROUNDING_MS = 1;

export class Breaker {
  #terms: BreakerTerms;
  readonly #random: Random;
  state: BreakerState = 'CLOSED';
  #counts: SlidingCounts;
  #failuresInRow = 0;
  /** Openings since it last stayed closed for long. */
  #openings = 0;
  #openUntilMs = 0;
  #closedAtMs = Number.NEGATIVE_INFINITY;
  /** Calls that began earlier are of the time before. */
  #countsFromMs = Number.NEGATIVE_INFINITY;
  /** When each probe that is out began; at most `probes`. */
  #probes: number[] = [];
  #successes = 0;

  constructor(terms: BreakerTerms, random: Random) {
    this.#terms = terms;
    this.#random = random;
    this.#counts = new SlidingCounts(KINDS, terms.windowMs);
  }

  /** Anything but closed. */
  get isTurned(): boolean {
    return this.state !== 'CLOSED';
  }

  /** Its state and its backoff stay; the window starts over when its length is another. */
  retune(terms: BreakerTerms): void {
    if (terms.windowMs !== this.#terms.windowMs) {
      this.#counts = new SlidingCounts(KINDS, terms.windowMs);
    }
    this.#terms = terms;
  }

  /** Whether the call may be made; if so, `end` or `cancel` follows. */
  begin(nowMs: number): boolean {
    if (this.state !== 'HALF_OPEN') return this.state === 'CLOSED';
    const { probes, openMs } = this.#terms;
    if (this.#probes.length >= probes) this.#giveUp(nowMs - openMs);
    if (this.#probes.length >= probes) return false;
    this.#probes.push(nowMs);
    return true;
  }

  /** `latencyMs`: since its `begin`, by the clock of `nowMs`. */
  end(result: CallResult, latencyMs: number, nowMs: number): BreakerChange | undefined {
    const beganMs = nowMs - latencyMs;
    if (this.state === 'OPEN' || this.#isOfBefore(beganMs)) return undefined;
    if (this.state === 'CLOSED') return this.#count(result, latencyMs, nowMs);
    this.#giveBack(beganMs);
    return this.#probed(result, latencyMs, nowMs);
  }

  /** The call said nothing: as if it had not been made. */
  cancel(latencyMs: number, nowMs: number): void {
    this.#giveBack(nowMs - latencyMs);
  }

  /** Half open, when its time is up. */
  pass(nowMs: number): BreakerChange | undefined {
    if (this.state !== 'OPEN' || nowMs < this.#openUntilMs) return undefined;
    this.state = 'HALF_OPEN';
    this.#countsFromMs = nowMs;
    this.#probes = [];
    this.#successes = 0;
    return { state: 'HALF_OPEN', reason: `${this.#terms.probes} calls at once test it` };
  }

  /** When `pass` has something to do; Infinity: nothing. */
  nextDueMs(): number {
    return this.state === 'OPEN' ? this.#openUntilMs : Number.POSITIVE_INFINITY;
  }

  // ---- Closed ----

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
    return `${this.#failuresInRow} failures in a row`;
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

  // ---- Half open ----

  #probed(result: CallResult, latencyMs: number, nowMs: number): BreakerChange | undefined {
    if (result === 'error') return this.#open('a test call failed', nowMs);
    if (latencyMs >= this.#terms.slowMs) return this.#open('a test call was slow', nowMs);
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

  /** Probes that never end must not keep their places for ever. */
  #giveUp(beforeMs: number): void {
    this.#probes = this.#probes.filter((beganMs) => beganMs > beforeMs);
  }

  // ---- Turning ----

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
    return { state: 'CLOSED', reason: `${this.#successes} calls in a row succeeded` };
  }
}

function describeShare(percent: number, calls: number, what: string): string {
  return `${Math.round(percent)} % of ${calls} calls ${what}`;
}

/** Something that can have a breaker; it is made at the first call. */
interface Guarded {
  breaker: Breaker | undefined;
}

/** `guarded` undefined: the service's. */
type Turned<T extends Guarded> = (guarded: T | undefined, change: BreakerChange) => void;

/** What is undefined is off. */
interface BreakersTerms {
  readonly breaker: BreakerTerms | undefined;
  readonly serviceBreaker: BreakerTerms | undefined;
}

const NEVER_MS = Number.POSITIVE_INFINITY;
const SWITCHED_OFF: BreakerChange = { state: 'CLOSED', reason: 'breakers are off' };

/**
 * The breakers of one view: that of the service, where it is asked for, and one of each instance that was called. A call has to pass both;
 * who is let go by one and refused by the other has not been anywhere. What turns is told to whoever keeps the book.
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
   * Whether the call may be made. Who is picked although its own breaker is open, as in a panic, is let go, and that
   * call is not counted; in a panic one that tries out lets more go than its probes.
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

  /** `open`: those whose own may be. */
  pass(open: Iterable<T>, nowMs: number): void {
    for (const each of [this.#service, ...open]) this.#tell(each, each.breaker?.pass(nowMs));
  }

  /** Infinity: nothing is due. */
  nextDueMs(open: Iterable<T>): number {
    const dues = [this.#service, ...open].map(({ breaker }) => breaker?.nextDueMs() ?? NEVER_MS);
    return dues.reduce((a, b) => Math.min(a, b));
  }

  /** States stay; without terms there are none. */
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
