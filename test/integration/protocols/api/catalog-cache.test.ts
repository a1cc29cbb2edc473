/**
 * Tests the catalog cache: a client that polls a service gets a consistent view at one revision
 * each time, and misses no change between two responses.
 */

import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { DrainWaits } from '../../../../src/common/catalog/drain-wait.js';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../../src/common/model/access.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { CatalogCache } from '../../../../src/protocols/api/cache/catalog-cache.js';
import { createFaultHandler } from '../../../../src/protocols/api/fault-isolation.js';
import { CATALOG_CACHE_EMPTY_SERVICES_MAX } from '../../../../src/protocols/api/limits.js';
import { SharedTicker } from '../../../../src/protocols/api/shared-ticker.js';
import type { MemberApi, Sink } from '../../../../src/server/member/member-api.js';
import { connect } from '../../../support/client/connect.js';
import { Harness, NOOP_LOGGER } from '../../../support/protocols/grpc/harness.js';

const READER = { identities: ['ip:127.0.0.1'] };
const LONG_WAIT = { waitMs: 60_000 };

let harness: Harness;
let cache: CatalogCache;
let client: ReturnType<typeof connect>;
beforeAll(async () => {
  harness = await Harness.start();
  const { service } = harness.member;
  const ticker = new SharedTicker(systemTime);
  cache = new CatalogCache({
    service,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps: systemTime,
    ticker,
  });
  client = connect(harness.address);
});
afterAll(async () => {
  cache.close();
  await client.close();
  await harness.stop();
});

const instanceIds = (set: { readonly instances: readonly { readonly id: string }[] }) =>
  set.instances.map(({ id }) => id);

test('a blocking query returns on the next change of its service, and ignores other services', async () => {
  const first = await cache.read('web', READER, 'inspection');
  expect(first).toMatchObject({ instances: [], lastChangeRevision: 1 });
  const pending = cache.waitForChange('web', READER, {
    after: first.lastChangeRevision,
    ...LONG_WAIT,
  });
  await client.register('other', { port: 1, address: '10.0.0.1' }, { id: 'x' });
  const a = await client.register('web', { port: 1, address: '10.0.0.1' }, { id: 'a' });
  const joined = await pending;
  expect(instanceIds(joined)).toEqual(['a']);
  expect(joined.lastChangeRevision).toBe(a.revision);
  expect(joined.revision).toBeGreaterThanOrEqual(joined.lastChangeRevision);
  const pendingLeave = cache.waitForChange('web', READER, {
    after: joined.lastChangeRevision,
    ...LONG_WAIT,
  });
  await a.close();
  const afterLeave = await pendingLeave;
  expect(instanceIds(afterLeave)).toEqual([]);
  expect(afterLeave.since(joined.lastChangeRevision)).toMatchObject([
    { type: 'leave', reason: 'closed' },
  ]);
  expect(afterLeave.since(afterLeave.lastChangeRevision)).toEqual([]);
});

test('a blocking query is not woken when the member regains its leader and nothing has changed', async () => {
  const sinks: Sink[] = [];
  const member = harness.member.service;
  const attach: MemberApi['attach'] = (options, sink) => {
    sinks.push(sink);
    return member.attach(options, sink);
  };
  const service = new Proxy(member, {
    get(target, name) {
      const value = name === 'attach' ? attach : Reflect.get(target, name, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
  const ticker = new SharedTicker(systemTime);
  const localCache = new CatalogCache({
    service,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps: systemTime,
    ticker,
  });
  onTestFinished(() => localCache.close());
  const { lastChangeRevision, revision } = await localCache.read('led', READER, 'inspection');
  let hasResolved = false;
  const pending = localCache.waitForChange('led', READER, {
    after: lastChangeRevision,
    ...LONG_WAIT,
  });
  void pending.then(() => {
    hasResolved = true;
  });
  await new Promise(setImmediate);
  for (const sink of sinks) sink.deliver([{ type: 'live', revision: asRevision(revision) }]);
  await new Promise(setImmediate);
  expect(hasResolved).toBe(false);
  await client.register('led', { port: 1, address: '10.0.0.1' }, { id: 'a' });
  expect(instanceIds(await pending)).toEqual(['a']);
});

test('all instances of a revoked session disappear in a single blocking query response', async () => {
  const server = connect(harness.address);
  for (const id of ['a', 'b', 'c'])
    await server.register('pool', { port: 1, address: '10.0.0.1' }, { id });
  const all = await cache.read('pool', READER, 'inspection');
  expect(instanceIds(all)).toEqual(['a', 'b', 'c']);
  const next = cache.waitForChange('pool', READER, { after: all.lastChangeRevision, ...LONG_WAIT });
  const [session] = server.describe().sessions;
  await client.admin.revokeSession(session!.id);
  const afterLeave = await next;
  expect(instanceIds(afterLeave)).toEqual([]);
  expect(afterLeave.since(all.lastChangeRevision)).toHaveLength(3);
  await server.close();
});

test('a blocking query with an outdated or future index returns immediately', async () => {
  const current = await cache.read('web', READER, 'inspection');
  for (const after of [current.lastChangeRevision - 1, current.lastChangeRevision + 1_000_000])
    expect(await cache.waitForChange('web', READER, { after, ...LONG_WAIT })).toMatchObject({
      lastChangeRevision: current.lastChangeRevision,
    });
  expect(current.since(current.lastChangeRevision + 1_000_000)).toBeUndefined();
});

test('a blocking query returns the unchanged instances when it times out or is aborted', async () => {
  const { lastChangeRevision } = await cache.read('web', READER, 'inspection');
  expect(
    await cache.waitForChange('web', READER, { after: lastChangeRevision, waitMs: 20 }),
  ).toMatchObject({
    lastChangeRevision,
  });
  const signal = AbortSignal.abort();
  expect(
    await cache.waitForChange('web', READER, { after: lastChangeRevision, ...LONG_WAIT, signal }),
  ).toMatchObject({
    lastChangeRevision,
  });
});

test('a service with 2,000 instances is loaded in chunks and includes changes made during the load', async () => {
  await client.create('/services/large', '', { parents: true });
  const ids = Array.from({ length: 2_000 }, (_, i) => `i${i}`);
  const dataOf = (id: string) => JSON.stringify({ name: 'large', id, address: 'h', port: 1 });
  const create = (batch: readonly string[]) =>
    client.transact((t) => {
      for (const id of batch) t.create(`/services/large/${id}`, dataOf(id));
    });
  for (let from = 0; from < ids.length; from += 200) await create(ids.slice(from, from + 200));
  const reading = cache.read('large', READER, 'inspection');
  const writes = [create(['late']), client.delete('/services/large/i0')];
  await Promise.all([reading, ...writes]);
  const expected = [...ids.slice(1), 'late'];
  let set = await reading;
  while (instanceIds(set).length !== expected.length || instanceIds(set)[0] === 'i0')
    set = await cache.waitForChange('large', READER, {
      after: set.lastChangeRevision,
      ...LONG_WAIT,
    });
  expect(instanceIds(set)).toEqual(expected);
});

test('reading a service with an invalid name fails with INVALID_ARGUMENT', async () => {
  await expect(cache.read('a/b', READER, 'inspection')).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});

test('a read of the whole catalog returns all services at one revision, and its blocking query returns on any change', async () => {
  const server = connect(harness.address);
  for (const service of ['all-a', 'all-b'])
    await server.register(service, { port: 1, address: '10.0.0.1' }, { id: 'x' });
  const first = await cache.readAll(READER, 'inspection');
  expect([...first.services.keys()].filter((name) => name.startsWith('all-'))).toEqual([
    'all-a',
    'all-b',
  ]);
  expect(instanceIds({ instances: first.services.get('all-a')! })).toEqual(['x']);
  const next = cache.waitForAnyChange(READER, { after: first.lastChangeRevision, ...LONG_WAIT });
  const [session] = server.describe().sessions;
  await client.admin.revokeSession(session!.id);
  const afterLeave = await next;
  expect([...afterLeave.services.keys()].filter((name) => name.startsWith('all-'))).toEqual([]);
  expect(afterLeave.lastChangeRevision).toBeGreaterThan(first.lastChangeRevision);
  expect(
    await cache.waitForAnyChange(READER, { after: afterLeave.lastChangeRevision, waitMs: 20 }),
  ).toMatchObject({
    lastChangeRevision: afterLeave.lastChangeRevision,
  });
  await server.close();
});

/**
 * Regression test: two clients that alternately polled every ten seconds looked like one client
 * that polls every five, so a server shut down before the second client had seen it deregister.
 */
test('the polling interval is measured per client, even when several clients poll alternately', async () => {
  const { service } = harness.member;
  let nowMs = 0;
  const drainWaits = new DrainWaits({ nowMs: () => nowMs }, () => ({}));
  const instrumented = new Proxy(service, {
    get: (target, name) => {
      if (name === 'drainWaits') return drainWaits;
      const value = Reflect.get(target, name, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
  const deps = { ...systemTime, nowMs: () => nowMs };
  const ticker = new SharedTicker(systemTime);
  const localCache = new CatalogCache({
    service: instrumented,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps,
    ticker,
  });
  for (let i = 0; i < 4; i++) {
    await localCache.read(
      'web',
      { identities: [`ip:10.0.0.${i % 2}`] },
      { type: 'poll', protocol: 'REST' },
    );
    nowMs += 5_000;
  }
  expect(drainWaits.get('/', 'web').waitMs).toBe(10_250);
  // The member's own catalog reads must not count as client polls. Otherwise, the reads made for
  // each Consul API heartbeat would lengthen the shutdown delay of every instance to that heartbeat
  // interval.
  for (let i = 0; i < 3; i++) {
    await localCache.readAll({ identities: [LOCAL_MEMBER_IDENTITY] }, 'inspection');
    nowMs += 5_000;
  }
  localCache.close();
  expect(drainWaits.get('/', 'other').waitMs).toBe(250);
});

test('a read of the whole catalog omits an instance whose ACL hides it from the client', async () => {
  const owner = [{ scheme: 'digest', id: 'ann:x', permissions: 31 }];
  for (const id of ['open', 'hidden'])
    await client.register('listed', { port: 1, address: '10.0.0.1' }, { id });
  await client.setAcl('/services/listed/hidden', owner);
  await client.register('listed', { port: 1, address: '10.0.0.1' }, { id: 'later' });
  const seenBy = async (...identities: string[]) =>
    instanceIds({
      instances: (await cache.readAll({ identities }, 'inspection')).services.get('listed')!,
    });
  expect(await seenBy('ip:127.0.0.1')).toEqual(['open', 'later']);
  expect(await seenBy('digest:ann:x')).toEqual(['open', 'hidden', 'later']);
});

test('cached lists omit an instance as soon as an ACL hides it, without another change', async () => {
  for (const id of ['open', 'hidden'])
    await client.register('cached', { port: 1, address: '10.0.0.1' }, { id });
  const readLists = async () => [
    instanceIds({ instances: (await cache.readAll(READER, 'inspection')).services.get('cached')! }),
    instanceIds(await cache.read('cached', READER, 'inspection')),
  ];
  expect(await readLists()).toEqual(Array(2).fill(['open', 'hidden']));
  await client.setAcl('/services/cached/hidden', [
    { scheme: 'digest', id: 'ann:x', permissions: 31 },
  ]);
  expect(await readLists()).toEqual([['open'], ['open']]);
});

/**
 * The blocking query index must be the same on every member. A load balancer spreads one client's
 * queries over all members, and with differing indexes they would return immediately instead of
 * blocking.
 */
test('the catalog-wide index is the same in a newly created cache as in a long-running one', async () => {
  const deps = {
    service: harness.member.service,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps: systemTime,
  };
  const readIndexFromNewCache = async () => {
    const other = new CatalogCache({ ...deps, ticker: new SharedTicker(systemTime) });
    const { lastChangeRevision } = await other.readAll(READER, 'inspection');
    other.close();
    return lastChangeRevision;
  };
  const expectSameIndex = async () =>
    expect(await readIndexFromNewCache()).toBe(
      (await cache.readAll(READER, 'inspection')).lastChangeRevision,
    );
  const server = await client.register('counted', { port: 1, address: '10.0.0.1' }, { id: 'a' });
  await expectSameIndex();
  await client.put('/elsewhere', 'x');
  await expectSameIndex();
  await server.close();
  await expectSameIndex();
  await client.delete('/services/counted');
  await expectSameIndex();
});

test('reads of unknown services keep a bounded number of watches, and evict no blocking query', async () => {
  const member = harness.member.service;
  let [opened, closed] = [0, 0];
  const attach: MemberApi['attach'] = (options, sink) => {
    const attachment = member.attach(options, sink);
    const close = attachment.close.bind(attachment);
    opened++;
    attachment.close = (reason) => {
      closed++;
      close(reason);
    };
    return attachment;
  };
  const service = new Proxy(member, {
    get(target, name) {
      const value = name === 'attach' ? attach : Reflect.get(target, name, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
  const ticker = new SharedTicker(systemTime);
  const localCache = new CatalogCache({
    service,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps: systemTime,
    ticker,
  });
  onTestFinished(() => localCache.close());
  const blocking = localCache.waitForChange('future', READER, { after: 1, ...LONG_WAIT });
  for (let i = 0; i < 2 * CATALOG_CACHE_EMPTY_SERVICES_MAX; i++)
    await localCache.read(
      await localCache.resolveServiceName(`unknown-${i}`, READER),
      READER,
      'inspection',
    );
  await new Promise(setImmediate);
  // Two watches exist besides those of the empty services: one for the blocking query and one for
  // the list of all services.
  expect(opened - closed).toBeLessThanOrEqual(CATALOG_CACHE_EMPTY_SERVICES_MAX + 2);
  await client.register('future', { port: 1, address: '10.0.0.1' }, { id: 'a' });
  expect(instanceIds(await blocking)).toEqual(['a']);
});
