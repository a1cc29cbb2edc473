/** The interface of a scenario, and the members and commands that scenarios start. */
import { join } from 'node:path';
import { MAIN } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import type { Program } from '../../support/network/hosts.js';
import { ADDRESSES, type ShapedNetwork, type Side } from '../../support/network/links.js';

/**
 * Operations that must work over every link. Scenarios run concurrently, so one must not call
 * `onTestFinished` or `expect.poll`. The network ends its programs when it closes.
 */
export interface Scenario {
  readonly name: string;
  run(network: ShapedNetwork): Promise<void>;
}

/** Only detects hangs. The slowest link moves about 5 MB in a minute. */
export const TRANSFER_TIMEOUT_MS = 240_000;

export interface Member {
  readonly name: string;
  readonly side: Side;
  readonly address: string;
  /** The address for clients, as HOST:PORT. */
  readonly endpoint: string;
  /** The address for other members, as HOST:PORT. */
  readonly peerAddress: string;
}

/** Returns the member that uses the first, second or third address of a machine. */
export function planMember(side: Side, index: 0 | 1 | 2 = 0): Member {
  const address = ADDRESSES[side][index];
  const [endpoint, peerAddress] = [`${address}:8655`, `${address}:8656`];
  return { name: `${side}${index}`, side, address, endpoint, peerAddress };
}

/** Starts a member with default settings. `flags` must say how it finds its cluster. */
export function startMember(
  network: ShapedNetwork,
  { name, side, address }: Member,
  flags: readonly string[],
): Program {
  const identity = ['--name', name, '--data-dir', join(network.directory, name)];
  const listener = ['--listen', address, '--insecure'];
  return network.hosts.run(side, MAIN, 'serve', ...identity, ...listener, ...flags);
}

/** Bootstraps a cluster, and resolves with its processes when all members are ready. */
export async function startCluster(
  network: ShapedNetwork,
  members: readonly Member[],
  flags: readonly string[] = [],
): Promise<Program[]> {
  const list = members.map(({ name, peerAddress }) => `${name}=${peerAddress}`).join();
  const programs = members.map((member) =>
    startMember(network, member, ['--initial-members', list, ...flags]),
  );
  for (const member of members) await untilReady(network, member);
  return programs;
}

export async function untilReady(network: ShapedNetwork, member: Member): Promise<void> {
  const isReady = async () => (await getFromMember(network, member, '/readyz')) !== undefined;
  await until(isReady, `${member.name} is ready`, TRANSFER_TIMEOUT_MS, 250);
}

/** Returns a member's response to a GET from its own machine, or undefined if the request fails. */
export function getFromMember(
  network: ShapedNetwork,
  { side, address }: Member,
  path: string,
): Promise<string | undefined> {
  const curl = ['curl', '-fsS', '--noproxy', '*', '-m', '20', `http://${address}:8657${path}`];
  return network.exec(side, ...curl).catch(() => undefined);
}

export async function readMetric(
  network: ShapedNetwork,
  member: Member,
  name: string,
): Promise<number> {
  const metrics = await getFromMember(network, member, '/metrics');
  const line = metrics?.split('\n').find((it) => it.startsWith(`rollcall_${name} `));
  if (line === undefined) throw new Error(`${member.name} has no metric ${name}`);
  return Number(line.split(' ').at(-1));
}

/** Runs `rollcall` on a machine, and returns its output. Rejects if it fails. */
export function runCli(
  network: ShapedNetwork,
  side: Side,
  { endpoint }: Member,
  ...args: readonly string[]
): Promise<string> {
  return network.exec(side, process.execPath, MAIN, ...args, '--endpoints', endpoint);
}
