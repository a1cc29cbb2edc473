/**
 * The deterministic core of a member. Inputs (ticks, peer messages, client requests, write
 * completions) go in, and `settle` returns the effects, which `member.ts` performs. The core
 * schedules its components (wired up by `createComponents`). It never awaits and reads time only
 * from the injected clock, so it runs unchanged in the simulator.
 *
 * Invariant: applied ≤ min(commit, durable) ≤ last index, and a write is acknowledged only after it
 * has been applied.
 */

import { unreachable } from '../lib/assert.js';
import type { Clock } from '../lib/environment.js';
import type { CommandBody } from '../model/command.js';
import type { MemberId, Revision } from '../model/ids.js';
import { SLICE_MS_MAX } from '../model/limits.js';
import type { MemberDescription, MemberStatus, PeerMessage } from '../model/peer-messages.js';
import type { CheckpointMeta, LogWrite } from '../model/raft-log.js';
import type { RaftMessage } from '../model/raft-messages.js';
import { Raft, type RaftOptions, type Ready } from '../raft/raft.js';
import type { Tree } from '../state/state-machine.js';
import { joinClients } from './clients/clients.js';
import type { Lack } from './clients/read-authorizer.js';
import { Rounds } from './clients/reads.js';
import { RecentEvents } from './events/recent-events.js';
import { createQuarantine, DigestMarks, Integrity, type Oddity } from './integrity/integrity.js';
import { type LeaderLog, Leadership, Leading, ProposalSizes, Stamps } from './leader/leading.js';
import {
  type ChangesPorts,
  MemberChanges,
  MemberQuestions,
  Upgrades,
} from './membership/changes.js';
import { Outgoing, Peers, SlowReaders, unheard } from './peers.js';
import { type AppliedAt, Applier } from './replica/applier.js';
import type { Attachment, AttachOptions, MemberView, Sink } from './service.js';
import type { Tuning } from './tuning.js';
import { Entrance, Forwarding, OriginQueue, type Proposer } from './writes/forwarding.js';

export class Core {
  readonly #options: CoreOptions;
  /**
   * The member's components, which callers use directly. The resulting effects are collected at the
   * end of the event-loop iteration.
   */
  readonly parts: Parts;
  /** Start time of the latest event-loop iteration. */
  #turnMs = 0;
  /**
   * True while effects are being collected. Wake-ups are unnecessary then, because
   * `respondToClients` follows.
   */
  #isSettling = false;
  #sessionTickMs: number;
  #statusAtMs = 0;

  constructor(options: CoreOptions) {
    this.#options = options;
    const wake = (): void => {
      if (!this.#isSettling) options.wake();
    };
    this.parts = joinParts(
      { ...options, wake },
      {
        status: () => this.status(),
        members: () => this.members(),
        receiveOwn: (message) => this.#receiveOne(options.self, message),
      },
    );
    this.#sessionTickMs = this.#nowMs;
    if (options.quarantine !== undefined) this.parts.quarantine.begin();
  }

  get raft(): Raft {
    return this.parts.raft;
  }

  get tree(): Tree {
    return this.parts.state.tree;
  }

  get peers(): Peers {
    return this.parts.peers;
  }

  get confirmationAgeMs(): number {
    return this.parts.clients.reports.confirmationAgeMs(this.#nowMs);
  }

  get hasQuorum(): boolean {
    return this.parts.clients.reports.isConfirmed(this.#nowMs);
  }

  get #nowMs(): number {
    return this.#options.clock.nowMs();
  }

  status(): MemberStatus {
    const { self, tuning, describeSelf } = this.#options;
    const { term, commitIndex } = this.raft;
    return {
      ...describeSelf(),
      type: 'status',
      role: this.parts.quarantine.isOn ? 'quarantined' : shownRole(this.raft, self),
      disk: this.parts.leadership.isDiskSick ? 'stalled' : 'ok',
      hasClients: this.parts.clients.connections.size > 0,
      term,
      commitIndex,
      appliedIndex: this.tree.revision,
      maxSupportedVersion: tuning.maxSupportedVersion,
      slowReaders: this.parts.readers.told(),
      callCounts: this.parts.clients.callCounts.shared,
    };
  }

  members(): readonly MemberView[] {
    const { self } = this.#options;
    const { voters, learners } = this.raft.configuration;
    return [...voters, ...learners].map((member): MemberView => {
      const { id, peerAddress: configuredAddress } = member;
      const configured = { configuredAddress, isVoter: voters.includes(member) };
      if (id === self)
        return { status: this.status(), reachable: true, silentMs: 0, ...configured };
      const status = this.peers.statuses.get(id)?.status ?? unheard(member);
      const reachable = this.peers.isReachable(id, this.#nowMs);
      const silentMs =
        this.#nowMs - (this.peers.statuses.get(id)?.atMs ?? Number.NEGATIVE_INFINITY);
      return { status, reachable, silentMs, ...configured };
    });
  }

  // ---- Inputs ----

  attach(options: AttachOptions, sink: Sink): Attachment {
    const { clients } = this.parts;
    const connection = clients.attach(options, sink);
    if (clients.connections.size === 1) this.#tellStatus();
    return connection;
  }

  /** Runs one Raft tick, and a session tick when that is due. */
  tick(): void {
    const { raft, leadership, integrity, rounds, forwarding, clients } = this.parts;
    const { memberChanges, memberQuestions, upgrades } = this.parts;
    const nowMs = this.#nowMs;
    raft.tick();
    leadership.tick();
    upgrades.tick(nowMs);
    this.#mark(nowMs);
    integrity.tick(nowMs);
    rounds.retry(nowMs);
    forwarding.tick(nowMs);
    clients.pulse.tick(nowMs);
    memberChanges.tick(nowMs);
    memberQuestions.tick(nowMs);
    if (nowMs - this.#sessionTickMs < this.#options.tuning.sessionTickMs) return;
    this.#sessionTickMs = nowMs;
    this.#sessionTick(nowMs);
  }

  #sessionTick(nowMs: number): void {
    const { leading, clients } = this.parts;
    // Report before the leader's tick, so that a leader's own report is confirmed together with the
    // others.
    this.#tellLeader(nowMs);
    leading.tick();
    clients.pulse.sessionTick(nowMs);
    clients.certainty.tick();
    if (nowMs - this.#statusAtMs < this.#options.tuning.statusMs) return;
    this.#statusAtMs = nowMs;
    clients.callCounts.refresh();
    this.#tellStatus();
  }

  /** Reports this member's active and disconnected sessions to the leader. */
  #tellLeader(nowMs: number): void {
    const { raft, clients, outgoing } = this.parts;
    const { reports } = clients;
    const { leader } = raft;
    if (leader === undefined || !reports.isDue(nowMs)) return reports.dropOld(nowMs);
    for (const report of reports.build(nowMs)) outgoing.send(leader, report);
  }

  /**
   * Sends this member's status to all peers. Called periodically, and immediately on urgent
   * changes.
   */
  #tellStatus(): void {
    const status = this.status();
    for (const id of this.peers.others) this.parts.outgoing.send(id, status);
  }

  /** On a leader with peers: proposes digest markers, at which the members compare their states. */
  #mark(nowMs: number): void {
    const { raft, peers, marks } = this.parts;
    if (!raft.isReady || peers.others.length === 0) return;
    marks.tick({
      revision: this.tree.revision,
      nowMs,
      isOpen: this.parts.integrity.split !== undefined,
    });
  }

  receive(from: MemberId, messages: readonly PeerMessage[]): void {
    const { peers } = this.parts;
    if (!peers.isConfigured(from)) return this.#receiveUnknown(from, messages);
    peers.heard(from, this.#nowMs);
    for (const message of messages) this.#receiveOne(from, message);
  }

  /**
   * Handles messages from a member that is not in the local configuration. It may have joined while
   * this member was down, and may be the leader or a candidate (build rule R13). Its Raft messages
   * are accepted while there is no known leader, and all its messages if it is the current leader.
   * Removed members are always ignored.
   */
  #receiveUnknown(from: MemberId, messages: readonly PeerMessage[]): void {
    const { raft } = this.parts;
    if (raft.settledConfiguration.removed?.includes(from)) return;
    // Check once per batch: a leader's last message may end its leadership, and arrives together
    // with its response to the request that caused this.
    const isFollowed = raft.leader === from;
    if (raft.leader !== undefined && !isFollowed) return;
    for (const message of messages)
      if (message.type === 'raft' || isFollowed) this.#receiveOne(from, message);
  }

  /**
   * Called when a link to a peer is established. Messages in flight on the old link may be lost,
   * and the peer may just have loaded its state.
   */
  connected(peer: MemberId): void {
    const { marks, changes, raft } = this.parts;
    marks.await();
    if (peer === raft.leader) changes.rewind();
  }

  /**
   * Switches to an installed checkpoint. Watches resync to the new state, and pending writes whose
   * result is lost fail with outcome `unknown`.
   */
  installed({ snapshot, time }: CheckpointMeta, tree: Tree): void {
    const { state, clients, applier, integrity, raft } = this.parts;
    state.tree = tree;
    clients.stateReplaced();
    applier.stateReplaced({ ...snapshot, time });
    integrity.installed();
    raft.snapshotInstalled(snapshot);
  }

  /** Stops accepting requests and transfers leadership. */
  leave(): void {
    this.parts.clients.intake.leave();
    this.parts.leadership.handOver();
  }

  // ---- Effects ----

  /**
   * Processes the inputs and returns the effects. Must be called at the end of every event-loop
   * iteration that had inputs.
   */
  settle(): Effects {
    this.#turnMs = this.#nowMs;
    this.#isSettling = true;
    this.parts.leading.advance();
    return this.#settled(true);
  }

  /**
   * Applies committed entries and returns the resulting effects, or undefined if there was nothing
   * to apply. Call it after the messages from `settle` are sent and its writes are started, so that
   * peers learn of the commit while this member applies it.
   */
  apply(): Effects | undefined {
    const { applier, raft, entrance, leadership } = this.parts;
    if (!applier.hasMore) return undefined;
    // Apply a long backlog in time slices, so that ticks and heartbeats continue.
    const untilMs = this.#turnMs + SLICE_MS_MAX - 2;
    this.#isSettling = true;
    do applier.step();
    while (applier.hasMore && this.#nowMs < untilMs);
    raft.applied(this.tree.revision);
    if (applier.hasMore || entrance.hasRoom) this.#options.wake();
    // Leave newly admissible writes to the next iteration, so that they are batched with those that
    // arrive until then.
    return this.#settled(leadership.follow());
  }

  #settled(hasWork: boolean): Effects {
    this.#isSettling = true;
    const effects = this.#settle(hasWork);
    this.#isSettling = false;
    return effects;
  }

  #settle(hasWork: boolean): Effects {
    const { leading, forwarding, clients, rounds, raft, leadership, outgoing } = this.parts;
    const { entrance } = this.parts;
    const persists: Persist[] = [];
    let install: Ready['install'];
    for (let goesOn = hasWork; goesOn; goesOn = leadership.follow()) {
      leading.proposeOwn();
      entrance.letIn();
      forwarding.dispatch();
      clients.reads.ask();
      rounds.startNext(this.#nowMs);
      for (let ready = raft.takeReady(); ready; ready = raft.takeReady()) {
        install = ready.install ?? install;
        this.#process(ready, persists);
      }
    }
    this.parts.memberChanges.settle();
    const oddity = this.parts.integrity.judge();
    if (oddity !== undefined) return this.#fence(oddity);
    const sends = outgoing.take();
    const liftQuarantine = this.parts.quarantine.takeRefetched();
    return { persists, sends, install, liftQuarantine, fence: undefined };
  }

  /**
   * Sends responses and events to clients. Call it after the messages from `settle` and `apply` are
   * sent: a client may next read from another member, which should already know the commit index.
   */
  answer(): void {
    const { clients } = this.parts;
    clients.answer();
    if (clients.watches.takePublished()) this.#options.pushed(this.#nowMs - this.#turnMs);
  }

  /**
   * Returns the final effects of a member that fences itself: no more responses or disk writes, and
   * leadership is transferred.
   */
  #fence(fence: Oddity): Effects {
    const { leadership, raft, outgoing } = this.parts;
    leadership.handOver();
    raft.resign();
    outgoing.sendAll(raft.takeReady()?.send ?? []);
    const sends = outgoing.take();
    const nothing = { persists: [], install: undefined, liftQuarantine: false };
    return { ...nothing, sends, fence };
  }

  #process(ready: Ready, persists: Persist[]): void {
    const { outgoing, applier, rounds } = this.parts;
    outgoing.sendAll(ready.send);
    if (ready.write !== undefined) {
      const { token, write, sendAfterPersist } = ready;
      persists.push({ token, write, sendAfter: sendAfterPersist });
    }
    applier.add(ready.committed);
    for (const { id, index } of ready.reads) rounds.answered(id, index);
    for (const id of ready.readsFailed) rounds.failed(id);
  }

  #receiveOne(from: MemberId, message: PeerMessage): void {
    const { raft, peers, leading, forwarding, clients, integrity } = this.parts;
    switch (message.type) {
      case 'raft':
        if (message.message.from !== from) return;
        raft.step(message.message);
        return peers.noteRaft(from, message.message);
      case 'forward':
        if (raft.role === 'leader') leading.accept(from, message);
        return;
      case 'forwardReply':
        return forwarding.replied(from, message);
      case 'sessionReport':
        return leading.report(from, message);
      case 'sessionReportReply':
        if (message.term === raft.term) clients.reports.confirm(message);
        return;
      case 'status':
        raft.readersAt(from, message.hasClients);
        return peers.noteStatus(from, message, this.#nowMs);
      case 'digest':
        return integrity.heard(from, message);
      case 'membership':
        return this.parts.memberChanges.take(from, message);
      case 'membershipAnswer':
        return this.parts.memberQuestions.answered(message);
      default:
        return unreachable(message);
    }
  }
}

/**
 * A log write to make durable. Once it is, the `sendAfter` messages are sent and `token` is
 * reported to Raft as persisted.
 */
export interface Persist {
  readonly token: number;
  readonly write: LogWrite;
  readonly sendAfter: readonly RaftMessage[];
}

/** The I/O that one step of the core requires. `member.ts` performs it. */
export interface Effects {
  readonly persists: readonly Persist[];
  readonly sends: ReadonlyMap<MemberId, readonly PeerMessage[]>;
  /**
   * If set, fetch a checkpoint at least this recent from the given member, then call `installed` or
   * `installFailed`.
   */
  readonly install: Ready['install'];
  /** If true, delete the quarantine record and then call `quarantineLifted`. */
  readonly liftQuarantine: boolean;
  /** If set, this member's state is corrupt: it must stop and restart in quarantine. */
  readonly fence: Oddity | undefined;
}

/**
 * Returns the role that operators see. A pre-candidate is reported as a candidate, and a learner
 * always as a learner.
 */
function shownRole(raft: Raft, self: MemberId): MemberStatus['role'] {
  const { role, configuration } = raft;
  if (configuration.learners.some(({ id }) => id === self)) return 'learner';
  return role === 'preCandidate' ? 'candidate' : role;
}

export interface CoreOptions {
  readonly self: MemberId;
  readonly boot: number;
  readonly raft: RaftOptions;
  /** The state machine at `raft.initial.appliedIndex`. */
  readonly tree: Tree;
  /** The term and cluster configuration at the initial applied index. */
  readonly appliedAt: AppliedAt;
  /**
   * The reason for quarantine, if the disk was damaged. The member does not vote or serve clients
   * until it has refetched the state.
   */
  readonly quarantine?: string | undefined;
  readonly clock: Clock;
  readonly tuning: Tuning;
  readonly describeSelf: () => MemberDescription;
  readonly sessionEnded: (cause: string) => void;
  /** Called when a client lacks a grant, whether or not the denial is enforced. */
  readonly lacked: (lack: Lack) => void;
  /** Called after events were pushed to subscribers, with the latency since their local commit. */
  readonly pushed: (ms: number) => void;
  /**
   * Signals that there are inputs, so that `settle` is called at the end of this event-loop
   * iteration.
   */
  readonly wake: () => void;
}

/** Callbacks from the components into the core. */
interface Whole {
  status(): MemberStatus;
  members(): readonly MemberView[];
  /** Delivers a message that this member sends to itself. */
  receiveOwn(message: PeerMessage): void;
}

export type Parts = ReturnType<typeof joinParts>;

/**
 * Returns this member's identity for proposals. The name is read lazily, because the
 * self-description is complete only once the listeners are open.
 */
function proposerOf({ self, boot, describeSelf }: CoreOptions): Proposer {
  return {
    self,
    boot,
    get name() {
      return describeSelf().name;
    },
  };
}

/**
 * Composition root of a member: creates its components (consensus, state machine, leader duties,
 * client handling) and injects their dependencies. It contains no logic of its own.
 */
function joinParts(options: CoreOptions, whole: Whole) {
  const { self, boot, tuning, clock, wake, sessionEnded, lacked } = options;
  const proposer = proposerOf(options);
  const base = createBaseParts(options, whole);
  const { state, raft, peers, outgoing, changes, entrance, rounds, proposals, recent } = base;
  const stamps = new Stamps(clock, () => applier.time);
  const stampMs = (): number => stamps.next();
  const append = proposals.counted((batch) => raft.propose(batch, stampMs()) !== undefined);
  const log: LeaderLog = {
    get term() {
      return raft.term;
    },
    stampMs,
    propose: (batch) => integrity.split === undefined && append(batch),
  };
  const leading = new Leading({ proposer, state, clock, log, rounds, outgoing }, tuning);
  const marks = new DigestMarks({ proposer, state, propose: append });

  const isUnsound = (): boolean => integrity.split !== undefined || leadership.isDiskSick;
  const events = { wake, sessionEnded, lacked, isUnsound };
  const given = { state, clock, rounds, changes: entrance, countdowns: leading, events };
  const clients = joinClients({ ...given, peers, members: whole.members }, { ...tuning, boot });
  const { reads, watches, counts, routing, sessions, intake, host, gate } = clients;

  const quarantineIs = (isOn: boolean): void => leadership.quarantineIs(isOn);
  const quarantine = createQuarantine({ state, changes, intake, host, changed: quarantineIs });
  const guarded = { state, clock, peers, outgoing, intake, quarantine };
  const integrity = new Integrity(guarded, self, tuning.statusMs);
  const moved = (): void => {
    changes.rewind();
    marks.restart();
    integrity.leadershipMoved();
    const leader = raft.leader === undefined ? '' : peers.nameOf(raft.leader);
    recent.follows(leader, raft.term, clock.wallMs());
  };
  const leadership = new Leadership({ state, clock, raft, peers, leading, moved }, tuning);

  const upgrades = new Upgrades(self, { state, clock, raft, peers, leading }, tuning);
  const leadersApplied = (body: CommandBody, revision: Revision): void => {
    if (body.kind === 'upgrade') return upgrades.applied(revision);
    if (body.kind !== 'markDigest') return leading.ownApplied(body);
    marks.applied(revision, clock.nowMs());
    integrity.marked(revision);
  };
  const told = { watches, counts, routing, recent, leading };
  const applied = { ...told, state, changes, reads, sessions, gate, leadersApplied };
  const applier = new Applier(applied, options.appliedAt, tuning.maxSupportedVersion);
  const { status } = whole;
  const upgrade: ChangesPorts['upgrade'] = (request, answer) => upgrades.take(request, answer);
  const asked = { raft, peers, state, clock, outgoing, status, upgrade };
  const memberChanges = new MemberChanges(self, asked, tuning);
  const memberQuestions = new MemberQuestions({ self, boot }, { raft, peers, clock, outgoing });
  return {
    ...base,
    clients,
    applier,
    leading,
    marks,
    quarantine,
    integrity,
    leadership,
    memberChanges,
    memberQuestions,
    upgrades,
  };
}

/** Creates the parts that need no reference to a part that `joinParts` creates later. */
function createBaseParts(options: CoreOptions, whole: Whole) {
  const { self, boot, tuning, clock } = options;
  const state = { tree: options.tree };
  const raft = new Raft(options.raft);
  const peers = new Peers(self, raft, () => options.describeSelf().peerAddress);
  const outgoing = new Outgoing(self, whole.receiveOwn);
  const changes = new OriginQueue(self, boot, () => state.tree.version);
  const entrance = new Entrance(changes);
  const rounds = new Rounds((id) => raft.readIndex(id), tuning.readRetryMs);
  const proposals = new ProposalSizes();
  const forwarding = new Forwarding({ raft, changes, outgoing }, tuning);
  const recent = new RecentEvents(state, clock.wallMs());
  const readers = new SlowReaders(clock, peers);
  return {
    raft,
    peers,
    state,
    outgoing,
    changes,
    entrance,
    rounds,
    proposals,
    forwarding,
    recent,
    readers,
  };
}
