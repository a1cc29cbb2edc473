/** Who the members are to be: what operators and newcomers ask of the leader, and what it answers. */
import type { ErrorCode } from './errors.js';
import type { ConfiguredMember } from './raft-log.js';

/** What operators do to a member, by its name. */
export const MEMBER_ACTIONS = ['add', 'promote', 'remove', 'transfer-leader'] as const;
export type MemberAction = (typeof MEMBER_ACTIONS)[number];

/** For the audit. */
export interface Operator {
  readonly actor: string;
  readonly reason: string;
}

/** Odd, since one more survives no further loss; few, since the leader waits for half of them. */
export const VOTER_TARGETS: readonly number[] = [3, 5, 7];

export type MembershipRequest =
  /** Of a newcomer for itself, again and again until it is settled. */
  | { readonly action: 'join'; readonly member: ConfiguredMember; readonly by: Operator }
  | {
      readonly action: MemberAction;
      readonly name: string;
      /** Only say what would come of it. */
      readonly isDryRun: boolean;
      readonly by: Operator;
    }
  /** So many members are to vote from now on. */
  | {
      readonly action: 'voters';
      readonly count: number;
      readonly isDryRun: boolean;
      readonly by: Operator;
    }
  | UpgradeRequest;

/** The cluster version is to rise. */
export interface UpgradeRequest {
  readonly action: 'upgrade';
  /** Later ones need no word. */
  readonly isAuto: boolean;
  readonly isDryRun: boolean;
  readonly by: Operator;
}

export interface MembershipAnswer {
  /** Why not; undefined when it is done, or would be. */
  readonly code: ErrorCode | undefined;
  /** For people: what it does to the quorum, or what is in the way and what helps. */
  readonly text: string;
  /** Of one that joins: it votes, or stays a learner for good. */
  readonly isSettled: boolean;
  /** Of the change in the log; 0 when there was none. */
  readonly revision: number;
}

export function refusal(code: ErrorCode, text: string): MembershipAnswer {
  return { code, text, isSettled: false, revision: 0 };
}

export function done(text: string, revision = 0): MembershipAnswer {
  return { code: undefined, text, isSettled: false, revision };
}

/** How many voters must agree, and what that says about the losses that a cluster survives. */
export function quorumSize(voterCount: number): number {
  return Math.floor(voterCount / 2) + 1;
}

/** Of `voters` voters `alive` answer: what may fail now, in words. */
export function describeSurvival(voters: number, alive: number): string {
  const spare = alive - quorumSize(voters);
  if (spare < 0) return `no writes: ${alive} of ${voters} voters answer`;
  if (spare === 0) return 'one more loss stops writes';
  return spare === 1 ? 'survives the loss of one' : `survives the loss of ${spare}`;
}
