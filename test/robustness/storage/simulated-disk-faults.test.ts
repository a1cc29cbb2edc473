/**
 * Tests that no disk fault loses or changes an acknowledged write, and that every fault is
 * detected. Runs whole clusters in virtual time and injects one kind of fault at a time on any
 * member, within the limits of the `FaultAtlas`. Afterwards the faults stop, and every member that
 * can recover must have the same state as the others.
 */
import { expect, test } from 'vitest';
import { DamagedCluster, flipEntry, flipLog } from '../../sim/damage.js';
import { FaultAtlas } from '../../sim/faults/atlas.js';
import {
  createDiskNemesis,
  DISK_FAULT_KINDS,
  type DiskFaultKind,
  type DiskFaultRates,
  drawDiskFaults,
} from '../../sim/faults/disk.js';
import type { SimMember } from '../../sim/sim-member.js';
import { SeededRandom } from '../../sim/world.js';
import { redact } from '../../support/assertions/redact.js';

/**
 * Member settings that checkpoint often and keep the log short, so that injected faults hit stored
 * checkpoints as well as the log.
 */
const SHORT_LOG = { checkpointEntries: 20, checkpointIntervalMs: 500, logRetainedBytes: 0 };
const WRITES = Number(process.env.SIM_DISK_WRITES ?? 120);
const SEEDS = Number(process.env.SIM_DISK_SEEDS ?? 3);
const FIRST_SEED = Number(process.env.SIM_DISK_FIRST ?? 1);

async function runWithDiskFaults(seed: number, rates: DiskFaultRates) {
  const random = new SeededRandom(seed);
  const cluster = await DamagedCluster.bootstrap(seed, random.pick([SHORT_LOG, SHORT_LOG, {}]));
  await cluster.write(40);
  const nemesis = createDiskNemesis(cluster, random, rates);
  const stop = nemesis.start();
  await cluster.write(WRITES);
  stop();
  for (const sim of cluster.activeMembers) sim.start();
  await cluster.write(20);
  await cluster.untilEqual();
  return { cluster, nemesis };
}

function listViolations(cluster: DamagedCluster): string[] {
  const failures = cluster.members.flatMap(({ name, failure }) =>
    failure === undefined ? [] : [`${name} stopped: ${failure.stack}`],
  );
  const fenced = cluster.members.filter(({ fencings }) => fencings > 0);
  return [...cluster.problems, ...failures, ...fenced.map(({ name }) => `${name} was fenced`)];
}

/**
 * Counts the signs that a fault was detected: quarantines, refusals to start, and processes stopped
 * by an error.
 */
function countDetections({ logMessages, world }: DamagedCluster): number {
  const quarantines = logMessages.filter(
    ({ fields }) => fields.event === 'quarantine.started',
  ).length;
  const getCount = (name: string) => world.counts.get(`disk: ${name}`) ?? 0;
  return quarantines + getCount('refused to start') + getCount('stopped by an error');
}

/** Faults that members tolerate without stopping, so no detection is expected. */
const TOLERATED_FAULTS: readonly DiskFaultKind[] = ['slow syncs', 'hung sync'];

for (const kind of DISK_FAULT_KINDS)
  test(`the disk fault "${kind}" is detected or tolerated, and loses no acknowledged write`, {
    timeout: 60_000,
  }, async () => {
    let [injected, detected] = [0, 0];
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const { cluster } = await runWithDiskFaults(seed, new Map([[kind, 700]]));
      expect([seed, listViolations(cluster)]).toEqual([seed, []]);
      injected += cluster.world.counts.get(`disk: ${kind}`) ?? 0;
      detected += countDetections(cluster);
    }
    expect(injected).toBeGreaterThan(0);
    if (!TOLERATED_FAULTS.includes(kind)) expect(detected).toBeGreaterThan(0);
  });

test(`${SEEDS} seeds with several kinds of disk fault combined lose no acknowledged write`, async () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const { cluster } = await runWithDiskFaults(seed, drawDiskFaults(new SeededRandom(~seed)));
    expect([seed, listViolations(cluster)]).toEqual([seed, []]);
  }
});

test("the simulator may damage only a minority of members' disks, and damages another only after the last one is repaired", async () => {
  const cluster = await DamagedCluster.bootstrap(1);
  await cluster.write(50);
  const [first, second] = cluster.members as [SimMember, SimMember, SimMember];
  const atlas = new FaultAtlas(cluster.members);
  expect([atlas.canDamage(first), atlas.canDamage(second)]).toEqual([true, true]);
  first.stop('kill');
  await flipLog(cluster, first);
  atlas.recordDamage(first, { kind: 'flip', name: 'log' });
  expect([atlas.canDamage(first), atlas.canDamage(second)]).toEqual([false, false]);
  first.start();
  await cluster.until('the member is up', () => first.isUp);
  expect([first.member!.core.parts.quarantine.isOn, atlas.canDamage(second)]).toEqual([
    true,
    false,
  ]);
  await cluster.untilEqual();
  expect([atlas.suspects, atlas.canDamage(first), atlas.canDamage(second)]).toEqual([
    [],
    true,
    true,
  ]);
  atlas.recordDamage(first, { kind: 'flip', name: 'identity.json' });
  first.isOut = true;
  first.stop('kill');
  await cluster.advance(1_000);
  expect([atlas.suspects, atlas.canDamage(second)]).toEqual([[first], false]);
});

test("the simulator counts a member's disk as damaged until a power loss, if the page cache hides the damage", async () => {
  const cluster = await DamagedCluster.bootstrap(1);
  const [first] = cluster.members as [SimMember, SimMember, SimMember];
  const atlas = new FaultAtlas(cluster.members);
  atlas.recordDamage(first, { kind: 'lost write', name: '', isHidden: true });
  for (const stopKind of ['kill', 'power'] as const) {
    expect(atlas.suspects).toEqual([first]);
    first.stop(stopKind);
    first.start();
    await cluster.until('the member is up', () => first.isUp);
  }
  expect(atlas.suspects).toEqual([]);
});

test('a log entry corrupted on a majority halts the cluster, which logs the location and serves no wrong data', async () => {
  const cluster = await DamagedCluster.bootstrap(8);
  await cluster.write(60);
  const damagedMembers = cluster.members.slice(1);
  for (const sim of cluster.members) sim.stop('kill');
  for (const sim of damagedMembers) expect(flipEntry(sim, 30)).toBe(true);
  for (const sim of cluster.members) sim.start();
  await cluster.advance(15_000);
  expect(cluster.leader).toBe(undefined);
  for (const sim of damagedMembers) {
    const logLines = cluster.logMessages.filter(({ member }) => member === sim.name);
    expect(logLines).toMatchObject([
      { fields: { event: 'quarantine.started' } },
      {
        fields: {
          event: 'quarantine.halted',
          quarantined: [expect.any(String), expect.any(String)],
          voters: 3,
        },
      },
    ]);
    const { reason } = logLines[0]!.fields as { reason?: string };
    expect(redact(reason!, { n: /\d+/g })).toMatchSnapshot();
    expect(await cluster.readAt(sim)).toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'not-applied',
    });
    expect(sim.member!.core.tree.revision).toBe(0);
  }
  expect(listViolations(cluster)).toEqual([]);
});
