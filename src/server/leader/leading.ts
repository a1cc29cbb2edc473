/**
 * The leader's duties beyond Raft: accepting forwarded commands in order, running the session
 * expiry timers, reaping expired nodes, and proposing session expiries, each after a quorum round
 * that started past the deadline (contract S4, S5). None of this state survives the loss of
 * leadership.
 */
import { versionNeeded } from '../../codec/command.js';
import type { Clock } from '../../lib/environment.js';
import type { CommandBody, LeaderCommand } from '../../model/command.js';
import type { TreeEvent } from '../../model/event.js';
import type { Index, MemberId, SessionId, Term } from '../../model/ids.js';
import { EXPIRIES_PER_TICK_MAX, RESTORED_SESSION_MS } from '../../model/limits.js';
import type { Forward, SessionReport } from '../../model/peer-messages.js';
import type { EntryBatch } from '../../model/raft-log.js';
import type { SessionInfo } from '../../model/session.js';
import type { Raft } from '../../raft/raft.js';
import type { State } from '../../state/state-machine.js';
import type { Rounds } from '../clients/reads.js';
import type { Outgoing, Peers } from '../peers.js';
import type { ProposalFigures } from '../service.js';
import type { Tuning } from '../tuning.js';
import { Acceptor, addOwnEntry, BatchBuilder, type Proposer } from '../writes/forwarding.js';
import {
  type ClockedSession,
  createReview,
  type DueSession,
  Reaper,
  SessionClocks,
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

interface LeadingPorts {
  readonly proposer: Proposer;
  readonly state: State;
  readonly clock: Clock;
  readonly log: LeaderLog;
  readonly rounds: Rounds;
  readonly outgoing: Pick<Outgoing, 'send'>;
}

type LeadingTuning = Pick<Tuning, 'sessionTickMs' | 'containerIdleMs'>;

export class Leading {
  readonly #ports: LeadingPorts;
  readonly #tuning: LeadingTuning;
  readonly #acceptor: Acceptor;
  readonly #builder = new BatchBuilder();
  /**
   * The leader's own proposals that the log has not accepted yet. Bounded, because there is at most
   * one per session.
   */
  #offers: EntryBatch[] = [];
  #advancedAtMs = 0;
  #tickedAtMs = 0;
  #clocks!: SessionClocks;
  #reaper!: Reaper;
  #review!: () => void;
  #suspects!: SuspectMonitor;
  /** Time of the last check for empty placeholder sessions. */
  #lookedAtMs = 0;
  /** Number of node and override expiries proposed so far. */
  reaps = 0;
  #isOpen = false;
  /**
   * Incremented whenever leadership starts or ends, so that quorum responses from an earlier term
   * are ignored.
   */
  #tenure = 0;
  /** Callbacks that confirm the session reports received since the last session tick. */
  #reported: ((committed: Index) => void)[] = [];

  constructor(ports: LeadingPorts, tuning: LeadingTuning) {
    const { state, log } = ports;
    this.#ports = ports;
    this.#tuning = tuning;
    this.#startOver();
    this.#acceptor = new Acceptor({
      appliedNumber: (member, boot) => state.tree.originNumber(member, boot),
      propose: (batch) => isWithin(batch, state.tree.version) && log.propose(batch),
    });
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /**
   * Starts the leader duties once the term's first entry is applied: restarts all session timers
   * and accepts commands.
   */
  open(): void {
    this.#isOpen = true;
    this.#tenure++;
    this.#startOver();
    this.#advancedAtMs = this.#ports.clock.nowMs();
    this.#tickedAtMs = this.#advancedAtMs;
    this.#lookedAtMs = this.#advancedAtMs;
    this.#clocks.startAll(this.#clockedSessions());
    for (const [to, reply] of this.#acceptor.open()) this.#ports.outgoing.send(to, reply);
  }

  close(): void {
    if (this.#isOpen) this.#tenure++;
    this.#isOpen = false;
    this.#builder.take();
    this.#offers = [];
    this.#reported = [];
    this.#acceptor.close();
  }

  accept(from: MemberId, forward: Forward): void {
    const reply = this.#acceptor.accept(from, forward);
    if (reply !== undefined) this.#ports.outgoing.send(from, reply);
  }

  /**
   * Handles a member's session report. Its touches take effect immediately, and are confirmed once
   * a later quorum round succeeds. All reports of one session tick share a round, because each
   * round costs a heartbeat exchange with every member.
   */
  report(from: MemberId, report: SessionReport): void {
    if (!this.#isOpen) return;
    this.advance();
    const refused: SessionId[] = [];
    for (const { session, epoch } of report.touched)
      if (!this.#clocks.touch(session, epoch)) refused.push(session);
    for (const { session, epoch } of report.closed)
      if (this.#clocks.dropped(session, epoch))
        this.propose({ kind: 'detachSession', session, epoch, term: this.#ports.log.term });
    const { number } = report;
    this.#reported.push((committed) => {
      const term = this.#ports.log.term;
      this.#ports.outgoing.send(from, {
        type: 'sessionReportReply',
        number,
        term,
        committed,
        refused,
      });
    });
  }

  /**
   * Advances the session timers to the current time. Call before restarting a timer, or it would be
   * short by the time since the last tick.
   */
  advance(): void {
    const nowMs = this.#ports.clock.nowMs();
    this.#clocks.advance(nowMs - this.#advancedAtMs);
    this.#advancedAtMs = nowMs;
  }

  /** Runs the leader's periodic work. Called once per session tick. */
  tick(): void {
    if (!this.#isOpen) return;
    this.advance();
    this.#reaper.tick(this.#advancedAtMs - this.#tickedAtMs);
    this.#tickedAtMs = this.#advancedAtMs;
    this.#review();
    this.#confirmReports();
    const due = this.#clocks.due(EXPIRIES_PER_TICK_MAX);
    if (due.length > 0) this.#whenConfirmed(() => this.#expire(due));
    this.#suspects.tick();
    if (this.#advancedAtMs - this.#lookedAtMs < LOOK_MS) return;
    this.#lookedAtMs = this.#advancedAtMs;
    this.#endEmptyKeepers();
  }

  /** Adds a leader command to the batch for this event-loop iteration. */
  propose(body: LeaderCommand): void {
    const { proposer, state } = this.#ports;
    addOwnEntry(this.#builder, proposer, body, state.tree.version);
  }

  /**
   * Proposes the pending leader commands. Batches that the log rejects (during a leadership
   * transfer, which may fail) are retried later, because nothing else resends them.
   */
  proposeOwn(): void {
    if (this.#builder.count > 0) this.#offers.push(this.#builder.take());
    while (this.#offers.length > 0 && this.#ports.log.propose(this.#offers[0]!))
      this.#offers.shift();
  }

  sessionStarted(session: SessionId): void {
    const view = this.#isOpen ? this.#ports.state.tree.session(session) : undefined;
    if (view !== undefined) this.#clocks.start(this.#clocked(view));
  }

  sessionDetached(session: SessionId, epoch: number): void {
    if (this.#isOpen) this.#clocks.detached(session, epoch);
  }

  sessionEnded(session: SessionId): void {
    if (this.#isOpen) this.#clocks.end(session);
  }

  /** A request of the session was applied, which counts as a touch (contract S7). */
  sessionActive(session: SessionId, epoch: number): void {
    if (this.#isOpen) this.#clocks.touch(session, epoch);
  }

  /** Called when a leader command is applied, whichever leader proposed it. */
  ownApplied(body: CommandBody): void {
    if (body.kind === 'reap') this.#reaper.reapApplied(body.path);
    else if (body.kind === 'expireOverride') this.#reaper.overrideApplied(body);
    else if (body.kind === 'updateSuspect') this.#suspects.updateApplied(body);
  }

  eventsApplied(events: readonly TreeEvent[]): void {
    if (this.#isOpen) this.#suspects.applied(events);
  }

  #confirmReports(): void {
    const reported = this.#reported;
    if (reported.length === 0) return;
    this.#reported = [];
    this.#whenConfirmed((committed) => {
      for (const confirm of reported) confirm(committed);
    });
  }

  /** Recreates all timers, discarding those of an earlier term. */
  #startOver(): void {
    const { state, log, clock } = this.#ports;
    const { sessionTickMs: tickMs, containerIdleMs } = this.#tuning;
    const propose = (body: LeaderCommand): void => this.propose(body);
    const reap = (body: LeaderCommand): void => {
      this.reaps++;
      this.propose(body);
    };
    const stampMs = (): number => log.stampMs();
    const reaping = { state, stampMs, propose: reap };
    this.#clocks = new SessionClocks(this.#tuning.sessionTickMs);
    this.#reaper = new Reaper(reaping, { tickMs, containerIdleMs });
    this.#review = createReview({ state, wallMs: () => clock.wallMs(), propose });
    this.#suspects = new SuspectMonitor({ state, sessions: this.#clocks, stampMs, propose });
  }

  *#clockedSessions(): Iterable<ClockedSession> {
    for (const view of this.#ports.state.tree.sessions()) yield this.#clocked(view);
  }

  /**
   * A placeholder session's timeout continues across leader changes, but at least a minute remains
   * so that servers can re-register.
   */
  #clocked(view: SessionInfo): ClockedSession {
    if (!view.isKeeper) return view;
    const left = view.openedTime + view.timeoutMs - this.#ports.log.stampMs();
    return { ...view, timeoutMs: Math.max(left, RESTORED_SESSION_MS) };
  }

  #expire(due: readonly DueSession[]): void {
    const { state, log } = this.#ports;
    const { tree } = state;
    const ending = due.filter(
      (one) => tree.session(one.session) !== undefined && this.#clocks.confirm(one),
    );
    const timedOut = new Set(
      ending
        .map(({ session }) => session)
        .filter((id) => !tree.session(id)!.isKeeper && this.#clocks.isSilent(id)),
    );
    const listed = this.#suspects.selectListed([...timedOut]);
    for (const { session, epoch, cause } of ending) {
      const { lastRevision } = tree.session(session)!;
      const ifTimedOut = listed.has(session) ? 'listed' : 'unlisted';
      const suspects = timedOut.has(session) ? ifTimedOut : 'none';
      const at = { session, epoch, lastRevision, term: log.term };
      this.propose({ kind: 'expireSession', ...at, cause, suspects });
    }
  }

  #endEmptyKeepers(): void {
    const { state, log } = this.#ports;
    const empty = [...state.tree.keepers()].filter(({ paths }) => paths.length === 0);
    if (empty.length === 0) return;
    this.#whenConfirmed(() => {
      for (const { session, epoch, lastRevision } of empty.slice(0, KEEPERS_ENDED_MAX)) {
        const end = { session, epoch, lastRevision, term: log.term, cause: 'expiry' } as const;
        this.propose({ kind: 'expireSession', ...end, suspects: 'none' });
      }
    });
  }

  #whenConfirmed(then: (committed: Index) => void): void {
    const tenure = this.#tenure;
    this.#ports.rounds.ask((committed) => {
      if (this.#isOpen && this.#tenure === tenure) then(committed);
    });
  }
}

/** Interval between checks for empty placeholder sessions. */
const LOOK_MS = 1_000;
/**
 * Maximum number of placeholder sessions ended per check. It equals the number of sessions that can
 * expire between two checks.
 */
const KEEPERS_ENDED_MAX = 10 * EXPIRIES_PER_TICK_MAX;

/**
 * Returns whether all entries are readable at the given cluster version. A follower may apply an
 * upgrade before the leader does; commands that it forwards under the new version wait until the
 * leader has too.
 */
function isWithin({ count, offsets, bytes }: EntryBatch, version: number): boolean {
  for (let i = 0; i < count; i++) if (versionNeeded(bytes, offsets[i]) > version) return false;
  return true;
}

/**
 * Last, minimum and maximum size of the entries that this member proposed as leader, for existing
 * monitoring dashboards.
 */
export class ProposalSizes implements ProposalFigures {
  last = -1;
  min = -1;
  max = -1;

  /** Wraps `propose` so that the entry sizes of accepted batches are recorded. */
  counted(propose: (batch: EntryBatch) => boolean): (batch: EntryBatch) => boolean {
    return (batch) => {
      const isTaken = propose(batch);
      if (isTaken) this.#count(batch);
      return isTaken;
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

interface LeadershipPorts {
  readonly state: State;
  readonly clock: Clock;
  readonly raft: Raft;
  readonly peers: Peers;
  readonly leading: Leading;
  /** Called when the leader or the term changes. */
  moved(): void;
}

/**
 * A follower that has not responded for this many heartbeats may be hung, and is not offered
 * leadership.
 */
const AWAKE_HEARTBEATS = 4;

/**
 * Manages this member's leadership: starts and stops the leader duties as Raft's role changes, and
 * transfers leadership on shutdown. A member with a stalled disk neither stays leader nor
 * campaigns.
 */
export class Leadership {
  readonly #ports: LeadershipPorts;
  readonly #awakeMs: number;
  #followed: { readonly leader: MemberId | undefined; readonly term: number };
  /**
   * The index at which the leader duties start once it is applied. Undefined unless this member is
   * a leader that has committed an entry in its term.
   */
  #openAt: number | undefined;
  #isDiskSick = false;
  #isQuarantined = false;
  /** True if a leadership transfer was already attempted because of the stalled disk. */
  #hasOffered = false;

  constructor(ports: LeadershipPorts, tuning: Tuning) {
    this.#ports = ports;
    this.#awakeMs = AWAKE_HEARTBEATS * tuning.heartbeatTicks * tuning.raftTickMs;
    this.#followed = { leader: undefined, term: ports.raft.term };
  }

  get isDiskSick(): boolean {
    return this.#isDiskSick;
  }

  /**
   * Starts or stops the leader duties to match Raft. Returns true if the change enables more work
   * in this event-loop iteration.
   */
  follow(): boolean {
    const { leading, raft } = this.#ports;
    const hasMoved = this.#noteMove();
    if (raft.isReady && this.#openAt === undefined) this.#openAt = raft.commitIndex;
    if (this.#openAt === undefined || leading.isOpen) return hasMoved && raft.leader !== undefined;
    if (this.#ports.state.tree.revision < this.#openAt) return hasMoved;
    leading.open();
    return true;
  }

  tick(): void {
    if (this.#isDiskSick) this.#giveUp();
  }

  diskIs(health: 'ok' | 'sick'): void {
    this.#isDiskSick = health === 'sick';
    // A transfer in progress counts as an attempt, so that a flapping disk does not start a new one
    // each time.
    this.#hasOffered = this.#ports.raft.isTransferring;
    this.#showFitness();
  }

  quarantineIs(isOn: boolean): void {
    this.#isQuarantined = isOn;
    this.#showFitness();
  }

  /** Transfers leadership to the responsive follower with the most complete log. */
  handOver(): void {
    const { raft, peers, clock } = this.#ports;
    const heirs = peers.heirs(clock.nowMs() - this.#awakeMs);
    for (const id of heirs) if (raft.transferLeadership(id)) return;
  }

  #showFitness(): void {
    const fitness = this.#isDiskSick ? 'sick' : 'fit';
    this.#ports.raft.setFitness(this.#isQuarantined ? 'quarantined' : fitness);
  }

  #noteMove(): boolean {
    const { leader, term } = this.#ports.raft;
    const { leader: before, term: termBefore } = this.#followed;
    if (leader === before && term === termBefore) return false;
    this.#followed = { leader, term };
    this.#openAt = undefined;
    this.#ports.leading.close();
    this.#ports.moved();
    return true;
  }

  /**
   * Tries one leadership transfer, and resigns to force an election if that fails. A sole voter
   * stays leader.
   */
  #giveUp(): void {
    const { raft } = this.#ports;
    const isOnly = raft.configuration.voters.length < 2;
    if (raft.role !== 'leader' || raft.isTransferring || isOnly) return;
    if (!this.#hasOffered) this.handOver();
    this.#hasOffered = true;
    if (!raft.isTransferring) raft.resign();
  }
}

const SPEED_AHEAD = 0.5;

/**
 * Generates the leader's entry timestamps: wall-clock time that never goes backwards. If the clock
 * was set back, or the previous leader's was ahead, timestamps advance at half speed until the
 * clock catches up. If they stopped instead, changes made an hour apart would appear simultaneous.
 */
export class Stamps {
  readonly #clock: Clock;
  /** Returns the timestamp of the last entry applied on this member. */
  readonly #applied: () => number;
  /**
   * The last timestamp, including its fraction, so that it advances even if requested every
   * millisecond.
   */
  #last = 0;
  #askedMs = 0;

  constructor(clock: Clock, applied: () => number) {
    this.#clock = clock;
    this.#applied = applied;
  }

  /** Returns the next timestamp, in milliseconds since the Unix epoch. */
  next(): number {
    const nowMs = this.#clock.nowMs();
    const passedMs = nowMs - this.#askedMs;
    this.#askedMs = nowMs;
    const applied = this.#applied();
    // If another leader has written a later timestamp, the time elapsed since then is unknown, so
    // add nothing.
    const least = applied > this.#last ? applied : this.#last + SPEED_AHEAD * passedMs;
    this.#last = Math.max(this.#clock.wallMs(), least);
    return Math.floor(this.#last);
  }
}
