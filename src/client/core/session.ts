/** The session of one connection, and what its client may believe of it. */
import type { OpenSessionResponse } from '../../gen/index.js';
import { UNHEARD_SESSIONS_MAX } from '../../model/client-limits.js';
import { CLOCK_RATE_ERROR } from '../../model/limits.js';
import type { ClientLogger, SessionDescription, SessionState } from '../types.js';
import { StateCell } from './observable.js';
import type { OperationBody, OperationPlan } from './operation.js';
import type { Entropy } from './random.js';

export interface SessionTerms {
  readonly timeoutMs: number;
  /** 0: none. */
  readonly graceMs: number;
  /** False for sessions that own nothing: they wait for the cluster's word. */
  readonly losesByClock: boolean;
}

export type Belief = 'CONNECTED' | 'SUSPENDED' | 'LOST';

/** A touch unanswered through this many later ones is not waited for. */
const TOUCHES_OPEN_MAX = 16;

/**
 * What a client may believe of its session, by its own clock: pure. CONNECTED while touches are
 * acknowledged, SUSPENDED past min(timeout, grace)·(1 − ρ) without one, LOST when the cluster says so or
 * past timeout·(1 − ρ): before any leader could have ended it and given its names away (S13).
 * Invariant: every bound counts from when the last acknowledged touch was sent, never from its answer.
 *
 * A request to open a session may wait for a leader for longer than the timeout. Such a session is
 * alive, but the clock would declare it lost at once, along with the first writes sent in it. So it
 * is not usable, and cannot be lost by the clock, until a touch has been acknowledged in time.
 */
export class SessionBelief {
  readonly terms: SessionTerms;
  state: Belief = 'SUSPENDED';
  /** When the last acknowledged touch was sent. */
  vouchedAtMs: number;
  /** Whether writes may be sent in it. Until then it owns nothing. Never becomes false again. */
  isUsable: boolean;
  #touchedAtMs: number;
  #touches = 0;
  #open: { readonly number: number; readonly sentAtMs: number }[] = [];

  /** `sentAtMs`: when the request that opened it was sent; `attached` tells of its answer. */
  constructor(terms: SessionTerms, sentAtMs: number) {
    this.terms = terms;
    this.vouchedAtMs = sentAtMs;
    this.isUsable = !terms.losesByClock;
    this.#touchedAtMs = sentAtMs;
  }

  /** A third of whatever would end it first. */
  get touchIntervalMs(): number {
    return this.#shortMs / 3;
  }

  get touchDueMs(): number {
    return this.#touchedAtMs + this.touchIntervalMs;
  }

  /** A touch is unanswered for so long that its member may hang: early enough to attach elsewhere. */
  get doubtDueMs(): number {
    const [touch] = this.#open;
    return touch === undefined
      ? Number.POSITIVE_INFINITY
      : touch.sentAtMs + this.touchIntervalMs / 2;
  }

  /** Number of the touch to send now. */
  sendTouch(nowMs: number): number {
    this.#touches++;
    this.#touchedAtMs = nowMs;
    this.#open.push({ number: this.#touches, sentAtMs: nowMs });
    if (this.#open.length > TOUCHES_OPEN_MAX) this.#open.shift();
    return this.#touches;
  }

  touched(number: number, nowMs: number): void {
    const found = this.#open.find((touch) => touch.number === number);
    if (found === undefined) return;
    this.#open = this.#open.filter((touch) => touch.number > number);
    this.#vouch(found.sentAtMs, nowMs);
  }

  /** An attach is a log entry: as good as a touch. Touches of the former attachment are void. */
  attached(sentAtMs: number, nowMs: number): void {
    this.#open = [];
    this.#touchedAtMs = sentAtMs;
    this.#vouch(sentAtMs, nowMs);
  }

  lost(): void {
    this.state = 'LOST';
  }

  /** To be called at least when `nextDueMs` has come. */
  tick(nowMs: number): Belief {
    if (this.state === 'LOST') return this.state;
    if (nowMs >= this.#lostAtMs) this.state = 'LOST';
    else if (nowMs >= this.#suspectedAtMs) this.state = 'SUSPENDED';
    return this.state;
  }

  nextDueMs(nowMs: number): number {
    return nowMs < this.#suspectedAtMs ? this.#suspectedAtMs : this.#lostAtMs;
  }

  get #shortMs(): number {
    const { timeoutMs, graceMs } = this.terms;
    return graceMs > 0 ? Math.min(timeoutMs, graceMs) : timeoutMs;
  }

  // Points in time, not spans: a sum and a difference round differently, and whoever is woken at the one
  // must find the other come.
  get #suspectedAtMs(): number {
    return this.vouchedAtMs + this.#shortMs * (1 - CLOCK_RATE_ERROR);
  }

  get #lostAtMs(): number {
    if (!this.terms.losesByClock || !this.isUsable) return Number.POSITIVE_INFINITY;
    return this.vouchedAtMs + this.terms.timeoutMs * (1 - CLOCK_RATE_ERROR);
  }

  /** An answer that came after a standstill may be so old that it gives no reason for trust. */
  #vouch(sentAtMs: number, nowMs: number): void {
    if (this.state === 'LOST') return;
    this.vouchedAtMs = Math.max(this.vouchedAtMs, sentAtMs);
    // Half of the timeout must be left: the next touch may take as long as this one did.
    this.isUsable ||= nowMs - this.vouchedAtMs < this.terms.timeoutMs / 2;
    if (this.isUsable && nowMs < this.#suspectedAtMs) this.state = 'CONNECTED';
  }
}

export interface SessionPlan {
  readonly timeoutMs: number;
  readonly graceMs: number;
  /** Opened by the first change; owns nothing, so it waits for the cluster's word on its loss. */
  readonly isLazy: boolean;
  /** Asked for earlier, for the same purpose. */
  readonly earlier?: Unheard | undefined;
}

/** A session that was asked for and never heard of: it may yet be opened, and whoever asks again finds it. */
interface Unheard {
  readonly secret: Buffer;
  /** How often it was asked for. */
  readonly strays: number;
}

const SECRET_BYTES = 16;
/** Bounds how many late replies to attaches that we gave up are expected. */
const STRAYS_MAX = 16;

/**
 * The session of one connection: its secret and id, whether the open stream speaks for it, and what the
 * client may believe of it. A lazy one is opened by the first change and replaced when it is lost; any
 * other is opened at once, and its loss is final. It sends nothing itself.
 */
export class SessionKeeper {
  readonly plan: SessionPlan;
  readonly #label: string;
  readonly #entropy: Entropy;
  readonly state = new StateCell<SessionState>('SUSPENDED');
  /** Drawn when it is first needed: most clients open no session of this kind. */
  #secret: Buffer | undefined;
  id: number | undefined;
  #belief: SessionBelief | undefined;
  #standing: 'detached' | 'greeting' | 'attached' = 'detached';
  /** Of the request that opens or attaches it. */
  #greetingId = 0;
  #greetedAtMs = 0;
  /** Greetings since the last that was welcome. */
  #refusals = 0;
  #movedAtMs = Number.NEGATIVE_INFINITY;
  /** Greetings that went without an answer: a busy member may come to each of them later. */
  #strays = 0;

  constructor(plan: SessionPlan, label: string, entropy: Entropy) {
    this.plan = plan;
    this.#label = label;
    this.#entropy = entropy;
    this.#secret = plan.earlier?.secret;
    this.#strays = plan.earlier?.strays ?? 0;
  }

  get unheard(): Unheard | undefined {
    const isAsked = this.id === undefined && this.#strays > 0;
    return isAsked ? { secret: this.#secret!, strays: this.#strays } : undefined;
  }

  /** As negotiated, once it is open. */
  get timeoutMs(): number {
    return this.#belief?.terms.timeoutMs ?? this.plan.timeoutMs;
  }

  describe(nowMs: number, pending: number): SessionDescription | undefined {
    if (this.id === undefined || this.#belief === undefined) return undefined;
    const { timeoutMs, graceMs } = this.#belief.terms;
    const ageMs = Math.round(Math.max(0, nowMs - this.#belief.vouchedAtMs));
    return { id: this.id, state: this.state.value, timeoutMs, graceMs, ageMs, pending };
  }

  get isAttached(): boolean {
    return this.#standing === 'attached';
  }

  get canWrite(): boolean {
    return this.isAttached && this.#belief?.isUsable === true;
  }

  get isGreeting(): boolean {
    return this.#standing === 'greeting';
  }

  /** Whether that is the answer to its greeting. */
  isGreetedBy(id: number): boolean {
    return this.isGreeting && id === this.#greetingId;
  }

  /** What the request `id` says: it opens the session, idempotent by its secret, or attaches to it. */
  greet(id: number, nowMs: number): OperationBody {
    this.#standing = 'greeting';
    this.#greetingId = id;
    this.#greetedAtMs = nowMs;
    this.#secret ??= this.#entropy(SECRET_BYTES);
    const secret = this.#secret;
    if (this.id !== undefined) return { attach: { session: this.id, secret } };
    const { timeoutMs, graceMs } = this.plan;
    return { open: { secret, timeoutMs, graceMs, label: this.#label } };
  }

  greeted({ session, timeoutMs, graceMs }: OpenSessionResponse, nowMs: number): void {
    this.#standing = 'attached';
    this.#refusals = 0;
    this.id = session;
    const losesByClock = !this.plan.isLazy;
    this.#belief ??= new SessionBelief({ timeoutMs, graceMs, losesByClock }, this.#greetedAtMs);
    this.#belief.attached(this.#greetedAtMs, nowMs);
    this.state.set(this.#belief.state);
  }

  /** The greeting was turned away; returns how often that was so before. */
  refused(): number {
    return this.#refusals++;
  }

  /** The request that ends it; undefined when it is not there to be ended. */
  closeRequest(): OperationPlan<void> | undefined {
    if (this.id === undefined || !this.isAttached) return undefined;
    const message = { id: 0, seq: 0, timeoutMs: 0, close: {} };
    return { message, isWrite: true, bytes: 64, read: () => undefined };
  }

  /** The stream is gone. */
  detached(): void {
    if (this.isGreeting) this.#strays = Math.min(this.#strays + 1, STRAYS_MAX);
    this.#standing = 'detached';
  }

  /** Number of a touch that is due, or 0. */
  takeTouch(nowMs: number): number {
    if (this.#belief === undefined || !this.isAttached) return 0;
    return nowMs >= this.#belief.touchDueMs ? this.#belief.sendTouch(nowMs) : 0;
  }

  touched(number: number, nowMs: number): void {
    this.#belief?.touched(number, nowMs);
    if (this.#belief !== undefined) this.state.set(this.#belief.state);
  }

  /** True when it was lost just now, by our own clock. */
  tick(nowMs: number): boolean {
    const before = this.#belief?.state;
    if (this.#belief === undefined || before === 'LOST') return false;
    const now = this.#belief.tick(nowMs);
    if (now !== 'LOST') this.state.set(now);
    return now === 'LOST';
  }

  get touchDueMs(): number {
    return (this.isAttached ? this.#belief?.touchDueMs : undefined) ?? Number.POSITIVE_INFINITY;
  }

  /** When its member has to show that it is there. */
  get doubtDueMs(): number {
    return (this.isAttached ? this.#belief?.doubtDueMs : undefined) ?? Number.POSITIVE_INFINITY;
  }

  /** When the session's state may change by the clock alone. */
  believedUntilMs(nowMs: number): number {
    return this.#belief?.nextDueMs(nowMs) ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Another attachment took over. True: attach again, it may have been a late one of ours; false: another process
   * uses the session.
   */
  moved(nowMs: number): boolean {
    if (this.#strays > 0) {
      this.#strays--;
      return true;
    }
    const isInsistent = nowMs - this.#movedAtMs < this.timeoutMs;
    this.#movedAtMs = nowMs;
    return !isInsistent;
  }

  lost(): void {
    this.#belief?.lost();
    if (this.plan.isLazy) this.#startOver();
    else this.state.close('LOST');
  }

  closed(): void {
    this.#standing = 'detached';
    this.state.close('CLOSED');
  }

  #startOver(): void {
    this.#secret = undefined;
    this.id = undefined;
    this.#belief = undefined;
    this.#strays = 0;
    this.#standing = 'detached';
  }
}

/** Says what becomes of a session that its owner relies on. */
export function logSession(keeper: SessionKeeper, log: ClientLogger): void {
  let before: SessionState | undefined;
  keeper.state.listen(() => {
    const { value } = keeper.state;
    const fields = { event: 'session.state', session: keeper.id, state: value };
    if (value === 'LOST') log.error(fields, 'session lost');
    else if (value === 'SUSPENDED')
      log.warn(fields, 'session suspended: the cluster does not answer');
    else if (value === 'CONNECTED') {
      log.info(fields, before === 'SUSPENDED' ? 'session regained' : 'session open');
    } else if (value === 'CLOSED') log.info(fields, 'session closed');
    before = value;
  });
}

/**
 * Sessions that were asked for in vain. A member may yet come to the request and open them, and each would stand for
 * as long as its timeout: whoever tries until there is a leader asks for the same one again.
 */
export class UnheardSessions {
  readonly #plans: SessionPlan[] = [];

  /** Of the next attempt; what it takes up is nobody else's. */
  plan(timeoutMs: number, graceMs: number): SessionPlan {
    const isSame = (plan: SessionPlan) => plan.timeoutMs === timeoutMs && plan.graceMs === graceMs;
    const at = this.#plans.findIndex(isSame);
    const [found] = at < 0 ? [] : this.#plans.splice(at, 1);
    return found ?? { timeoutMs, graceMs, isLazy: false };
  }

  /** When its connection is closed. */
  keep({ plan, unheard }: SessionKeeper): void {
    if (unheard === undefined) return;
    this.#plans.push({ ...plan, earlier: unheard });
    if (this.#plans.length > UNHEARD_SESSIONS_MAX) this.#plans.shift();
  }
}
