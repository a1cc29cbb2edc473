/**
 * Crash injection: kills a member inside the nth system call of a chosen kind, in whichever thread
 * reaches it first. This covers the points before and after log writes and syncs, checkpoints,
 * snapshot installs, renames and sends. After each crash the member restarts from its disk, and
 * every acknowledged write must still exist.
 */
import { expect } from 'vitest';
import type { TestCluster } from './cluster.js';
import { until } from './drill.js';
import { clientOf, leaveBehind, memberOf, type Rig, untilWritten } from './fault-rig.js';
import { afflicted, tamper, tamperedFromStart } from './strace.js';

export interface CrashPoint {
  readonly calls: string;
  /** Which occurrence of the system call triggers the crash, counting from 1. */
  readonly nth: number;
  /** How long to wait for the crash, for a system call that may never occur. */
  readonly patienceMs?: number;
}

const LIMITS = {
  CHECKPOINT_ENTRIES: 40,
  LOG_KEPT_BYTES: 0,
  LOG_SEGMENT_BYTES: 32 * 1024,
  CHECKPOINT_HELD_MS: 500,
};

/**
 * Launch options under which checkpoints, log trims and segment rotations happen within seconds. A
 * single I/O thread serializes file operations.
 */
export const BUSY = { ...afflicted({ limits: LIMITS }), env: { UV_THREADPOOL_SIZE: '1' } };

const PATIENCE_MS = 10_000;

/**
 * Kills a running member in its nth matching system call from now, restarts it, and checks its
 * state. Returns false if the member never reached that call.
 */
export async function crashRunning(
  rig: Rig,
  role: 'leader' | 'follower',
  { calls, nth, patienceMs }: CrashPoint,
): Promise<boolean> {
  const { cluster, load } = rig;
  const { name, pid } = await memberOf(cluster, role);
  const before = await revisionOf(rig);
  await tamper(pid!, { calls, inject: `signal=KILL:when=${nth}` });
  let isOver = false;
  const churned = churn(rig, () => isOver);
  const hasCrashed = await dies(cluster, name, patienceMs);
  await untilWritten(load, 10);
  isOver = true;
  cluster.start(name);
  await cluster.untilReady(name);
  await expectNoStepBack(cluster, name, before);
  await expectGone(cluster, name, await churned);
  return hasCrashed;
}

/**
 * Waits for the member to crash, and kills it if it does not. Returns whether it crashed on its
 * own.
 */
async function dies(
  cluster: TestCluster,
  name: string,
  patienceMs = PATIENCE_MS,
): Promise<boolean> {
  const isDead = () => cluster.member(name).pid === undefined;
  const hasCrashed = await until(isDead, 'the member crashes', patienceMs).catch(() => false);
  if (!hasCrashed) await cluster.kill(name);
  return hasCrashed;
}

/**
 * Creates and deletes nodes until stopped. Returns the paths whose deletion the cluster
 * acknowledged.
 */
async function churn({ client, load }: Rig, isOver: () => boolean): Promise<string[]> {
  const gone: string[] = [];
  while (!isOver()) {
    const path = `${load.parent}-gone-${gone.length}`;
    await client.create(path, '', { timeoutMs: 20_000 });
    await client.delete(path, { timeoutMs: 20_000 });
    gone.push(path);
  }
  return gone;
}

async function expectGone(
  cluster: TestCluster,
  name: string,
  gone: readonly string[],
): Promise<void> {
  expect(gone).not.toEqual([]);
  const own = clientOf([cluster.member(name).clientAddress]);
  const found = await Promise.all(gone.map((path) => own.get(path, { timeoutMs: 20_000 })));
  expect(found.filter((node) => node !== undefined)).toEqual([]);
  await own.close();
}

/**
 * Kills a lagging member in its nth matching system call during startup, while it recovers and
 * installs a snapshot. Returns false if the member never reached that call.
 */
export async function crashStarting(
  rig: Rig,
  { calls, nth, patienceMs }: CrashPoint,
): Promise<boolean> {
  const { cluster } = rig;
  const { name } = await memberOf(cluster, 'follower');
  await leaveBehind(cluster, name);
  const before = await revisionOf(rig);
  const prefix = tamperedFromStart({ calls, inject: `signal=KILL:when=${nth}` });
  cluster.start(name, { ...BUSY, prefix });
  const hasCrashed = await dies(cluster, name, patienceMs);
  cluster.start(name);
  await cluster.untilReady(name);
  await expectNoStepBack(cluster, name, before);
  return hasCrashed;
}

/** Returns the latest revision that a client has observed. */
async function revisionOf({ client, load }: Rig): Promise<number> {
  return (await client.list(load.parent, { limit: 1 })).revision;
}

/**
 * Asserts that a linearizable read on this member is not older than a revision that a client
 * observed earlier.
 */
async function expectNoStepBack(cluster: TestCluster, name: string, before: number): Promise<void> {
  const own = clientOf([cluster.member(name).clientAddress]);
  const { revision } = await own.list('/', { limit: 1, timeoutMs: 20_000 });
  expect(revision).toBeGreaterThanOrEqual(before);
  await own.close();
}
