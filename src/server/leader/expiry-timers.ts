/**
 * The leader's session expiry timers (a timer wheel), covering session timeouts and disconnect
 * grace periods. They run on *credited* time: each tick adds at most two tick lengths, so a pause
 * of the leader does not expire sessions (contract S6). The timers are not replicated; a new leader
 * restarts all of them. This class only finds due sessions; the caller proposes their expiry after
 * a quorum round.
 *
 * Invariant: no session is due before its timeout (or grace) has elapsed in credited time since its
 * last touch.
 */

import type { ExpireOverride, LeaderCommand } from '../../model/command.js';
import type { SessionId } from '../../model/ids.js';
import {
  EXPIRIES_PER_TICK_MAX,
  MASS_DISCONNECT_SESSIONS_MIN,
  MASS_DISCONNECT_SHARE,
  REAPS_PER_TICK_MAX,
} from '../../model/limits.js';
import type { OverrideOf } from '../../model/node.js';
import type { SessionInfo } from '../../model/session.js';
import type { Review } from '../../state/rbac/revocation.js';
import type { Tree } from '../../state/state-machine.js';
import type { Reapable } from '../../state/view.js';

export type ClockedSession = Pick<
  SessionInfo,
  'id' | 'epoch' | 'timeoutMs' | 'graceMs' | 'detached' | 'lastRevision'
>;

interface Countdown {
  epoch: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  /** Credited time at which the timeout is over. */
  deadline: number;
  /** Credited time at which the grace is over; Infinity while attached. */
  graceDeadline: number;
  /** The timer wheel slot in which the session is checked next. */
  slot: number;
  /** True once the expiry has been proposed. Touches are no longer acknowledged then. */
  ending: boolean;
  /**
   * The attach epoch whose disconnect was already counted. Needed because reports repeat until they
   * are resolved.
   */
  droppedEpoch: number;
}

/** A session whose timeout or grace is over. */
export interface DueSession {
  readonly session: SessionId;
  readonly epoch: number;
  readonly cause: 'expiry' | 'grace';
}

export class SessionClocks {
  readonly #tickMs: number;
  readonly #countdowns = new Map<SessionId, Countdown>();
  readonly #wheel = new Map<number, Set<SessionId>>();
  /** Credited times of recent peer closes of sessions with grace, oldest first. */
  #drops: number[] = [];
  /** Sessions whose client has closed the connection, except in a mass disconnect. */
  readonly #closed = new Set<SessionId>();
  /** The sessions without a grace among them, which are counted apart. */
  readonly #closedWithoutGrace = new Set<SessionId>();
  #massCloseUntil = 0;
  #now = 0;
  #turned = 0;
  #graceSessions = 0;
  #longestGraceMs = 0;
  /**
   * Longest timeout among sessions with a grace period, which bounds how long recovery from a mass
   * disconnect can take.
   */
  #longestTimeoutMs = 0;
  #graceSuspendedUntil = 0;

  constructor(tickMs: number) {
    this.#tickMs = tickMs;
  }

  get count(): number {
    return this.#countdowns.size;
  }

  /** Credited milliseconds since this member became the leader. */
  get now(): number {
    return this.#now;
  }

  /** The credited time of the session's last touch; undefined if there is no such session. */
  lastHeard(session: SessionId): number | undefined {
    const countdown = this.#countdowns.get(session);
    return countdown && countdown.deadline - countdown.timeoutMs;
  }

  /**
   * Returns whether the session has sent no touch for half its timeout, without having closed its
   * connection.
   */
  isSilent(session: SessionId): boolean {
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined || this.#closed.has(session)) return false;
    return countdown.deadline - this.#now <= countdown.timeoutMs / 2;
  }

  /**
   * Returns whether the session has missed its touches for the full timeout, so that its expiry is
   * about to be proposed.
   */
  isOverdue(session: SessionId): boolean {
    return this.isSilent(session) && this.#countdowns.get(session)!.deadline <= this.#now;
  }

  get isGraceSuspended(): boolean {
    return this.#now < this.#graceSuspendedUntil;
  }

  /**
   * Starts the timers of all sessions on a new leader. Many detached sessions indicate a mass
   * disconnect that began earlier.
   */
  startAll(sessions: Iterable<ClockedSession>): void {
    let detached = 0;
    for (const session of sessions) {
      this.start(session);
      if (session.detached && session.graceMs > 0) detached++;
    }
    if (this.#isMass(detached)) this.#suspendGraces();
  }

  /**
   * Starts a full timer for a session that was opened, attached, or found when this member became
   * leader.
   */
  start(session: ClockedSession): void {
    this.end(session.id);
    const { epoch, timeoutMs, graceMs } = session;
    const graceDeadline = session.detached && graceMs > 0 ? this.#now + graceMs : Infinity;
    const deadline = this.#now + timeoutMs;
    const state = { slot: 0, ending: false, droppedEpoch: 0 };
    const countdown = { epoch, timeoutMs, graceMs, deadline, graceDeadline, ...state };
    this.#countdowns.set(session.id, countdown);
    if (graceDeadline !== Infinity) this.#closed.add(session.id);
    if (graceMs > 0) {
      this.#graceSessions++;
      this.#longestTimeoutMs = Math.max(this.#longestTimeoutMs, timeoutMs);
    }
    this.#longestGraceMs = Math.max(this.#longestGraceMs, graceMs);
    this.#place(session.id, countdown);
  }

  end(session: SessionId): void {
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined) return;
    this.#countdowns.delete(session);
    this.#closed.delete(session);
    this.#closedWithoutGrace.delete(session);
    if (countdown.graceMs > 0) this.#graceSessions--;
    this.#wheel.get(countdown.slot)?.delete(session);
  }

  /**
   * Resets a session's timer. Returns false if the session is unknown, has moved or is expiring;
   * the touch must not be acknowledged then.
   */
  touch(session: SessionId, epoch: number): boolean {
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined || countdown.ending || countdown.epoch !== epoch) return false;
    countdown.deadline = this.#now + countdown.timeoutMs;
    return true;
  }

  /**
   * Records that the client closed the session's connection. Returns true if a detach command
   * should be proposed.
   */
  dropped(session: SessionId, epoch: number): boolean {
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined || countdown.epoch !== epoch) return false;
    if (countdown.graceDeadline !== Infinity || countdown.droppedEpoch === epoch) return false;
    countdown.droppedEpoch = epoch;
    if (countdown.graceMs === 0) {
      this.#closeWithoutGrace(session, countdown);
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
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined || countdown.epoch !== epoch || this.isGraceSuspended) return;
    countdown.graceDeadline = this.#now + countdown.graceMs;
    this.#closed.add(session);
    this.#place(session, countdown);
  }

  /** Advances credited time by at most two ticks, so that a process pause is not counted. */
  advance(elapsedMs: number): void {
    this.#now += Math.min(Math.max(elapsedMs, 0), 2 * this.#tickMs);
  }

  /**
   * Returns up to `limit` sessions whose timer has expired. They remain due until they are ended or
   * touched.
   */
  due(limit: number): DueSession[] {
    const found: DueSession[] = [];
    const current = Math.floor(this.#now / this.#tickMs);
    for (; this.#turned <= current; this.#turned++) {
      const slot = this.#wheel.get(this.#turned);
      if (slot !== undefined && !this.#turn(slot, limit, found)) break;
      this.#wheel.delete(this.#turned);
    }
    for (const { session } of found) this.#lookAgain(session);
    return found;
  }

  /**
   * Called after the quorum round. If the session is still due, marks it as expiring and returns
   * true.
   */
  confirm({ session, epoch }: DueSession): boolean {
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined || countdown.ending || countdown.epoch !== epoch) return false;
    if (this.#cause(countdown) === undefined) return false;
    countdown.ending = true;
    return true;
  }

  /**
   * Collects the due sessions of a wheel slot and reschedules the others. Returns false if `limit`
   * was reached first.
   */
  #turn(slot: Set<SessionId>, limit: number, found: DueSession[]): boolean {
    for (const session of slot) {
      if (found.length >= limit) return false;
      slot.delete(session);
      const countdown = this.#countdowns.get(session)!;
      const cause = this.#cause(countdown);
      if (cause === undefined) this.#place(session, countdown);
      else found.push({ session, epoch: countdown.epoch, cause });
    }
    return true;
  }

  #cause(countdown: Countdown): 'expiry' | 'grace' | undefined {
    if (countdown.deadline <= this.#now) return 'expiry';
    return countdown.graceDeadline <= this.#now ? 'grace' : undefined;
  }

  /** Schedules a due session to be checked again soon, because its quorum round may fail. */
  #lookAgain(session: SessionId): void {
    const countdown = this.#countdowns.get(session)!;
    countdown.slot = this.#turned + LOOK_AGAIN_TICKS;
    this.#slot(countdown.slot).add(session);
  }

  #place(session: SessionId, countdown: Countdown): void {
    this.#wheel.get(countdown.slot)?.delete(session);
    const due = Math.min(countdown.deadline, countdown.graceDeadline);
    countdown.slot = Math.max(Math.ceil(due / this.#tickMs), this.#turned);
    this.#slot(countdown.slot).add(session);
  }

  #slot(number: number): Set<SessionId> {
    const known = this.#wheel.get(number);
    if (known !== undefined) return known;
    const slot = new Set<SessionId>();
    this.#wheel.set(number, slot);
    return slot;
  }

  /**
   * Counts a disconnect. Many at once indicate a proxy or network failure rather than crashes, so
   * grace periods are cancelled (contract 6).
   */
  #countDrop(): void {
    this.#drops.push(this.#now);
    const since = this.#now - this.#longestGraceMs;
    while (this.#drops.length > 0 && this.#drops[0]! < since) this.#drops.shift();
    if (this.#isMass(this.#drops.length)) this.#suspendGraces();
  }

  /**
   * Applies the mass disconnect threshold to sessions without a grace period, such as those of
   * ZooKeeper clients.
   */
  #closeWithoutGrace(session: SessionId, { timeoutMs }: Countdown): void {
    if (this.#now < this.#massCloseUntil) return;
    this.#closed.add(session);
    const closed = this.#closedWithoutGrace.add(session);
    if (!this.#isMass(closed.size, this.count - this.#graceSessions)) return;
    for (const other of closed) this.#closed.delete(other);
    closed.clear();
    this.#massCloseUntil = this.#now + timeoutMs;
  }

  #isMass(dropped: number, sessions = this.#graceSessions): boolean {
    return dropped >= MASS_DISCONNECT_SESSIONS_MIN && dropped > sessions * MASS_DISCONNECT_SHARE;
  }

  /**
   * Suspends grace periods for as long as all clients may need to reconnect; some disconnect again
   * while doing so.
   */
  #suspendGraces(): void {
    if (!this.isGraceSuspended)
      for (const [session, countdown] of this.#countdowns) {
        countdown.graceDeadline = Infinity;
        if (countdown.graceMs > 0) this.#closed.delete(session);
      }
    this.#graceSuspendedUntil = this.#now + this.#longestTimeoutMs;
  }
}

/** Number of session ticks after which a due session that has not ended is reported again. */
const LOOK_AGAIN_TICKS = 10;

interface ReaperPorts {
  readonly state: { readonly tree: Pick<Tree, 'reapables' | 'timedOverrides'> };
  /** Returns a lower bound for the timestamp of the next log batch. */
  stampMs(): number;
  propose(body: LeaderCommand): void;
}

interface ReaperOptions {
  readonly tickMs: number;
  /** How long a container node is kept after its last child was deleted. */
  readonly containerIdleMs: number;
}

interface Idle extends Pick<Reapable, 'createRevision' | 'modifyRevision' | 'childrenRevision'> {
  /** Credited time at which it has been idle for long enough. */
  readonly deadline: number;
  isProposed: boolean;
}

/**
 * Leader task that deletes expired items: empty containers, TTL nodes, and overrides past their
 * `until`. Idle time is counted in credited session ticks, so pauses and clock jumps expire nothing
 * (contract S6), and a new leader restarts the count. Each tick scans a bounded batch of
 * candidates, and a pending deletion is never proposed twice.
 */
export class Reaper {
  readonly #ports: ReaperPorts;
  readonly #options: ReaperOptions;
  readonly #walkNodes;
  readonly #walkOverrides;
  /** Idle timers from the last complete scan, by path. */
  #known = new Map<string, Idle>();
  /** Idle timers from the scan in progress. Nodes that the scan does not find again are dropped. */
  #met = new Map<string, Idle>();
  /** Overrides whose expiry has been proposed but not applied. */
  readonly #ending = new Set<string>();
  #now = 0;
  #left = 0;

  constructor(ports: ReaperPorts, options: ReaperOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#walkNodes = createWalk(() => ports.state.tree.reapables());
    this.#walkOverrides = createWalk(() => ports.state.tree.timedOverrides());
  }

  /**
   * Called once per session tick. At most two ticks of elapsed time are counted, so a pause expires
   * nothing.
   */
  tick(elapsedMs: number): void {
    this.#now += Math.min(Math.max(elapsedMs, 0), 2 * this.#options.tickMs);
    this.#left = REAPS_PER_TICK_MAX;
    const isOver = this.#walkNodes(this.#now, (node) => this.#look(node));
    if (isOver) {
      this.#known = this.#met;
      this.#met = new Map();
    }
    const stampMs = this.#ports.stampMs();
    this.#walkOverrides(this.#now, (timed) => this.#lookAtOverride(timed, stampMs));
  }

  /**
   * Called when a reap command was applied. If the node still exists, it changed in the meantime
   * and its timer restarts.
   */
  reapApplied(path: string): void {
    this.#known.delete(path);
    this.#met.delete(path);
  }

  overrideApplied(body: ExpireOverride): void {
    this.#ending.delete(keyOf(body));
  }

  /**
   * Proposes to reap the node if it is due. Returns false once this tick's proposal budget is used
   * up.
   */
  #look(node: Reapable): boolean {
    const known = this.#met.get(node.path) ?? this.#known.get(node.path);
    const countdown = isSameIdle(known, node) ? known : this.#start(node);
    this.#met.set(node.path, countdown);
    if (countdown.isProposed || countdown.deadline > this.#now) return true;
    countdown.isProposed = true;
    const { path, createRevision, modifyRevision, createCount } = node;
    return this.#propose({ kind: 'reap', path, createRevision, modifyRevision, createCount });
  }

  #start({ kind, ttlMs, createRevision, modifyRevision, childrenRevision }: Reapable): Idle {
    const deadline = this.#now + (kind === 'ttl' ? ttlMs : this.#options.containerIdleMs);
    return { createRevision, modifyRevision, childrenRevision, deadline, isProposed: false };
  }

  #lookAtOverride({ service, id, override }: OverrideOf, stampMs: number): boolean {
    const { until, revision } = override;
    const end = { service, id, revision };
    if (until === 0 || until > stampMs || this.#ending.has(keyOf(end))) return true;
    this.#ending.add(keyOf(end));
    return this.#propose({ kind: 'expireOverride', ...end });
  }

  #propose(body: LeaderCommand): boolean {
    this.#ports.propose(body);
    return --this.#left > 0;
  }
}

function isSameIdle(known: Idle | undefined, node: Reapable): known is Idle {
  return (
    known?.createRevision === node.createRevision &&
    known.modifyRevision === node.modifyRevision &&
    known.childrenRevision === node.childrenRevision
  );
}

function keyOf({ service, id, revision }: Omit<ExpireOverride, 'kind'>): string {
  return `${service}/${id}@${revision}`;
}

interface ReviewsPorts {
  readonly state: { readonly tree: Pick<Tree, 'rights' | 'reviews'> };
  /**
   * The leader's own clock, which is never ahead of the log's timestamps. Those stay ahead long
   * after a leader had a wrong clock, and would expire tokens that all members still accept.
   */
  wallMs(): number;
  propose(body: LeaderCommand): void;
}

/**
 * After each change of the rules, when a token expires, and at the start of a term, the leader
 * checks every session once for nodes that its owner is no longer allowed to have. It proposes a
 * review of those sessions; what is removed is decided when the review is applied.
 */
export function createReview({ state, wallMs, propose }: ReviewsPorts): () => void {
  /** Version of the access rules that the current or last scan checks against. */
  let era: object | undefined;
  let rest: Iterator<Review> | undefined;
  let nextExpiry = Number.POSITIVE_INFINITY;
  /**
   * Start time of that scan. If the clock is set back before it, a token expiry may have been
   * skipped.
   */
  let walkTime = 0;
  /** The returned function must be called once per session tick. */
  return () => {
    const { rights } = state.tree;
    const time = wallMs();
    if (rights.era !== era || time >= nextExpiry || time < walkTime) {
      era = rights.era;
      walkTime = time;
      nextExpiry = rights.nextTokenExpiry(time);
      rest = rights.mode === 'enforce' ? state.tree.reviews(time)[Symbol.iterator]() : undefined;
    }
    let room = EXPIRIES_PER_TICK_MAX;
    for (let i = 0; i < PIECE && room > 0; i++) {
      const next = rest?.next();
      if (next?.done !== false) {
        rest = undefined;
        return;
      }
      const { session, hasLost } = next.value;
      if (!hasLost) continue;
      propose({ kind: 'reviewSession', session });
      room--;
    }
  };
}

/** Number of items scanned per batch, which takes about a millisecond. */
const PIECE = 5_000;
/** Minimum interval between the starts of two scans. */
const INTERVAL_MS = 1_000;

/**
 * Creates a repeating scan that visits a changing collection one batch at a time. An item that
 * stays in the collection is visited once per scan.
 */
function createWalk<T>(begin: () => Iterable<T>) {
  let rest: Iterator<T> | undefined;
  let begunAt = Number.NEGATIVE_INFINITY;
  /**
   * Scans one batch; `visit` returns false to end it early. Returns true when a full scan has
   * completed.
   */
  return (now: number, look: (item: T) => boolean): boolean => {
    if (rest === undefined) {
      if (now - begunAt < INTERVAL_MS) return false;
      begunAt = now;
      rest = begin()[Symbol.iterator]();
    }
    for (let i = 0; i < PIECE; i++) {
      const { done, value } = rest.next();
      if (done === true) {
        rest = undefined;
        return true;
      }
      if (!look(value)) return false;
    }
    return false;
  };
}
