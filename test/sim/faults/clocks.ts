/**
 * Clock faults. Clocks drift constantly, in waves or at random, within the bound that sessions
 * tolerate. Wall clocks jump to arbitrary times, which must affect nothing except the timestamps
 * that the leader puts on changes.
 */
import type { Nemesis, SimCluster } from '../interfaces.js';
import type { SimMember } from '../sim-member.js';
import type { SeededRandom } from '../world.js';

const HOUR_MS = 3_600_000;
const STEPS = 100;
const CHANGE_EVERY_MS = 200;

type Drift = (nowMs: number) => number;

/** Creates the clock drift nemesis. About half of the members keep an exact clock. */
export function createDrift(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  const { world } = cluster;
  const drifts = cluster.members.map((sim) => ({ sim, drift: drawDrift(random) }));
  const drifting = drifts.filter(({ drift }) => drift !== undefined);
  if (drifting.length === 0) return undefined;
  const apply = () => {
    for (const { sim, drift } of drifting) sim.clock.drift(drift!(world.nowMs()));
  };
  apply();
  world.count('clock drifts', drifting.length);
  // Drift is never healed, because the guarantees after healing must also hold with drifting
  // clocks.
  return {
    start: () => {
      world.every(CHANGE_EVERY_MS, apply);
      return () => {};
    },
  };
}

function drawError(random: SeededRandom): number {
  return (random.below(2 * STEPS + 1) - STEPS) / STEPS;
}

function drawDrift(random: SeededRandom): Drift | undefined {
  const [error, periodMs] = [drawError(random), 500 + random.below(8_000)];
  const kind = random.below(6);
  if (kind < 3) return undefined;
  if (kind === 3) return () => error;
  if (kind === 4) return (nowMs) => error * Math.sin((2 * Math.PI * nowMs) / periodMs);
  return () => drawError(random);
}

/**
 * Creates the wall clock nemesis. Wall clocks start up to days off, and jump back and forth by
 * hours during the run.
 */
export function createWallJumps(cluster: SimCluster, random: SeededRandom): Nemesis | undefined {
  const { world, members } = cluster;
  for (const sim of members) sim.clock.setWall(drawOffsetMs(random, 100));
  if (random.below(3) === 0) return undefined;
  const isSwinging = random.below(3) === 0;
  const everyMs = isSwinging ? 50 + random.below(200) : 300 + random.below(2_000);
  const swinging = random.pick(members);
  let isAhead = false;
  const jump = (sim: SimMember, offsetMs: number) => {
    world.count('wall clock set');
    sim.clock.setWall(offsetMs);
  };
  return {
    start: () =>
      world.every(everyMs, () => {
        isAhead = !isAhead;
        if (isSwinging) jump(swinging, (isAhead ? 6 : -6) * HOUR_MS);
        else jump(random.pick(members), drawOffsetMs(random, 48));
      }),
  };
}

function drawOffsetMs(random: SeededRandom, hoursMax: number): number {
  return (random.below(2 * hoursMax) - hoursMax) * HOUR_MS;
}
