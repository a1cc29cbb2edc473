/**
 * Tests `serve` from start to stop under failures: an unreachable cluster, unusable addresses,
 * signals, and arguments that are not servers.
 */
import { createServer } from 'node:http';
import { createServer as createHttp2 } from 'node:http2';
import { type AddressInfo, createServer as createTcp } from 'node:net';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import { type App, serve } from '../../../../src/client/integrations/servers/index.js';
import type { RegistrationFields } from '../../../../src/common/model/instance.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { until } from '../../../support/fault-injection/drill.js';
import {
  TEST_SERVE_OPTIONS,
  useServeFixture,
} from '../../../support/integrations/servers/setup.js';

const stage = useServeFixture();
const createHelloServer = () => createServer((_, response) => response.end('hello'));
const fetchText = async (url: string) => (await fetch(url)).text();
const hasInstances = async (client: Client, service: string) =>
  (await client.instances(service)).instances.length > 0;

test('serve registers all instance fields that are passed as options', async () => {
  const addressFields = { address: 'localhost', ports: { metrics: 9100 }, protocol: 'https' };
  const otherFields = { basePath: '/api', weight: 7, zone: 'a', host: 'node1', tags: { v: '2' } };
  const fields: RegistrationFields = { ...addressFields, ...otherFields, state: 'DRAINING' };
  const options = { ...fields, host: '127.0.0.1', hostName: fields.host };
  await stage.serve('said', createHelloServer(), options);
  expect(await stage.find('said')).toMatchObject(fields);
});

test('serve does not take the listen address for the name of the host', async () => {
  await stage.serve('unnamed', createHelloServer(), { host: '127.0.0.1' });
  expect(await stage.find('unnamed')).toMatchObject({ host: '' });
});

describe('with an unreachable cluster', () => {
  async function startUnreachableCluster() {
    const cluster = await startTestCluster({ members: 1 });
    onTestFinished(() => cluster.close());
    await cluster.kill('r1');
    return { cluster, client: cluster.connect({ failFast: true }) };
  }

  test('serve starts without a reachable cluster and registers once the cluster is back', async () => {
    const { cluster, client } = await startUnreachableCluster();
    const runningServer = await serve(client, 'web', createHelloServer(), TEST_SERVE_OPTIONS);
    onTestFinished(() => runningServer.stop());
    expect(runningServer.registration).toBeUndefined();
    expect(await fetchText(runningServer.url)).toBe('hello');
    await cluster.restart('r1');
    const registration = await runningServer.registered;
    expect(registration.url).toBe(runningServer.url);
    expect(await hasInstances(client, 'web')).toBe(true);
  });

  test('serve with requireRegistration fails and stops listening when the cluster is unreachable', async () => {
    const { client } = await startUnreachableCluster();
    const server = createHelloServer();
    const options = { ...TEST_SERVE_OPTIONS, requireRegistration: true };
    await expect(serve(client, 'web', server, options)).rejects.toThrow(errorWith('UNAVAILABLE'));
    expect(server.listening).toBe(false);
  });

  test('a server stopped before the cluster becomes reachable never registers', async () => {
    const { cluster, client } = await startUnreachableCluster();
    const runningServer = await serve(client, 'web', createHelloServer(), TEST_SERVE_OPTIONS);
    await runningServer.stop();
    await expect(runningServer.registered).rejects.toThrow(errorWith('CLOSED'));
    await cluster.restart('r1');
    const otherClient = await cluster.connect().ready();
    expect(await hasInstances(otherClient, 'web')).toBe(false);
  });

  test('stop() completes in bounded time when the cluster is unreachable', async () => {
    const cluster = await startTestCluster({ members: 1 });
    onTestFinished(() => cluster.close());
    const runningServer = await serve(
      cluster.connect(),
      'web',
      createHelloServer(),
      TEST_SERVE_OPTIONS,
    );
    await cluster.kill('r1');
    const startMs = performance.now();
    await runningServer.stop();
    expect(performance.now() - startMs).toBeLessThan(6_000);
    await expect(fetchText(runningServer.url)).rejects.toThrow();
  });

  test('a health change during a cluster outage is reported once the cluster is back', async () => {
    const cluster = await startTestCluster({ members: 1 });
    onTestFinished(() => cluster.close());
    let isHealthy = true;
    const client = cluster.connect({ failFast: true });
    const options = { ...TEST_SERVE_OPTIONS, health: () => isHealthy, healthIntervalMs: 20 };
    const runningServer = await serve(client, 'web', createHelloServer(), options);
    onTestFinished(() => runningServer.stop());
    cluster.pause('r1');
    isHealthy = false;
    await new Promise((resolve) => setTimeout(resolve, 100));
    cluster.resume('r1');
    await until(
      async () => (await client.instances('web')).instances[0]?.state === 'DOWN',
      'the instance is DOWN in the catalog',
    );
  });
});

describe('a rejected or revoked registration', () => {
  test('serve fails with ID_IN_USE and stops listening when the instance ID is taken', async () => {
    const idOwner = stage.cluster.connect();
    await idOwner.register('taken', { port: 1 }, { id: 'one' });
    const server = createHelloServer();
    await expect(stage.serve('taken', server, { id: 'one' })).rejects.toThrow(
      errorWith('ID_IN_USE'),
    );
    expect(server.listening).toBe(false);
  });

  test('a server deregistered by an operator stays deregistered but keeps serving', async () => {
    const runningServer = await stage.serve('removed', createHelloServer(), { id: 'one' });
    await stage.client.deregister('removed', 'one');
    await until(() => runningServer.registration?.state === 'DEREGISTERED', 'deregistered');
    expect(await fetchText(runningServer.url)).toBe('hello');
    await runningServer.stop();
  });
});

describe('stopping', () => {
  const SIGNAL = 'SIGUSR2';
  const appSignalHandler = (): void => undefined;
  afterEach(() => void process.off(SIGNAL, appSignalHandler));
  const countSignalListeners = () => process.listenerCount(SIGNAL);

  test('calling stop() repeatedly on a server started with serve returns the same promise', async () => {
    const runningServer = await stage.serve('once', createHelloServer());
    const stopped = runningServer.stop();
    expect(runningServer.stop()).toBe(stopped);
    await stopped;
    expect(runningServer.registration?.state).toBe('CLOSED');
  });

  test('a signal stops every server in the process, and a repeated signal has no further effect', async () => {
    const client = stage.cluster.connect();
    const options = { ...TEST_SERVE_OPTIONS, signals: [SIGNAL] } as const;
    const servers = [
      await serve(client, 'many', createHelloServer(), options),
      await serve(client, 'many', createHelloServer(), options),
    ];
    expect(countSignalListeners()).toBe(1);
    process.emit(SIGNAL);
    process.emit(SIGNAL);
    await until(() => client.state === 'CLOSED', 'the client is closed');
    expect(servers.map(({ registration }) => registration?.state)).toEqual(['CLOSED', 'CLOSED']);
    await until(() => countSignalListeners() === 0, 'the signal listener is removed');
  });

  test('the client stays open after a signal if the application has its own handler for it', async () => {
    process.on(SIGNAL, appSignalHandler);
    const client = stage.cluster.connect();
    const runningServer = await serve(client, 'shared', createHelloServer(), {
      ...TEST_SERVE_OPTIONS,
      signals: [SIGNAL],
    });
    process.emit(SIGNAL);
    await runningServer.stop();
    await until(() => countSignalListeners() === 1, 'only the handler of the application is left');
    expect(client.state).toBe('READY');
  });

  test('a signal that arrives before registration completes rolls the registration back', async () => {
    const client = stage.cluster.connect();
    const server = createHelloServer();
    const pendingServe = serve(client, 'early', server, {
      ...TEST_SERVE_OPTIONS,
      signals: [SIGNAL],
    });
    await until(() => countSignalListeners() === 1, 'the signal listener is installed');
    process.emit(SIGNAL);
    const runningServer = await pendingServe;
    await runningServer.stop();
    await until(() => client.state === 'CLOSED', 'the client is closed');
    expect(server.listening).toBe(false);
    expect(await hasInstances(stage.client, 'early')).toBe(false);
  });
});

describe('invalid arguments to serve', () => {
  const unsupportedApps: readonly unknown[] = [
    undefined,
    null,
    42,
    'app',
    {},
    () => undefined,
    { callback: () => undefined },
    createTcp(),
    createHttp2(),
  ];

  test.each(unsupportedApps.map((app, i) => [i, app]))(
    'serve rejects unsupported app value #%i with INVALID_ARGUMENT',
    async (_, app) => {
      await expect(stage.serve('none', app as App)).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
      });
    },
  );

  test.each([
    [{ port: -1 }, 'port'],
    [{ port: 65_536 }, 'port'],
    [{ port: Number.NaN }, 'port'],
    [{ host: '/tmp/web.sock' }, 'host'],
    [{ health: true }, 'health'],
    [{ healthIntervalMs: 0 }, 'healthIntervalMs'],
    [{ healthFailures: 0 }, 'healthFailures'],
    [{ drainWaitMs: -1 }, 'drainWaitMs'],
    [{ deadlineMs: Number.POSITIVE_INFINITY }, 'deadlineMs'],
    [{ signals: 'SIGTERM' }, 'signals'],
    [{ signals: ['SIGKILL'] }, 'signals'],
    [{ signals: ['SIGNAL'] }, 'signals'],
    [{ boundPort: 0 }, 'boundPort'],
    [{ healthNames: 'Echo' }, 'healthNames'],
  ])(
    'serve rejects the options %o with INVALID_ARGUMENT, without listening',
    async (options, optionName) => {
      const server = createHelloServer();
      await expect(stage.serve('none', server, options as object)).rejects.toThrow(
        errorWith('INVALID_ARGUMENT', optionName),
      );
      expect(server.listening).toBe(false);
    },
  );

  test('serve and register reject a server that listens on a Unix socket', async () => {
    const path = join(tmpdir(), `rollcall-${process.pid}.sock`);
    const server = createHelloServer().listen(path);
    onTestFinished(() => void server.close());
    await until(() => server.listening, 'listening');
    await expect(stage.serve('none', server)).rejects.toThrowErrorMatchingInlineSnapshot(
      `[RollcallError: INVALID_ARGUMENT: the server is not listening on a TCP port; a Unix socket cannot be registered]`,
    );
    await expect(stage.client.register('none', server)).rejects.toThrowErrorMatchingInlineSnapshot(
      `[RollcallError: INVALID_ARGUMENT: the server is not listening on a TCP port; a Unix socket cannot be registered]`,
    );
  });

  test('serve fails for a port in use and for an invalid service name', async () => {
    const first = await stage.serve('first', createHelloServer());
    const port = Number(new URL(first.url).port);
    await expect(stage.serve('second', createHelloServer(), { port })).rejects.toThrow(
      'EADDRINUSE',
    );
    const server = createHelloServer();
    await expect(stage.serve('a/b', server)).rejects.toThrow(errorWith('INVALID_ARGUMENT'));
    expect(server.listening).toBe(false);
  });
});

test('a server listening on all interfaces is registered at a routable address', async () => {
  const runningServer = await stage.serve('everywhere', createHelloServer(), { host: undefined });
  expect(new URL(runningServer.url).hostname).toBe('127.0.0.1');
  expect(await fetchText(runningServer.url)).toBe('hello');
});

test('a server listening on IPv6 is registered with its IPv6 address', async (context) => {
  const addresses = Object.values(networkInterfaces()).flat();
  if (!addresses.some((networkAddress) => networkAddress?.address === '::1'))
    context.skip('IPv6 is not available');
  const server = createHelloServer();
  const runningServer = await stage.serve('six', server, { host: '::1' });
  expect((server.address() as AddressInfo).family).toBe('IPv6');
  expect(runningServer.url).toMatch(/^http:\/\/\[::1\]:\d+/);
  expect(await fetchText(runningServer.url)).toBe('hello');
});
