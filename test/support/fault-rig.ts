/**
 * Shared setup and final check for fault injection tests. It starts a cluster under write load, and
 * afterwards verifies that every acknowledged write exists exactly once on every member.
 */
import { expect, onTestFinished } from 'vitest';
import { type Client, connect } from '../../src/client/index.js';
import { TestCluster, type TestClusterOptions, type TestMember } from './cluster.js';
import { until } from './drill.js';
import { WriteLoad, type WriteLoadOptions } from './write-load.js';

const NONE = { lost: [], twice: [], unwanted: [] };

export interface Rig {
  readonly cluster: TestCluster;
  readonly client: Client;
  readonly load: WriteLoad;
}

export async function startRig(
  options: TestClusterOptions = {},
  load: WriteLoadOptions = {},
): Promise<Rig> {
  return rigOn(await TestCluster.start(options), load);
}

/** Starts a separate write load on an existing cluster, which several tests may share. */
export async function rigOn(
  cluster: TestCluster,
  { client = clientOf(cluster.endpoints), ...load }: WriteLoadOptions & { client?: Client } = {},
): Promise<Rig> {
  const started = await WriteLoad.start(client, load);
  onTestFinished(() => started.stop());
  await until(() => started.count > 50, 'writes are acknowledged');
  return { cluster, client, load: started };
}

/**
 * Connects a client that is closed when the test ends. With a single endpoint, the client stays on
 * that member.
 */
export function clientOf(endpoints: readonly string[]): Client {
  const client = connect([...endpoints], { learnMembers: endpoints.length > 1 });
  onTestFinished(() => client.close());
  return client;
}

export async function memberOf(cluster: TestCluster, role: 'leader' | 'follower') {
  const leader = await cluster.untilLeader();
  const isIt = ({ name }: TestMember) => (name === leader) === (role === 'leader');
  return cluster.members.find(isIt)!;
}

/** Waits until the given number of further writes has been acknowledged. */
export function untilWritten(load: WriteLoad, more: number, timeoutMs?: number): Promise<boolean> {
  const count = load.count;
  return until(() => load.count >= count + more, `${more} writes are acknowledged`, timeoutMs);
}

/**
 * Stops the load and asserts that no write failed, and that none is missing or duplicated on any
 * member.
 */
export async function proveNothingLost({ cluster, load }: Rig): Promise<void> {
  await load.stop();
  expect(load.failures).toEqual([]);
  await proveAcknowledged({ cluster, load });
}

/**
 * Stops the load and asserts that every acknowledged write exists exactly once on every member.
 * Writes may have failed, but one that was reported as not applied must not exist.
 */
export async function proveAcknowledged({ cluster, load }: Omit<Rig, 'client'>): Promise<void> {
  await load.stop();
  for (const { clientAddress } of cluster.members)
    expect(await load.compare(clientOf([clientAddress]))).toEqual(NONE);
}

/** Waits for a member to exit, and returns its exit status and log output. */
export async function endOf(cluster: TestCluster, name: string) {
  const { code, signal } = await cluster.exited(name);
  return { code, signal, log: cluster.member(name).log };
}

export async function metricOf({ httpAddress }: TestMember, name: string): Promise<number> {
  const text = await (await fetch(`http://${httpAddress}/metrics`)).text();
  const line = text.split('\n').find((one) => one.startsWith(`${name} `));
  if (line === undefined) throw new Error(`no metric ${name}`);
  return Number(line.slice(name.length));
}

/**
 * Kills a member and waits until all other members have trimmed their logs past its last entry, so
 * that it needs a snapshot to catch up.
 */
export async function leaveBehind(cluster: TestCluster, name: string): Promise<void> {
  const last = await metricOf(cluster.member(name), 'rollcall_raft_last_index');
  await cluster.kill(name);
  for (const member of cluster.members) {
    if (member.name === name) continue;
    const first = () => metricOf(member, 'rollcall_raft_log_first_index');
    await until(async () => (await first()) > last + 100, 'the log is trimmed');
  }
}
