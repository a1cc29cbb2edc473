/** Tests the lists of a large catalog, whose pages of instances a member decodes only once. */
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { decodeInstance } from '../../../src/common/codec/instance.js';
import { NO_INDEX } from '../../../src/common/model/id-types.js';
import { ADMIN } from '../../../src/common/model/node.js';
import { decodePage } from '../../../src/protocols/api/cache/page-decoder.js';
import { CACHED_PAGE_NODES_MIN } from '../../../src/protocols/api/limits.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

const SIZE = CACHED_PAGE_NODES_MIN + 5;

async function start(zone = 'a') {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  const registrations = await Promise.all(
    Array.from({ length: SIZE }, (_, i) => register(client, i, zone)),
  );
  /** Returns the instances, after it has checked that the list of hosts has the same ones. */
  const list = async () => {
    const { instances } = await client.instances('web');
    const byHost = instances.toSorted((a, b) => (a.address < b.address ? -1 : 1));
    const hosts = await client.admin.hosts();
    expect(hosts.flatMap((host) => host.instances)).toEqual(byHost);
    return instances;
  };
  const find = async (id: string) => (await list()).find((instance) => instance.id === id);
  expect(await list()).toHaveLength(SIZE);
  return { client, registrations, list, find };
}

function register(client: Client, number: number, zone: string) {
  const target = { address: `10.1.0.${number + 1}`, port: 80 };
  return client.register('web', target, { id: `i-${number}`, zone, signals: false });
}

test('a repeated list has every kind of change to an instance', async () => {
  const { client, registrations, find } = await start();
  await registrations[0]!.update({ address: '10.1.0.1', port: 80, tags: { version: '2' } });
  expect(await find('i-0')).toMatchObject({ tags: { version: '2' } });

  await client.admin.drain('web', 'i-1', { reason: 'first' });
  expect(await find('i-1')).toMatchObject({ state: 'DRAINING', override: { reason: 'first' } });
  await client.admin.undrain('web', 'i-1');
  expect(await find('i-1')).toMatchObject({ state: 'UP', overridden: false });

  await client.admin.drainHost('10.1.0.3');
  expect(await find('i-2')).toMatchObject({ state: 'DRAINING' });
  await client.admin.undrainHost('10.1.0.3');
  expect(await find('i-2')).toMatchObject({ state: 'UP' });

  for (const [status, state] of [
    ['critical', 'DOWN'],
    ['passing', 'UP'],
  ] as const) {
    await registrations[3]!.reportCheck({ id: 'disk', status });
    expect(await find('i-3')).toMatchObject({ state, checks: [{ id: 'disk', status }] });
  }

  await registrations[4]!.close();
  expect(await find('i-4')).toBeUndefined();
  await register(client, 4, 'b');
  expect(await find('i-4')).toMatchObject({ zone: 'b' });
});

test('a repeated list omits an instance once its ACL hides it', async () => {
  const { client, find } = await start();
  await client.setAcl('/services/web/i-0', [{ scheme: 'world', id: 'anyone', permissions: ADMIN }]);
  expect(await find('i-0')).toBeUndefined();
});

test('two clusters in one process list their own instances', async () => {
  const clusters = [await start('a'), await start('b')];
  const zones = await Promise.all(
    clusters.map(async ({ list }) => (await list()).map((it) => it.zone)),
  );
  expect(zones).toEqual(['a', 'b'].map((zone) => Array(SIZE).fill(zone)));
});

test('only the instances that have changed are decoded again', async () => {
  const { client, registrations } = await start();
  const owner = {};
  const decode = async () => {
    const { nodes } = await client.list('/services/web', { withData: true });
    const instances = decodePage(nodes, owner, 'web');
    expect(instances).toEqual(nodes.map(decodeInstance));
    return instances;
  };
  const before = await decode();
  await registrations[7]!.update({ address: '10.1.0.8', port: 80, weight: 5 });
  expect((await decode()).filter((it) => !before.includes(it))).toMatchObject([{ id: 'i-7' }]);
});

test('an instance is not decoded again while the drain of its host is unchanged', async () => {
  const { client } = await start();
  const { nodes } = await client.list('/services/web', { withData: true });
  const member = {};
  const decode = (reason: string) => {
    const drain = {
      action: 'drain',
      actor: '',
      reason,
      until: 0,
      revision: NO_INDEX,
      host: 'h',
    } as const;
    return decodePage(
      nodes.map((node) => ({ ...node, override: { ...drain } })),
      member,
      'web',
    )[0];
  };
  expect(decode('first')).toBe(decode('first'));
  expect(decode('second')).toMatchObject({ override: { reason: 'second' } });
});

test('a registration time beyond 2^53 in the data of one node does not break the list', async () => {
  const { client, find } = await start();
  const data = JSON.stringify({ address: '10.2.0.1', port: 80, registrationTimeUTC: 2 ** 60 });
  await client.create('/services/web/foreign', data);
  expect(await find('foreign')).toMatchObject({ registeredAt: Number.MAX_SAFE_INTEGER });
});
