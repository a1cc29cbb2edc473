/**
 * Crash injection: kills a member inside the nth system call of a chosen kind, in whichever thread
 * reaches it first. This covers the points before and after log writes and syncs, checkpoints,
 * snapshot installs, renames and sends. After each crash the member restarts from its disk, and
 * every acknowledged write must still exist.
 */
import { expect } from 'vitest';
import type { ProcessCluster } from '../clusters/processes.js';
import {
  type ClusterUnderLoad,
  connectClient,
  findMemberByRole,
  killUntilLogTrimmed,
  waitForWrites,
} from './cluster-under-load.js';
import { until } from './drill.js';
import { faultyMemberLaunch, injectFault, injectFaultFromStart } from './strace.js';

export interface CrashPoint {
  readonly calls: string;
  /** Which occurrence of the system call triggers the crash, counting from 1. */
  readonly nth: number;
  /** How long to wait for the crash, for a system call that may never occur. */
  readonly waitMs?: number;
}

const SMALL_LIMITS = {
  CHECKPOINT_ENTRIES: 40,
  LOG_RETAINED_BYTES: 0,
  LOG_SEGMENT_BYTES: 32 * 1024,
  // Long enough for a follower on a busy machine to receive the log after its installation.
  CHECKPOINT_HELD_MS: 5_000,
};

/**
 * Launch options under which checkpoints, log trims and segment rotations happen within seconds. A
 * single I/O thread serializes file operations.
 */
export const BUSY_DISK_LAUNCH = {
  ...faultyMemberLaunch({ limits: SMALL_LIMITS }),
  env: { UV_THREADPOOL_SIZE: '1' },
};

const CRASH_WAIT_MS = 10_000;

/**
 * Kills a running member in its nth matching system call from now, restarts it, and checks its
 * state. Returns false if the member never reached that call.
 */
export async function crashWhileRunning(
  rig: ClusterUnderLoad,
  role: 'leader' | 'follower',
  { calls, nth, waitMs }: CrashPoint,
): Promise<boolean> {
  const { cluster, load } = rig;
  const { name, pid } = await findMemberByRole(cluster, role);
  const revisionBefore = await readCurrentRevision(rig);
  await injectFault(pid!, { calls, inject: `signal=KILL:when=${nth}` });
  let isStopped = false;
  const deletedPathsPromise = churn(rig, () => isStopped);
  const hasCrashed = await waitForCrash(cluster, name, waitMs);
  await waitForWrites(load, 10);
  isStopped = true;
  cluster.start(name);
  await cluster.untilReady(name);
  await expectNoStaleRead(cluster, name, revisionBefore);
  await expectDeleted(cluster, name, await deletedPathsPromise);
  return hasCrashed;
}

/**
 * Waits for the member to crash, and kills it if it does not. Returns whether it crashed on its
 * own.
 */
async function waitForCrash(
  cluster: ProcessCluster,
  name: string,
  waitMs = CRASH_WAIT_MS,
): Promise<boolean> {
  const isDead = () => cluster.member(name).pid === undefined;
  const hasCrashed = await until(isDead, 'the member crashes', waitMs).catch(() => false);
  if (!hasCrashed) await cluster.kill(name);
  return hasCrashed;
}

/**
 * Creates and deletes nodes until stopped. Returns the paths whose deletion the cluster
 * acknowledged.
 */
async function churn(
  { client, load }: ClusterUnderLoad,
  isStopped: () => boolean,
): Promise<string[]> {
  const deletedPaths: string[] = [];
  while (!isStopped()) {
    const path = `${load.parent}-gone-${deletedPaths.length}`;
    await client.create(path, '', { timeoutMs: 20_000 });
    await client.delete(path, { timeoutMs: 20_000 });
    deletedPaths.push(path);
  }
  return deletedPaths;
}

async function expectDeleted(
  cluster: ProcessCluster,
  name: string,
  deletedPaths: readonly string[],
): Promise<void> {
  expect(deletedPaths).not.toEqual([]);
  const memberClient = connectClient([cluster.member(name).clientAddress]);
  const nodes = await Promise.all(
    deletedPaths.map((path) => memberClient.get(path, { timeoutMs: 20_000 })),
  );
  expect(nodes.filter((node) => node !== undefined)).toEqual([]);
  await memberClient.close();
}

/**
 * Kills a lagging member in its nth matching system call during startup, while it recovers and
 * installs a snapshot. Returns false if the member never reached that call.
 */
export async function crashDuringStartup(
  rig: ClusterUnderLoad,
  { calls, nth, waitMs }: CrashPoint,
): Promise<boolean> {
  const { cluster } = rig;
  const { name } = await findMemberByRole(cluster, 'follower');
  await killUntilLogTrimmed(cluster, name);
  const revisionBefore = await readCurrentRevision(rig);
  const prefix = injectFaultFromStart({ calls, inject: `signal=KILL:when=${nth}` });
  cluster.start(name, { ...BUSY_DISK_LAUNCH, prefix });
  const hasCrashed = await waitForCrash(cluster, name, waitMs);
  cluster.start(name);
  await cluster.untilReady(name);
  await expectNoStaleRead(cluster, name, revisionBefore);
  return hasCrashed;
}

/** Returns the latest revision that a client has observed. */
async function readCurrentRevision({ client, load }: ClusterUnderLoad): Promise<number> {
  return (await client.list(load.parent, { limit: 1 })).revision;
}

/**
 * Asserts that a linearizable read on this member is not older than a revision that a client
 * observed earlier.
 */
async function expectNoStaleRead(
  cluster: ProcessCluster,
  name: string,
  revisionBefore: number,
): Promise<void> {
  const memberClient = connectClient([cluster.member(name).clientAddress]);
  const { revision } = await memberClient.list('/', { limit: 1, timeoutMs: 20_000 });
  expect(revision).toBeGreaterThanOrEqual(revisionBefore);
  await memberClient.close();
}
