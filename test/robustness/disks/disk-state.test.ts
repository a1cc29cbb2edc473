/**
 * Tests that a member never serves a checkpoint that was corrupted on disk or in transit from
 * another member. Checksums or the state digest (a hash of the whole state) detect the damage, and
 * the member fetches a fresh copy. Also tests that files left over from a crash are harmless.
 */
import { copyFileSync, existsSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { logEvents, logRecords } from '../../support/assertions/process-output.js';
import { ProcessCluster, type TestMember } from '../../support/clusters/processes.js';
import {
  findLatestStateDir,
  flipBit,
  flipBitBeforeEnd,
  listLogSegments,
  listMatchingFiles,
  readUsedBytes,
} from '../../support/fault-injection/byte-editor.js';
import {
  type ClusterUnderLoad,
  expectNoWritesLost,
  findMemberByRole,
  killUntilLogTrimmed,
  startClusterUnderLoad,
  startLoadOn,
  waitForWrites,
} from '../../support/fault-injection/cluster-under-load.js';
import { until } from '../../support/fault-injection/drill.js';
import { faultyMemberLaunch } from '../../support/fault-injection/strace.js';

/** Limits that cause frequent checkpoints and small log segments. */
const LIMITS = { CHECKPOINT_ENTRIES: 60, LOG_RETAINED_BYTES: 0, LOG_SEGMENT_BYTES: 64 * 1024 };
const launch = faultyMemberLaunch({ limits: LIMITS });

let cluster: ProcessCluster;
let closeCluster: (() => Promise<void>) | undefined;
let victim: TestMember;
let fixture: ClusterUnderLoad;

beforeAll(async () => {
  cluster = await ProcessCluster.start({
    launch,
    onEnd: (cleanup) => {
      closeCluster = cleanup;
    },
  });
  victim = await findMemberByRole(cluster, 'follower');
});

afterAll(() => closeCluster?.());

async function restartAndVerify(): Promise<string> {
  cluster.start(victim.name);
  await cluster.untilReady(victim.name);
  await expectNoWritesLost(fixture);
  return cluster.member(victim.name).log;
}

const corruptBody = (file: string) => flipBit(file, 0.3);
/**
 * Flips a bit in the index of a LevelDB table file. The file ends with the index, a checksum and a
 * 48-byte footer, so byte 62 from the end lies in the index.
 */
const corruptIndex = (file: string) => flipBitBeforeEnd(file, 62);
const corruptFooter = (file: string) => flipBitBeforeEnd(file, 44);

type BitFlipCase = readonly [
  what: string,
  name: RegExp,
  damage: (file: string) => void,
  isQuarantined: boolean,
];

/**
 * Each case corrupts the newest LevelDB file of one kind in a member's checkpoint. The member must
 * then resynchronize in quarantine, except after damage to LevelDB's own log: LevelDB drops the
 * damaged tail, and the Raft log still has those entries.
 */
test.each<BitFlipCase>([
  ['log', /^\d+\.log$/, corruptBody, false],
  ['table-index', /^\d+\.ldb$/, corruptIndex, true],
  ['table', /^\d+\.ldb$/, corruptBody, true],
  ['table-footer', /^\d+\.ldb$/, corruptFooter, true],
  ['MANIFEST', /^MANIFEST-/, corruptBody, true],
  ['CURRENT', /^CURRENT$/, corruptBody, true],
])(
  'C11, C13: after a bit flip in its LevelDB %s file, a member serves no corrupt data and loses no write',
  async (...testCase) => {
    const [fileKind, name, damage, isQuarantined] = testCase;
    await cluster.untilReady(victim.name);
    fixture = await startLoadOn(cluster, { parent: `/state-${fileKind}` });
    await waitForWrites(fixture.load, 100);
    // On startup, LevelDB compacts its own log into a table.
    await cluster.restart(victim.name);
    const newest = () =>
      listMatchingFiles(findLatestStateDir(victim.dataDir), name).findLast(
        (file) => readUsedBytes(file) > 0,
      );
    await waitForWrites(fixture.load, 100);
    await until(() => newest() !== undefined, `a checkpoint writes to its ${fileKind}`);
    await cluster.kill(victim.name);
    damage(newest()!);
    const log = await restartAndVerify();
    if (isQuarantined) expect(logEvents(log)).toContain('quarantine.started');
  },
  60_000,
);

test('C15: leftover log segments that should have been deleted are removed at the next start', async () => {
  await cluster.untilReady(victim.name);
  fixture = await startLoadOn(cluster, { parent: '/stale', bytes: 1_000 });
  await waitForWrites(fixture.load, 60);
  const oldSegment = listLogSegments(victim.dataDir)[0]!;
  const segmentCopy = join(cluster.dir, basename(oldSegment));
  copyFileSync(oldSegment, segmentCopy);
  await until(() => !existsSync(oldSegment), 'the segment is dropped');
  await waitForWrites(fixture.load, 100);
  await cluster.kill(victim.name);
  copyFileSync(segmentCopy, oldSegment);
  expect(logEvents(await restartAndVerify())).not.toContain('quarantine.started');
  expect(existsSync(oldSegment)).toBe(false);
});

test('C13: a snapshot that is corrupted in transit fails its hash check and is downloaded again', async () => {
  const corruptingLaunch = faultyMemberLaunch({ limits: LIMITS, affliction: 'transit' });
  const ownFixture = await startClusterUnderLoad({ launch: corruptingLaunch }, { bytes: 500 });
  const { cluster: ownCluster } = ownFixture;
  const { name } = await findMemberByRole(ownCluster, 'follower');
  await killUntilLogTrimmed(ownCluster, name);
  ownCluster.start(name);
  await ownCluster.untilReady(name);
  await until(
    () => ownCluster.member(name).log.includes('does not match its digest'),
    'it is refused',
  );
  await expectNoWritesLost(ownFixture);
});

test('C19: when a majority has the same log record corrupted, the cluster halts and logs why', async () => {
  const ownFixture = await startClusterUnderLoad();
  const { cluster: ownCluster, load, client } = ownFixture;
  await load.stop();
  await Promise.all(ownCluster.members.map(({ name }) => ownCluster.kill(name)));
  for (const { dataDir } of ownCluster.members.slice(0, 2))
    flipBit(listLogSegments(dataDir)[0]!, 0.4);
  for (const { name } of ownCluster.members) ownCluster.start(name);
  const records = (name: string, event: string) => logRecords(ownCluster.member(name).log, event);
  const isTwoOfThree = ({ quarantined, voters }: Record<string, unknown>) =>
    (quarantined as unknown[]).length === 2 && voters === 3;
  for (const name of ['r1', 'r2', 'r3'])
    await until(
      () => records(name, 'quarantine.halted').some(isTwoOfThree),
      `${name} logs that it has halted`,
    );
  // The quarantine reason in each damaged member's log must name the corrupted log segment and the
  // byte offset.
  for (const name of ['r1', 'r2'])
    expect(records(name, 'quarantine.started')[0]?.reason).toMatch(/\b1\b.*\b\d+/);
  const attempt = client.create('/after', '', { timeoutMs: 1_000 });
  await expect(attempt).rejects.toThrow();
  for (const { dataDir } of ownCluster.members.slice(0, 2))
    expect(readdirSync(dataDir).some((file) => file.startsWith('damaged-log-'))).toBe(true);
});
