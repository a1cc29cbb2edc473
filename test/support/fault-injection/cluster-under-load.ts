/**
 * Shared setup and final check for fault injection tests. It starts a cluster under write load, and
 * afterwards verifies that every acknowledged write exists exactly once on every member.
 */
import { expect, onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';
import { ProcessCluster, type TestClusterOptions, type TestMember } from '../clusters/processes.js';
import { WriteLoad, type WriteLoadOptions } from '../load/write-load.js';
import { until } from './drill.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };

export interface ClusterUnderLoad {
  readonly cluster: ProcessCluster;
  readonly client: Client;
  readonly load: WriteLoad;
}

export async function startClusterUnderLoad(
  options: TestClusterOptions = {},
  load: WriteLoadOptions = {},
): Promise<ClusterUnderLoad> {
  return startLoadOn(await ProcessCluster.start(options), load);
}

/** Starts a separate write load on an existing cluster, which several tests may share. */
export async function startLoadOn(
  cluster: ProcessCluster,
  {
    client = connectClient(cluster.endpoints),
    ...load
  }: WriteLoadOptions & { client?: Client } = {},
): Promise<ClusterUnderLoad> {
  const writeLoad = await WriteLoad.start(client, load);
  onTestFinished(() => writeLoad.stop());
  await until(() => writeLoad.count > 50, 'writes are acknowledged');
  return { cluster, client, load: writeLoad };
}

/**
 * Connects a client that is closed when the test ends. With a single endpoint, the client stays on
 * that member.
 */
export function connectClient(endpoints: readonly string[]): Client {
  const client = connect([...endpoints], { learnMembers: endpoints.length > 1 });
  onTestFinished(() => client.close());
  return client;
}

export async function findMemberByRole(cluster: ProcessCluster, role: 'leader' | 'follower') {
  const leader = await cluster.untilLeader();
  const hasRole = ({ name }: TestMember) => (name === leader) === (role === 'leader');
  return cluster.members.find(hasRole)!;
}

/** Waits until the given number of further writes has been acknowledged. */
export function waitForWrites(
  load: WriteLoad,
  additionalWrites: number,
  timeoutMs?: number,
): Promise<boolean> {
  const count = load.count;
  return until(
    () => load.count >= count + additionalWrites,
    `${additionalWrites} writes are acknowledged`,
    timeoutMs,
  );
}

/**
 * Stops the load and asserts that no write failed, and that none is missing or duplicated on any
 * member.
 */
export async function expectNoWritesLost({ cluster, load }: ClusterUnderLoad): Promise<void> {
  await load.stop();
  expect(load.failures).toEqual([]);
  await expectAcknowledgedWritesKept({ cluster, load });
}

/**
 * Stops the load and asserts that every acknowledged write exists exactly once on every member.
 * Writes may have failed, but one that was reported as not applied must not exist.
 */
export async function expectAcknowledgedWritesKept({
  cluster,
  load,
}: Omit<ClusterUnderLoad, 'client'>): Promise<void> {
  await load.stop();
  for (const { clientAddress } of cluster.members)
    expect(await load.compare(connectClient([clientAddress]))).toEqual(NO_DISCREPANCIES);
}

/** Waits for a member to exit, and returns its exit status and log output. */
export async function waitForExit(cluster: ProcessCluster, name: string) {
  const { code, signal } = await cluster.exited(name);
  return { code, signal, log: cluster.member(name).log };
}

export async function readMetric({ httpAddress }: TestMember, name: string): Promise<number> {
  const text = await (await fetch(`http://${httpAddress}/metrics`)).text();
  const line = text.split('\n').find((candidate) => candidate.startsWith(`${name} `));
  if (line === undefined) throw new Error(`no metric ${name}`);
  return Number(line.slice(name.length));
}

/**
 * Kills a member and waits until all other members have trimmed their logs past its last entry, so
 * that it needs a snapshot to catch up.
 */
export async function killUntilLogTrimmed(cluster: ProcessCluster, name: string): Promise<void> {
  const lastIndex = await readMetric(cluster.member(name), 'rollcall_raft_last_index');
  await cluster.kill(name);
  for (const member of cluster.members) {
    if (member.name === name) continue;
    const readFirstIndex = () => readMetric(member, 'rollcall_raft_log_first_index');
    await until(async () => (await readFirstIndex()) > lastIndex + 100, 'the log is trimmed');
  }
}
