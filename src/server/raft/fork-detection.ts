/**
 * Detects a fork: a leader whose log contradicts this member's committed entries (build rule R26).
 * Raft rules that out unless a voter has lost synced writes.
 *
 * Invariant: a proof rests on facts that never change, such as two committed entries, so delayed,
 * duplicated and reordered messages cannot produce one.
 */
import { type Index, NO_INDEX, type Term } from '../../common/model/id-types.js';
import type { Append, Heartbeat, RaftMessage } from '../../common/model/raft-messages.js';
import { isWellFormed } from './follower.js';
import { lastIndexOfBatch } from './log.js';
import type { ConsensusState } from './state.js';

export interface Contradiction {
  readonly reason: string;
  /**
   * False if the sender may not have committed its entry. That proves no fork, because a snapshot
   * can contain entries that were committed in a term that this member has not seen yet.
   */
  readonly isFork: boolean;
}

/** Checks a message of the current term. One that has a contradiction must not be processed. */
export function findContradiction(
  state: ConsensusState,
  message: RaftMessage,
): Contradiction | undefined {
  const { type, from, term } = message;
  const { leader, self } = state;
  if (leader !== undefined && leader !== from && LEADER_MESSAGES.has(type)) {
    // A follower keeps its leader, so that two leaders cannot fence all of their followers.
    return { reason: `member ${from} is also the leader of term ${term}`, isFork: leader === self };
  }
  switch (message.type) {
    case 'append':
      return checkAppend(state, message);
    case 'commit':
      // The leader may announce an entry that is committed only once this member stores it.
      return checkEntry(state, message.index, message.indexTerm, false);
    case 'heartbeat':
      return checkEntry(state, message.termStartIndex, term, true) ?? checkExcess(state, message);
    case 'installSnapshot':
      return (
        checkEntry(state, message.termStartIndex, term, true) ??
        checkEntry(state, message.snapshot.index, message.snapshot.term, true)
      );
    case 'readResponse':
      // A read index is always an entry of the leader's own term.
      return checkEntry(state, message.index, term, false);
    default:
      return undefined;
  }
}

const LEADER_MESSAGES: ReadonlySet<RaftMessage['type']> = new Set([
  'append',
  'commit',
  'heartbeat',
  'installSnapshot',
]);

/** Only the leader creates the entries of its term, so it cannot lack one. */
function checkExcess(
  { log }: ConsensusState,
  { excessIndex, term }: Heartbeat,
): Contradiction | undefined {
  if (excessIndex === NO_INDEX || log.termAt(excessIndex) !== term) return undefined;
  const reason = `this member has entry ${excessIndex} of term ${term}, but the leader of that term has not`;
  return { reason, isFork: true };
}

/** Terms never decrease within a log, so it is enough to check both ends of each batch. */
function checkAppend(state: ConsensusState, append: Append): Contradiction | undefined {
  const { prevIndex, prevTerm, commitIndex } = append;
  let found = checkEntry(state, prevIndex, prevTerm, prevIndex <= commitIndex);
  for (const batch of append.runs) {
    const last = lastIndexOfBatch(batch);
    found ??= checkEntry(state, batch.first, batch.term, batch.first <= commitIndex);
    found ??= checkEntry(state, last, batch.term, last <= commitIndex);
  }
  return found !== undefined && isWellFormed(append) ? found : undefined;
}

/** Compares an entry of the leader with the nearest committed entry whose term is still known. */
function checkEntry(
  { log, commitIndex }: ConsensusState,
  index: Index,
  term: Term,
  isCommitted: boolean,
): Contradiction | undefined {
  if (index === NO_INDEX) return undefined;
  const localIndex = Math.max(log.trimmed.index, Math.min(index, commitIndex)) as Index;
  const localTerm = log.termAt(localIndex)!;
  if (term === localTerm || (term < localTerm ? index < localIndex : index > localIndex))
    return undefined;
  const reason = `the leader has entry ${index} of term ${term}, but this member committed entry ${localIndex} of term ${localTerm}`;
  return { reason, isFork: isCommitted };
}
