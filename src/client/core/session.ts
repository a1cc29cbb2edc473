/**
 * Client-side session management: the open and attach handshake, heartbeats (touches), and the
 * session state as judged by the client's own clock.
 */
import type { OpenSessionResponse } from '../../gen/index.js';
import { UNHEARD_SESSIONS_MAX } from '../../model/client-limits.js';
import { CLOCK_RATE_ERROR } from '../../model/limits.js';
import type { ClientLogger, SessionDescription, SessionState } from '../types.js';
import { StateCell } from './observable.js';
import type { OperationBody, OperationPlan } from './operation.js';
import type { Entropy } from './random.js';

export interface SessionTerms {
  readonly timeoutMs: number;
  /** Disconnect grace period in milliseconds, or 0 for none. */
  readonly graceMs: number;
  /**
   * Whether the client declares the session lost by its own clock. False for sessions that own
   * nothing, which wait for the cluster to report the loss.
   */
  readonly losesByClock: boolean;
}

export type Belief = 'CONNECTED' | 'SUSPENDED' | 'LOST';

/** Maximum number of unacknowledged touches to track. Older ones are dropped. */
const TOUCHES_OPEN_MAX = 16;

/**
 * Tracks a session's state by the client's own clock, where ρ is the maximum clock rate error. The
 * session is CONNECTED while touches are acknowledged, and SUSPENDED after min(timeout, grace) * (1
 * - ρ) without an acknowledgement. It is LOST when the cluster reports so or after timeout * (1 -
 * ρ), which is before any leader could have expired it and released its nodes (S13).
 *
 * Invariant: every deadline counts from when the last acknowledged touch was sent, never from when
 * the acknowledgement arrived.
 *
 * A request to open a session may wait for a leader for longer than the timeout. That session is
 * alive, but the clock would immediately declare it lost, along with its first writes. A session is
 * therefore not usable, and cannot expire locally, until a touch has been acknowledged in time.
 */
export class SessionBelief {
  readonly terms: SessionTerms;
  state: Belief = 'SUSPENDED';
  /** Send time of the most recent acknowledged touch. */
  vouchedAtMs: number;
  /**
   * True once writes may be sent in the session. Until then it owns nothing. It never reverts to
   * false.
   */
  isUsable: boolean;
  #touchedAtMs: number;
  #touches = 0;
  #open: { readonly number: number; readonly sentAtMs: number }[] = [];

  /**
   * `sentAtMs` is when the request to open the session was sent. Call `onAttached` when its
   * response arrives.
   */
  constructor(terms: SessionTerms, sentAtMs: number) {
    this.terms = terms;
    this.vouchedAtMs = sentAtMs;
    this.isUsable = !terms.losesByClock;
    this.#touchedAtMs = sentAtMs;
  }

  /**
   * Heartbeat interval: one third of the session timeout or the grace period, whichever is shorter.
   */
  get touchIntervalMs(): number {
    return this.#shortMs / 3;
  }

  get touchDueMs(): number {
    return this.#touchedAtMs + this.touchIntervalMs;
  }

  /**
   * Time at which an unacknowledged touch suggests a hung member. It is early enough to attach to
   * another member before the session expires.
   */
  get doubtDueMs(): number {
    const [touch] = this.#open;
    return touch === undefined
      ? Number.POSITIVE_INFINITY
      : touch.sentAtMs + this.touchIntervalMs / 2;
  }

  /** Records that a touch is being sent and returns its number. */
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

  /**
   * Records a successful attach. It is a log entry, so it counts as an acknowledged touch. Pending
   * touches from the previous attachment are discarded.
   */
  attached(sentAtMs: number, nowMs: number): void {
    this.#open = [];
    this.#touchedAtMs = sentAtMs;
    this.#vouch(sentAtMs, nowMs);
  }

  lost(): void {
    this.state = 'LOST';
  }

  /** Updates the state from the clock. Must be called no later than `nextDueMs`. */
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

  // Deadlines are compared as absolute times, not durations. Floating-point sums and differences
  // round differently, and a timer that fires at a deadline must find it expired.
  get #suspectedAtMs(): number {
    return this.vouchedAtMs + this.#shortMs * (1 - CLOCK_RATE_ERROR);
  }

  get #lostAtMs(): number {
    if (!this.terms.losesByClock || !this.isUsable) return Number.POSITIVE_INFINITY;
    return this.vouchedAtMs + this.terms.timeoutMs * (1 - CLOCK_RATE_ERROR);
  }

  /**
   * Records an acknowledgement. One that arrives after a process pause may be too old to make the
   * session CONNECTED.
   */
  #vouch(sentAtMs: number, nowMs: number): void {
    if (this.state === 'LOST') return;
    this.vouchedAtMs = Math.max(this.vouchedAtMs, sentAtMs);
    // Require half of the timeout to remain, because the next touch may take as long as this one
    // did.
    this.isUsable ||= nowMs - this.vouchedAtMs < this.terms.timeoutMs / 2;
    if (this.isUsable && nowMs < this.#suspectedAtMs) this.state = 'CONNECTED';
  }
}

export interface SessionPlan {
  readonly timeoutMs: number;
  readonly graceMs: number;
  /**
   * If true, the session is opened by the first write. It owns no nodes, so it is lost only when
   * the cluster reports so.
   */
  readonly isLazy: boolean;
  /** An earlier, unconfirmed attempt to open the same session, whose secret is reused. */
  readonly earlier?: Unheard | undefined;
}

/**
 * A session whose open request got no response. It may still be opened, and a retry with the same
 * secret returns it.
 */
interface Unheard {
  readonly secret: Buffer;
  /** Number of open requests that were sent without a response. */
  readonly strays: number;
}

const SECRET_BYTES = 16;
/** Maximum number of abandoned attach requests that may still take effect late. */
const STRAYS_MAX = 16;

/**
 * Manages the session of one connection: its secret and ID, whether the current stream is attached
 * to it, and its state. A lazy session is opened by the first write and replaced when lost. Any
 * other session is opened immediately, and its loss is final. This class builds requests but does
 * not send them.
 */
export class SessionKeeper {
  readonly plan: SessionPlan;
  readonly #label: string;
  readonly #entropy: Entropy;
  readonly state = new StateCell<SessionState>('SUSPENDED');
  /**
   * The session secret. It is generated on first use, because most clients never open their lazy
   * session.
   */
  #secret: Buffer | undefined;
  id: number | undefined;
  #belief: SessionBelief | undefined;
  #standing: 'detached' | 'greeting' | 'attached' = 'detached';
  /** Request ID of the pending open or attach handshake. */
  #greetingId = 0;
  #greetedAtMs = 0;
  /** Number of handshakes rejected since the last successful one. */
  #refusals = 0;
  #movedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * Number of handshakes that got no response. A busy member may still process each of them later.
   */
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

  /**
   * The session timeout negotiated with the cluster, or the requested one until the session is
   * open.
   */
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

  /** Returns true if `id` is the request ID of the pending handshake. */
  isGreetedBy(id: number): boolean {
    return this.isGreeting && id === this.#greetingId;
  }

  /**
   * Starts a handshake with request ID `id` and returns its body. The request opens the session
   * (idempotently, by its secret) or attaches to the existing one.
   */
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

  /** Records a rejected handshake and returns the number of earlier consecutive rejections. */
  refused(): number {
    return this.#refusals++;
  }

  /** Returns the request that closes the session, or undefined if no session is attached. */
  closeRequest(): OperationPlan<void> | undefined {
    if (this.id === undefined || !this.isAttached) return undefined;
    const message = { id: 0, seq: 0, timeoutMs: 0, close: {} };
    return { message, isWrite: true, bytes: 64, read: () => undefined };
  }

  /** Records that the stream has ended, so the session is no longer attached. */
  detached(): void {
    if (this.isGreeting) this.#strays = Math.min(this.#strays + 1, STRAYS_MAX);
    this.#standing = 'detached';
  }

  /** Returns the number of the touch to send if one is due, otherwise 0. */
  takeTouch(nowMs: number): number {
    if (this.#belief === undefined || !this.isAttached) return 0;
    return nowMs >= this.#belief.touchDueMs ? this.#belief.sendTouch(nowMs) : 0;
  }

  touched(number: number, nowMs: number): void {
    this.#belief?.touched(number, nowMs);
    if (this.#belief !== undefined) this.state.set(this.#belief.state);
  }

  /** Updates the state from the clock. Returns true if the session has just expired locally. */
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

  /** Time at which the member must be probed because a touch is still unacknowledged. */
  get doubtDueMs(): number {
    return (this.isAttached ? this.#belief?.doubtDueMs : undefined) ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the next time at which the session's state can change through the clock alone. */
  believedUntilMs(nowMs: number): number {
    return this.#belief?.nextDueMs(nowMs) ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Handles a takeover of the session by another attachment. Returns true if the client should
   * reattach, because the cause may be its own late handshake. Returns false if another process is
   * using the session.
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

/** Logs the state changes of a session that the application depends on. */
export function logSession(keeper: SessionKeeper, log: ClientLogger): void {
  let before: SessionState | undefined;
  keeper.state.listen(() => {
    const { value } = keeper.state;
    const fields = { event: 'session.state', session: keeper.id, state: value };
    if (value === 'LOST') log.error(fields, 'session lost');
    else if (value === 'SUSPENDED')
      log.warn(fields, 'session suspended: the cluster is not responding');
    else if (value === 'CONNECTED') {
      log.info(fields, before === 'SUSPENDED' ? 'session resumed' : 'session open');
    } else if (value === 'CLOSED') log.info(fields, 'session closed');
    before = value;
  });
}

/**
 * Remembers sessions whose open request got no response. A member may still open each of them, and
 * they would linger until their timeout. Retries therefore reuse the same secret, so that waiting
 * for a leader does not leak sessions.
 */
export class UnheardSessions {
  readonly #plans: SessionPlan[] = [];

  /**
   * Returns the options for the next open attempt. It takes over a matching unconfirmed session, if
   * any, so that no other attempt uses it.
   */
  plan(timeoutMs: number, graceMs: number): SessionPlan {
    const isSame = (plan: SessionPlan) => plan.timeoutMs === timeoutMs && plan.graceMs === graceMs;
    const at = this.#plans.findIndex(isSame);
    const [found] = at < 0 ? [] : this.#plans.splice(at, 1);
    return found ?? { timeoutMs, graceMs, isLazy: false };
  }

  /** Remembers a session if it is still unconfirmed. Called after its connection is closed. */
  keep({ plan, unheard }: SessionKeeper): void {
    if (unheard === undefined) return;
    this.#plans.push({ ...plan, earlier: unheard });
    if (this.#plans.length > UNHEARD_SESSIONS_MAX) this.#plans.shift();
  }
}
