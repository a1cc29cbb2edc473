/**
 * Tests that a member short of file descriptors, CPU or memory either sheds load or dies cleanly.
 * Acknowledged writes are preserved, and the other members keep serving.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { connect as dial, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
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

const CPU_CGROUP = '/sys/fs/cgroup/cpu';
const cpuMissing =
  existsSync(join(CPU_CGROUP, 'cpu.cfs_quota_us')) && canCreateCgroup(CPU_CGROUP)
    ? undefined
    : 'no cgroup v1 for cpu';
const MEMORY_CGROUP = '/sys/fs/cgroup/memory';
const memoryMissing =
  existsSync(join(MEMORY_CGROUP, 'memory.limit_in_bytes')) && canCreateCgroup(MEMORY_CGROUP)
    ? undefined
    : 'no cgroup v1 for memory';

function canCreateCgroup(parent: string): boolean {
  const path = join(parent, `rollcall-probe-${process.pid}`);
  try {
    mkdirSync(path);
    rmdirSync(path);
    return true;
  } catch {
    return false;
  }
}

/**
 * Moves a process into its own cgroup with the given limits. The cgroup is removed after the test,
 * once the process has exited.
 */
function confineToCgroup(
  parent: string,
  pid: number,
  limits: Readonly<Record<string, number>>,
): void {
  const path = join(parent, `rollcall-${pid}`);
  mkdirSync(path);
  onTestFinished(() => until(() => tryRemoveCgroup(path), 'the group is empty').then(() => {}));
  for (const [file, value] of Object.entries(limits)) writeFileSync(join(path, file), `${value}`);
  writeFileSync(join(path, 'cgroup.procs'), `${pid}`);
}

function tryRemoveCgroup(path: string): boolean {
  try {
    rmdirSync(path);
    return true;
  } catch {
    return false;
  }
}

test('A9: no write is lost when the leader is throttled to a tenth of a CPU', async (context) => {
  skipIfMissing(context, cpuMissing);
  const { name, pid } = await findMemberByRole(cluster, 'leader');
  const fixture = await startLoadOn(cluster, { parent: '/slow' });
  confineToCgroup(CPU_CGROUP, pid!, { 'cpu.cfs_period_us': 100_000, 'cpu.cfs_quota_us': 10_000 });
  await waitForWrites(fixture.load, 200);
  await cluster.restart(name);
  await expectNoWritesLost(fixture);
});

test('A9: no acknowledged write is lost when the leader is killed for exceeding its memory limit', async (context) => {
  skipIfMissing(context, memoryMissing);
  const { name, pid } = await findMemberByRole(cluster, 'leader');
  const fixture = await startLoadOn(cluster, { parent: '/memory', bytes: 50_000, perSecond: 20 });
  confineToCgroup(MEMORY_CGROUP, pid!, { 'memory.limit_in_bytes': 8 * 1024 * 1024 });
  expect((await waitForExit(cluster, name)).signal).toBe('SIGKILL');
  await waitForWrites(fixture.load, 20);
  cluster.start(name);
  await cluster.untilReady(name);
  await expectAcknowledgedWritesKept(fixture);
});
