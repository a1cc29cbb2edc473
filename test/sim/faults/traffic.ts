/**
 * Faults on established peer links: frames stall in transit (clogging), and old frames are
 * replayed.
 */
import type { Nemesis, SimCluster } from '../interfaces.js';
import type { SimMember } from '../sim-member.js';
import type { SeededRandom } from '../world.js';

type Pair = readonly [from: SimMember, to: SimMember];

/** Creates a nemesis that clogs one random link at a time. */
export function createClogs(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  if (cluster.members.length < 2 || random.below(2) === 0) return undefined;
  const everyMs = 300 + random.below(2_000);
  const clog = () => {
    const [from, to] = random.pick(memberPairs(cluster));
    cluster.world.count('link clogged');
    cluster.network.clog(from.id, to.id);
    const durationMs = random.below(random.pick([500, 1_500, 4_000]));
    cluster.world.schedule(durationMs, () => cluster.network.unclog(from.id, to.id));
  };
  return { start: () => cluster.world.every(everyMs, clog) };
}

/**
 * Creates a swizzle nemesis, which clogs links one after another and releases them in a different
 * order.
 */
export function createSwizzle(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  if (cluster.members.length < 2 || random.below(3) > 0) return undefined;
  const everyMs = 2_000 + random.below(2_000);
  let isStopped = false;
  const swizzle = () => {
    const links = memberPairs(cluster).filter(() => random.below(2) === 0);
    const clogMs = random.below(1_000);
    cluster.world.count('swizzled');
    for (const [from, to] of links) {
      const { network, world } = cluster;
      world.schedule(random.below(clogMs + 1), () => {
        if (!isStopped) network.clog(from.id, to.id);
      });
      const releaseMs = clogMs + random.below(1_000);
      world.schedule(releaseMs, () => network.unclog(from.id, to.id));
    }
  };
  return {
    start: () => {
      const stop = cluster.world.every(everyMs, swizzle);
      return () => {
        isStopped = true;
        stop();
      };
    },
  };
}

/**
 * Creates a nemesis that replays old frames, singly or in bursts, to whichever process now runs at
 * the destination.
 */
export function createReplays(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  if (cluster.members.length < 2 || random.below(3) === 0) return undefined;
  const everyMs = 50 + random.below(1_000);
  const maxFrames = random.pick([1, 10, 100]);
  const replay = () => {
    const frames = cluster.traffic.slice(random.below(100), 1 + random.below(maxFrames));
    cluster.world.count('old frame replayed', frames.length);
    for (const { from, to, bytes } of frames) cluster.network.replay(from, to, bytes);
  };
  return { start: () => cluster.world.every(everyMs, replay) };
}

function memberPairs({ members }: SimCluster): readonly Pair[] {
  return members.flatMap((a) => members.flatMap((b): Pair[] => (a === b ? [] : [[a, b]])));
}
