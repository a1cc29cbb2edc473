/**
 * Tests that stored state that is corrupted, on disk or in transit to another member, is never
 * served. Checksums or the digest detect it, and it is set aside and fetched again. Files left over
 * from a crash are harmless.
 */
import { copyFileSync, existsSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  findLatestStateDir,
  flipBit,
  flipBitBeforeEnd,
  listLogSegments,
  listMatchingFiles,
  readUsedBytes,
} from '../../support/byte-editor.js';
import { TestCluster, type TestMember } from '../../support/cluster.js';
import { until } from '../../support/drill.js';
import {
  expectNoWritesLost,
  type FaultRig,
  findMemberByRole,
  killUntilLogTrimmed,
  startRig,
  startRigOn,
  waitForWrites,
} from '../../support/fault-rig.js';
import { logEvents, logRecords } from '../../support/process-output.js';
import { faultyMemberLaunch } from '../../support/strace.js';

/** Limits that cause frequent checkpoints and small log segments. */
const LIMITS = { CHECKPOINT_ENTRIES: 60, LOG_RETAINED_BYTES: 0, LOG_SEGMENT_BYTES: 64 * 1024 };
const launch = faultyMemberLaunch({ limits: LIMITS });

let cluster: TestCluster;
let close: (() => Promise<void>) | undefined;
let victim: TestMember;
let rig: FaultRig;

beforeAll(async () => {
  cluster = await TestCluster.start({
    launch,
    onEnd: (end) => {
      close = end;
    },
  });
  victim = await findMemberByRole(cluster, 'follower');
});

afterAll(() => close?.());

async function startsWell(): Promise<string> {
  cluster.start(victim.name);
  await cluster.untilReady(victim.name);
  await expectNoWritesLost(rig);
  return cluster.member(victim.name).log;
}

const somewhere = (file: string) => flipBit(file, 0.3);
/**
 * A LevelDB table ends with its index, a checksum, and a 48-byte footer that points to the index.
 */
const inIndex = (file: string) => flipBitBeforeEnd(file, 62);
const inFooter = (file: string) => flipBitBeforeEnd(file, 44);

type Flip = readonly [
  what: string,
  name: RegExp,
  damage: (file: string) => void,
  isQuarantined: boolean,
];

/**
 * Each case corrupts the newest state file of one kind. Damage to LevelDB's own log needs no
 * quarantine: LevelDB drops its tail, and the Raft log still has those entries.
 */
test.each<Flip>([
  ['log', /^\d+\.log$/, somewhere, false],
  ['table-index', /^\d+\.ldb$/, inIndex, true],
  ['table', /^\d+\.ldb$/, somewhere, true],
  ['table-footer', /^\d+\.ldb$/, inFooter, true],
  ['MANIFEST', /^MANIFEST-/, somewhere, true],
  ['CURRENT', /^CURRENT$/, somewhere, true],
])(
  "C11, C13: a bit flipped in the state's LevelDB %s file is never served and loses no write",
  async (...of) => {
    const [what, name, damage, isQuarantined] = of;
    await cluster.untilReady(victim.name);
    rig = await startRigOn(cluster, { parent: `/state-${what}` });
    await waitForWrites(rig.load, 100);
    // On startup, LevelDB compacts its own log into a table.
    await cluster.restart(victim.name);
    const newest = () =>
      listMatchingFiles(findLatestStateDir(victim.dataDir), name).findLast(
        (file) => readUsedBytes(file) > 0,
      );
    await waitForWrites(rig.load, 100);
    await until(() => newest() !== undefined, `a checkpoint writes to its ${what}`);
    await cluster.kill(victim.name);
    damage(newest()!);
    const log = await startsWell();
    if (isQuarantined) expect(logEvents(log)).toContain('quarantine.started');
  },
  60_000,
);

test('C15: leftover log segments that should have been deleted are removed at the next start', async () => {
  await cluster.untilReady(victim.name);
  rig = await startRigOn(cluster, { parent: '/stale', bytes: 1_000 });
  await waitForWrites(rig.load, 60);
  const old = listLogSegments(victim.dataDir)[0]!;
  const kept = join(cluster.dir, basename(old));
  copyFileSync(old, kept);
  await until(() => !existsSync(old), 'the segment is dropped');
  await waitForWrites(rig.load, 100);
  await cluster.kill(victim.name);
  copyFileSync(kept, old);
  expect(logEvents(await startsWell())).not.toContain('quarantine.started');
  expect(existsSync(old)).toBe(false);
});

test('C13: a state that is corrupted in transit is rejected by its digest and fetched again', async () => {
  const transit = faultyMemberLaunch({ limits: LIMITS, affliction: 'transit' });
  const rigged = await startRig({ launch: transit }, { bytes: 500 });
  const { cluster: own } = rigged;
  const { name } = await findMemberByRole(own, 'follower');
  await killUntilLogTrimmed(own, name);
  own.start(name);
  await own.untilReady(name);
  await until(() => own.member(name).log.includes('does not match its digest'), 'it is refused');
  await expectNoWritesLost(rigged);
});

test('C19: when a majority has the same log record corrupted, the cluster halts and logs why', async () => {
  const rigged = await startRig();
  const { cluster: own, load, client } = rigged;
  await load.stop();
  await Promise.all(own.members.map(({ name }) => own.kill(name)));
  for (const { dataDir } of own.members.slice(0, 2)) flipBit(listLogSegments(dataDir)[0]!, 0.4);
  for (const { name } of own.members) own.start(name);
  const records = (name: string, event: string) => logRecords(own.member(name).log, event);
  const isTwoOfThree = ({ quarantined, voters }: Record<string, unknown>) =>
    (quarantined as unknown[]).length === 2 && voters === 3;
  for (const name of ['r1', 'r2', 'r3'])
    await until(() => records(name, 'quarantine.halted').some(isTwoOfThree), `${name} says it`);
  // The logged reason names the segment and the offset.
  for (const name of ['r1', 'r2'])
    expect(records(name, 'quarantine.started')[0]?.reason).toMatch(/\b1\b.*\b\d+/);
  const attempt = client.create('/after', '', { timeoutMs: 1_000 });
  await expect(attempt).rejects.toThrow();
  for (const { dataDir } of own.members.slice(0, 2))
    expect(readdirSync(dataDir).some((file) => file.startsWith('damaged-log-'))).toBe(true);
});
