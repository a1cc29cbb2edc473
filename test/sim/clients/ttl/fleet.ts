/**
 * Fleet of simulated servers with TTL registrations: each sends periodic heartbeats to a random
 * member and keeps no stream open. Their sessions are recorded like all others, so the same
 * guarantees are checked.
 */
import type { Fleet, SimCluster } from '../../interfaces.js';
import type { SimMember } from '../../sim-member.js';
import type { SeededRandom } from '../../world.js';
import { clientNetOf } from '../net/client-net.js';
import { CallStatsReporters } from './call-stats-reporters.js';
import { Pollers } from './polls.js';
import { SERVICE, TtlServer } from './server.js';

/** Duration of the outage. It exceeds the longest TTL. */
const OUTAGE_MS = 4_000;

/**
 * In every second run all servers are cut off together, and then come back. They share an address,
 * so one that registers again ends the suspects of the others (M1).
 */
function drawOutage({ world }: SimCluster, random: SeededRandom): () => boolean {
  if (random.below(2) === 0) return () => false;
  // Fault injection ends during the outage. Each new leader restarts all expiry timers, so no
  // session would expire under faults.
  const afterMs = 4_000 + random.below(1_500);
  let fromMs: number | undefined;
  return () => {
    const nowMs = world.nowMs();
    fromMs ??= nowMs + afterMs;
    return nowMs >= fromMs && nowMs < fromMs + OUTAGE_MS;
  };
}

export function createTtlFleet(cluster: SimCluster, fleetRandom: SeededRandom): Fleet {
  const isCutOff = drawOutage(cluster, fleetRandom);
  clientNetOf(cluster);
  const polls = new Pollers(cluster);
  const callers = new CallStatsReporters(cluster);
  const attachToMember = (member: SimMember): void =>
    member.onServing((boot) => {
      polls.begin(member.name, boot);
      callers.begin(member.name, boot);
    });
  const attachToAllMembers = (): void => cluster.members.forEach(attachToMember);
  attachToAllMembers();
  cluster.onReplaced(attachToAllMembers);
  cluster.onAdded(attachToMember);
  return {
    name: 'kept',
    paths: ['/services', `/services/${SERVICE}`],
    checks: [{ step: () => {}, final: () => polls.checkResults() }],
    create: (name, random) => {
      polls.isEnabled = true;
      callers.isEnabled = true;
      const ttlMs = random.pick([2_000, 3_000]);
      const options = { service: SERVICE, address: '10.0.0.9', ttlMs, isSteady: false, isCutOff };
      return new TtlServer(cluster, name, random, options);
    },
  };
}
