/** Tests the node endpoints, and that every list endpoint applies `filter` and `node-meta`. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { TIME_SLICE_MS } from '../../../../src/common/lib/time/time-slicing.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

let consul: ConsulHarness;
const register = (service: string, id: string, address: string, port: number) =>
  consul.client.register(service, { address, port }, { id });
beforeAll(async () => {
  consul = await ConsulHarness.start();
  await register('web', 'a', '10.0.0.1', 1);
  await register('web', 'b', '10.0.0.2', 2);
  await register('db', 'a', '10.0.0.1', 3);
});
afterAll(() => consul.stop());

const get = (path: string, query: Record<string, string> = {}) =>
  consul.request(`/v1/${path}?${new URLSearchParams(query)}`);

async function countEntries(path: string, query?: Record<string, string>): Promise<number> {
  const { status, body } = await get(path, query);
  expect(status).toBe(200);
  return Object.keys(body.Services ?? body).length;
}

test.each([
  ['health/service/web', 'Service.Port == 2', true],
  ['health/checks/web', 'ServiceID == b', true],
  ['health/state/passing', 'ServiceName == db', true],
  ['health/node/10.0.0.1', 'ServiceName == db', false],
  ['catalog/service/web', 'ServicePort == 2', true],
  ['catalog/services', 'ServicePort == 2', true],
  ['catalog/nodes', 'Address == "10.0.0.2"', true],
  ['catalog/node/10.0.0.1', 'Service == db', false],
  ['catalog/node-services/10.0.0.1', 'Service == db', false],
])('%s applies the filter %s, and ignores no other selection', async (path, filter, hasMeta) => {
  expect(await countEntries(path, { filter })).toBe(1);
  expect(await countEntries(path, { filter: '' })).toBeGreaterThan(1);
  // The filter is rejected before the query blocks.
  const index = String((await get(path)).index);
  expect((await get(path, { filter: 'Missing == 1', index })).status).toBe(400);
  const nodeMeta = { 'node-meta': 'rack:a' };
  if (hasMeta) expect(await countEntries(path, nodeMeta)).toBe(0);
  else expect((await get(path, nodeMeta)).status).toBe(400);
});

test.each(['catalog/datacenters', 'status/leader', 'status/peers'])(
  '%s rejects a filter',
  async (path) => {
    expect((await get(path, { filter: 'a == b' })).status).toBe(400);
  },
);

test('catalog/node lists all services of the node, also two with the same id', async () => {
  expect((await get('catalog/node/10.0.0.1')).body).toMatchObject({
    Node: { Node: '10.0.0.1' },
    Services: { a: { ID: 'a', Service: 'db' }, 'web/a': { ID: 'a', Service: 'web' } },
  });
});

test('an unknown node has no services and no checks', async () => {
  const paths = ['catalog/node', 'catalog/node-services', 'health/node'];
  const responses = await Promise.all(paths.map((path) => get(`${path}/missing`)));
  expect(responses.map(({ body }) => body)).toEqual([null, { Node: null, Services: null }, []]);
});

test('filtered and unfiltered blocking queries each get their own list at the same index', async () => {
  await register('queue', 'a', '10.0.0.3', 1);
  const path = 'health/service/queue';
  const index = String((await get(path)).index);
  const pending = [get(path, { index, filter: 'Service.Port == 2' }), get(path, { index })];
  const { revision } = await register('queue', 'b', '10.0.0.3', 2);
  expect((await Promise.all(pending)).map(({ index, body }) => [index, body.length])).toEqual([
    [revision, 1],
    [revision, 2],
  ]);
});

test.each([
  ['health/service/large', 'Service.ID'],
  ['health/state/any', 'ServiceID'],
  ['catalog/services', 'ServiceID'],
  ['catalog/nodes', 'Node'],
  ['catalog/node/127.0.0.1', 'ID'],
  ['agent/services', 'ID'],
  ['agent/checks', 'ServiceID'],
])('%s lets the event loop run after each entry of a long filter', async (path, selector) => {
  const time = new FastForwardClock();
  const member = await ConsulHarness.start({ time });
  onTestFinished(() => member.stop());
  const entries = 10;
  for (let i = 0; i < entries; i++) {
    const Address = path === 'catalog/nodes' ? `10.0.0.${i}` : '';
    const service = { ID: `s${i}`, Name: 'large', Address, Port: 1, Check: { TTL: '1h' } };
    await member.put('agent/service/register', service);
  }
  // Each evaluation of the filter takes a whole time slice.
  let evaluations = 0;
  const nowMs = time.nowMs.bind(time);
  vi.spyOn(time, 'nowMs').mockImplementation(() => nowMs() + evaluations * TIME_SLICE_MS);
  const { includes } = String.prototype;
  String.prototype.includes = function (text, position) {
    if (text === 'slow-operand') evaluations++;
    return includes.call(this, text, position);
  };
  onTestFinished(() => {
    String.prototype.includes = includes;
  });
  const after = vi.spyOn(time, 'after');
  const filter = `${selector} contains "slow-operand"`;
  const response = await member.request(`/v1/${path}?${new URLSearchParams({ filter })}`);
  expect(response.status).toBe(200);
  expect(after.mock.calls.filter(([ms]) => ms === TIME_SLICE_MS).length).toBeGreaterThanOrEqual(
    entries,
  );
});
