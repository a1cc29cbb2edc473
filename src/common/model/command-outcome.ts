/**
 * The results of applying a command. Rejections are replicated just like successes: a retry with
 * the same (session, seq) gets the same outcome and revision on any member.
 */
import type { RejectionCode } from './errors.js';
import type { Revision, SessionId } from './id-types.js';
import type { NodeStat, Override } from './node.js';

export interface RejectedOutcome {
  readonly type: 'refused';
  readonly code: RejectionCode;
  /**
   * For a transaction, the index of the rejected operation, or −1 − index of the failed guard.
   * Otherwise 0.
   */
  readonly position: number;
  /** Context for the error message, such as the path or the current owner of an instance id. */
  readonly detail: string;
}

export interface CreatedOutcome {
  readonly type: 'created';
  /** The path of the created node, including any sequence suffix. */
  readonly path: string;
  readonly stat: NodeStat;
}

export interface SetDataOutcome {
  readonly type: 'set';
  readonly stat: NodeStat;
}

export interface DeletedOutcome {
  readonly type: 'deleted';
}

/** The result of a transaction's check operation that passed. */
export interface CheckedOutcome {
  readonly type: 'checked';
}

export type TransactResult = CreatedOutcome | SetDataOutcome | DeletedOutcome | CheckedOutcome;

export interface TransactionOutcome {
  readonly type: 'transacted';
  readonly results: readonly TransactResult[];
}

export interface SessionAttached {
  readonly type: 'attached';
  readonly session: SessionId;
  readonly epoch: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  /** The highest sequence number applied. The client resends all later requests. */
  readonly lastSeq: number;
}

export interface RegisteredOutcome {
  readonly type: 'registered';
  readonly path: string;
  readonly stat: NodeStat;
  /** True if the registration took over an existing catalog entry and kept its position. */
  readonly tookOver: boolean;
  /** The operator override in force for the instance, if any. */
  readonly override?: Override;
}

/**
 * The result of removing a subtree, a session's nodes or a path's value history at one revision.
 */
export interface RemovedOutcome {
  readonly type: 'removed';
  readonly nodes: number;
}

/** A successful outcome that carries no data. */
export interface DoneOutcome {
  readonly type: 'done';
}

export type Outcome =
  | RejectedOutcome
  | CreatedOutcome
  | SetDataOutcome
  | DeletedOutcome
  | CheckedOutcome
  | TransactionOutcome
  | SessionAttached
  | RegisteredOutcome
  | DoneOutcome
  | RemovedOutcome;

/** An outcome and the revision of the entry that first produced it. */
export interface ApplyResult {
  readonly outcome: Outcome;
  readonly revision: Revision;
  /** The outcome of the registration that was applied with the opening of a session. */
  readonly registered?: RegisteredOutcome;
}
