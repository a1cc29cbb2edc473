/**
 * Tests that a leader whose disk stalls gives up leadership, that the other members keep serving,
 * and that it does not campaign again until its disk has been healthy for a while. Delays that are
 * not a disk stall must not cause a step-down. Runs complete clusters in virtual time with fsyncs
 * that hang.
 */
import { expect, test } from 'vitest';
import { DamagedCluster } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';

/**
 * Maximum time from the stall until a new leader exists: twice the minimum election timeout, plus
 * the time for a leadership transfer.
 */
const STEP_DOWN_MS_MAX = 1_300;
const HEALTHY_AFTER_MS = 2_000;

const diskStatus = (sim: SimMember) => sim.member!.status().self.disk;

async function startCluster(seed: number): Promise<{ cluster: DamagedCluster; leader: SimMember }> {
  const cluster = await DamagedCluster.bootstrap(seed);
  await cluster.write(20);
  return { cluster, leader: cluster.leader! };
}

function membersExcept(cluster: DamagedCluster, excluded: SimMember): SimMember[] {
  return cluster.members.filter((candidate) => candidate !== excluded);
}

async function expectAcceptsWrites(cluster: DamagedCluster, target: SimMember): Promise<void> {
  for (let i = 0; i < 10; i++)
    expect(await cluster.change(target)).toMatchObject({ outcome: { type: 'created' } });
}

test('a leader whose disk stalls transfers leadership and does not campaign until the disk is healthy', async () => {
  const { cluster, leader } = await startCluster(1);
  leader.stallDisk(8_000);
  const stalledAtMs = cluster.world.nowMs();
  void cluster.write(5);
  await cluster.until('a new leader is elected', () => (cluster.leader ?? leader) !== leader);
  expect(cluster.world.nowMs() - stalledAtMs).toBeLessThan(STEP_DOWN_MS_MAX);
  expect(diskStatus(leader)).toBe('stalled');
  await expectAcceptsWrites(cluster, cluster.leader!);

  // Kill the new leader. Of the two remaining members, only the one with a healthy disk may
  // campaign.
  const [healthyFollower] = membersExcept(cluster, leader).filter(
    (candidate) => candidate !== cluster.leader,
  ) as [SimMember];
  await cluster.until('the stall is over', () => cluster.world.nowMs() > stalledAtMs + 8_100);
  cluster.leader!.stop('kill');
  await cluster.until('a leader is elected', () => cluster.leader !== undefined);
  expect([cluster.leader!.name, diskStatus(leader)]).toEqual([healthyFollower.name, 'stalled']);

  for (const sim of cluster.members) sim.start();
  await cluster.until('the stalled disk is healthy again', () => diskStatus(leader) === 'ok');
  expect(cluster.world.nowMs() - stalledAtMs - 8_000).toBeGreaterThan(HEALTHY_AFTER_MS);
  await cluster.untilEqual();
  const events = cluster.logMessages
    .filter(({ member }) => member === leader.name)
    .map(({ fields }) => fields.event);
  expect(events.filter((event) => event !== 'peer.down' && event !== 'peer.up')).toEqual([
    'disk.stalled',
  ]);
  expect(cluster.problems).toEqual([]);
});

test('a follower marks its client streams stale while its disk is stalled, and live again afterwards', async () => {
  const { cluster, leader } = await startCluster(4);
  const [follower] = membersExcept(cluster, leader) as [SimMember];
  const streamStates: string[] = [];
  const deliver = (batch: readonly { readonly type: string }[]) => {
    for (const { type } of batch) if (type === 'stale' || type === 'live') streamStates.push(type);
  };
  follower.member!.attach({ identities: [], ordered: true }, { deliver, unsentBytes: () => 0 });
  await cluster.advance(500);
  expect(streamStates).toEqual([]);
  follower.stallDisk(2_000);
  await cluster.write(100);
  expect([streamStates, cluster.leader]).toEqual([['stale'], leader]);
  await cluster.advance(5_000);
  expect(streamStates).toEqual(['stale', 'live']);
});

test('a cluster whose three disks all stalled accepts writes again once they recover', async () => {
  const { cluster } = await startCluster(2);
  for (const sim of cluster.members) sim.stallDisk(3_000);
  await cluster.write(250);
  await cluster.until('all disks are healthy', () =>
    cluster.members.every((sim) => diskStatus(sim) === 'ok'),
  );
  await cluster.until('a leader is elected', () => cluster.leader !== undefined);
  await expectAcceptsWrites(cluster, cluster.leader!);
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('neither a slow disk nor a paused process is treated as a stalled disk', async () => {
  const { cluster, leader } = await startCluster(3);
  for (let i = 0; i < 10; i++) {
    leader.stallDisk(500);
    await cluster.write(40);
  }
  expect(cluster.leader).toBe(leader);
  for (const sim of cluster.members) sim.pause(5_000);
  await cluster.advance(10_000);
  expect(cluster.logMessages).toEqual([]);
  expect(cluster.members.map(diskStatus)).toEqual(['ok', 'ok', 'ok']);
});
