/**
 * The history of a test run as clients observed it. Simulated and real-process runs use the same
 * format, so that the same checkers verify both. A history is plain data: the recorder interprets
 * nothing and omits nothing. All times are milliseconds on one clock that neither drifts nor jumps.
 * `clientOrder` numbers are per client, in the order in which its application received things.
 */

import type { CommandBody } from '../../../src/common/model/command.js';
import type { Outcome } from '../../../src/common/model/command-outcome.js';
import type { ErrorCode, FailureOutcome } from '../../../src/common/model/errors.js';
import type { EventBatch } from '../../../src/common/model/event.js';
import type { TreeNode } from '../../../src/common/model/node.js';
import type { Query, QueryResult } from '../../../src/server/member/read-query-types.js';

export interface History {
  readonly operations: readonly OperationRecord[];
  readonly watches: readonly WatchRecord[];
  readonly sessions: readonly SessionRecord[];
  readonly grants: readonly GrantRecord[];
  /**
   * When each client's process died. Clients whose session records contain that time may be
   * omitted.
   */
  readonly deaths?: ReadonlyMap<string, number>;
  readonly truth: GroundTruth;
  /**
   * When recording ended. Operations that were open for less than their timeout at that point are
   * not judged.
   */
  readonly endMs: number;
  /**
   * When all faults had healed. If undefined, faults continued to the end, and recovery is not
   * required.
   */
  readonly healedMs: number | undefined;
  /**
   * The longest time that the recording process was too busy to observe anything. Unset means
   * never.
   */
  readonly busyMs?: number;
}

/** What actually happened, taken from the log or from watches that together missed no event. */
export interface GroundTruth {
  /**
   * The start of the revision range (from, to]. `batches` holds every change in that range in
   * order; a revision without changes has no batch.
   */
  readonly from: number;
  readonly to: number;
  readonly batches: readonly EventBatch[];
  /** The nodes as of revision `from`. Empty if the range starts at the beginning. */
  readonly base: readonly TreeNode[];
  /** The nodes as of revision `to`, read from a member at the end of the run. */
  readonly final: readonly TreeNode[];
  /**
   * Every entry in (from, to] as it was applied. Undefined for real processes, where only events
   * are observable.
   */
  readonly entries: readonly AppliedEntry[] | undefined;
}

/** One log entry and the outcome of applying it. */
export interface AppliedEntry {
  readonly revision: number;
  readonly term: number;
  /** The session id, or 0 for none. */
  readonly session: number;
  readonly epoch: number;
  readonly seq: number;
  readonly body: CommandBody;
  readonly outcome: Outcome;
  /** When a member first applied it. */
  readonly appliedMs: number;
  /** The entry's timestamp, from the leader's possibly skewed wall clock. */
  readonly time: number;
}

export type RecordedRequest =
  | { readonly type: 'change'; readonly body: CommandBody }
  | {
      readonly type: 'read';
      readonly query: Query;
      readonly consistency: 'linearizable' | 'session';
    };

export type RecordedResult =
  /** A write was applied. A rejection by the state machine is an outcome too. */
  | {
      readonly type: 'outcome';
      readonly outcome: Outcome;
      /** The revision of the write, or 0 if the caller does not receive it. */
      readonly revision: number;
    }
  /**
   * A read returned. If the caller receives no revision, as with SDK reads, the read is checked by
   * its content.
   */
  | {
      readonly type: 'queryResult';
      readonly result: QueryResult;
      readonly revision: number | undefined;
    }
  | {
      readonly type: 'failure';
      readonly code: ErrorCode;
      /** `not-applied` guarantees that the write had no effect. `unknown` guarantees nothing. */
      readonly outcome: FailureOutcome;
    };

/** One call by one client, from its start to the result that the application received. */
export interface OperationRecord {
  /** An id that is unique in the history, assigned in start order. */
  readonly id: number;
  readonly client: string;
  /**
   * The cluster epoch of the operation's revisions, as reported by members. If unset, it may have
   * reached any cluster at those addresses.
   */
  readonly history?: string | undefined;
  /** The session id, or 0 for a sessionless operation. */
  readonly session: number;
  /** The session sequence number, or 0 if there is none or the SDK does not expose it. */
  readonly seq: number;
  readonly request: RecordedRequest;
  readonly startMs: number;
  /** The caller's timeout for the operation. */
  readonly timeoutMs: number;
  /** When the operation completed. Undefined if it was still pending when recording ended. */
  readonly endMs: number | undefined;
  readonly result: RecordedResult | undefined;
  /**
   * The position of the result among everything that the client's application received. 0 while the
   * operation is pending.
   */
  readonly clientOrder: number;
}

/** One watch of one client, across all its reconnections. */
export interface WatchRecord {
  readonly client: string;
  readonly history?: string | undefined;
  /** The session id, or 0 for a sessionless watch. */
  readonly session: number;
  readonly path: string;
  readonly scope: 'node' | 'children' | 'subtree';
  /** Where the watch starts. A number requests all events after that revision. */
  readonly start: 'now' | 'snapshot' | number;
  readonly startMs: number;
  readonly items: readonly WatchItem[];
  /**
   * How the watch ended, or undefined if it never did. Unless its client closed it, this must be an
   * error code.
   */
  readonly end: 'closed' | ErrorCode | undefined;
  /** False if the application may have received less than was sent, because its client died. */
  readonly isComplete: boolean;
}

interface WatchItemBase {
  readonly clientOrder: number;
  readonly atMs: number;
}

export type WatchItem =
  | (WatchItemBase & { readonly type: 'events'; readonly batch: EventBatch })
  | (WatchItemBase & {
      readonly type: 'snapshot';
      readonly revision: number;
      readonly nodes: readonly TreeNode[];
      /** True for a resync snapshot, which replaces missed events. */
      readonly resync: boolean;
    })
  /** All events up to `revision` have been delivered. */
  | (WatchItemBase & { readonly type: 'bookmark'; readonly revision: number })
  | (WatchItemBase & { readonly type: 'stale' })
  /**
   * The watch resumed on a new connection and requested all events after `revision`, or a snapshot
   * if that is 0.
   */
  | (WatchItemBase & { readonly type: 'resumed'; readonly revision: number });

/** One session as its client observed it. */
export interface SessionRecord {
  readonly client: string;
  readonly history?: string | undefined;
  readonly session: number;
  readonly timeoutMs: number;
  /** The grace period after a disconnect, or 0 for none. */
  readonly graceMs: number;
  readonly openedMs: number;
  /**
   * The acknowledged heartbeats in order, with the times at which each was sent and acknowledged.
   */
  readonly touches: readonly { readonly sentMs: number; readonly ackedMs: number }[];
  /**
   * When the client closed a connection that was, or may have been, attached. The attach epoch is 0
   * if unknown.
   */
  readonly closes: readonly { readonly atMs: number; readonly epoch: number }[];
  readonly states: readonly {
    readonly state: 'CONNECTED' | 'SUSPENDED' | 'OVERDUE' | 'LOST';
    readonly atMs: number;
  }[];
  /** When the client asked to close the session. */
  readonly closeRequestedMs: number | undefined;
  /** When the client was notified that the session had ended, and the cause. */
  readonly endNotice: { readonly atMs: number; readonly cause: string } | undefined;
  /** When the client's process exited, was stopped permanently, or abandoned the session. */
  readonly diedMs: number | undefined;
  /**
   * The periods in which the client's process was paused and could not be notified. Unset means
   * never.
   */
  readonly pauses?: readonly { readonly fromMs: number; readonly toMs: number }[];
}

/** One period in which a client held an exclusive resource, as its application observed it. */
export interface GrantRecord {
  readonly client: string;
  readonly history?: string | undefined;
  /** The path of the lock or election that was held. */
  readonly resource: string;
  /** The fencing token, whose parts are compared lexicographically. */
  readonly token: readonly number[];
  readonly grantedMs: number;
  /** When the holder asked to release the resource. */
  readonly releasedMs: number | undefined;
  /** When the holder was notified that it may have lost the resource. */
  readonly lostMs: number | undefined;
  /**
   * The holder's uses of its token at a fenced register, which rejects tokens older than one that
   * it has seen.
   */
  readonly uses: readonly { readonly atMs: number; readonly accepted: boolean }[];
}

/** A violation of a guarantee or invariant. */
export interface Violation {
  /**
   * The violated guarantee, as named in docs/internals/guarantees.md, or the invariant, such as
   * "I16 gapless".
   */
  readonly rule: string;
  readonly text: string;
}

/**
 * A pure function that checks a history. A history that it cannot evaluate must yield a violation,
 * never an empty result.
 */
export type Checker = (history: History) => readonly Violation[];
