/**
 * Tests the `rollcall:///service` name resolver against a real cluster, with both supported
 * generations of grpc-js.
 */

import type { ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import { installResolver } from '../../../../src/integrations/grpc/index.js';
import { startTestCluster, type TestCluster } from '../../../../src/testing/index.js';
import { until } from '../../../support/drill.js';
import { mentioning } from '../../../support/errors.js';
import {
  type Caller,
  createCaller,
  GRPC_JS_VERSIONS,
  type NamedServer,
  startServer,
} from '../../../support/integrations/grpc/support.js';

const DEADLINE_EXCEEDED = 4;
const UNAVAILABLE = 14;

describe.each(GRPC_JS_VERSIONS)('with %s', (_name, grpc) => {
  let cluster: TestCluster;
  let client: Client;
  const servers: NamedServer[] = [];
  const callers: Caller[] = [];

  beforeEach(async () => {
    cluster = await startTestCluster({ members: 1 });
    client = cluster.connect();
    // Use a deterministic balancer so that tests can assert exact call counts.
    installResolver(client, { grpc, balancer: 'weighted-round-robin' });
  });

  afterEach(async () => {
    for (const caller of callers.splice(0)) caller[Symbol.dispose]();
    await cluster.close();
    for (const server of servers.splice(0)) await server[Symbol.asyncDispose]();
  });

  async function serve(name: string, options: { readonly weight?: number } = {}) {
    const server = await startServer(name);
    servers.push(server);
    const target = { address: '127.0.0.1', port: server.port, protocol: 'grpc', ...options };
    const registration = await client.register('web', target, { id: name });
    return { server, registration };
  }

  function call(target = 'rollcall:///web', options = {}) {
    const caller = createCaller(grpc, target, options);
    callers.push(caller);
    return caller;
  }

  /** Sends batches of calls until the set of servers that respond satisfies the predicate. */
  async function settled(caller: Caller, fits: (names: readonly string[]) => boolean) {
    await until(async () => fits(Object.keys(await caller.countByServer(6))), 'calls reach the expected servers');
  }

  test('calls are answered by every instance in turn', async () => {
    await serve('a');
    await serve('b');
    await serve('c');
    const caller = call();
    await settled(caller, (names) => names.length === 3);
    expect(await caller.countByServer(30)).toEqual({ a: 10, b: 10, c: 10 });
  });

  test('an instance that joins is called within a second, one that leaves no longer', async () => {
    await serve('a');
    const caller = call();
    expect(await caller.fetchServerName()).toBe('a');
    const { registration } = await serve('b');
    const joinedAt = performance.now();
    await settled(caller, (names) => names.includes('b'));
    expect(performance.now() - joinedAt).toBeLessThan(1_000);
    await registration.close();
    await settled(caller, (names) => !names.includes('b'));
  });

  test.each(['http_proxy', 'https_proxy', 'grpc_proxy'])(
    '%s is for others: no proxy knows the services',
    async (variable) => {
      vi.stubEnv(variable, 'http://127.0.0.1:9');
      vi.stubEnv('no_proxy', 'localhost,.example');
      onTestFinished(() => void vi.unstubAllEnvs());
      await serve('a');
      const caller = call();
      expect(await caller.fetchServerName()).toBe('a');
    },
  );

  test('shares follow the weights', async () => {
    await serve('a', { weight: 50 });
    await serve('b', { weight: 150 });
    const caller = call();
    await settled(caller, (names) => names.length === 2);
    expect(await caller.countByServer(40)).toEqual({ a: 10, b: 30 });
  });

  test('calls on an instance that drains are finished, new ones go elsewhere', async () => {
    const { server, registration } = await serve('a');
    const caller = call();
    await caller.fetchServerName();
    server.holdResponses();
    const underWay = caller.fetchServerName({ timeoutMs: 10_000 });
    await until(() => server.heldCount === 1, 'the call is held');
    await serve('b');
    await registration.setState('DRAINING');
    await until(
      async () => (await caller.fetchServerName({ timeoutMs: 300 }).catch(() => '')) === 'b',
      'b',
    );
    const before = server.heldCount;
    expect(await caller.countByServer(10)).toEqual({ b: 10 });
    expect(server.heldCount).toBe(before);
    server.releaseResponses();
    expect(await underWay).toBe('a');
  });

  test('those that start or are down are not called', async () => {
    const { registration } = await serve('a');
    await serve('b');
    await registration.setState('STARTING');
    const caller = call();
    expect(await caller.countByServer(10)).toEqual({ b: 10 });
    await registration.setState('DOWN');
    expect(await caller.countByServer(10)).toEqual({ b: 10 });
  });

  test('a service without instances is UNAVAILABLE in clear words, and is back when they are', async () => {
    const { registration } = await serve('a');
    const caller = call();
    await caller.fetchServerName();
    await registration.close();
    const failure = await until(
      () =>
        caller.fetchServerName().then(
          () => undefined,
          (error: ServiceError) => error,
        ),
      'the channel is unavailable',
    );
    expect(failure).toMatchObject({ code: UNAVAILABLE, details: mentioning('web') });
    expect(failure.details).toMatchSnapshot();
    await serve('b');
    expect(await caller.fetchServerName({ waitForReady: true })).toBe('b');
  });

  test('instances of which none is UP are no reason to call one of them', async () => {
    const { registration } = await serve('a');
    await registration.setState('STARTING');
    await expect(call().fetchServerName()).rejects.toMatchObject({
      code: UNAVAILABLE,
      details: mentioning('1', 'web', 'UP'),
    });
  });

  test('the addresses stay while the cluster is gone', async () => {
    await serve('a');
    await serve('b');
    const caller = call();
    await settled(caller, (names) => names.length === 2);
    await cluster.kill('r1');
    await until(() => client.state === 'DEGRADED', 'the client detects the outage');
    expect(await caller.countByServer(20)).toEqual({ a: 10, b: 10 });
  });

  test('a server that was cut off is not waited for', async () => {
    const { server } = await serve('a');
    await serve('b');
    const caller = call();
    await settled(caller, (names) => names.length === 2);
    server.crash();
    await settled(caller, (names) => names.length === 1);
    expect(await caller.countByServer(20)).toEqual({ b: 20 });
  });

  test('where code names no policy, that of the service is taken', async () => {
    installResolver(client, { grpc, scheme: 'plain' });
    await client.admin.setService('web', { policy: 'round-robin' });
    await serve('a', { weight: 50 });
    await serve('b', { weight: 150 });
    const caller = call('plain:///web');
    await settled(caller, (names) => names.length === 2);
    expect(await caller.countByServer(20)).toEqual({ a: 10, b: 10 });
  });

  test('one connection is enough for the policy pick-first', async () => {
    await client.admin.setService('web', { policy: 'pick-first' });
    await serve('a');
    await serve('b');
    expect(await call().countByServer(10)).toEqual({ a: 10 });
  });

  test('the service config of a channel is its own', async () => {
    await serve('a');
    await serve('b');
    const config = { loadBalancingConfig: [{ pick_first: {} }], methodConfig: [] };
    const caller = call('rollcall:///web', { 'grpc.service_config': JSON.stringify(config) });
    expect(await caller.countByServer(10)).toEqual({ a: 10 });
  });

  test('the methods of the service config of a channel hold, by turns all the same', async () => {
    const { server } = await serve('a');
    const name = [{ service: 'test.Names' }];
    const config = { methodConfig: [{ name, timeout: '0.2s' }] };
    const caller = call('rollcall:///web', { 'grpc.service_config': JSON.stringify(config) });
    await caller.fetchServerName();
    server.holdResponses();
    await expect(caller.fetchServerName()).rejects.toMatchObject({ code: DEADLINE_EXCEEDED });
    server.releaseResponses();
    await serve('b');
    await settled(caller, (names) => names.length === 2);
  });

  test('the last client that was installed has the scheme, and a scheme of its own has another', async () => {
    await serve('a');
    const other = await startTestCluster({ members: 1 });
    try {
      const second = other.connect();
      const server = await startServer('far');
      servers.push(server);
      await second.register('web', { address: '127.0.0.1', port: server.port });
      const before = call();
      expect(await before.fetchServerName()).toBe('a');
      installResolver(second, { grpc, scheme: 'far' });
      expect(await call('far:///web').fetchServerName()).toBe('far');
      expect(await call('rollcall:///web').fetchServerName()).toBe('a');
      installResolver(second, { grpc });
      expect(await call('rollcall:///web').fetchServerName()).toBe('far');
      expect(await before.fetchServerName()).toBe('a');
    } finally {
      for (const caller of callers.splice(0)) caller[Symbol.dispose]();
      await other.close();
    }
  });

  test('channels share one view of a service, and the last to close ends it', async () => {
    await serve('a');
    const discoveries = () => client.describe().discoveries.length;
    const callers = [call(), call('rollcall:///web', { 'grpc.use_local_subchannel_pool': 1 })];
    for (const caller of callers) await caller.fetchServerName();
    expect(discoveries()).toBe(1);
    callers[0]![Symbol.dispose]();
    expect(discoveries()).toBe(1);
    callers[1]![Symbol.dispose]();
    await until(() => discoveries() === 0, 'the discovery is closed');
  });

  test('a channel that was idle gives up its view, and takes it up again', async () => {
    await serve('a');
    const caller = call('rollcall:///web', { 'grpc.client_idle_timeout_ms': 1_000 });
    expect(await caller.fetchServerName()).toBe('a');
    await until(() => client.describe().discoveries.length === 0, 'the channel is idle');
    expect(await caller.fetchServerName()).toBe('a');
  });

  test('no call fails while instances join, change, drain and leave', async () => {
    await serve('steady');
    const caller = call();
    await caller.fetchServerName();
    const failures: unknown[] = [];
    let isOver = false;
    const load = Array.from({ length: 8 }, async () => {
      while (!isOver)
        await caller.fetchServerName().catch((error: unknown) => failures.push(error));
    });
    for (let round = 0; round < 8; round++) {
      const { server, registration } = await serve(`r${round}`, { weight: 100 + 10 * round });
      await until(() => server.responseCount > 0, 'the new instance receives a call');
      await registration.set({ weight: 50 });
      await registration.setState('DRAINING');
      await registration.close();
    }
    isOver = true;
    await Promise.all(load);
    expect(failures).toEqual([]);
  });

  test('a name that no service can have is UNAVAILABLE at once, and so is a closed client', async () => {
    await expect(call('rollcall:///a b').fetchServerName()).rejects.toMatchObject({
      code: UNAVAILABLE,
    });
    await client.close();
    await expect(call().fetchServerName()).rejects.toMatchObject({ code: UNAVAILABLE });
  });
});
