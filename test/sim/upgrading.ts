/** Simulates an operator's request to upgrade the cluster version, in virtual time. */
import { MAX_SUPPORTED_VERSION } from '../../src/common/model/cluster-version.js';
import type { MembershipResponse } from '../../src/common/model/membership.js';
import type { SimulatedCluster } from './cluster.js';
import type { DamagedCluster } from './damage.js';

export const AUDIT_INFO = { actor: 'ann', reason: 'all is well' };
const RETRY_MS = 200;

/**
 * Sends an upgrade request to a follower, which forwards it to the leader, and returns the
 * response.
 */
export async function requestUpgrade(
  cluster: DamagedCluster,
  { isAuto = false, isDryRun = false } = {},
): Promise<MembershipResponse> {
  const responses: MembershipResponse[] = [];
  const follower = cluster.members.find((sim) => sim !== cluster.leader)!;
  const request = { action: 'upgrade', isAuto, isDryRun, by: AUDIT_INFO } as const;
  follower.changeMembers(request, (response) => responses.push(response));
  await cluster.until('the leader has responded', () => responses.length > 0);
  return responses[0]!;
}

/** Requests the upgrade at a random time within `withinMs`, and again until a member has it. */
export function upgradeDuring(cluster: SimulatedCluster, withinMs: number): void {
  const { world } = cluster;
  const random = world.stream('upgrade');
  const request = { action: 'upgrade', isAuto: false, isDryRun: false, by: AUDIT_INFO } as const;
  const attempt = (): void => {
    const running = cluster.activeMembers.filter(({ isServing }) => isServing);
    if (running.some(({ member }) => member?.core.tree.version === MAX_SUPPORTED_VERSION))
      return world.count('upgrade');
    if (running.length > 0) random.pick(running).changeMembers(request, () => {});
    world.schedule(RETRY_MS, attempt);
  };
  world.schedule(random.below(withinMs), attempt);
}
