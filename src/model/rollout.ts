/** A new version of a service that gets its users step by step. */
import type { Split } from './split.js';

export type RolloutState = 'running' | 'paused' | 'done' | 'returned';

export interface Rollout {
  /** As it has set it. */
  readonly split: Split;
  readonly state: RolloutState;
  /** Per cent of the users; they rise. */
  readonly steps: readonly number[];
  /** How long it stays at each step at least. */
  readonly everyMs: number;
  /** When it came to where it is, milliseconds since 1970. */
  readonly since: number;
  /** The results of the old version before the current step. */
  readonly baseline: Baseline;
  readonly limits: RolloutLimits;
  /** Whether each step needs a successful `--verify` command. The command is never stored. */
  readonly requiresVerify: boolean;
  /** Why it returned; otherwise empty. */
  readonly reason: string;
}

/** How much worse than the old version the new one may be. */
export interface RolloutLimits {
  /** The median must reach both this multiple of the old one and `latencyIncreaseMs` above it. */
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
  readonly medianMs: number;
}

/** The reference for a step in which the old version receives few requests, or none. */
export interface Baseline {
  /** Applies to the identities that have no entry of their own. */
  readonly shared: CallSummary;
  readonly byIdentity: readonly (CallSummary & { readonly identityHash: number })[];
  /** How many identities are expected to report; 0 if unknown. */
  readonly identities: number;
}
