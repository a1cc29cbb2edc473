/**
 * Lists the white-box checks that run after each simulation step, and provides the ground truth for
 * the cluster's history.
 */
import type { SimCluster, StepCheckFactory, TruthTap } from '../interfaces.js';
import type { SimMember } from '../sim-member.js';
import type { GroundTruth } from './history.js';
import { LateWriteChecker } from './inside/late-writes.js';
import { ProtocolChecker } from './inside/protocol-checker.js';
import { WhiteBoxChecker } from './inside/white-box-checker.js';

const whiteBoxCheckers = new WeakMap<readonly SimMember[], WhiteBoxChecker>();

/**
 * Returns the cluster's white-box checker, creating it on first use so that all callers share one.
 */
function getWhiteBoxChecker(cluster: SimCluster): WhiteBoxChecker {
  const checker = whiteBoxCheckers.get(cluster.members) ?? new WhiteBoxChecker(cluster);
  whiteBoxCheckers.set(cluster.members, checker);
  return checker;
}

export const STEP_CHECKS: readonly StepCheckFactory[] = [
  getWhiteBoxChecker,
  (cluster) => new ProtocolChecker(cluster),
  (cluster) => new LateWriteChecker(cluster),
];

export const TRUTH_TAP: TruthTap = (cluster) => () => getWhiteBoxChecker(cluster).getGroundTruth();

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
export function listEras(cluster: SimCluster): readonly Era[] {
  const { former, history } = cluster;
  const last = { history, truth: getWhiteBoxChecker(cluster).getGroundTruth(), endedMs: undefined };
  if (former === undefined) return [last];
  return [{ ...former, truth: whiteBoxCheckers.get(former.members)!.getGroundTruth() }, last];
}
