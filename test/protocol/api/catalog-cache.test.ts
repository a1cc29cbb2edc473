/**
 * Tests the catalog cache: a client that polls a service gets a consistent view at one revision
 * each time, and misses no change between two responses.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { CatalogCache } from '../../../src/api/cache/catalog-cache.js';
import { createFaultHandler } from '../../../src/api/fault-isolation.js';
import { SharedTicker } from '../../../src/api/shared-ticker.js';
import { systemTime } from '../../../src/lib/time/system-clock.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../src/model/access.js';
import { asRevision } from '../../../src/model/ids.js';
import { CATALOG_CACHE_EMPTY_SERVICES_MAX } from '../../../src/model/limits.js';
import type { Service, Sink } from '../../../src/server/service.js';
import { connect } from '../../support/client.js';
import { Harness, NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';

const READER = { identities: ['ip:127.0.0.1'] };
const LONG = { waitMs: 60_000 };

let harness: Harness;
let rolls: CatalogCache;
let roll: ReturnType<typeof connect>;
beforeAll(async () => {
  harness = await Harness.start();
  const { service } = harness.member;
  const ticker = new SharedTicker(systemTime);
  rolls = new CatalogCache({
    service,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps: systemTime,
    ticker,
  });
  roll = connect(harness.address);
});
afterAll(async () => {
  rolls.close();
  await roll.close();
  await harness.stop();
});

const idsOf = (set: { readonly instances: readonly { readonly id: string }[] }) =>
  set.instances.map(({ id }) => id);

test('a blocking query returns on the next change of its service, and ignores other services', async () => {
  const first = await rolls.read('web', READER);
  expect(first).toMatchObject({ instances: [], lastChangeRevision: 1 });
  const coming = rolls.waitForChange('web', READER, { after: first.lastChangeRevision, ...LONG });
  await roll.register('other', { port: 1, address: '10.0.0.1' }, { id: 'x' });
  const a = await roll.register('web', { port: 1, address: '10.0.0.1' }, { id: 'a' });
  const joined = await coming;
  expect(idsOf(joined)).toEqual(['a']);
  expect(joined.lastChangeRevision).toBe(a.revision);
  expect(joined.revision).toBeGreaterThanOrEqual(joined.lastChangeRevision);
  const leaving = rolls.waitForChange('web', READER, { after: joined.lastChangeRevision, ...LONG });
  await a.close();
  const left = await leaving;
  expect(idsOf(left)).toEqual([]);
  expect(left.since(joined.lastChangeRevision)).toMatchObject([
    { type: 'leave', reason: 'closed' },
  ]);
  expect(left.since(left.lastChangeRevision)).toEqual([]);
});

test('a blocking query is not woken when the member regains its leader and nothing has changed', async () => {
  const sinks: Sink[] = [];
  const member = harness.member.service;
  const attach: Service['attach'] = (options, sink) => {
    sinks.push(sink);
    return member.attach(options, sink);
  };
  const service = new Proxy(member, {
    get(whole, name) {
      const part = name === 'attach' ? attach : Reflect.get(whole, name, whole);
      return typeof part === 'function' ? part.bind(whole) : part;
    },
  });
  const ticker = new SharedTicker(systemTime);
  const own = new CatalogCache({
    service,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps: systemTime,
    ticker,
  });
  onTestFinished(() => own.close());
  const { lastChangeRevision, revision } = await own.read('led', READER);
  let isAnswered = false;
  const coming = own.waitForChange('led', READER, { after: lastChangeRevision, ...LONG });
  void coming.then(() => {
    isAnswered = true;
  });
  await new Promise(setImmediate);
  for (const sink of sinks) sink.deliver([{ type: 'live', revision: asRevision(revision) }]);
  await new Promise(setImmediate);
  expect(isAnswered).toBe(false);
  await roll.register('led', { port: 1, address: '10.0.0.1' }, { id: 'a' });
  expect(idsOf(await coming)).toEqual(['a']);
});

test('all instances of a revoked session disappear in a single blocking query response', async () => {
  const server = connect(harness.address);
  for (const id of ['a', 'b', 'c'])
    await server.register('pool', { port: 1, address: '10.0.0.1' }, { id });
  const all = await rolls.read('pool', READER);
  expect(idsOf(all)).toEqual(['a', 'b', 'c']);
  const next = rolls.waitForChange('pool', READER, { after: all.lastChangeRevision, ...LONG });
  const [session] = server.describe().sessions;
  await roll.admin.revokeSession(session!.id);
  const left = await next;
  expect(idsOf(left)).toEqual([]);
  expect(left.since(all.lastChangeRevision)).toHaveLength(3);
  await server.close();
});

test('a blocking query with an outdated or future index returns immediately', async () => {
  const now = await rolls.read('web', READER);
  for (const after of [now.lastChangeRevision - 1, now.lastChangeRevision + 1_000_000])
    expect(await rolls.waitForChange('web', READER, { after, ...LONG })).toMatchObject({
      lastChangeRevision: now.lastChangeRevision,
    });
  expect(now.since(now.lastChangeRevision + 1_000_000)).toBeUndefined();
});

test('a blocking query returns the unchanged instances when it times out or is aborted', async () => {
  const { lastChangeRevision } = await rolls.read('web', READER);
  expect(
    await rolls.waitForChange('web', READER, { after: lastChangeRevision, waitMs: 20 }),
  ).toMatchObject({
    lastChangeRevision,
  });
  const signal = AbortSignal.abort();
  expect(
    await rolls.waitForChange('web', READER, { after: lastChangeRevision, ...LONG, signal }),
  ).toMatchObject({
    lastChangeRevision,
  });
});

test('a service with 2,000 instances is loaded in chunks and includes changes made during the load', async () => {
  await roll.create('/services/large', '', { parents: true });
  const ids = Array.from({ length: 2_000 }, (_, i) => `i${i}`);
  const dataOf = (id: string) => JSON.stringify({ name: 'large', id, address: 'h', port: 1 });
  const create = (some: readonly string[]) =>
    roll.transact((t) => {
      for (const id of some) t.create(`/services/large/${id}`, dataOf(id));
    });
  for (let from = 0; from < ids.length; from += 200) await create(ids.slice(from, from + 200));
  const reading = rolls.read('large', READER);
  const changing = [create(['late']), roll.delete('/services/large/i0')];
  await Promise.all([reading, ...changing]);
  const expected = [...ids.slice(1), 'late'];
  let set = await reading;
  while (idsOf(set).length !== expected.length || idsOf(set)[0] === 'i0')
    set = await rolls.waitForChange('large', READER, { after: set.lastChangeRevision, ...LONG });
  expect(idsOf(set)).toEqual(expected);
});

test('reading a service with an invalid name fails with INVALID_ARGUMENT', async () => {
  await expect(rolls.read('a/b', READER)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});

test('readAll returns all services at one revision, and its blocking query returns on any change', async () => {
  const server = connect(harness.address);
  for (const service of ['all-a', 'all-b'])
    await server.register(service, { port: 1, address: '10.0.0.1' }, { id: 'x' });
  const first = await rolls.readAll(READER);
  expect([...first.services.keys()].filter((name) => name.startsWith('all-'))).toEqual([
    'all-a',
    'all-b',
  ]);
  expect(idsOf({ instances: first.services.get('all-a')! })).toEqual(['x']);
  const next = rolls.waitForAnyChange(READER, { after: first.lastChangeRevision, ...LONG });
  const [session] = server.describe().sessions;
  await roll.admin.revokeSession(session!.id);
  const left = await next;
  expect([...left.services.keys()].filter((name) => name.startsWith('all-'))).toEqual([]);
  expect(left.lastChangeRevision).toBeGreaterThan(first.lastChangeRevision);
  expect(
    await rolls.waitForAnyChange(READER, { after: left.lastChangeRevision, waitMs: 20 }),
  ).toMatchObject({
    lastChangeRevision: left.lastChangeRevision,
  });
  await server.close();
});

/**
 * Regression test: two clients that alternately polled every ten seconds looked like one client
 * that polls every five, so a server shut down before the second client had seen it deregister.
 */
test('the polling interval is measured per client, even when several clients poll alternately', async () => {
  const { service } = harness.member;
  const heard: number[] = [];
  let nowMs = 0;
  const readers = { heard: (_: string, ms: number) => heard.push(ms), waitMs: () => 0 };
  const watched = new Proxy(service, {
    get: (target, name) => {
      if (name === 'readers') return readers;
      const value = Reflect.get(target, name, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
  const deps = { ...systemTime, nowMs: () => nowMs };
  const ticker = new SharedTicker(systemTime);
  const own = new CatalogCache({
    service: watched,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps,
    ticker,
  });
  for (let turn = 0; turn < 4; turn++) {
    await own.read('web', { identities: [`ip:10.0.0.${turn % 2}`] });
    nowMs += 5_000;
  }
  expect(heard).toEqual([10_000, 10_000]);
  // The member's own reads must not count. Otherwise, each heartbeat through the Consul API would
  // make all servers drain for the interval between those heartbeats.
  for (let turn = 0; turn < 3; turn++) {
    await own.readAll({ identities: [LOCAL_MEMBER_IDENTITY] });
    nowMs += 5_000;
  }
  own.close();
  expect(heard).toHaveLength(2);
});

test('readAll omits an instance whose ACL hides it from the reader', async () => {
  const owner = [{ scheme: 'digest', id: 'ann:x', permissions: 31 }];
  for (const id of ['open', 'hidden'])
    await roll.register('listed', { port: 1, address: '10.0.0.1' }, { id });
  await roll.setAcl('/services/listed/hidden', owner);
  await roll.register('listed', { port: 1, address: '10.0.0.1' }, { id: 'later' });
  const seenBy = async (...identities: string[]) =>
    idsOf({ instances: (await rolls.readAll({ identities })).services.get('listed')! });
  expect(await seenBy('ip:127.0.0.1')).toEqual(['open', 'later']);
  expect(await seenBy('digest:ann:x')).toEqual(['open', 'hidden', 'later']);
});

/**
 * A load balancer spreads one client's queries over all members. If each member had its own index,
 * that client's blocking queries would never block.
 */
test('the catalog-wide index is the same in a newly created cache as in a long-running one', async () => {
  const given = {
    service: harness.member.service,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps: systemTime,
  };
  const begun = async () => {
    const other = new CatalogCache({ ...given, ticker: new SharedTicker(systemTime) });
    const { lastChangeRevision } = await other.readAll(READER);
    other.close();
    return lastChangeRevision;
  };
  const agreed = async () =>
    expect(await begun()).toBe((await rolls.readAll(READER)).lastChangeRevision);
  const server = await roll.register('counted', { port: 1, address: '10.0.0.1' }, { id: 'a' });
  await agreed();
  await roll.put('/elsewhere', 'x');
  await agreed();
  await server.close();
  await agreed();
  await roll.delete('/services/counted');
  await agreed();
});

test('reads of unknown services keep a bounded number of watches, and evict no blocking query', async () => {
  const member = harness.member.service;
  let [opened, closed] = [0, 0];
  const attach: Service['attach'] = (options, sink) => {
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
    get(whole, name) {
      const part = name === 'attach' ? attach : Reflect.get(whole, name, whole);
      return typeof part === 'function' ? part.bind(whole) : part;
    },
  });
  const ticker = new SharedTicker(systemTime);
  const own = new CatalogCache({
    service,
    onFault: createFaultHandler(NOOP_LOGGER),
    deps: systemTime,
    ticker,
  });
  onTestFinished(() => own.close());
  const blocking = own.waitForChange('future', READER, { after: 1, ...LONG });
  for (let i = 0; i < 2 * CATALOG_CACHE_EMPTY_SERVICES_MAX; i++)
    await own.read(await own.resolveServiceName(`unknown-${i}`, READER), READER);
  await new Promise(setImmediate);
  // Two watches exist besides those of the empty services: one for the blocking query and one for
  // the list of all services.
  expect(opened - closed).toBeLessThanOrEqual(CATALOG_CACHE_EMPTY_SERVICES_MAX + 2);
  await roll.register('future', { port: 1, address: '10.0.0.1' }, { id: 'a' });
  expect(idsOf(await blocking)).toEqual(['a']);
});
