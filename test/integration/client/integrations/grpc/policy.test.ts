/**
 * Tests Rollcall's load-balancing policy with two versions of grpc-js: which instances are ejected,
 * and how call results are reported.
 */

import { once } from 'node:events';
import net from 'node:net';
import { promisify } from 'node:util';
import type { ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { Client, ClientDescription } from '../../../../../src/client/index.js';
import {
  installResolver,
  type ResolverOptions,
} from '../../../../../src/client/integrations/grpc/index.js';
import { isAssignedToNewVersion } from '../../../../../src/common/catalog/traffic-split.js';
import { collectUncaught } from '../../../../support/assertions/uncaught.js';
import { writeRelease } from '../../../../support/builders/release.js';
import { startTestCluster, type TestCluster } from '../../../../support/clusters/in-process.js';
import { until } from '../../../../support/fault-injection/drill.js';
import {
  type Caller,
  createCaller,
  GRPC_JS_VERSIONS,
  type NamedServer,
  startServer,
} from '../../../../support/integrations/grpc/support.js';
import { WAIT_TIMEOUT_MS } from '../../../../support/runner/timeouts.js';

const UNAVAILABLE = 14;
const INVALID = 3;

/** Listens on a port that forwards to `port`, but only after `open` has been called. */
async function startSlowListener(port: number) {
  const sockets: net.Socket[] = [];
  let open!: () => void;
  const opened = new Promise<void>((resolve) => (open = resolve));
  const server = net.createServer(async (socket) => {
    sockets.push(socket.on('error', () => {}));
    await opened;
    const upstream = net.connect(port, '127.0.0.1').on('error', () => {});
    sockets.push(upstream);
    socket.pipe(upstream).pipe(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return { port: (server.address() as net.AddressInfo).port, open };
}

describe.each(GRPC_JS_VERSIONS)('with %s', (_name, grpc) => {
  let cluster: TestCluster;
  let client: Client;
  const servers: NamedServer[] = [];
  const callers: Caller[] = [];

  beforeEach(async () => {
    cluster = await startTestCluster({ members: 1 });
    client = cluster.connect();
  });

  afterEach(async () => {
    for (const caller of callers.splice(0)) caller[Symbol.dispose]();
    await cluster.close();
    for (const server of servers.splice(0)) await server[Symbol.asyncDispose]();
  });

  async function serve(
    name: string,
    { port = 0, role = '', version = '7' } = {},
  ): Promise<NamedServer> {
    const server = await startServer(name, { port });
    servers.push(server);
    const target = { address: '127.0.0.1', port: server.port, tags: { role, version } };
    await client.register('web', target, { id: name });
    return server;
  }

  /** Creates a caller and resolves once its calls have reached `count` different servers. */
  async function connectCaller(
    count: number,
    options: ResolverOptions = {},
    config: object = {},
  ): Promise<Caller> {
    installResolver(client, { grpc, policy: 'round-robin', ...options });
    const caller = createCaller(grpc, 'rollcall:///web', {
      'grpc.service_config': JSON.stringify(config),
      'grpc.initial_reconnect_backoff_ms': 60_000,
    });
    callers.push(caller);
    await until(
      async () => Object.keys(await caller.countByServer(6)).length === count,
      'all servers receive calls',
    );
    return caller;
  }

  const describeView = (): ClientDescription['discoveries'][number] =>
    client.describe().discoveries[0]!;

  test('a hanging server is ejected after five calls exceed their deadline', async () => {
    const hangingServer = await serve('hung');
    await serve('a');
    const caller = await connectCaller(2);
    hangingServer.holdResponses();
    const failures: unknown[] = [];
    const callOnce = () =>
      caller.fetchServerName({ timeoutMs: 300 }).catch((error: unknown) => failures.push(error));
    await until(async () => {
      await callOnce();
      return describeView().instances.some(({ ejectedForMs }) => ejectedForMs > 0);
    }, 'the hanging server is ejected');
    expect(await caller.countByServer(10)).toEqual({ a: 10 });
    expect(failures).toHaveLength(5);
    hangingServer.releaseResponses();
  });

  test('a traffic split assigns versions by user key, and a pick_first channel gets only the old version', async () => {
    await serve('new', { version: '8' });
    await serve('old');
    const pick = () => ({ key: user });
    let user = 'ann';
    const caller = await connectCaller(2, { pick: () => ({}) });
    const setSplit = (weight: number) =>
      writeRelease(client, 'web', {
        split: { tag: 'version', value: '8', oldValues: ['7'], weight, seed: 's' },
      });
    await setSplit(0);
    await until(
      async () => (await caller.countByServer(10)).old === 10,
      'no call reaches the new version',
    );
    const keyedCaller = await connectCaller(1, { pick });
    await setSplit(50);
    const users = Array.from({ length: 12 }, (_, index) => `user-${index}`);
    const callAsEachUser = async () => {
      const names: string[] = [];
      for (user of users) names.push(await keyedCaller.fetchServerName());
      return names;
    };
    await until(
      async () => new Set(await callAsEachUser()).size === 2,
      'calls reach both versions',
    );
    expect(await callAsEachUser()).toEqual(await callAsEachUser());
    const pickFirstCaller = await connectCaller(
      1,
      {},
      { loadBalancingConfig: [{ pick_first: {} }] },
    );
    await setSplit(0);
    await until(
      async () => (await pickFirstCaller.fetchServerName()) === 'old',
      'the channel applies the split without a change of the instance list',
    );
  });

  describe('while the chosen instance is connecting', () => {
    /** Registers `slow` and then the others, and opens a channel that has connected to the others. */
    async function openChannel(options: ResolverOptions, others: readonly string[]) {
      const server = await startServer('slow');
      servers.push(server);
      const listener = await startSlowListener(server.port);
      const tags = { role: 'first', version: '8' };
      const target = { address: '127.0.0.1', port: listener.port, tags };
      await client.register('web', target, { id: 'slow' });
      for (const name of others) await serve(name, { role: name });
      installResolver(client, { grpc, ...options });
      const channel = new grpc.Client('rollcall:///web', grpc.credentials.createInsecure());
      onTestFinished(() => channel.close());
      await promisify(channel.waitForReady).call(channel, Date.now() + WAIT_TIMEOUT_MS);
      const caller = createCaller(grpc, '', { channelOverride: channel.getChannel() } as never);
      const call = () => caller.fetchServerName({ timeoutMs: WAIT_TIMEOUT_MS });
      return { call, listener };
    }

    const split = { tag: 'version', value: '8', oldValues: ['7'], weight: 50, seed: 's' };
    const key = [...'abcdefgh'].find((user) => isAssignedToNewVersion(split, user))!;
    describe.each<[string, ResolverOptions, object]>([
      ['failover to the oldest', { balancing: { failover: 'oldest' } }, {}],
      ['failover by role', { balancing: { failover: ['first', 'second'] } }, {}],
      ["a user's version", { pick: () => ({ key }) }, { split }],
    ])('with %s', (_, options, release) => {
      test('a call waits for it', async () => {
        await writeRelease(client, 'web', release);
        const { call, listener } = await openChannel(options, ['second']);
        const name = call();
        await new Promise((resolve) => setTimeout(resolve, 20));
        listener.open();
        expect(await name).toBe('slow');
      });

      test('a call goes to the next after the connect timeout, until it has connected', async () => {
        await writeRelease(client, 'web', release);
        const { call, listener } = await openChannel(options, ['second']);
        expect(await call()).toBe('second');
        listener.open();
        await until(async () => (await call()) === 'slow', 'calls return');
      });
    });

    test('a failover keeps the order of the roles', async () => {
      const failover = ['first', 'second', 'third'];
      const { call } = await openChannel({ balancing: { failover } }, ['third', 'second']);
      expect(await call()).toBe('second');
    });
  });

  test('the isFailure option decides which status codes count towards ejecting a server', async () => {
    const failingServer = await serve('odd');
    await serve('a');
    const caller = await connectCaller(2, { isFailure: (code) => code === INVALID });
    failingServer.fail(UNAVAILABLE);
    for (let i = 0; i < 20; i++) await caller.fetchServerName().catch(() => undefined);
    expect(describeView().instances.map(({ ejectedForMs }) => ejectedForMs)).toEqual([0, 0]);
    failingServer.fail(INVALID);
    for (let i = 0; i < 20; i++) await caller.fetchServerName().catch(() => undefined);
    expect(describeView().instances[0]!.ejectedForMs).toBeGreaterThan(0);
  });

  test('a grpc-js retry goes to a different server than the failed attempt', async () => {
    const failingServer = await serve('bad');
    await serve('a');
    await serve('b');
    const retryPolicy = {
      maxAttempts: 2,
      initialBackoff: '0.001s',
      maxBackoff: '0.001s',
      backoffMultiplier: 1,
      retryableStatusCodes: ['UNAVAILABLE'],
    };
    const config = { methodConfig: [{ name: [{}], retryPolicy }] };
    const options = { policy: 'random', balancing: { ejection: false, breaker: false } } as const;
    const caller = await connectCaller(3, options, config);
    failingServer.fail(UNAVAILABLE);
    const responsesBefore = failingServer.responseCount;
    const names = Object.keys(await caller.countByServer(60)).sort();
    expect(names).toEqual(['a', 'b']);
    expect(failingServer.responseCount).toBeGreaterThan(responsesBefore);
  });

  test('the pick option selects instances based on the metadata of a call', async () => {
    await serve('a', { role: 'primary' });
    await serve('b');
    const pick: ResolverOptions['pick'] = (metadata) =>
      metadata.get('key')[0] === 'write' ? { role: 'primary' } : {};
    const caller = await connectCaller(2, { pick });
    for (let i = 0; i < 6; i++) expect(await caller.fetchServerName({ key: 'write' })).toBe('a');
    installResolver(client, { grpc, pick: () => ({ role: 'nobody' }), scheme: 'odd' });
    const otherCaller = createCaller(grpc, 'odd:///web');
    callers.push(otherCaller);
    const failure = await otherCaller.fetchServerName().catch((error: unknown) => error);
    expect(failure).toMatchObject({ code: UNAVAILABLE });
    expect((failure as ServiceError).details).toMatchSnapshot();
  });

  test('a pick callback that throws fails only the call it was invoked for', async () => {
    await serve('a');
    const pick: ResolverOptions['pick'] = (metadata) => {
      if (metadata.get('key').length > 0) throw new Error('no such tenant');
      return {};
    };
    const caller = await connectCaller(1, { pick });
    const details = expect.stringContaining('no such tenant');
    await expect(caller.fetchServerName({ key: 'x' })).rejects.toMatchObject({
      code: UNAVAILABLE,
      details,
    });
    expect(await caller.fetchServerName()).toBe('a');
  });

  test('an isFailure callback that throws neither blocks the call nor leaves it counted as active', async () => {
    await serve('a');
    const uncaughtErrors = collectUncaught();
    const callbackError = new Error('bad judge');
    const isFailure = () => {
      throw callbackError;
    };
    const caller = await connectCaller(1, { isFailure });
    expect(await caller.countByServer(5)).toEqual({ a: 5 });
    await until(() => describeView().instances[0]!.active === 0, 'no call is active');
    expect(new Set(uncaughtErrors)).toEqual(new Set([callbackError]));
  });

  test('a gRPC call that fails with INVALID_ARGUMENT is recorded as client_error, not as a server error', async () => {
    const server = await serve('a');
    const results: string[] = [];
    const onView: ResolverOptions['onView'] = (discovery) =>
      discovery.watchCalls(({ result }) => results.push(result));
    const caller = await connectCaller(1, { onView });
    server.fail(INVALID);
    await expect(caller.fetchServerName()).rejects.toMatchObject({ code: INVALID });
    await until(() => results.includes('client_error'), 'the client error is reported');
    expect(results).not.toContain('error');
  });

  test("the resolver's onView callback receives the Discovery and can observe every call; if it throws, only that channel fails", async () => {
    await serve('a');
    const results: string[] = [];
    const onView: ResolverOptions['onView'] = (discovery) =>
      discovery.watchCalls(({ id, result, attempt }) => results.push(`${id} ${result} ${attempt}`));
    const caller = await connectCaller(1, { onView });
    await until(() => results.length === 6, 'all calls have completed');
    expect(new Set(results)).toEqual(new Set(['a ok 1']));
    installResolver(client, {
      grpc,
      scheme: 'odd',
      onView: () => {
        throw new Error('not now');
      },
    });
    const otherCaller = createCaller(grpc, 'odd:///web');
    callers.push(otherCaller);
    const details = expect.stringContaining('not now');
    await expect(otherCaller.fetchServerName()).rejects.toMatchObject({
      code: UNAVAILABLE,
      details,
    });
    expect(await caller.fetchServerName()).toBe('a');
  });

  test('in-flight calls are counted, and calls beyond the concurrency limit are rejected', async () => {
    const server = await serve('a');
    const caller = await connectCaller(1, { balancing: { limits: { maxRequests: 2 } } });
    server.holdResponses();
    const pendingCalls = [caller.fetchServerName(), caller.fetchServerName()];
    await until(() => server.heldCount === 2, 'both calls are in flight');
    expect(describeView().instances[0]!.active).toBe(2);
    const failure = await caller
      .fetchServerName({ waitForReady: true })
      .catch((error: unknown) => error);
    expect(failure).toMatchObject({ code: UNAVAILABLE });
    expect((failure as ServiceError).details).toMatchSnapshot();
    server.releaseResponses();
    expect(await Promise.all(pendingCalls)).toEqual(['a', 'a']);
    expect(describeView().instances[0]!.active).toBe(0);
  });

  test('a server that re-registers on the same port is called immediately, without reconnect backoff', async () => {
    const server = await serve('a');
    await serve('b');
    const caller = await connectCaller(2);
    server.crash();
    await until(
      async () => Object.keys(await caller.countByServer(6)).length === 1,
      'the stopped server receives no calls',
    );
    await serve('a', { port: server.port });
    await until(
      async () => Object.keys(await caller.countByServer(6)).length === 2,
      'the restarted server receives calls',
    );
  });
});
