/**
 * Tests that a client watching a service or a node over HTTP receives every change, including those
 * it missed while disconnected.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { CLIENT_BYTES, ClientMemory } from '../../../../src/common/admission/client-memory.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { toInstanceMessage } from '../../../../src/common/rpc/proto-conversions.js';
import { toJson } from '../../../../src/common/rpc/proto-json.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { CATALOG_CACHE_CHANGES_MAX } from '../../../../src/protocols/api/limits.js';
import { serializeInstance } from '../../../../src/protocols/http/routes/instance-json.js';
import { LongPollLimiter } from '../../../../src/protocols/http-common/request-limits.js';
import { until } from '../../../support/fault-injection/drill.js';
import {
  type EventStream,
  HttpHarness,
  KEEP_ALIVE_MS,
} from '../../../support/protocols/http/harness.js';

let http: HttpHarness;
beforeAll(async () => {
  http = await HttpHarness.start();
});
afterAll(() => http.stop());

async function openStream(path: string, lastId?: string): Promise<EventStream> {
  const events = await http.openEventStream(
    path,
    lastId === undefined ? {} : { 'last-event-id': lastId },
  );
  onTestFinished(() => events.close());
  return events;
}

const register = (serviceAndId: string, port = 1, fields = {}) =>
  http.put(`/services/${serviceAndId.replace('/', '/instances/')}?ttl=600s`, { port, ...fields });
const deregister = (serviceAndId: string) =>
  http.delete(`/services/${serviceAndId.replace('/', '/instances/')}?reason=test`);

test('a service stream sends a snapshot, then JOIN, CHANGE and LEAVE events', async () => {
  await register('web/a');
  const events = await openStream('/services/web');
  const first = await events.next('snapshot');
  expect(first!.data).toMatchObject({ instances: [{ id: 'a', state: 'UP' }], resync: false });
  await register('web/b');
  const joined = await events.next('changes');
  expect(joined!.data.changes).toMatchObject([{ type: 'JOIN', instance: { id: 'b' } }]);
  await register('web/b', 1, { state: 'DRAINING' });
  const drained = await events.next('changes');
  expect(drained!.data.changes).toMatchObject([{ type: 'CHANGE', instance: { id: 'b' } }]);
  await deregister('web/b');
  const left = await events.next('changes');
  expect(left!.data.changes).toMatchObject([{ type: 'LEAVE', reason: 'deregistered' }]);
});

test('the first change event on a new service stream is for the watched service, despite earlier writes to other services', async () => {
  await register('quiet/a');
  await register('elsewhere/a');
  const events = await openStream('/services/quiet');
  await events.next('settings');
  await register('quiet/b');
  expect(await events.next()).toMatchObject({
    event: 'changes',
    data: { changes: [{ type: 'JOIN', instance: { id: 'b' } }] },
  });
});

test('a client that resumes with Last-Event-ID receives exactly the changes that it missed', async () => {
  await register('missed/a');
  const firstStream = await openStream('/services/missed');
  const { id } = (await firstStream.next('snapshot'))!;
  firstStream.close();
  await register('missed/b');
  await register('missed/c');
  const resumedStream = await openStream('/services/missed', id);
  const missed = [await resumedStream.next(), await resumedStream.next()];
  expect(missed.map((event) => event!.data.changes[0].instance.id)).toEqual(['b', 'c']);
  resumedStream.close();
  const upToDateStream = await openStream('/services/missed', resumedStream.lastId);
  await register('missed/d');
  expect((await upToDateStream.next('changes'))!.data.changes[0].instance.id).toBe('d');
});

test('a client that resumes at a member that has not cached the service receives the changes that it missed', async () => {
  await register('uncached/a');
  await register('cached/a');
  const { id } = (await (await openStream('/services/cached')).next('snapshot'))!;
  await register('uncached/b');
  await deregister('uncached/a');
  const resumedStream = await openStream('/services/uncached', id);
  expect([await resumedStream.next(), await resumedStream.next()]).toMatchObject([
    { event: 'changes', data: { changes: [{ type: 'JOIN', instance: { id: 'b' } }] } },
    { event: 'changes', data: { changes: [{ type: 'LEAVE', instance: { id: 'a' } }] } },
  ]);
});

test('resuming after too many changes, or from another cluster epoch, returns a resync snapshot', async () => {
  await register('gap/a');
  const firstStream = await openStream('/services/gap');
  const { id } = (await firstStream.next())!;
  firstStream.close();
  const spec = { service: 'gap', id: 'b', static: true, takeover: true };
  await Promise.all(
    Array.from({ length: 3 * CATALOG_CACHE_CHANGES_MAX }, (_, i) =>
      http.harness.call(services.Catalog.Register, { ...spec, port: i + 1 }),
    ),
  );
  const lateStream = await openStream('/services/gap', id);
  expect((await lateStream.next())!.data).toMatchObject({ resync: true, epochChanged: false });
  const otherEpochStream = await openStream('/services/gap', 'elsewhere.1:5');
  expect((await otherEpochStream.next())!.data).toMatchObject({ resync: true, epochChanged: true });
  await expect(openStream('/services/gap', 'nonsense')).rejects.toThrow(/last-event-id/);
});

test('a filtered stream sends JOIN and LEAVE as an instance starts and stops matching', async () => {
  await register('sieve/a', 1, { zone: 'x' });
  await register('sieve/b', 1, { zone: 'y' });
  const events = await openStream('/services/sieve?zone=x&state=up');
  expect((await events.next())!.data.instances).toMatchObject([{ id: 'a' }]);
  await register('sieve/b', 2, { zone: 'y' });
  await register('sieve/a', 1, { zone: 'x', state: 'DRAINING' });
  const left = (await events.next('changes'))!.data.changes;
  expect(left).toMatchObject([{ type: 'LEAVE', reason: 'filtered', instance: { id: 'a' } }]);
  await register('sieve/a', 1, { zone: 'x' });
  expect((await events.next('changes'))!.data.changes).toMatchObject([{ type: 'JOIN' }]);
});

test('a service stream sends the service settings at the start and whenever they change', async () => {
  const events = await openStream('/services/set');
  await events.next('settings');
  await http.harness.call(services.Catalog.SetService, {
    service: 'set',
    settings: { fields: { expected: '3' } },
  });
  expect((await events.next('settings'))!.data.fields).toEqual({ expected: '3' });
});

test('a node event stream delivers every change, and can be resumed as a recursive stream without missing events', async () => {
  await http.put('/nodes/flag', 'on');
  const events = await openStream('/nodes/flag');
  const decodeData = (node: { data: string }) => Buffer.from(node.data, 'base64').toString();
  expect(decodeData((await events.next('snapshot'))!.data.nodes[0].node)).toBe('on');
  await http.put('/nodes/flag', 'off');
  const changed = await events.next('events');
  expect(decodeData(changed!.data.events[0].node)).toBe('off');
  events.close();
  await http.put('/nodes/flag', 'on again');
  await http.put('/nodes/flag/deep', 'x');
  const recursiveStream = await openStream('/nodes/flag?recursive=true', events.lastId);
  expect(decodeData((await recursiveStream.next())!.data.events[0].node)).toBe('on again');
  expect((await recursiveStream.next())!.data.events[0].node.path).toBe('/flag/deep');
});

test('opening a stream for an invalid service name fails with INVALID_ARGUMENT', async () => {
  await expect(http.openEventStream('/services/%00')).rejects.toThrow(/INVALID_ARGUMENT/);
});

test('opening a stream for a node that the client may not read fails with DENIED', async () => {
  const headers = { 'x-forwarded-for': '10.1.1.1' };
  await expect(http.openEventStream('/nodes/flag', headers)).rejects.toThrow(/DENIED/);
});

test('an idle event stream receives a keep-alive every few seconds', async () => {
  const events = await openStream('/nodes/alive');
  const snapshotId = (await events.next('snapshot'))!.id;
  void events.next();
  await http.harness.time.advance(KEEP_ALIVE_MS);
  await until(() => events.keepAliveCount > 0, 'a keep-alive arrives');
  expect(Number(events.lastId.split(':')[1])).toBeGreaterThanOrEqual(
    Number(snapshotId.split(':')[1]),
  );
});

test('a member shuts down despite an open stream, and sends that stream a retryable UNAVAILABLE error', async () => {
  const localHarness = await HttpHarness.start();
  const events = await localHarness.openEventStream('/services/last');
  await events.next('snapshot');
  const errorEvent = events.next('problem').catch(() => undefined);
  await localHarness.stop();
  expect((await errorEvent)?.data).toMatchObject({ code: 'UNAVAILABLE', retryable: true });
});

test('concurrent long polls are limited, one client cannot take all slots, and a released slot can be reused', () => {
  const slots = 100;
  const memory = new ClientMemory(slots * CLIENT_BYTES.longPoll);
  const waiters = new LongPollLimiter(memory);
  const socket = { setTimeout: () => socket as never };
  const enter = (address: string) => waiters.acquire(socket, [`ip:${address}`], () => {});
  const releaseCallbacks: (() => void)[] = [];
  const fill = () => {
    while (releaseCallbacks.length <= slots) releaseCallbacks.push(enter('10.0.0.1'));
  };
  expect(fill).toThrow(/OVERLOADED/);
  expect(releaseCallbacks.length).toBeGreaterThan(slots / 2);
  // Its other requests still get a connection.
  expect(memory.admits('ip:10.0.0.1')).toBe(true);
  expect(() => enter('10.0.0.2')).not.toThrow();
  for (const release of releaseCallbacks.splice(0, 10)) release();
  expect(() => enter('10.0.0.1')).not.toThrow();
});

test('the hand-written JSON encoding of an instance equals the JSON form of its API message', async () => {
  const revision = asRevision(5);
  const instance: Instance = {
    service: 'web',
    id: 'a',
    address: 'h',
    port: 1,
    protocol: 'http',
    url: 'http://h:1',
    weight: 100,
    zone: 'z',
    host: 'node1',
    tags: { a: 'b' },
    state: 'UP',
    sequence: 1,
    ordinal: 0,
    revision,
    createRevision: revision,
    incarnation: revision,
    ports: { m: 2 },
    basePath: '',
    overridden: false,
    registeredAt: 7,
  };
  const override = { action: 'drain', actor: 'a', reason: 'b', until: 0, revision } as const;
  for (const sample of [instance, { ...instance, override, suspect: true as const }])
    expect(JSON.parse(serializeInstance(sample))).toEqual(
      toJson('Instance', toInstanceMessage(sample)),
    );
});
