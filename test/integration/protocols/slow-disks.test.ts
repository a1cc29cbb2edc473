/** Tests what the clients of each protocol see while no disk of the cluster completes a write. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SegmentWriter } from '../../../src/server/storage/log/segment.js';
import { send, startMembers } from '../../support/protocols/all-protocols.js';
import { ZooKeeperWireClient } from '../../support/protocols/zookeeper/wire-client.js';

/** Holds all log writes until the returned function is called. */
function hangDisks(): () => void {
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const { append } = SegmentWriter.prototype;
  const spy = vi.spyOn(SegmentWriter.prototype, 'append').mockImplementation(async function (
    this: SegmentWriter,
    ...args
  ) {
    await released;
    return append.apply(this, args);
  });
  onTestFinished(() => {
    release();
    spy.mockRestore();
  });
  return release;
}

type Write = readonly [
  listener: 'http' | 'consul' | 'eureka',
  method: string,
  path: string,
  body?: object,
];

const CHECK = { TTL: '5m', Status: 'passing' };
const NODE = { Node: 'db', Address: '10.0.0.1' };
const toKvPut = (value: string): Write => ['consul', 'PUT', '/v1/kv/app/primary', { value }];
const toMaintenance = (isOn: boolean): Write => [
  'consul',
  'PUT',
  `/v1/agent/service/maintenance/web?enable=${isOn}`,
];
const KV_DELETE: Write = ['consul', 'DELETE', '/v1/kv/app/primary'];
const KV_DELETE_PREFIX: Write = ['consul', 'DELETE', '/v1/kv/app/?recurse'];
const REGISTER: Write = [
  'consul',
  'PUT',
  '/v1/agent/service/register',
  { Name: 'web', Port: 80, Check: CHECK },
];
const DEREGISTER: Write = ['consul', 'PUT', '/v1/agent/service/deregister/web'];
const CATALOG_REGISTER: Write = [
  'consul',
  'PUT',
  '/v1/catalog/register',
  { ...NODE, Service: { Service: 'web', Port: 80 } },
];
const CATALOG_DEREGISTER: Write = ['consul', 'PUT', '/v1/catalog/deregister', NODE];
const toTtlPut = (weight: number): Write => [
  'http',
  'PUT',
  '/api/v1/services/web/instances/a?ttl=5m',
  { port: 80, weight },
];
const TTL_DELETE: Write = ['http', 'DELETE', '/api/v1/services/web/instances/a'];

describe('a write that has timed out does not override a later one that changes nothing', () => {
  test.each<[string, { initial?: Write; failed: Write; later: Write }]>([
    [
      'KV put of the stored value',
      { initial: toKvPut('b'), failed: toKvPut('a'), later: toKvPut('b') },
    ],
    ['KV delete', { failed: toKvPut('a'), later: KV_DELETE }],
    ['KV delete of a prefix', { failed: toKvPut('a'), later: KV_DELETE_PREFIX }],
    [
      'end of maintenance',
      { initial: REGISTER, failed: toMaintenance(true), later: toMaintenance(false) },
    ],
    ['Consul registration', { initial: REGISTER, failed: DEREGISTER, later: REGISTER }],
    ['Consul deregistration', { failed: REGISTER, later: DEREGISTER }],
    ['catalog deregistration', { failed: CATALOG_REGISTER, later: CATALOG_DEREGISTER }],
    [
      'TTL renewal after a deregistration',
      { initial: toTtlPut(1), failed: TTL_DELETE, later: toTtlPut(1) },
    ],
    [
      'TTL renewal after a change',
      { initial: toTtlPut(1), failed: toTtlPut(2), later: toTtlPut(1) },
    ],
  ])('%s', async (_, { initial, failed, later }) => {
    const { time, listeners } = await startMembers(1);
    const addresses = listeners[0]!;
    const write = ([listener, method, path, body]: Write) => {
      const headers = { 'content-type': 'application/json' };
      return send(`${addresses[listener]}${path}`, { method, headers, ...(body && { body }) });
    };
    const read = (path: string) => fetch(`http://${addresses.consul}/v1/${path}&consistent`);
    const readState = async () => {
      const response = await read('health/service/web?passing');
      const entries = (await response.json()) as { Service: { Weights: object } }[];
      const value = await (await read('kv/app/primary?raw')).text();
      return { value, weights: entries.map(({ Service }) => Service.Weights) };
    };
    if (initial !== undefined) expect(await time.advanceUntil(write(initial))).toBe(200);
    const desiredState = await readState();

    const release = hangDisks();
    expect(await time.advanceUntil(write(failed))).toBeGreaterThanOrEqual(500);
    const laterStatus = write(later);
    await time.advance(2_000);
    release();

    expect(await laterStatus).toBe(200);
    expect(await write(['consul', 'PUT', '/v1/kv/last', {}])).toBe(200);
    expect(await readState()).toEqual(desiredState);
  });
});

test('a ZooKeeper client keeps its connection while all disks hang', async () => {
  const { time, listeners } = await startMembers(1);
  const { zookeeper, consul } = listeners[0]!;
  const client = await ZooKeeperWireClient.begin(zookeeper, { timeoutMs: 40_000 });
  onTestFinished(() => client.close());
  const release = hangDisks();
  await time.advanceUntil(send(`${consul}/v1/kv/a`, { method: 'PUT', body: {} }));
  await time.advance(8_000);
  release();
  expect(await send(`${consul}/v1/kv/b`, { method: 'PUT', body: {} })).toBe(200);
  expect(client.isClosed).toBe(false);
});

test('a ZooKeeper session is resumed although all disks take seconds', async () => {
  const { time, listeners } = await startMembers(1);
  const { zookeeper } = listeners[0]!;
  const first = await ZooKeeperWireClient.begin(zookeeper, { timeoutMs: 40_000 });
  first.close();
  const { session, password } = first.connectResponse!;
  const release = hangDisks();
  const resumed = ZooKeeperWireClient.begin(zookeeper, { session, password, timeoutMs: 40_000 });
  await time.advance(4_000);
  release();
  const second = await resumed;
  second.close();
  expect(second.connectResponse!.session).toBe(session);
});
