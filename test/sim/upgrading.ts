/** Simulates an operator's request to upgrade the cluster version, in virtual time. */
import type { MembershipResponse } from '../../src/common/model/membership.js';
import type { DamagedCluster } from './damage.js';

export const AUDIT_INFO = { actor: 'ann', reason: 'all is well' };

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
