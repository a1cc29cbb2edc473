/**
 * Tests subsetting (connecting to only a few of a service's instances) with two versions of
 * grpc-js: which instances a channel stays connected to, and which instance replaces one that
 * fails.
 */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { Client, Discovery, Registration } from '../../../../../src/client/index.js';
import {
  installResolver,
  type ResolverOptions,
} from '../../../../../src/client/integrations/grpc/index.js';
import { errorWith } from '../../../../support/assertions/errors.js';
import { startTestCluster, type TestCluster } from '../../../../support/clusters/in-process.js';
import { until } from '../../../../support/fault-injection/drill.js';
import {
  createCaller,
  GRPC_JS_VERSIONS,
  startServer,
} from '../../../../support/integrations/grpc/support.js';

/**
 * Starts a gRPC server behind a TCP proxy that counts connections and can be closed to refuse them.
 */
async function startCountingServer(name: string) {
  const server = await startServer(name, { health: 'SERVING' });
  const sockets = new Set<Socket>();
  const proxy = createServer((socket) => {
    const upstream = connect(server.port, '127.0.0.1');
    sockets.add(socket);
    socket.on('close', () => {
      sockets.delete(socket);
      upstream.destroy();
    });
    upstream.on('close', () => socket.destroy());
    for (const stream of [socket, upstream]) stream.on('error', () => {});
    socket.pipe(upstream).pipe(socket);
  });
  const listen = (port = 0) =>
    new Promise<void>((resolve) => proxy.listen(port, '127.0.0.1', () => resolve()));
  await listen();
  const { port } = proxy.address() as AddressInfo;
  const close = () => {
    proxy.close();
    for (const socket of sockets) socket.destroy();
  };
  return {
    name,
    port,
    close,
    server,
    open: () => listen(port),
    connections: () => sockets.size,
    [Symbol.asyncDispose]: async () => {
      close();
      await server[Symbol.asyncDispose]();
    },
  };
}

/** Retries a call that is in flight when its server dies. */
const retryPolicy = {
  maxAttempts: 3,
  initialBackoff: '0.001s',
  maxBackoff: '0.001s',
  backoffMultiplier: 1,
  retryableStatusCodes: ['UNAVAILABLE'],
};

type CountingServer = Awaited<ReturnType<typeof startCountingServer>>;

describe.each(GRPC_JS_VERSIONS)('with %s', (_name, grpc) => {
  let cluster: TestCluster;
  let servers: CountingServer[];
  const registrations = new Map<string, Registration>();
  const disposables: Disposable[] = [];

  beforeEach(async () => {
    cluster = await startTestCluster({ members: 1 });
    const client = cluster.connect();
    servers = await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map(startCountingServer));
    for (const { name, port } of servers) {
      const target = { address: '127.0.0.1', port };
      registrations.set(name, await client.register('web', target, { id: name }));
    }
  });

  afterEach(async () => {
    for (const resource of disposables.splice(0)) resource[Symbol.dispose]();
    await cluster.close();
    for (const server of servers) await server[Symbol.asyncDispose]();
  });

  async function openChannel(subset: number, scheme: string, options: ResolverOptions = {}) {
    const client: Client = cluster.connect();
    let view: Discovery | undefined;
    const onView = (discovery: Discovery) => {
      view = discovery;
    };
    const balancing = { subset };
    installResolver(client, {
      grpc,
      scheme,
      policy: 'round-robin',
      balancing,
      onView,
      ...options,
    });
    const caller = createCaller(grpc, `${scheme}:///web`, {
      'grpc.service_config': JSON.stringify({ methodConfig: [{ name: [{}], retryPolicy }] }),
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 100,
      // Give each channel its own connections, as if it ran in a separate process.
      'grpc.use_local_subchannel_pool': 1,
    });
    disposables.push(caller);
    await caller.fetchServerName();
    const getSubsetIds = () => (view!.subset ?? view!.instances).map(({ id }) => id).sort();
    const listRespondingServers = async () => Object.keys(await caller.countByServer(8)).sort();
    const isSettled = async () => `${await listRespondingServers()}` === `${getSubsetIds()}`;
    await until(isSettled, 'all servers in the subset respond');
    return { getSubsetIds, listRespondingServers, caller, isSettled };
  }

  const connections = () => servers.reduce((sum, server) => sum + server.connections(), 0);
  const findServer = (id: string) => servers.find(({ name }) => name === id)!;

  test('three channels, each limited to a subset of two instances, keep two connections each and replace a server that dies', async () => {
    const callers = [
      await openChannel(2, 'one'),
      await openChannel(2, 'two'),
      await openChannel(2, 'three'),
    ];
    for (const { getSubsetIds } of callers) expect(getSubsetIds()).toHaveLength(2);
    for (const { name, connections } of servers) {
      expect(connections()).toBe(
        callers.filter(({ getSubsetIds }) => getSubsetIds().includes(name)).length,
      );
    }
    const [first] = callers;
    const [deadId, survivorId] = first!.getSubsetIds();
    findServer(deadId!).close();
    await registrations.get(deadId!)!.close();
    for (const { caller } of callers) for (let i = 0; i < 20; i++) await caller.fetchServerName();
    await until(first!.isSettled, 'another server replaces the dead one');
    expect(first!.getSubsetIds()).toHaveLength(2);
    expect(first!.getSubsetIds()).toContain(survivorId);
    await until(() => connections() === 6, 'the total number of connections is unchanged');
  });

  test('a registered but unreachable instance is replaced in the subset until it is reachable again', async () => {
    const { getSubsetIds, caller, isSettled } = await openChannel(1, 'one');
    const [deadId] = getSubsetIds();
    findServer(deadId!).close();
    await until(
      async () => getSubsetIds()[0] !== deadId && (await isSettled()),
      'another server replaces the unreachable one',
    );
    for (let i = 0; i < 20; i++) await caller.fetchServerName();
    await findServer(deadId!).open();
    await until(
      async () => getSubsetIds()[0] === deadId && (await isSettled()),
      'the original server is back in the subset',
    );
    await until(() => connections() === 1, 'the other connection is closed');
  });

  test('an instance that reports NOT_SERVING is replaced in the subset until it is SERVING again', async () => {
    const { getSubsetIds, isSettled } = await openChannel(1, 'one', { health: true });
    const [first] = getSubsetIds();
    findServer(first!).server.setHealth('NOT_SERVING');
    await until(
      async () => getSubsetIds()[0] !== first && (await isSettled()),
      'another server replaces the unhealthy one',
    );
    findServer(first!).server.setHealth('SERVING');
    await until(
      async () => getSubsetIds()[0] === first && (await isSettled()),
      'the original server is back in the subset',
    );
    // One connection for calls and one for the health watch.
    await until(() => connections() === 2, 'no other server is connected');
  });

  test('a channel limited to a subset of instances still rejects calls beyond the concurrency limit', async () => {
    const { getSubsetIds, caller } = await openChannel(1, 'one', {
      balancing: { subset: 1, limits: { maxRequests: 2 } },
    });
    const { server } = findServer(getSubsetIds()[0]!);
    server.holdResponses();
    const pendingCalls = [caller.fetchServerName(), caller.fetchServerName()];
    await until(() => server.heldCount === 2, 'both calls are in flight');
    const failure = await caller.fetchServerName().catch((error: unknown) => error);
    expect(failure).toMatchObject({ code: 14 });
    expect((failure as ServiceError).details).toMatchSnapshot();
    server.releaseResponses();
    await Promise.all(pendingCalls);
  });

  test('the service’s subset setting can be enabled and disabled while a channel is in use', async () => {
    const { listRespondingServers, caller } = await openChannel(6, 'one', { balancing: {} });
    expect(connections()).toBe(6);
    const setFields = (fields: Readonly<Record<string, string>>) =>
      cluster.connect().admin.setService('web', { fields });
    await setFields({ subset: '2' });
    await until(
      async () => (await listRespondingServers()).length === 2 && connections() === 2,
      'two servers receive calls',
    );
    const [deadId] = await listRespondingServers();
    findServer(deadId!).close();
    const isReplaced = async () => {
      const names = await listRespondingServers();
      return names.length === 2 && !names.includes(deadId!);
    };
    await until(isReplaced, 'another server replaces the dead one');
    await setFields({});
    await until(
      async () => (await listRespondingServers()).length === 5,
      'all remaining servers receive calls',
    );
    await findServer(deadId!).open();
    await until(
      async () => (await listRespondingServers()).length === 6,
      'all servers receive calls',
    );
    expect(await caller.fetchServerName()).toBeDefined();
  });

  test('installResolver rejects the subset option combined with a per-call pick function', async () => {
    const pick = () => ({ tags: {} });
    const client = cluster.connect();
    const options = { grpc, balancing: { subset: 2 }, pick };
    expect(() => installResolver(client, options)).toThrow(
      errorWith('INVALID_ARGUMENT', 'subset', 'pick'),
    );
  });
});
