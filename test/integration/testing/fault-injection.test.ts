/**
 * Tests each fault that the test cluster can inject, used as an application's test would use it.
 * All effects are observed from outside, through the SDK or plain gRPC.
 */
import { credentials, Client as GrpcClient, Metadata } from '@grpc/grpc-js';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { Client, Discovery, WatchEvent } from '../../../src/client/index.js';
import { connect } from '../../../src/client/index.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';

const WEB = { address: '10.0.0.1', port: 80 };
let cluster: TestCluster;

beforeEach(async () => {
  cluster = await startTestCluster();
  return () => cluster.close();
});

/**
 * Creates a client that can reach only the named member, like one behind a partial network failure.
 */
function connectToMember(name: string): Client {
  const { endpoint } = findMember(name);
  const client = connect(endpoint, { learnMembers: false });
  onTestFinished(() => client.close());
  return client;
}

function findMember(name: string) {
  return cluster.members.find((member) => member.name === name)!;
}

async function pickFollower(): Promise<string> {
  const leader = await cluster.leader();
  return cluster.members.find(({ name }) => name !== leader)!.name;
}

async function waitForState(view: Discovery, state: string): Promise<void> {
  if (view.state === state) return;
  for await (const snapshot of view) if (snapshot.state === state) return;
  throw new Error(`the discovery closed before it reached the state ${state}`);
}

/** Makes one unary call with plain gRPC, as a client in any language would. */
function requestStatus(endpoint: string, timeoutMs: number): Promise<{ readonly name: string }> {
  const { path, requestSerialize, responseDeserialize } = services.Cluster.Status;
  const client = new GrpcClient(endpoint, credentials.createInsecure());
  onTestFinished(() => client.close());
  const deadline = { deadline: Date.now() + timeoutMs };
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      {},
      new Metadata(),
      deadline,
      (error, value) => (error ? reject(error) : resolve(value!)),
    );
  });
}

test('a plain gRPC client can reach every member of a test cluster', async () => {
  for (const { name, endpoint } of cluster.members) {
    expect(await requestStatus(endpoint, 2_000)).toMatchObject({ name });
  }
});

describe('kill and restart', () => {
  test('registered instances keep their order and are not registered anew when the leader is killed', async () => {
    const sdkClient = cluster.connect();
    const first = await sdkClient.register('web', WEB);
    const second = await sdkClient.register('web', { address: '10.0.0.2', port: 81 });
    const leader = await cluster.leader();
    await cluster.kill(leader);
    expect(findMember(leader).state).toBe('killed');
    const successor = await cluster.leader();
    expect(successor).not.toBe(leader);
    const { instances } = await sdkClient.instances('web');
    expect(instances.map(({ id }) => id)).toEqual([first.id, second.id]);
    expect(instances.map(({ incarnation }) => incarnation)).toEqual(
      [first, second].map(({ instance }) => instance.incarnation),
    );
  });

  test('a killed test member restarts at the same endpoint with all acknowledged writes', async () => {
    const sdkClient = cluster.connect();
    const name = await pickFollower();
    const { endpoint } = findMember(name);
    await sdkClient.create('/before');
    await cluster.kill(name);
    await expect(requestStatus(endpoint, 1_000)).rejects.toMatchObject({
      code: expect.any(Number),
    });
    await sdkClient.create('/meanwhile');
    await cluster.restart(name);
    expect(findMember(name).endpoint).toBe(endpoint);
    const directClient = connectToMember(name);
    expect(await directClient.get('/before')).toBeDefined();
    expect(await directClient.get('/meanwhile')).toBeDefined();
  });

  test('no acknowledged write is lost when all test members are killed and restarted', async () => {
    const sdkClient = cluster.connect();
    const paths = Array.from({ length: 50 }, (_, i) => `/n${i}`);
    await Promise.all(paths.map((path) => sdkClient.create(path)));
    const names = cluster.members.map(({ name }) => name);
    await Promise.all(names.map((name) => cluster.kill(name)));
    expect(cluster.members.map(({ state }) => state)).toEqual(['killed', 'killed', 'killed']);
    await Promise.all(names.map((name) => cluster.restart(name)));
    const { nodes } = await sdkClient.list('/');
    expect(nodes.map(({ path }) => path)).toEqual(expect.arrayContaining(paths));
  });

  test('concurrent kill and restart calls on a test member are applied in order', async () => {
    const name = await pickFollower();
    await Promise.all([cluster.kill(name), cluster.restart(name), cluster.restart(name)]);
    expect(await requestStatus(findMember(name).endpoint, 2_000)).toMatchObject({ name });
    await Promise.all([cluster.restart(name), cluster.kill(name)]);
    expect(findMember(name).state).toBe('killed');
  });

  test('a write without a majority fails with TIMEOUT or NO_QUORUM, and the error says whether it may have been applied', async () => {
    const [survivor, ...others] = cluster.members.map(({ name }) => name) as [string, string];
    const sdkClient = connectToMember(survivor);
    await sdkClient.ready();
    for (const name of others) await cluster.kill(name);
    const write = sdkClient.create('/late', '', { timeoutMs: 400 });
    await expect(write).rejects.toMatchObject({
      code: expect.stringMatching(/^(TIMEOUT|NO_QUORUM)$/),
      outcome: expect.stringMatching(/^(unknown|not-applied)$/),
    });
  });
});

describe('partition, isolate and heal', () => {
  test('a discovery turns STALE and keeps its instances while its member is isolated, and is LIVE after heal', async () => {
    const name = await pickFollower();
    await cluster.connect().register('web', WEB);
    const view = connectToMember(name).discover('web');
    await view.ready();
    await waitForState(view, 'LIVE');
    cluster.isolate(name);
    await waitForState(view, 'STALE');
    expect(view.instances.map(({ port }) => port)).toEqual([80]);
    cluster.heal();
    await waitForState(view, 'LIVE');
    expect(view.instances.map(({ port }) => port)).toEqual([80]);
  });

  test('the majority elects a new leader and accepts writes when the leader is partitioned away', async () => {
    const leader = await cluster.leader();
    const others = cluster.members.map(({ name }) => name).filter((name) => name !== leader);
    cluster.partition([leader], others);
    const successor = await cluster.leader();
    expect(others).toContain(successor);
    await connectToMember(successor).create('/new');
    const partitionedRead = connectToMember(leader).get('/new', { timeoutMs: 300 });
    await expect(partitionedRead).rejects.toMatchObject({
      code: expect.stringMatching(/TIMEOUT|QUORUM/),
    });
    cluster.heal();
    expect(await connectToMember(leader).get('/new')).toBeDefined();
  });

  test('two followers partitioned from each other still serve their clients', async () => {
    const sdkClient = cluster.connect();
    const leader = await cluster.leader();
    const [firstFollower, secondFollower] = cluster.members.filter(({ name }) => name !== leader);
    cluster.partition([firstFollower!.name], [secondFollower!.name]);
    await sdkClient.create('/x');
    for (const { name } of cluster.members)
      expect(await connectToMember(name).get('/x')).toBeDefined();
  });
});

describe('pause and resume', () => {
  test('a paused leader stops responding, another member takes over, and no registration is lost', async () => {
    const sdkClient = cluster.connect();
    const registration = await sdkClient.register('web', WEB);
    const leader = await cluster.leader();
    const { endpoint } = findMember(leader);
    cluster.pause(leader);
    expect(findMember(leader).state).toBe('paused');
    await expect(requestStatus(endpoint, 200)).rejects.toMatchObject({ code: 4 });
    expect(await cluster.leader()).not.toBe(leader);
    await sdkClient.create('/meanwhile');
    cluster.resume(leader);
    expect(await connectToMember(leader).get('/meanwhile')).toBeDefined();
    expect(registration.state).toBe('REGISTERED');
    expect((await sdkClient.instances('web')).instances).toHaveLength(1);
  });

  test('connections to a paused member stay open, and pending requests complete after resume', async () => {
    const name = await pickFollower();
    const client = connectToMember(name);
    await client.ready();
    cluster.pause(name);
    let hasResponse = false;
    const read = client.get('/', { timeoutMs: 5_000 }).then((node) => {
      hasResponse = true;
      return node;
    });
    await cluster.connect().create('/meanwhile');
    expect(hasResponse).toBe(false);
    cluster.resume(name);
    expect((await read)?.path).toBe('/');
  });

  test('a watch on a paused member receives the missed change after resume, without a new snapshot', async () => {
    const name = await pickFollower();
    const watch = connectToMember(name).watch('/', { scope: 'children' });
    const events: WatchEvent[] = [];
    let createRevision = 0;
    for await (const event of watch) {
      events.push(event);
      if (event.type === 'snapshot') {
        cluster.pause(name);
        createRevision = (await cluster.connect().create('/seen-late')).stat.createRevision;
        cluster.resume(name);
      }
      if (event.type === 'change' && event.revision === createRevision) break;
    }
    expect(events.filter(({ type }) => type === 'snapshot')).toHaveLength(1);
  });

  test('a client fails over from a paused member and keeps its session', async () => {
    const sdkClient = cluster.connect();
    const session = await sdkClient.session({ timeoutMs: 4_000 });
    await session.create('/mine', '', { kind: 'ephemeral' });
    const ownerSession = (await session.get('/mine'))!.stat.owner;
    const [pausedName] = cluster.members.map(({ name }) => name) as [string];
    cluster.pause(pausedName);
    await session.set('/mine', 'changed');
    expect((await session.get('/mine'))!.stat.owner).toBe(ownerSession);
    expect(session.signal.aborted).toBe(false);
    cluster.resume(pausedName);
  });
});
