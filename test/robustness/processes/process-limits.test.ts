/**
 * Tests that a member short of file descriptors, CPU or memory either sheds load or dies cleanly.
 * Acknowledged writes are preserved, and the other members keep serving.
 */
import { spawnSync } from 'node:child_process';
import { connect as dial, type Socket } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  describeMissingCgroupSupport,
  limitCpu,
  limitMemory,
} from '../../support/fault-injection/cgroup.mjs';
import {
  expectAcknowledgedWritesKept,
  expectNoWritesLost,
  findMemberByRole,
  readMetric,
  startLoadOn,
  waitForExit,
  waitForWrites,
} from '../../support/fault-injection/cluster-under-load.js';
import { until } from '../../support/fault-injection/drill.js';
import { faultyMemberLaunch } from '../../support/fault-injection/strace.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

let cluster: ProcessCluster;
let closeCluster: (() => Promise<void>) | undefined;

beforeAll(async () => {
  cluster = await ProcessCluster.start({
    onEnd: (cleanup) => {
      closeCluster = cleanup;
    },
  });
});

afterAll(() => closeCluster?.());

const prlimitMissing =
  spawnSync('prlimit', ['--version']).status === 0
    ? undefined
    : 'no prlimit: apt install util-linux';
const FILES_MAX = 400;

test('A13: a member at its file descriptor limit refuses extra clients and keeps replicating and checkpointing', async (context) => {
  skipIfMissing(context, prlimitMissing);
  const { name, clientAddress } = await findMemberByRole(cluster, 'follower');
  await cluster.kill(name);
  const limits = { CHECKPOINT_ENTRIES: 100, LOG_SEGMENT_BYTES: 64 * 1024 };
  const prefix = ['prlimit', `--nofile=${FILES_MAX}:${FILES_MAX}`];
  cluster.start(name, { prefix, ...faultyMemberLaunch({ limits }) });
  await cluster.untilReady(name);
  const { pid } = cluster.member(name);
  const checkpoint = () => readMetric(cluster.member(name), 'rollcall_checkpoint_index');
  const sockets = openSockets(clientAddress, 2 * FILES_MAX);
  await until(async () => (await refusedConnectionCount(name)) > 0, 'some are refused');
  const fixture = await startLoadOn(cluster, { parent: '/descriptors' });
  const before = await checkpoint();
  await waitForWrites(fixture.load, 300);
  await until(async () => (await checkpoint()) > before, 'checkpoints are taken');
  for (const socket of sockets) socket.destroy();
  await expectNoWritesLost(fixture);
  expect(cluster.member(name).pid).toBe(pid);
  await cluster.restart(name);
});

function openSockets(address: string, count: number): Socket[] {
  const [host, port] = address.split(':') as [string, string];
  const sockets = Array.from({ length: count }, () => dial(Number(port), host));
  for (const socket of sockets) socket.on('error', () => {});
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
  });
  return sockets;
}

const refusedConnectionCount = (name: string) =>
  readMetric(cluster.member(name), 'rollcall_connections_refused_total');

/**
 * Removes a member's cgroup after the test. If the test failed while the member was still limited,
 * the member is restarted first, because the next test uses the same cluster.
 */
function removeAfterTest(name: string, limit: { remove(): Promise<void> }): void {
  const { pid } = cluster.member(name);
  onTestFinished(async () => {
    try {
      if (cluster.member(name).pid === pid) await cluster.restart(name);
    } finally {
      await limit.remove();
    }
  });
}

test('A9: no write is lost when the leader is throttled to a tenth of a CPU', async (context) => {
  skipIfMissing(context, describeMissingCgroupSupport('cpu'));
  const { name, pid } = await findMemberByRole(cluster, 'leader');
  const fixture = await startLoadOn(cluster, { parent: '/slow' });
  removeAfterTest(name, limitCpu(pid!, 0.1));
  await waitForWrites(fixture.load, 200);
  await cluster.restart(name);
  await expectNoWritesLost(fixture);
});

test('A9: no acknowledged write is lost when the leader is killed for exceeding its memory limit', async (context) => {
  skipIfMissing(context, describeMissingCgroupSupport('memory'));
  const { name, pid } = await findMemberByRole(cluster, 'leader');
  const fixture = await startLoadOn(cluster, { parent: '/memory', bytes: 50_000, perSecond: 20 });
  removeAfterTest(name, limitMemory(pid!, 8 * 1024 * 1024));
  expect((await waitForExit(cluster, name)).signal).toBe('SIGKILL');
  await waitForWrites(fixture.load, 20);
  cluster.start(name);
  await cluster.untilReady(name);
  await expectAcknowledgedWritesKept(fixture);
});
