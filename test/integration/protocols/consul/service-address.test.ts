/** `Service.Address` is empty only where a client that falls back to the node's gets the same address. */
import { expect, test } from 'vitest';
import { createLookups, openLookups, SERVERS } from '../../../support/regions/lookups.js';
import { poll, TestRegion } from '../../../support/regions/region.js';

type Consul = ReturnType<typeof createLookups>['consul'];

const SERVICE = { ID: 'a', Name: 'web', Port: 80 };

/** Returns the address of the service `a` in each catalog endpoint, once it is listed. */
async function readCatalog(consul: Consul, query = ''): Promise<string[]> {
  const get = async (path: string) => (await consul(`${path}?${query}`)).body;
  await poll(() => get('health/service/web')).toHaveLength(1);
  const [{ Node, Service }] = await get('health/service/web');
  await poll(() => get(`catalog/node/${Node.Node}`)).toHaveProperty('Services.a');
  return [
    Service.Address,
    (await get('catalog/service/web'))[0].ServiceAddress,
    (await get(`catalog/node/${Node.Node}`)).Services.a.Address,
    (await get(`catalog/node-services/${Node.Node}`)).Services.at(-1).Address,
  ];
}

async function readAgent(consul: Consul): Promise<string[]> {
  const get = async (path: string) => (await consul(`agent/${path}`)).body;
  return [
    (await get('services')).a.Address,
    (await get('service/a')).Address,
    (await get('health/service/id/a')).Service.Address,
    (await get('health/service/name/web'))[0].Service.Address,
  ];
}

const everywhere = (address: string) => Array(4).fill(address);

test.each(SERVERS)('on %s, an address reads back as it was registered', async (server) => {
  const region = await TestRegion.start('east');
  const { consul } = await openLookups(region, server);
  const own = (await consul('agent/self')).body.Member.Addr;
  for (const Address of ['', own, '10.0.0.5', '']) {
    await consul('agent/service/register', { ...SERVICE, Address });
    const { Service: Name, ID, Port, Address: read } = (await consul('agent/service/a')).body;
    await consul('agent/service/register', { Name, ID, Port, Address: read });
    expect(await readAgent(consul)).toEqual(everywhere(Address));
    await poll(() => readCatalog(consul)).toEqual(everywhere(Address));
    const filtered = await consul('health/service/web?filter=Service.Address==""');
    expect(filtered.body).toHaveLength(Address === '' ? 1 : 0);
    const { instances } = await region.client.instances('web');
    expect(instances).toMatchObject([{ address: Address || own }]);
  }
});

test('an instance of another protocol has its address, also if its node has the same', async () => {
  const region = await TestRegion.start('east');
  await region.add('web', 'a', { address: '10.0.0.1' });
  expect(await readCatalog(createLookups(region.listeners).consul)).toEqual(everywhere('10.0.0.1'));
});

test('the address is filled in where the node has another, or a host name', async () => {
  const { consul } = createLookups((await TestRegion.start('east')).listeners);
  const Service = { ID: 'a', Service: 'web', Port: 80 };
  await consul('catalog/register', { Node: 'n', Address: 'db.example', Service });
  expect(await readCatalog(consul)).toEqual(everywhere('db.example'));
  await consul('catalog/register', { Node: 'n', Address: '10.0.0.1', Service });
  expect(await readCatalog(consul)).toEqual(everywhere(''));
  await consul('catalog/register', { Node: 'n', Address: '10.0.0.2' });
  expect(await readCatalog(consul)).toEqual(['', '', '10.0.0.1', '10.0.0.1']);
});

test("a copy of an agent's service has no address either, and its node has that of the agent", async () => {
  const [east, west] = await Promise.all([TestRegion.start('east'), TestRegion.start('west')]);
  await (await openLookups(west, 'an agent')).consul('agent/service/register', SERVICE);
  await east.link(west);
  const { consul } = createLookups(east.listeners);
  await poll(async () => (await consul('health/service/web?dc=west')).body).toMatchObject([
    { Node: { Node: 'host1', Address: '127.0.0.99' }, Service: { Address: '' } },
  ]);
});
