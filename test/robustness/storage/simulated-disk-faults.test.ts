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
import { redact } from '../../support/redact.js';

/** Checkpoints frequently, so that there are stored states and short logs to damage. */
const SHORT_LOG = { checkpointEntries: 20, checkpointIntervalMs: 500, logRetainedBytes: 0 };
const WRITES = Number(process.env.SIM_DISK_WRITES ?? 120);
const SEEDS = Number(process.env.SIM_DISK_SEEDS ?? 3);
const FIRST_SEED = Number(process.env.SIM_DISK_FIRST ?? 1);

async function disturbed(seed: number, rates: DiskFaultRates) {
  const random = new SeededRandom(seed);
  const cluster = await DamagedCluster.founded(seed, random.pick([SHORT_LOG, SHORT_LOG, {}]));
  await cluster.write(40);
  const nemesis = createDiskNemesis(cluster, random, rates);
  const stop = nemesis.start();
  await cluster.write(WRITES);
  stop();
  for (const sim of cluster.standing) sim.start();
  await cluster.write(20);
  await cluster.untilEqual();
  return { cluster, nemesis };
}

function problemsOf(cluster: DamagedCluster): string[] {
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
function findingsOf({ said, world }: DamagedCluster): number {
  const quarantines = said.filter(({ fields }) => fields.event === 'quarantine.started').length;
  const counted = (what: string) => world.counts.get(`disk: ${what}`) ?? 0;
  return quarantines + counted('refused to start') + counted('stopped by an error');
}

/** Faults that members tolerate without stopping, so no detection is expected. */
const BORNE: readonly DiskFaultKind[] = ['slow syncs', 'hung sync'];

for (const kind of DISK_FAULT_KINDS)
  test(`the disk fault "${kind}" is detected or tolerated, and loses no acknowledged write`, { timeout: 60_000 }, async () => {
    let [struck, found] = [0, 0];
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const { cluster } = await disturbed(seed, new Map([[kind, 700]]));
      expect([seed, problemsOf(cluster)]).toEqual([seed, []]);
      struck += cluster.world.counts.get(`disk: ${kind}`) ?? 0;
      found += findingsOf(cluster);
    }
    expect(struck).toBeGreaterThan(0);
    if (!BORNE.includes(kind)) expect(found).toBeGreaterThan(0);
  });

test(`${SEEDS} seeds with several kinds of disk fault combined lose no acknowledged write`, async () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const { cluster } = await disturbed(seed, drawDiskFaults(new SeededRandom(~seed)));
    expect([seed, problemsOf(cluster)]).toEqual([seed, []]);
  }
});

test('FaultAtlas allows damage on only a minority of members, and more only after the last is repaired', async () => {
  const cluster = await DamagedCluster.founded(1);
  await cluster.write(50);
  const [one, other] = cluster.members as [SimMember, SimMember, SimMember];
  const atlas = new FaultAtlas(cluster.members);
  expect([atlas.admits(one), atlas.admits(other)]).toEqual([true, true]);
  one.stop('kill');
  await flipLog(cluster, one);
  atlas.damaged(one, { kind: 'flip', name: 'log' });
  expect([atlas.admits(one), atlas.admits(other)]).toEqual([false, false]);
  one.start();
  await cluster.until('the member is up', () => one.isUp);
  expect([one.member!.core.parts.quarantine.isOn, atlas.admits(other)]).toEqual([true, false]);
  await cluster.untilEqual();
  expect([atlas.suspects, atlas.admits(one), atlas.admits(other)]).toEqual([[], true, true]);
  atlas.damaged(one, { kind: 'flip', name: 'identity.json' });
  one.isOut = true;
  one.stop('kill');
  await cluster.pass(1_000);
  expect([atlas.suspects, atlas.admits(other)]).toEqual([[one], false]);
});

test('FaultAtlas counts damage hidden by the page cache as present until the member has lost power', async () => {
  const cluster = await DamagedCluster.founded(1);
  const [one] = cluster.members as [SimMember, SimMember, SimMember];
  const atlas = new FaultAtlas(cluster.members);
  atlas.damaged(one, { kind: 'lost write', name: '', isHidden: true });
  for (const how of ['kill', 'power'] as const) {
    expect(atlas.suspects).toEqual([one]);
    one.stop(how);
    one.start();
    await cluster.until('the member is up', () => one.isUp);
  }
  expect(atlas.suspects).toEqual([]);
});

test('a log entry corrupted on a majority halts the cluster, which logs the location and serves no wrong data', async () => {
  const cluster = await DamagedCluster.founded(8);
  await cluster.write(60);
  const bad = cluster.members.slice(1);
  for (const sim of cluster.members) sim.stop('kill');
  for (const sim of bad) expect(flipEntry(sim, 30)).toBe(true);
  for (const sim of cluster.members) sim.start();
  await cluster.pass(15_000);
  expect(cluster.leader).toBe(undefined);
  for (const sim of bad) {
    const said = cluster.said.filter(({ member }) => member === sim.name);
    expect(said).toMatchObject([
      { fields: { event: 'quarantine.started' } },
      {
        fields: {
          event: 'quarantine.halted',
          quarantined: [expect.any(String), expect.any(String)],
          voters: 3,
        },
      },
    ]);
    const { reason } = said[0]!.fields as { reason?: string };
    expect(redact(reason!, { n: /\d+/g })).toMatchSnapshot();
    expect(await cluster.ask(sim)).toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
    expect(sim.member!.core.tree.revision).toBe(0);
  }
  expect(problemsOf(cluster)).toEqual([]);
});
