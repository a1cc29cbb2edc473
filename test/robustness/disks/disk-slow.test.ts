/**
 * Tests that a disk that is slow but not stalled slows down only its own member and loses no
 * acknowledged write. Runs a real member under strace, which delays its disk system calls.
 */
import { expect, test } from 'vitest';
import { logEvents } from '../../support/assertions/process-output.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  connectClient,
  expectNoWritesLost,
  findMemberByRole,
  startClusterUnderLoad,
  startLoadOn,
  waitForWrites,
} from '../../support/fault-injection/cluster-under-load.js';
import { DISK_CALLS, injectFault, straceSkipReason } from '../../support/fault-injection/strace.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

test('C1: a leader whose syncs take 300 ms stays the leader and loses no write', async (context) => {
  skipIfMissing(context, straceSkipReason);
  const fixture = await startClusterUnderLoad();
  const { name, pid } = await findMemberByRole(fixture.cluster, 'leader');
  const stopTampering = await injectFault(pid!, { calls: DISK_CALLS, inject: 'delay_exit=300000' });
  await waitForWrites(fixture.load, 200);
  expect(await fixture.cluster.untilLeader()).toBe(name);
  expect(logEvents(fixture.cluster.member(name).log)).not.toContain('disk.stalled');
  await stopTampering();
  await expectNoWritesLost(fixture);
});

test('C1: a follower whose syncs take one second does not delay write acknowledgements', async (context) => {
  skipIfMissing(context, straceSkipReason);
  const cluster = await ProcessCluster.start();
  const leader = await findMemberByRole(cluster, 'leader');
  const { pid } = await findMemberByRole(cluster, 'follower');
  const fixture = await startLoadOn(cluster, { client: connectClient([leader.clientAddress]) });
  const stopTampering = await injectFault(pid!, {
    calls: DISK_CALLS,
    inject: 'delay_exit=1000000',
  });
  const startCount = fixture.load.count;
  const startMs = performance.now();
  await waitForWrites(fixture.load, 400);
  const intervalCount = (performance.now() - startMs) / 100;
  const acknowledged = fixture.load.acknowledgedAtMs.slice(startCount);
  const activeIntervals = new Set(acknowledged.map((atMs) => Math.floor((atMs - startMs) / 100)));
  // If writes waited for the one-second sync, only one in ten 100 ms intervals would contain an
  // acknowledgement.
  expect(activeIntervals.size).toBeGreaterThan(intervalCount / 2);
  await stopTampering();
  await expectNoWritesLost(fixture);
});
