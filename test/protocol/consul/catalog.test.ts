/**
 * Tests that programs that watch services through the Consul API see Rollcall's catalog and miss no
 * change. Replays their recorded requests against a real member.
 */
import { once } from 'node:events';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../support/client.js';
import { mentioning } from '../../support/errors.js';
import { ConsulHarness, type ConsulResponse } from '../../support/protocols/consul/asking.js';

let consul: ConsulHarness;
beforeAll(async () => {
  consul = await ConsulHarness.start();
});
afterAll(() => consul.stop());

test('a cluster where nobody has registered yet says so, with an index to wait by', async () => {
  const { status, index, body } = await consul.request('/v1/catalog/services?stale=&wait=120000ms');
  expect([status, body]).toEqual([200, {}]);
  expect(index).toBeGreaterThanOrEqual(1);
});

const idsOf = ({ body }: ConsulResponse): string[] =>
  body.map(({ Service }: { Service: { ID: string } }) => Service.ID);
const put = (service: string, id: string, more: object = {}) =>
  consul.client.register(service, { port: 8080, address: '10.0.0.1', ...more }, { id });

test("an instance has all that Consul's programs read", async () => {
  await put('web', 'a', { tags: { version: '2', canary: '' }, zone: 'z1', weight: 0 });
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
      Checks: [{ Status: 'passing', ServiceID: 'a', ServiceName: 'web' }],
    },
  ]);
  expect((await consul.request('/v1/catalog/service/web')).body).toMatchObject([
    { Node: '10.0.0.1', ServiceID: 'a', ServiceAddress: '10.0.0.1', ServicePort: 8080 },
  ]);
});

test('a question with an index waits for the next change of that service alone', async () => {
  const a = await put('waits', 'a');
  const { index } = await consul.request('/v1/health/service/waits');
  const next = consul.request(`/v1/health/service/waits?index=${index}&wait=60000ms&stale=`);
  await put('another', 'x');
  const b = await put('waits', 'b');
  const joined = await next;
  expect([idsOf(joined), joined.index]).toEqual([['a', 'b'], b.revision]);
  const leaving = consul.request(`/v1/health/service/waits?index=${joined.index}&wait=60s`);
  await a.close();
  expect(idsOf(await leaving)).toEqual(['b']);
  // An index from the future, such as one from a replaced cluster, returns immediately. Consul
  // itself would block.
  const ahead = await consul.request('/v1/health/service/waits?index=99999999&wait=60s');
  expect(idsOf(ahead)).toEqual(['b']);
});

test('who ends with all of its instances leaves them in one answer: the next index is known already', async () => {
  const process = connect(consul.harness.address);
  for (const id of ['a', 'b', 'c'])
    await process.register('whole', { port: 1, address: '10.0.0.1' }, { id });
  const { index } = await consul.request('/v1/health/service/whole');
  const next = consul.request(
    `/v1/health/service/whole?passing=1&stale=&wait=60000ms&index=${index}`,
  );
  await process.close();
  expect(idsOf(await next)).toEqual([]);
});

test('an offer of another protocol is passed over, as Spring makes it with each request', async () => {
  const upgrade = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AA' };
  const request = get(`${consul.base}/v1/status/leader`, { headers: upgrade });
  const [response] = await once(request, 'response');
  expect([response.statusCode, JSON.parse(await text(response))]).toEqual([
    200,
    expect.any(String),
  ]);
});

test('a service that is not there is an empty list with an index, and wakes who waits when it comes', async () => {
  const none = await consul.request('/v1/health/service/later');
  expect([none.status, none.body]).toEqual([200, []]);
  expect(none.index).toBeGreaterThanOrEqual(1);
  const next = consul.request(`/v1/health/service/later?index=${none.index}&wait=60s`);
  await put('later', 'a');
  expect(idsOf(await next)).toEqual(['a']);
});

test('the list of services wakes at any change', async () => {
  await put('listed', 'a', { tags: { one: '' } });
  const first = await consul.request('/v1/catalog/services');
  expect(first.body.listed).toEqual(['one']);
  const next = consul.request(`/v1/catalog/services?index=${first.index}&wait=60s`);
  await put('listed', 'b', { tags: { two: '' } });
  expect((await next).body.listed).toEqual(['one', 'two']);
  const checks = await consul.request('/v1/health/state/any');
  expect(checks.body.map((check: { ServiceID: string }) => check.ServiceID)).toContain('b');
});

test('passing, tags and capitals mean what they mean in Consul', async () => {
  await put('chosen', 'up', { tags: { version: '2' } });
  await put('chosen', 'drains', { state: 'DRAINING', tags: { version: '2', b: '' } });
  const ask = async (query: string) => idsOf(await consul.request(`/v1/health/service/${query}`));
  expect(await ask('chosen?passing=false')).toEqual(['up', 'drains']);
  for (const passing of ['passing', 'passing=1', 'passing=true'])
    expect(await ask(`chosen?${passing}`)).toEqual(['up']);
  expect(await ask('chosen?tag=version=2&tag=B')).toEqual(['drains']);
  expect(await ask('CHOSEN')).toEqual(['up', 'drains']);
});

test.each([
  ['/v1/health/service/web?wait=4', 400, ['Invalid wait time', '4']],
  ['/v1/health/service/web?filter=Service.Port==1', 400, ['filter']],
  ['/v1/health/service/web?dc=dc2', 500, ['No path to datacenter']],
  ['/v1/health/service/web?token=rct_none.x', 403, []],
  ['/v1/kv/config/app,dev/?recurse', 501, ['--zookeeper', '/api']],
  ['/v1/session/list', 501, ['--zookeeper', '/api']],
  ['/v1/query', 501, ['GET /v1/query']],
])('%s is refused with %i', async (path, status, mentions) => {
  const said = await consul.request(path);
  expect([said.status, said.body]).toEqual([status, mentioning(...mentions)]);
  expect(said.body).toMatchSnapshot();
});

test('what is asked of the agent itself', async () => {
  expect((await consul.request('/v1/agent/self')).body.Config.Datacenter).toBe('dc1');
  expect((await consul.request('/v1/status/leader')).body).toMatch(/^127\.0\.0\.1:8300$/);
  expect((await consul.request('/v1/catalog/datacenters')).body).toEqual(['dc1']);
  const nodes = await consul.request('/v1/catalog/nodes');
  expect(nodes.body.map(({ Node }: { Node: string }) => Node)).toEqual(['10.0.0.1']);
});
