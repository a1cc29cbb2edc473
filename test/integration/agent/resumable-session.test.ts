/** Tests the SDK's resumable sessions, on which the restart of an agent relies. */

import { describe, expect, onTestFinished, test } from 'vitest';
import type { SessionStore, StoredSession } from '../../../src/client/api/client.js';
import type { InternalClient } from '../../../src/client/api/internal.js';
import type { Client, RegisterOptions, Registration } from '../../../src/client/index.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const TIMING = { sessionTimeoutMs: 30_000, graceMs: 0 };
const DB = { id: 'db', kind: 'tcp', status: 'passing' } as const;
const DISK = { id: 'disk', status: 'critical', output: 'full' } as const;

class MemoryStore implements SessionStore {
  session: StoredSession | undefined;

  constructor(session?: StoredSession) {
    this.session = session;
  }

  load() {
    return this.session;
  }

  async save(session: StoredSession | undefined) {
    this.session = session && JSON.parse(JSON.stringify(session));
  }
}

async function setUp() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const store = new MemoryStore();
  const start = (sessionStore: SessionStore = store) =>
    cluster.connect({ sessionStore }) as InternalClient;
  return { cluster, store, start, observer: cluster.connect() as InternalClient };
}

function register(client: Client, id: string, options: RegisterOptions = {}) {
  return client.register('web', { address: '10.0.0.1', port: 80 }, { id, ...TIMING, ...options });
}

const toConsulData = (data: object | null) =>
  ({ protocol: 'consul', json: JSON.stringify(data) }) as const;
const list = async (client: Client) => (await client.instances('web')).instances;
const listIds = async (client: Client) => (await list(client)).map(({ id }) => id);
const getOwner = async (client: Client, id: string) =>
  (await client.get(`/services/web/${id}`))?.stat.owner;

async function listSessions(client: Client) {
  const sessions = [];
  for await (const session of client.admin.sessions()) sessions.push(session);
  return sessions;
}

async function waitForState(registration: Registration, expected: string): Promise<void> {
  for await (const { state } of registration.states()) if (state === expected) return;
  throw new Error(`the registration ended as ${registration.state}, not ${expected}`);
}

describe('a restart', () => {
  test('adopts an unchanged instance without a write, and continues the sequence numbers', async () => {
    const { start, observer } = await setUp();
    const options = { checks: [DB, DISK], tags: { b: '1', a: '2' }, maintenance: 'new disk' };
    const first = start();
    await register(first, 'a', options);
    const before = await list(observer);
    const [session] = await listSessions(observer);
    expect(session).toMatchObject({ graceMs: 0, timeoutMs: 30_000 });
    await first.detach();

    const second = start();
    const registration = await register(second, 'a', { ...options, tags: { a: '2', b: '1' } });
    await second.pruneResumed();
    expect(await list(observer)).toEqual(before);
    expect(registration.instance).toEqual(before[0]);
    const { id, lastSeq } = session!;
    expect(await listSessions(observer)).toMatchObject([{ id, lastSeq, detached: false }]);

    await registration.set({ weight: 7 });
    const { incarnation, registeredAt } = before[0]!;
    expect(await list(observer)).toMatchObject([{ weight: 7, incarnation, registeredAt }]);
  });

  test('updates the fields, checks and maintenance mode that changed, in the same incarnation', async () => {
    const { start, observer } = await setUp();
    const first = start();
    const { instance } = await register(first, 'a', { checks: [DB, DISK], maintenance: 'x' });
    await first.detach();
    const checks = [{ ...DB, status: 'warning' } as const];
    const registration = await register(start(), 'a', { weight: 5, checks });
    const { incarnation } = instance;
    expect(await list(observer)).toEqual([registration.instance]);
    expect(registration.instance).toMatchObject({ incarnation, weight: 5, checks, state: 'UP' });
  });

  test('adopts an instance with the same protocol data, and replaces one with other data', async () => {
    const { start } = await setUp();
    const restart = async (tags: string[]) => {
      const client = start();
      const protocolData = toConsulData({ id: 'a/1', tags });
      const { instance } = await register(client, 'a%2F1@host', { protocolData });
      await client.detach();
      return instance;
    };
    const { incarnation, revision } = await restart(['v1']);
    expect(await restart(['v1'])).toMatchObject({ incarnation, revision });
    expect((await restart(['v2'])).incarnation).toBeGreaterThan(incarnation);
  });

  test('prunes only the instances that were not adopted or taken over', async () => {
    const { start, observer } = await setUp();
    const first = start();
    for (const id of ['adopted', 'obsolete', 'taken']) await register(first, id);
    await first.detach();
    const second = start();
    await register(second, 'adopted');
    await register(second, 'new');
    await register(observer, 'taken');
    await second.pruneResumed();
    expect(await listIds(observer)).toEqual(['adopted', 'taken', 'new']);
  });

  test('keeps the inherited instances when a registration fails or is closed', async () => {
    const { cluster, start, observer } = await setUp();
    const first = start();
    await register(first, 'a');
    const before = await list(observer);
    await first.detach();
    const second = start();
    cluster.pause('r1');
    await expect(register(second, 'a', { timeoutMs: 20 })).rejects.toMatchObject({
      code: 'TIMEOUT',
    });
    cluster.resume('r1');
    await (await register(second, 'b')).close();
    await register(second, 'a');
    expect(await list(observer)).toEqual(before);
  });
});

describe('the stored session', () => {
  test('is saved before the session owns an instance, and a failed save fails register', async () => {
    const { start, store, observer } = await setUp();
    const ownedAtSave: string[][] = [];
    const client = start({
      load: () => undefined,
      async save(session) {
        ownedAtSave.push(await listIds(observer));
        if (ownedAtSave.length === 1) throw new Error('ENOSPC');
        await store.save(session);
      },
    });
    await expect(register(client, 'a')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await Promise.all([register(client, 'a'), register(client, 'b')]);
    expect(ownedAtSave).toEqual([[], []]);
    await client.close();
    expect(store.session).toBeUndefined();
    expect(await listSessions(observer)).toEqual([]);
  });

  test('is replaced by a new session if it has ended', async () => {
    const { start, observer } = await setUp();
    const first = start();
    await register(first, 'a');
    await first.detach();
    const owner = (await getOwner(observer, 'a'))!;
    await observer.admin.revokeSession(owner);
    await register(start(), 'a');
    expect(await getOwner(observer, 'a')).toBeGreaterThan(owner);
  });

  test.each([
    ['belongs to another cluster epoch', { clusterEpoch: 'other.2' }],
    ['is malformed', { secret: 'abc' }],
  ])('is dropped if it %s', async (_, damage) => {
    const { start, store, observer } = await setUp();
    const first = start();
    await register(first, 'a');
    await first.detach();
    const original = store.session!;
    store.session = { ...original, ...damage };
    await register(start(), 'b');
    expect(await getOwner(observer, 'b')).not.toBe(await getOwner(observer, 'a'));
    expect(store.session.secret).not.toBe(original.secret);
    expect(store.session.clusterEpoch).toBe(original.clusterEpoch);
  });

  test('is dropped if it belongs to another namespace', async () => {
    const { cluster, start, store, observer } = await setUp();
    await observer.admin.createNamespace('other');
    const first = start();
    await register(first, 'a');
    await first.detach();
    const second = cluster.connect({ sessionStore: store, namespace: 'other' });
    await register(second, 'b');
    expect(await listIds(second)).toEqual(['b']);
  });

  test('follows the session that replaces a lost one', async () => {
    const { start, observer } = await setUp();
    const first = start();
    const registration = await register(first, 'a', { maintenance: 'x' });
    const { incarnation } = registration.instance;
    const stale = registration.states()[Symbol.asyncIterator]();
    await stale.next();
    await observer.admin.revokeSession((await getOwner(observer, 'a'))!);
    await stale.next();
    await register(first, 'b');
    await first.detach();
    const before = (await list(observer)).find(({ id }) => id === 'b')!;
    expect(before.incarnation).toBeGreaterThan(incarnation);
    expect((await register(start(), 'b')).instance).toEqual(before);
  });

  test('ends up with one process if two use it, and the other opens its own session', async () => {
    const { start, store, observer } = await setUp();
    const registrations = [await register(start(), 'a')];
    const copy = new MemoryStore(store.session);
    const second = start(copy);
    await until(async () => {
      const registration = await register(second, 'b').catch(() => undefined);
      return registration !== undefined && registrations.push(registration) > 0;
    }, 'the second process to register');
    await until(async () => store.session?.secret !== copy.session?.secret, 'a new session');
    await until(
      async () => (await getOwner(observer, 'a')) !== (await getOwner(observer, 'b')),
      'two owners',
    );
    for (const registration of registrations) {
      await waitForState(registration, 'REGISTERED');
      await registration.set({ weight: 3 });
    }
    expect(await list(observer)).toMatchObject([{ weight: 3 }, { weight: 3 }]);
  });
});

test('a client that may only register and read its service adopts and prunes', async () => {
  const { cluster, store, observer } = await setUp();
  const adminToken = await observer.admin.access.createToken('admin', { roles: ['admin'] });
  const admin = cluster.connect({ token: adminToken });
  const token = await admin.admin.access.createToken('web', { roles: ['service:web'] });
  await admin.admin.access.setMode('enforce');
  const first = cluster.connect({ token, sessionStore: store }) as InternalClient;
  const { instance } = await register(first, 'a');
  await register(first, 'b');
  await first.detach();
  const second = cluster.connect({ token, sessionStore: store }) as InternalClient;
  await register(second, 'a');
  await second.pruneResumed();
  expect(await list(admin)).toEqual([instance]);
});

test('pruneResumed opens a session that stays open without registrations', async () => {
  const { start, observer } = await setUp();
  const client = start();
  await client.pruneResumed(TIMING);
  await (await register(client, 'a')).close();
  expect(await listSessions(observer)).toMatchObject([{ nodes: 0, graceMs: 0 }]);
});

test('a lost session without registrations is replaced', async () => {
  const { start, observer } = await setUp();
  await start().pruneResumed(TIMING);
  const [lost] = await listSessions(observer);
  await observer.admin.revokeSession(lost!.id);
  const session = await until(async () => (await listSessions(observer))[0], 'a new session');
  expect(session.id).toBeGreaterThan(lost!.id);
});

test('a client with a session store rejects other timeouts and periodic checks', async () => {
  const { start, observer } = await setUp();
  const client = start();
  await register(client, 'a');
  const invalid = { code: 'INVALID_ARGUMENT' };
  await expect(register(client, 'b', { graceMs: 2_000 })).rejects.toMatchObject(invalid);
  const checks = [{ id: 'p', probe: () => true }];
  await expect(register(client, 'b', { checks })).rejects.toMatchObject(invalid);
  await expect(observer.pruneResumed()).rejects.toMatchObject(invalid);
});

test('a deregistration that times out is completed when the cluster is back', async () => {
  const { cluster, start, observer } = await setUp();
  const registration = await register(start(), 'a');
  await cluster.kill('r1');
  await registration.close();
  await cluster.restart('r1');
  const [session] = await listSessions(observer);
  await until(async () => (await listIds(observer)).length === 0, 'the deregistration');
  expect(await listSessions(observer)).toMatchObject([{ id: session!.id }]);
});

describe('a registration', () => {
  test('removes a check, and starts and ends maintenance mode', async () => {
    const { cluster, observer } = await setUp();
    const registration = await register(cluster.connect(), 'a', { checks: [DB, DISK] });
    const expectBoth = async (result: Promise<object>, expected: object) =>
      expect([await result, ...(await list(observer))]).toMatchObject([expected, expected]);
    await expectBoth(registration.removeCheck('disk'), { state: 'UP', checks: [DB] });
    await expectBoth(registration.removeCheck('unknown'), { state: 'UP', checks: [DB] });
    const maintenance = [{ scope: 'instance', reason: '' }];
    await expectBoth(registration.setMaintenance(''), { state: 'DOWN', maintenance });
    await expectBoth(registration.setMaintenance(undefined), { state: 'UP' });
    await expect(registration.setMaintenance('x'.repeat(1025))).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
  });

  test.each([{ id: 'other' }, { id: 'a', node: { name: 'n' } }, {}, null])(
    'is rejected with Consul data that is not its own: %j',
    async (data) => {
      const { observer } = await setUp();
      const registering = register(observer, 'a@host', { protocolData: toConsulData(data) });
      await expect(registering).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    },
  );

  test('with new protocol data registers again in place, with the rest of its update', async () => {
    const { cluster, observer } = await setUp();
    const options = { checks: [DB], maintenance: 'x', protocolData: toConsulData({ id: 'a' }) };
    const registration = await register(cluster.connect(), 'a', options);
    const { createRevision, incarnation } = registration.instance;
    const desired = { address: '10.0.0.1', port: 80 };
    const update = (id: string) =>
      registration.update({ ...desired, protocolData: toConsulData({ id, tags: ['v2'] }) });
    await expect(update('other')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(await list(observer)).toMatchObject([{ incarnation, state: 'DOWN' }]);
    expect((await update('a')).incarnation).toBeGreaterThan(incarnation);
    expect(await list(observer)).toMatchObject([{ createRevision, state: 'UP', checks: [DB] }]);
    await observer.deregister('web', 'a');
    await waitForState(registration, 'DEREGISTERED');
  });

  test('detects its address once an update omits it', async () => {
    const { cluster } = await setUp();
    const registration = await register(cluster.connect(), 'a');
    expect(await registration.update({ port: 81 })).toMatchObject({ url: 'http://127.0.0.1:81' });
  });

  test('in maintenance mode takes one write, and is never UP while it registers', async () => {
    const { cluster, observer } = await setUp();
    const events = observer.watchInstances('web')[Symbol.asyncIterator]();
    await events.next();
    const registration = await register(cluster.connect(), 'a', { maintenance: 'x' });
    const { revision } = registration;
    expect(revision).toBe(registration.instance.createRevision);
    for (let seen = 0; seen < revision;) {
      const { value, done } = await events.next();
      expect(done).toBeFalsy();
      if (value.instance !== undefined) expect(value.instance.state).toBe('DOWN');
      seen = value.revision;
    }
    expect(await registration.setMaintenance(undefined)).toMatchObject({ state: 'UP' });
  });
});
