/** A new version of a service that gets its users step by step. */
import type { CallCounts } from './calls.js';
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
  /** How the old version fared before. */
  readonly usual: CallCounts;
  /** Why it returned; otherwise empty. */
  readonly why: string;
}
