/**
 * Raft log types shared by Raft, storage and transport. All three work on *log batches*:
 * consecutive entries of one term in one buffer, so that overhead is paid per batch instead of per
 * entry.
 */

import type { MembershipAuditAction } from './audit-records.js';
import type { Index, MemberId, Term } from './id-types.js';

/**
 * The kind of entries in a log batch. A `command` batch holds opaque entries for the state machine.
 * A `noop` batch holds one empty entry, and a `configuration` batch holds one entry written by
 * `encodeConfiguration`.
 */
export type LogBatchKind = 'command' | 'noop' | 'configuration';

/**
 * Consecutive entries. Entry i (0 ≤ i < count) has index `first + i` and the bytes
 * `bytes.subarray(offsets[i], offsets[i + 1])`.
 *
 * Invariant: count ≥ 1, offsets.length = count + 1, offsets[0] = 0 ≤ offsets[i] ≤ offsets[i + 1],
 * offsets[count] = bytes.length.
 */
export interface LogBatch {
  readonly kind: LogBatchKind;
  readonly term: Term;
  readonly first: Index;
  /**
   * The leader's timestamp in Unix milliseconds: the maximum of the previous batch's time and its
   * wall clock. Used only for ctime and mtime.
   */
  readonly time: number;
  readonly count: number;
  readonly offsets: Uint32Array;
  readonly bytes: Uint8Array;
}

/** A batch of entries to which the leader has not yet assigned log indexes. */
export interface EntryBatch {
  readonly count: number;
  readonly offsets: Uint32Array;
  readonly bytes: Uint8Array;
}

/**
 * Raft's persistent state. It must be durable before any message that depends on it is sent (thesis
 * figure 3.1).
 */
export interface HardState {
  readonly term: Term;
  readonly votedFor: MemberId | undefined;
  /** A commit index hint that speeds up startup. It never exceeds the true commit index. */
  readonly commitIndex: Index;
}

export interface ConfiguredMember {
  readonly id: MemberId;
  readonly name: string;
  /** The address at which other members reach this member, as HOST:PORT. */
  readonly peerAddress: string;
}

/** The audit record of a membership change. */
export interface MembershipChange {
  readonly action: MembershipAuditAction;
  /** The member's name, or the number of voters. */
  readonly subject: string;
  /** The actor: an operator, or "as member:NAME" if a member made the change automatically. */
  readonly actor: string;
  readonly reason: string;
}

/**
 * The Raft membership configuration. It is the only source of truth for membership (build rule
 * R27).
 */
export interface Configuration {
  readonly voters: readonly ConfiguredMember[];
  readonly learners: readonly ConfiguredMember[];
  /** The ids of permanently removed members, oldest first. Undefined if there are none. */
  readonly removed?: readonly MemberId[];
  /**
   * The names of members that an operator removed. No member can join under such a name until an
   * operator adds it again.
   */
  readonly barred?: readonly string[];
  /**
   * The target number of voters, which the leader converges to. If undefined, the leader keeps the
   * voter count odd.
   */
  readonly target?: number;
  /** The change that produced this configuration, for the audit log. */
  readonly change?: MembershipChange;
  /**
   * The raw bytes of a configuration written by a newer build, preserved unchanged. Its members are
   * unknown, and a member that encounters it stops.
   */
  readonly undecoded?: { readonly version: number; readonly bytes: Uint8Array };
}

/** Snapshot metadata. The state at `index` replaces the log up to and including `index`. */
export interface SnapshotMeta {
  readonly index: Index;
  readonly term: Term;
  readonly configuration: Configuration;
}

/**
 * One atomic, durable write to the on-disk log. It is applied in this order: truncation, log
 * batches, hard state.
 */
export interface LogWrite {
  /** Entries at and above this index are truncated first, to resolve a term conflict. */
  readonly truncateFrom?: Index;
  readonly runs: readonly LogBatch[];
  readonly hardState?: HardState;
}

/** A row of a checkpoint, as stored. Keys are not empty and sort by their bytes. */
export type CheckpointRow = readonly [key: Uint8Array, value: Uint8Array];

/**
 * Checkpoint metadata. It is written in one atomic batch with the checkpoint's rows (build rule
 * R21).
 */
export interface CheckpointMeta {
  readonly snapshot: SnapshotMeta;
  /**
   * The state machine's digest of all rows. The store saves and returns it, but never computes it.
   */
  readonly digest: string;
  /**
   * When the checkpoint was written, in Unix milliseconds by the writer's clock. For display only.
   */
  readonly time: number;
  /** The cluster version required to read this checkpoint. */
  readonly formatVersion: number;
}
