/**
 * Types for progressive rollouts, which shift users to a new version of a service step by step. The
 * state `returned` means rolled back.
 */
import type { Split } from './split.js';

export type RolloutState = 'running' | 'paused' | 'done' | 'returned';

export interface Rollout {
  /** The traffic split that the rollout last set. */
  readonly split: Split;
  readonly state: RolloutState;
  /** The percentage of users on the new version at each step, in ascending order. */
  readonly steps: readonly number[];
  /** Minimum duration of each step, in milliseconds. */
  readonly everyMs: number;
  /** When the rollout entered its current step or state, in Unix milliseconds. */
  readonly since: number;
  /**
   * Call results of the old version from before the current rollout step, against which the new
   * version is compared.
   */
  readonly baseline: Baseline;
  readonly limits: RolloutLimits;
  /** Whether each step needs a successful `--verify` command. The command is never stored. */
  readonly requiresVerify: boolean;
  /** Why the rollout was rolled back. Empty otherwise. */
  readonly reason: string;
}

/** Rollback thresholds: how much worse than the old version the new version may perform. */
export interface RolloutLimits {
  /**
   * Latency threshold. The new version fails if its median latency reaches this multiple of the old
   * median and also exceeds it by `latencyIncreaseMs`.
   */
  readonly latencyRatio: number | 'off';
  readonly latencyIncreaseMs: number;
  /** The increase in the share of 4xx responses, in percentage points. */
  readonly clientErrorPoints: number | 'off';
}

/** The results of the requests to one version, without the histogram. */
export interface CallSummary {
  readonly requests: number;
  readonly failures: number;
  readonly clientErrors: number;
  /** Undefined if all requests are untimed. */
  readonly medianMs: number | undefined;
  /**
   * The number of requests that come from xDS load reports. They have no latency, and their client
   * errors are among the failures. Default: 0.
   */
  readonly untimed?: number;
}

/**
 * Earlier call results of the old version. The new version is compared with them during a rollout
 * step in which the old version receives few requests or none.
 */
export interface Baseline {
  /** The baseline call results for reporting clients that have no entry in `byIdentity`. */
  readonly shared: CallSummary;
  readonly byIdentity: readonly (CallSummary & { readonly identityHash: number })[];
  /** Number of client identities that are expected to report call results; 0 if unknown. */
  readonly identities: number;
}
