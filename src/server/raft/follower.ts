/**
 * Raft follower: handles messages from the leader. It checks that new entries follow on from its
 * own log, truncates only entries that really conflict (build rule R5), advances the commit index
 * only as far as the message confirms (R4), and acknowledges entries once they are on disk.
 */
import { decodeConfiguration } from '../../common/codec/log-batch.js';
import { assertConfigurationReadable } from '../../common/model/cluster-version.js';
import { asIndex, type Index, type MemberId } from '../../common/model/id-types.js';
import type { LogBatch } from '../../common/model/raft-log.js';
import type {
  Append,
  Commit,
  Heartbeat,
  InstallSnapshot,
  ReadResponse,
} from '../../common/model/raft-messages.js';
import { lastIndexOfBatch, sliceBatch } from './log.js';
import { appendBatch, type ConsensusState, commitTo, truncateLog } from './state.js';

export function stepAppend(state: ConsensusState, append: Append): void {
  if (state.installing !== undefined || !isWellFormed(append)) return;
  if (!state.log.hasEntry(append.prevIndex, append.prevTerm)) {
    rejectAppend(state, append);
    return;
  }
  mergeBatches(state, append.runs);
  const last = append.runs.at(-1);
  const lastCoveredIndex = last === undefined ? append.prevIndex : lastIndexOfBatch(last);
  commitTo(state, asIndex(Math.min(append.commitIndex, lastCoveredIndex)));
  acceptAppend(state, { to: append.from, index: lastCoveredIndex, round: append.round });
}

/**
 * Validates an append with one check per log batch. Configurations are decoded here, so that a
 * malformed one never enters the log.
 */
export function isWellFormed(append: Append): boolean {
  let next = append.prevIndex + 1;
  let term = append.prevTerm;
  for (const batch of append.runs) {
    if (batch.first !== next || batch.count < 1 || batch.term < term || batch.term > append.term)
      return false;
    if (batch.kind === 'configuration' && decodeConfiguration(batch.bytes) === undefined)
      return false;
    next += batch.count;
    term = batch.term;
  }
  return Number.isSafeInteger(next);
}

/** Merges the leader's entries, which have passed `findContradiction`, into the log. */
function mergeBatches(state: ConsensusState, runs: readonly LogBatch[]): void {
  const from = state.log.findFirstConflict(runs);
  if (from === undefined) return;
  assertConfigurationsReadable(runs);
  if (from <= state.log.lastIndex) truncateLog(state, from);
  for (const batch of runs) {
    if (lastIndexOfBatch(batch) >= from)
      appendBatch(state, sliceBatch(batch, from, lastIndexOfBatch(batch)));
  }
}

/**
 * Throws NEWER_VERSION for an unreadable configuration, because a member that does not know the
 * voters must not participate.
 */
function assertConfigurationsReadable(runs: readonly LogBatch[]): void {
  for (const { kind, bytes } of runs)
    if (kind === 'configuration') assertConfigurationReadable(decodeConfiguration(bytes)!);
}

interface Acceptance {
  readonly to: Append['from'];
  readonly index: Index;
  readonly round: number;
}

/** Acknowledges all entries up to the index. The response is sent once they are on disk. */
function acceptAppend(state: ConsensusState, acceptance: Acceptance): void {
  const index = asIndex(Math.max(acceptance.index, state.commitIndex));
  state.outbox.sendAfterPersist({
    type: 'appendResponse',
    from: state.self,
    to: acceptance.to,
    term: state.term,
    accepted: true,
    index,
    hintIndex: index,
    hintTerm: state.log.lastTerm,
    round: acceptance.round,
  });
}

type RejectedAppend = Pick<Append, 'from' | 'prevIndex' | 'prevTerm' | 'round'>;

/**
 * Rejects an append. The hint is the last local entry that could be in the leader's log, which lets
 * the leader skip whole terms.
 */
function rejectAppend(state: ConsensusState, append: RejectedAppend): void {
  const { log } = state;
  const hintIndex = log.lastIndexWithin(asIndex(append.prevIndex - 1), append.prevTerm);
  state.outbox.send({
    type: 'appendResponse',
    from: state.self,
    to: append.from,
    term: state.term,
    accepted: false,
    index: append.prevIndex,
    hintIndex,
    hintTerm: log.termAt(hintIndex) ?? log.trimmed.term,
    round: append.round,
  });
}

/**
 * Handles the leader's notification that an entry is committed. If the follower lacks that entry,
 * an append was lost and it responds with a rejection. Otherwise it commits the entry once it is on
 * its own disk, because the leader may be counting this follower toward the majority.
 */
export function stepCommit(state: ConsensusState, { from, index, indexTerm }: Commit): void {
  if (state.installing !== undefined) return;
  if (!state.log.hasEntry(index, indexTerm)) {
    rejectAppend(state, { from, prevIndex: index, prevTerm: indexTerm, round: 0 });
    return;
  }
  state.announcedCommitIndex = asIndex(Math.max(state.announcedCommitIndex, index));
  commitAnnouncedIndex(state);
}

/**
 * Advances the follower's commit index toward the index that the leader announced, as far as
 * entries are on the local disk. Call it when the durable index advances. It does not stop at an
 * entry of an earlier term, which a later leader could still replace even if a majority stores it
 * (Raft thesis 3.6.2).
 */
export function commitAnnouncedIndex(state: ConsensusState): void {
  const { log, announcedCommitIndex, unstable } = state;
  const index = asIndex(Math.min(announcedCommitIndex, unstable.durableIndex));
  if (index <= state.commitIndex) return;
  if (log.termAt(index) === log.termAt(announcedCommitIndex)) commitTo(state, index);
}

/**
 * Handles a heartbeat. A commit index beyond the local log means that this member has lost entries
 * that it once acknowledged.
 */
export function stepHeartbeat(state: ConsensusState, heartbeat: Heartbeat): void {
  const { self, term, outbox, log, installing } = state;
  const { from: to, round, commitIndex } = heartbeat;
  commitTo(state, commitIndex);
  if (commitIndex > log.lastIndex && installing === undefined) {
    rejectAppend(state, { from: to, prevIndex: commitIndex, prevTerm: term, round });
  }
  outbox.send({ type: 'heartbeatResponse', from: self, to, term, round });
}

/**
 * Treats the bytes of a slow message from the leader as a heartbeat, because the real ones wait
 * behind it. The response confirms no ReadIndex round, so only timers depend on it.
 */
export function stepLeaderReceiving(state: ConsensusState, to: MemberId): void {
  const { self: from, term, outbox } = state;
  state.electionTicks = 0;
  outbox.send({ type: 'heartbeatResponse', from, to, term, round: 0 });
}

/**
 * Handles a request to install a snapshot. If the log already contains the snapshot's entry,
 * nothing is fetched and that index is committed (build rule R19).
 */
export function stepInstallSnapshot(state: ConsensusState, message: InstallSnapshot): void {
  if (state.installing !== undefined) return;
  const { from, snapshot } = message;
  const isInLog = state.log.termAt(snapshot.index) === snapshot.term;
  if (isInLog) commitTo(state, snapshot.index);
  if (snapshot.index <= state.commitIndex) {
    acceptAppend(state, { to: from, index: state.commitIndex, round: 0 });
    return;
  }
  assertConfigurationReadable(snapshot.configuration);
  state.installing = { from, snapshot };
  state.outbox.install(state.installing);
}

/**
 * Notifies the leader that a snapshot was fetched and loaded, so that replication can continue
 * after it.
 */
export function reportInstalled(state: ConsensusState): void {
  if (state.leader === undefined || state.leader === state.self) return;
  acceptAppend(state, { to: state.leader, index: state.commitIndex, round: 0 });
}

export function stepReadResponse(state: ConsensusState, response: ReadResponse): void {
  state.outbox.confirmReads(state.forwarded.takeResolved(response.id), response);
}

/**
 * Adds the follower's pending ReadIndex requests to the outgoing messages for the leader. Called
 * before each `Ready` (batch of work for the driver) is built.
 */
export function prepareFollower(state: ConsensusState): void {
  const { leader, self: from, term, outbox } = state;
  if (leader === undefined || leader === from) return;
  for (let id = state.forwarded.nextRequestId(); id !== undefined;) {
    outbox.send({ type: 'readRequest', from, to: leader, term, id });
    id = state.forwarded.nextRequestId();
  }
}
