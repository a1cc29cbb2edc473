/**
 * Like disk-full.test.ts, but injects ENOSPC into single system calls: the leader's log write and a
 * follower's checkpoint.
 */
import { expect, test } from 'vitest';
import { logEvents } from '../../support/assertions/process-output.js';
import {
  findLatestStateDir,
  listMatchingFiles,
} from '../../support/fault-injection/byte-editor.js';
import {
  expectNoWritesLost,
  findMemberByRole,
  startClusterUnderLoad,
  waitForExit,
  waitForWrites,
} from '../../support/fault-injection/cluster-under-load.js';
import {
  faultyMemberLaunch,
  injectFault,
  straceSkipReason,
} from '../../support/fault-injection/strace.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

test("C3: when the leader's log write fails with ENOSPC, another member takes over and the write is applied once", async (context) => {
  skipIfMissing(context, straceSkipReason);
  const fixture = await startClusterUnderLoad();
  const { cluster, load } = fixture;
  const leader = await findMemberByRole(cluster, 'leader');
  await injectFault(leader.pid!, {
    calls: 'pwrite64,pwritev',
    inject: 'error=ENOSPC',
    paths: listMatchingFiles(leader.dataDir, /^log-.*\.wal$/),
  });
  const { code, log } = await waitForExit(cluster, leader.name);
  expect(code).toBe(1);
  expect(log).toContain('ENOSPC');
  await waitForWrites(load, 100);
  cluster.start(leader.name);
  await cluster.untilReady(leader.name);
  await expectNoWritesLost(fixture);
});

test('C4: when a checkpoint fails with ENOSPC, the member stops and restarts from its previous state', async (context) => {
  skipIfMissing(context, straceSkipReason);
  const launch = faultyMemberLaunch({ limits: { CHECKPOINT_ENTRIES: 100 } });
  const fixture = await startClusterUnderLoad({ launch });
  const { cluster, load } = fixture;
  const { name, pid, dataDir } = await findMemberByRole(cluster, 'follower');
  await waitForWrites(load, 150);
  const paths = listMatchingFiles(findLatestStateDir(dataDir), /\.(log|ldb)$/);
  await injectFault(pid!, { calls: 'write,fdatasync', inject: 'error=ENOSPC', paths });
  const { code, log } = await waitForExit(cluster, name);
  expect(code).toBe(1);
  expect(log).toMatch(/No space left/i);
  await waitForWrites(load, 100);
  cluster.start(name);
  await cluster.untilReady(name);
  expect(logEvents(cluster.member(name).log)).not.toContain('quarantine.started');
  await expectNoWritesLost(fixture);
});
