/**
 * The Raft leader: accepts proposals, counts responses and advances the commit index. It steps down
 * when it loses contact with a quorum or after it has removed itself from the cluster.
 */
import { decodeConfiguration } from '../../common/codec/log-batch.js';
import { assert } from '../../common/lib/assert.js';
import {
  asIndex,
  type Index,
  type MemberId,
  NO_INDEX,
  type Term,
} from '../../common/model/id-types.js';
import { quorumSize } from '../../common/model/membership.js';
import type { Configuration, EntryBatch, LogBatch } from '../../common/model/raft-log.js';
import type {
  AppendResponse,
  HeartbeatResponse,
  RaftMessage,
} from '../../common/model/raft-messages.js';
import {
  type BatchPosition,
  batchCostBytes,
  createCommandBatch,
  createConfigurationBatch,
  createNoopBatch,
  lastIndexOfBatch,
} from './log.js';
import {
  findChangedMember,
  hasSameMembers,
  isVoter,
  memberIds,
  quorumValue,
} from './membership.js';
import { Progress } from './progress.js';
import { ReadRounds } from './read-index.js';
import {
  appendBatch,
  becomeFollower,
  type ConsensusState,
  changePhase,
  commitTo,
  type Leader,
} from './state.js';

export type ConfigurationProposalResult = 'accepted' | 'notLeader' | 'pending' | 'invalid';

export function becomeLeader(state: ConsensusState): void {
  const { log } = state;
  const leader: Leader = {
    role: 'leader',
    firstIndex: asIndex(log.lastIndex + 1),
    progress: new Map(),
    reads: new ReadRounds(),
    announcedIndex: state.commitIndex,
    heartbeatTicks: 0,
    quorumTicks: 0,
    checkedCommitIndexes: [state.commitIndex, state.commitIndex],
    heartbeatDue: false,
    transfer: undefined,
    uncommittedBytes: log.bytesBetween(asIndex(state.commitIndex + 1), log.lastIndex),
  };
  changePhase(state, leader, state.self);
  syncProgressWithConfiguration(state, leader);
  appendAsLeader(state, leader, createNoopBatch(nextBatchPosition(state, 0)));
}

/**
 * Returns the term, first index and timestamp for the next log batch. The timestamp never
 * decreases, even if the leader's clock does.
 */
function nextBatchPosition(state: ConsensusState, timeMs: number): BatchPosition {
  const { log, term } = state;
  const time = Math.max(log.lastTime, Math.floor(timeMs));
  return { term, first: asIndex(log.lastIndex + 1), time };
}

function appendAsLeader(state: ConsensusState, leader: Leader, logBatch: LogBatch): void {
  appendBatch(state, logBatch);
  leader.uncommittedBytes += logBatch.bytes.length;
}

/** Keeps exactly one `Progress` for each other member of the latest configuration. */
function syncProgressWithConfiguration(state: ConsensusState, leader: Leader): void {
  const { configurations, log, options, self } = state;
  const ids = memberIds(configurations.latest.configuration);
  for (const id of leader.progress.keys()) {
    if (!ids.includes(id)) leader.progress.delete(id);
  }
  for (const id of ids) {
    if (id === self || leader.progress.has(id)) continue;
    leader.progress.set(id, new Progress(asIndex(log.lastIndex + 1), options.limits));
  }
}

/**
 * Returns whether the leader's initial no-op is committed. From then on it knows every committed
 * entry (thesis 6.4).
 */
export function isReady(state: ConsensusState, leader: Leader): boolean {
  return state.commitIndex >= leader.firstIndex;
}

export function propose(
  state: ConsensusState,
  batch: EntryBatch,
  timeMs: number,
): Index | undefined {
  const { phase, options } = state;
  if (phase.role !== 'leader' || phase.transfer !== undefined) return undefined;
  assert(
    batch.count >= 1 && Number.isSafeInteger(Math.floor(timeMs)),
    'a proposal must have entries and a valid timestamp',
  );
  const bytes = phase.uncommittedBytes + batch.bytes.length;
  if (phase.uncommittedBytes > 0 && bytes > options.limits.uncommittedBytesMax) return undefined;
  const logBatch = createCommandBatch(batch, nextBatchPosition(state, timeMs));
  appendAsLeader(state, phase, logBatch);
  return logBatch.first;
}

/**
 * Proposes a membership change. Only one change may be in progress, and none before the leader's
 * initial no-op is committed (build rules R7, R11).
 */
export function proposeConfiguration(
  state: ConsensusState,
  next: Configuration,
  timeMs: number,
): ConfigurationProposalResult {
  const { phase } = state;
  if (phase.role !== 'leader') return 'notLeader';
  const { latest } = state.configurations;
  if (!isReady(state, phase) || latest.index > state.commitIndex) return 'pending';
  if (phase.transfer !== undefined) return 'pending';
  const changedId = findChangedMember(latest.configuration, next);
  const isValidChange = changedId !== undefined || hasSameMembers(latest.configuration, next);
  if (!isValidChange) return 'invalid';
  if (
    changedId !== undefined &&
    isPromotion(latest.configuration, next, changedId) &&
    !isCaughtUp(state, phase, changedId)
  ) {
    return 'pending';
  }
  const logBatch = createConfigurationBatch(next, nextBatchPosition(state, timeMs));
  // An undecodable configuration would crash every member that appends it, starting with this one.
  if (decodeConfiguration(logBatch.bytes) === undefined) return 'invalid';
  appendAsLeader(state, phase, logBatch);
  syncProgressWithConfiguration(state, phase);
  return 'accepted';
}

function isPromotion(before: Configuration, after: Configuration, id: MemberId): boolean {
  return before.learners.some((learner) => learner.id === id) && isVoter(after, id);
}

/**
 * Returns whether promoting a learner to voter will not stall commits (Raft thesis 4.2.1). Its lag
 * is measured in time, because a slow link takes minutes for an in-flight window: it must have what
 * was committed an election timeout ago, or lack no more than one append.
 */
export function isCaughtUp(state: ConsensusState, leader: Leader, id: MemberId): boolean {
  const { log, options } = state;
  const progress = leader.progress.get(id);
  if (progress === undefined || progress.mode !== 'replicate') return false;
  // If the entries that the learner lacks have been trimmed, it needs a snapshot first.
  if (progress.matchIndex < log.trimmed.index) return false;
  const lag = log.bytesBetween(asIndex(progress.matchIndex + 1), log.lastIndex);
  const { appendBytesMax, inflightBytesMax } = options.limits;
  const isKeepingUp = progress.matchIndex >= leader.checkedCommitIndexes[0];
  return progress.recentlyActive && lag <= (isKeepingUp ? inflightBytesMax : appendBytesMax);
}

export function stepLeader(state: ConsensusState, leader: Leader, message: RaftMessage): void {
  const progress = leader.progress.get(message.from);
  switch (message.type) {
    case 'appendResponse':
      if (progress !== undefined) stepAppendResponse(state, progress, message);
      break;
    case 'heartbeatResponse':
      if (progress !== undefined) stepHeartbeatResponse(state, progress, message);
      break;
    case 'readRequest':
      leader.reads.add({ from: message.from, id: message.id });
      break;
    default:
      return;
  }
  advance(state);
}

function stepAppendResponse(
  state: ConsensusState,
  progress: Progress,
  response: AppendResponse,
): void {
  const { log } = state;
  markActive(state, progress, response.round);
  if (response.accepted) {
    const isInLog = response.index <= log.lastIndex;
    progress.excessIndex = isInLog ? NO_INDEX : response.index;
    if (isInLog) progress.accepted(response.index, log.trimmed.index);
    return;
  }
  progress.rejected(response.index, log.lastIndexWithin(response.hintIndex, response.hintTerm));
}

function stepHeartbeatResponse(
  state: ConsensusState,
  progress: Progress,
  response: HeartbeatResponse,
): void {
  markActive(state, progress, response.round);
  progress.onHeartbeatResponse(state.log.lastIndex);
}

/**
 * Marks a follower as recently active, and records the latest ReadIndex heartbeat round that it
 * acknowledged. A round number that the leader has not sent yet is ignored.
 */
function markActive(state: ConsensusState, progress: Progress, round: number): void {
  progress.recentlyActive = true;
  if (state.phase.role !== 'leader' || round > state.phase.reads.latestRound) return;
  progress.acknowledgeRound(round);
}

/**
 * Advances the commit index, pending reads and any leadership transfer after new responses arrive
 * or a local write becomes durable.
 */
export function advance(state: ConsensusState): void {
  const { phase } = state;
  if (phase.role !== 'leader') return;
  const hasCommitted = maybeCommit(state, phase);
  maybeConfirmReads(state, phase);
  maybeSendTimeoutNow(state, phase);
  if (hasCommitted) maybeResign(state, phase);
}

/**
 * A leader that removed itself keeps leading until the removal is committed (thesis 4.2.2). It then
 * replicates the commit index and transfers leadership before stepping down.
 */
function maybeResign(state: ConsensusState, leader: Leader): void {
  const { index, configuration, voterIds } = state.configurations.latest;
  if (index > state.commitIndex || isVoter(configuration, state.self)) return;
  replicate(state, leader);
  const getMatchIndex = (id: MemberId) => leader.progress.get(id)?.matchIndex ?? 0;
  const successor = voterIds.find((id) => getMatchIndex(id) === state.log.lastIndex);
  if (successor !== undefined) sendTimeoutNow(state, successor);
  becomeFollower(state, state.term, undefined);
}

/** Returns the number of ticks until the next heartbeat, or a quorum check that would fail. */
export function ticksUntilLeaderDue(state: ConsensusState, leader: Leader): number {
  if (leader.transfer !== undefined) return 1;
  const { heartbeatTicks, electionTicksMin } = state.options;
  const checkTicks = isQuorumActive(state, leader)
    ? Infinity
    : electionTicksMin - leader.quorumTicks;
  // A heartbeat that is due is sent with the next Ready, without another tick.
  const elapsedTicks = leader.heartbeatDue ? 0 : leader.heartbeatTicks;
  return Math.max(1, Math.min(heartbeatTicks - elapsedTicks, checkTicks));
}

export function tickLeader(state: ConsensusState, leader: Leader): void {
  leader.heartbeatTicks += 1;
  if (leader.heartbeatTicks >= state.options.heartbeatTicks) leader.heartbeatDue = true;
  tickTransfer(state, leader);
  tickSnapshots(state, leader);
  tickQuorum(state, leader);
}

/**
 * Periodically resends InstallSnapshot, because the message may have been lost or the transfer may
 * have failed.
 */
function tickSnapshots(state: ConsensusState, leader: Leader): void {
  for (const [id, progress] of leader.progress) {
    if (progress.mode !== 'snapshot') continue;
    progress.snapshotTicks += 1;
    if (progress.snapshotTicks >= state.options.electionTicksMax) {
      sendInstallSnapshot(state, { id, progress });
    }
  }
}

/**
 * CheckQuorum: a leader that has not heard from a quorum within an election timeout steps down
 * (thesis 6.2).
 */
function tickQuorum(state: ConsensusState, leader: Leader): void {
  leader.quorumTicks += 1;
  if (leader.quorumTicks < state.options.electionTicksMin) return;
  leader.quorumTicks = 0;
  leader.checkedCommitIndexes = [leader.checkedCommitIndexes[1], state.commitIndex];
  const hasQuorum = isQuorumActive(state, leader);
  for (const progress of leader.progress.values()) progress.recentlyActive = false;
  if (!hasQuorum) becomeFollower(state, state.term, undefined);
}

/** Returns whether a quorum has responded since the last quorum check. */
function isQuorumActive(state: ConsensusState, leader: Leader): boolean {
  const { voterIds } = state.configurations.latest;
  let activeCount = 0;
  for (let i = 0; i < voterIds.length; i++)
    if (voterIds[i] === state.self || leader.progress.get(voterIds[i]!)?.recentlyActive)
      activeCount++;
  return activeCount >= quorumSize(voterIds.length);
}

/**
 * Queues the leader's messages for the next Ready. Heartbeats go first, because they are small and
 * urgent.
 */
export function prepareLeader(state: ConsensusState, leader: Leader): void {
  const readIndex = asIndex(Math.max(state.commitIndex, leader.announcedIndex));
  if (isReady(state, leader) && leader.reads.begin(readIndex)) {
    leader.heartbeatDue = true;
    maybeConfirmReads(state, leader);
  }
  if (leader.heartbeatDue) sendHeartbeats(state, leader);
  replicate(state, leader);
}

/**
 * Advances the commit index to the highest entry stored on a quorum, and returns whether it
 * increased. Only entries of the leader's own term are committed by counting replicas; earlier ones
 * are committed indirectly (thesis 3.6.2). The leader counts itself by its durable index, and not
 * at all once it is no longer a voter.
 */
function maybeCommit(state: ConsensusState, leader: Leader): boolean {
  const { log, unstable, commitIndex } = state;
  if (commitIndex === log.lastIndex) return false;
  const index = computeQuorumValue(state, leader, {
    leaderValue: unstable.durableIndex,
    followerValue: (progress) => progress.matchIndex,
  });
  if (index <= commitIndex || log.termAt(asIndex(index)) !== state.term) return false;
  leader.uncommittedBytes -= log.bytesBetween(asIndex(commitIndex + 1), asIndex(index));
  commitTo(state, asIndex(index));
  return true;
}

/** Releases the reads of the in-flight ReadIndex round once a quorum has acknowledged it. */
function maybeConfirmReads(state: ConsensusState, leader: Leader): void {
  if (!leader.reads.isInFlight) return;
  const { outbox, self } = state;
  const round = leader.reads.takeConfirmed(
    computeQuorumValue(state, leader, {
      leaderValue: leader.reads.latestRound,
      followerValue: (progress) => progress.ackedRound,
    }),
  );
  if (round === undefined) return;
  const indexes = { index: round.index, lastIndex: state.log.lastIndex };
  for (const { from, id } of round.tickets) {
    if (from === undefined) outbox.confirmReads([id], indexes);
    else
      outbox.send({ type: 'readResponse', from: self, to: from, term: state.term, id, ...indexes });
  }
}

interface QuorumMetric {
  readonly leaderValue: number;
  readonly followerValue: (progress: Progress) => number;
}

function computeQuorumValue(state: ConsensusState, leader: Leader, measure: QuorumMetric): number {
  const getValue = (id: MemberId): number => {
    if (id === state.self) return measure.leaderValue;
    const progress = leader.progress.get(id);
    return progress === undefined ? 0 : measure.followerValue(progress);
  };
  return quorumValue(state.configurations.latest.voterIds.map(getValue));
}

/**
 * Starts a leadership transfer (thesis 3.10). The leader stops accepting proposals, lets the target
 * catch up, and then sends it TimeoutNow. The transfer is aborted after an election timeout, or if
 * the target is no longer a voter.
 *
 * Returns false if `to` cannot become leader or another transfer is in progress.
 */
export function startTransfer(state: ConsensusState, leader: Leader, to: MemberId): boolean {
  if (leader.transfer?.to === to) return true;
  const { configuration } = state.configurations.latest;
  if (leader.transfer !== undefined || to === state.self || !isVoter(configuration, to))
    return false;
  leader.transfer = { to, ticks: 0, isTimeoutNowSent: false };
  maybeSendTimeoutNow(state, leader);
  return true;
}

/**
 * Sends TimeoutNow once the transfer target has caught up. Call it whenever the target acknowledges
 * entries.
 */
function maybeSendTimeoutNow(state: ConsensusState, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === undefined || transfer.isTimeoutNowSent) return;
  const progress = leader.progress.get(transfer.to);
  if (progress === undefined || progress.matchIndex < state.log.lastIndex) return;
  transfer.isTimeoutNowSent = true;
  sendTimeoutNow(state, transfer.to);
}

function sendTimeoutNow(state: ConsensusState, to: MemberId): void {
  const { self: from, term, outbox } = state;
  outbox.send({ type: 'timeoutNow', from, to, term });
}

function tickTransfer(state: ConsensusState, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === undefined) return;
  transfer.ticks += 1;
  const hasTimedOut = transfer.ticks >= state.options.electionTicksMin;
  const { configuration } = state.configurations.latest;
  if (hasTimedOut || !isVoter(configuration, transfer.to)) leader.transfer = undefined;
}

interface Peer {
  readonly id: MemberId;
  readonly progress: Progress;
}

/**
 * Sends each follower its pending messages: appends within its window, commit index updates, or
 * InstallSnapshot if the log no longer reaches back far enough. It runs when a Ready is taken, so
 * that all entries proposed since the last one share messages.
 */
function replicate(state: ConsensusState, leader: Leader): void {
  for (const [id, progress] of leader.progress) {
    const peer = { id, progress };
    sendPendingAppends(state, leader, peer);
    if (progress.mode === 'replicate' && progress.hasReaders) sendCommitIndex(state, leader, peer);
  }
}

/**
 * Sends the commit index to a follower that serves client reads, without waiting for it to
 * acknowledge those entries. It can then apply them as soon as they are on its disk, one round trip
 * earlier. Other followers get the commit index with the next append or heartbeat.
 */
function sendCommitIndex(state: ConsensusState, leader: Leader, { id: to, progress }: Peer): void {
  const { self: from, term, log, commitIndex, unstable, outbox } = state;
  const sentIndex = progress.nextIndex - 1;
  const committedIndex = asIndex(Math.min(commitIndex, sentIndex));
  const durableIndex = asIndex(Math.min(unstable.durableIndex, sentIndex));
  const index =
    durableIndex > committedIndex && isCommittedOnceReplicatedTo(state, to, durableIndex)
      ? durableIndex
      : committedIndex;
  const indexTerm = progress.sentCommit < index ? log.termAt(index) : undefined;
  if (indexTerm === undefined) return;
  progress.sentCommit = index;
  leader.announcedIndex = asIndex(Math.max(leader.announcedIndex, index));
  outbox.send({ type: 'commit', from, to, term, index, indexTerm });
}

/**
 * Returns whether an entry that is durable on the leader is committed as soon as this follower has
 * it too, which holds when two voters form a majority. The follower then need not wait for another
 * round trip to the leader. This applies only to entries of the current term (thesis 3.6.2).
 */
function isCommittedOnceReplicatedTo(
  state: ConsensusState,
  follower: MemberId,
  index: Index,
): boolean {
  const { configurations, log, term, self } = state;
  const { voterIds } = configurations.latest;
  return (
    quorumSize(voterIds.length) === 2 &&
    voterIds.includes(self) &&
    voterIds.includes(follower) &&
    log.termAt(index) === term
  );
}

function sendPendingAppends(state: ConsensusState, leader: Leader, peer: Peer): void {
  const { progress } = peer;
  while (progress.canSend && progress.nextIndex <= state.log.lastIndex) {
    if (!sendAppend(state, leader, peer)) return;
  }
  if (progress.needsEmptyAppend) sendAppend(state, leader, peer);
}

/**
 * Sends the next append, without entries if the window is full. Returns false if the follower needs
 * a snapshot instead.
 */
function sendAppend(state: ConsensusState, leader: Leader, peer: Peer): boolean {
  const { log, options } = state;
  const { progress } = peer;
  const prevIndex = asIndex(progress.nextIndex - 1);
  const prevTerm = log.termAt(prevIndex);
  if (prevTerm === undefined) {
    sendInstallSnapshot(state, peer);
    return false;
  }
  const { appendBytesMax } = options.limits;
  const runs = progress.canSend ? log.readBounded(progress.nextIndex, appendBytesMax) : [];
  emitAppend(state, peer, { prevIndex, prevTerm, runs, round: leader.reads.latestRound });
  return true;
}

interface AppendContent {
  readonly prevIndex: Index;
  readonly prevTerm: Term;
  readonly runs: readonly LogBatch[];
  readonly round: number;
}

function emitAppend(state: ConsensusState, peer: Peer, content: AppendContent): void {
  const { commitIndex, self: from, term, outbox } = state;
  const { id: to, progress } = peer;
  const last = content.runs.at(-1);
  const lastIndex = last === undefined ? content.prevIndex : lastIndexOfBatch(last);
  const bytes = content.runs.reduce((sum, logBatch) => sum + batchCostBytes(logBatch), 0);
  progress.onAppendSent(lastIndex, bytes);
  progress.sentCommit = asIndex(Math.max(progress.sentCommit, Math.min(commitIndex, lastIndex)));
  outbox.send({ type: 'append', from, to, term, ...content, commitIndex });
}

function sendInstallSnapshot(state: ConsensusState, peer: Peer): void {
  const { log, configurations, self: from, term, outbox } = state;
  peer.progress.becomeSnapshot();
  const snapshot = { ...log.trimmed, configuration: configurations.base };
  outbox.send({
    type: 'installSnapshot',
    from,
    to: peer.id,
    term,
    snapshot,
    termStartIndex: getTermStartIndex(state),
  });
}

function getTermStartIndex(state: ConsensusState): Index {
  const { phase } = state;
  return phase.role === 'leader' && isReady(state, phase) ? phase.firstIndex : NO_INDEX;
}

/**
 * Sends a heartbeat to every follower, including those that are fetching a snapshot, and restarts
 * the heartbeat timer. Each heartbeat carries the latest ReadIndex round number, so that its
 * response also confirms pending reads.
 */
function sendHeartbeats(state: ConsensusState, leader: Leader): void {
  leader.heartbeatDue = false;
  leader.heartbeatTicks = 0;
  for (const [id, progress] of leader.progress) {
    const { self: from, term, outbox } = state;
    const commitIndex = asIndex(Math.min(state.commitIndex, progress.matchIndex));
    progress.sentCommit = asIndex(Math.max(progress.sentCommit, commitIndex));
    outbox.send({
      type: 'heartbeat',
      from,
      to: id,
      term,
      commitIndex,
      termStartIndex: getTermStartIndex(state),
      excessIndex: progress.excessIndex,
      round: leader.reads.latestRound,
    });
  }
}
