/**
 * Tests guarantee P4 with several slow disks at once: the cluster keeps a leader, or elects one,
 * whichever disks are slow. Runs complete clusters in virtual time.
 */

import { expect, test } from 'vitest';
import { DISK_HUNG_MS } from '../../../src/server/member/limits.js';
import { DamagedCluster } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';

/** The slow members by position. The leader is the first. */
const SLOW_SETS = [[0], [1], [0, 1], [1, 2], [0, 1, 2]];
const CASES = [50, 260, 1_000, 3_000].flatMap((syncMs) =>
  SLOW_SETS.map((slow, i) => ({ syncMs, slow, seed: syncMs + i })),
);

async function startCluster(seed: number) {
  const cluster = await DamagedCluster.bootstrap(seed);
  const leader = cluster.leader!;
  return { cluster, members: [leader, ...cluster.members.filter((sim) => sim !== leader)] };
}

async function expectWrites(cluster: DamagedCluster, syncMs: number): Promise<void> {
  const isOpen = () => cluster.leader?.member?.core.parts.leaderDuties.isOpen === true;
  await cluster.until('a leader accepts writes', isOpen, 3_000 + 8 * syncMs);
  for (let i = 0; i < 3; i++)
    expect(await cluster.change(cluster.leader!, 2_000 + 4 * syncMs)).toMatchObject({
      outcome: { type: 'created' },
    });
}

function recordStaleness({ member }: SimMember): unknown[] {
  const notices: unknown[] = [];
  member!.attach(
    { identities: [], ordered: true, followsMembers: true },
    {
      deliver: (batch) => notices.push(...batch.filter(({ type }) => /stale|live/.test(type))),
      unsentBytes: () => 0,
    },
  );
  return notices;
}

test.for(CASES)(
  'syncs of $syncMs ms on members $slow: writes succeed after a longer one and after a leader crash',
  async ({ syncMs, slow, seed }) => {
    const { cluster, members } = await startCluster(seed);
    for (const position of slow) {
      members[position]!.syncLatencyMs = syncMs;
      members[position]!.stallDisk(2_000);
    }
    await cluster.change(members[0]!, 5_000);
    await expectWrites(cluster, syncMs);
    // Only a single slow member is worth replacing, because the other two are a quorum.
    expect(cluster.leader === members[0]).toBe(`${slow}` !== '0');
    cluster.leader!.stop('kill');
    await expectWrites(cluster, syncMs);
    expect(cluster.problems).toEqual([]);
  },
);

test('a leader whose disk hangs steps down although the other disks are slow', async () => {
  const { cluster, members } = await startCluster(1);
  for (const sim of members) sim.syncLatencyMs = 1_000;
  members[0]!.stallDisk(600_000);
  await cluster.change(members[0]!);
  await cluster.until('the leader steps down', () => cluster.leader !== members[0]);
  await expectWrites(cluster, 1_000);
});

test('streams stay live while all disks are equally slow', async () => {
  const { cluster, members } = await startCluster(2);
  const notices = members.map(recordStaleness);
  for (const sim of members) sim.syncLatencyMs = 1_000;
  await expectWrites(cluster, 1_000);
  expect(notices.flat()).toEqual([]);
});

test('while two disks hang, the streams of all members are stale and have no reason to move', async () => {
  const { cluster, members } = await startCluster(3);
  const notices = members.map(recordStaleness);
  for (const sim of members.slice(1)) sim.stallDisk(2 * DISK_HUNG_MS);
  await cluster.change(members[0]!, DISK_HUNG_MS + 1_000);
  for (const list of notices) expect(list.at(-1)).toMatchObject({ isClusterWide: true });
  await cluster.advance(DISK_HUNG_MS);
  for (const list of notices) expect(list.at(-1)).toMatchObject({ type: 'live' });
});
