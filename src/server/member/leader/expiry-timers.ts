/**
 * The leader's session expiry timers (a timer wheel), covering session timeouts and disconnect
 * grace periods. They run on *credited* time: each tick adds at most two tick lengths, so a pause
 * of the leader does not expire sessions (guarantee S6). The timers are not replicated; a new
 * leader restarts all of them. This class only finds due sessions; the caller proposes their expiry
 * after a quorum round.
 *
 * Invariant: no session is due before its timeout (or grace) has elapsed in credited time since its
 * last touch.
 */

import { DEPARTURE_WINDOW_MS } from '../../../common/catalog/service-health.js';
import type { ExpireOverride, LeaderCommand } from '../../../common/model/command.js';
import type { ExpireHost } from '../../../common/model/host-commands.js';
import type { MemberId, SessionId } from '../../../common/model/id-types.js';
import {
  MASS_DISCONNECT_SESSIONS_MIN,
  MASS_DISCONNECT_SHARE,
} from '../../../common/model/limits.js';
import { qualifyName } from '../../../common/model/namespace.js';
import type { InstanceOverride } from '../../../common/model/node.js';
import type { SessionInfo } from '../../../common/model/session.js';
import type { OwnerReview } from '../../state/rbac/revocation.js';
import type { Tree } from '../../state/state-machine.js';
import type { Reapable } from '../../state/state-queries.js';
import {
  EXPIRED_NODES_PER_TICK_MAX,
  EXPIRIES_PER_TICK_MAX,
  REAPS_PER_TICK_MAX,
  RESPONSIVE_AFTER_MS,
} from '../limits.js';
import { CreditedClock, type Instant, TimerWheel, type WheelTimer } from './timer-wheel.js';

export type TimedSession = Pick<
  SessionInfo,
  'id' | 'epoch' | 'timeoutMs' | 'graceMs' | 'detached' | 'lastRevision' | 'lockCount'
> & {
  /** The member of its last connection. Unset if its client can renew it through any member. */
  readonly attachedTo?: MemberId;
};

interface ExpiryTimer extends WheelTimer {
  readonly session: SessionId;
  readonly attachedTo: MemberId | undefined;
  epoch: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  touchedAt: Instant;
  /** Start of the grace period after a disconnect. Undefined while none is running. */
  graceStartedAt: Instant | undefined;
  /**
   * True once the session's expiry has been proposed. From then on, its heartbeats are no longer
   * acknowledged.
   */
  isExpiring: boolean;
  /**
   * Identifies, by its attach epoch, the session's connection whose disconnect was already counted.
   * Members report a disconnect repeatedly, and it must be counted only once.
   */
  droppedEpoch: number;
}

/** A session whose timeout or disconnect grace period has elapsed. */
export interface DueSession {
  readonly session: SessionId;
  readonly epoch: number;
  readonly cause: 'expiry' | 'grace';
}

export class SessionExpiryWheel {
  readonly #timers = new Map<SessionId, ExpiryTimer>();
  readonly #wheel: TimerWheel<ExpiryTimer>;
  /**
   * Times of recent client disconnects of sessions that have a grace period, oldest first. Used to
   * detect a mass disconnect.
   */
  #drops: number[] = [];
  /** Sessions whose client has closed the connection, except in a mass disconnect. */
  readonly #closed = new Set<SessionId>();
  /**
   * Disconnected sessions that have no grace period. They are counted separately for mass
   * disconnect detection.
   */
  readonly #closedWithoutGrace = new Set<SessionId>();
  /** Lock sessions have no connection, so they do not count toward a mass disconnect. */
  readonly #lockSessions = new Set<SessionId>();
  /** For each responsive member, the time from which a heartbeat shows that the client is there. */
  #responsiveSince = new Map<MemberId | undefined, number>();
  #massCloseUntil = 0;
  #graceSessions = 0;
  #longestGraceMs = 0;
  /**
   * Longest timeout among sessions with a grace period, which bounds how long recovery from a mass
   * disconnect can take.
   */
  #longestTimeoutMs = 0;
  #graceSuspendedUntil = 0;

  constructor(tickMs: number) {
    this.#wheel = new TimerWheel(tickMs, (timer) =>
      Math.min(this.#getExpiryTime(timer), this.#getGraceDeadline(timer)),
    );
  }

  get count(): number {
    return this.#timers.size;
  }

  /** Milliseconds since this member became the leader, excluding process pauses. */
  get now(): number {
    return this.#wheel.now;
  }

  /** The clock of the timers, for other timeouts that overload must postpone equally. */
  get clock(): Pick<CreditedClock, 'instant' | 'getDeadline'> {
    return this.#wheel;
  }

  /**
   * Returns the time of the session's last heartbeat on the leader's timer clock, or undefined if
   * the session is unknown.
   */
  getLastTouchTime(session: SessionId): number | undefined {
    return this.#timers.get(session)?.touchedAt.now;
  }

  /**
   * Returns whether the session has sent no heartbeat for half its timeout, although its client has
   * not closed the connection.
   */
  isSilent(session: SessionId): boolean {
    const timer = this.#timers.get(session);
    if (timer === undefined || this.#closed.has(session)) return false;
    return this.now - timer.touchedAt.now >= timer.timeoutMs / 2;
  }

  /**
   * Returns whether the session has missed its touches for the full timeout, so that its expiry is
   * about to be proposed, or is only postponed by overload.
   */
  isOverdue(session: SessionId): boolean {
    if (!this.isSilent(session)) return false;
    const { touchedAt, timeoutMs } = this.#timers.get(session)!;
    return touchedAt.now + timeoutMs <= this.now;
  }

  get isGraceSuspended(): boolean {
    return this.now < this.#graceSuspendedUntil;
  }

  /**
   * Starts the expiry timers of all sessions on a new leader. If many sessions are already
   * disconnected, a mass disconnect is assumed and grace periods are suspended.
   */
  startAll(sessions: Iterable<TimedSession>): void {
    let detachedCount = 0;
    for (const session of sessions) {
      this.start(session);
      if (session.detached && session.graceMs > 0) detachedCount++;
    }
    if (this.#isMassDisconnect(detachedCount)) this.#suspendGraces();
  }

  /**
   * Starts a full timer for a session that was opened, attached, or found when this member became
   * leader.
   */
  start(session: TimedSession): void {
    const { epoch, timeoutMs, graceMs, attachedTo } = session;
    this.end(session.id);
    if (timeoutMs === 0) return;
    if (session.lockCount !== undefined) this.#lockSessions.add(session.id);
    const touchedAt = this.#wheel.instant;
    const graceStartedAt = session.detached && graceMs > 0 ? touchedAt : undefined;
    const state = { session: session.id, slot: 0, isExpiring: false, droppedEpoch: 0 };
    const timer = { epoch, timeoutMs, graceMs, attachedTo, touchedAt, graceStartedAt, ...state };
    this.#timers.set(session.id, timer);
    if (graceStartedAt !== undefined) this.#closed.add(session.id);
    if (graceMs > 0) {
      this.#graceSessions++;
      this.#longestTimeoutMs = Math.max(this.#longestTimeoutMs, timeoutMs);
    }
    this.#longestGraceMs = Math.max(this.#longestGraceMs, graceMs);
    this.#wheel.schedule(timer);
  }

  end(session: SessionId): void {
    const timer = this.#timers.get(session);
    if (timer === undefined) return;
    this.#timers.delete(session);
    this.#lockSessions.delete(session);
    this.#closed.delete(session);
    this.#closedWithoutGrace.delete(session);
    if (timer.graceMs > 0) this.#graceSessions--;
    this.#wheel.cancel(timer);
  }

  /**
   * Resets a session's expiry timer on a heartbeat. Returns false if the session is unknown, has
   * moved to another connection or is already expiring; the heartbeat must not be acknowledged in
   * that case.
   */
  touch(session: SessionId, epoch: number): boolean {
    const timer = this.#timers.get(session);
    if (timer === undefined || timer.isExpiring || timer.epoch !== epoch) return false;
    timer.touchedAt = this.#wheel.instant;
    return true;
  }

  /**
   * Records that the client closed the session's connection. Returns true if a detach command
   * should be proposed.
   */
  onConnectionClosed(session: SessionId, epoch: number): boolean {
    const timer = this.#timers.get(session);
    if (timer === undefined || timer.epoch !== epoch) return false;
    if (timer.graceStartedAt !== undefined || timer.droppedEpoch === epoch) return false;
    timer.droppedEpoch = epoch;
    if (timer.graceMs === 0) {
      this.#closeWithoutGrace(session, timer);
      return false;
    }
    if (!this.isGraceSuspended) this.#closed.add(session);
    this.#countDrop();
    return true;
  }

  /**
   * Starts the grace period after the session's detach was applied, unless a mass disconnect has
   * suspended grace periods.
   */
  detached(session: SessionId, epoch: number): void {
    const timer = this.#timers.get(session);
    if (timer === undefined || timer.epoch !== epoch || this.isGraceSuspended) return;
    timer.graceStartedAt = this.#wheel.instant;
    this.#closed.add(session);
    this.#wheel.schedule(timer);
  }

  /**
   * Advances the timer clock by the elapsed time, capped at two ticks so that a process pause does
   * not expire sessions.
   */
  advance(elapsedMs: number, isOverloaded = false): void {
    this.#wheel.advance(elapsedMs, isOverloaded);
  }

  /** Records which members serve their clients without delay. */
  setResponsive(members: readonly MemberId[]): void {
    const since = this.now + RESPONSIVE_AFTER_MS;
    this.#responsiveSince = new Map(
      members.map((id) => [id, this.#responsiveSince.get(id) ?? since]),
    );
  }

  resetResponsive(member: MemberId): void {
    this.#responsiveSince.delete(member);
  }

  /**
   * Returns up to `limit` sessions whose timer has expired. They remain due until they are ended or
   * touched. If `admit` rejects a session, the next call starts with that one.
   */
  findDue(limit: number, admit?: (timer: Pick<DueSession, 'session'>) => boolean): DueSession[] {
    return this.#wheel.findDue(limit, admit).map((timer) => {
      return { session: timer.session, epoch: timer.epoch, cause: this.#getExpiryCause(timer)! };
    });
  }

  /**
   * Marks the session as expiring and returns true if its timer is still overdue. Called after a
   * quorum has confirmed that this member is still the leader.
   */
  confirmExpiry({ session, epoch }: DueSession): boolean {
    const timer = this.#timers.get(session);
    if (timer === undefined || timer.isExpiring || timer.epoch !== epoch) return false;
    if (this.#getExpiryCause(timer) === undefined) return false;
    timer.isExpiring = true;
    return true;
  }

  #getExpiryTime(timer: ExpiryTimer): number {
    return this.#getDeadline(timer, timer.touchedAt, timer.timeoutMs);
  }

  #getGraceDeadline(timer: ExpiryTimer): number {
    if (timer.graceStartedAt === undefined) return Infinity;
    return this.#getDeadline(timer, timer.graceStartedAt, timer.graceMs);
  }

  /**
   * A client whose member has been responsive since its last heartbeat had no reason to leave, so
   * it is not waiting for an overloaded one (S19).
   */
  #getDeadline({ attachedTo, touchedAt }: ExpiryTimer, start: Instant, timeoutMs: number): number {
    const mayHaveMoved = touchedAt.now < (this.#responsiveSince.get(attachedTo) ?? Infinity);
    return mayHaveMoved ? this.#wheel.getDeadline(start, timeoutMs) : start.now + timeoutMs;
  }

  #getExpiryCause(timer: ExpiryTimer): 'expiry' | 'grace' | undefined {
    if (this.#getExpiryTime(timer) <= this.now) return 'expiry';
    return this.#getGraceDeadline(timer) <= this.now ? 'grace' : undefined;
  }

  /**
   * Counts a disconnect. Many at once indicate a proxy or network failure rather than crashes, so
   * grace periods are cancelled (guarantees, section 6).
   */
  #countDrop(): void {
    this.#drops.push(this.now);
    const windowStart = this.now - this.#longestGraceMs;
    while (this.#drops.length > 0 && this.#drops[0]! < windowStart) this.#drops.shift();
    if (this.#isMassDisconnect(this.#drops.length)) this.#suspendGraces();
  }

  /**
   * Applies the mass disconnect threshold to sessions without a grace period, such as those of
   * ZooKeeper clients.
   */
  #closeWithoutGrace(session: SessionId, { timeoutMs }: ExpiryTimer): void {
    if (this.now < this.#massCloseUntil) return;
    this.#closed.add(session);
    const closed = this.#closedWithoutGrace.add(session);
    const total = this.count - this.#graceSessions - this.#lockSessions.size;
    if (!this.#isMassDisconnect(closed.size, total)) return;
    for (const closedSession of closed) this.#closed.delete(closedSession);
    closed.clear();
    this.#responsiveSince.clear();
    this.#massCloseUntil = this.now + timeoutMs;
  }

  #isMassDisconnect(disconnectedCount: number, sessions = this.#graceSessions): boolean {
    return (
      disconnectedCount >= MASS_DISCONNECT_SESSIONS_MIN &&
      disconnectedCount > sessions * MASS_DISCONNECT_SHARE
    );
  }

  /**
   * Suspends disconnect grace periods after a mass disconnect. The suspension lasts for the longest
   * session timeout, so that all clients have time to reconnect.
   */
  #suspendGraces(): void {
    if (!this.isGraceSuspended)
      for (const [session, timer] of this.#timers) {
        timer.graceStartedAt = undefined;
        if (timer.graceMs > 0) this.#closed.delete(session);
      }
    this.#responsiveSince.clear();
    this.#graceSuspendedUntil = this.now + this.#longestTimeoutMs;
  }
}

interface ReaperDeps {
  /** Returns true for an empty container that is to stay for now. */
  readonly isRetained?: (path: string) => boolean;
  /** Returns true for an empty container that is to go before its idle time is over. */
  readonly isDueEarly?: (path: string) => boolean;
  readonly state: {
    readonly tree: Pick<Tree, 'reapables' | 'expiringOverrides' | 'expiringHosts'>;
  };
  /** Returns a lower bound for the timestamp of the next log batch. */
  stampMs(): number;
  /** Returns whether callers have recently failed to call a service, given its full name. */
  hasFailedCalls?(service: string): boolean;
  propose(body: LeaderCommand): void;
}

interface ReaperOptions {
  readonly tickMs: number;
  /** How long a container node is kept after its last child was deleted. */
  readonly containerIdleMs: number;
}

interface IdleTimer
  extends Pick<Reapable, 'createRevision' | 'modifyRevision' | 'childrenRevision'> {
  readonly idleSince: Instant;
  isProposed: boolean;
}

/**
 * Leader task that deletes expired items: empty containers, TTL nodes, overrides past their
 * `until`, and the drains and down agents of hosts. Idle time is counted in credited session ticks, so pauses and clock jumps expire nothing
 * (guarantee S6), and a new leader restarts the count. Each tick scans a bounded batch of
 * candidates, and a pending deletion is never proposed twice.
 */
export class Reaper {
  readonly #deps: ReaperDeps;
  readonly #options: ReaperOptions;
  readonly #scanNodes;
  readonly #scanOverrides;
  readonly #scanHosts;
  /** Idle timers from the last complete scan, by path. */
  #previousScan = new Map<string, IdleTimer>();
  /** Idle timers from the scan in progress. Nodes that the scan does not find again are dropped. */
  #currentScan = new Map<string, IdleTimer>();
  /** Overrides whose expiry has been proposed but not applied. */
  readonly #expiringOverrides = new Set<string>();
  /** Hosts for which an expiry has been proposed but not applied. */
  readonly #expiringHosts = new Set<string>();
  readonly #clock: CreditedClock;
  #remainingBudget = 0;

  constructor(deps: ReaperDeps, options: ReaperOptions) {
    this.#deps = deps;
    this.#options = options;
    this.#clock = new CreditedClock(options.tickMs);
    this.#scanNodes = createIncrementalScan(() => deps.state.tree.reapables());
    this.#scanOverrides = createIncrementalScan(() => deps.state.tree.expiringOverrides());
    this.#scanHosts = createIncrementalScan(() => deps.state.tree.expiringHosts());
  }

  /**
   * Called once per session tick. At most two ticks of elapsed time are counted, so a pause expires
   * nothing.
   */
  tick(elapsedMs: number, isOverloaded = false): void {
    this.#clock.advance(elapsedMs, isOverloaded);
    this.#remainingBudget = REAPS_PER_TICK_MAX;
    const isScanComplete = this.#scanNodes(this.#clock.now, (node) => this.#checkNode(node));
    if (isScanComplete) {
      this.#previousScan = this.#currentScan;
      this.#currentScan = new Map();
    }
    const stampMs = this.#deps.stampMs();
    this.#scanOverrides(this.#clock.now, (expiringOverride) =>
      this.#checkOverride(expiringOverride, stampMs),
    );
    this.#scanHosts(
      this.#clock.now,
      ({ root, name, time }) => time > stampMs || this.#expireHost(root, name),
    );
  }

  /**
   * Called when a reap command was applied. If the node still exists, it changed in the meantime
   * and its timer restarts.
   */
  reapApplied(path: string): void {
    this.#previousScan.delete(path);
    this.#currentScan.delete(path);
  }

  overrideApplied(body: ExpireOverride): void {
    this.#expiringOverrides.delete(toOverrideKey(body));
  }

  hostExpiryApplied({ root, host }: ExpireHost): void {
    this.#expiringHosts.delete(qualifyName(root, host));
  }

  #expireHost(root: string, host: string): boolean {
    if (this.#expiringHosts.has(qualifyName(root, host))) return true;
    this.#expiringHosts.add(qualifyName(root, host));
    return this.#propose({ kind: 'expireHost', root, host });
  }

  /**
   * Proposes to reap the node if it is due. Returns false once this tick's proposal budget is used
   * up.
   */
  #checkNode(node: Reapable): boolean {
    const existingTimer = this.#currentScan.get(node.path) ?? this.#previousScan.get(node.path);
    const timer = isUnchangedSince(existingTimer, node) ? existingTimer : this.#start(node);
    this.#currentScan.set(node.path, timer);
    // The health of a service is reported only while its node exists.
    const containerMs = node.hasLostInstance ? DEPARTURE_WINDOW_MS : this.#options.containerIdleMs;
    const idleMs = node.kind === 'ttl' ? node.ttlMs : containerMs;
    const deadline = this.#clock.getDeadline(timer.idleSince, idleMs);
    if (timer.isProposed) return true;
    const isDueEarly = node.kind === 'container' && this.#deps.isDueEarly?.(node.path) === true;
    if (deadline > this.#clock.now && !isDueEarly) return true;
    if (node.service !== undefined && this.#deps.hasFailedCalls?.(node.service)) return true;
    if (node.kind === 'container' && this.#deps.isRetained?.(node.path)) return true;
    timer.isProposed = true;
    const { path, createRevision, modifyRevision, createCount } = node;
    return this.#propose({ kind: 'reap', path, createRevision, modifyRevision, createCount });
  }

  #start({ createRevision, modifyRevision, childrenRevision }: Reapable): IdleTimer {
    const idleSince = this.#clock.instant;
    return { createRevision, modifyRevision, childrenRevision, idleSince, isProposed: false };
  }

  #checkOverride({ service, id, override }: InstanceOverride, stampMs: number): boolean {
    const { until, revision } = override;
    const target = { service, id, revision };
    if (until === 0 || until > stampMs || this.#expiringOverrides.has(toOverrideKey(target)))
      return true;
    this.#expiringOverrides.add(toOverrideKey(target));
    return this.#propose({ kind: 'expireOverride', ...target });
  }

  #propose(body: LeaderCommand): boolean {
    this.#deps.propose(body);
    return --this.#remainingBudget > 0;
  }
}

function isUnchangedSince(
  existingTimer: IdleTimer | undefined,
  node: Reapable,
): existingTimer is IdleTimer {
  return (
    existingTimer?.createRevision === node.createRevision &&
    existingTimer.modifyRevision === node.modifyRevision &&
    existingTimer.childrenRevision === node.childrenRevision
  );
}

function toOverrideKey({ service, id, revision }: Omit<ExpireOverride, 'kind'>): string {
  return `${service}/${id}@${revision}`;
}

interface SessionReviewDeps {
  readonly state: {
    readonly tree: Pick<Tree, 'rbac' | 'reviewOwners' | 'reviewSession' | 'session'>;
  };
  /**
   * Returns the leader's own wall-clock time. Log timestamps are not used, because they stay ahead
   * long after a leader had a wrong clock, and would expire tokens that all members still accept.
   */
  wallMs(): number;
  propose(body: LeaderCommand): void;
}

/**
 * The leader task that finds sessions owning nodes that the RBAC rules no longer permit. It scans
 * all sessions after each rule change, when a token expires and at the start of a term. For each
 * affected session it proposes a review command, which removes the forbidden nodes when applied.
 */
export class SessionReviewer {
  readonly #deps: SessionReviewDeps;
  /** Sessions to check apart from a scan. It holds each session at most once. */
  readonly #queued = new Set<SessionId>();
  /** Version of the access rules that the current or last scan checks against. */
  #rulesVersion: object | undefined;
  #scan: Iterator<OwnerReview> | undefined;
  #nextExpiry = Number.POSITIVE_INFINITY;
  /**
   * Start time of the current or last session scan. If the clock is set back before this time, the
   * scan restarts, because a token expiry may have been skipped.
   */
  #scanStartTime = 0;

  constructor(deps: SessionReviewDeps) {
    this.#deps = deps;
  }

  /** Checks a session whose identities may have changed, as when a renewed JWT has fewer groups. */
  enqueue(session: SessionId): void {
    if (this.#deps.state.tree.rbac.mode === 'enforce') this.#queued.add(session);
  }

  /** Call it once per session tick. */
  tick(): void {
    const { state, wallMs, propose } = this.#deps;
    const time = wallMs();
    this.#startScanIfDue(time);
    let remainingBudget = EXPIRIES_PER_TICK_MAX;
    let remainingNodes = EXPIRED_NODES_PER_TICK_MAX;
    for (let i = 0; i < SCAN_BATCH_SIZE && remainingBudget > 0 && remainingNodes > 0; i++) {
      if (this.#scan === undefined && this.#queued.size === 0) return;
      const review = this.#reviewNext(time);
      if (review === undefined) continue;
      propose(review);
      remainingBudget--;
      if (review.kind === 'reviewSession')
        remainingNodes -= state.tree.session(review.session)?.ephemeralCount ?? 0;
    }
  }

  #startScanIfDue(time: number): void {
    const { tree } = this.#deps.state;
    const { rbac } = tree;
    const isSamePeriod = time >= this.#scanStartTime && time < this.#nextExpiry;
    if (rbac.versionToken === this.#rulesVersion && isSamePeriod) return;
    this.#rulesVersion = rbac.versionToken;
    this.#scanStartTime = time;
    this.#nextExpiry = rbac.nextTokenExpiry(time);
    this.#scan = rbac.mode === 'enforce' ? tree.reviewOwners(time)[Symbol.iterator]() : undefined;
    // The scan covers them.
    this.#queued.clear();
  }

  #reviewNext(time: number): OwnerReview {
    const step = this.#scan?.next();
    if (step?.done === false) return step.value;
    this.#scan = undefined;
    const [session] = this.#queued;
    if (session === undefined) return undefined;
    this.#queued.delete(session);
    return this.#deps.state.tree.reviewSession(session, time);
  }
}

/** Number of items scanned per batch, which takes about a millisecond. */
const SCAN_BATCH_SIZE = 5_000;
/** Minimum interval between the starts of two scans. */
const SCAN_INTERVAL_MS = 1_000;

/**
 * Creates a repeating scan that visits a changing collection one batch at a time. An item that
 * stays in the collection is visited once per scan.
 */
function createIncrementalScan<T>(getItems: () => Iterable<T>) {
  let iterator: Iterator<T> | undefined;
  let startedAt = Number.NEGATIVE_INFINITY;
  /**
   * Scans one batch; `visit` returns false to end it early. Returns true when a full scan has
   * completed.
   */
  return (now: number, visit: (item: T) => boolean): boolean => {
    if (iterator === undefined) {
      if (now - startedAt < SCAN_INTERVAL_MS) return false;
      startedAt = now;
      iterator = getItems()[Symbol.iterator]();
    }
    for (let i = 0; i < SCAN_BATCH_SIZE; i++) {
      const { done, value } = iterator.next();
      if (done === true) {
        iterator = undefined;
        return true;
      }
      if (!visit(value)) return false;
    }
    return false;
  };
}
