/**
 * The leader's countdowns: who has not been heard from for its timeout, whose disconnect grace is
 * over. Kept in *credited* milliseconds: a tick credits at most two tick lengths, so a stalled leader
 * charges its own pause to nobody (contract S6). Volatile: a new leader starts every countdown at full.
 * It names the sessions that are due; proposing their end, after a quorum round, is the caller's business.
 *
 * Invariant: no session is named before its timeout (or grace) of credited time after its last touch.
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
  /** Slot of the wheel it will be looked at next. */
  slot: number;
  /** Its end has been proposed: touches are not acknowledged any more. */
  ending: boolean;
  /** The attachment whose loss was counted already; reports repeat until resolved. */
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
  /** Of the sessions with grace: so long can the way back from a mass disconnect take. */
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

  /** Whether it has sent no touch for half its timeout, without having closed its connection. */
  isSilent(session: SessionId): boolean {
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined || this.#closed.has(session)) return false;
    return countdown.deadline - this.#now <= countdown.timeoutMs / 2;
  }

  /** Whether it is silent and its timeout is over, so that its expiry is about to be proposed. */
  isOverdue(session: SessionId): boolean {
    return this.isSilent(session) && this.#countdowns.get(session)!.deadline <= this.#now;
  }

  get isGraceSuspended(): boolean {
    return this.#now < this.#graceSuspendedUntil;
  }

  /** All that a new leader finds. Many without their connection are a mass disconnect that began before. */
  startAll(sessions: Iterable<ClockedSession>): void {
    let detached = 0;
    for (const session of sessions) {
      this.start(session);
      if (session.detached && session.graceMs > 0) detached++;
    }
    if (this.#isMass(detached)) this.#suspendGraces();
  }

  /** Opened, attached, or known when this member became leader: a full countdown. */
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

  /** Heard from. False, and not to be acknowledged: it is not alive here, moved on, or its end is under way. */
  touch(session: SessionId, epoch: number): boolean {
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined || countdown.ending || countdown.epoch !== epoch) return false;
    countdown.deadline = this.#now + countdown.timeoutMs;
    return true;
  }

  /** Its connection was closed by the peer. True: its Detach should be proposed. */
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

  /** Its Detach was applied: the grace begins, unless too many went at once. */
  detached(session: SessionId, epoch: number): void {
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined || countdown.epoch !== epoch || this.isGraceSuspended) return;
    countdown.graceDeadline = this.#now + countdown.graceMs;
    this.#closed.add(session);
    this.#place(session, countdown);
  }

  /** Time passes; what a stall took beyond two ticks is not charged. */
  advance(elapsedMs: number): void {
    this.#now += Math.min(Math.max(elapsedMs, 0), 2 * this.#tickMs);
  }

  /** Those whose countdown is over, at most `limit`; they stay due until ended or touched. */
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

  /** After the quorum round: still over? Marks it as ending. */
  confirm({ session, epoch }: DueSession): boolean {
    const countdown = this.#countdowns.get(session);
    if (countdown === undefined || countdown.ending || countdown.epoch !== epoch) return false;
    if (this.#cause(countdown) === undefined) return false;
    countdown.ending = true;
    return true;
  }

  /** False when the limit was reached before the slot was empty. */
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

  /** A session that is due is looked at again soon: its round may fail. */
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

  /** Many at once is a proxy or a network, not so many deaths: graces are cancelled (contract 6). */
  #countDrop(): void {
    this.#drops.push(this.#now);
    const since = this.#now - this.#longestGraceMs;
    while (this.#drops.length > 0 && this.#drops[0]! < since) this.#drops.shift();
    if (this.#isMass(this.#drops.length)) this.#suspendGraces();
  }

  /** The same threshold for sessions without a grace, such as those of ZooKeeper's clients. */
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

  /** For as long as it may take everyone to come back: some attach, and drop once more on the way. */
  #suspendGraces(): void {
    if (!this.isGraceSuspended)
      for (const [session, countdown] of this.#countdowns) {
        countdown.graceDeadline = Infinity;
        if (countdown.graceMs > 0) this.#closed.delete(session);
      }
    this.#graceSuspendedUntil = this.#now + this.#longestTimeoutMs;
  }
}

/** Session ticks until a due session whose end has not come is named again. */
const LOOK_AGAIN_TICKS = 10;

interface ReaperPorts {
  readonly state: { readonly tree: Pick<Tree, 'reapables' | 'timedOverrides'> };
  /** What the next run will be stamped with, at least. */
  stampMs(): number;
  propose(body: LeaderCommand): void;
}

interface ReaperOptions {
  readonly tickMs: number;
  /** How long a container stands without its last child. */
  readonly containerIdleMs: number;
}

interface Idle extends Pick<Reapable, 'createRevision' | 'modifyRevision' | 'childrenRevision'> {
  /** Credited time at which it has been idle for long enough. */
  readonly deadline: number;
  isProposed: boolean;
}

/**
 * What ends by itself, watched by the leader: containers whose last child went, ttl nodes past their time,
 * overrides past their `until`. Ages are counted in credited session ticks, so no pause and no clock's jump
 * ages anything (contract S6), and a new leader counts from the beginning. It looks at a bounded piece of
 * the candidates in each tick and proposes nothing twice while it is under way.
 */
export class Reaper {
  readonly #ports: ReaperPorts;
  readonly #options: ReaperOptions;
  readonly #walkNodes;
  readonly #walkOverrides;
  /** Those of the last whole walk… */
  #known = new Map<string, Idle>();
  /** …and of the one under way: who is not met again is forgotten. */
  #met = new Map<string, Idle>();
  /** Ends of overrides under way. */
  readonly #ending = new Set<string>();
  #now = 0;
  #left = 0;

  constructor(ports: ReaperPorts, options: ReaperOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#walkNodes = createWalk(() => ports.state.tree.reapables());
    this.#walkOverrides = createWalk(() => ports.state.tree.timedOverrides());
  }

  /** Once per session tick; what a stall took beyond two ticks ages nothing. */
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

  /** A reap was applied: if the node is still there, something kept it, and counting begins anew. */
  reapApplied(path: string): void {
    this.#known.delete(path);
    this.#met.delete(path);
  }

  overrideApplied(body: ExpireOverride): void {
    this.#ending.delete(keyOf(body));
  }

  /** False: no more may be proposed in this tick. */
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
  /** Of the rules that the walk under way, or the last one, is about. */
  let era: object | undefined;
  let rest: Iterator<Review> | undefined;
  let nextExpiry = Number.POSITIVE_INFINITY;
  /** When that walk began. A clock that is set back before this may have skipped an expiry. */
  let walkTime = 0;
  /** Once per session tick. */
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

/** Looked at in one piece: about a millisecond's worth. */
const PIECE = 5_000;
/** From the beginning of one walk to that of the next. */
const INTERVAL_MS = 1_000;

/**
 * Goes over a collection that changes meanwhile, again and again, a piece at a time. Whatever is in it all the time
 * is met once in every walk.
 */
function createWalk<T>(begin: () => Iterable<T>) {
  let rest: Iterator<T> | undefined;
  let begunAt = Number.NEGATIVE_INFINITY;
  /** `look` answers whether to go on with this piece. True when a walk has come to its end. */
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
