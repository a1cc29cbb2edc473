/**
 * Tests members whose disk was restored from an old copy. Such a member may have lost votes and
 * acknowledged entries, so it may participate only after it has fetched the state again. Copies
 * disks in virtual time and restores them later.
 */
import { expect, test } from 'vitest';
import { copyDisk, DamagedCluster, type DiskCopy, restoreDisk } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';

async function takeDiskCopy(sim: SimMember): Promise<DiskCopy> {
  sim.stop('kill');
  const copy = copyDisk(sim);
  sim.start();
  return copy;
}

test('a member restored from an old disk copy does not elect a leader that lacks entries it acknowledged', async () => {
  const cluster = await DamagedCluster.bootstrap(11);
  const [behind, witness, restored] = cluster.members as [SimMember, SimMember, SimMember];
  const copy = await takeDiskCopy(restored);
  await cluster.write(20);
  behind.stop('kill');
  await cluster.write(100);
  restored.stop('kill');
  await restoreDisk(cluster, restored, copy);
  restored.start();
  await cluster.until(
    'the restored member is in quarantine',
    () => restored.member?.core.parts.quarantine.isOn === true,
  );
  expect(restored.fencings).toBe(1);
  witness.stop('kill');
  behind.start();
  await cluster.advance(5_000);
  expect(cluster.leader).toBeUndefined();

  witness.start();
  await cluster.untilEqual();
  expect(await cluster.change(restored)).toMatchObject({ type: 'outcome' });
  expect([restored.fencings, cluster.problems]).toEqual([1, []]);
});

test('a member restored from a disk copy that lacks its vote stops serving and does not vote twice in that term', async () => {
  const cluster = await DamagedCluster.bootstrap(14);
  const restored = cluster.members[2]!;
  const copy = await takeDiskCopy(restored);
  const deposed = cluster.leader!;
  deposed.stop('kill');
  await cluster.until('a new leader is elected', () => cluster.leader !== undefined);
  deposed.start();
  await cluster.untilEqual();
  const { term } = cluster.leader!.member!.core.raft;
  restored.stop('kill');
  await restoreDisk(cluster, restored, copy);
  restored.start();
  await cluster.until('the restored member is fenced', () => restored.fencings === 1);
  const fenced = cluster.logMessages.find(({ fields }) => fields.event === 'member.fenced');
  expect(fenced?.text).toContain(`term ${term}`);
  await cluster.untilEqual();
  expect(restored.member!.core.raft.term).toBeGreaterThanOrEqual(term);
  expect([restored.fencings, cluster.problems]).toEqual([1, []]);
});

test('writes through a restored member are not mistaken for duplicates, even after a full cluster restart', async () => {
  const cluster = await DamagedCluster.bootstrap(12);
  const restored = cluster.members[2]!;
  const copy = await takeDiskCopy(restored);
  await cluster.until('the member has a quorum', () => restored.member?.core.hasQuorum === true);
  expect(await cluster.change(restored)).toMatchObject({ type: 'outcome' });
  await cluster.untilEqual();
  for (const sim of cluster.members) sim.stop('kill');
  await restoreDisk(cluster, restored, copy);
  await cluster.advance(1_000);
  for (const sim of cluster.members) sim.start();
  await cluster.until('the restored member accepts requests', () => restored.member !== undefined);
  expect(await cluster.change(restored)).toMatchObject({ type: 'outcome' });
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('a member that only lost power is never mistaken for one restored from an old disk copy', async () => {
  const cluster = await DamagedCluster.bootstrap(13);
  for (let round = 0; round < 30; round++) {
    const sim = cluster.world.random.pick(cluster.members);
    await cluster.write(cluster.world.random.below(8));
    sim.stop('power');
    await cluster.advance(cluster.world.random.below(1_500));
    sim.start();
  }
  await cluster.untilEqual();
  expect(cluster.members.map(({ fencings }) => fencings)).toEqual([0, 0, 0]);
  expect(cluster.problems).toEqual([]);
});
