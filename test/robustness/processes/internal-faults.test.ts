/**
 * Tests faults inside a member that cannot be caused from outside: a blocked event loop, an
 * exception in a handler or in the core, a write that fails halfway through being applied, and wall
 * clock jumps. The member handles the fault or exits, and the other members keep serving.
 */
import { credentials, Client as GrpcClient, type ServiceError, status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  connectClient,
  expectNoWritesLost,
  findMemberByRole,
  readMetric,
  startLoadOn,
  waitForExit,
  waitForWrites,
} from '../../support/fault-injection/cluster-under-load.js';
import { until } from '../../support/fault-injection/drill.js';
import { faultyMemberLaunch } from '../../support/fault-injection/strace.js';
import { LiveInstances } from '../../support/load/live-instances.js';

const HALF_AN_HOUR_MS = 1_800_000;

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

/**
 * Restarts the member that has `role` with the named fault injected, and returns the member once it
 * is ready. A one-shot fault fires only once, so its test needs no restart to remove it.
 */
async function restartWithFault(affliction: string, role: 'leader' | 'follower') {
  const found = await findMemberByRole(cluster, role);
  await cluster.kill(found.name);
  cluster.start(found.name, faultyMemberLaunch({ affliction }));
  await cluster.untilReady(found.name);
  return cluster.member(found.name);
}

/** Restarts a member without the injected fault. */
async function heal(name: string): Promise<void> {
  await cluster.restart(name);
}

/**
 * Makes `name` the leader by restarting other leaders, each of which transfers leadership as it
 * shuts down.
 */
async function makeLeader(name: string): Promise<void> {
  for (;;) {
    const leader = await cluster.untilLeader();
    if (leader === name) return;
    await cluster.restart(leader);
  }
}

test("A8: when the leader's event loop is blocked for five seconds, another member takes over and no session expires", async () => {
  const { name } = await restartWithFault('block', 'follower');
  await makeLeader(name);
  const fixture = await startLoadOn(cluster, { parent: '/blocked' });
  const { endpoints } = cluster;
  const catalog = await LiveInstances.start({ endpoints, clients: 2, onEnd: onTestFinished });
  await until(() => catalog.registered === 2, 'both are registered');
  cluster.signal(name, 'SIGURG');
  const hasNewLeader = async () => (await cluster.untilLeader()) !== name;
  await until(hasNewLeader, 'another leads', 5_000);
  await waitForWrites(fixture.load, 50, 5_000);
  await cluster.untilReady(name);
  expect(catalog.leaves).toEqual([]);
  await expectNoWritesLost(fixture);
  await heal(name);
});

/**
 * Makes a unary `Tree.Get` call on a new connection, without the SDK, and returns the name of its
 * gRPC status.
 */
function getStatusName(address: string, path: string): Promise<string> {
  const caller = new GrpcClient(address, credentials.createInsecure());
  const { path: method, requestSerialize, responseDeserialize } = services.Tree.Get;
  return new Promise<string>((resolve) => {
    const onResponse = (error: ServiceError | null) => resolve(status[error?.code ?? status.OK]);
    const decode = responseDeserialize as (bytes: Buffer) => unknown;
    const request = requestSerialize({ path } as never);
    caller.makeUnaryRequest(method, (bytes: Buffer) => bytes, decode, request, onResponse);
  }).finally(() => caller.close());
}

test('A10: an exception in a unary handler fails that call with INTERNAL, and the next call succeeds', async () => {
  const { name, clientAddress, pid } = await restartWithFault('unary handler', 'follower');
  const fixture = await startLoadOn(cluster, { parent: '/handler' });
  expect(await getStatusName(clientAddress, '/handler')).toBe('OK');
  cluster.signal(name, 'SIGURG');
  await until(
    async () => (await getStatusName(clientAddress, '/handler')) === 'INTERNAL',
    'one fails',
  );
  expect(await getStatusName(clientAddress, '/handler')).toBe('OK');
  expect(cluster.member(name).log).toContain('afflicted');
  await expectNoWritesLost(fixture);
  expect(cluster.member(name).pid).toBe(pid);
});

test.each([
  ["in a stream's request handler", 'stream handler'],
  ["while writing a stream's response", 'delivery'],
])(
  'A10: an exception %s closes only that stream, and the client and the member keep working',
  async (_, fault) => {
    const { name, clientAddress, pid } = await restartWithFault(fault, 'follower');
    const parent = `/${fault.replace(' ', '-')}`;
    const fixture = await startLoadOn(cluster, { parent, client: connectClient([clientAddress]) });
    cluster.signal(name, 'SIGURG');
    await until(
      () => cluster.member(name).log.includes('afflicted'),
      'the member logs the injected error',
    );
    await waitForWrites(fixture.load, 50);
    await fixture.load.stop();
    expect(await fixture.load.compare()).toEqual({ lost: [], twice: [], unwanted: [] });
    expect(cluster.member(name).pid).toBe(pid);
  },
  60_000,
);

test("A10: an uncaught exception in a member's core event processing stops that member, and the other members keep serving", async () => {
  const { name } = await restartWithFault('core', 'follower');
  const fixture = await startLoadOn(cluster, { parent: '/core' });
  cluster.signal(name, 'SIGURG');
  const { code, log } = await waitForExit(cluster, name);
  expect(code).toBe(1);
  expect(log).toContain('afflicted');
  await waitForWrites(fixture.load, 50);
  await heal(name);
  await expectNoWritesLost(fixture);
});

test('A12: a member that fails halfway through applying a write exits and applies it fully after a restart', async () => {
  const { name } = await restartWithFault('apply', 'follower');
  const fixture = await startLoadOn(cluster, { parent: '/half' });
  const others = cluster.members.filter((member) => member.name !== name);
  const client = connectClient(others.map(({ clientAddress }) => clientAddress));
  await client.create('/poison', 'whole');
  const { code, log } = await waitForExit(cluster, name);
  expect(code).toBe(1);
  expect(log).toContain('afflicted');
  await waitForWrites(fixture.load, 50);
  await heal(name);
  const memberClient = connectClient([cluster.member(name).clientAddress]);
  expect((await memberClient.get('/poison'))?.data.toString()).toBe('whole');
  await expectNoWritesLost(fixture);
});

test("D1: jumps of the leader's wall clock cause no expiry or election, and timestamps neither decrease nor jump", async () => {
  const { name } = await restartWithFault('clock', 'follower');
  await makeLeader(name);
  const term = await readMetric(cluster.member(name), 'rollcall_raft_term');
  const { endpoints } = cluster;
  const catalog = await LiveInstances.start({ endpoints, clients: 3, onEnd: onTestFinished });
  await until(() => catalog.registered === 3, 'all are registered');
  const fixture = await startLoadOn(cluster, { parent: '/clock' });
  cluster.signal(name, 'SIGURG');
  const endpoint = cluster.member(name).clientAddress;
  const getClockLeadMs = async () => (await fixture.client.status({ endpoint })).time - Date.now();
  await until(async () => (await getClockLeadMs()) > HALF_AN_HOUR_MS, 'the clock is ahead');
  await until(async () => (await getClockLeadMs()) < -HALF_AN_HOUR_MS, 'the clock is behind');
  await waitForWrites(fixture.load, 500);
  expect(await readMetric(cluster.member(name), 'rollcall_raft_term')).toBe(term);
  expect(catalog.leaves).toEqual([]);
  expect(catalog.disruptions).toEqual([]);
  const { nodes } = await fixture.client.list('/clock');
  const stats = nodes.map(({ stat }) => stat).sort((a, b) => a.createRevision - b.createRevision);
  const timestamps = stats.map(({ createTime }) => Number(createTime));
  expect(timestamps).toEqual([...timestamps].sort((a, b) => a - b));
  // While its clock is far ahead, the leader uses that of its peers (guarantee P9).
  expect(timestamps.at(-1)! - timestamps[0]!).toBeLessThan(HALF_AN_HOUR_MS);
  await expectNoWritesLost(fixture);
  await heal(name);
});
