/** Regions in Consul's API and in DNS, on a member and on an agent. */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { CACHE_TTL_MS, CALL_OPTIONS } from '../../../../src/agent/catalog/cached-reader.js';
import { IMPORT_DELAY_MS } from '../../../../src/common/catalog/drain-wait.js';
import { DRAIN_WAIT_MS_MIN } from '../../../../src/common/model/limits.js';
import { REGION_EXPIRY_MS, REGION_STALE_MS } from '../../../../src/common/model/regions.js';
import {
  createLookups,
  openLookups,
  SERVERS,
  startAgent,
} from '../../../support/regions/lookups.js';
import { poll, startPair } from '../../../support/regions/region.js';
import { WAIT_TIMEOUT_MS } from '../../../support/runner/timeouts.js';

const [EAST, WEST] = ['127.0.0.2', '127.0.0.3'];
const NO_PATH = { status: 500, body: expect.stringContaining('No path to datacenter') };
const listing = (Node: string, Datacenter: string, Address: string) => ({
  status: 200,
  body: [{ Node: { Node, Datacenter, Address }, Service: { ID: 'web1', Address: '' } }],
});

/** Each region has a primary with the same node name and service ID, and its own name as a tag. */
async function startTwins() {
  const pair = await startPair([], []);
  for (const [{ listeners, name }, Address] of [
    [pair.east, EAST],
    [pair.west, WEST],
  ] as const) {
    const Service = { Service: 'web', ID: 'web1', Port: 80, Tags: [name, 'role=primary'] };
    const body = { Node: 'n1', Address, Datacenter: name, Service };
    expect(await createLookups(listeners).consul('catalog/register', body)).toMatchObject({
      status: 200,
    });
  }
  await pair.east.add('db', 'd1');
  await poll(() => pair.east.list('west')).toHaveLength(1);
  return pair;
}

describe.each(SERVERS)('Consul on %s', (server) => {
  test.each(['health/service/web', 'catalog/services'])(
    'a server that drains in west waits for a caller in east that polls %s with its dc',
    async (path) => {
      const { east, west } = await startTwins();
      const { consul } = await openLookups(east, server);
      const getWaitMs = () => west.member.service.drainWaits.get('/', 'web').waitMs;
      const pollOnce = async (dc: string) => {
        expect((await consul(`${path}?dc=${dc}`)).status).toBe(200);
        // The agent measures the interval in real time.
        await Promise.all([east.time.advance(2_000), sleep(2 * DRAIN_WAIT_MS_MIN)]);
      };
      await poll(getWaitMs).toBe(DRAIN_WAIT_MS_MIN + IMPORT_DELAY_MS);
      for (let i = 0; i < 4; i++) await pollOnce('east');
      expect(getWaitMs()).toBe(DRAIN_WAIT_MS_MIN + IMPORT_DELAY_MS);
      await vi.waitFor(async () => {
        await pollOnce('west');
        expect(getWaitMs()).toBeGreaterThan(2 * DRAIN_WAIT_MS_MIN + IMPORT_DELAY_MS);
      }, WAIT_TIMEOUT_MS);
    },
  );

  test('an ordinary lookup follows a failover, and one with dc does not', async () => {
    const { east } = await startTwins();
    const { consul } = await openLookups(east, server);
    const before = await consul('health/service/web');
    expect(before).toMatchObject(listing('n1', 'east', EAST));
    expect((await consul('health/service/web?tag=west')).body).toEqual([]);
    expect((await consul('catalog/datacenters')).body).toEqual(['east', 'west']);
    expect((await consul('catalog/services?dc=west')).body).toEqual({
      web: ['west', 'role=primary'],
    });
    const blocked = consul(`health/service/web?passing&index=${before.headers['x-consul-index']}`);
    await east.set('web', { regions: 'west,east' });
    expect(await blocked).toMatchObject(listing('n1.west', 'west', WEST));
    expect((await consul('health/service/web?tag=east')).body).toEqual([]);
    expect(await consul('health/service/web?passing&dc=east')).toMatchObject(
      listing('n1', 'east', EAST),
    );
    expect(await consul('health/service/WEB?consistent&dc=west')).toMatchObject(
      listing('n1', 'west', WEST),
    );
    expect((await consul('health/state/passing?filter=ServiceName==web')).body).toMatchObject([
      { Node: 'n1.west' },
    ]);
    expect((await consul('catalog/nodes?dc=west')).body).toMatchObject([
      { Node: 'n1', Address: WEST },
    ]);
    expect((await consul('catalog/node/n1')).body.Services).toMatchObject({
      web1: { Tags: ['east', 'role=primary'] },
    });
    expect((await consul('agent/self')).body.Config.Datacenter).toBe('east');
    for (const path of [
      'catalog/nodes',
      'catalog/node/n1',
      'health/node/n1',
      'catalog/services?dc=east',
      'agent/services',
      'agent/checks',
    ])
      expect(JSON.stringify((await consul(path)).body), path).not.toContain('west');
  });

  test('a request that the copies cannot serve fails, and never uses local data', async () => {
    const { east } = await startTwins();
    const { consul } = await openLookups(east, server);
    for (const dc of ['south', 'WEST', 'local', '*'])
      for (const path of ['health/service/web', 'catalog/services'])
        expect(await consul(`${path}?dc=${dc}`), `${path} ${dc}`).toMatchObject(NO_PATH);
    for (const path of [
      'health/service/db',
      'health/service/consul',
      'kv/a',
      'session/list',
      'status/leader',
      'status/peers',
    ])
      expect(await consul(`${path}?dc=west`), path).toMatchObject(NO_PATH);
    for (const path of ['kv/a', 'txn', 'session/create', 'catalog/register', 'catalog/deregister'])
      expect(await consul(`${path}?dc=west`, {}), path).toMatchObject(NO_PATH);
    expect((await consul('catalog/deregister', { Node: 'n1', Datacenter: 'west' })).status).toBe(
      400,
    );
    expect((await consul('health/service/web?peer=west')).status).toBe(400);
    expect((await consul('kv/a?dc=east', {})).body).toBe(true);
  });

  test('a blocking query returns an empty list when a reachable region loses its last instance', async () => {
    const { east, west } = await startPair();
    const { consul, dns } = await openLookups(east, server);
    const path = 'health/service/web?dc=west';
    const blocked = consul(`${path}&index=${(await consul(path)).headers['x-consul-index']}`);
    await west.remove('web', 'w1');
    expect(await blocked).toMatchObject({ status: 200, body: [] });
    expect(await dns('web.service.west.consul')).toBe('NXDOMAIN');
  });

  test('a lookup of the primary does not follow a failover, unless it names the region', async () => {
    const { east } = await startTwins();
    const { consul } = await openLookups(east, server);
    await east.set('web', { regions: 'west,east' });
    await poll(() => consul('health/service/web')).toMatchObject(listing('n1.west', 'west', WEST));
    const path = 'health/service/web?tag=role=primary';
    expect(await consul(path)).toMatchObject(listing('n1', 'east', EAST));
    expect(await consul(`${path}&dc=west`)).toMatchObject(listing('n1', 'west', WEST));
  });

  test('blocking queries fail, and do not return empty lists, when their link is removed', async () => {
    const { east } = await startTwins();
    await east.set('web', { regions: 'east' });
    const { consul } = await openLookups(east, server);
    const blocked = [];
    for (const path of ['health/service/web?dc=west', 'catalog/services?dc=west'])
      blocked.push(consul(`${path}&index=${(await consul(path)).headers['x-consul-index']}`));
    await east.client.admin.removeRegion('west');
    expect(await Promise.all(blocked)).toMatchObject([NO_PATH, NO_PATH]);
  });
});

describe.each(SERVERS)('DNS on %s', (server) => {
  test('only the names without a region or a single writer follow a failover', async () => {
    const { east } = await startTwins();
    const { dns } = await openLookups(east, server);
    const fixed = {
      'web.service.east.consul': EAST,
      'web.east.region.rollcall.internal': EAST,
      'primary.web.service.consul': EAST,
      'first.web.rollcall.internal': EAST,
      'web.service.WEST.consul': WEST,
      'web.query.west.consul': WEST,
      '_web._tcp.west.consul': WEST,
      'primary.web.service.west.consul': WEST,
      'first.web.west.region.rollcall.internal': WEST,
      'east.web.service.west.consul': 'NXDOMAIN',
      'south.consul': 'NXDOMAIN',
      'west.consul': 'NOERROR',
      'service.west.consul': 'NOERROR',
      'west.region.rollcall.internal': 'NOERROR',
      'db.service.west.consul': 'SERVFAIL',
      'none.service.west.consul': 'SERVFAIL',
      'consul.service.west.consul': 'SERVFAIL',
      'web.service.local.consul': 'SERVFAIL',
      'web.south.region.rollcall.internal': 'SERVFAIL',
    };
    for (const [regions, address] of [
      ['east,west', EAST],
      ['west,east', WEST],
    ] as const) {
      await east.set('web', { regions });
      await poll(() => dns('web.service.consul')).toBe(address);
      expect(await dns('web.query.consul')).toBe(address);
      expect(await dns('west.web.service.consul')).toBe(address === WEST ? WEST : 'NXDOMAIN');
      for (const [name, result] of Object.entries(fixed))
        expect(await dns(name), name).toBe(result);
    }
    for (const name of [
      'web.service.consul',
      'web.service.west.consul',
      '_web._tcp.west.region.rollcall.internal',
    ])
      expect(await dns(await dns(name, 'SRV')), name).toBe(WEST);
    await createLookups(east.listeners).consul('catalog/deregister', { Node: 'n1' });
    for (const label of ['primary', 'first'])
      await poll(() => dns(`${label}.web.service.consul`)).toBe('NXDOMAIN');
  });
});

test("an agent's first lookup after an outage does not return the regions from before it", async () => {
  const { east } = await startTwins();
  const listeners = { grpc: (await east.startRelay()).address };
  const { consul } = await openLookups({ directory: east.directory, listeners }, 'an agent');
  const hasLeader = async () =>
    (await consul('health/service/web')).headers['x-consul-knownleader'];
  expect(await hasLeader()).toBe('true');
  await east.stop();
  await poll(hasLeader).toBe('false');
  await sleep(CACHE_TTL_MS);
  expect((await consul('catalog/datacenters')).body).toEqual(['east', 'west']);
  // The next of the agent's own refreshes then comes after this test.
  await sleep(3 * CALL_OPTIONS.timeoutMs);
  await east.boot();
  await poll(hasLeader).toBe('true');
  await east.run('services set web --regions east');
  expect(await east.run('regions remove west')).toContain('removed');
  await sleep(CACHE_TTL_MS);
  expect((await consul('catalog/datacenters')).body).toEqual(['east']);
});

test.each(SERVERS)(
  'in a cut, %s serves copies with their age, and never reports the region as empty',
  async (server) => {
    const { east, west, wan } = await startTwins();
    const { consul, dns } = await openLookups(east, server);
    await consul('catalog/deregister', { Node: 'n1' });
    expect(await dns('other.web.service.west.consul')).toBe('NXDOMAIN');
    wan.cut();
    await east.advanceUntilStale(west);
    for (const path of ['health/service/web?dc=west', 'catalog/services?dc=west']) {
      await poll(async () =>
        Number((await consul(path)).headers['x-consul-lastcontact']),
      ).toBeGreaterThanOrEqual(REGION_STALE_MS);
      expect((await consul(`${path}&consistent`)).status).toBe(500);
    }
    expect(await consul('health/service/web?passing&dc=west')).toMatchObject(
      listing('n1', 'west', WEST),
    );
    const names = ['web.service.west.consul', 'web.service.consul'];
    for (const name of names)
      expect([await dns(name), await dns(`other.${name}`)]).toEqual([WEST, 'SERVFAIL']);

    const wallMs = east.time.wallMs.bind(east.time);
    vi.spyOn(east.time, 'wallMs').mockImplementation(() => wallMs() + REGION_EXPIRY_MS);
    await poll(async () => (await consul('health/service/web?dc=west')).status).toBe(500);
    for (const name of names) await poll(() => dns(name)).toBe('SERVFAIL');
    wan.heal();
    for (const name of names) await poll(() => dns(name)).toBe(WEST);
  },
);

test('an agent that restarts in an outage knows its region, the failover and the copies', async () => {
  const { east } = await startTwins();
  await east.set('web', { regions: 'west,east' });
  const first = await startAgent(east);
  await poll(() => existsSync(`${east.directory}/agent/cluster-regions.json`)).toBe(true);
  for (const path of ['health/service/web', 'health/service/web?dc=west', 'catalog/nodes?dc=west'])
    await createLookups(first.addresses).consul(path);
  await first.close();
  await east.stop();
  const { consul, dns } = await openLookups(east, 'an agent');
  await east.boot();
  expect((await consul('agent/self')).body.Config.Datacenter).toBe('east');
  expect(await consul('health/service/web')).toMatchObject(listing('n1.west', 'west', WEST));
  expect(await consul('health/service/web?dc=east')).toMatchObject(listing('n1', 'east', EAST));
  expect((await consul('catalog/nodes?dc=west')).body).toMatchObject([{ Address: WEST }]);
  expect(await dns('web.service.west.consul')).toBe(WEST);
});
