/**
 * The Raft core, as a deterministic function of messages and ticks. `Raft` checks addresses and
 * terms and dispatches each input to the current role; it has no policy of its own. It performs no
 * I/O. After each batch of inputs, the driver takes a `Ready`, writes, sends and applies its
 * contents, and reports back through `persisted`, `applied` and `snapshotInstalled`. Peer messages
 * are untrusted and never cause a throw.
 */
import { assert } from '../../common/lib/assert.js';
import { asIndex, type Index, type MemberId, type Term } from '../../common/model/id-types.js';
import type {
  Configuration,
  EntryBatch,
  LogBatch,
  LogWrite,
  SnapshotMeta,
} from '../../common/model/raft-log.js';
import type { RaftMessage } from '../../common/model/raft-messages.js';
import {
  handleLeaderLost,
  stepTimeoutNow,
  stepVoteRequest,
  stepVoteResponse,
  tickElection,
  ticksUntilElectionDue,
  voteForSelf,
} from './candidate.js';
import { describeState } from './debug-format.js';
import {
  commitAnnouncedIndex,
  prepareFollower,
  reportInstalled,
  stepAppend,
  stepCommit,
  stepHeartbeat,
  stepInstallSnapshot,
  stepLeaderReceiving,
  stepReadResponse,
} from './follower.js';
import { findContradiction } from './fork-detection.js';
import {
  advance,
  type ConfigurationProposalResult,
  isCaughtUp,
  isReady,
  prepareLeader,
  propose,
  proposeConfiguration,
  startTransfer,
  stepLeader,
  tickLeader,
  ticksUntilLeaderDue,
} from './leader.js';
import { RAFT_TERM_JUMP_MAX } from './limits.js';
import type { ProgressMode } from './progress.js';
import {
  becomeFollower,
  type ConsensusState,
  createState,
  type OutboxContents,
  onLeaderMessage,
  type RaftHealth,
  type RaftOptions,
  type Role,
} from './state.js';

export type { ConfigurationProposalResult } from './leader.js';
export type {
  ConfirmedRead,
  InitialState,
  RaftHealth,
  RaftLimits,
  RaftOptions,
  Role,
  SnapshotInstallRequest,
} from './state.js';
export { RAFT_LIMITS_DEFAULT } from './state.js';

export interface FollowerView {
  readonly id: MemberId;
  readonly matchIndex: Index;
  readonly mode: ProgressMode;
}

export class Raft {
  readonly #state: ConsensusState;

  constructor(options: RaftOptions) {
    this.#state = createState(options);
  }

  get role(): Role {
    return this.#state.phase.role;
  }

  get term(): Term {
    return this.#state.term;
  }

  get leader(): MemberId | undefined {
    return this.#state.leader;
  }

  get commitIndex(): Index {
    return this.#state.commitIndex;
  }

  get lastIndex(): Index {
    return this.#state.log.lastIndex;
  }

  get durableIndex(): Index {
    return this.#state.unstable.durableIndex;
  }

  /** The proof that the log has forked, if there is one. The driver must then stop the member. */
  get forkReason(): string | undefined {
    return this.#state.forkReason;
  }

  get trimmedIndex(): Index {
    return this.#state.log.trimmed.index;
  }

  /** Returns the term of an entry in memory or at the trim point, otherwise undefined. */
  termAt(index: number): Term | undefined {
    return this.#state.log.termAt(asIndex(index));
  }

  /** The configuration in effect: the last one in the log, whether or not it is committed. */
  get configuration(): Configuration {
    return this.#state.configurations.latest.configuration;
  }

  /** The last committed configuration, which can no longer be reverted. */
  get committedConfiguration(): Configuration {
    const { configurations, commitIndex } = this.#state;
    return configurations.at(commitIndex);
  }

  /** The log index of the configuration in effect. */
  get configurationIndex(): Index {
    return this.#state.configurations.latest.index;
  }

  /** Returns whether a learner has caught up enough to be promoted without stalling the quorum. */
  hasCaughtUp(id: MemberId): boolean {
    const { phase } = this.#state;
    return phase.role === 'leader' && isCaughtUp(this.#state, phase, id);
  }

  /** True if this member is the leader and its initial no-op is committed. */
  get isReady(): boolean {
    const { phase } = this.#state;
    return phase.role === 'leader' && isReady(this.#state, phase);
  }

  get isTransferring(): boolean {
    const { phase } = this.#state;
    return phase.role === 'leader' && phase.transfer !== undefined;
  }

  /** The replication progress of each other member. Empty unless this member is the leader. */
  get followers(): readonly FollowerView[] {
    const { phase } = this.#state;
    if (phase.role !== 'leader') return [];
    return [...phase.progress].map(([id, { matchIndex, mode }]) => ({ id, matchIndex, mode }));
  }

  /**
   * The number of ticks that the driver may postpone and then run together, unless an input arrives
   * first. It is at least 1.
   */
  get ticksUntilDue(): number {
    const state = this.#state;
    if (state.phase.role === 'leader') return ticksUntilLeaderDue(state, state.phase);
    return state.forwarded.isInFlight ? 1 : ticksUntilElectionDue(state);
  }

  tick(): void {
    const state = this.#state;
    if (state.phase.role === 'leader') {
      tickLeader(state, state.phase);
      return;
    }
    state.forwarded.tick(2 * state.options.heartbeatTicks);
    tickElection(state);
  }

  /** Processes a message from the network. Misaddressed and nonsensical messages are ignored. */
  step(message: RaftMessage): void {
    const state = this.#state;
    if (state.forkReason !== undefined) return;
    if (message.to !== state.self || message.from === state.self) return;
    if (message.term > state.term + RAFT_TERM_JUMP_MAX) return;
    if (message.type === 'voteRequest') {
      stepVoteRequest(state, message);
      return;
    }
    if (message.term > state.term && !isGrantedPreVote(message)) {
      becomeFollower(state, message.term, undefined);
    }
    if (message.term < state.term) {
      respondToStaleLeader(state, message);
      return;
    }
    const contradiction = findContradiction(state, message);
    if (contradiction === undefined) stepInCurrentTerm(state, message);
    else if (contradiction.isFork) state.forkReason = contradiction.reason;
  }

  /**
   * Appends entries on the leader, to be sent with the next Ready. Returns the first index, or
   * `undefined` if nothing was appended.
   */
  propose(batch: EntryBatch, timeMs: number): Index | undefined {
    return propose(this.#state, batch, timeMs);
  }

  /**
   * Proposes a membership change. `pending` means retry later: another change, a transfer or the
   * leader's initial no-op is still in progress, or the learner lags.
   */
  proposeConfiguration(next: Configuration, timeMs = 0): ConfigurationProposalResult {
    return proposeConfiguration(this.#state, next, timeMs);
  }

  /**
   * Requests a ReadIndex. The result appears in `reads` or `readsFailed` of a later Ready. Ids must
   * not be reused.
   */
  readIndex(id: number): void {
    const { phase, leader, forwarded, outbox } = this.#state;
    const isQueued =
      phase.role === 'leader'
        ? phase.reads.add({ from: undefined, id })
        : leader !== undefined && forwarded.add(id);
    if (!isQueued) outbox.failReads([id]);
  }

  /** Reports that the bytes of a peer's message are arriving slowly. */
  peerReceiving(id: MemberId): void {
    const state = this.#state;
    if (state.phase.role === 'leader') {
      const progress = state.phase.progress.get(id);
      if (progress !== undefined) progress.recentlyActive = true;
    } else if (id === state.leader && !state.leaderLost) stepLeaderReceiving(state, id);
  }

  /** Reports that a peer closed its connection, and that redialing was refused or timed out. */
  peerDown(id: MemberId): void {
    const state = this.#state;
    const { phase, ignoredRequest } = state;
    if (phase.role === 'leader') {
      phase.progress.get(id)?.onConnectionLost();
      return;
    }
    if (id !== state.leader) return;
    handleLeaderLost(state);
    if (ignoredRequest !== undefined) stepVoteRequest(state, ignoredRequest);
  }

  /**
   * Sets whether clients read from a member, which is then notified of new commits immediately. The
   * setting is lost when leadership ends.
   */
  setHasReaders(id: MemberId, hasReaders: boolean): void {
    const { phase } = this.#state;
    const progress = phase.role === 'leader' ? phase.progress.get(id) : undefined;
    if (progress !== undefined) progress.hasReaders = hasReaders;
  }

  /**
   * Marks this member as having voted in `term`, when peers remember such a vote but its own disk
   * has lost it. Whom it voted for is unknown, so it must not vote again in that term.
   */
  assumeVotedIn(term: Term): void {
    const state = this.#state;
    if (term <= state.term || term > state.term + RAFT_TERM_JUMP_MAX) return;
    becomeFollower(state, term, undefined);
    state.votedFor = state.self;
  }

  /**
   * Starts a leadership transfer. Returns false if this member is not the leader or `to` cannot
   * take over.
   */
  transferLeadership(to: MemberId): boolean {
    const { phase } = this.#state;
    return phase.role === 'leader' && startTransfer(this.#state, phase, to);
  }

  /**
   * Sets this member's health, which limits campaigning and voting. An unhealthy leader must
   * transfer leadership, or resign if no member can take over immediately.
   */
  setHealth(health: RaftHealth): void {
    this.#state.health = health;
  }

  /**
   * Steps down without a successor. The member whose election timer fires first starts an election.
   */
  resign(): void {
    const { phase, term } = this.#state;
    if (phase.role === 'leader') becomeFollower(this.#state, term, undefined);
  }

  /** Reports that the write of the Ready with this token, and all earlier writes, are durable. */
  persisted(token: number): void {
    const state = this.#state;
    for (const message of state.unstable.markDurable(token)) {
      if (message.term === state.term) state.outbox.send(message);
    }
    // Advance the commit index before counting the own vote below. That vote can make this member
    // the leader, which then computes its uncommitted bytes from the commit index.
    commitAnnouncedIndex(state);
    if (state.unstable.isVoteDurable(state.term, state.self)) voteForSelf(state);
    advance(state);
  }

  /**
   * Reports that the snapshot `meta` is durable and loaded. The log restarts after it, keeping any
   * matching suffix.
   */
  snapshotInstalled(meta: SnapshotMeta): void {
    const state = this.#state;
    assert(meta.index >= state.deliveredIndex, 'a snapshot must not replace a newer state');
    assert(state.phase.role !== 'leader', 'a leader must not install a snapshot');
    if (meta.term > state.term) becomeFollower(state, meta.term, undefined);
    restartLog(state, meta);
    state.commitIndex = asIndex(Math.max(state.commitIndex, meta.index));
    state.deliveredIndex = meta.index;
    state.appliedIndex = meta.index;
    state.installing = undefined;
    reportInstalled(state);
  }

  /** Reports that fetching a snapshot failed. The leader resends InstallSnapshot after a while. */
  snapshotFailed(from: MemberId): void {
    const state = this.#state;
    if (state.installing?.from === from) state.installing = undefined;
  }

  /** Discards the entries up to `to` from memory. They must already be applied. */
  trim(to: Index): void {
    const { log, configurations, appliedIndex } = this.#state;
    assert(to <= appliedIndex, 'only applied entries may be trimmed');
    if (to <= log.trimmed.index) return;
    log.trim(to);
    configurations.trim(to);
  }

  /**
   * Returns the snapshot metadata for a checkpoint at `index`, which must be between the trim point
   * and the applied index.
   */
  snapshotAt(index: Index): SnapshotMeta {
    const { log, configurations, appliedIndex } = this.#state;
    const term = log.termAt(index);
    assert(
      term !== undefined && index <= appliedIndex,
      'a checkpoint index must be applied and not trimmed',
    );
    return { index, term, configuration: configurations.at(index) };
  }

  applied(index: Index): void {
    const state = this.#state;
    assert(index >= state.appliedIndex, 'the applied index must not decrease');
    assert(index <= state.deliveredIndex, 'only delivered entries can be applied');
    state.appliedIndex = index;
  }

  /**
   * Returns the pending work, or `undefined` if there is none. Call it after every batch of inputs.
   */
  takeReady(): Ready | undefined {
    const state = this.#state;
    if (state.phase.role === 'leader') prepareLeader(state, state.phase);
    else prepareFollower(state);
    return takeReady(state);
  }

  describe(): string {
    return describeState(this.#state);
  }
}

/**
 * A granted pre-vote carries the term that the candidate would campaign in, so it must not raise
 * the receiver's term.
 */
function isGrantedPreVote(message: RaftMessage): boolean {
  return message.type === 'voteResponse' && message.pre && message.granted;
}

/** Responds to a leader from an earlier term, which would otherwise never learn of the new term. */
function respondToStaleLeader(state: ConsensusState, message: RaftMessage): void {
  if (message.type !== 'append' && message.type !== 'heartbeat') return;
  const { self, term, outbox, log } = state;
  outbox.send({
    type: 'appendResponse',
    from: self,
    to: message.from,
    term,
    accepted: false,
    index: asIndex(0),
    hintIndex: log.trimmed.index,
    hintTerm: log.trimmed.term,
    round: 0,
  });
}

function stepInCurrentTerm(state: ConsensusState, message: RaftMessage): void {
  const { phase } = state;
  if (phase.role === 'leader') {
    stepLeader(state, phase, message);
    return;
  }
  switch (message.type) {
    case 'append':
      onLeaderMessage(state, message.from);
      stepAppend(state, message);
      return;
    case 'commit':
      onLeaderMessage(state, message.from);
      stepCommit(state, message);
      return;
    case 'heartbeat':
      onLeaderMessage(state, message.from);
      stepHeartbeat(state, message);
      return;
    case 'installSnapshot':
      onLeaderMessage(state, message.from);
      stepInstallSnapshot(state, message);
      return;
    case 'timeoutNow':
      onLeaderMessage(state, message.from);
      stepTimeoutNow(state, message);
      return;
    case 'voteResponse':
      stepVoteResponse(state, message);
      return;
    case 'readResponse':
      stepReadResponse(state, message);
      return;
    default:
      return;
  }
}

/**
 * Restarts the log at an installed snapshot. If the log contains the snapshot's entry, the suffix
 * after it is kept (build rule R19) and written again, because the disk may have dropped it.
 */
function restartLog(state: ConsensusState, meta: SnapshotMeta): void {
  const { log, configurations, unstable } = state;
  if (log.termAt(meta.index) === meta.term) {
    log.trim(meta.index);
    configurations.trim(meta.index);
  } else {
    log.restart(meta);
    configurations.restart(meta.index, meta.configuration);
  }
  unstable.onRestarted(meta.index, log.lastIndex > meta.index);
  state.announcedCommitIndex = meta.index;
}

export interface Ready extends OutboxContents {
  /** Pass this token to `persisted` once `write` is durable. Without a write, no call is needed. */
  readonly token: number;
  readonly write: LogWrite | undefined;
  /** The entries to apply, in order. They are committed and durable on this member. */
  readonly committed: readonly LogBatch[];
}

/**
 * Collects the member's next actions (write, send, apply) and empties the outbox. Guarantee:
 * `sendAfterPersist` is empty unless there is a `write`. Messages that wait only for an earlier
 * write are held back and appear in a later `send`.
 */
function takeReady(state: ConsensusState): Ready | undefined {
  const committed = takeCommitted(state);
  const { token, write } = state.unstable.take(state.log, getHardState(state));
  if (write === undefined && committed.length === 0 && state.outbox.isEmpty) return undefined;
  const output = state.outbox.take();
  if (write !== undefined || output.sendAfterPersist.length === 0) {
    return { token, write, committed, ...output };
  }
  if (!state.unstable.isIdle) {
    state.unstable.holdUntilDurable(output.sendAfterPersist);
    return { token, write, committed, ...output, sendAfterPersist: [] };
  }
  const send = [...output.send, ...output.sendAfterPersist];
  return { token, write, committed, ...output, send, sendAfterPersist: [] };
}

function takeCommitted(state: ConsensusState): LogBatch[] {
  const to = asIndex(Math.min(state.commitIndex, state.unstable.durableIndex));
  if (to <= state.deliveredIndex) return [];
  const batches = state.log.read(asIndex(state.deliveredIndex + 1), to);
  state.deliveredIndex = to;
  return batches;
}

function getHardState(state: ConsensusState) {
  const { term, votedFor, commitIndex } = state;
  return { term, votedFor, commitIndex };
}
