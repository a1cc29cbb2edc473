/** Simulates an operator's request to upgrade the cluster version, in virtual time. */
import type { MembershipResponse } from '../../src/model/membership.js';
import type { DamagedCluster } from './damage.js';

export const BY = { actor: 'ann', reason: 'all is well' };

/**
 * Sends an upgrade request to a follower, which forwards it to the leader, and returns the
 * response.
 */
export async function askUpgrade(
  cluster: DamagedCluster,
  { isAuto = false, isDryRun = false } = {},
): Promise<MembershipResponse> {
  const said: MembershipResponse[] = [];
  const follower = cluster.members.find((sim) => sim !== cluster.leader)!;
  const request = { action: 'upgrade', isAuto, isDryRun, by: BY } as const;
  follower.changeMembers(request, (answer) => said.push(answer));
  await cluster.until('the leader has answered', () => said.length > 0);
  return said[0]!;
}
