/**
 * Tests that a member whose state has diverged despite valid checksums is soon detected by digest
 * comparison and resynced, whatever its Raft role. While no majority can decide which state is
 * correct, nothing is served. Runs whole clusters in virtual time, changing one row of a stored
 * state along with its digest.
 */
import { expect, test } from 'vitest';
import { DamagedCluster, filesOf } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';
import { SeededRandom } from '../../sim/world.js';

const SEEDS = Number(process.env.SIM_DIVERGENCE_SEEDS ?? 8);
const SHORT_LOG = { checkpointEntries: 20, checkpointIntervalMs: 500, logRetainedBytes: 0 };
/** Maximum time from the start of a diverged member until it is fenced. */
const FOUND_WITHIN_MS = 3_000;

async function founded(seed: number): Promise<DamagedCluster> {
  const cluster = await DamagedCluster.founded(seed, SHORT_LOG);
  await cluster.write(60);
  return cluster;
}

async function untilFenced(cluster: DamagedCluster, sim: SimMember): Promise<number> {
  const before = sim.fencings;
  const sinceMs = cluster.world.nowMs();
  await cluster.until(`${sim.name} is fenced`, () => sim.fencings > before, FOUND_WITHIN_MS);
  return cluster.world.nowMs() - sinceMs;
}

function followerOf(cluster: DamagedCluster): SimMember {
  return cluster.members.find((one) => one !== cluster.leader)!;
}

test('a follower with diverged state is fenced and resynced even while the cluster is idle', async () => {
  const cluster = await founded(3);
  const sim = followerOf(cluster);
  sim.stop('kill');
  await cluster.diverge(sim);
  sim.start();
  await untilFenced(cluster, sim);
  await cluster.until('the member is quarantined', () => sim.member?.core.parts.quarantine.isOn === true);
  expect(await cluster.ask(sim)).toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
  await cluster.untilEqual();
  const said = cluster.said.filter(({ member }) => member === sim.name);
  expect(said[0]!.fields).toMatchObject({
    event: 'member.fenced',
    own: expect.stringMatching(/^[0-9a-f]{16}$/),
    majority: expect.any(String),
  });
  expect(await filesOf(cluster, sim)).not.toContain('quarantine.json');
  expect([sim.fencings, cluster.problems]).toEqual([1, []]);
});

test('a leader with diverged state steps down and is resynced', async () => {
  let led = 0;
  for (let seed = 1; led < 2; seed++) {
    const cluster = await founded(seed);
    const sim = cluster.members[seed % 3]!;
    for (const one of cluster.members) one.stop('kill');
    await cluster.diverge(sim);
    for (const one of cluster.members) one.start();
    await cluster.until('a leader is elected', () => cluster.leader !== undefined);
    if (cluster.leader !== sim) continue;
    led++;
    await untilFenced(cluster, sim);
    const fencedAtMs = cluster.world.nowMs();
    await cluster.until('another member is the leader', () => (cluster.leader ?? sim) !== sim);
    expect(cluster.world.nowMs() - fencedAtMs).toBeLessThan(1_000);
    await cluster.write(20);
    await cluster.untilEqual();
    expect([sim.fencings, cluster.problems]).toEqual([1, []]);
  }
});

test('two members with different digests send no snapshot until an operator stops the diverged one', async () => {
  for (const seed of [1, 2, 3]) {
    const cluster = await founded(seed);
    const [wrong, right, behind] = cluster.members as [SimMember, SimMember, SimMember];
    behind.stop('kill');
    await cluster.write(100);
    for (const one of cluster.members) one.stop('kill');
    await cluster.diverge(wrong);
    for (const one of cluster.members) one.start();
    const isSplit = (sim: SimMember) => sim.member?.core.parts.integrity.divergence !== undefined;
    await cluster.until('both members detect the mismatch', () => isSplit(wrong) && isSplit(right));
    await cluster.pass(10_000);
    // The log entries that the lagging member needs were compacted, and neither member sends it a
    // snapshot.
    expect(behind.member!.core.tree.revision).toBeLessThan(right.member!.core.tree.revision - 50);
    for (const one of [wrong, right]) one.stop('kill');
    right.start();
    await cluster.until('the trusted member is the leader', () => cluster.leader === right);
    await cluster.until('the trusted member has a quorum', () => right.member!.status().hasQuorum);
    wrong.start();
    await untilFenced(cluster, wrong);
    await cluster.untilEqual();
    expect([right.fencings, behind.fencings, cluster.problems]).toEqual([0, 0, []]);
  }
});

test('two members with different digests serve nothing until the third returns and breaks the tie', async () => {
  const cluster = await founded(5);
  const [wrong, away] = cluster.members.filter((one) => one !== cluster.leader) as SimMember[];
  const right = cluster.leader!;
  wrong!.stop('kill');
  away!.stop('kill');
  await cluster.diverge(wrong!);
  wrong!.start();
  const isSplit = (sim: SimMember) => sim.member?.core.parts.integrity.divergence !== undefined;
  await cluster.until('both members detect the mismatch', () => isSplit(wrong!) && isSplit(right), 6_000);
  for (const sim of [wrong!, right]) {
    expect(await cluster.ask(sim)).toMatchObject({ code: 'CORRUPT', outcome: 'not-applied' });
    expect(await cluster.change(sim)).toMatchObject({ code: 'CORRUPT', outcome: 'not-applied' });
    expect(sim.member!.status().isCorrupt).toBe(true);
  }
  await cluster.pass(20_000);
  expect([isSplit(wrong!), isSplit(right), wrong!.fencings]).toEqual([true, true, 0]);
  const splits = cluster.said.filter(({ fields }) => fields.event === 'state.diverged');
  expect(splits.map(({ member }) => member).sort()).toEqual([right.name, wrong!.name].sort());
  expect(Object.keys((splits[0]!.fields as { digests?: object }).digests!)).toHaveLength(2);
  away!.start();
  await untilFenced(cluster, wrong!);
  await cluster.untilEqual();
  expect(await cluster.change(right)).toMatchObject({ outcome: { type: 'created' } });
  expect([wrong!.fencings, right.fencings, cluster.problems]).toEqual([1, 0, []]);
});

test('a member that loses power while being fenced still recovers after its next start', async () => {
  for (let steps = 0; steps < 6; steps++) {
    const cluster = await founded(20 + steps);
    const sim = followerOf(cluster);
    sim.stop('kill');
    await cluster.diverge(sim);
    sim.start();
    const isFenced = () => cluster.said.some(({ fields }) => fields.event === 'member.fenced');
    await cluster.until('the member is fenced', isFenced, FOUND_WITHIN_MS);
    await cluster.pass(steps);
    sim.stop('power');
    await cluster.pass(50);
    sim.start();
    await cluster.until(
      'the member is resynced',
      () => sim.isUp && !sim.member!.core.parts.quarantine.isOn,
    );
    await cluster.pass(FOUND_WITHIN_MS);
    await cluster.untilEqual();
  }
});

test(`${SEEDS} seeds of random state divergence lose no acknowledged write`, async () => {
  let fencings = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed);
    const cluster = await founded(seed);
    for (let round = 0; round < 3; round++) {
      const sim = random.pick(cluster.members);
      const others = random.below(3) === 0 ? cluster.members : [sim];
      for (const one of others) one.stop(random.pick(['kill', 'power']));
      if (others.length === 1) await cluster.write(random.below(40));
      await cluster.diverge(sim);
      for (const one of others) one.start();
      await cluster.write(random.below(60));
      await cluster.untilRight(sim, FOUND_WITHIN_MS);
      await cluster.write(random.below(30));
      await cluster.untilEqual();
    }
    fencings += cluster.members.reduce((sum, sim) => sum + sim.fencings, 0);
    expect([seed, cluster.problems]).toEqual([seed, []]);
    expect(cluster.acknowledged.length).toBeGreaterThan(50);
  }
  expect(fencings).toBeGreaterThan(SEEDS);
});
