/**
 * Raft messages between members, as plain data. They may be lost, duplicated and reordered, and
 * each carries the sender's term. They are encoded by `codec/peer-messages.ts`.
 */
import type { Index, MemberId, Term } from './id-types.js';
import type { LogBatch, SnapshotMeta } from './raft-log.js';

interface RaftMessageHeader {
  readonly from: MemberId;
  readonly to: MemberId;
  /**
   * The sender's term. A pre-vote request instead carries the term that the sender would campaign
   * in, and a granted pre-vote echoes that term.
   */
  readonly term: Term;
}

export interface VoteRequest extends RaftMessageHeader {
  readonly type: 'voteRequest';
  /**
   * True for a pre-vote (thesis 9.6), which checks whether an election could succeed without
   * changing any state.
   */
  readonly pre: boolean;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /**
   * True for an election triggered by a leadership transfer (thesis 3.10). Leader stickiness does
   * not apply to it.
   */
  readonly transfer: boolean;
}

export interface VoteResponse extends RaftMessageHeader {
  readonly type: 'voteResponse';
  readonly pre: boolean;
  readonly granted: boolean;
}

export interface Append extends RaftMessageHeader {
  readonly type: 'append';
  readonly prevIndex: Index;
  readonly prevTerm: Term;
  readonly runs: readonly LogBatch[];
  readonly commitIndex: Index;
  /**
   * The latest ReadIndex round that the leader has started. A response confirms its leadership for
   * all rounds up to this one.
   */
  readonly round: number;
}

export interface AppendResponse extends RaftMessageHeader {
  readonly type: 'appendResponse';
  readonly accepted: boolean;
  /**
   * If accepted, the highest index known to match and be durable. If rejected, the `prevIndex` of
   * the rejected append.
   */
  readonly index: Index;
  /**
   * If rejected, the index that the leader should try next: the follower's last index, or the end
   * of the conflicting term.
   */
  readonly hintIndex: Index;
  /** The term of the follower's entry at `hintIndex`. */
  readonly hintTerm: Term;
  readonly round: number;
}

/**
 * Announces that all entries up to `index` are committed. A follower responds only if its entry
 * there is different or missing, and then with a rejected append response.
 */
export interface Commit extends RaftMessageHeader {
  readonly type: 'commit';
  readonly index: Index;
  readonly indexTerm: Term;
}

export interface Heartbeat extends RaftMessageHeader {
  readonly type: 'heartbeat';
  /** The leader's commit index, capped at the receiver's match index. */
  readonly commitIndex: Index;
  /**
   * The index of the leader's initial no-op, or 0 until that is committed. It reveals a fork even if
   * the two logs do not overlap.
   */
  readonly termStartIndex: Index;
  /**
   * An index that the receiver has acknowledged although the leader's log ended before it, or 0. It
   * reveals a fork in which both histories use the same term.
   */
  readonly excessIndex: Index;
  readonly round: number;
}

export interface HeartbeatResponse extends RaftMessageHeader {
  readonly type: 'heartbeatResponse';
  readonly round: number;
}

/** A follower's request for a read index. Each attempt uses a new `id` (build rule R8). */
export interface ReadRequest extends RaftMessageHeader {
  readonly type: 'readRequest';
  readonly id: number;
}

export interface ReadResponse extends RaftMessageHeader {
  readonly type: 'readResponse';
  readonly id: number;
  readonly index: Index;
  /** The leader's last index, for barrier reads. It is not known to be committed. */
  readonly lastIndex: Index;
}

/**
 * Tells a follower that it cannot catch up from the leader's log. The follower fetches a snapshot
 * out of band and then sends an `AppendResponse`.
 */
export interface InstallSnapshot extends RaftMessageHeader {
  readonly type: 'installSnapshot';
  readonly snapshot: SnapshotMeta;
  /** As in `Heartbeat`. */
  readonly termStartIndex: Index;
}

export interface TimeoutNow extends RaftMessageHeader {
  readonly type: 'timeoutNow';
}

export type RaftMessage =
  | VoteRequest
  | VoteResponse
  | Append
  | AppendResponse
  | Commit
  | Heartbeat
  | HeartbeatResponse
  | ReadRequest
  | ReadResponse
  | InstallSnapshot
  | TimeoutNow;
