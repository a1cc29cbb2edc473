/** Every check that looks inside a simulated cluster at each step, and where the truth of its history comes from. */
import type { SimCluster, StepCheckFactory, TruthTap } from '../parts.js';
import type { SimMember } from '../sim-member.js';
import type { GroundTruth } from './history.js';
import { Inside } from './inside/inside.js';
import { Manners } from './inside/manners.js';

const insides = new WeakMap<readonly SimMember[], Inside>();

/** One look into the members of each cluster, whoever asks first. */
function insideOf(cluster: SimCluster): Inside {
  const inside = insides.get(cluster.members) ?? new Inside(cluster);
  insides.set(cluster.members, inside);
  return inside;
}

export const STEP_CHECKS: readonly StepCheckFactory[] = [
  insideOf,
  (cluster) => new Manners(cluster),
];

export const TRUTH_TAP: TruthTap = (cluster) => () => insideOf(cluster).tell();

/** From its founding to its end, or that of the run. */
export interface Era {
  readonly history: string;
  readonly truth: GroundTruth;
  /** undefined: it still stands. */
  readonly endedMs: number | undefined;
}

/** Of all clusters that have stood here, the one that stands last. */
export function erasOf(cluster: SimCluster): readonly Era[] {
  const { former, history } = cluster;
  const last = { history, truth: insideOf(cluster).tell(), endedMs: undefined };
  if (former === undefined) return [last];
  return [{ ...former, truth: insides.get(former.members)!.tell() }, last];
}
