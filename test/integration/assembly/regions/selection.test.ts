/** Which region receives the calls of the SDK. */

import { expect, test } from 'vitest';
import { route } from '../../../../src/common/catalog/routing.js';
import { writeRelease } from '../../../support/builders/release.js';
import { poll, startPair, TestRegion } from '../../../support/regions/region.js';
import { getTargets, toSplit } from '../../../support/regions/targets.js';

test('a deploy in west changes nothing for the callers of a healthy east', async () => {
  const { east, west } = await startPair();
  const web = await east.client.discover('web').ready();
  const { instances } = web;
  await west.add('web', 'w2');
  await west.remove('web', 'w1');
  await poll(() => east.list('west')).toEqual(['@west:w2']);
  expect(web.instances).toBe(instances);
  expect(getTargets(web)).toEqual(['e1']);
  expect(await east.client.services()).toMatchObject([{ instances: 1, up: 1, reason: 'ok' }]);
  expect(await east.client.admin.departures('web')).toEqual([]);
});

test('a deploy through zero local instances never yields an empty or a mixed list', async () => {
  const { east } = await startPair();
  const web = await east.client.discover('web').ready();
  const seen: string[] = [];
  web.subscribe(({ instances }) =>
    seen.push(
      route(instances)
        .endpoints.map(({ id }) => id)
        .join(),
    ),
  );
  await east.remove('web', 'e1');
  expect(await east.client.services()).toMatchObject([
    { instances: 0, up: 0, reason: 'failed_over' },
  ]);
  await web.ready();
  await east.add('web', 'e2');
  await poll(() => [...new Set(seen)]).toEqual(['e1', '@west:w1', 'e2']);
});

test('with a minimum of 2, local counts of 2, 1, 0, 1 and 2 select east, west, west, west and east', async () => {
  const { east } = await startPair(['e1', 'e2'], ['w1', 'w2']);
  await east.set('web', { regionMinimum: '2' });
  const web = await east.client.discover('web').ready();
  const seen = [getTargets(web)];
  for (const [change, id] of [
    ['remove', 'e1'],
    ['remove', 'e2'],
    ['add', 'e1'],
    ['add', 'e2'],
  ] as const) {
    await east[change]('web', id);
    await east.list('local');
    seen.push(getTargets(web));
  }
  const [local, remote] = [
    ['e1', 'e2'],
    ['@west:w1', '@west:w2'],
  ];
  expect(seen).toEqual([local, remote, remote, remote, local]);
});

test('two regions that are both below the minimum each stay local', async () => {
  const { east, west } = await startPair();
  await west.link(east);
  await east.set('web', { regionMinimum: '2' });
  await west.set('web', { regions: 'west,east', regionMinimum: '2' });
  expect(getTargets(await east.client.discover('web').ready())).toEqual(['e1']);
  expect(getTargets(await west.client.discover('web').ready())).toEqual(['w1']);
});

test('a drain that causes a failover needs force, and names the region', async () => {
  const { east, west, wan } = await startPair();
  const drain = (force = false) => east.client.admin.drain('web', 'e1', { force });
  await expect(drain()).rejects.toThrow(/CONFIRMATION_REQUIRED.*would fail over to region west/);
  wan.cut();
  await east.advanceUntilStale(west);
  await expect(drain()).rejects.toThrow(/to unconfirmed copies from region west/);
  await drain(true);
  expect(await east.client.services()).toMatchObject([{ reason: 'only_suspects' }]);
});

test('an evacuated region takes its traffic back while the other is cut off', async () => {
  const { east, west, wan } = await startPair();
  const web = await east.client.discover('web').ready();
  await east.set('web', { regions: 'west,east' });
  for (let round = 0; round < 2; round++) {
    await poll(() => getTargets(web)).toEqual(['@west:w1']);
    wan.cut();
    await east.advanceUntilStale(west);
    await poll(() => getTargets(web)).toEqual(['e1']);
    wan.heal();
  }
});

test('the third region takes over from one that is cut off', async () => {
  const { east, west, wan } = await startPair([]);
  const south = await TestRegion.start('south');
  await south.add('web', 's1');
  await east.link(south);
  await east.set('web', { regions: 'east,west,south' });
  const web = await east.client.discover('web').ready();
  expect(getTargets(web)).toEqual(['@west:w1']);
  wan.cut();
  expect(await east.list('west')).toEqual(['@west:w1']);
  await east.advanceUntilStale(west);
  await poll(() => getTargets(web)).toEqual(['@south:s1']);
});

test('a single writer is local unless a region is named', async () => {
  const { east, west } = await startPair([], []);
  const primary = { role: 'primary' };
  await east.add('web', 'e1', { tags: primary });
  await west.add('web', 'w1', { tags: primary });
  await poll(() => east.list('west')).toEqual(['@west:w1']);
  await east.set('web', { regions: 'west,east' });
  const web = await east.client.discover('web').ready();
  const oldest = await east.client.discover('web', { balancing: { failover: 'oldest' } }).ready();
  const byRole = await east.client
    .discover('web', { balancing: { failover: ['primary', 'replica'] } })
    .ready();
  const named = await east.client.discover('web', { filter: { region: 'west' } }).ready();
  const getWriters = () =>
    [getTargets(web, primary), getTargets(oldest), getTargets(byRole)].flat();
  expect(getWriters()).toEqual(['e1', 'e1', 'e1']);
  expect([getTargets(web), getTargets(named, primary)]).toEqual([['@west:w1'], ['@west:w1']]);
  await east.remove('web', 'e1');
  await poll(getWriters).toEqual([]);
});

test("a filter follows the service's region", async () => {
  const { east, west } = await startPair();
  await east.add('web', 'e2', { tags: { disk: 'ssd' } });
  await west.add('web', 'w2', { tags: { disk: 'hdd' } });
  await poll(() => east.list('west')).toHaveLength(2);
  const views = ['ssd', 'hdd'].map((disk) =>
    east.client.discover('web', { filter: { tags: { disk } } }),
  );
  const own = await east.client.discover('web', { filter: { region: 'east' } }).ready();
  expect(views.map((view) => getTargets(view))).toEqual([['e2'], []]);
  await east.set('web', { regions: 'west,east' });
  await poll(() => views.map((view) => getTargets(view))).toEqual([[], ['@west:w2']]);
  expect(getTargets(own)).toEqual(['e1', 'e2']);
});

test('only the version with the larger share of a remote split is called', async () => {
  const { east, west } = await startPair([], []);
  await west.add('web', 'old', { tags: { version: '1' } });
  await west.add('web', 'new', { tags: { version: '2' } });
  const web = await east.client.discover('web').ready();
  for (const [weight, id] of [
    [0, 'old'],
    [100, 'new'],
    [50, 'old'],
    [51, 'new'],
  ] as const) {
    await writeRelease(west.client, 'web', toSplit(weight));
    await poll(() => getTargets(web)).toEqual([`@west:${id}`]);
  }
  await west.remove('web', 'new');
  await poll(() => getTargets(web)).toEqual(['@west:old']);
});

test('a local split applies only to local instances, and its idle version is no capacity', async () => {
  const { east, west } = await startPair([], []);
  for (const region of [east, west])
    for (const version of ['1', '2']) await region.add('web', `v${version}`, { tags: { version } });
  await poll(() => east.list('west')).toHaveLength(2);
  await writeRelease(east.client, 'web', toSplit(50));
  await east.set('web', { regionMinimum: '2' });
  const web = await east.client.discover('web').ready();
  expect(getTargets(web)).toEqual(['v1', 'v2']);
  await writeRelease(east.client, 'web', toSplit(0));
  await poll(() => getTargets(web)).toEqual(['@west:v1', '@west:v2']);
});

test('a lookup of an unknown region or of a service that is not imported fails', async () => {
  const { east } = await startPair();
  await east.add('db', 'e1');
  for (const [service, region, message] of [
    ['web', 'north', /unknown region "north"/],
    ['db', 'west', /db is not imported/],
  ] as const) {
    const options = { filter: { region } };
    await expect(east.list(region, service)).rejects.toThrow(message);
    await expect(east.client.discover(service, options).ready()).rejects.toThrow(message);
    await expect(
      east.client.watchInstances(service, options)[Symbol.asyncIterator]().next(),
    ).rejects.toThrow(message);
    await expect(east.set(service, { regions: `east,${region}` })).rejects.toThrow(message);
  }
});

test.each([
  { local: 1, remote: 'current', targets: ['@west:w1'] },
  { local: 1, remote: 'stale', targets: ['@west:w1'] },
  { local: 3, remote: 'stale', targets: ['e0', 'e1', 'e2'] },
  { local: 1, remote: 'empty', targets: ['e0'] },
])(
  'after $local local timeouts beside a region that is $remote, $targets get the calls',
  async ({ local, remote, targets }) => {
    const { east, west, wan } = await startPair([], remote === 'empty' ? [] : ['w1']);
    if (remote === 'stale') {
      wan.cut();
      await east.advanceUntilStale(west);
    }
    for (let i = 0; i < local; i++) {
      const response = await fetch(`http://${east.listeners.consul}/v1/agent/service/register`, {
        method: 'PUT',
        body: JSON.stringify({
          Name: 'web',
          ID: `e${i}`,
          Port: 8_000 + i,
          Check: { TTL: '5s', Status: 'passing' },
        }),
      });
      expect(response.status).toBe(200);
    }
    await east.time.advance(6_000);
    await poll(() => east.client.admin.suspects('web')).toHaveLength(local);
    await east.time.advance(6_000);
    const web = await east.client.discover('web').ready({ min: 0 });
    await poll(() => getTargets(web).map((id) => id.replace(/^(e\d).*/, '$1'))).toEqual(targets);
  },
);
