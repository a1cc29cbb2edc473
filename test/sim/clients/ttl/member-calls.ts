/** Runs API calls inside the process of a simulated member, as its protocol adapters do. */

import { isRollcallError } from '../../../../src/common/model/errors.js';
import { createFaultHandler } from '../../../../src/protocols/api/fault-isolation.js';
import { createProcessTime } from '../../clock.js';
import type { SimCluster } from '../../interfaces.js';
import type { Boot, SimMember } from '../../sim-member.js';
import type { SeededRandom } from '../../world.js';
import { THROWING_LOGGER } from '../net/listener.js';
import type { MemberCall } from './server.js';

/** Calls a random member from within its process. A call that fails or is lost is ignored. */
export type CallMember = (random: SeededRandom, call: MemberCall) => void;

/** Must be called before any member starts. */
export function createMemberCaller(cluster: SimCluster): CallMember {
  const { world } = cluster;
  const boots = new Map<SimMember, Boot>();
  const trackBoots = (sim: SimMember): void => sim.onServing((boot) => void boots.set(sim, boot));
  cluster.members.forEach(trackBoots);
  cluster.onReplaced(() => cluster.members.forEach(trackBoots));
  cluster.onAdded(trackBoots);
  const clock = { nowMs: () => world.nowMs(), wallMs: () => world.wallMs(), rate: 1 };
  return (random, call) => {
    const boot = boots.get(random.pick(cluster.members));
    boot?.process.run(() => {
      const deps = createProcessTime(boot.process, clock);
      call(
        { service: boot.member, deps, onFault: createFaultHandler(THROWING_LOGGER) },
        boot,
      ).catch((error) => {
        if (!isRollcallError(error)) throw error;
      });
    });
  };
}
