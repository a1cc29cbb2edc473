/**
 * Lists the white-box checks that run after each simulation step, and provides the ground truth for
 * the cluster's history.
 */
import type { SimCluster, StepCheckFactory, TruthTap } from '../parts.js';
import type { SimMember } from '../sim-member.js';
import type { GroundTruth } from './history.js';
import { Inside } from './inside/inside.js';
import { Manners } from './inside/manners.js';

const insides = new WeakMap<readonly SimMember[], Inside>();

/**
 * Returns the cluster's white-box checker, creating it on first use so that all callers share one.
 */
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

/** The lifetime of one cluster, from its bootstrap until it is replaced or the run ends. */
export interface Era {
  readonly history: string;
  readonly truth: GroundTruth;
  /** When the cluster was replaced, or undefined if it is still running. */
  readonly endedMs: number | undefined;
}

/**
 * Returns the eras of all clusters that have run at these addresses, with the current cluster last.
 */
export function erasOf(cluster: SimCluster): readonly Era[] {
  const { former, history } = cluster;
  const last = { history, truth: insideOf(cluster).tell(), endedMs: undefined };
  if (former === undefined) return [last];
  return [{ ...former, truth: insides.get(former.members)!.tell() }, last];
}
