/**
 * Process faults: kills members, cuts their power, pauses them, restarts them gracefully, or stalls
 * their disks.
 */
import type { Nemesis, SimCluster } from '../parts.js';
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
  const livesMs = random.pick([30, 300, 1_500]);
  return {
    start: () => {
      let stopped = false;
      const live = () => {
        sim.start();
        if (!stopped) world.schedule(random.below(livesMs), die);
      };
      const die = () => {
        if (stopped) return;
        world.count('crash in a loop');
        sim.stop(random.pick(['kill', 'power']));
        world.schedule(random.below(300), live);
      };
      world.schedule(random.below(2_000), die);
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

function crash({ world, members }: SimCluster, random: SeededRandom): void {
  const one = random.pick(members);
  if (one.isUp) crashOne(world, one, random);
}

/** Crashes all members at once, as in a data center power outage. */
function crashAll({ world, members }: SimCluster, random: SeededRandom): void {
  world.count('all crashed at once');
  for (const one of members) if (one.isUp) crashOne(world, one, random);
}

function crashOne(world: World, one: SimMember, random: SeededRandom): void {
  const how = random.pick(['kill', 'power'] as const);
  world.count(how === 'kill' ? 'member killed' : 'power cut');
  one.stop(how);
  const lastsMs = random.below(random.pick([500, 1_500, 4_000]));
  world.schedule(lastsMs, () => one.start());
}

/**
 * Pauses one member, or all at once as when their host stalls. Suspending a machine also stops its
 * clock.
 */
function pauseSome({ world, members }: SimCluster, random: SeededRandom): void {
  const forMs = random.below(3_000);
  const isAll = random.below(4) === 0;
  const what = random.pick(['process', 'machine'] as const);
  world.count(`${isAll ? 'every' : 'one'} ${what} stopped`);
  for (const one of isAll ? members : [random.pick(members)]) one.pause(forMs, what);
}

/** Restarts a member gracefully. It first tries to transfer leadership, which may fail. */
function restart({ world, members }: SimCluster, random: SeededRandom): void {
  const sim = random.pick(members);
  const { member } = sim;
  if (member === undefined) return;
  world.count('restart in good order');
  void member.leave(500);
  world.schedule(600 + random.below(1_000), () => {
    if (sim.member !== member) return;
    sim.stop('kill');
    world.schedule(random.below(500), () => sim.start());
  });
}
