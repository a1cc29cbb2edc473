/**
 * Tests that programs that watch services through the Consul API see Rollcall's catalog and miss no
 * change. Replays their recorded requests against a real member.
 */
import { once } from 'node:events';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { mentioning } from '../../../support/assertions/errors.js';
import { connect } from '../../../support/client/connect.js';
import { ConsulHarness, type ConsulResponse } from '../../../support/protocols/consul/harness.js';

let consul: ConsulHarness;
beforeAll(async () => {
  consul = await ConsulHarness.start();
});
afterAll(() => consul.stop());

test('the Consul API returns only its own service with a valid index when nothing is registered', async () => {
  const { status, index, body } = await consul.request('/v1/catalog/services?stale=&wait=120000ms');
  expect([status, body]).toEqual([200, { consul: [] }]);
  expect(index).toBeGreaterThanOrEqual(1);
});

const serviceIds = ({ body }: ConsulResponse): string[] =>
  body.map(({ Service }: { Service: { ID: string } }) => Service.ID);
const registerInstance = (service: string, id: string, overrides: object = {}) =>
  consul.client.register(service, { port: 8080, address: '10.0.0.1', ...overrides }, { id });

test('the Consul health and catalog endpoints return all instance fields that Consul clients read', async () => {
  await registerInstance('web', 'a', { tags: { version: '2', canary: '' }, zone: 'z1', weight: 0 });
  const { status, headers, index, body } = await consul.request('/v1/health/service/web');
  expect([status, headers.get('content-type')]).toEqual([200, 'application/json']);
  expect(index).toBeGreaterThan(0);
  expect(body).toMatchObject([
    {
      Node: { Node: '10.0.0.1', Address: '10.0.0.1', Datacenter: 'dc1' },
      Service: {
        ID: 'a',
        Service: 'web',
        Address: '10.0.0.1',
        Port: 8080,
        Tags: ['version=2', 'canary', 'zone=z1'],
        Meta: { version: '2', zone: 'z1' },
        Weights: { Passing: 1 },
      },
      Checks: [
        { CheckID: 'serfHealth' },
        { Status: 'passing', ServiceID: 'a', ServiceName: 'web' },
      ],
    },
  ]);
  expect((await consul.request('/v1/catalog/service/web')).body).toMatchObject([
    { Node: '10.0.0.1', ServiceID: 'a', ServiceAddress: '10.0.0.1', ServicePort: 8080 },
  ]);
});

test('a Consul blocking query returns on the next change of its service, and ignores other services', async () => {
  const a = await registerInstance('waits', 'a');
  const { index } = await consul.request('/v1/health/service/waits');
  const next = consul.request(`/v1/health/service/waits?index=${index}&wait=60000ms&stale=`);
  await registerInstance('another', 'x');
  const b = await registerInstance('waits', 'b');
  const joined = await next;
  expect([serviceIds(joined), joined.index]).toEqual([['a', 'b'], b.revision]);
  const pendingLeave = consul.request(`/v1/health/service/waits?index=${joined.index}&wait=60s`);
  await a.close();
  expect(serviceIds(await pendingLeave)).toEqual(['b']);
  // An index from the future, such as one from a replaced cluster, returns immediately. Consul
  // itself would block.
  const ahead = await consul.request('/v1/health/service/waits?index=99999999&wait=60s');
  expect(serviceIds(ahead)).toEqual(['b']);
});

test('all instances of a closed client disappear in a single Consul blocking query response', async () => {
  const process = connect(consul.harness.address);
  for (const id of ['a', 'b', 'c'])
    await process.register('whole', { port: 1, address: '10.0.0.1' }, { id });
  const { index } = await consul.request('/v1/health/service/whole');
  const next = consul.request(
    `/v1/health/service/whole?passing=1&stale=&wait=60000ms&index=${index}`,
  );
  await process.close();
  expect(serviceIds(await next)).toEqual([]);
});

test('the Consul API ignores an h2c upgrade offer, which Spring sends with every request', async () => {
  const upgrade = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AA' };
  const request = get(`${consul.base}/v1/status/leader`, { headers: upgrade });
  const [response] = await once(request, 'response');
  expect([response.statusCode, JSON.parse(await text(response))]).toEqual([
    200,
    expect.any(String),
  ]);
});

test('an unknown service returns an empty list with an index, and a blocking query returns once it appears', async () => {
  const emptyResponse = await consul.request('/v1/health/service/later');
  expect([emptyResponse.status, emptyResponse.body]).toEqual([200, []]);
  expect(emptyResponse.index).toBeGreaterThanOrEqual(1);
  const next = consul.request(`/v1/health/service/later?index=${emptyResponse.index}&wait=60s`);
  await registerInstance('later', 'a');
  expect(serviceIds(await next)).toEqual(['a']);
});

test('a blocking query on the Consul service list returns on any catalog change', async () => {
  await registerInstance('listed', 'a', { tags: { one: '' } });
  const first = await consul.request('/v1/catalog/services');
  expect(first.body.listed).toEqual(['one']);
  const next = consul.request(`/v1/catalog/services?index=${first.index}&wait=60s`);
  await registerInstance('listed', 'b', { tags: { two: '' } });
  expect((await next).body.listed).toEqual(['one', 'two']);
  const checks = await consul.request('/v1/health/state/any');
  expect(checks.body.map((check: { ServiceID: string }) => check.ServiceID)).toContain('b');
});

test('the passing and tag filters, and case-insensitive service names, work as in Consul', async () => {
  await registerInstance('chosen', 'up', { tags: { version: '2' } });
  const warning = await registerInstance('chosen', 'warns', { tags: { version: '2', b: '' } });
  await warning.reportCheck({ id: 'disk', status: 'warning' });
  const queryIds = async (query: string) =>
    serviceIds(await consul.request(`/v1/health/service/${query}`));
  expect(await queryIds('chosen?passing=false')).toEqual(['up', 'warns']);
  for (const passing of ['passing', 'passing=1', 'passing=true'])
    expect(await queryIds(`chosen?${passing}`)).toEqual(['up']);
  expect(await queryIds('chosen?tag=version=2&tag=B')).toEqual(['warns']);
  expect(await queryIds('CHOSEN')).toEqual(['up', 'warns']);
});

test.each([
  ['/v1/health/service/web?wait=4', 400, ['Invalid wait time', '4']],
  ['/v1/health/service/web?filter=Port==1', 400, ['filter', 'Port']],
  ['/v1/health/service/web?passing=maybe', 400, ['passing', 'maybe']],
  ['/v1/health/service/web?dc=dc2', 500, ['No path to datacenter']],
  ['/v1/health/service/web?token=rct_none.x', 403, []],
  ['/v1/health/service/web?stale&consistent', 400, ['stale', 'consistent']],
  ['/v1/query', 501, ['GET /v1/query']],
])('the Consul request %s is rejected with status %i', async (path, status, mentions) => {
  const response = await consul.request(path);
  expect([response.status, response.body]).toEqual([status, mentioning(...mentions)]);
  expect(response.body).toMatchSnapshot();
});

test('the Consul API serves agent info, the leader, peers, datacenters and nodes', async () => {
  expect((await consul.request('/v1/agent/self')).body.Config.Datacenter).toBe('dc1');
  expect((await consul.request('/v1/status/leader')).body).toMatch(/^127\.0\.0\.1:8300$/);
  expect((await consul.request('/v1/status/peers')).body).toEqual(['127.0.0.1:8300']);
  expect((await consul.request('/v1/catalog/datacenters')).body).toEqual(['dc1']);
  const nodes = await consul.request('/v1/catalog/nodes');
  expect(nodes.body.map(({ Node }: { Node: string }) => Node)).toEqual(['10.0.0.1', 'a']);
});
