/**
 * Tests serving and registering a gRPC server: its health service, in-flight calls during shutdown,
 * and servers from another copy of grpc-js.
 */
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
import * as older from 'grpc-js-1.13';
import { expect, onTestFinished, test } from 'vitest';
import { errorWith } from '../../../support/errors.js';
import { recordLifecycle, useServeFixture } from '../../../support/integrations/servers/setup.js';

const stage = useServeFixture();

const text = {
  requestSerialize: (value: string) => Buffer.from(value),
  requestDeserialize: (bytes: Buffer) => bytes.toString(),
  responseSerialize: (value: string) => Buffer.from(value),
  responseDeserialize: (bytes: Buffer) => bytes.toString(),
};
const ECHO: ServiceDefinition = {
  echo: { path: '/test.Echo/Echo', requestStream: false, responseStream: false, ...text },
};
type Echo = handleUnaryCall<string, string>;
const echo: Echo = ({ request }, done) => done(null, request);

function echoServer(answer: Echo = echo): Server {
  const server = new Server();
  server.addService(ECHO, { echo: answer });
  return server;
}

interface Health {
  check(
    asked: { service: string },
    done: (error: { code: number } | null, answer?: { status: string }) => void,
  ): void;
  watch(asked: { service: string }): ClientReadableStream<{ status: string }>;
  close(): void;
}

function caller<T>(definition: object, url: string): T {
  const Caller = makeGenericClientConstructor(definition as ServiceDefinition, 'test');
  const client = new Caller(new URL(url).host, credentials.createInsecure());
  onTestFinished(() => client.close());
  return client as unknown as T;
}

const ask = (url: string, request: string) =>
  new Promise<string>((resolve, reject) => {
    type Caller = { echo(request: string, done: (e: Error | null, answer: string) => void): void };
    caller<Caller>(ECHO, url).echo(request, (error, answer) =>
      error === null ? resolve(answer) : reject(error),
    );
  });

const checked = (health: Health, service: string) =>
  new Promise<string | number>((resolve) => {
    health.check({ service }, (error, answer) => resolve(error?.code ?? answer!.status));
  });

test('a served gRPC server responds at its registered URL and finishes in-flight calls on graceful shutdown', async () => {
  let reach = (): void => undefined;
  let go = (): void => undefined;
  const reached = new Promise<void>((resolve) => {
    reach = resolve;
  });
  const server = echoServer((call, done) => {
    if (call.request !== 'slow') return echo(call, done);
    go = () => done(null, 'late');
    return reach();
  });
  const served = await stage.serve('calls', server);
  expect(served.url).toMatch(/^grpc:\/\/127\.0\.0\.1:/);
  expect(await ask(served.url, 'a')).toBe('a');
  const told = await recordLifecycle(stage.client, 'calls');
  const late = ask(served.url, 'slow');
  await reached;
  const stopped = served.stop();
  expect(await ask(served.url, 'b')).toBe('b');
  await new Promise((resolve) => setTimeout(resolve, 100));
  go();
  expect(await late).toBe('late');
  await stopped;
  expect(await told()).toEqual(['DRAINING', 'closed']);
  await expect(ask(served.url, 'c')).rejects.toThrow('UNAVAILABLE');
});

test('grpc.health.v1 reflects the health check, and reports NOT_SERVING as soon as the server drains', async () => {
  let isFit = true;
  const served = await stage.serve('healthy', echoServer(), {
    health: () => isFit,
    healthIntervalMs: 20,
    healthFailures: 1,
    healthNames: ['test.Echo'],
    drainWaitMs: 200,
  });
  const health = caller<Health>(healthService, served.url);
  expect(await checked(health, '')).toBe('SERVING');
  expect(await checked(health, 'test.Echo')).toBe('SERVING');
  expect(await checked(health, 'test.Other')).toBe(status.NOT_FOUND);
  const watch = health.watch({ service: 'test.Echo' });
  const seen: string[] = [];
  const ended = new Promise<void>((resolve) => watch.on('end', () => resolve()));
  watch.on('error', () => undefined);
  const next = () => new Promise<void>((resolve) => watch.once('data', () => resolve()));
  watch.on('data', ({ status }) => seen.push(status));
  await next();
  isFit = false;
  await next();
  isFit = true;
  await next();
  const startMs = performance.now();
  const stopped = served.stop();
  await next();
  expect(await checked(health, '')).toBe('NOT_SERVING');
  expect(seen).toEqual(['SERVING', 'NOT_SERVING', 'SERVING', 'NOT_SERVING']);
  await Promise.all([stopped, ended]);
  // Shutdown did not wait for the open health watch.
  expect(performance.now() - startMs).toBeLessThan(5_000);
});

test('serve keeps a grpc.health.v1 service that the application implements itself', async () => {
  const server = echoServer();
  const answer = (_: unknown, done: sendUnaryData<object>) =>
    done(null, { status: 'SERVICE_UNKNOWN' });
  server.addService(healthService, { check: answer, watch: () => undefined, list: answer });
  const served = await stage.serve('own-health', server);
  expect(await checked(caller<Health>(healthService, served.url), '')).toBe('SERVICE_UNKNOWN');
});

test('a gRPC call that never completes is cancelled at the shutdown deadline', async () => {
  let reach = (): void => undefined;
  const reached = new Promise<void>((resolve) => {
    reach = resolve;
  });
  const served = await stage.serve(
    'hung',
    echoServer(() => reach()),
    { deadlineMs: 100 },
  );
  const failed = expect(ask(served.url, 'a')).rejects.toThrow(/UNAVAILABLE|CANCELLED/);
  await reached;
  await served.stop();
  await failed;
});

test('an already bound gRPC server is registered on the port given in boundPort', async () => {
  const server = echoServer();
  const boundPort = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    );
  });
  const served = await stage.serve('bound', server, { boundPort });
  expect(new URL(served.url).port).toBe(String(boundPort));
  expect(await ask(served.url, 'a')).toBe('a');
});

test('a server from another copy of grpc-js requires credentials, and can be served after the failed attempt', async () => {
  const server = new older.Server();
  server.addService(ECHO as older.ServiceDefinition, {
    echo: ({ request }: { request: string }, done: older.sendUnaryData<string>) =>
      done(null, request),
  });
  await expect(stage.serve('older', server)).rejects.toThrow(
    errorWith('INVALID_ARGUMENT', 'credentials'),
  );
  const credentials = older.ServerCredentials.createInsecure();
  const served = await stage.serve('older', server, { credentials });
  expect(await ask(served.url, 'a')).toBe('a');
  expect(await checked(caller<Health>(healthService, served.url), '')).toBe('SERVING');
});

const ENDS: Readonly<Record<string, (server: Server, at: string) => unknown>> = {
  tryShutdown: (server) =>
    new Promise<void>((resolve, reject) => {
      server.tryShutdown((error) => (error === undefined ? resolve() : reject(error)));
    }),
  forceShutdown: (server) => server.forceShutdown(),
  unbind: (server, at) => server.unbind(at),
};

test('another gRPC server can bind the port immediately after the application calls forceShutdown', async () => {
  const server = echoServer();
  const served = await stage.serve('author-next', server);
  const at = new URL(served.url).host;
  server.forceShutdown();
  const next = echoServer();
  onTestFinished(() => next.forceShutdown());
  const bound = new Promise<number>((resolve, reject) => {
    const done = (error: Error | null, port: number) => (error ? reject(error) : resolve(port));
    next.bindAsync(at, ServerCredentials.createInsecure(), done);
  });
  expect(await bound).toBe(Number(new URL(served.url).port));
});

test.each(Object.keys(ENDS))('when the application calls %s, callers are notified before the gRPC server stops', async (end) => {
  const server = echoServer();
  const service = `author-${end}`;
  const served = await stage.serve(service, server);
  const told = await recordLifecycle(stage.client, service);
  expect(await ask(served.url, 'a')).toBe('a');
  const ended = ENDS[end]!(server, new URL(served.url).host);
  expect(await ask(served.url, 'b')).toBe('b');
  await ended;
  expect(await told()).toEqual(['DRAINING', 'closed']);
  await expect(ask(served.url, 'c')).rejects.toThrow('UNAVAILABLE');
});

test('unbinding an unregistered port of a gRPC server takes effect immediately and keeps the registration', async () => {
  const server = echoServer();
  const served = await stage.serve('two-ports', server);
  const other = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    );
  });
  server.unbind(`127.0.0.1:${other}`);
  await expect(ask(`grpc://127.0.0.1:${other}`, 'a')).rejects.toThrow('UNAVAILABLE');
  expect(await ask(served.url, 'b')).toBe('b');
  expect(await stage.find('two-ports')).toMatchObject({ state: 'UP' });
});
