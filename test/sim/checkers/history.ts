/**
 * What was seen from outside, in virtual time or of real processes, in one form, so that the same checkers judge
 * both. A history is plain data: whoever records it believes nothing and leaves nothing out. All times are
 * milliseconds of one clock that neither drifts nor jumps; all places are counted per client, in the order in
 * which its application was shown things.
 */

import type { CommandBody } from '../../../src/model/command.js';
import type { ErrorCode, FailureOutcome } from '../../../src/model/errors.js';
import type { EventBatch } from '../../../src/model/event.js';
import type { TreeNode } from '../../../src/model/node.js';
import type { Outcome } from '../../../src/model/outcome.js';
import type { Answer, Query } from '../../../src/server/query.js';

export interface History {
  readonly operations: readonly OperationRecord[];
  readonly watches: readonly WatchRecord[];
  readonly sessions: readonly SessionRecord[];
  readonly grants: readonly GrantRecord[];
  /** Clients whose process ended, and when; those of whose sessions that is told as well may be left out. */
  readonly deaths?: ReadonlyMap<string, number>;
  readonly truth: Truth;
  /** When recording ended: nothing is said about what was open less long than its deadline. */
  readonly endMs: number;
  /** All faults were over then; undefined: they went on to the end, and nothing need have come right. */
  readonly healedMs: number | undefined;
  /** How long the process that recorded was too busy to notice anything, at worst; unset: never. */
  readonly busyMs?: number;
}

/** What really happened, from the log or from watches that together missed nothing. */
export interface Truth {
  /** Every change at the revisions in (from, to], in order; a revision without changes has no batch. */
  readonly from: number;
  readonly to: number;
  readonly batches: readonly EventBatch[];
  /** Nodes as of `from`; empty when that is the beginning. */
  readonly base: readonly TreeNode[];
  /** Nodes as of `to`, read from a member at the end. */
  readonly final: readonly TreeNode[];
  /** Every entry in (from, to] as it was applied; undefined where only events can be seen (real processes). */
  readonly entries: readonly AppliedEntry[] | undefined;
}

/** One entry of the log and what applying it answered. */
export interface AppliedEntry {
  readonly revision: number;
  readonly term: number;
  /** 0: none. */
  readonly session: number;
  readonly epoch: number;
  readonly seq: number;
  readonly body: CommandBody;
  readonly outcome: Outcome;
  /** When a member first applied it. */
  readonly appliedMs: number;
  /** The leader's time on it, by whatever its wall clock said. */
  readonly time: number;
}

export type Asked =
  | { readonly type: 'change'; readonly body: CommandBody }
  | {
      readonly type: 'read';
      readonly query: Query;
      readonly consistency: 'linearizable' | 'session';
    };

export type Seen =
  /** A change was applied; refusals are outcomes too. */
  | {
      readonly type: 'outcome';
      readonly outcome: Outcome;
      /** 0: the caller is not told. */
      readonly revision: number;
    }
  /** `revision` undefined: the caller is not told (a read through the SDK); then it is judged by content. */
  | { readonly type: 'answer'; readonly answer: Answer; readonly revision: number | undefined }
  | {
      readonly type: 'failure';
      readonly code: ErrorCode;
      /** `not-applied` is a promise; `unknown` is none. */
      readonly outcome: FailureOutcome;
    };

/** One call of one client, from its beginning to the answer that its application got. */
export interface OperationRecord {
  /** Unique in the history, in order of beginning. */
  readonly id: number;
  readonly client: string;
  /** Whose revisions it names, as members say it; unset: it may have reached any cluster that stood there. */
  readonly history?: string | undefined;
  /** 0: outside of any session. */
  readonly session: number;
  /** 0: not known (the SDK keeps it to itself) or none. */
  readonly seq: number;
  readonly asked: Asked;
  readonly startMs: number;
  /** How long its caller wanted to wait. */
  readonly timeoutMs: number;
  /** undefined: no answer by the end of the history. */
  readonly endMs: number | undefined;
  readonly seen: Seen | undefined;
  /** When its client's application was shown the answer, among the other things it was shown; 0 while open. */
  readonly place: number;
}

/** One watch of one client over all its connections. */
export interface WatchRecord {
  readonly client: string;
  readonly history?: string | undefined;
  /** 0: outside of any session. */
  readonly session: number;
  readonly path: string;
  readonly scope: 'node' | 'children' | 'subtree';
  /** A revision: everything after it was asked for. */
  readonly start: 'now' | 'snapshot' | number;
  readonly startMs: number;
  readonly items: readonly WatchItem[];
  /** How it ended; undefined: it never did. Anything but `closed` by its client must have a code that says why. */
  readonly end: 'closed' | ErrorCode | undefined;
  /** False where the reader may have been shown less than was sent (a client that died). */
  readonly isComplete: boolean;
}

interface Item {
  readonly place: number;
  readonly atMs: number;
}

export type WatchItem =
  | (Item & { readonly type: 'events'; readonly batch: EventBatch })
  | (Item & {
      readonly type: 'snapshot';
      readonly revision: number;
      readonly nodes: readonly TreeNode[];
      /** It replaces what was missed. */
      readonly resync: boolean;
    })
  /** Everything up to `revision` has been shown. */
  | (Item & { readonly type: 'bookmark'; readonly revision: number })
  | (Item & { readonly type: 'stale' })
  /** A new connection: it asked for everything after `revision` (0: a snapshot). */
  | (Item & { readonly type: 'resumed'; readonly revision: number });

/** One session as its client knows it. */
export interface SessionRecord {
  readonly client: string;
  readonly history?: string | undefined;
  readonly session: number;
  readonly timeoutMs: number;
  /** 0: none. */
  readonly graceMs: number;
  readonly openedMs: number;
  /** Signs of life that were acknowledged: when sent, when the acknowledgement was shown. In order. */
  readonly touches: readonly { readonly sentMs: number; readonly ackedMs: number }[];
  /** When its own side closed a connection that was, or may have been, attached; with its epoch, 0 if unknown. */
  readonly closes: readonly { readonly atMs: number; readonly epoch: number }[];
  readonly states: readonly {
    readonly state: 'CONNECTED' | 'SUSPENDED' | 'LOST';
    readonly atMs: number;
  }[];
  /** It asked for the session's end then. */
  readonly closeAskedMs: number | undefined;
  /** It was told that the session is over, and why. */
  readonly told: { readonly atMs: number; readonly cause: string } | undefined;
  /** Its process ended, was stopped for good, or stopped caring. */
  readonly diedMs: number | undefined;
  /** When its process stood still, and nobody there could be told anything; unset: never. */
  readonly standstills?: readonly { readonly fromMs: number; readonly toMs: number }[];
}

/** One time that a client held something exclusive, as its application knows it. */
export interface GrantRecord {
  readonly client: string;
  readonly history?: string | undefined;
  /** What was held: a lock's or an election's path. */
  readonly resource: string;
  /** The fencing token: parts compared one after the other. */
  readonly token: readonly number[];
  readonly grantedMs: number;
  /** Its holder asked to give it up. */
  readonly releasedMs: number | undefined;
  /** Its holder was told that it may be another's. */
  readonly lostMs: number | undefined;
  /** What it did with the token at a register that turns away tokens older than one it has seen. */
  readonly uses: readonly { readonly atMs: number; readonly accepted: boolean }[];
}

/** Something that must not have happened. */
export interface Violation {
  /** Which promise, as docs/internals/guarantees.md names it, or which invariant: "I16 gapless". */
  readonly rule: string;
  readonly text: string;
}

/** Pure: the same history, the same verdict. A history it cannot judge is a violation, never silence. */
export type Checker = (history: History) => readonly Violation[];
