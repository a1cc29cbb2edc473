/**
 * The deterministic core of a member. Inputs (ticks, peer messages, client requests, write
 * completions) go in, and `settle` returns the effects, which `member.ts` performs. The core
 * schedules its components (wired up in `member-components.ts`). It never awaits and reads time only
 * from the injected clock, so it runs unchanged in the simulator.
 *
 * Invariant: applied ≤ min(commit, durable) ≤ last index, and a write is acknowledged only after it
 * has been applied.
 */

import { unreachable } from '../../common/lib/assert.js';
import type { MemberId } from '../../common/model/id-types.js';
import type { DiskStatus, MemberStatus, PeerMessage } from '../../common/model/peer-messages.js';
import type { CheckpointMeta, LogWrite } from '../../common/model/raft-log.js';
import type { RaftMessage } from '../../common/model/raft-messages.js';
import type { Raft, Ready } from '../raft/raft.js';
import type { Tree } from '../state/state-machine.js';
import type { DigestMismatch } from './integrity/divergence-detection.js';
import { planStorageCapacity } from './leader/default-quota.js';
import { SLICE_MS_MAX } from './limits.js';
import type { Attachment, AttachOptions, MemberView, Sink } from './member-api.js';
import { type CoreComponents, type CoreOptions, createComponents } from './member-components.js';
import { type Peers, placeholderStatus } from './peers.js';

export class Core {
  readonly #options: CoreOptions;
  /**
   * The member's components, which callers use directly. The resulting effects are collected at the
   * end of the event-loop iteration.
   */
  readonly parts: CoreComponents;
  /** Start time of the latest event-loop iteration. */
  #iterationStartMs = 0;
  /**
   * True while the core is collecting its pending disk writes and messages. Components need not
   * request another event-loop iteration then, because `respondToClients` runs right afterwards.
   */
  #isSettling = false;
  #sessionTickMs: number;
  #statusAtMs = 0;
  /** True if a write was in flight at the last tick. Most writes end before one, and need no timer. */
  #hasSlowWrites = false;

  constructor(options: CoreOptions) {
    this.#options = options;
    const wake = (): void => {
      if (!this.#isSettling) options.wake();
    };
    this.parts = createComponents(
      { ...options, wake },
      {
        members: () => this.members(),
        receiveFromSelf: (message) => this.#handleMessage(options.self, message),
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

  /**
   * Returns this member's boot number in the state if that is above the current one, in which case
   * its writes are dropped as outdated. It waits for the latest state, which may have a higher one.
   */
  findLaterBoot(): number | undefined {
    const { self, boot } = this.#options;
    const recordedBoot = this.tree.originBoot(self);
    if (recordedBoot <= boot || this.raft.leader === undefined) return undefined;
    const { commitIndex } = this.peers.statuses.get(this.raft.leader)?.status ?? this.raft;
    return this.tree.revision >= commitIndex ? recordedBoot : undefined;
  }

  get #nowMs(): number {
    return this.#options.clock.nowMs();
  }

  status(): MemberStatus {
    const { self, tuning, describeSelf } = this.#options;
    const { term, commitIndex } = this.raft;
    return {
      type: 'status',
      time: this.parts.clocks.now(),
      wallMs: Math.max(0, Math.floor(this.#options.clock.wallMs())),
      role: this.parts.quarantine.isOn ? 'quarantined' : toDisplayRole(this.raft, self),
      hasClients: this.parts.clients.connections.size > 0,
      sessionStreams: this.parts.clients.ticker.sessionStreams,
      storageCapacityBytes: this.#options.storageCapacityBytes ?? 0,
      isSaturated: this.parts.overload.isSaturated,
      isOverloaded: this.parts.overload.isOverloaded,
      hasQuorum: this.hasQuorum,
      term,
      commitIndex,
      appliedIndex: this.tree.revision,
      maxSupportedVersion: tuning.maxSupportedVersion,
      slowReaders: [],
      ...this.parts.clients.drainWaits.toSharedLags(),
      callCounts: this.parts.clients.callCounts.shared,
      ...describeSelf(),
      ...this.parts.disks.own,
    };
  }

  members(): readonly MemberView[] {
    const { self } = this.#options;
    const { voters, learners } = this.raft.configuration;
    return [...voters, ...learners].map((member): MemberView => {
      const { id, peerAddress: configuredAddress } = member;
      const configurationFields = { configuredAddress, isVoter: voters.includes(member) };
      if (id === self)
        return { status: this.status(), reachable: true, silentMs: 0, ...configurationFields };
      const status = this.peers.statuses.get(id)?.status ?? placeholderStatus(member);
      const reachable = this.peers.isReachable(id, this.#nowMs);
      const silentMs = this.peers.getSilentMs(id, this.#nowMs);
      return { status, reachable, silentMs, ...configurationFields };
    });
  }

  // Inputs to the core: client connections, timer ticks, peer messages and installed snapshots.

  attach(options: AttachOptions, sink: Sink): Attachment {
    const { clients } = this.parts;
    const connection = clients.attach(options, sink);
    if (clients.connections.size === 1) this.#broadcastStatus();
    return connection;
  }

  /**
   * Returns how many Raft ticks after the one at `tickedAtMs` work is next due, unless an input
   * arrives first. Periodic work that is not listed here has no precise deadline, and runs with the
   * session tick.
   */
  ticksUntilDue(tickedAtMs: number): number {
    const { raft, originQueue, readIndexRounds, clients, membershipForwarder } = this.parts;
    const { raftTickMs } = this.#options.tuning;
    if (this.#hasSlowWrites || membershipForwarder.hasPendingRequests) return 1;
    const dueMs = Math.min(
      this.#getSessionTimerMs(),
      readIndexRounds.retryAtMs,
      originQueue.nextDeadlineMs,
      clients.reads.nextDeadlineMs,
      clients.heartbeats.nextDeadlineMs,
    );
    const ticks = Math.ceil((dueMs - tickedAtMs) / raftTickMs);
    return Math.max(1, Math.min(ticks, raft.ticksUntilDue));
  }

  /**
   * Returns when the timer must run the session tick. A follower runs it on a heartbeat, so that it
   * wakes up once for both, and its report shares a write with its response.
   */
  #getSessionTimerMs(): number {
    const { raftTickMs, sessionTickMs } = this.#options.tuning;
    const dueMs = this.#sessionTickMs + sessionTickMs;
    if (this.raft.role !== 'follower') return dueMs;
    return this.#hasSessionTickWork(this.#nowMs) ? dueMs + raftTickMs : Number.POSITIVE_INFINITY;
  }

  /**
   * Called on a follower after a message of its leader. Returns whether `tick` should run now. A
   * session tick that would do nothing is skipped.
   */
  needsTick(): boolean {
    const nowMs = this.#nowMs;
    if (nowMs - this.#sessionTickMs < this.#options.tuning.sessionTickMs) return false;
    if (this.#hasSessionTickWork(nowMs)) return true;
    this.#sessionTickMs = nowMs;
    return false;
  }

  #hasSessionTickWork(nowMs: number): boolean {
    const { clients, overload, versions } = this.parts;
    return (
      nowMs - this.#statusAtMs >= this.#options.tuning.statusMs ||
      clients.hasSessionTickWork(nowMs) ||
      overload.isSaturated ||
      versions.services.size > 0
    );
  }

  /** Counts Raft ticks. It is all that a tick on which nothing is due needs. */
  countTicks(count: number): void {
    const { raft, disks } = this.parts;
    // An election needs two writes in sequence. On slow disks it would time out and start again
    // forever, so the election timer does not count the time that is spent waiting for them.
    if (raft.leader === undefined && disks.areVotesDelayed) return;
    for (let i = 0; i < count; i++) raft.tick();
  }

  /**
   * Runs `count` Raft ticks, `lateMs` later than planned, and a session tick when that is due.
   * `count` is 0 if a heartbeat has woken the member instead of its timer.
   */
  tick(count = 1, lateMs = 0): void {
    const { leadership, integrity, readIndexRounds, forwarding, clients } = this.parts;
    const { memberChanges, membershipForwarder, upgrades } = this.parts;
    const nowMs = this.#nowMs;
    this.parts.overload.recordLag(lateMs);
    this.countTicks(count);
    this.#hasSlowWrites = this.parts.originQueue.count > 0;
    leadership.tick();
    upgrades.tick(nowMs);
    this.#proposeDigestMarker(nowMs);
    integrity.tick(nowMs);
    readIndexRounds.retry(nowMs);
    forwarding.tick(nowMs);
    clients.ticker.tick(nowMs);
    clients.heartbeats.failOverdue(nowMs);
    memberChanges.tick(nowMs);
    membershipForwarder.tick(nowMs);
    if (nowMs - this.#sessionTickMs < this.#options.tuning.sessionTickMs) return;
    this.#sessionTickMs = nowMs;
    this.#sessionTick(nowMs);
  }

  /** Records the state of the log disk. `isOutlier` is true if a quorum has much faster disks. */
  reportDisk(status: DiskStatus, isOutlier: boolean): void {
    this.parts.leadership.setDiskOutlier(isOutlier);
    if (this.parts.disks.update(status)) this.#broadcastStatus();
  }

  #sessionTick(nowMs: number): void {
    const { leaderDuties, clients, integrity, overload } = this.parts;
    const { isOverloaded: wasOverloaded, isSaturated: wasSaturated } = overload;
    clients.handshakes.releaseBatch(nowMs);
    overload.tick(nowMs, { handshakes: clients.handshakes, isConfirmed: this.hasQuorum });
    if (overload.isOverloaded !== wasOverloaded || overload.isSaturated !== wasSaturated)
      this.#broadcastStatus();
    // Send the session reports before running the leader's duties, so that a leader confirms its
    // own report in the same tick as those of the other members.
    this.#sendSessionReports(nowMs);
    this.#sendCheckHeartbeats(nowMs);
    leaderDuties.tick(
      overload.isOverloaded || this.peers.isAnyOverloaded(nowMs),
      // The clients of every member wait for an overloaded leader.
      overload.isOverloaded || !this.hasQuorum
        ? []
        : [this.#options.self, ...this.peers.listResponsive(nowMs)],
    );
    this.parts.rollouts.tick();
    clients.signals.tick(nowMs, this.#options.tuning.sessionTickMs);
    clients.penalties.tick(nowMs);
    clients.ticker.sessionTick(nowMs);
    clients.authzRecheck.tick();
    if (nowMs - this.#statusAtMs < this.#options.tuning.statusMs) return;
    this.#statusAtMs = nowMs;
    clients.callCounts.refresh();
    this.#broadcastStatus();
    integrity.broadcastDigest();
    if (leaderDuties.isOpen) this.#proposeStorageCapacity();
  }

  #proposeStorageCapacity(): void {
    const { self, storageCapacityBytes = 0 } = this.#options;
    const capacities = this.raft.configuration.voters.map(({ id }) =>
      id === self
        ? storageCapacityBytes
        : (this.peers.statuses.get(id)?.status.storageCapacityBytes ?? 0),
    );
    const command = planStorageCapacity(this.tree.stats.storage, capacities);
    if (command !== undefined) this.parts.leaderDuties.propose(command);
  }

  /** Reports this member's active and disconnected sessions to the leader. */
  #sendSessionReports(nowMs: number): void {
    const { raft, clients, outgoing } = this.parts;
    const { reports } = clients;
    const { leader } = raft;
    if (leader === undefined || !reports.isDue(nowMs)) return reports.dropExpiredTouches(nowMs);
    for (const report of reports.build(nowMs)) outgoing.send(leader, report);
  }

  #sendCheckHeartbeats(nowMs: number): void {
    const { raft, clients, outgoing } = this.parts;
    const { leader } = raft;
    if (leader === undefined) return;
    for (const message of clients.heartbeats.takeMessages(leader, nowMs))
      outgoing.send(leader, message);
  }

  /**
   * Sends this member's status to all peers. Called periodically, and immediately on urgent
   * changes.
   */
  #broadcastStatus(): void {
    const status = this.status();
    for (const id of this.peers.others) this.parts.outgoing.send(id, status);
  }

  /**
   * On a leader with peers, periodically proposes a marker log entry. When members apply it, they
   * compare hashes of their state to detect divergence.
   */
  #proposeDigestMarker(nowMs: number): void {
    const { raft, peers, digestMarkers } = this.parts;
    if (!raft.isReady || peers.others.length === 0) return;
    digestMarkers.tick({
      revision: this.tree.revision,
      nowMs,
      isDiverged: this.parts.integrity.divergence !== undefined,
    });
  }

  /** Returns true if `settleRaft` may replace `settle`, because no other component has work. */
  receive(from: MemberId, messages: readonly PeerMessage[]): boolean {
    const { peers, raft } = this.parts;
    if (!peers.isConfigured(from)) {
      this.#receiveFromUnconfigured(from, messages);
      return false;
    }
    const { term, leader } = raft;
    peers.recordContact(from, this.#nowMs);
    let needsSettle = false;
    for (let i = 0; i < messages.length; i++) {
      this.#handleMessage(from, messages[i]!);
      needsSettle ||= this.#needsSettle(messages[i]!);
    }
    const isSameLeader = leader !== undefined && raft.leader === leader && raft.term === term;
    return !needsSettle && isSameLeader && raft.forkReason === undefined;
  }

  /**
   * Returns false for the periodic messages that usually change nothing. A component that then has
   * something for a client requests a step by itself.
   */
  #needsSettle(message: PeerMessage): boolean {
    switch (message.type) {
      case 'raft':
        return message.message.type !== 'heartbeat' && message.message.type !== 'heartbeatResponse';
      case 'sessionReport':
        return message.closed.length > 0;
      case 'sessionReportReply':
        return false;
      case 'status':
        // A write can be forwarded only once the leader's status has told its clock.
        return this.parts.originQueue.hasUnsent;
      case 'digest':
        return this.parts.integrity.hasNewDigests;
      default:
        return true;
    }
  }

  /**
   * Handles messages from a member that is not in the local configuration. It may have joined while
   * this member was down, and may be the leader or a candidate (build rule R13). Its Raft messages
   * are accepted while there is no known leader, and all its messages if it is the current leader.
   * Removed members are always ignored.
   */
  #receiveFromUnconfigured(from: MemberId, messages: readonly PeerMessage[]): void {
    const { raft } = this.parts;
    if (raft.committedConfiguration.removed?.includes(from)) return;
    // Check whether the sender is the leader once for the whole batch. One of its messages may end
    // its leadership, and a response later in the same batch must still be processed.
    const isFollowed = raft.leader === from;
    if (raft.leader !== undefined && !isFollowed) return;
    for (const message of messages)
      if (message.type === 'raft' || isFollowed) this.#handleMessage(from, message);
  }

  /** Called while the bytes of a peer's message arrive slowly, with all others behind it. */
  receiving(from: MemberId): void {
    this.raft.peerReceiving(from);
    this.peers.recordReceiving(from, this.#nowMs);
  }

  /**
   * Called when a link to a peer is established. Messages in flight on the old link may be lost,
   * and the peer may just have loaded its state.
   */
  connected(peer: MemberId): void {
    const { digestMarkers, originQueue, raft, outgoing } = this.parts;
    this.parts.leaderDuties.onPeerConnected(peer);
    digestMarkers.requestSoon();
    outgoing.send(peer, this.status());
    if (peer === raft.leader) originQueue.rewind();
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
    this.parts.clients.requestAdmission.beginShutdown();
    this.parts.leadership.transferLeadership();
  }

  // Outputs of the core: the disk writes, peer messages and client responses that `member.ts` must
  // perform.

  /**
   * Processes the inputs and returns the effects. Must be called at the end of every event-loop
   * iteration that had inputs.
   */
  settle(): Effects {
    this.#iterationStartMs = this.#nowMs;
    this.#isSettling = true;
    if (this.parts.leaderDuties.isOpen) this.parts.leaderDuties.advance();
    return this.#collectEffects(true);
  }

  /** Returns the effects of Raft alone. It requests a `settle` if Raft has results for the rest. */
  settleRaft(): Effects {
    const persists: Persist[] = [];
    const ready = this.parts.raft.takeReady();
    if (ready !== undefined) {
      this.#process(ready, persists);
      if (ready.committed.length + ready.reads.length + ready.readsFailed.length > 0)
        this.#options.wake();
    }
    const sends = this.parts.outgoing.take();
    return { persists, sends, install: ready?.install, liftQuarantine: false, fence: undefined };
  }

  /**
   * Applies committed entries and returns the resulting effects, or undefined if there was nothing
   * to apply. Call it after the messages from `settle` are sent and its writes are started, so that
   * peers learn of the commit while this member applies it.
   */
  apply(): Effects | undefined {
    const { applier, raft, writeAdmission, leadership } = this.parts;
    if (!applier.hasMore) return undefined;
    // Apply a long backlog in time slices, so that ticks and heartbeats continue.
    const sliceEndMs = this.#iterationStartMs + SLICE_MS_MAX - 2;
    this.#isSettling = true;
    do applier.step();
    while (applier.hasMore && this.#nowMs < sliceEndMs);
    raft.applied(this.tree.revision);
    if (applier.hasMore || writeAdmission.canAdmit) this.#options.wake();
    // Do not propose queued writes now, even if applying freed capacity for them. They wait for the
    // next event-loop iteration, to be batched with the writes that arrive until then.
    return this.#collectEffects(leadership.syncWithRaft());
  }

  #collectEffects(hasWork: boolean): Effects {
    this.#isSettling = true;
    const effects = this.#settle(hasWork);
    this.#isSettling = false;
    return effects;
  }

  #settle(hasWork: boolean): Effects {
    const { leaderDuties, forwarding, clients, readIndexRounds, raft, leadership, outgoing } =
      this.parts;
    const { writeAdmission } = this.parts;
    const persists: Persist[] = [];
    let install: Ready['install'];
    for (let hasMoreWork = hasWork; hasMoreWork; hasMoreWork = leadership.syncWithRaft()) {
      leaderDuties.flushProposals();
      writeAdmission.admitQueued(this.#nowMs);
      forwarding.dispatch(this.#nowMs);
      clients.reads.requestReadIndex();
      readIndexRounds.startNext(this.#nowMs);
      for (let ready = raft.takeReady(); ready; ready = raft.takeReady()) {
        install = ready.install ?? install;
        this.#process(ready, persists);
      }
    }
    this.parts.memberChanges.settle();
    const mismatch = this.parts.integrity.findLocalMismatch();
    if (mismatch !== undefined) return this.#fence(mismatch);
    const sends = outgoing.take();
    const liftQuarantine = this.parts.quarantine.takeRefetched();
    return { persists, sends, install, liftQuarantine, fence: undefined };
  }

  /**
   * Sends responses and events to clients. Call it after the messages from `settle` and `apply` are
   * sent: a client may next read from another member, which should already know the commit index.
   * Returns whether there were events.
   */
  respondToClients(): boolean {
    const { clients } = this.parts;
    clients.respondAndFlush();
    if (!clients.watches.takePublished()) return false;
    this.#options.pushed(this.#nowMs - this.#iterationStartMs);
    return true;
  }

  /**
   * Returns the last messages to send before this member stops serving because its state is corrupt
   * (fencing). It hands over leadership, and makes no more disk writes or client responses.
   */
  #fence(mismatch: DigestMismatch): Effects {
    const { leadership, raft, outgoing } = this.parts;
    leadership.transferLeadership();
    raft.resign();
    outgoing.sendAll(raft.takeReady()?.send ?? []);
    const sends = outgoing.take();
    const emptyEffects = { persists: [], install: undefined, liftQuarantine: false };
    return { ...emptyEffects, sends, fence: mismatch };
  }

  #process(ready: Ready, persists: Persist[]): void {
    const { outgoing, applier, readIndexRounds } = this.parts;
    outgoing.sendAll(ready.send);
    if (ready.write !== undefined) {
      const { token, write, sendAfterPersist } = ready;
      persists.push({ token, write, sendAfter: sendAfterPersist });
    }
    applier.add(ready.committed);
    for (const { id, index, lastIndex } of ready.reads)
      readIndexRounds.onResponse(id, index, lastIndex);
    for (const id of ready.readsFailed) readIndexRounds.failed(id);
  }

  #handleMessage(from: MemberId, message: PeerMessage): void {
    const { raft, peers, leaderDuties, forwarding, clients, integrity } = this.parts;
    switch (message.type) {
      case 'raft':
        if (message.message.from !== from) return;
        raft.step(message.message);
        return peers.recordRaftMessage(from, message.message);
      case 'forward':
        if (raft.role === 'leader') leaderDuties.accept(from, message);
        return;
      case 'forwardReply':
        return forwarding.handleReply(from, message);
      case 'sessionReport':
        return leaderDuties.report(from, message);
      case 'sessionReportReply':
        if (message.term === raft.term) clients.reports.confirm(message);
        return;
      case 'checkHeartbeats':
        return leaderDuties.recordCheckHeartbeats(from, message);
      case 'checkHeartbeatsReply':
        return clients.heartbeats.handleReply(message);
      case 'overdueCall':
        return clients.signals.onOverdueCall(message);
      case 'penalty':
        return clients.penalties.update(message);
      case 'splitReports':
        return this.parts.rollouts.handleRequest(from, message);
      case 'splitReportsReply':
        return this.parts.rollouts.handleReply(from, message);
      case 'status':
        raft.setHasReaders(from, message.hasClients);
        this.parts.clients.drainWaits.mergeShared(message);
        return peers.recordStatus(from, message, this.#nowMs);
      case 'digest':
        return integrity.onDigestReport(from, message);
      case 'membership':
        return this.parts.memberChanges.handleRequest(from, message);
      case 'membershipResponse':
        return this.parts.membershipForwarder.handleReply(message);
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
  /**
   * If true, the member has refetched its lost data: delete the quarantine record from disk, then
   * call `quarantineLifted`.
   */
  readonly liftQuarantine: boolean;
  /** If set, this member's state is corrupt: it must stop and restart in quarantine. */
  readonly fence: DigestMismatch | undefined;
}

/**
 * Returns the role that operators see. A pre-candidate is reported as a candidate, and a learner
 * always as a learner.
 */
function toDisplayRole(raft: Raft, self: MemberId): MemberStatus['role'] {
  const { role, configuration } = raft;
  if (configuration.learners.some(({ id }) => id === self)) return 'learner';
  return role === 'preCandidate' ? 'candidate' : role;
}
