/**
 * Tests registering a gRPC server: its health service, in-flight calls during shutdown,
 * and servers from another copy of grpc-js.
 */

import { promisify } from 'node:util';
import {
  type ClientReadableStream,
  credentials,
  type handleUnaryCall,
  makeGenericClientConstructor,
  Server,
  ServerCredentials,
  type ServiceDefinition,
  type sendUnaryData,
  status,
} from '@grpc/grpc-js';
import { service as healthService } from 'grpc-health-check';
import * as oldest from 'grpc-js-oldest';
import { expect, onTestFinished, test } from 'vitest';
import type { RegisterOptions } from '../../../../../src/client/index.js';
import { createGrpcTarget } from '../../../../../src/client/integrations/grpc/index.js';
import { errorWith } from '../../../../support/assertions/errors.js';
import {
  recordLifecycle,
  useServerFixture,
} from '../../../../support/integrations/servers/setup.js';

const stage = useServerFixture();

const textCodec = {
  requestSerialize: (value: string) => Buffer.from(value),
  requestDeserialize: (bytes: Buffer) => bytes.toString(),
  responseSerialize: (value: string) => Buffer.from(value),
  responseDeserialize: (bytes: Buffer) => bytes.toString(),
};
const ECHO: ServiceDefinition = {
  echo: { path: '/test.Echo/Echo', requestStream: false, responseStream: false, ...textCodec },
};
type Echo = handleUnaryCall<string, string>;
const echo: Echo = ({ request }, done) => done(null, request);

function createEchoServer(handler: Echo = echo): Server {
  const server = new Server();
  server.addService(ECHO, { echo: handler });
  return server;
}

async function bindAndRegister(service: string, server: Server, options?: RegisterOptions) {
  const port = await promisify(server.bindAsync).call(
    server,
    '127.0.0.1:0',
    ServerCredentials.createInsecure(),
  );
  return stage.register(service, createGrpcTarget(server, port, ['test.Echo']), options);
}

interface Health {
  check(
    request: { service: string },
    done: (error: { code: number } | null, response?: { status: string }) => void,
  ): void;
  watch(request: { service: string }): ClientReadableStream<{ status: string }>;
  close(): void;
}

function createClient<T>(definition: object, url: string): T {
  const Caller = makeGenericClientConstructor(definition as ServiceDefinition, 'test');
  const client = new Caller(new URL(url).host, credentials.createInsecure());
  onTestFinished(() => client.close());
  return client as unknown as T;
}

const callEcho = (url: string, request: string) =>
  new Promise<string>((resolve, reject) => {
    type Caller = {
      echo(request: string, done: (e: Error | null, response: string) => void): void;
    };
    createClient<Caller>(ECHO, url).echo(request, (error, response) =>
      error === null ? resolve(response) : reject(error),
    );
  });

const checkHealth = (health: Health, service: string) =>
  new Promise<string | number>((resolve) => {
    health.check({ service }, (error, response) => resolve(error?.code ?? response!.status));
  });

test('a registered gRPC server responds at its registered URL and finishes in-flight calls on graceful shutdown', async () => {
  let markStarted = (): void => undefined;
  let finishSlowCall = (): void => undefined;
  const callStarted = new Promise<void>((resolve) => {
    markStarted = resolve;
  });
  const server = createEchoServer((call, done) => {
    if (call.request !== 'slow') return echo(call, done);
    finishSlowCall = () => done(null, 'late');
    return markStarted();
  });
  const registration = await bindAndRegister('calls', server);
  expect(registration.url).toMatch(/^grpc:\/\/127\.0\.0\.1:/);
  expect(await callEcho(registration.url, 'a')).toBe('a');
  const getEvents = await recordLifecycle(stage.client, 'calls');
  const slowCall = callEcho(registration.url, 'slow');
  await callStarted;
  const stopped = registration.shutdown();
  expect(await callEcho(registration.url, 'b')).toBe('b');
  expect(await getEvents()).toEqual(['DRAINING', 'closed']);
  finishSlowCall();
  expect(await slowCall).toBe('late');
  await stopped;
  await expect(callEcho(registration.url, 'c')).rejects.toThrow('UNAVAILABLE');
});

test('grpc.health.v1 reflects the health check, and reports NOT_SERVING as soon as the server drains', async () => {
  let isHealthy = true;
  const registration = await bindAndRegister('healthy', createEchoServer(), {
    checks: [{ id: 'health', probe: () => isHealthy, intervalMs: 20, failuresBeforeCritical: 1 }],
  });
  const health = createClient<Health>(healthService, registration.url);
  expect(await checkHealth(health, '')).toBe('SERVING');
  expect(await checkHealth(health, 'test.Echo')).toBe('SERVING');
  expect(await checkHealth(health, 'test.Other')).toBe(status.NOT_FOUND);
  const watch = health.watch({ service: 'test.Echo' });
  const statuses: string[] = [];
  const watchEnded = new Promise<void>((resolve) => watch.on('end', () => resolve()));
  watch.on('error', () => undefined);
  const nextStatus = () => new Promise<void>((resolve) => watch.once('data', () => resolve()));
  watch.on('data', ({ status }) => statuses.push(status));
  await nextStatus();
  isHealthy = false;
  await nextStatus();
  isHealthy = true;
  await nextStatus();
  const startMs = performance.now();
  const stopped = registration.shutdown();
  await nextStatus();
  expect(await checkHealth(health, '')).toBe('NOT_SERVING');
  expect(statuses).toEqual(['SERVING', 'NOT_SERVING', 'SERVING', 'NOT_SERVING']);
  await Promise.all([stopped, watchEnded]);
  // Verify that shutdown did not wait for the open health watch stream.
  expect(performance.now() - startMs).toBeLessThan(5_000);
});

test('register keeps a grpc.health.v1 service that the application implements itself', async () => {
  const server = createEchoServer();
  const healthHandler = (_: unknown, done: sendUnaryData<object>) =>
    done(null, { status: 'SERVICE_UNKNOWN' });
  server.addService(healthService, {
    check: healthHandler,
    watch: () => undefined,
    list: healthHandler,
  });
  const registration = await bindAndRegister('own-health', server);
  expect(await checkHealth(createClient<Health>(healthService, registration.url), '')).toBe(
    'SERVICE_UNKNOWN',
  );
});

test('a gRPC call that never completes is cancelled at the shutdown deadline', async () => {
  let markStarted = (): void => undefined;
  const callStarted = new Promise<void>((resolve) => {
    markStarted = resolve;
  });
  const registration = await bindAndRegister(
    'hung',
    createEchoServer(() => markStarted()),
    { shutdownTimeoutMs: 100 },
  );
  const callFailed = expect(callEcho(registration.url, 'a')).rejects.toThrow(
    /UNAVAILABLE|CANCELLED/,
  );
  await callStarted;
  await registration.shutdown();
  await callFailed;
});

test('a gRPC server is registered on the given port', async () => {
  const server = createEchoServer();
  const boundPort = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    );
  });
  const registration = await stage.register('bound', createGrpcTarget(server, boundPort));
  expect(new URL(registration.url).port).toBe(String(boundPort));
  expect(await callEcho(registration.url, 'a')).toBe('a');
});

test('a gRPC server of another copy of grpc-js is registered and reports its health', async () => {
  const server = new oldest.Server();
  server.addService(ECHO as oldest.ServiceDefinition, {
    echo: ({ request }: { request: string }, done: oldest.sendUnaryData<string>) =>
      done(null, request),
  });
  const credentials = oldest.ServerCredentials.createInsecure();
  const port = await promisify(server.bindAsync).call(server, '127.0.0.1:0', credentials);
  const registration = await stage.register('oldest', createGrpcTarget(server, port));
  expect(await callEcho(registration.url, 'a')).toBe('a');
  expect(await checkHealth(createClient<Health>(healthService, registration.url), '')).toBe(
    'SERVING',
  );
});

test.each([
  ['server', () => createGrpcTarget({} as Server, 1)],
  ['port', () => createGrpcTarget(new Server(), 0)],
  ['healthNames', () => createGrpcTarget(new Server(), 1, 'Echo' as never)],
])('createGrpcTarget rejects an invalid %s', (name, create) => {
  expect(create).toThrow(errorWith('INVALID_ARGUMENT', name));
});

const SHUTDOWN_METHODS: Readonly<Record<string, (server: Server, address: string) => unknown>> = {
  tryShutdown: (server) =>
    new Promise<void>((resolve, reject) => {
      server.tryShutdown((error) => (error === undefined ? resolve() : reject(error)));
    }),
  forceShutdown: (server) => server.forceShutdown(),
  unbind: (server, address) => server.unbind(address),
};

test('another gRPC server can bind the port immediately after the application calls forceShutdown', async () => {
  const server = createEchoServer();
  const registration = await bindAndRegister('author-next', server);
  const address = new URL(registration.url).host;
  server.forceShutdown();
  const nextServer = createEchoServer();
  onTestFinished(() => nextServer.forceShutdown());
  const bound = new Promise<number>((resolve, reject) => {
    const done = (error: Error | null, port: number) => (error ? reject(error) : resolve(port));
    nextServer.bindAsync(address, ServerCredentials.createInsecure(), done);
  });
  expect(await bound).toBe(Number(new URL(registration.url).port));
});

test.each(Object.keys(SHUTDOWN_METHODS))(
  'when the application calls %s, the gRPC server is drained and deregistered before it stops',
  async (method) => {
    const server = createEchoServer();
    const service = `author-${method}`;
    const registration = await bindAndRegister(service, server);
    const getEvents = await recordLifecycle(stage.client, service);
    expect(await callEcho(registration.url, 'a')).toBe('a');
    const shutdown = SHUTDOWN_METHODS[method]!(server, new URL(registration.url).host);
    expect(await callEcho(registration.url, 'b')).toBe('b');
    await shutdown;
    expect(await getEvents()).toEqual(['DRAINING', 'closed']);
    await expect(callEcho(registration.url, 'c')).rejects.toThrow('UNAVAILABLE');
  },
);

test('unbinding an unregistered port of a gRPC server takes effect immediately and keeps the registration', async () => {
  const server = createEchoServer();
  const registration = await bindAndRegister('two-ports', server);
  const otherPort = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    );
  });
  server.unbind(`127.0.0.1:${otherPort}`);
  await expect(callEcho(`grpc://127.0.0.1:${otherPort}`, 'a')).rejects.toThrow('UNAVAILABLE');
  expect(await callEcho(registration.url, 'b')).toBe('b');
  expect(await stage.find('two-ports')).toMatchObject({ state: 'UP' });
});
