/**
 * Tests that a single disk error stops the member immediately, even if the disk works afterwards.
 * No acknowledged write is lost, and the next start does not trust data that may not have reached
 * the disk.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { findFrameOffsets, listLogSegments, usedBytes } from '../../support/byte-editor.js';
import { TestCluster } from '../../support/cluster.js';
import {
  expectNoWritesLost,
  findMemberByRole,
  startRig,
  startRigOn,
  waitForExit,
  waitForWrites,
} from '../../support/fault-rig.js';
import { skipIfMissing } from '../../support/needs.js';
import { logEvents, logRecords } from '../../support/process-output.js';
import { ext4Missing, SmallDisk } from '../../support/small-disk.js';
import {
  injectFault,
  injectFaultFromStart,
  straceSkipReason,
  traceFromStart,
} from '../../support/strace.js';

let shared: TestCluster;
let close: (() => Promise<void>) | undefined;

beforeAll(async () => {
  shared = await TestCluster.start({
    onEnd: (end) => {
      close = end;
    },
  });
});

afterAll(() => close?.());

const WRITES = 'pwrite64,pwritev';

type Failure = readonly [
  id: string,
  what: string,
  role: 'leader' | 'follower',
  calls: string,
  inject: string,
  code: string,
];

/**
 * Disk errors to inject. With `when=1` the call fails once and the disk works normally afterwards.
 */
const FAILURES: readonly Failure[] = [
  ['C5', 'a write of the leader fails', 'leader', WRITES, 'error=EIO:when=1', 'EIO'],
  ['C6', 'a write of a follower fails once', 'follower', WRITES, 'error=EIO:when=1', 'EIO'],
  ['C17', 'the file system turns read-only', 'follower', WRITES, 'error=EROFS', 'EROFS'],
  ['C5', 'every write of a follower fails', 'follower', WRITES, 'error=EIO', 'EIO'],
];

test.for(FAILURES)(
  '%s: when %s, the member stops immediately and no acknowledged write is lost',
  { timeout: 60_000 },
  async ([_, what, role, calls, inject, code], context) => {
    skipIfMissing(context, straceSkipReason);
    const rig = await startRigOn(shared, { parent: `/${what.replaceAll(' ', '-')}` });
    const { name, pid, dataDir } = await findMemberByRole(shared, role);
    await injectFault(pid!, { calls, inject, paths: listLogSegments(dataDir) });
    const end = await waitForExit(shared, name);
    expect(end.code).toBe(1);
    expect(end.log).toContain(code);
    await waitForWrites(rig.load, 50);
    shared.start(name);
    await shared.untilReady(name);
    expect(logEvents(shared.member(name).log)).not.toContain('quarantine.started');
    await expectNoWritesLost(rig);
  },
);

test('C6: after a failed log write, the next start rewrites the last log record', async (context) => {
  skipIfMissing(context, straceSkipReason);
  const rig = await startRigOn(shared, { parent: '/tail' });
  const { name, pid, dataDir } = await findMemberByRole(shared, 'follower');
  const log = listLogSegments(dataDir).at(-1)!;
  await injectFault(pid!, { calls: WRITES, inject: 'error=EIO:when=1', paths: [log] });
  await waitForExit(shared, name);
  const bytes = readFileSync(log);
  const last = findFrameOffsets(bytes).at(-1)!;
  expect(last).toBeLessThan(usedBytes(bytes));
  const record = join(shared.dir, 'record');
  shared.start(name, { prefix: traceFromStart(`${WRITES},openat`, record) });
  await shared.untilReady(name);
  const calls = readFileSync(record, 'utf8').split('\n');
  const onLog = calls.filter((call) => call.includes(log));
  // The log is read first and then reopened with O_DSYNC, so that a write is durable when it
  // returns.
  const opened = onLog.findLastIndex((call) => call.includes('O_DSYNC'));
  expect(onLog[opened + 1]).toMatch(new RegExp(`pwrite.*, ${last}\\)`));
  await shared.restart(name);
  await expectNoWritesLost(rig);
});

test('C5: a member whose log cannot be read exits and leaves the log unmodified', async (context) => {
  skipIfMissing(context, straceSkipReason);
  const rig = await startRigOn(shared, { parent: '/read' });
  const { name, dataDir } = await findMemberByRole(shared, 'follower');
  await shared.kill(name);
  const log = listLogSegments(dataDir).at(-1)!;
  const before = readFileSync(log);
  const reads = { calls: 'pread64,preadv', inject: 'error=EIO', paths: [log] };
  shared.start(name, { prefix: injectFaultFromStart(reads) });
  const end = await waitForExit(shared, name);
  expect(end.code).toBe(1);
  expect(end.log).toContain('EIO');
  expect(readFileSync(log).equals(before)).toBe(true);
  shared.start(name);
  await shared.untilReady(name);
  await expectNoWritesLost(rig);
});

test('C8: no acknowledged write is lost when all members lose power at once', async (context) => {
  skipIfMissing(context, ext4Missing);
  const disk = SmallDisk.mount('ext4', 256 * 1024 * 1024);
  const rig = await startRig({ dataDir: (name) => join(disk.path, name) });
  await waitForWrites(rig.load, 200);
  disk.cutPower();
  const names = rig.cluster.members.map(({ name }) => name);
  await Promise.all(names.map((name) => rig.cluster.kill(name)));
  disk.powerOn();
  await rig.cluster.startAll();
  for (const name of names)
    expect(logEvents(rig.cluster.member(name).log)).not.toContain('quarantine.started');
  await expectNoWritesLost(rig);
});

/** This must be the last test on the shared cluster, because the member never rejoins it. */
test('C17: a member whose data directory is deleted stops, and cannot restart under its old identity', async () => {
  const rig = await startRigOn(shared, { parent: '/removed' });
  const { name, dataDir } = await findMemberByRole(rig.cluster, 'follower');
  rmSync(dataDir, { recursive: true });
  const end = await waitForExit(rig.cluster, name);
  expect(end.code).toBe(1);
  const [failure] = logRecords(end.log, 'member.failed');
  expect(String(failure?.error).split('\n')[0]).toMatchInlineSnapshot(
    `"Error: the log was removed from the data directory, or its volume was unmounted: restore it and restart this member"`,
  );
  await waitForWrites(rig.load, 50);
  rig.cluster.start(name);
  expect((await waitForExit(rig.cluster, name)).log).toContain('--join');
  await rig.load.stop();
  expect(rig.load.failures).toEqual([]);
  expect(await rig.load.compare()).toEqual({ lost: [], twice: [], unwanted: [] });
});
