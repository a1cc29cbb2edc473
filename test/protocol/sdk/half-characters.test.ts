/**
 * Tests lone surrogates (such as half an emoji), which cannot be encoded in UTF-8. The SDK rejects
 * one in any field before it sends anything. A client that finds one in the catalog, where JSON can
 * store it, continues to read normally.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/types.js';
import { connect } from '../../support/client.js';
import { until } from '../../support/drill.js';
import { startTestCluster, type TestCluster } from '../../support/test-cluster.js';

const HALF = '👋'.slice(0, 1);
const PLACE = { address: '10.0.0.1', port: 80 };
const REFUSED = { code: 'INVALID_ARGUMENT', outcome: 'not-applied' };

let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
  await client.create('/a', 'x');
});

afterAll(() => cluster.close());

describe('a lone surrogate is rejected without breaking the shared connection', () => {
  const acl = [{ scheme: 'digest', id: `me:${HALF}`, permissions: 31 }];
  const calls: readonly (readonly [string, (it: Client) => Promise<unknown>])[] = [
    ['a tag', (it) => it.register('web', { ...PLACE, tags: { v: HALF } })],
    ['the name of a tag', (it) => it.register('web', { ...PLACE, tags: { [HALF]: 'v' } })],
    ['the name of a port', (it) => it.register('web', { ...PLACE, ports: { [HALF]: 1 } })],
    ['a zone', (it) => it.register('web', { ...PLACE, zone: HALF })],
    ['an address', (it) => it.register('web', { ...PLACE, address: HALF })],
    ['a base path', (it) => it.register('web', { ...PLACE, basePath: `/${HALF}` })],
    ['a protocol', (it) => it.register('web', { ...PLACE, protocol: HALF })],
    ['an id', (it) => it.register('web', { ...PLACE }, { id: HALF })],
    ['a service', (it) => it.instances(HALF)],
    ['a filter', (it) => it.instances('web', { filter: { zone: HALF } })],
    ['a path to read', (it) => it.get(`/${HALF}`)],
    ['a path to set', (it) => it.set(`/${HALF}`, '')],
    ['a path to delete', (it) => it.delete(`/${HALF}`)],
    ['a pagination cursor', (it) => it.list('/', { after: HALF })],
    ['data', (it) => it.set('/a', HALF)],
    ['data of a new node', (it) => it.create('/b', HALF)],
    ['data in a transaction', (it) => it.transact((t) => t.set('/a', HALF))],
    ['an ACL', (it) => it.setAcl('/a', acl)],
    ['an actor name', (it) => it.admin.drain('web', 'x', { actor: HALF })],
    ['a reason', (it) => it.deregister('web', 'x', { reason: HALF })],
    ['a setting', (it) => it.admin.setService('web', { fields: { a: HALF } })],
    ['the name of a setting', (it) => it.admin.setService('web', { fields: { [HALF]: 'a' } })],
    ['a watched path', async (it) => it.watch(`/${HALF}`)],
    ['a discovered service', async (it) => it.discover(HALF)],
    ['a lock', async (it) => it.lock(`/${HALF}`)],
  ];

  test.each(calls)('a lone surrogate in %s is rejected, and the connection stays usable', async (_what, call) => {
    const other = await client.register('steady', PLACE);
    await expect(call(client)).rejects.toMatchObject(REFUSED);
    expect(client.state).toBe('READY');
    expect(client.describe().endpoints.map(({ use }) => use)).toEqual(['current']);
    await until(() => other.state === 'REGISTERED', 'the other registration is still active');
    await other.close();
  });

  test('connect() rejects a lone surrogate in the label or root option', () => {
    const refusal = expect.objectContaining(REFUSED);
    expect(() => connect(cluster.endpoints, { label: HALF })).toThrow(refusal);
    expect(() => connect(cluster.endpoints, { root: `/${HALF}` })).toThrow(refusal);
  });

  test('a complete surrogate pair in a tag is stored unchanged', async () => {
    const mine = await client.register('whole', { ...PLACE, tags: { '👋': '👋' } });
    const { instances } = await client.instances('whole');
    expect(instances[0]?.tags).toEqual({ '👋': '👋' });
    await mine.close();
  });
});

test('an instance with a lone surrogate in its stored JSON is readable, with a replacement character', async () => {
  const seen = client.discover('old');
  const json = { name: 'old', id: 'x', ...PLACE, tags: { v: `a${HALF}` } };
  await client.admin.setService('old', { policy: '' });
  await client.create('/services/old/x', JSON.stringify(json));
  await until(() => seen.instances.length === 1, 'the instance is discovered');
  const { instances } = await client.instances('old');
  expect(instances[0]?.tags).toEqual({ v: 'a�' });
  expect(client.state).toBe('READY');
  await seen.close();
});
