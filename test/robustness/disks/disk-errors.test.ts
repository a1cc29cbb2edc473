/**
 * Tests that a single disk error stops the member immediately, even if the disk works afterwards.
 * No acknowledged write is lost, and the next start does not trust data that may not have reached
 * the disk.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { logEvents, logRecords } from '../../support/assertions/process-output.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  findFrameOffsets,
  listLogSegments,
  usedBytes,
} from '../../support/fault-injection/byte-editor.js';
import {
  expectNoWritesLost,
  findMemberByRole,
  startClusterUnderLoad,
  startLoadOn,
  waitForExit,
  waitForWrites,
} from '../../support/fault-injection/cluster-under-load.js';
import { ext4Missing, SmallDisk } from '../../support/fault-injection/small-disk.js';
import {
  injectFault,
  injectFaultFromStart,
  straceSkipReason,
  traceFromStart,
} from '../../support/fault-injection/strace.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

let sharedCluster: ProcessCluster;
let closeCluster: (() => Promise<void>) | undefined;

beforeAll(async () => {
  sharedCluster = await ProcessCluster.start({
    onEnd: (cleanup) => {
      closeCluster = cleanup;
    },
  });
});

afterAll(() => closeCluster?.());

const WRITE_SYSCALLS = 'pwrite64,pwritev';

type FailureCase = readonly [
  id: string,
  what: string,
  role: 'leader' | 'follower',
  calls: string,
  inject: string,
  code: string,
];

/**
 * Disk errors to inject with strace. With the strace option `when=1`, the system call fails only
 * once and the disk works normally afterwards.
 */
const FAILURES: readonly FailureCase[] = [
  ['C5', 'a write of the leader fails', 'leader', WRITE_SYSCALLS, 'error=EIO:when=1', 'EIO'],
  ['C6', 'a write of a follower fails once', 'follower', WRITE_SYSCALLS, 'error=EIO:when=1', 'EIO'],
  ['C17', 'the file system turns read-only', 'follower', WRITE_SYSCALLS, 'error=EROFS', 'EROFS'],
  ['C5', 'every write of a follower fails', 'follower', WRITE_SYSCALLS, 'error=EIO', 'EIO'],
];

test.for(FAILURES)(
  '%s: when %s, the member stops immediately and no acknowledged write is lost',
  { timeout: 60_000 },
  async ([_, description, role, calls, inject, code], context) => {
    skipIfMissing(context, straceSkipReason);
    const fixture = await startLoadOn(sharedCluster, {
      parent: `/${description.replaceAll(' ', '-')}`,
    });
    const { name, pid, dataDir } = await findMemberByRole(sharedCluster, role);
    await injectFault(pid!, { calls, inject, paths: listLogSegments(dataDir) });
    const exit = await waitForExit(sharedCluster, name);
    expect(exit.code).toBe(1);
    expect(exit.log).toContain(code);
    await waitForWrites(fixture.load, 50);
    sharedCluster.start(name);
    await sharedCluster.untilReady(name);
    expect(logEvents(sharedCluster.member(name).log)).not.toContain('quarantine.started');
    await expectNoWritesLost(fixture);
  },
);

test('C6: after a failed log write, the restarted member writes its last log record again to make sure it is on disk', async (context) => {
  skipIfMissing(context, straceSkipReason);
  const fixture = await startLoadOn(sharedCluster, { parent: '/tail' });
  const { name, pid, dataDir } = await findMemberByRole(sharedCluster, 'follower');
  const log = listLogSegments(dataDir).at(-1)!;
  await injectFault(pid!, { calls: WRITE_SYSCALLS, inject: 'error=EIO:when=1', paths: [log] });
  await waitForExit(sharedCluster, name);
  const bytes = readFileSync(log);
  const lastFrameOffset = findFrameOffsets(bytes).at(-1)!;
  expect(lastFrameOffset).toBeLessThan(usedBytes(bytes));
  const traceFile = join(sharedCluster.dir, 'record');
  sharedCluster.start(name, { prefix: traceFromStart(`${WRITE_SYSCALLS},openat`, traceFile) });
  await sharedCluster.untilReady(name);
  const calls = readFileSync(traceFile, 'utf8').split('\n');
  const logSyscalls = calls.filter((call) => call.includes(log));
  // The log is read first and then reopened with O_DSYNC, so that a write is durable when it
  // returns.
  const openIndex = logSyscalls.findLastIndex((call) => call.includes('O_DSYNC'));
  expect(logSyscalls[openIndex + 1]).toMatch(new RegExp(`pwrite.*, ${lastFrameOffset}\\)`));
  await sharedCluster.restart(name);
  await expectNoWritesLost(fixture);
});

test('C5: a member whose log cannot be read exits and leaves the log unmodified', async (context) => {
  skipIfMissing(context, straceSkipReason);
  const fixture = await startLoadOn(sharedCluster, { parent: '/read' });
  const { name, dataDir } = await findMemberByRole(sharedCluster, 'follower');
  await sharedCluster.kill(name);
  const log = listLogSegments(dataDir).at(-1)!;
  const before = readFileSync(log);
  const readFault = { calls: 'pread64,preadv', inject: 'error=EIO', paths: [log] };
  sharedCluster.start(name, { prefix: injectFaultFromStart(readFault) });
  const exit = await waitForExit(sharedCluster, name);
  expect(exit.code).toBe(1);
  expect(exit.log).toContain('EIO');
  expect(readFileSync(log).equals(before)).toBe(true);
  sharedCluster.start(name);
  await sharedCluster.untilReady(name);
  await expectNoWritesLost(fixture);
});

test('C8: no acknowledged write is lost when all members lose power at once', async (context) => {
  skipIfMissing(context, ext4Missing);
  const disk = SmallDisk.mount('ext4', 256 * 1024 * 1024);
  const fixture = await startClusterUnderLoad({ dataDir: (name) => join(disk.path, name) });
  await waitForWrites(fixture.load, 200);
  disk.cutPower();
  const names = fixture.cluster.members.map(({ name }) => name);
  await Promise.all(names.map((name) => fixture.cluster.kill(name)));
  disk.powerOn();
  await fixture.cluster.startAll();
  for (const name of names)
    expect(logEvents(fixture.cluster.member(name).log)).not.toContain('quarantine.started');
  await expectNoWritesLost(fixture);
});

/**
 * This must be the last test that uses the shared cluster, because the member whose data directory
 * it deletes never rejoins.
 */
test('C17: a member whose data directory is deleted stops, and cannot restart under its old identity', async () => {
  const fixture = await startLoadOn(sharedCluster, { parent: '/removed' });
  const { name, dataDir } = await findMemberByRole(fixture.cluster, 'follower');
  rmSync(dataDir, { recursive: true });
  const exit = await waitForExit(fixture.cluster, name);
  expect(exit.code).toBe(1);
  const [failure] = logRecords(exit.log, 'member.failed');
  expect(String(failure?.error).split('\n')[0]).toMatchInlineSnapshot(
    `"Error: the log was removed from the data directory, or its volume was unmounted: restore it and restart this member"`,
  );
  await waitForWrites(fixture.load, 50);
  fixture.cluster.start(name);
  expect((await waitForExit(fixture.cluster, name)).log).toContain('--join');
  await fixture.load.stop();
  expect(fixture.load.failures).toEqual([]);
  expect(await fixture.load.compare()).toEqual({ lost: [], twice: [], unwanted: [] });
});
