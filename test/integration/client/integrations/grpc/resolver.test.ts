/**
 * Tests the `rollcall:///service` name resolver against a real cluster, with two versions of
 * grpc-js.
 */

import type { ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Client } from '../../../../../src/client/index.js';
import { installResolver } from '../../../../../src/client/integrations/grpc/index.js';
import { mentioning } from '../../../../support/assertions/errors.js';
import { startTestCluster, type TestCluster } from '../../../../support/clusters/in-process.js';
import { until } from '../../../../support/fault-injection/drill.js';
import {
  type Caller,
  createCaller,
  GRPC_JS_VERSIONS,
  type NamedServer,
  startServer,
} from '../../../../support/integrations/grpc/support.js';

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
    installResolver(client, { grpc, policy: 'weighted-round-robin' });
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

  function openChannel(target = 'rollcall:///web', options = {}) {
    const caller = createCaller(grpc, target, options);
    callers.push(caller);
    return caller;
  }

  /** Sends batches of calls until the set of servers that respond satisfies the predicate. */
  async function waitForSpread(caller: Caller, isExpected: (names: readonly string[]) => boolean) {
    await until(
      async () => isExpected(Object.keys(await caller.countByServer(6))),
      'calls reach the expected servers',
    );
  }

  test('a rollcall:/// channel distributes calls evenly across all instances', async () => {
    await serve('a');
    await serve('b');
    await serve('c');
    const caller = openChannel();
    await waitForSpread(caller, (names) => names.length === 3);
    expect(await caller.countByServer(30)).toEqual({ a: 10, b: 10, c: 10 });
  });

  test('a channel calls a new instance within a second, and stops calling a deregistered one', async () => {
    await serve('a');
    const caller = openChannel();
    expect(await caller.fetchServerName()).toBe('a');
    const { registration } = await serve('b');
    const joinedAt = performance.now();
    await waitForSpread(caller, (names) => names.includes('b'));
    expect(performance.now() - joinedAt).toBeLessThan(1_000);
    await registration.close();
    await waitForSpread(caller, (names) => !names.includes('b'));
  });

  test.each(['http_proxy', 'https_proxy', 'grpc_proxy'])(
    'a rollcall:/// channel ignores the %s variable, because a proxy cannot resolve service names',
    async (variable) => {
      vi.stubEnv(variable, 'http://127.0.0.1:9');
      vi.stubEnv('no_proxy', 'localhost,.example');
      onTestFinished(() => void vi.unstubAllEnvs());
      await serve('a');
      const caller = openChannel();
      expect(await caller.fetchServerName()).toBe('a');
    },
  );

  test('a channel distributes calls in proportion to instance weights', async () => {
    await serve('a', { weight: 50 });
    await serve('b', { weight: 150 });
    const caller = openChannel();
    await waitForSpread(caller, (names) => names.length === 2);
    expect(await caller.countByServer(40)).toEqual({ a: 10, b: 30 });
  });

  test('in-flight calls on a draining instance complete, while new calls go to other instances', async () => {
    const { server, registration } = await serve('a');
    const caller = openChannel();
    await caller.fetchServerName();
    server.holdResponses();
    const inFlightCall = caller.fetchServerName({ timeoutMs: 10_000 });
    await until(() => server.heldCount === 1, 'the call is held');
    await serve('b');
    await registration.setState('DRAINING');
    await until(
      async () => (await caller.fetchServerName({ timeoutMs: 300 }).catch(() => '')) === 'b',
      'b',
    );
    const heldBefore = server.heldCount;
    expect(await caller.countByServer(10)).toEqual({ b: 10 });
    expect(server.heldCount).toBe(heldBefore);
    server.releaseResponses();
    expect(await inFlightCall).toBe('a');
  });

  test('a channel does not call instances that are STARTING or DOWN', async () => {
    const { registration } = await serve('a');
    await serve('b');
    await registration.setState('STARTING');
    const caller = openChannel();
    expect(await caller.countByServer(10)).toEqual({ b: 10 });
    await registration.setState('DOWN');
    expect(await caller.countByServer(10)).toEqual({ b: 10 });
  });

  test('calls fail with a descriptive UNAVAILABLE while a service has no instances, and recover when one registers', async () => {
    const { registration } = await serve('a');
    const caller = openChannel();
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

  test('calls fail with UNAVAILABLE when instances exist but none is UP', async () => {
    const { registration } = await serve('a');
    await registration.setState('STARTING');
    await expect(openChannel().fetchServerName()).rejects.toMatchObject({
      code: UNAVAILABLE,
      details: mentioning('1', 'web', 'UP'),
    });
  });

  test('a channel keeps its resolved addresses while the cluster is down', async () => {
    await serve('a');
    await serve('b');
    const caller = openChannel();
    await waitForSpread(caller, (names) => names.length === 2);
    await cluster.kill('r1');
    await until(() => client.state === 'DEGRADED', 'the client detects the outage');
    expect(await caller.countByServer(20)).toEqual({ a: 10, b: 10 });
  });

  test('a channel stops calling a server whose connection was cut, without waiting for deregistration', async () => {
    const { server } = await serve('a');
    await serve('b');
    const caller = openChannel();
    await waitForSpread(caller, (names) => names.length === 2);
    server.crash();
    await waitForSpread(caller, (names) => names.length === 1);
    expect(await caller.countByServer(20)).toEqual({ b: 20 });
  });

  test('the resolver uses the service’s balancing policy when the code specifies none', async () => {
    installResolver(client, { grpc, scheme: 'plain' });
    await client.admin.setService('web', { policy: 'round-robin' });
    await serve('a', { weight: 50 });
    await serve('b', { weight: 150 });
    const caller = openChannel('plain:///web');
    await waitForSpread(caller, (names) => names.length === 2);
    expect(await caller.countByServer(20)).toEqual({ a: 10, b: 10 });
  });

  test('the pick-first policy sends all calls to a single instance', async () => {
    await client.admin.setService('web', { policy: 'pick-first' });
    await serve('a');
    await serve('b');
    expect(await openChannel().countByServer(10)).toEqual({ a: 10 });
  });

  test('a loadBalancingConfig in the channel’s service config overrides the Rollcall policy', async () => {
    await serve('a');
    await serve('b');
    const config = { loadBalancingConfig: [{ pick_first: {} }], methodConfig: [] };
    const caller = openChannel('rollcall:///web', {
      'grpc.service_config': JSON.stringify(config),
    });
    expect(await caller.countByServer(10)).toEqual({ a: 10 });
  });

  test('a channel’s methodConfig applies while calls are still balanced across instances', async () => {
    const { server } = await serve('a');
    const name = [{ service: 'test.Names' }];
    const config = { methodConfig: [{ name, timeout: '100s' }] };
    const caller = openChannel('rollcall:///web', {
      'grpc.service_config': JSON.stringify(config),
    });
    await caller.fetchServerName({ timeoutMs: 1_000_000 });
    expect(server.lastTimeoutMs).toBeLessThanOrEqual(100_000);
    await serve('b');
    await waitForSpread(caller, (names) => names.length === 2);
  });

  test('new channels use the Rollcall client most recently installed for their URI scheme, while existing channels keep their original client', async () => {
    await serve('a');
    const otherCluster = await startTestCluster({ members: 1 });
    try {
      const otherClient = otherCluster.connect();
      const server = await startServer('far');
      servers.push(server);
      await otherClient.register('web', { address: '127.0.0.1', port: server.port });
      const existingChannel = openChannel();
      expect(await existingChannel.fetchServerName()).toBe('a');
      installResolver(otherClient, { grpc, scheme: 'far' });
      expect(await openChannel('far:///web').fetchServerName()).toBe('far');
      expect(await openChannel('rollcall:///web').fetchServerName()).toBe('a');
      installResolver(otherClient, { grpc });
      expect(await openChannel('rollcall:///web').fetchServerName()).toBe('far');
      expect(await existingChannel.fetchServerName()).toBe('a');
    } finally {
      for (const caller of callers.splice(0)) caller[Symbol.dispose]();
      await otherCluster.close();
    }
  });

  test('channels share one discovery per service, which closes with the last channel', async () => {
    await serve('a');
    const countDiscoveries = () => client.describe().discoveries.length;
    const callers = [
      openChannel(),
      openChannel('rollcall:///web', { 'grpc.use_local_subchannel_pool': 1 }),
    ];
    for (const caller of callers) await caller.fetchServerName();
    expect(countDiscoveries()).toBe(1);
    callers[0]![Symbol.dispose]();
    expect(countDiscoveries()).toBe(1);
    callers[1]![Symbol.dispose]();
    await until(() => countDiscoveries() === 0, 'the discovery is closed');
  });

  test('an idle channel closes its discovery and reopens it on the next call', async () => {
    await serve('a');
    const caller = openChannel('rollcall:///web', { 'grpc.client_idle_timeout_ms': 1_000 });
    expect(await caller.fetchServerName()).toBe('a');
    await until(() => client.describe().discoveries.length === 0, 'the channel is idle');
    expect(await caller.fetchServerName()).toBe('a');
  });

  test('no call fails while instances join, change, drain and leave', async () => {
    await serve('steady');
    const caller = openChannel();
    await caller.fetchServerName();
    const failures: unknown[] = [];
    let isStopped = false;
    const load = Array.from({ length: 8 }, async () => {
      while (!isStopped)
        await caller.fetchServerName().catch((error: unknown) => failures.push(error));
    });
    for (let round = 0; round < 8; round++) {
      const { server, registration } = await serve(`r${round}`, { weight: 100 + 10 * round });
      await until(() => server.responseCount > 0, 'the new instance receives a call');
      await registration.set({ weight: 50 });
      await registration.setState('DRAINING');
      await registration.close();
    }
    isStopped = true;
    await Promise.all(load);
    expect(failures).toEqual([]);
  });

  test('calls fail immediately with UNAVAILABLE for an invalid service name or a closed client', async () => {
    await expect(openChannel('rollcall:///a b').fetchServerName()).rejects.toMatchObject({
      code: UNAVAILABLE,
    });
    await client.close();
    await expect(openChannel().fetchServerName()).rejects.toMatchObject({ code: UNAVAILABLE });
  });
});
