/**
 * What a member does while it leads, beyond Raft: takes forwarded commands in order, keeps the
 * session countdowns, reaps what ends by itself, and proposes the ends that only a leader may propose, each after a quorum round
 * begun past its deadline (contract S4, S5). Nothing here survives the loss of leadership.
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

/** The log, as its leader writes to it. */
export interface LeaderLog {
  readonly term: Term;
  /** What the next run will be stamped with, at least. */
  stampMs(): number;
  /** False: it takes nothing now. */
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
  /** Own proposals that the log has not taken: at most one a session. */
  #offers: EntryBatch[] = [];
  #advancedAtMs = 0;
  #tickedAtMs = 0;
  #clocks!: SessionClocks;
  #reaper!: Reaper;
  #review!: () => void;
  #suspects!: SuspectMonitor;
  /** When it last looked for empty placeholder sessions. */
  #lookedAtMs = 0;
  /** Ends of nodes and overrides proposed so far. */
  reaps = 0;
  #isOpen = false;
  /** Rises with each term led: answers to questions of an earlier one are void. */
  #tenure = 0;
  /** Reports that came since the last session tick, to be confirmed. */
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

  /** The first own entry is applied: countdowns start at full, commands are taken. */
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
   * Touches count from here; they are confirmed once a round begun after this has a quorum. All reports of one session
   * tick share a round: each member's would cost everybody a heartbeat and its answer.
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

  /** Before anything restarts a countdown: it would be short by the time since the last tick. */
  advance(): void {
    const nowMs = this.#ports.clock.nowMs();
    this.#clocks.advance(nowMs - this.#advancedAtMs);
    this.#advancedAtMs = nowMs;
  }

  /** Once per session tick. */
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

  /** An act of the leader's own, with what else this turn has. */
  propose(body: LeaderCommand): void {
    const { proposer, state } = this.#ports;
    addOwnEntry(this.#builder, proposer, body, state.tree.version);
  }

  /** What the log does not take now (a transfer may fail yet) is offered again: nobody else repeats it. */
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

  /** One of a leader's own proposals was applied, whoever made it. */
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

  /** What an earlier term has counted is void. */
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

  /** A keeper's time goes on through changes of leader. For servers to come back it has a minute more in any case. */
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

/** Between two looks for empty placeholder sessions. */
const LOOK_MS = 1_000;
/** As many as may expire meanwhile. */
const KEEPERS_ENDED_MAX = 10 * EXPIRIES_PER_TICK_MAX;

/**
 * Whether every member can read these. A member may have applied a raise before this one has: what it forwards
 * under the new version waits until then.
 */
function isWithin({ count, offsets, bytes }: EntryBatch, version: number): boolean {
  for (let i = 0; i < count; i++) if (versionNeeded(bytes, offsets[i]) > version) return false;
  return true;
}

/** How large the entries are that this member has proposed as a leader: for graphs that people had before. */
export class ProposalSizes implements ProposalFigures {
  last = -1;
  min = -1;
  max = -1;

  /** The same `propose`; what it has taken is counted. */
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
  /** Another leads, or in another term. */
  moved(): void;
}

/** Heartbeats after whose silence a follower may hang. */
const AWAKE_HEARTBEATS = 4;

/**
 * This member's part in who leads: opens and closes leading as Raft says, hands the lead on when it leaves,
 * and keeps it from a member that is not fit: one whose disk does not keep up neither leads nor stands.
 */
export class Leadership {
  readonly #ports: LeadershipPorts;
  readonly #awakeMs: number;
  #followed: { readonly leader: MemberId | undefined; readonly term: number };
  /** Leading begins when this is applied; undefined while not a leader with a committed entry of its own. */
  #openAt: number | undefined;
  #isDiskSick = false;
  #isQuarantined = false;
  /** The lead was offered to another because of the disk. */
  #hasOffered = false;

  constructor(ports: LeadershipPorts, tuning: Tuning) {
    this.#ports = ports;
    this.#awakeMs = AWAKE_HEARTBEATS * tuning.heartbeatTicks * tuning.raftTickMs;
    this.#followed = { leader: undefined, term: ports.raft.term };
  }

  get isDiskSick(): boolean {
    return this.#isDiskSick;
  }

  /** True when leadership changed in a way that lets more be done in this turn. */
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
    // An open offer counts: a disk that is sick and well by turns must not begin a new one each time.
    this.#hasOffered = this.#ports.raft.isTransferring;
    this.#showFitness();
  }

  quarantineIs(isOn: boolean): void {
    this.#isQuarantined = isOn;
    this.#showFitness();
  }

  /** To whoever is awake and has most of the log. */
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

  /** Offers the lead once; when nobody takes it, resigns, and whoever is elected leads. A single voter keeps it. */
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
 * What a leader stamps its entries with: the time of day, and it never runs back. Where the clock was set back, or the leader before had
 * one that was ahead, stamps go half as fast as time passes until the clock has caught up. If they stood still, whatever is judged by
 * the time between two changes would take a value that stood for an hour for one of that moment.
 */
export class Stamps {
  readonly #clock: Clock;
  /** The last stamp that was applied here. */
  readonly #applied: () => number;
  /** With its fraction: stamps that are asked for each millisecond go on too. */
  #last = 0;
  #askedMs = 0;

  constructor(clock: Clock, applied: () => number) {
    this.#clock = clock;
    this.#applied = applied;
  }

  /** Milliseconds since 1970. */
  next(): number {
    const nowMs = this.#clock.nowMs();
    const passedMs = nowMs - this.#askedMs;
    this.#askedMs = nowMs;
    const applied = this.#applied();
    // Where others have stamped since, nobody knows how long ago that was.
    const least = applied > this.#last ? applied : this.#last + SPEED_AHEAD * passedMs;
    this.#last = Math.max(this.#clock.wallMs(), least);
    return Math.floor(this.#last);
  }
}
