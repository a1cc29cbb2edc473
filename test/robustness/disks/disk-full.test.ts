/**
 * Tests that a full disk stops its member with a clear error, and that nothing it could not store
 * is acknowledged. The other members keep serving, and the member recovers once space is freed. The
 * member runs on its own small disk; disk-full-syscalls.test.ts injects ENOSPC instead.
 */
import { expect, test } from 'vitest';
import { logEvents } from '../../support/assertions/process-output.js';
import {
  expectNoWritesLost,
  killUntilLogTrimmed,
  startClusterUnderLoad,
  waitForExit,
  waitForWrites,
} from '../../support/fault-injection/cluster-under-load.js';
import { until } from '../../support/fault-injection/drill.js';
import { SmallDisk, tmpfsMissing } from '../../support/fault-injection/small-disk.js';
import { faultyMemberLaunch } from '../../support/fault-injection/strace.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const DISK_BYTES = 24 * 1024 * 1024;

test('C3: a member warns about low disk space, stops when the disk is full, and recovers once space is freed', async (context) => {
  skipIfMissing(context, tmpfsMissing);
  const disk = SmallDisk.mount('tmpfs', DISK_BYTES);
  const dataDir = (name: string) => (name === 'r2' ? `${disk.path}/r2` : undefined);
  const fixture = await startClusterUnderLoad({ dataDir }, { bytes: 4_000 });
  const { cluster, load } = fixture;
  await until(() => logEvents(cluster.member('r2').log).includes('disk.low'), 'it warns');
  disk.fill();
  const { code, log } = await waitForExit(cluster, 'r2');
  expect(code).toBe(1);
  expect(log).toContain('ENOSPC');
  await waitForWrites(load, 100);
  await load.stop(); // Stop writing, or on a slow machine the data would grow too large for the small test disk.

  cluster.start('r2');
  expect((await waitForExit(cluster, 'r2')).code).toBe(1);
  expect(cluster.member('r2').log).toMatch(/no space left|ENOSPC/i);
  disk.empty();
  cluster.start('r2');
  await cluster.untilReady('r2');
  await expectNoWritesLost(fixture);
});

test('C4: a member stops when its disk fills up during a snapshot download, and downloads it again once space is freed', async (context) => {
  skipIfMissing(context, tmpfsMissing);
  const disk = SmallDisk.mount('tmpfs', DISK_BYTES);
  const dataDir = (name: string) => (name === 'r2' ? `${disk.path}/r2` : undefined);
  const limits = { CHECKPOINT_ENTRIES: 100, LOG_RETAINED_BYTES: 0, LOG_SEGMENT_BYTES: 1024 * 1024 };
  const fixture = await startClusterUnderLoad(
    { dataDir, launch: faultyMemberLaunch({ limits }) },
    { bytes: 8_000 },
  );
  const { cluster, load } = fixture;
  await killUntilLogTrimmed(cluster, 'r2');
  await until(() => load.count > 500, 'the state is larger than the free space');
  await load.stop(); // Stop writing, or on a slow machine the data would grow too large for the small test disk.
  disk.fill(2 * 1024 * 1024);
  cluster.start('r2');
  const { code, log } = await waitForExit(cluster, 'r2');
  expect(code).toBe(1);
  expect(log).toMatch(/No space left|ENOSPC/i);
  disk.empty();
  cluster.start('r2');
  await cluster.untilReady('r2');
  await expectNoWritesLost(fixture);
});
