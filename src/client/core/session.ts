/**
 * Client-side session management: the open and attach handshake, heartbeats (touches), and the
 * session state as judged by the client's own clock.
 */

import type { OpenSessionResponse } from '../../common/gen/index.js';
import { UNCONFIRMED_SESSIONS_MAX } from '../../common/model/client-limits.js';
import { CLOCK_RATE_ERROR } from '../../common/model/limits.js';
import type { Delegator } from '../../common/model/session.js';
import { TCP_KEEPALIVE_MS } from '../limits.js';
import type { ClientLogger, SessionDescription, SessionState, StoredSession } from '../types.js';
import type { Entropy } from './entropy.js';
import { toTransientLog } from './log.js';
import { ObservableValue } from './observable.js';
import type { OperationBody, OperationPlan } from './operation.js';

export interface SessionTiming {
  readonly timeoutMs: number;
  /** Disconnect grace period in milliseconds, or 0 for none. */
  readonly graceMs: number;
  /**
   * Whether the client declares the session lost by its own clock. False for sessions that own
   * nothing, which wait for the cluster to report the loss.
   */
  readonly expiresLocally: boolean;
  /** See `SessionConfig`. */
  readonly isForRegistrations?: boolean | undefined;
  /** See `SessionConfig`. */
  readonly isResumable?: boolean | undefined;
}

/**
 * Returns whether TCP keepalive alone protects the session from its grace period. The grace period
 * starts when a member sees the connection close, even if the client's side is still open. The
 * client must then detect that and reattach in time, for which it needs no heartbeats if the grace
 * period is long enough. Other sessions than those of registrations always need them, because they
 * must be SUSPENDED before their locks can be released.
 */
function reliesOnTcpKeepalive({
  isForRegistrations,
  graceMs,
}: Pick<SessionTiming, 'isForRegistrations' | 'graceMs'>): boolean {
  return isForRegistrations === true && graceMs >= 2 * TCP_KEEPALIVE_MS;
}

export type LocalSessionState = 'CONNECTED' | 'SUSPENDED' | 'LOST';

/**
 * Maximum number of unacknowledged session heartbeats (touches) to track. Older ones are dropped.
 */
const PENDING_TOUCHES_MAX = 16;
/**
 * Heartbeats per timeout of a resumable session. The timeout counts from the last heartbeat, so a
 * killed process has at least nine tenths of it to restart.
 */
const RESUMABLE_TOUCHES_PER_TIMEOUT = 10;
/**
 * When a session that relies on TCP keepalive repeats an unacknowledged heartbeat. A member reports
 * a heartbeat to the leader for 4 s, so earlier retries would only add load to a slow cluster.
 */
const TOUCH_RETRY_MS = 3_000;

/**
 * Tracks a session's state by the client's own clock. The session is CONNECTED while its heartbeats
 * (touches) are acknowledged, and SUSPENDED after min(timeout, grace period) without an
 * acknowledgement. It is LOST when the cluster reports so or after the timeout. Both durations are
 * shortened by the maximum clock rate error, so that the client gives up before any leader could
 * have expired the session and released its nodes (S13). For a session that relies on TCP
 * keepalive, the time until SUSPENDED starts when a heartbeat is due or the connection is lost.
 *
 * A session that holds only registrations stays SUSPENDED instead of becoming LOST by the clock. It
 * protects no exclusive access, and replacing it would add load just when the cluster is slow.
 *
 * Invariant: deadlines count from when the last acknowledged heartbeat was sent, never from when
 * the acknowledgement arrived.
 *
 * A request to open a session may wait for a leader for longer than the timeout. That session is
 * alive, but the clock would immediately declare it lost, along with its first writes. A session is
 * therefore not usable, and cannot expire locally, until a heartbeat has been acknowledged in time.
 */
export class SessionStateTracker {
  readonly timing: SessionTiming;
  state: LocalSessionState = 'SUSPENDED';
  /** Send time of the most recent acknowledged heartbeat (touch). */
  lastAckedTouchAtMs: number;
  /**
   * True once a heartbeat has been acknowledged quickly enough for writes to be sent in the
   * session. It never reverts to false.
   */
  isUsable: boolean;
  #lastTouchAtMs: number;
  /** Time at which the session lost its connection, or Infinity while it is attached. */
  #detachedAtMs = Number.POSITIVE_INFINITY;
  #touchCount = 0;
  #pendingTouches: { readonly number: number; readonly sentAtMs: number }[] = [];

  /**
   * `sentAtMs` is when the request to open the session was sent. Call `onAttached` when its
   * response arrives.
   */
  constructor(timing: SessionTiming, sentAtMs: number) {
    this.timing = timing;
    this.lastAckedTouchAtMs = sentAtMs;
    this.isUsable = !timing.expiresLocally;
    this.#lastTouchAtMs = sentAtMs;
  }

  /**
   * Heartbeat interval: one third of the session timeout or the grace period, whichever is shorter.
   * A session that relies on TCP keepalive ignores the grace period.
   */
  get touchIntervalMs(): number {
    if (!reliesOnTcpKeepalive(this.timing)) return this.#shortestIntervalMs;
    const intervalMs = this.timing.timeoutMs / this.#touchesPerTimeout;
    return this.#pendingTouches.length === 0 ? intervalMs : Math.min(intervalMs, TOUCH_RETRY_MS);
  }

  get #shortestIntervalMs(): number {
    return this.#shortestTimeoutMs / this.#touchesPerTimeout;
  }

  get #touchesPerTimeout(): number {
    return this.timing.isResumable === true ? RESUMABLE_TOUCHES_PER_TIMEOUT : 3;
  }

  get touchDueMs(): number {
    return this.#lastTouchAtMs + this.touchIntervalMs;
  }

  /**
   * Time at which a heartbeat is due while requests are pending. They may be slow because of an
   * overload or a failure, for which the session should have most of its timeout left.
   */
  get busyTouchDueMs(): number {
    return Math.min(this.touchDueMs, this.#lastTouchAtMs + this.#shortestTimeoutMs / 3);
  }

  get hasPendingTouch(): boolean {
    return this.#pendingTouches.length > 0;
  }

  /** Returns whether a leader could have expired the session by now (S13). */
  mayHaveExpired(nowMs: number): boolean {
    return nowMs >= this.#lostAtMs;
  }

  /** Records that a heartbeat (touch) is being sent and returns its sequence number. */
  sendTouch(nowMs: number): number {
    this.#touchCount++;
    this.#lastTouchAtMs = nowMs;
    this.#pendingTouches.push({ number: this.#touchCount, sentAtMs: nowMs });
    if (this.#pendingTouches.length > PENDING_TOUCHES_MAX) this.#pendingTouches.shift();
    return this.#touchCount;
  }

  onTouchAcked(touchNumber: number, nowMs: number): void {
    const ackedTouch = this.#pendingTouches.find((touch) => touch.number === touchNumber);
    if (ackedTouch === undefined) return;
    this.#pendingTouches = this.#pendingTouches.filter((touch) => touch.number > touchNumber);
    this.#recordAck(ackedTouch.sentAtMs, nowMs);
  }

  /**
   * Records that the session was attached to a connection. The attach goes through the Raft log, so
   * it counts as an acknowledged heartbeat. Heartbeats still pending on the previous connection are
   * discarded.
   */
  onAttached(sentAtMs: number, nowMs: number): void {
    this.#pendingTouches = [];
    this.#lastTouchAtMs = sentAtMs;
    this.#detachedAtMs = Number.POSITIVE_INFINITY;
    this.#recordAck(sentAtMs, nowMs);
  }

  onDetached(nowMs: number): void {
    this.#detachedAtMs = Math.min(this.#detachedAtMs, nowMs);
  }

  markLost(): void {
    this.state = 'LOST';
  }

  /** Updates the state from the clock. Must be called no later than `nextDueMs`. */
  tick(nowMs: number): LocalSessionState {
    if (this.state === 'LOST') return this.state;
    if (this.mayHaveExpired(nowMs) && this.timing.isForRegistrations !== true) this.state = 'LOST';
    else if (nowMs >= this.#suspendAtMs) this.state = 'SUSPENDED';
    return this.state;
  }

  /** Returns the first deadline after `checkedAtMs`, the time of the last `tick`. */
  nextDueMs(checkedAtMs: number): number {
    if (this.timing.isForRegistrations === true && this.mayHaveExpired(checkedAtMs))
      return Number.POSITIVE_INFINITY;
    return checkedAtMs < this.#suspendAtMs ? this.#suspendAtMs : this.#lostAtMs;
  }

  get #shortestTimeoutMs(): number {
    const { timeoutMs, graceMs } = this.timing;
    return graceMs > 0 ? Math.min(timeoutMs, graceMs) : timeoutMs;
  }

  // Deadlines are compared as absolute times, not durations. Floating-point sums and differences
  // round differently, and a timer that fires at a deadline must find it expired.
  get #suspendAtMs(): number {
    const waitMs = this.#shortestTimeoutMs * (1 - CLOCK_RATE_ERROR);
    if (!reliesOnTcpKeepalive(this.timing)) return this.lastAckedTouchAtMs + waitMs;
    const touchDueMs = this.lastAckedTouchAtMs + this.timing.timeoutMs / 3;
    return Math.min(Math.min(touchDueMs, this.#detachedAtMs) + waitMs, this.#lostAtMs);
  }

  get #lostAtMs(): number {
    if (!this.timing.expiresLocally || !this.isUsable) return Number.POSITIVE_INFINITY;
    return this.lastAckedTouchAtMs + this.timing.timeoutMs * (1 - CLOCK_RATE_ERROR);
  }

  /**
   * Records a heartbeat acknowledgement. After a process pause, the heartbeat may be too old to
   * make the session CONNECTED again.
   */
  #recordAck(sentAtMs: number, nowMs: number): void {
    if (this.state === 'LOST') return;
    this.lastAckedTouchAtMs = Math.max(this.lastAckedTouchAtMs, sentAtMs);
    // The session becomes usable only if half of its timeout remains, because the next heartbeat's
    // round trip may take as long as this one did.
    this.isUsable ||= nowMs - this.lastAckedTouchAtMs < this.timing.timeoutMs / 2;
    if (this.isUsable && nowMs < this.#suspendAtMs) this.state = 'CONNECTED';
  }
}

export interface SessionConfig {
  readonly timeoutMs: number;
  readonly graceMs: number;
  /**
   * If true, the session is opened only on the first write. Such a session owns no ephemeral nodes,
   * so the client never expires it by its own clock.
   */
  readonly isLazy: boolean;
  /**
   * True if the session owns only instances, and its connection watches only their nodes. Nothing
   * depends on these watches being live, so bookmarks are needed only as often as heartbeats.
   */
  readonly isForRegistrations?: boolean | undefined;
  /** An earlier, unconfirmed attempt to open the same session, whose secret is reused. */
  readonly previousAttempt?: UnconfirmedSession | undefined;
  /** True if the secret is stored, so that other processes can attach to the session. */
  readonly isResumable?: boolean | undefined;
  /** The session of an earlier process, which is resumed if it still exists. */
  readonly stored?: StoredSession | undefined;
  /** A session that the client has given up. The connection attaches to it only to close it. */
  readonly lost?: LostSession | undefined;
}

interface LostSession {
  readonly id: number;
  readonly secret: Buffer;
}

/**
 * A session whose open request got no response. It may still be opened, and a retry with the same
 * secret returns it.
 */
interface UnconfirmedSession {
  readonly secret: Buffer;
  /** Number of open requests that were sent without a response. */
  readonly unansweredHandshakes: number;
}

const SECRET_BYTES = 16;
/**
 * Cap on the count of unanswered session handshakes, each of which a member may still process late.
 */
const UNANSWERED_HANDSHAKES_MAX = 16;

/** How a client describes itself in each session that it opens. */
interface SessionOwner {
  readonly label: string;
  readonly delegator?: Delegator;
}

/**
 * Manages the session of one connection: its secret and ID, whether the current stream is attached
 * to it, and its state. A lazy session is opened by the first write and replaced when lost. Any
 * other session is opened immediately, and its loss is final. This class builds requests but does
 * not send them.
 */
export class SessionManager {
  readonly config: SessionConfig;
  readonly #owner: SessionOwner;
  readonly #entropy: Entropy;
  readonly state = new ObservableValue<SessionState>('SUSPENDED');
  /** True while a session of registrations is past the time at which any other would be LOST. */
  readonly mayHaveExpired = new ObservableValue(false);
  /**
   * The session secret. It is generated on first use, because most clients never open their lazy
   * session.
   */
  #secret: Buffer | undefined;
  /** The stored session, until it is opened or dropped. */
  #stored: StoredSession | undefined;
  id: number | undefined;
  /** The session, if it has expired only by the client's clock. */
  #lost: LostSession | undefined;
  #tracker: SessionStateTracker | undefined;
  #attachState: 'detached' | 'greeting' | 'attached' = 'detached';
  /** Request ID of the pending open or attach handshake. */
  #handshakeId = 0;
  #handshakeSentAtMs = 0;
  /** Number of handshakes rejected since the last successful one. */
  #rejectionCount = 0;
  #movedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * Number of handshakes that got no response. A busy member may still process each of them later.
   */
  #unansweredHandshakes = 0;

  constructor(config: SessionConfig, owner: SessionOwner, entropy: Entropy) {
    this.config = config;
    this.#owner = owner;
    this.#entropy = entropy;
    this.#stored = config.stored;
    this.#secret = config.stored
      ? Buffer.from(config.stored.secret, 'hex')
      : (config.lost ?? config.previousAttempt)?.secret;
    this.id = config.lost?.id;
    this.#unansweredHandshakes = config.previousAttempt?.unansweredHandshakes ?? 0;
  }

  /** Returns the open session in the form in which it is stored. */
  toStored(clusterEpoch: string): StoredSession {
    return { secret: this.#secret!.toString('hex'), clusterEpoch };
  }

  /** Drops a stored session of another cluster epoch. `clusterEpoch` is empty if unknown. */
  dropStoredIfForeign(clusterEpoch: string): boolean {
    return clusterEpoch !== '' && clusterEpoch !== this.#stored?.clusterEpoch && this.dropStored();
  }

  /** Makes the next handshake open a new session. Returns false if none was being resumed. */
  dropStored(): boolean {
    if (this.#stored === undefined) return false;
    this.#stored = undefined;
    this.#secret = undefined;
    return true;
  }

  /**
   * True if the next handshake may carry a registration. A resumable session must be stored before
   * it owns an instance, and a reused secret may already have another first write.
   */
  get canOpenWithRegistration(): boolean {
    const { isForRegistrations, isResumable, previousAttempt } = this.config;
    return this.id === undefined && isForRegistrations === true && !isResumable && !previousAttempt;
  }

  /**
   * Drops a reused secret if its session owns the abandoned registration of an earlier attempt, so
   * that the instance expires with it. Returns true if the next handshake opens a new session.
   */
  dropReusedIfWritten(lastSeq: number): boolean {
    if (this.id !== undefined || this.config.previousAttempt === undefined || lastSeq === 0)
      return false;
    this.#reset();
    return true;
  }

  get unconfirmed(): UnconfirmedSession | undefined {
    const isUnconfirmed = this.id === undefined && this.#unansweredHandshakes > 0;
    return isUnconfirmed
      ? { secret: this.#secret!, unansweredHandshakes: this.#unansweredHandshakes }
      : undefined;
  }

  /**
   * The session timeout negotiated with the cluster, or the requested one until the session is
   * open.
   */
  get timeoutMs(): number {
    return this.#tracker?.timing.timeoutMs ?? this.config.timeoutMs;
  }

  describe(nowMs: number, pending: number): SessionDescription | undefined {
    if (this.id === undefined || this.#tracker === undefined) return undefined;
    const { timeoutMs, graceMs } = this.#tracker.timing;
    const ageMs = Math.round(Math.max(0, nowMs - this.#tracker.lastAckedTouchAtMs));
    return { id: this.id, state: this.state.value, timeoutMs, graceMs, ageMs, pending };
  }

  get secret(): Buffer | undefined {
    return this.#secret;
  }

  get isAttached(): boolean {
    return this.#attachState === 'attached';
  }

  get canWrite(): boolean {
    return this.isAttached && this.#tracker?.isUsable === true;
  }

  get isHandshaking(): boolean {
    return this.#attachState === 'greeting';
  }

  /** Returns true if `id` is the request ID of the pending handshake. */
  isHandshakeResponse(id: number): boolean {
    return this.isHandshaking && id === this.#handshakeId;
  }

  /**
   * Starts a handshake with request ID `id` and returns its body. The request opens the session
   * (idempotently, by its secret) or attaches to the existing one.
   */
  startHandshake(id: number, nowMs: number, registration?: OperationBody): OperationBody {
    this.#attachState = 'greeting';
    this.#handshakeId = id;
    this.#handshakeSentAtMs = nowMs;
    this.#secret ??= this.#entropy(SECRET_BYTES);
    const secret = this.#secret;
    if (this.id !== undefined) return { attach: { session: this.id, secret } };
    const { timeoutMs, graceMs } = this.config;
    const { register, watchInstance } = registration ?? {};
    return { open: { secret, timeoutMs, graceMs, ...this.#owner, register }, watchInstance };
  }

  onHandshakeAccepted({ session, timeoutMs, graceMs }: OpenSessionResponse, nowMs: number): void {
    this.#attachState = 'attached';
    this.#rejectionCount = 0;
    this.id = session;
    this.#stored = undefined;
    const { isLazy, isForRegistrations, isResumable } = this.config;
    this.#tracker ??= new SessionStateTracker(
      { timeoutMs, graceMs, expiresLocally: !isLazy, isForRegistrations, isResumable },
      this.#handshakeSentAtMs,
    );
    this.#tracker.onAttached(this.#handshakeSentAtMs, nowMs);
    this.#publishState(this.#tracker, nowMs);
  }

  #publishState(tracker: SessionStateTracker, nowMs: number): void {
    this.state.set(tracker.state);
    this.mayHaveExpired.set(tracker.mayHaveExpired(nowMs));
  }

  /** Records a rejected handshake and returns the number of earlier consecutive rejections. */
  onHandshakeRejected(): number {
    return this.#rejectionCount++;
  }

  /** Returns the request that closes the session, or undefined if no session is attached. */
  createCloseRequest(): OperationPlan<void> | undefined {
    if (this.id === undefined || !this.isAttached) return undefined;
    const message = { id: 0, seq: 0, timeoutMs: 0, close: {} };
    return { message, isWrite: true, bytes: 64, parseResponse: () => undefined };
  }

  /** Records that the stream has ended, so the session is no longer attached. */
  onDetached(nowMs: number): void {
    this.#tracker?.onDetached(nowMs);
    if (this.isHandshaking)
      this.#unansweredHandshakes = Math.min(
        this.#unansweredHandshakes + 1,
        UNANSWERED_HANDSHAKES_MAX,
      );
    this.#attachState = 'detached';
  }

  /** Returns the sequence number of the heartbeat (touch) to send if one is due, otherwise 0. */
  takeTouch(nowMs: number, hasPendingRequests: boolean): number {
    if (this.#tracker === undefined || !this.isAttached) return 0;
    const dueMs = hasPendingRequests ? this.#tracker.busyTouchDueMs : this.#tracker.touchDueMs;
    return nowMs >= dueMs ? this.#tracker.sendTouch(nowMs) : 0;
  }

  onTouchAcked(touchNumber: number, nowMs: number): void {
    this.#tracker?.onTouchAcked(touchNumber, nowMs);
    if (this.#tracker !== undefined) this.#publishState(this.#tracker, nowMs);
  }

  /** Updates the state from the clock. Returns true if the session has just expired locally. */
  tick(nowMs: number): boolean {
    const previousState = this.#tracker?.state;
    if (this.#tracker === undefined || previousState === 'LOST') return false;
    const currentState = this.#tracker.tick(nowMs);
    if (currentState === 'LOST') this.giveUp();
    else this.#publishState(this.#tracker, nowMs);
    return currentState === 'LOST';
  }

  /** Keeps the open session's ID and secret for `takeLost`. */
  giveUp(): void {
    this.#lost = { id: this.id!, secret: this.#secret! };
  }

  /** Returns the session if the client has given it up, although the cluster may still have it. */
  takeLost(): LostSession | undefined {
    const lost = this.#lost;
    this.#lost = undefined;
    return lost;
  }

  get touchDueMs(): number {
    return (this.isAttached ? this.#tracker?.touchDueMs : undefined) ?? Number.POSITIVE_INFINITY;
  }

  get hasPendingTouch(): boolean {
    return this.isAttached && this.#tracker?.hasPendingTouch === true;
  }

  /** Returns the first time after `checkedAtMs` at which the clock alone can change the state. */
  nextStateChangeMs(checkedAtMs: number): number {
    return this.#tracker?.nextDueMs(checkedAtMs) ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Handles a MOVED notice, which means that another connection attached to this session. Returns
   * true if the client should reattach, because the cause may be one of its own delayed handshakes.
   * Returns false if another process is using the session.
   */
  onMoved(nowMs: number): boolean {
    if (this.#unansweredHandshakes > 0) {
      this.#unansweredHandshakes--;
      return true;
    }
    const isRepeatedTakeover = nowMs - this.#movedAtMs < this.timeoutMs;
    this.#movedAtMs = nowMs;
    return !isRepeatedTakeover;
  }

  markLost(): void {
    this.#tracker?.markLost();
    if (this.config.isLazy) this.#reset();
    else this.state.close('LOST');
  }

  markClosed(): void {
    this.#attachState = 'detached';
    this.state.close('CLOSED');
  }

  #reset(): void {
    this.#secret = undefined;
    this.id = undefined;
    this.#tracker = undefined;
    this.#unansweredHandshakes = 0;
    this.#attachState = 'detached';
  }
}

/** Logs the state changes of a session that the application depends on. */
export function logSessionStateChanges(sessionManager: SessionManager, log: ClientLogger): void {
  let previousState: SessionState | undefined;
  sessionManager.state.listen(() => {
    const { value } = sessionManager.state;
    const fields = { event: 'session.state', session: sessionManager.id, state: value };
    if (value === 'LOST') toTransientLog(log).error(fields, 'session lost');
    else if (value === 'SUSPENDED')
      toTransientLog(log).warn(fields, 'session suspended: the cluster is not responding');
    else if (value === 'CONNECTED') {
      log.info(fields, previousState === 'SUSPENDED' ? 'session resumed' : 'session open');
    } else if (value === 'CLOSED') log.info(fields, 'session closed');
    previousState = value;
  });
  sessionManager.mayHaveExpired.listen(() => {
    if (!sessionManager.mayHaveExpired.value) return;
    const fields = { event: 'session.state', session: sessionManager.id, state: 'OVERDUE' };
    toTransientLog(log).warn(
      fields,
      'session may have expired with its registrations; still reconnecting',
    );
  });
}

/**
 * Remembers sessions whose open request got no response. A member may still open each of them, and
 * they would linger until their timeout. Retries therefore reuse the same secret, so that waiting
 * for a leader does not leak sessions.
 */
export class UnconfirmedSessions {
  readonly #configs: SessionConfig[] = [];

  /**
   * Returns the config for the next attempt to open a session. If an earlier attempt with the same
   * timeouts got no response, its secret is reused and removed from the list.
   */
  takeConfig(timeoutMs: number, graceMs: number): SessionConfig {
    const hasSameTimeouts = (candidate: SessionConfig) =>
      candidate.timeoutMs === timeoutMs && candidate.graceMs === graceMs;
    const index = this.#configs.findIndex(hasSameTimeouts);
    const [previousConfig] = index < 0 ? [] : this.#configs.splice(index, 1);
    return previousConfig ?? { timeoutMs, graceMs, isLazy: false };
  }

  /**
   * Remembers a session whose open request got no response, so that a retry can reuse its secret.
   * Called after its connection is closed.
   */
  remember({ config, unconfirmed }: SessionManager): void {
    if (unconfirmed === undefined) return;
    this.#configs.push({ ...config, previousAttempt: unconfirmed });
    if (this.#configs.length > UNCONFIRMED_SESSIONS_MAX) this.#configs.shift();
  }
}
