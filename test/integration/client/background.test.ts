/**
 * Tests that the SDK reports background failures as state changes, never as an unhandled rejection,
 * uncaught exception or process warning.
 */
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Client, ClientLogger } from '../../../src/client/index.js';
import { errorWith } from '../../support/assertions/errors.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const PROCESS_EVENTS = ['unhandledRejection', 'uncaughtException', 'warning'] as const;
let processErrors: unknown[] = [];
const recordProcessError = (error: unknown): void => void processErrors.push(error);

beforeEach(() => {
  processErrors = [];
  for (const event of PROCESS_EVENTS) process.on(event, recordProcessError);
});

afterEach(async () => {
  await new Promise((resolve) => setTimeout(resolve, 50));
  for (const event of PROCESS_EVENTS) process.off(event, recordProcessError);
});

/** The level and the fields of a log call. */
type LogEntry = Readonly<Record<string, unknown>>;

async function setUp(): Promise<{ cluster: TestCluster; log: LogEntry[]; logger: ClientLogger }> {
  const cluster = await startTestCluster();
  onTestFinished(() => cluster.close());
  const log: LogEntry[] = [];
  const logAtLevel = (level: string) => (fields: object) => {
    log.push({ level, ...fields });
  };
  const logger = {
    debug: logAtLevel('debug'),
    info: logAtLevel('info'),
    warn: logAtLevel('warn'),
    error: logAtLevel('error'),
  };
  return { cluster, log, logger };
}

/**
 * Opens one of each kind of long-lived SDK object, without awaiting any of them or listening for
 * their errors.
 */
async function openAllResources(client: Client) {
  await client.create('/held');
  const session = await client.session({ timeoutMs: 2_000, graceMs: 1_000 });
  await session.create('/held/mine');
  const registration = await client.register(
    'held',
    { port: 1 },
    { sessionTimeoutMs: 2_000, graceMs: 0 },
  );
  const staticRegistration = await client.register(
    'held',
    { port: 2 },
    { id: 'static', static: true },
  );
  const discovery = await client.discover('held').ready();
  const watch = client.watch('/held', { scope: 'subtree' });
  const sessionWatch = session.watch('/held');
  sessionWatch.subscribe(() => undefined);
  const events = client.watchInstances('held')[Symbol.asyncIterator]();
  await events.next();
  return { session, registration, staticRegistration, discovery, watch, followed: sessionWatch };
}

test('killing members while every kind of SDK object is open causes no unhandled errors', async () => {
  const { cluster, log, logger } = await setUp();
  const client = cluster.connect({ logger });
  const resources = await openAllResources(client);
  await cluster.kill(await cluster.leader());
  await until(
    () => client.state === 'READY' && resources.discovery.state === 'LIVE',
    'the client to recover',
  );
  for (const { name } of cluster.members) await cluster.kill(name);
  await until(() => resources.session.state === 'LOST', 'the session is lost');
  await until(() => resources.discovery.state === 'STALE', 'the view is stale');
  expect(resources.discovery.instances.length).toBe(2);
  await client.close();
  expect([resources.registration.state, resources.staticRegistration.state]).toEqual([
    'CLOSED',
    'CLOSED',
  ]);
  expect(resources.session.state).toBe('LOST');
  expect(processErrors).toEqual([]);
  const endpoint = expect.any(String);
  const session = resources.session.id;
  const [error, event] = [expect.any(Error), 'session.state'];
  expect(log).toContainEqual({
    level: 'info',
    event: 'connection.ready',
    endpoint,
    isReconnect: false,
  });
  expect(log).toContainEqual({ level: 'warn', event: 'connection.failed', endpoint, error });
  expect(log).toContainEqual({ level: 'warn', event, session, state: 'SUSPENDED' });
  expect(log).toContainEqual({ level: 'error', event, session, state: 'LOST' });
  const { service, id } = resources.registration;
  expect(log).toContainEqual({ level: 'warn', service, id });
});

test('closing a client rejects its pending calls with CLOSED and causes no unhandled errors', async () => {
  const { cluster } = await setUp();
  const client = cluster.connect();
  await client.create('/n');
  const calls = [client.set('/n', 'x'), client.get('/n'), client.status(), client.session()];
  const callResults = Promise.allSettled(calls);
  const ready = client.discover('nobody').ready();
  const pendingResults = Promise.allSettled([ready, client.register('s', { port: 1 })]);
  await client.close();
  for (const result of [...(await callResults), ...(await pendingResults)]) {
    if (result.status === 'rejected') expect(result.reason).toMatchObject({ code: 'CLOSED' });
  }
  expect(processErrors).toEqual([]);
});

test('a logger that throws or rejects does not affect the client', async () => {
  const { cluster } = await setUp();
  const fail = (): never => {
    throw new Error('full disk');
  };
  const reject = async (): Promise<void> => fail();
  const client = cluster.connect({
    logger: { debug: fail, info: reject as () => void, warn: fail, error: reject as () => void },
  });
  await client.create('/n');
  await cluster.kill(await cluster.leader());
  await until(() => client.set('/n', 'x').then(() => true), 'a write to succeed again');
  await client.close();
  expect(processErrors).toEqual([]);
});

test('a registration that is taken over by another client logs a REPLACED warning', async () => {
  const { cluster, log, logger } = await setUp();
  const first = await cluster
    .connect({ logger })
    .register('s', { port: 1, address: '10.0.0.1' }, { id: 'i' });
  const options = { id: 'i', takeover: true };
  await cluster.connect().register('s', { port: 2, address: '10.0.0.2' }, options);
  await until(() => first.state === 'REPLACED', 'the first registration to be replaced');
  expect(log).toContainEqual({
    level: 'warn',
    service: 's',
    id: 'i',
    error: errorWith('REPLACED'),
  });
  expect(processErrors).toEqual([]);
});

test('registrations default to the client’s locality zone unless a zone is given', async () => {
  const { cluster } = await setUp();
  const client = cluster.connect({ locality: { zone: 'eu-1' } });
  await client.register('s', { port: 1 });
  await client.register('s', { port: 2 }, { zone: 'us-2' });
  const { instances } = await client.instances('s');
  expect(instances.map(({ zone }) => zone)).toEqual(['eu-1', 'us-2']);
});
