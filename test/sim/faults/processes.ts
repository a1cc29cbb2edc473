/**
 * Process faults: kills members, cuts their power, pauses them, restarts them gracefully, or stalls
 * their disks.
 */
import type { Nemesis, SimCluster } from '../interfaces.js';
import type { SimMember } from '../sim-member.js';
import type { SeededRandom, World } from '../world.js';

/**
 * Creates the crash nemesis. Each weight, from 0 to 2, scales the probability of that kind of fault
 * on every tick.
 */
export function createCrashes(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  const weights = { stop: random.below(3), pause: random.below(3), restart: random.below(3) };
  const everyMs = 150 + random.below(1_500);
  return {
    start: () =>
      cluster.world.every(everyMs, () => {
        if (random.below(3) < weights.stop) crash(cluster, random);
        if (random.below(3) < weights.pause) pauseSome(cluster, random);
        if (random.below(12) < weights.restart) restart(cluster, random);
        if (random.below(30) < weights.stop) crashAll(cluster, random);
      }),
  };
}

/**
 * Creates a crash loop: one member crashes repeatedly, sometimes before it has finished starting.
 */
export function createCrashLoop(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  if (random.below(4) > 0) return undefined;
  const { world } = cluster;
  const sim = random.pick(cluster.members);
  const uptimeMsMax = random.pick([30, 300, 1_500]);
  return {
    start: () => {
      let stopped = false;
      const startMember = () => {
        sim.start();
        if (!stopped) world.schedule(random.below(uptimeMsMax), crashMember);
      };
      const crashMember = () => {
        if (stopped) return;
        world.count('crash in a loop');
        sim.stop(random.pick(['kill', 'power']));
        world.schedule(random.below(300), startMember);
      };
      world.schedule(random.below(2_000), crashMember);
      return () => {
        stopped = true;
      };
    },
  };
}

/**
 * Stalls one disk at a time, for durations above and below what makes a leader give up leadership.
 */
export function createDiskStalls(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  if (random.below(3) > 0) return undefined;
  const { world, members } = cluster;
  return {
    start: () =>
      world.every(1_000 + random.below(2_000), () => {
        world.count('disk stalled');
        random.pick(members).stallDisk(random.below(random.pick([300, 2_000])));
      }),
  };
}

/** Makes the syncs of several or all members slow at once, as on shared storage. */
export function createSlowDisks(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  if (random.below(6) > 0) return undefined;
  const { world, members } = cluster;
  return {
    start: () =>
      world.every(1_000 + random.below(3_000), () => {
        const latencyMs = random.pick([0, 50, 260, 1_000]);
        const isAll = random.below(2) === 0;
        world.count(isAll ? 'every disk slow' : 'some disks slow');
        for (const sim of members)
          sim.syncLatencyMs = isAll || random.below(2) === 0 ? latencyMs : 0;
      }),
  };
}

function crash({ world, members }: SimCluster, random: SeededRandom): void {
  const sim = random.pick(members);
  if (sim.isUp) crashOne(world, sim, random);
}

/** Crashes all members at once, as in a data center power outage. */
function crashAll({ world, members }: SimCluster, random: SeededRandom): void {
  world.count('all crashed at once');
  for (const sim of members) if (sim.isUp) crashOne(world, sim, random);
}

function crashOne(world: World, sim: SimMember, random: SeededRandom): void {
  const crashKind = random.pick(['kill', 'power'] as const);
  world.count(crashKind === 'kill' ? 'member killed' : 'power cut');
  sim.stop(crashKind);
  const downtimeMs = random.below(random.pick([500, 1_500, 4_000]));
  world.schedule(downtimeMs, () => sim.start());
}

/**
 * Pauses one member, or all at once as when their host stalls. Suspending a machine also stops its
 * clock.
 */
function pauseSome({ world, members }: SimCluster, random: SeededRandom): void {
  const forMs = random.below(3_000);
  const isAll = random.below(4) === 0;
  const scope = random.pick(['process', 'machine'] as const);
  world.count(`${isAll ? 'every' : 'one'} ${scope} stopped`);
  for (const sim of isAll ? members : [random.pick(members)]) sim.pause(forMs, scope);
}

/** Restarts a member gracefully. It first tries to transfer leadership, which may fail. */
function restart({ world, members }: SimCluster, random: SeededRandom): void {
  const sim = random.pick(members);
  const { member } = sim;
  if (member === undefined) return;
  world.count('graceful restart');
  void member.leave(500);
  world.schedule(600 + random.below(1_000), () => {
    if (sim.member !== member) return;
    sim.stop('kill');
    world.schedule(random.below(500), () => sim.start());
  });
}
