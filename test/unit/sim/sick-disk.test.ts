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
const GIVEN_UP_WITHIN_MS = 1_300;
const WELL_AFTER_MS = 2_000;

const diskOf = (sim: SimMember) => sim.member!.status().self.disk;

async function founded(seed: number): Promise<{ cluster: DamagedCluster; leader: SimMember }> {
  const cluster = await DamagedCluster.founded(seed);
  await cluster.write(20);
  return { cluster, leader: cluster.leader! };
}

function others(cluster: DamagedCluster, but: SimMember): SimMember[] {
  return cluster.members.filter((one) => one !== but);
}

async function serves(cluster: DamagedCluster, at: SimMember): Promise<void> {
  for (let i = 0; i < 10; i++)
    expect(await cluster.change(at)).toMatchObject({ outcome: { type: 'created' } });
}

test('a leader whose disk stalls transfers leadership and does not campaign until the disk is healthy', async () => {
  const { cluster, leader } = await founded(1);
  leader.stallDisk(8_000);
  const stalledAtMs = cluster.world.nowMs();
  void cluster.write(5);
  await cluster.until('a new leader is elected', () => (cluster.leader ?? leader) !== leader);
  expect(cluster.world.nowMs() - stalledAtMs).toBeLessThan(GIVEN_UP_WITHIN_MS);
  expect(diskOf(leader)).toBe('stalled');
  await serves(cluster, cluster.leader!);

  // Kill the new leader. Of the two remaining members, only the one with a healthy disk may
  // campaign.
  const [fit] = others(cluster, leader).filter((one) => one !== cluster.leader) as [SimMember];
  await cluster.until('the stall is over', () => cluster.world.nowMs() > stalledAtMs + 8_100);
  cluster.leader!.stop('kill');
  await cluster.until('a leader is elected', () => cluster.leader !== undefined);
  expect([cluster.leader!.name, diskOf(leader)]).toEqual([fit.name, 'stalled']);

  await cluster.until('the stalled disk is healthy again', () => diskOf(leader) === 'ok');
  expect(cluster.world.nowMs() - stalledAtMs - 8_000).toBeGreaterThan(WELL_AFTER_MS);
  for (const sim of cluster.members) sim.start();
  await cluster.untilEqual();
  const events = cluster.said
    .filter(({ member }) => member === leader.name)
    .map(({ fields }) => fields.event);
  expect(events.filter((event) => event !== 'peer.down' && event !== 'peer.up')).toEqual([
    'disk.stalled',
  ]);
  expect(cluster.problems).toEqual([]);
});

test('a follower marks its client streams stale while its disk is stalled, and live again afterwards', async () => {
  const { cluster, leader } = await founded(4);
  const [follower] = others(cluster, leader) as [SimMember];
  const heard: string[] = [];
  const deliver = (batch: readonly { readonly type: string }[]) => {
    for (const { type } of batch) if (type === 'stale' || type === 'live') heard.push(type);
  };
  follower.member!.attach({ identities: [], ordered: true }, { deliver, unsentBytes: () => 0 });
  await cluster.pass(500);
  expect(heard).toEqual([]);
  follower.stallDisk(2_000);
  await cluster.write(100);
  expect([heard, cluster.leader]).toEqual([['stale'], leader]);
  await cluster.pass(5_000);
  expect(heard).toEqual(['stale', 'live']);
});

test('a cluster whose three disks all stalled accepts writes again once they recover', async () => {
  const { cluster } = await founded(2);
  for (const sim of cluster.members) sim.stallDisk(3_000);
  await cluster.write(250);
  await cluster.until('all disks are healthy', () => cluster.members.every((sim) => diskOf(sim) === 'ok'));
  await cluster.until('a leader is elected', () => cluster.leader !== undefined);
  await serves(cluster, cluster.leader!);
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('neither a slow disk nor a paused process is treated as a stalled disk', async () => {
  const { cluster, leader } = await founded(3);
  for (let i = 0; i < 10; i++) {
    leader.stallDisk(500);
    await cluster.write(40);
  }
  expect(cluster.leader).toBe(leader);
  for (const sim of cluster.members) sim.pause(5_000);
  await cluster.pass(10_000);
  expect(cluster.said).toEqual([]);
  expect(cluster.members.map(diskOf)).toEqual(['ok', 'ok', 'ok']);
});
