/**
 * Tests that a member with a damaged disk recovers by itself, and that data it has lost is never
 * counted towards a quorum. Runs whole clusters in virtual time, flipping bits in the logs and
 * states of stopped members.
 */
import { expect, test } from 'vitest';
import {
  DamagedCluster,
  filesOf,
  flipLastFrame,
  flipLog,
  flipState,
  spoilState,
} from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';
import { SeededRandom } from '../../sim/world.js';
import { redact } from '../../support/redact.js';

const SEEDS = Number(process.env.SIM_DAMAGE_SEEDS ?? 6);
/**
 * Checkpoints frequently, so that the leader's log is compacted past a lagging member's position.
 */
const SHORT_LOG = { checkpointEntries: 20, checkpointIntervalMs: 500, logRetainedBytes: 0 };

const roleOf = (sim: SimMember) => sim.member?.core.status().role;

async function damagedFollower(
  damage: (cluster: DamagedCluster, sim: SimMember) => Promise<void>,
  tuning = {},
) {
  const cluster = await DamagedCluster.founded(7, tuning);
  await cluster.write(100);
  const sim = cluster.members.find((one) => one !== cluster.leader)!;
  sim.stop('kill');
  await cluster.write(100);
  await damage(cluster, sim);
  sim.start();
  return { cluster, sim };
}

/**
 * Forces an election that needs the vote of `sim`: the other follower restarts and the leader
 * stops.
 */
async function leadsOrVotes(cluster: DamagedCluster, sim: SimMember): Promise<void> {
  const leader = cluster.leader!;
  const other = cluster.members.find((one) => one !== leader && one !== sim)!;
  other.stop('kill');
  await cluster.pass(3_000);
  leader.stop('kill');
  await cluster.pass(100);
  other.start();
  await cluster.until('the two elect a leader', () => cluster.leader !== undefined);
  leader.start();
  await cluster.untilEqual();
}

for (const [name, damage, tuning] of [
  ['log', flipLog, {}],
  ['log behind an intact checkpoint', flipLog, SHORT_LOG],
  ['state', flipState, SHORT_LOG],
  ['state that cannot be opened', spoilState, SHORT_LOG],
] as const)
  test(`a member with a damaged ${name} is resynced from the leader and votes again`, async () => {
    const { cluster, sim } = await damagedFollower(damage, tuning);
    await cluster.until('the member is up', () => sim.isUp);
    expect(roleOf(sim)).toBe('quarantined');
    expect(cluster.said.filter(({ member }) => member === sim.name)).toMatchObject([
      { fields: { event: 'quarantine.started' } },
    ]);
    expect(await cluster.ask(sim)).toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
    await cluster.untilEqual();
    expect(roleOf(sim)).toBe('follower');
    expect(await cluster.ask(sim)).toMatchObject({ type: 'answer' });
    const files = await filesOf(cluster, sim);
    expect(files).not.toContain('quarantine.json');
    expect(files.some((file) => file.startsWith('damaged-'))).toBe(true);
    await leadsOrVotes(cluster, sim);
    expect(cluster.problems).toEqual([]);
  });

test('a quarantined member grants no vote, however long the cluster has no leader', async () => {
  const { cluster, sim } = await damagedFollower(async (all, one) => {
    for (const other of all.members) if (other !== one) other.stop('kill');
    await flipLog(all, one);
  });
  const [first, second] = cluster.members.filter((one) => one !== sim) as [SimMember, SimMember];
  first.start();
  await cluster.pass(10_000);
  expect(cluster.leader).toBe(undefined);
  expect(roleOf(sim)).toBe('quarantined');
  expect(first.member!.core.raft.term).toBe(sim.member!.core.raft.term);
  second.start();
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('with two of three members damaged, the cluster halts and every member logs quarantine.halted', async () => {
  const cluster = await DamagedCluster.founded(8);
  await cluster.write(100);
  for (const sim of cluster.members) sim.stop('kill');
  const damaged = cluster.members.slice(1);
  for (const sim of damaged) await flipLog(cluster, sim);
  for (const sim of cluster.members) sim.start();
  await cluster.pass(10_000);
  expect(cluster.leader).toBe(undefined);
  expect(cluster.members.map((sim) => sim.failure)).toEqual([undefined, undefined, undefined]);
  expect(damaged.map(roleOf)).toEqual(['quarantined', 'quarantined']);
  const halts = cluster.said.filter(({ fields }) => fields.event === 'quarantine.halted');
  expect(halts.map(({ member }) => member).sort()).toEqual(['r1', 'r2', 'r3']);
  const fields = { event: 'quarantine.halted', quarantined: ['r2', 'r3'], voters: 3 };
  expect(halts.map((line) => line.fields)).toEqual([fields, fields, fields]);
});

test('a quarantine interrupted by a crash continues at the next start', async () => {
  const { cluster, sim } = await damagedFollower(flipLog);
  const others = cluster.members.filter((one) => one !== sim);
  for (const other of others) other.stop('kill');
  for (let i = 0; i < 4; i++) {
    await cluster.until('the member is up', () => sim.isUp);
    await cluster.pass(i * 50);
    expect(roleOf(sim)).toBe('quarantined');
    sim.stop('power');
    await cluster.pass(100);
    sim.start();
  }
  for (const other of others) other.start();
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('a member that may have lost a vote record refuses to start and explains how to replace it', async () => {
  const { cluster, sim } = await damagedFollower(flipLastFrame);
  await cluster.until('the member fails to start', () => sim.failure !== undefined);
  expect(sim.failure).toMatchObject({ code: 'CORRUPT' });
  expect(redact(sim.failure!.message, { n: /\d+/g })).toMatchInlineSnapshot(
    `"CORRUPT: log segment <n>: no frame at <n>; a vote may have been lost: remove this member from the cluster, empty its data directory, and add it as a new one"`,
  );
  await cluster.write(10);
  expect(cluster.problems).toEqual([]);
});

test(`${SEEDS} seeds of random disk damage lose no acknowledged write`, async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed);
    const tuning = random.pick([{}, SHORT_LOG]);
    const cluster = await DamagedCluster.founded(seed, tuning);
    let quarantines = 0;
    for (let round = 0; round < 4; round++) {
      await cluster.write(40 + random.below(40));
      const sim = random.pick(cluster.members);
      sim.stop(random.pick(['kill', 'power']));
      await cluster.write(random.below(80));
      const hasState = tuning === SHORT_LOG;
      const damage = random.pick(hasState ? [flipLog, flipState, spoilState] : [flipLog]);
      await damage(cluster, sim);
      sim.start();
      await cluster.write(random.below(60));
      await cluster.untilEqual();
      quarantines = cluster.said.filter(
        ({ fields }) => fields.event === 'quarantine.started',
      ).length;
    }
    expect([seed, cluster.problems, quarantines]).toEqual([seed, [], 4]);
    expect(cluster.acknowledged.length).toBeGreaterThan(100);
  }
});

test('a lagging member catches up even when the leader’s checkpoint is corrupted on disk', async () => {
  const cluster = await DamagedCluster.founded(9, SHORT_LOG);
  const behind = cluster.members.find((one) => one !== cluster.leader)!;
  behind.stop('kill');
  await cluster.write(200);
  const leader = cluster.leader!;
  const { states } = leader.machine;
  states.faults = {
    misread: (_, rows) => rows.map(([key, value]) => [key, value.with(1, value[1]! ^ 1)] as const),
  };
  behind.start();
  await cluster.until('the corruption is detected', () => leader.fencings > 0);
  states.faults = {};
  await cluster.untilEqual();
  const fenced = cluster.said.find(({ fields }) => fields.event === 'member.fenced');
  expect(fenced?.text).toMatchInlineSnapshot(
    `"fenced: the checkpoint on disk does not match its digest"`,
  );
  expect([leader.fencings, cluster.problems]).toEqual([1, []]);
});
