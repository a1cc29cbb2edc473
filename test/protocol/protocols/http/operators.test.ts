/**
 * Tests the operator actions of the REST API, such as draining instances, revoking sessions and
 * listing what is registered.
 */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../support/client/connect.js';
import { HttpHarness, type HttpResponse } from '../../../support/protocols/http/harness.js';

let http: HttpHarness;
beforeAll(async () => {
  http = await HttpHarness.start();
});
afterAll(() => http.stop());

const instanceStates = async (service: string) =>
  (await http.request(`/services/${service}`)).body.instances.map(
    ({ state }: { state: string }) => state,
  );

test('the REST API drains an instance for a given time, and undrains it', async () => {
  await http.put('/services/web/instances/a', { port: 1 });
  const path = '/services/web/instances/a/override';
  const drained = await http.put(path, {
    action: 'drain',
    for: '1h',
    reason: 'new disk',
    force: true,
  });
  expect(drained).toMatchObject({ status: 200, body: { revision: expect.any(Number) } });
  expect(await instanceStates('web')).toEqual(['DRAINING']);
  const [{ override }] = (await http.request('/services/web')).body.instances;
  expect(override).toMatchObject({ action: 'drain', reason: 'new disk', actor: 'ip:127.0.0.1' });
  expect(override.until - Date.now()).toBeGreaterThan(3_500_000);
  expect((await http.delete(`${path}?reason=done`)).status).toBe(200);
  expect(await instanceStates('web')).toEqual(['UP']);
});

test("a REST DELETE that gives a reason can deregister any instance, while a DELETE without a reason is limited to the caller's own instances", async () => {
  const { harness } = http;
  const { Register } = (await import('../../../../src/common/rpc/service-definitions.js')).services
    .Catalog;
  await harness.call(Register, { service: 'db', id: 'a', port: 1, static: true });
  const path = '/services/db/instances/a';
  expect(await http.delete(path)).toMatchObject({ status: 404, body: { code: 'NO_NODE' } });
  expect((await http.delete(`${path}?reason=gone`)).status).toBe(200);
  expect(await instanceStates('db')).toEqual([]);
});

test('the REST API lists a session and revokes it together with its instances', async () => {
  await http.put('/services/held/instances/a', { port: 1 });
  const { sessions } = (await http.request('/sessions')).body;
  const { session } = sessions.at(-1);
  const sessionDetails = await http.request(`/sessions/${session}`);
  expect(sessionDetails.body).toMatchObject({ session: { nodes: 1 }, paths: ['/services/held/a'] });
  expect((await http.delete(`/sessions/${session}?reason=test`)).body.nodes).toBe(1);
  expect(await instanceStates('held')).toEqual([]);
  expect((await http.request(`/sessions/${session}`)).status).toBe(404);
});

test("the REST API returns the member's status and the member list", async () => {
  expect((await http.request('/status')).body).toMatchObject({ name: 'a', hasQuorum: true });
  expect((await http.request('/members')).body.members).toMatchObject([
    { name: 'a', role: 'leader' },
  ]);
});

test("an operator's forced deregistration through the REST API is listed as an override, is audited, and blocks re-registration", async () => {
  const path = '/services/ops/instances/a/override';
  await http.put(`${path}?actor=ann`, { action: 'block', reason: 'broken' });
  const { overrides } = (await http.request('/overrides?service=ops')).body;
  expect(overrides).toMatchObject([{ service: 'ops', id: 'a', override: { actor: 'ann' } }]);
  const { entries } = (await http.request('/audit?limit=1')).body;
  expect(entries).toMatchObject([{ action: 'block', subject: 'ops/a', reason: 'broken' }]);
  const blocked = await http.put('/services/ops/instances/a', { port: 1 });
  expect(blocked).toMatchObject({ status: 403, body: { code: 'DENIED' } });
});

test('the REST pick endpoint returns one UP instance, chosen by weight', async () => {
  await http.put('/services/pool/instances/a?ttl=600s', { port: 1, address: 'h', weight: 300 });
  await http.put('/services/pool/instances/b?ttl=600s', { port: 2, address: 'h', weight: 100 });
  await http.put('/services/pool/instances/c?ttl=600s', {
    port: 3,
    address: 'h',
    state: 'STARTING',
  });
  const picked: HttpResponse[] = [];
  while (picked.length < 200) picked.push(await http.request('/services/pool/pick'));
  const count = (id: string) => picked.filter(({ body }) => body.id === id).length;
  expect(count('a') + count('b')).toBe(200);
  expect(count('a')).toBeGreaterThan(count('b'));
  expect(count('b')).toBeGreaterThan(10);
  const headers = { accept: 'text/plain' };
  const url = await http.request('/services/pool/pick', { headers });
  expect(url.body).toMatch(/^http:\/\/h:[12]\n$/);
  const noMatch = await http.request('/services/pool/pick?zone=elsewhere');
  expect(noMatch).toMatchObject({ status: 404, body: { code: 'NO_INSTANCE' } });
});

test('the REST API updates service settings, and rejects a write based on a stale version with 412', async () => {
  const read = (await http.request('/services/tuned/settings')).body;
  const fields = { expected: '3' };
  const written = await http.put('/services/tuned/settings?reason=x', { ...read, fields });
  expect(written).toMatchObject({ status: 200, body: { fields } });
  const staleWrite = await http.put('/services/tuned/settings', {
    ...read,
    fields: { expected: '4' },
  });
  expect(staleWrite).toMatchObject({ status: 412, body: { code: 'BAD_VERSION' } });
  const ifMatch = { 'if-match': written.headers.get('etag')! };
  expect((await http.put('/services/tuned/settings', { fields: {} }, ifMatch)).status).toBe(200);
  expect((await http.put('/services/tuned/settings', { fields: {} }, ifMatch)).status).toBe(412);
  expect((await http.put('/services/tuned/settings', { fields: {} })).status).toBe(200);
});

test('the REST /departures endpoint explains why an instance was deregistered, and suggests a next step', async () => {
  await http.put('/services/gone/instances/a', { port: 1 });
  await http.delete('/services/gone/instances/a?reason=old');
  const { departures } = (await http.request('/services/gone/departures?id=a')).body;
  expect(departures).toMatchObject([{ id: 'a', reason: 'deregistered', actorReason: 'old' }]);
  expect(departures[0].text).toMatch(/\bold\b/);
  expect(departures[0].hint).toMatchInlineSnapshot(
    `"ask ip:127.0.0.1; see also \`rollcall events audit\`"`,
  );
});

test('the REST API returns recent events, subscribers and call statistics', async () => {
  expect((await http.request('/events?last=1h')).body.events.length).toBeGreaterThan(0);
  expect((await http.request('/subscribers')).body).toMatchObject({ member: 'a' });
  expect((await http.request('/traffic?service=web')).body).toMatchObject({
    unreachableMembers: [],
  });
});

test('the REST API lists a lock with the client that holds it and the number of waiting clients', async () => {
  const client = connect([http.harness.address], { label: 'job 7' });
  const acquired = await client.lock('/locks/backup').acquire();
  const waiting = client.lock('/locks/backup').acquire();
  await expect.poll(async () => (await listLocks())[0].waiting).toBeGreaterThan(0);
  const [lock] = await listLocks();
  expect(lock).toMatchObject({ name: 'backup', fencingToken: acquired.fencingToken });
  expect(lock.holder).toContain('job 7');
  await acquired.release();
  await (await waiting).release();
  await client.close();
  expect(await listLocks()).toEqual([]);
});

test('the REST API lists the lock of a service, and does not count a second holder as waiting', async () => {
  await using client = connect([http.harness.address], { label: 'job 7' });
  await using _first = await client.semaphore('/locks/web/render', { limit: 2 }).acquire();
  await using _second = await client.semaphore('/locks/web/render', { limit: 2 }).acquire();
  await client.lock('/locks/web/report').runOncePer(3_600_000, async () => {});
  await expect.poll(listLocks).toMatchObject([
    { name: 'web/render', path: '/locks/web/render', holder: 'job 7', waiting: 0 },
    { name: 'web/report', holder: '', fencingToken: 0, waiting: 0 },
  ]);
});

test('the REST API returns the time of the member with the regions', async () => {
  expect((await http.request('/regions')).body.time).toBeGreaterThan(0);
});

const listLocks = async () => (await http.request('/locks')).body.locks;
