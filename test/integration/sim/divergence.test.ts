/**
 * Tests that a member whose state has diverged despite valid checksums is soon detected by digest
 * comparison and resynced, whatever its Raft role. While no majority can decide which state is
 * correct, nothing is served. Runs whole clusters in virtual time, changing one row of a stored
 * state along with its digest.
 */
import { expect, test } from 'vitest';
import { DamagedCluster, listFiles } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';
import { SeededRandom } from '../../sim/world.js';

const SEEDS = Number(process.env.SIM_DIVERGENCE_SEEDS ?? 8);
const SHORT_LOG = { checkpointEntries: 20, checkpointIntervalMs: 500, logRetainedBytes: 0 };
/**
 * Maximum time from the start of a member with diverged state until it fences itself (stops
 * serving).
 */
const DETECTION_TIMEOUT_MS = 3_000;

async function startCluster(seed: number): Promise<DamagedCluster> {
  const cluster = await DamagedCluster.bootstrap(seed, SHORT_LOG);
  await cluster.write(60);
  return cluster;
}

async function untilFenced(cluster: DamagedCluster, sim: SimMember): Promise<number> {
  const fencingsBefore = sim.fencings;
  const sinceMs = cluster.world.nowMs();
  await cluster.until(
    `${sim.name} is fenced`,
    () => sim.fencings > fencingsBefore,
    DETECTION_TIMEOUT_MS,
  );
  return cluster.world.nowMs() - sinceMs;
}

function findFollower(cluster: DamagedCluster): SimMember {
  return cluster.members.find((simMember) => simMember !== cluster.leader)!;
}

test('a follower with diverged state is fenced and resynced even while the cluster is idle', async () => {
  const cluster = await startCluster(3);
  const sim = findFollower(cluster);
  sim.stop('kill');
  await cluster.diverge(sim);
  sim.start();
  await untilFenced(cluster, sim);
  await cluster.until(
    'the member is quarantined',
    () => sim.member?.core.parts.quarantine.isOn === true,
  );
  expect(await cluster.readAt(sim)).toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
  await cluster.untilEqual();
  const logLines = cluster.logMessages.filter(({ member }) => member === sim.name);
  expect(logLines[0]!.fields).toMatchObject({
    event: 'member.fenced',
    local: expect.stringMatching(/^[0-9a-f]{16}$/),
    majority: expect.any(String),
  });
  expect(await listFiles(cluster, sim)).not.toContain('quarantine.json');
  expect([sim.fencings, cluster.problems]).toEqual([1, []]);
});

test('a leader with diverged state steps down and is resynced', async () => {
  let leaderRuns = 0;
  for (let seed = 1; leaderRuns < 2; seed++) {
    const cluster = await startCluster(seed);
    const sim = cluster.members[seed % 3]!;
    for (const simMember of cluster.members) simMember.stop('kill');
    await cluster.diverge(sim);
    for (const simMember of cluster.members) simMember.start();
    await cluster.until('a leader is elected', () => cluster.leader !== undefined);
    if (cluster.leader !== sim) continue;
    leaderRuns++;
    await untilFenced(cluster, sim);
    const fencedAtMs = cluster.world.nowMs();
    await cluster.until('another member is the leader', () => (cluster.leader ?? sim) !== sim);
    expect(cluster.world.nowMs() - fencedAtMs).toBeLessThan(1_000);
    await cluster.write(20);
    await cluster.untilEqual();
    expect([sim.fencings, cluster.problems]).toEqual([1, []]);
  }
});

test('two members whose state hashes differ send no snapshot to a lagging member until an operator stops the diverged member', async () => {
  for (const seed of [1, 2, 3]) {
    const cluster = await startCluster(seed);
    const [diverged, correct, lagging] = cluster.members as [SimMember, SimMember, SimMember];
    lagging.stop('kill');
    await cluster.write(100);
    for (const simMember of cluster.members) simMember.stop('kill');
    await cluster.diverge(diverged);
    for (const simMember of cluster.members) simMember.start();
    const seesMismatch = (sim: SimMember) =>
      sim.member?.core.parts.integrity.divergence !== undefined;
    await cluster.until(
      'both members detect the mismatch',
      () => seesMismatch(diverged) && seesMismatch(correct),
    );
    await cluster.advance(10_000);
    // The log entries that the lagging member needs were compacted, and neither member sends it a
    // snapshot.
    expect(lagging.member!.core.tree.revision).toBeLessThan(
      correct.member!.core.tree.revision - 50,
    );
    for (const simMember of [diverged, correct]) simMember.stop('kill');
    correct.start();
    await cluster.until('the trusted member is the leader', () => cluster.leader === correct);
    await cluster.until(
      'the trusted member has a quorum',
      () => correct.member!.status().hasQuorum,
    );
    diverged.start();
    await untilFenced(cluster, diverged);
    await cluster.untilEqual();
    expect([correct.fencings, lagging.fencings, cluster.problems]).toEqual([0, 0, []]);
  }
});

test('two members whose state hashes differ reject reads and writes until the third member returns and breaks the tie', async () => {
  const cluster = await startCluster(5);
  const [diverged, offline] = cluster.members.filter(
    (simMember) => simMember !== cluster.leader,
  ) as SimMember[];
  const correct = cluster.leader!;
  diverged!.stop('kill');
  offline!.stop('kill');
  await cluster.diverge(diverged!);
  diverged!.start();
  const seesMismatch = (sim: SimMember) =>
    sim.member?.core.parts.integrity.divergence !== undefined;
  await cluster.until(
    'both members detect the mismatch',
    () => seesMismatch(diverged!) && seesMismatch(correct),
    6_000,
  );
  for (const sim of [diverged!, correct]) {
    expect(await cluster.readAt(sim)).toMatchObject({ code: 'CORRUPT', outcome: 'not-applied' });
    expect(await cluster.change(sim)).toMatchObject({ code: 'CORRUPT', outcome: 'not-applied' });
    expect(sim.member!.status().isCorrupt).toBe(true);
  }
  await cluster.advance(20_000);
  expect([seesMismatch(diverged!), seesMismatch(correct), diverged!.fencings]).toEqual([
    true,
    true,
    0,
  ]);
  const divergenceEvents = cluster.logMessages.filter(
    ({ fields }) => fields.event === 'state.diverged',
  );
  expect(divergenceEvents.map(({ member }) => member).sort()).toEqual(
    [correct.name, diverged!.name].sort(),
  );
  expect(Object.keys((divergenceEvents[0]!.fields as { digests?: object }).digests!)).toHaveLength(
    2,
  );
  offline!.start();
  await untilFenced(cluster, diverged!);
  await cluster.untilEqual();
  expect(await cluster.change(correct)).toMatchObject({ outcome: { type: 'created' } });
  expect([diverged!.fencings, correct.fencings, cluster.problems]).toEqual([1, 0, []]);
});

test('a member that loses power just after detecting that its state has diverged is still resynced after it restarts', async () => {
  for (let steps = 0; steps < 6; steps++) {
    const cluster = await startCluster(20 + steps);
    const sim = findFollower(cluster);
    sim.stop('kill');
    await cluster.diverge(sim);
    sim.start();
    const isFenced = () =>
      cluster.logMessages.some(({ fields }) => fields.event === 'member.fenced');
    await cluster.until('the member is fenced', isFenced, DETECTION_TIMEOUT_MS);
    await cluster.advance(steps);
    sim.stop('power');
    await cluster.advance(50);
    sim.start();
    await cluster.until(
      'the member is resynced',
      () => sim.isUp && !sim.member!.core.parts.quarantine.isOn,
    );
    await cluster.advance(DETECTION_TIMEOUT_MS);
    await cluster.untilEqual();
  }
});

test(`${SEEDS} seeds of random state divergence lose no acknowledged write`, async () => {
  let fencings = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed);
    const cluster = await startCluster(seed);
    for (let round = 0; round < 3; round++) {
      const sim = random.pick(cluster.members);
      const stoppedMembers = random.below(3) === 0 ? cluster.members : [sim];
      for (const simMember of stoppedMembers) simMember.stop(random.pick(['kill', 'power']));
      if (stoppedMembers.length === 1) await cluster.write(random.below(40));
      await cluster.diverge(sim);
      for (const simMember of stoppedMembers) simMember.start();
      await cluster.write(random.below(60));
      await cluster.untilRepaired(sim, DETECTION_TIMEOUT_MS);
      await cluster.write(random.below(30));
      await cluster.untilEqual();
    }
    fencings += cluster.members.reduce((sum, sim) => sum + sim.fencings, 0);
    expect([seed, cluster.problems]).toEqual([seed, []]);
    expect(cluster.acknowledged.length).toBeGreaterThan(50);
  }
  expect(fencings).toBeGreaterThan(SEEDS);
});
