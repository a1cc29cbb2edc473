/**
 * The leader: takes proposals, counts answers, and steps down when it no longer hears a quorum or has led
 * the cluster out of its own hands. It decides what is committed.
 */
import { decodeConfiguration } from '../codec/log-batch.js';
import { assert } from '../lib/assert.js';
import { asIndex, type Index, type MemberId, type Term } from '../model/ids.js';
import { quorumSize } from '../model/membership.js';
import type { Configuration, EntryBatch, Run } from '../model/raft-log.js';
import type { AppendResponse, HeartbeatResponse, RaftMessage } from '../model/raft-messages.js';
import { commandRun, configurationRun, costOf, lastOf, noopRun, type RunPlace } from './log.js';
import { changedMember, isVoter, keepsMembers, memberIds, quorumValue } from './membership.js';
import { Progress } from './progress.js';
import { ReadRounds } from './reads.js';
import {
  appendRun,
  becomeFollower,
  type ConsensusState,
  changePhase,
  commitTo,
  type Leader,
} from './state.js';

export type ConfigurationAnswer = 'accepted' | 'notLeader' | 'pending' | 'invalid';

export function becomeLeader(state: ConsensusState): void {
  const { log } = state;
  const leader: Leader = {
    role: 'leader',
    firstIndex: asIndex(log.lastIndex + 1),
    progress: new Map(),
    reads: new ReadRounds(),
    toldIndex: state.commitIndex,
    heartbeatTicks: 0,
    quorumTicks: 0,
    heartbeatDue: false,
    transfer: undefined,
    uncommittedBytes: log.bytesBetween(asIndex(state.commitIndex + 1), log.lastIndex),
  };
  changePhase(state, leader, state.self);
  followConfiguration(state, leader);
  appendOwn(state, leader, noopRun(nextPlace(state, 0)));
}

/** The leader's stamp never runs back, whatever its clock does. */
function nextPlace(state: ConsensusState, timeMs: number): RunPlace {
  const { log, term } = state;
  const time = Math.max(log.lastTime, Math.floor(timeMs));
  return { term, first: asIndex(log.lastIndex + 1), time };
}

function appendOwn(state: ConsensusState, leader: Leader, run: Run): void {
  appendRun(state, run);
  leader.uncommittedBytes += run.bytes.length;
}

/** A progress for everyone in the configuration but this member, and for no one else. */
function followConfiguration(state: ConsensusState, leader: Leader): void {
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

/** Whether the own-term no-op is committed: from then on the leader knows all that is (thesis 6.4). */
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
    'a batch has entries and a time',
  );
  const bytes = phase.uncommittedBytes + batch.bytes.length;
  if (phase.uncommittedBytes > 0 && bytes > options.limits.uncommittedBytesMax) return undefined;
  const run = commandRun(batch, nextPlace(state, timeMs));
  appendOwn(state, phase, run);
  return run.first;
}

/** One change at a time, and none before the own-term no-op is committed (build rules R7, R11). */
export function proposeConfiguration(
  state: ConsensusState,
  next: Configuration,
  timeMs: number,
): ConfigurationAnswer {
  const { phase } = state;
  if (phase.role !== 'leader') return 'notLeader';
  const { latest } = state.configurations;
  if (!isReady(state, phase) || latest.index > state.commitIndex) return 'pending';
  if (phase.transfer !== undefined) return 'pending';
  const changed = changedMember(latest.configuration, next);
  const isSound = changed !== undefined || keepsMembers(latest.configuration, next);
  if (!isSound) return 'invalid';
  if (
    changed !== undefined &&
    isPromotion(latest.configuration, next, changed) &&
    !isCaughtUp(state, phase, changed)
  ) {
    return 'pending';
  }
  const run = configurationRun(next, nextPlace(state, timeMs));
  // It would end every member that appends it, this one first.
  if (decodeConfiguration(run.bytes) === undefined) return 'invalid';
  appendOwn(state, phase, run);
  followConfiguration(state, phase);
  return 'accepted';
}

function isPromotion(before: Configuration, after: Configuration, id: MemberId): boolean {
  return before.learners.some((learner) => learner.id === id) && isVoter(after, id);
}

/** What the learner lacks fits into its window: it will not hold up the quorum (thesis 4.2.1). */
export function isCaughtUp(state: ConsensusState, leader: Leader, id: MemberId): boolean {
  const { log, options } = state;
  const progress = leader.progress.get(id);
  if (progress === undefined || progress.mode !== 'replicate') return false;
  // What it lacks may have been trimmed since: then it will need the state.
  if (progress.matchIndex < log.trimmed.index) return false;
  const lag = log.bytesBetween(asIndex(progress.matchIndex + 1), log.lastIndex);
  return progress.recentlyActive && lag <= options.limits.inflightBytesMax;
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
  noteAlive(state, progress, response.round);
  if (response.accepted) {
    if (response.index <= log.lastIndex) progress.accepted(response.index, log.trimmed.index);
    return;
  }
  progress.refused(response.index, log.lastIndexWithin(response.hintIndex, response.hintTerm));
}

function stepHeartbeatResponse(
  state: ConsensusState,
  progress: Progress,
  response: HeartbeatResponse,
): void {
  noteAlive(state, progress, response.round);
  progress.heard(state.log.lastIndex);
}

/** A round that was never begun cannot have been answered. */
function noteAlive(state: ConsensusState, progress: Progress, round: number): void {
  progress.recentlyActive = true;
  if (state.phase.role !== 'leader' || round > state.phase.reads.begun) return;
  progress.acknowledgeRound(round);
}

/** Draws every conclusion that new answers, or the own disk, allow. */
export function advance(state: ConsensusState): void {
  const { phase } = state;
  if (phase.role !== 'leader') return;
  const hasCommitted = maybeCommit(state, phase);
  maybeConfirmReads(state, phase);
  maybeOrderCampaign(state, phase);
  if (hasCommitted) maybeResign(state, phase);
}

/** A leader that removed itself leads until that is committed (thesis 4.2.2), and passes the word first. */
function maybeResign(state: ConsensusState, leader: Leader): void {
  const { index, configuration, voterIds } = state.configurations.latest;
  if (index > state.commitIndex || isVoter(configuration, state.self)) return;
  replicate(state, leader);
  const matchOf = (id: MemberId) => leader.progress.get(id)?.matchIndex ?? 0;
  const heir = voterIds.find((id) => matchOf(id) === state.log.lastIndex);
  if (heir !== undefined) orderCampaign(state, heir);
  becomeFollower(state, state.term, undefined);
}

export function tickLeader(state: ConsensusState, leader: Leader): void {
  leader.heartbeatTicks += 1;
  if (leader.heartbeatTicks >= state.options.heartbeatTicks) leader.heartbeatDue = true;
  tickTransfer(state, leader);
  tickSnapshots(state, leader);
  tickQuorum(state, leader);
}

/** The order may have been lost, or the transfer may have failed. */
function tickSnapshots(state: ConsensusState, leader: Leader): void {
  for (const [id, progress] of leader.progress) {
    if (progress.mode !== 'snapshot') continue;
    progress.snapshotTicks += 1;
    if (progress.snapshotTicks >= state.options.electionTicksMax) {
      orderSnapshot(state, { id, progress });
    }
  }
}

/** A leader that hears no quorum within an election timeout steps down (thesis 6.2). */
function tickQuorum(state: ConsensusState, leader: Leader): void {
  leader.quorumTicks += 1;
  if (leader.quorumTicks < state.options.electionTicksMin) return;
  leader.quorumTicks = 0;
  const { voterIds } = state.configurations.latest;
  const isActive = (id: MemberId) => id === state.self || leader.progress.get(id)?.recentlyActive;
  const active = voterIds.filter(isActive).length;
  for (const progress of leader.progress.values()) progress.recentlyActive = false;
  if (active < quorumSize(voterIds.length)) becomeFollower(state, state.term, undefined);
}

/** What leaves with the next Ready: heartbeats first, for they are small and urgent. */
export function prepareLeader(state: ConsensusState, leader: Leader): void {
  const seen = asIndex(Math.max(state.commitIndex, leader.toldIndex));
  if (isReady(state, leader) && leader.reads.begin(seen)) {
    leader.heartbeatDue = true;
    maybeConfirmReads(state, leader);
  }
  if (leader.heartbeatDue) sendHeartbeats(state, leader);
  replicate(state, leader);
}

/**
 * What a quorum holds: entries (the commit index) and rounds (reads). Only entries of the leader's own term are
 * counted; earlier ones are committed by those (thesis 3.6.2). The leader counts itself by what is on its own disk,
 * and not at all once it is no voter.
 *
 * True when the commit index has risen.
 */
function maybeCommit(state: ConsensusState, leader: Leader): boolean {
  const { log, unstable, commitIndex } = state;
  const index = valueOfQuorum(state, leader, {
    own: unstable.durableIndex,
    of: (progress) => progress.matchIndex,
  });
  if (index <= commitIndex || log.termAt(asIndex(index)) !== state.term) return false;
  leader.uncommittedBytes -= log.bytesBetween(asIndex(commitIndex + 1), asIndex(index));
  commitTo(state, asIndex(index));
  return true;
}

/** Hands out the reads of the round under way once a quorum has answered it. */
function maybeConfirmReads(state: ConsensusState, leader: Leader): void {
  const { outbox, self } = state;
  const round = leader.reads.takeConfirmed(
    valueOfQuorum(state, leader, {
      own: leader.reads.begun,
      of: (progress) => progress.ackedRound,
    }),
  );
  if (round === undefined) return;
  const { index } = round;
  for (const { from, id } of round.tickets) {
    if (from === undefined) outbox.confirmReads([id], index);
    else outbox.send({ type: 'readResponse', from: self, to: from, term: state.term, id, index });
  }
}

interface Measure {
  readonly own: number;
  readonly of: (progress: Progress) => number;
}

function valueOfQuorum(state: ConsensusState, leader: Leader, measure: Measure): number {
  const reached = (id: MemberId): number => {
    if (id === state.self) return measure.own;
    const progress = leader.progress.get(id);
    return progress === undefined ? 0 : measure.of(progress);
  };
  return quorumValue(state.configurations.latest.voterIds.map(reached));
}

/**
 * Handing leadership over (thesis 3.10): proposals stop, the target catches up, then it is told to campaign at once.
 * Given up after an election timeout, or when the target is no voter any more.
 *
 * False when `to` cannot take over, or another transfer is under way.
 */
export function startTransfer(state: ConsensusState, leader: Leader, to: MemberId): boolean {
  if (leader.transfer?.to === to) return true;
  const { configuration } = state.configurations.latest;
  if (leader.transfer !== undefined || to === state.self || !isVoter(configuration, to))
    return false;
  leader.transfer = { to, ticks: 0, ordered: false };
  maybeOrderCampaign(state, leader);
  return true;
}

/** To be called when the target has acknowledged entries. */
function maybeOrderCampaign(state: ConsensusState, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === undefined || transfer.ordered) return;
  const progress = leader.progress.get(transfer.to);
  if (progress === undefined || progress.matchIndex < state.log.lastIndex) return;
  transfer.ordered = true;
  orderCampaign(state, transfer.to);
}

function orderCampaign(state: ConsensusState, to: MemberId): void {
  const { self: from, term, outbox } = state;
  outbox.send({ type: 'timeoutNow', from, to, term });
}

function tickTransfer(state: ConsensusState, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === undefined) return;
  transfer.ticks += 1;
  const isLate = transfer.ticks >= state.options.electionTicksMin;
  const { configuration } = state.configurations.latest;
  if (isLate || !isVoter(configuration, transfer.to)) leader.transfer = undefined;
}

interface Peer {
  readonly id: MemberId;
  readonly progress: Progress;
}

/**
 * The leader's sending side: appends within each follower's window, heartbeats, word of a new commit index,
 * and the order to fetch the state when the log no longer reaches back. Called when a Ready is taken, so
 * that everything proposed since the last one shares its messages.
 */
function replicate(state: ConsensusState, leader: Leader): void {
  for (const [id, progress] of leader.progress) {
    const peer = { id, progress };
    feed(state, leader, peer);
    if (progress.mode === 'replicate' && progress.hasReaders) tellCommit(state, leader, peer);
  }
}

/**
 * At once, and before a follower has acknowledged what is committed: it applies that the moment its disk has it,
 * instead of a round trip later. Where nobody reads, the next append or heartbeat is soon enough.
 */
function tellCommit(state: ConsensusState, leader: Leader, { id: to, progress }: Peer): void {
  const { self: from, term, log, commitIndex, unstable, outbox } = state;
  const sentIndex = progress.nextIndex - 1;
  const known = asIndex(Math.min(commitIndex, sentIndex));
  const held = asIndex(Math.min(unstable.durableIndex, sentIndex));
  const index = held > known && isCommittedBy(state, to, held) ? held : known;
  const indexTerm = progress.sentCommit < index ? log.termAt(index) : undefined;
  if (indexTerm === undefined) return;
  progress.sentCommit = index;
  leader.toldIndex = asIndex(Math.max(leader.toldIndex, index));
  outbox.send({ type: 'commit', from, to, term, index, indexTerm });
}

/**
 * Whether an entry that this disk holds is committed as soon as that follower's disk has it too: where two make a majority. The follower then
 * need not wait until the leader has heard that and answered. Entries of earlier terms are committed by one of this term alone (thesis 3.6.2).
 */
function isCommittedBy(state: ConsensusState, follower: MemberId, index: Index): boolean {
  const { configurations, log, term, self } = state;
  const { voterIds } = configurations.latest;
  return (
    quorumSize(voterIds.length) === 2 &&
    voterIds.includes(self) &&
    voterIds.includes(follower) &&
    log.termAt(index) === term
  );
}

function feed(state: ConsensusState, leader: Leader, peer: Peer): void {
  const { progress } = peer;
  while (progress.canSend && progress.nextIndex <= state.log.lastIndex) {
    if (!sendAppend(state, leader, peer)) return;
  }
  if (progress.nudged) sendAppend(state, leader, peer);
}

/** One append behind what was sent last; without entries when the window is full. False: fetch instead. */
function sendAppend(state: ConsensusState, leader: Leader, peer: Peer): boolean {
  const { log, options } = state;
  const { progress } = peer;
  const prevIndex = asIndex(progress.nextIndex - 1);
  const prevTerm = log.termAt(prevIndex);
  if (prevTerm === undefined) {
    orderSnapshot(state, peer);
    return false;
  }
  const { appendBytesMax } = options.limits;
  const runs = progress.canSend ? log.readBounded(progress.nextIndex, appendBytesMax) : [];
  emitAppend(state, peer, { prevIndex, prevTerm, runs, round: leader.reads.begun });
  return true;
}

interface AppendContent {
  readonly prevIndex: Index;
  readonly prevTerm: Term;
  readonly runs: readonly Run[];
  readonly round: number;
}

function emitAppend(state: ConsensusState, peer: Peer, content: AppendContent): void {
  const { commitIndex, self: from, term, outbox } = state;
  const { id: to, progress } = peer;
  const last = content.runs.at(-1);
  const lastIndex = last === undefined ? content.prevIndex : lastOf(last);
  const bytes = content.runs.reduce((sum, run) => sum + costOf(run), 0);
  progress.sent(lastIndex, bytes);
  progress.sentCommit = asIndex(Math.max(progress.sentCommit, Math.min(commitIndex, lastIndex)));
  outbox.send({ type: 'append', from, to, term, ...content, commitIndex });
}

function orderSnapshot(state: ConsensusState, peer: Peer): void {
  const { log, configurations, self: from, term, outbox } = state;
  peer.progress.becomeSnapshot();
  const snapshot = { ...log.trimmed, configuration: configurations.base };
  outbox.send({ type: 'installSnapshot', from, to: peer.id, term, snapshot });
}

/**
 * To everyone, those who fetch the state included: it proves leadership and carries the read round. The next one without
 * a cause is due so much after this one.
 */
function sendHeartbeats(state: ConsensusState, leader: Leader): void {
  leader.heartbeatDue = false;
  leader.heartbeatTicks = 0;
  for (const [id, progress] of leader.progress) {
    const { self: from, term, outbox } = state;
    const commitIndex = asIndex(Math.min(state.commitIndex, progress.matchIndex));
    progress.sentCommit = asIndex(Math.max(progress.sentCommit, commitIndex));
    outbox.send({ type: 'heartbeat', from, to: id, term, commitIndex, round: leader.reads.begun });
  }
}
