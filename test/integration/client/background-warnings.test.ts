/** Tests that a client without a logger reports the conditions that need action, once each. */
import { createServer } from 'node:net';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { ClientOptions } from '../../../src/client/index.js';
import { createFetch } from '../../../src/client/integrations/http/index.js';
import { mentioning } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { FORCE, startRevocationCluster } from '../../support/revocation/cluster.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const POLL = { timeout: WAIT_TIMEOUT_MS };
let warnings: unknown[];

beforeEach(() => {
  warnings = [];
  const spy = vi
    .spyOn(process, 'emitWarning')
    .mockImplementation((text) => void warnings.push(text));
  return () => spy.mockRestore();
});

async function start(options: ClientOptions = {}) {
  const cluster = await startRevocationCluster();
  const token = await cluster.access.createToken('shop', { roles: ['app'] });
  await cluster.enforce();
  const client = connect(cluster.listeners.grpc, { token, learnMembers: false, ...options });
  onTestFinished(() => client.close());
  const revoke = async () => {
    await cluster.access.remove('token', 'shop', FORCE);
    await cluster.time.advance(200);
  };
  return { ...cluster, client, revoke };
}

async function findClosedPort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as { port: number };
  await new Promise((resolve) => server.close(resolve));
  return port;
}

test('a revoked token gives one warning for all views, and the errors of calls name it', async () => {
  const { admin, client, revoke } = await start();
  const port = await findClosedPort();
  await admin.register('web', { address: '127.0.0.1', port }, { id: 'a', static: true });
  const [web, db] = [client.discover('web'), client.discover('db')];
  await Promise.all([web.ready(), db.ready({ min: 0 })]);
  const getErrors = () =>
    Promise.all([
      createFetch(web)('/').catch((error) => error.cause.message),
      web.run(({ url }) => fetch(url)).catch((error) => error.cause.message),
      db.run(async () => undefined).catch((error) => error.message),
    ]);
  expect((await getErrors()).join()).not.toContain('out of date');
  await revoke();
  await expect.poll(() => [web.state, db.state], POLL).toEqual(['STALE', 'STALE']);
  expect(await getErrors()).toEqual(Array(3).fill(mentioning('out of date', 'UNAUTHENTICATED')));
  expect(warnings).toEqual([mentioning('UNAUTHENTICATED')]);
});

test.each(['watch', 'lock waiter', 'group worker'])(
  'a %s warns of its revoked token',
  async (kind) => {
    const { admin, client, revoke } = await start();
    if (kind === 'watch') await client.watch('/a')[Symbol.asyncIterator]().next();
    else if (kind === 'group worker') await client.group('/g').join();
    else {
      await admin.lock('/l').acquire();
      client
        .lock('/l')
        .acquire()
        .catch(() => undefined);
      await expect.poll(async () => (await admin.list('/l')).nodes.length, POLL).toBe(2);
    }
    await revoke();
    await expect.poll(() => warnings, POLL).toContainEqual(mentioning('UNAUTHENTICATED'));
  },
);

test('a view is LIVE again, without an error, once its client has a valid token', async () => {
  let token = '';
  const { admin, access, client, time } = await start({ token: () => token });
  token = await access.createToken('first', { roles: ['app'] });
  await admin.register('web', { address: '10.0.0.1', port: 80 }, { id: 'a', static: true });
  const web = await client.discover('web').ready();
  let latest: unknown;
  web.subscribe(({ state, error }) => {
    latest = [state, error?.code];
  });
  const read = () => time.advance(100).then(() => latest);
  await access.remove('token', 'first', FORCE);
  await expect.poll(read, POLL).toEqual(['STALE', 'UNAUTHENTICATED']);
  token = await access.createToken('second', { roles: ['app'] });
  await expect.poll(read, POLL).toEqual(['LIVE', undefined]);
});

test('a deregistered server warns, unless it has a logger', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const logger = { debug() {}, info() {}, warn: vi.fn(), error() {} };
  for (const [id, options] of Object.entries({ logged: { logger }, plain: {} })) {
    const registration = await cluster.connect(options).register('web', 1, { id, signals: false });
    await cluster.connect().deregister('web', id, { actor: 'ann', reason: 'test' });
    await expect.poll(() => registration.state, POLL).toBe('DEREGISTERED');
  }
  expect(warnings).toEqual([mentioning('plain', 'DEREGISTERED')]);
  expect(logger.warn).toHaveBeenCalled();
});

test('a failover, from which the client recovers by itself, gives no warning', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  await client.register('web', 1, { signals: false });
  await client.discover('web').ready();
  await cluster.kill('r1');
  await cluster.restart('r1');
  await client.put('/a', 'x');
  expect(warnings).toEqual([]);
});
