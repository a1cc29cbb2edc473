/**
 * Tests that a member with a damaged disk recovers by itself, and that data it has lost is never
 * counted towards a quorum. Runs whole clusters in virtual time, flipping bits in the logs and
 * states of stopped members.
 */
import { expect, test } from 'vitest';
import {
  DamagedCluster,
  flipLastFrame,
  flipLog,
  flipState,
  listFiles,
  makeStateUnopenable,
} from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';
import { SeededRandom } from '../../sim/world.js';
import { redact } from '../../support/assertions/redact.js';

const SEEDS = Number(process.env.SIM_DAMAGE_SEEDS ?? 6);
/**
 * Checkpoints frequently, so that the leader's log is compacted past a lagging member's position.
 */
const SHORT_LOG = { checkpointEntries: 20, checkpointIntervalMs: 500, logRetainedBytes: 0 };

const getRole = (sim: SimMember) => sim.member?.core.status().role;

async function restartDamagedFollower(
  damage: (cluster: DamagedCluster, sim: SimMember) => Promise<void>,
  tuning = {},
) {
  const cluster = await DamagedCluster.bootstrap(7, tuning);
  await cluster.write(100);
  const sim = cluster.members.find((candidate) => candidate !== cluster.leader)!;
  sim.stop('kill');
  await cluster.write(100);
  await damage(cluster, sim);
  sim.start();
  return { cluster, sim };
}

/**
 * Checks that the given member can vote, by forcing an election that needs its vote: the other
 * follower restarts and the leader stops.
 */
async function expectToVote(cluster: DamagedCluster, sim: SimMember): Promise<void> {
  const leader = cluster.leader!;
  const other = cluster.members.find((candidate) => candidate !== leader && candidate !== sim)!;
  other.stop('kill');
  await cluster.advance(3_000);
  leader.stop('kill');
  await cluster.advance(100);
  other.start();
  await cluster.until('the two elect a leader', () => cluster.leader !== undefined);
  leader.start();
  await cluster.untilEqual();
}

for (const [name, damage, tuning] of [
  ['log', flipLog, {}],
  ['log behind an intact checkpoint', flipLog, SHORT_LOG],
  ['state', flipState, SHORT_LOG],
  ['state that cannot be opened', makeStateUnopenable, SHORT_LOG],
] as const)
  test(`a member with a damaged ${name} is resynced from the leader and votes again`, async () => {
    const { cluster, sim } = await restartDamagedFollower(damage, tuning);
    await cluster.until('the member is up', () => sim.isUp);
    expect(getRole(sim)).toBe('quarantined');
    expect(cluster.logMessages.filter(({ member }) => member === sim.name)).toMatchObject([
      { fields: { event: 'quarantine.started' } },
    ]);
    expect(await cluster.readAt(sim)).toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'not-applied',
    });
    await cluster.untilEqual();
    expect(getRole(sim)).toBe('follower');
    expect(await cluster.readAt(sim)).toMatchObject({ type: 'queryResult' });
    const files = await listFiles(cluster, sim);
    expect(files).not.toContain('quarantine.json');
    expect(files.some((file) => file.startsWith('damaged-'))).toBe(true);
    await expectToVote(cluster, sim);
    expect(cluster.problems).toEqual([]);
  });

test('a member quarantined for a corrupt log does not vote, however long the cluster has no leader', async () => {
  const { cluster, sim } = await restartDamagedFollower(async (damagedCluster, target) => {
    for (const other of damagedCluster.members) if (other !== target) other.stop('kill');
    await flipLog(damagedCluster, target);
  });
  const [first, second] = cluster.members.filter((candidate) => candidate !== sim) as [
    SimMember,
    SimMember,
  ];
  first.start();
  await cluster.advance(10_000);
  expect(cluster.leader).toBe(undefined);
  expect(getRole(sim)).toBe('quarantined');
  expect(first.member!.core.raft.term).toBe(sim.member!.core.raft.term);
  second.start();
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('with two of three members damaged, the cluster halts and every member logs quarantine.halted', async () => {
  const cluster = await DamagedCluster.bootstrap(8);
  await cluster.write(100);
  for (const sim of cluster.members) sim.stop('kill');
  const damaged = cluster.members.slice(1);
  for (const sim of damaged) await flipLog(cluster, sim);
  for (const sim of cluster.members) sim.start();
  await cluster.advance(10_000);
  expect(cluster.leader).toBe(undefined);
  expect(cluster.members.map((sim) => sim.failure)).toEqual([undefined, undefined, undefined]);
  expect(damaged.map(getRole)).toEqual(['quarantined', 'quarantined']);
  const haltEvents = cluster.logMessages.filter(
    ({ fields }) => fields.event === 'quarantine.halted',
  );
  expect(haltEvents.map(({ member }) => member).sort()).toEqual(['r1', 'r2', 'r3']);
  const fields = { event: 'quarantine.halted', quarantined: ['r2', 'r3'], voters: 3 };
  expect(haltEvents.map((line) => line.fields)).toEqual([fields, fields, fields]);
});

test('a member quarantined for a corrupt log stays quarantined after a power loss and restart', async () => {
  const { cluster, sim } = await restartDamagedFollower(flipLog);
  const others = cluster.members.filter((candidate) => candidate !== sim);
  for (const other of others) other.stop('kill');
  for (let i = 0; i < 4; i++) {
    await cluster.until('the member is up', () => sim.isUp);
    await cluster.advance(i * 50);
    expect(getRole(sim)).toBe('quarantined');
    sim.stop('power');
    await cluster.advance(100);
    sim.start();
  }
  for (const other of others) other.start();
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('a member that may have lost a vote record refuses to start and explains how to replace it', async () => {
  const { cluster, sim } = await restartDamagedFollower(flipLastFrame);
  await cluster.until('the member fails to start', () => sim.failure !== undefined);
  expect(sim.failure).toMatchObject({ code: 'CORRUPT' });
  expect(redact(sim.failure!.message, { n: /\d+/g })).toMatchInlineSnapshot(
    `"CORRUPT: log segment <n>: no valid frame header at offset <n>; a vote may have been lost: remove this member from the cluster, empty its data directory, and add it as a new one; if the other members have no quorum, keep the directory and see \`rollcall recover --help\`"`,
  );
  await cluster.write(10);
  expect(cluster.problems).toEqual([]);
});

test(`${SEEDS} seeds of random disk damage lose no acknowledged write`, async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed);
    const tuning = random.pick([{}, SHORT_LOG]);
    const cluster = await DamagedCluster.bootstrap(seed, tuning);
    let quarantines = 0;
    for (let round = 0; round < 4; round++) {
      await cluster.write(40 + random.below(40));
      const sim = random.pick(cluster.members);
      sim.stop(random.pick(['kill', 'power']));
      await cluster.write(random.below(80));
      const hasState = tuning === SHORT_LOG;
      const damage = random.pick(hasState ? [flipLog, flipState, makeStateUnopenable] : [flipLog]);
      await damage(cluster, sim);
      sim.start();
      await cluster.write(random.below(60));
      await cluster.untilEqual();
      quarantines = cluster.logMessages.filter(
        ({ fields }) => fields.event === 'quarantine.started',
      ).length;
    }
    expect([seed, cluster.problems, quarantines]).toEqual([seed, [], 4]);
    expect(cluster.acknowledged.length).toBeGreaterThan(100);
  }
});

test('a lagging member catches up even when the leader’s checkpoint is corrupted on disk', async () => {
  const cluster = await DamagedCluster.bootstrap(9, SHORT_LOG);
  const laggingMember = cluster.members.find((candidate) => candidate !== cluster.leader)!;
  laggingMember.stop('kill');
  await cluster.write(200);
  const leader = cluster.leader!;
  const { states } = leader.machine;
  states.faults = {
    misread: (_, rows) => rows.map(([key, value]) => [key, value.with(1, value[1]! ^ 1)] as const),
  };
  laggingMember.start();
  await cluster.until('the corruption is detected', () => leader.fencings > 0);
  states.faults = {};
  await cluster.untilEqual();
  const fencedEvent = cluster.logMessages.find(({ fields }) => fields.event === 'member.fenced');
  expect(fencedEvent?.text).toMatchInlineSnapshot(
    `"fenced: the checkpoint on disk does not match its digest"`,
  );
  expect([leader.fencings, cluster.problems]).toEqual([1, []]);
});
