/** View model of a service's traffic split and of the rollout that controls it. */
import type { CallSummary, Rollout } from './rollout.js';
import type { Split } from './split.js';

export interface SplitSideView {
  /** The values of the split's tag on this side, such as "version=7". At most five. */
  readonly versions: readonly string[];
  readonly instances: number;
  readonly up: number;
  /** The calls since the weight last changed. Undefined if the viewer may not see them. */
  readonly calls: CallSummary | undefined;
  /** A warning against moving traffic to this side, if it has only suspects. */
  readonly suspectRisk: string | undefined;
}

export interface RolloutView {
  readonly stored: Rollout;
  /** The status, in the words of `rollcall rollout status`. */
  readonly text: string;
}

export interface SplitView {
  readonly split: Split;
  readonly old: SplitSideView;
  readonly new: SplitSideView;
  /** Where the traffic goes while a side that should receive some has no instance UP. */
  readonly notice: string | undefined;
  /** Undefined if the split was set manually. */
  readonly rollout: RolloutView | undefined;
}
