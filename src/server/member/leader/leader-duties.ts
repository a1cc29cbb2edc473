/**
 * The leader's duties beyond Raft: accepting forwarded commands in order, running the timers of
 * sessions and health checks, reaping expired nodes, and proposing expiries, each after a quorum
 * round that started past the deadline (guarantees S4, S5). None of this state survives the loss of
 * leadership.
 */
import { getRequiredVersion } from '../../../common/codec/command.js';
import { isInstancePath } from '../../../common/codec/instance.js';
import type { Cancel, Clock } from '../../../common/lib/environment.js';
import type { CommandBody, LeaderCommand } from '../../../common/model/command.js';
import type { TreeEvent } from '../../../common/model/event.js';
import {
  type Index,
  type MemberId,
  NO_SESSION,
  type SessionId,
  type Term,
} from '../../../common/model/id-types.js';
import { RESTORED_SESSION_MS } from '../../../common/model/limits.js';
import type {
  CheckHeartbeats,
  Forward,
  SessionReport,
} from '../../../common/model/peer-messages.js';
import type { EntryBatch } from '../../../common/model/raft-log.js';
import type { SessionInfo } from '../../../common/model/session.js';
import type { Raft } from '../../raft/raft.js';
import type { State } from '../../state/state-machine.js';
import type { ReadIndexRounds } from '../clients/read-scheduler.js';
import type { KeyOutages } from '../indexes/key-outages.js';
import { EXPIRED_NODES_PER_TICK_MAX, EXPIRIES_PER_TICK_MAX } from '../limits.js';
import type { LeaderTask, ProposalStats } from '../member-api.js';
import type { PeerOutbox, Peers } from '../peers.js';
import type { Tuning } from '../tuning-parameters.js';
import type { MemberClocks } from '../writes/member-clocks.js';
import {
  addLeaderEntry,
  BatchBuilder,
  ForwardAcceptor,
  type Proposer,
} from '../writes/write-forwarding.js';
import { CheckTimers, type DueCheck } from './check-timers.js';
import {
  type DueSession,
  Reaper,
  SessionExpiryWheel,
  SessionReviewer,
  type TimedSession,
} from './expiry-timers.js';
import { SuspectMonitor } from './suspect-monitor.js';

/** The leader's interface for appending to the Raft log. */
export interface LeaderLog {
  readonly term: Term;
  /** Returns a lower bound for the timestamp of the next log batch. */
  stampMs(): number;
  /** Proposes a batch. Returns false if the log does not accept proposals right now. */
  propose(batch: EntryBatch): boolean;
}

interface LeaderDutiesDeps {
  readonly proposer: Proposer;
  readonly state: State;
  readonly clock: Clock;
  readonly clocks: Pick<MemberClocks, 'elapsedSince'>;
  readonly log: LeaderLog;
  readonly readIndexRounds: ReadIndexRounds;
  readonly outgoing: Pick<PeerOutbox, 'send'>;
  /** Returns whether callers have recently failed to call a service, given its full name. */
  readonly hasFailedCalls: (service: string) => boolean;
  readonly keyOutages?: Pick<KeyOutages, 'isAbandonedList' | 'isAbandonedKeys'>;
}

/** A session expiry that waits for its quorum round. */
interface PlannedExpiry extends DueSession {
  /** The instances that are to be served as suspects. Undefined if the expiry is not a timeout. */
  readonly servedPaths: ReadonlySet<string> | undefined;
}

type LeaderDutiesTuning = Pick<Tuning, 'sessionTickMs' | 'containerIdleMs'>;

export class LeaderDuties {
  readonly #deps: LeaderDutiesDeps;
  readonly #tuning: LeaderDutiesTuning;
  readonly #acceptor: ForwardAcceptor;
  readonly #builder = new BatchBuilder();
  /**
   * The leader's own proposals that the log has not accepted yet. Bounded, because there is at most
   * one per session or check.
   */
  #unproposedBatches: EntryBatch[] = [];
  #advancedAtMs = 0;
  #tickedAtMs = 0;
  #sessionTimers!: SessionExpiryWheel;
  #checkTimers!: CheckTimers;
  #reaper!: Reaper;
  #reviewer!: SessionReviewer;
  #suspects!: SuspectMonitor;
  /**
   * Time of the last check for placeholder sessions (clientless sessions that keep timed-out
   * instances listed) that no longer own any node.
   */
  #placeholdersCheckedAtMs = 0;
  /** The placeholder sessions of a restore that existed when this term began. */
  #restoredSessions: ReadonlySet<SessionId> = new Set();
  /** True from a restore until a registration shows that servers can reach this cluster. */
  #awaitsServers = false;
  /** Number of node and override expiries proposed so far. */
  reaps = 0;
  /** Number of expiries of client sessions proposed so far. */
  sessionExpiries = 0;
  /** Number of check expiries proposed so far, by action. */
  readonly checkExpiries = { timeout: 0, deregister: 0 };
  /** Total time for which this member has postponed expiry as the leader, because of overload. */
  postponedMs = 0;
  /** True if any member was overloaded at the last session tick. */
  #isOverloaded = false;
  #isOpen = false;
  /**
   * Incremented whenever leadership starts or ends, so that quorum responses from an earlier term
   * are ignored.
   */
  #leadershipCount = 0;
  /**
   * Callbacks that acknowledge the session reports and check heartbeats received from members since
   * the last session tick.
   */
  #pendingConfirmations: ((committed: Index) => void)[] = [];

  constructor(deps: LeaderDutiesDeps, tuning: LeaderDutiesTuning) {
    const { state, log } = deps;
    this.#deps = deps;
    this.#tuning = tuning;
    this.#resetTimers();
    this.#acceptor = new ForwardAcceptor({
      clocks: deps.clocks,
      appliedNumber: (member, boot) => state.tree.originNumber(member, boot),
      propose: (batch) => isReadableAtVersion(batch, state.tree.version) && log.propose(batch),
    });
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** True while this member is the leader and its timers are stopped because of overload. */
  get isPostponingExpiry(): boolean {
    return this.#isOpen && this.#isOverloaded;
  }

  /**
   * Starts the leader duties once the term's first entry is applied: restarts all timers and
   * accepts commands.
   */
  open(): void {
    this.#isOpen = true;
    this.#leadershipCount++;
    this.#resetTimers();
    this.#advancedAtMs = this.#deps.clock.nowMs();
    this.#tickedAtMs = this.#advancedAtMs;
    this.#placeholdersCheckedAtMs = this.#advancedAtMs;
    this.#findRestoredSessions();
    this.#sessionTimers.startAll(this.#timedSessions());
    this.#checkTimers.startAll(this.#deps.state.tree.extensions.timedChecks());
    for (const [to, reply] of this.#acceptor.open()) this.#deps.outgoing.send(to, reply);
  }

  close(): void {
    if (this.#isOpen) this.#leadershipCount++;
    this.#isOpen = false;
    this.#builder.take();
    this.#unproposedBatches = [];
    this.#pendingConfirmations = [];
    this.#acceptor.close();
  }

  accept(from: MemberId, forward: Forward): void {
    const reply = this.#acceptor.accept(from, forward);
    if (reply !== undefined) this.#deps.outgoing.send(from, reply);
  }

  /**
   * Handles a member's report of session heartbeats and disconnects. Heartbeats take effect
   * immediately, and are acknowledged after a quorum next confirms this leader. All reports of one
   * session tick share that confirmation, because each one costs a message exchange with every
   * member.
   */
  report(from: MemberId, report: SessionReport): void {
    if (!this.#isOpen) return;
    this.advance();
    const refused: SessionId[] = [];
    for (const { session, epoch } of report.touched)
      if (!this.#sessionTimers.touch(session, epoch)) refused.push(session);
    for (const { session, epoch } of report.closed)
      if (this.#sessionTimers.onConnectionClosed(session, epoch))
        this.propose({ kind: 'detachSession', session, epoch, term: this.#deps.log.term });
    const { number } = report;
    this.#pendingConfirmations.push((committed) => {
      const term = this.#deps.log.term;
      this.#deps.outgoing.send(from, {
        type: 'sessionReportReply',
        number,
        term,
        committed,
        refused,
      });
    });
  }

  /** Restarts the TTLs of checks. They are acknowledged together with the session reports. */
  recordCheckHeartbeats(from: MemberId, { number, heartbeats }: CheckHeartbeats): void {
    if (!this.#isOpen) return;
    this.advance();
    const refused: number[] = [];
    for (const [position, heartbeat] of heartbeats.entries())
      if (!this.#checkTimers.heartbeat(heartbeat)) refused.push(position);
    const reply = { type: 'checkHeartbeatsReply', number, refused } as const;
    this.#pendingConfirmations.push(() => this.#deps.outgoing.send(from, reply));
  }

  /**
   * Advances the timers to the current time. Call before restarting a timer, or it would be short
   * by the time since the last tick.
   */
  advance(): void {
    const nowMs = this.#deps.clock.nowMs();
    const elapsedMs = nowMs - this.#advancedAtMs;
    this.#sessionTimers.advance(elapsedMs, this.#isOverloaded);
    this.#checkTimers.advance(elapsedMs, this.#isOverloaded);
    if (this.isPostponingExpiry) this.postponedMs += elapsedMs;
    this.#advancedAtMs = nowMs;
  }

  /**
   * Runs the leader's periodic work. Called once per session tick. `isOverloaded` is true if any
   * reachable member is overloaded. That does not postpone the sessions of `responsiveMembers`.
   */
  tick(isOverloaded = false, responsiveMembers: readonly MemberId[] = []): void {
    this.#isOverloaded = isOverloaded;
    if (!this.#isOpen) return;
    this.advance();
    this.#sessionTimers.setResponsive(responsiveMembers);
    this.#reaper.tick(this.#advancedAtMs - this.#tickedAtMs, isOverloaded);
    this.#tickedAtMs = this.#advancedAtMs;
    this.#reviewer.tick();
    this.#confirmReports();
    const due = this.#planExpiries();
    if (due.length > 0) this.#whenConfirmed(() => this.#expire(due));
    const dueChecks = this.#checkTimers.findDue(EXPIRIES_PER_TICK_MAX);
    if (dueChecks.length > 0) this.#whenConfirmed(() => this.#expireChecks(dueChecks));
    this.#suspects.tick();
    if (this.#advancedAtMs - this.#placeholdersCheckedAtMs < PLACEHOLDER_CHECK_INTERVAL_MS) return;
    this.#placeholdersCheckedAtMs = this.#advancedAtMs;
    this.#expireEmptyPlaceholders();
  }

  /** Adds a leader command to the batch for this event-loop iteration. */
  propose(body: LeaderCommand): void {
    const { proposer, state } = this.#deps;
    addLeaderEntry(this.#builder, proposer, body, state.tree.version);
  }

  /**
   * Proposes the pending leader commands. Batches that the log rejects (during a leadership
   * transfer, which may fail) are retried later, because nothing else resends them.
   */
  flushProposals(): void {
    if (this.#builder.count > 0) this.#unproposedBatches.push(this.#builder.take());
    while (
      this.#unproposedBatches.length > 0 &&
      this.#deps.log.propose(this.#unproposedBatches[0]!)
    )
      this.#unproposedBatches.shift();
  }

  /**
   * Returns a function that tells whether an instance has sent a heartbeat or passed its checks since
   * this call. It is true for an instance that has neither, and valid for the current term.
   */
  observeHeartbeats(): (path: string, owner: SessionId) => boolean {
    const since = this.#sessionTimers.now;
    return (path, owner) =>
      owner === NO_SESSION
        ? this.#checkTimers.hasReportedAfter(path, since)
        : (this.#sessionTimers.getLastTouchTime(owner) ?? since) > since;
  }

  /** A peer that connects may have restarted, and then has lost its clients. */
  onPeerConnected(peer: MemberId): void {
    this.#sessionTimers.resetResponsive(peer);
  }

  sessionStarted(session: SessionId): void {
    const sessionInfo = this.#isOpen ? this.#deps.state.tree.session(session) : undefined;
    if (sessionInfo === undefined) return;
    this.#sessionTimers.start(this.#toTimedSession(sessionInfo));
    // A session that attaches again takes the identities of its new connection.
    if (sessionInfo.epoch > 1) this.#reviewer.enqueue(session);
  }

  sessionDetached(session: SessionId, epoch: number): void {
    if (this.#isOpen) this.#sessionTimers.detached(session, epoch);
  }

  sessionEnded(session: SessionId): void {
    if (this.#isOpen) this.#sessionTimers.end(session);
  }

  /**
   * Resets the session's expiry timer because one of its requests was applied, which counts as a
   * heartbeat (guarantee S7).
   */
  sessionActive(session: SessionId, epoch: number): void {
    if (this.#isOpen) this.#sessionTimers.touch(session, epoch);
  }

  /** Called when a leader command is applied, whichever leader proposed it. */
  onLeaderCommandApplied(body: CommandBody): void {
    if (body.kind === 'reap') this.#reaper.reapApplied(body.path);
    else if (body.kind === 'expireOverride') this.#reaper.overrideApplied(body);
    else if (body.kind === 'expireHost') this.#reaper.hostExpiryApplied(body);
    else if (body.kind === 'updateSuspect') this.#suspects.updateApplied(body);
    else if (body.kind === 'expireCheck') this.#checkTimers.expiryApplied(body);
  }

  eventsApplied(events: readonly TreeEvent[]): void {
    if (!this.#isOpen) return;
    this.#suspects.applied(events);
    for (const event of events) {
      if (!isInstancePath(event.path)) continue;
      if (this.#awaitsServers && this.#hasServer(event.stat.owner)) this.#startRestoredTimers();
      this.#checkTimers.update(event.path);
      const dueChecks = this.#checkTimers.endExtraTime(event);
      if (dueChecks.length > 0) this.#whenConfirmed(() => this.#expireChecks(dueChecks));
    }
  }

  #confirmReports(): void {
    const confirmations = this.#pendingConfirmations;
    if (confirmations.length === 0) return;
    this.#pendingConfirmations = [];
    this.#whenConfirmed((committed) => {
      for (const confirm of confirmations) confirm(committed);
    });
  }

  /** Recreates all timers, discarding those of an earlier term. */
  #resetTimers(): void {
    const { state, log, clock, hasFailedCalls, keyOutages } = this.#deps;
    const { sessionTickMs: tickMs, containerIdleMs } = this.#tuning;
    const propose = (body: LeaderCommand): void => this.propose(body);
    const reap = (body: LeaderCommand): void => {
      this.reaps++;
      this.propose(body);
    };
    const stampMs = (): number => log.stampMs();
    const isRetained = (path: string) => keyOutages?.isAbandonedList(path, stampMs()) === true;
    const isDueEarly = (path: string) => keyOutages?.isAbandonedKeys(path, stampMs()) === true;
    const reaperDeps = { state, stampMs, hasFailedCalls, isRetained, isDueEarly, propose: reap };
    this.#sessionTimers = new SessionExpiryWheel(this.#tuning.sessionTickMs);
    const checkDeps = {
      getChecks: (path: string) => state.tree.extensions.timedChecksAt(path),
      isServedAsSuspect: (path: string) => state.tree.members.isListedSuspect(path),
      getData: (path: string) => state.tree.get(path)!.data,
    };
    this.#checkTimers = new CheckTimers(checkDeps, tickMs);
    this.#reaper = new Reaper(reaperDeps, { tickMs, containerIdleMs });
    this.#reviewer = new SessionReviewer({ state, wallMs: () => clock.wallMs(), propose });
    const timers = { sessions: this.#sessionTimers, checks: this.#checkTimers };
    this.#suspects = new SuspectMonitor({ state, ...timers, stampMs, propose });
  }

  #findRestoredSessions(): void {
    const { tree } = this.#deps.state;
    const restored = [...tree.placeholderSessions()].filter(
      ({ placeholderKind }) => placeholderKind === 'restore',
    );
    this.#restoredSessions = new Set(restored.map(({ session }) => session));
    this.#awaitsServers =
      restored.length > 0 && ![...tree.sessions()].some(({ id }) => this.#hasServer(id));
  }

  /** Returns whether the session has a client and an instance. */
  #hasServer(session: SessionId): boolean {
    const { tree } = this.#deps.state;
    if (tree.session(session)?.isPlaceholder !== false) return false;
    for (const _ of tree.members.pathsOwnedBy(session)) return true;
    return false;
  }

  #startRestoredTimers(): void {
    this.#awaitsServers = false;
    for (const id of this.#restoredSessions) {
      const session = this.#deps.state.tree.session(id);
      if (session !== undefined && session.timeoutMs < RESTORED_SESSION_MS)
        this.#sessionTimers.start(session);
    }
  }

  *#timedSessions(): Iterable<TimedSession> {
    for (const sessionInfo of this.#deps.state.tree.sessions())
      yield this.#toTimedSession(sessionInfo);
  }

  /**
   * Returns the timer settings for a session. A restored one has its own timeout once servers can
   * reach the cluster. Any other placeholder session keeps its remaining timeout across leader
   * changes, but gets at least a minute so that the instances can re-register.
   */
  #toTimedSession(sessionInfo: SessionInfo): TimedSession {
    const { id, member, lockCount, isPlaceholder } = sessionInfo;
    if (lockCount !== undefined || this.#deps.state.tree.isTtlSession(id)) return sessionInfo;
    if (!isPlaceholder) return { ...sessionInfo, attachedTo: member };
    if (this.#restoredSessions.has(id))
      return this.#awaitsServers ? { ...sessionInfo, timeoutMs: RESTORED_SESSION_MS } : sessionInfo;
    const remainingMs = sessionInfo.openedTime + sessionInfo.timeoutMs - this.#deps.log.stampMs();
    return { ...sessionInfo, timeoutMs: Math.max(remainingMs, RESTORED_SESSION_MS) };
  }

  /** Returns the due sessions that fit into this tick's budgets. A session is never split (S12). */
  #planExpiries(): PlannedExpiry[] {
    const served = new Map<SessionId, ReadonlySet<string>>();
    let nodeCount = 0;
    const due = this.#sessionTimers.findDue(EXPIRIES_PER_TICK_MAX, ({ session: id }) => {
      if (nodeCount >= EXPIRED_NODES_PER_TICK_MAX) return false;
      const session = this.#deps.state.tree.session(id);
      if (session === undefined) return true;
      nodeCount += session.lockCount ?? session.ephemeralCount;
      const expectsClient = !session.isPlaceholder || this.#restoredSessions.has(id);
      const isTimeout = expectsClient && this.#sessionTimers.isSilent(id);
      if (!isTimeout) return true;
      const paths = this.#suspects.selectServed(session);
      if (paths !== undefined) served.set(id, paths);
      return paths !== undefined;
    });
    return due.map((expiry) => ({ ...expiry, servedPaths: served.get(expiry.session) }));
  }

  #expire(due: readonly PlannedExpiry[]): void {
    const { state, log } = this.#deps;
    for (const expiry of due) {
      const { session, epoch, cause, servedPaths } = expiry;
      const lastRevision = state.tree.session(session)?.lastRevision;
      if (lastRevision === undefined || !this.#sessionTimers.confirmExpiry(expiry)) continue;
      const isTimeout = servedPaths !== undefined;
      if (isTimeout) this.#suspects.timeoutProposed(session, servedPaths);
      const suspectListing = servedPaths?.size === 0 ? 'unlisted' : 'listed';
      const suspects = isTimeout ? suspectListing : 'none';
      const target = { session, epoch, lastRevision, term: log.term };
      if (!state.tree.session(session)?.isPlaceholder) this.sessionExpiries++;
      this.propose({ kind: 'expireSession', ...target, cause, suspects });
    }
  }

  #expireChecks(dueChecks: readonly DueCheck[]): void {
    for (const dueCheck of dueChecks) {
      const expiry = this.#checkTimers.confirmExpiry(dueCheck);
      if (expiry === undefined) continue;
      this.checkExpiries[expiry.action]++;
      this.propose({ kind: 'expireCheck', ...expiry, term: this.#deps.log.term });
    }
  }

  #expireEmptyPlaceholders(): void {
    const { state, log } = this.#deps;
    const emptyPlaceholders = [...state.tree.placeholderSessions()].filter(
      ({ instanceCount }) => instanceCount === 0,
    );
    if (emptyPlaceholders.length === 0) return;
    this.#whenConfirmed(() => {
      for (const { session, epoch, lastRevision } of emptyPlaceholders.slice(
        0,
        PLACEHOLDER_EXPIRIES_MAX,
      )) {
        const expiryFields = {
          session,
          epoch,
          lastRevision,
          term: log.term,
          cause: 'expiry',
        } as const;
        this.propose({ kind: 'expireSession', ...expiryFields, suspects: 'none' });
      }
    });
  }

  #whenConfirmed(callback: (committed: Index) => void): void {
    const leadershipCount = this.#leadershipCount;
    this.#deps.readIndexRounds.enqueue((committed) => {
      if (this.#isOpen && this.#leadershipCount === leadershipCount) callback(committed);
    });
  }
}

/**
 * Interval at which the leader looks for placeholder sessions (clientless sessions that keep
 * timed-out instances listed) that no longer own any node, in order to end them.
 */
const PLACEHOLDER_CHECK_INTERVAL_MS = 1_000;
/**
 * Maximum number of empty placeholder (clientless) sessions that the leader ends per periodic
 * check. It equals the number of sessions that can expire between two checks, so no backlog builds
 * up.
 */
const PLACEHOLDER_EXPIRIES_MAX = 10 * EXPIRIES_PER_TICK_MAX;

/**
 * Returns whether all entries are readable at the given cluster version. A follower may apply an
 * upgrade before the leader does; commands that it forwards under the new version wait until the
 * leader has too.
 */
function isReadableAtVersion({ count, offsets, bytes }: EntryBatch, version: number): boolean {
  for (let i = 0; i < count; i++) if (getRequiredVersion(bytes, offsets[i]) > version) return false;
  return true;
}

/**
 * Last, minimum and maximum size of the entries that this member proposed as leader, for existing
 * monitoring dashboards.
 */
export class ProposalSizes implements ProposalStats {
  last = -1;
  min = -1;
  max = -1;

  /** Wraps `propose` so that the entry sizes of accepted batches are recorded. */
  instrument(propose: (batch: EntryBatch) => boolean): (batch: EntryBatch) => boolean {
    return (batch) => {
      const isAccepted = propose(batch);
      if (isAccepted) this.#count(batch);
      return isAccepted;
    };
  }

  #count({ count, offsets }: EntryBatch): void {
    for (let i = 0; i < count; i++) {
      const bytes = offsets[i + 1]! - offsets[i]!;
      this.last = bytes;
      if (bytes > this.max) this.max = bytes;
      if (bytes < this.min || this.min < 0) this.min = bytes;
    }
  }
}

interface LeadershipDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly raft: Raft;
  readonly peers: Peers;
  readonly leaderDuties: LeaderDuties;
  /** Called when the leader or the term changes. */
  onLeaderChanged(): void;
}

/**
 * A follower that has not responded for this many heartbeats may be hung, and is not offered
 * leadership.
 */
const RESPONSIVE_HEARTBEATS = 3;
/**
 * A member with a slow disk campaigns after all once there has been no leader for this many
 * election timeouts. In a partial partition it can be the only member that is able to win.
 */
const CAMPAIGN_DEFERRAL_TIMEOUTS = 4;

/**
 * Manages this member's leadership: starts and stops the leader duties as Raft's role changes, and
 * transfers leadership on shutdown. A member whose disk is much slower than those of a quorum does
 * not stay leader, and lets the others campaign first.
 */
export class Leadership {
  readonly #deps: LeadershipDeps;
  readonly #responsiveWindowMs: number;
  #lastSeenLeader: { readonly leader: MemberId | undefined; readonly term: number };
  /**
   * Log index that must be applied before the leader starts accepting commands and running session
   * timers. Undefined unless this member is a leader that has committed an entry in its term.
   */
  #openAt: number | undefined;
  #isDiskOutlier = false;
  readonly #campaignDeferralMs: number;
  #leaderKnownAtMs = 0;
  #isQuarantined = false;
  /** True if a leadership transfer was already attempted because of the stalled disk. */
  #hasTriedTransfer = false;
  /** `stop` is set while the task runs. */
  readonly #tasks = new Set<{ readonly start: LeaderTask; stop: Cancel | undefined }>();

  constructor(deps: LeadershipDeps, tuning: Tuning) {
    this.#deps = deps;
    this.#responsiveWindowMs = RESPONSIVE_HEARTBEATS * tuning.heartbeatTicks * tuning.raftTickMs;
    this.#campaignDeferralMs =
      CAMPAIGN_DEFERRAL_TIMEOUTS * tuning.electionTicksMax * tuning.raftTickMs;
    this.#lastSeenLeader = { leader: undefined, term: deps.raft.term };
  }

  /**
   * Starts or stops the leader duties to match Raft. Returns true if the change enables more work
   * in this event-loop iteration.
   */
  syncWithRaft(): boolean {
    const { leaderDuties, raft } = this.#deps;
    const hasLeaderChanged = this.#detectLeaderChange();
    if (raft.isReady && this.#openAt === undefined) this.#openAt = raft.commitIndex;
    if (this.#openAt === undefined || leaderDuties.isOpen)
      return hasLeaderChanged && raft.leader !== undefined;
    if (this.#deps.state.tree.revision < this.#openAt) return hasLeaderChanged;
    leaderDuties.open();
    for (const task of this.#tasks) task.stop = task.start(raft.term);
    return true;
  }

  /** Starts and stops a task together with the leader duties, until the result is called. */
  whileLeading(start: LeaderTask): Cancel {
    const { leaderDuties, raft } = this.#deps;
    const task = { start, stop: leaderDuties.isOpen ? start(raft.term) : undefined };
    this.#tasks.add(task);
    return () => {
      if (this.#tasks.delete(task)) task.stop?.();
    };
  }

  tick(): void {
    const { raft, clock } = this.#deps;
    if (raft.leader !== undefined) this.#leaderKnownAtMs = clock.nowMs();
    if (!this.#isDiskOutlier) return;
    this.#updateHealth();
    this.#stepDown();
  }

  setDiskOutlier(isOutlier: boolean): void {
    if (isOutlier === this.#isDiskOutlier) return;
    this.#isDiskOutlier = isOutlier;
    // A transfer in progress counts as an attempt, so that a flapping disk does not start a new one
    // each time.
    this.#hasTriedTransfer = this.#deps.raft.isTransferring;
    this.#updateHealth();
  }

  setQuarantined(isOn: boolean): void {
    this.#isQuarantined = isOn;
    this.#updateHealth();
  }

  /** Transfers leadership to the responsive follower with the most complete log. */
  transferLeadership(): void {
    const { raft, peers, clock } = this.#deps;
    const candidates = peers.transferCandidates(clock.nowMs() - this.#responsiveWindowMs);
    for (const id of candidates) if (raft.transferLeadership(id)) return;
  }

  #updateHealth(): void {
    const leaderlessMs = this.#deps.clock.nowMs() - this.#leaderKnownAtMs;
    const fitness =
      this.#isDiskOutlier && leaderlessMs < this.#campaignDeferralMs ? 'stalled' : 'healthy';
    this.#deps.raft.setHealth(this.#isQuarantined ? 'quarantined' : fitness);
  }

  #detectLeaderChange(): boolean {
    const { leader, term } = this.#deps.raft;
    const { leader: previousLeader, term: previousTerm } = this.#lastSeenLeader;
    if (leader === previousLeader && term === previousTerm) return false;
    this.#lastSeenLeader = { leader, term };
    this.#openAt = undefined;
    this.#hasTriedTransfer = false;
    this.#deps.leaderDuties.close();
    this.#deps.onLeaderChanged();
    for (const task of this.#tasks) {
      task.stop?.();
      task.stop = undefined;
    }
    return true;
  }

  /** Tries one leadership transfer, and resigns to force an election if that fails. */
  #stepDown(): void {
    const { raft } = this.#deps;
    if (raft.role !== 'leader' || raft.isTransferring) return;
    if (!this.#hasTriedTransfer) this.transferLeadership();
    this.#hasTriedTransfer = true;
    if (!raft.isTransferring) raft.resign();
  }
}

const SLEW_RATE = 0.5;

/**
 * Generates the leader's entry timestamps: wall-clock time that never goes backwards. If the clock
 * was set back, or the previous leader's was ahead, timestamps advance at half speed until the
 * clock catches up. If they stopped instead, changes made an hour apart would appear simultaneous.
 */
export class MonotonicTimestamps {
  readonly #clock: Clock;
  /** Returns the timestamp of the last entry applied on this member. */
  readonly #applied: () => number;
  /**
   * The last timestamp, including its fraction, so that it advances even if requested every
   * millisecond.
   */
  #last = 0;
  #lastCallAtMs = 0;

  constructor(clock: Clock, applied: () => number) {
    this.#clock = clock;
    this.#applied = applied;
  }

  /** Returns the next timestamp, in milliseconds since the Unix epoch. */
  next(): number {
    const nowMs = this.#clock.nowMs();
    const elapsedMs = nowMs - this.#lastCallAtMs;
    this.#lastCallAtMs = nowMs;
    const lastAppliedTimestamp = this.#applied();
    // If another leader has written a later timestamp, the time elapsed since then is unknown, so
    // add nothing.
    const lowerBound =
      lastAppliedTimestamp > this.#last ? lastAppliedTimestamp : this.#last + SLEW_RATE * elapsedMs;
    this.#last = Math.max(this.#clock.wallMs(), lowerBound);
    return Math.floor(this.#last);
  }
}
