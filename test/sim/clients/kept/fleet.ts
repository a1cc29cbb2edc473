/**
 * Fleet of simulated servers with TTL registrations: each sends periodic heartbeats to a random
 * member and keeps no stream open. Their sessions are recorded like all others, so the same
 * guarantees are checked.
 */
import type { Fleet, SimCluster } from '../../parts.js';
import type { SimMember } from '../../sim-member.js';
import type { SeededRandom } from '../../world.js';
import { clientNetOf } from '../net/client-net.js';
import { Callers } from './callers.js';
import { Polls } from './polls.js';
import { KeptServer, SERVICE } from './server.js';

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

export function createKeptFleet(cluster: SimCluster, chance: SeededRandom): Fleet {
  const isCutOff = drawOutage(cluster, chance);
  clientNetOf(cluster);
  const polls = new Polls(cluster);
  const callers = new Callers(cluster);
  const visit = (member: SimMember): void =>
    member.onDoors((life) => {
      polls.begin(member.name, life);
      callers.begin(member.name, life);
    });
  const visitAll = (): void => cluster.members.forEach(visit);
  visitAll();
  cluster.onReplaced(visitAll);
  cluster.onAdded(visit);
  return {
    name: 'kept',
    paths: ['/services', `/services/${SERVICE}`],
    checks: [{ step: () => {}, final: () => polls.judge() }],
    create: (name, random) => {
      polls.isOn = true;
      callers.isOn = true;
      const ttlMs = random.pick([2_000, 3_000]);
      const terms = { service: SERVICE, address: '10.0.0.9', ttlMs, isSteady: false, isCutOff };
      return new KeptServer(cluster, name, random, terms);
    },
  };
}
