/** Tests that the fields of a Eureka registration are returned as sent, or rejected by name. */
import { describe, expect, test } from 'vitest';
import { startEurekaMember } from '../../../support/protocols/eureka.js';

const port = (number: number, isEnabled: boolean) => ({ $: number, '@enabled': `${isEnabled}` });

describe('addresses', () => {
  test('ipAddr is omitted for an instance that has only a host name', async () => {
    const { eureka, client } = await startEurekaMember();
    await client.register('web', { address: 'db.example.org', port: 1 }, { id: 'native' });
    await eureka.register({ hostName: 'h.example.org', ipAddr: 'localhost' });
    await eureka.register({ instanceId: 'b', hostName: '10.0.0.2', ipAddr: 'localhost' });
    const { instances } = await eureka.list('/apps');
    expect(instances.map(({ hostName, ipAddr }) => [hostName, ipAddr])).toEqual([
      ['db.example.org', undefined],
      ['h.example.org', undefined],
      ['10.0.0.2', '10.0.0.2'],
    ]);
  });

  test.each([
    ['HELLO.V1', '10.0.0.1', '10.0.0.1'],
    ['h.example.org', '127.0.1.1', 'h.example.org'],
    ['h', '0.0.0.0', 'h'],
  ])('hostName %s with ipAddr %s gets the address %s', async (hostName, ipAddr, address) => {
    const { eureka, client } = await startEurekaMember();
    await eureka.register({ hostName, ipAddr });
    expect((await client.instances('web')).instances).toMatchObject([{ address }]);
    expect(await eureka.getInstance()).toMatchObject({ hostName, ipAddr });
  });
});

test.each([
  [true, true, 'http://10.0.0.1:8080'],
  [false, true, 'https://10.0.0.1:8443'],
  [true, false, 'http://10.0.0.1:8080'],
])(
  'port (enabled: %s) and securePort (enabled: %s) are returned as registered',
  async (isPlain, isSecure, url) => {
    const { eureka, client } = await startEurekaMember();
    const ports = { port: port(8080, isPlain), securePort: port(8443, isSecure) };
    await eureka.register(ports);
    expect(await eureka.getInstance()).toMatchObject(ports);
    expect((await client.instances('web')).instances).toMatchObject([{ url }]);
  },
);

test('/vips and /svips list the instances with that VIP address, which defaults to the service', async () => {
  const { eureka, client } = await startEurekaMember();
  const addresses = { vipAddress: 'shop,front', secureVipAddress: 'safe' };
  await eureka.register(addresses);
  await eureka.register({ instanceId: 'b', vipAddress: 'shop', status: 'DOWN' }, 'CART');
  await client.register('db', { address: '10.0.0.1', port: 1 }, { id: 'c' });
  expect(await eureka.getInstance()).toMatchObject(addresses);
  const find = async (path: string) => {
    const { hash, instances } = await eureka.list(path);
    return [hash, ...instances.map(({ instanceId }) => instanceId)];
  };
  expect(await find('/vips/shop')).toEqual(['DOWN_1_UP_1_', 'b', 'a']);
  expect(await find('/vips/front')).toEqual(['UP_1_', 'a']);
  expect(await find('/vips/db')).toEqual(['UP_1_', 'c']);
  expect(await find('/svips/safe')).toEqual(['UP_1_', 'a']);
  expect(await find('/svips/shop')).toEqual(['']);
});

test('/instances finds an instance by its ID alone', async () => {
  const { eureka } = await startEurekaMember();
  await eureka.register({ instanceId: 'b' }, 'CART');
  await eureka.register();
  expect(await eureka.getInstance('/instances/a')).toMatchObject({ app: 'WEB', instanceId: 'a' });
  expect(await eureka.send('GET /instances/c')).toEqual({ status: 404, text: '' });
});

test.each([{ weight: '100' }, { weight: '007' }, { weight: '0' }, { zone: '' }])(
  'the metadata %j is returned as registered',
  async (metadata) => {
    const { eureka } = await startEurekaMember();
    await eureka.register({ metadata });
    expect((await eureka.getInstance()).metadata).toEqual(metadata);
  },
);

test('metadata in a CDATA section is returned as registered', async () => {
  const { eureka } = await startEurekaMember();
  const metadata = '<metadata><a><![CDATA[<b>]]></a></metadata>';
  const xml = `<instance><hostName>a</hostName><port>80</port>${metadata}</instance>`;
  await eureka.send('POST /apps/WEB', xml);
  expect((await eureka.getInstance()).metadata).toEqual({ a: '<b>' });
});

test('fields that the catalog does not use are returned as registered', async () => {
  const { eureka } = await startEurekaMember();
  const fields = {
    appGroupName: 'SHOP',
    asgName: 'web-v1',
    countryId: 2,
    secureHealthCheckUrl: 'https://h/health',
    dataCenterInfo: {
      '@class': 'com.netflix.appinfo.AmazonInfo',
      name: 'Amazon',
      metadata: { 'instance-id': 'a' },
    },
  };
  await eureka.register({ ...fields, instanceId: undefined });
  expect(await eureka.getInstance()).toMatchObject(fields);
});

/** An object that cannot be converted to a string or a number. */
const OBJECT = { toString: 1, valueOf: 1 };
const INVALID_FIELDS: readonly (readonly [string, object])[] = [
  ['app', { app: 'OTHER' }],
  ['vipAddress', { vipAddress: OBJECT }],
  ['port', { port: { $: OBJECT } }],
  ['port', { port: [80] }],
  ['port', { port: 80.5 }],
  ['port.@enabled', { port: { $: 80, '@enabled': OBJECT } }],
  ['port.@enabled', { port: { $: 80, '@enabled': 'yes' } }],
  ['securePort', { securePort: { $: 65_536, '@enabled': false } }],
  ['metadata', { metadata: 'a=b' }],
  ['metadata', { metadata: ['a'] }],
  ['metadata.a', { metadata: { a: OBJECT } }],
  ['metadata.@type', { metadata: { '@type': 'x' } }],
  ['leaseInfo', { leaseInfo: 30 }],
  ['leaseInfo.durationInSecs', { leaseInfo: { durationInSecs: 'long' } }],
  ['leaseInfo.durationInSecs', { leaseInfo: { durationInSecs: 1 } }],
  ['leaseInfo.durationInSecs', { leaseInfo: { durationInSecs: 2 ** 31 } }],
  ['leaseInfo.renewalIntervalInSecs', { leaseInfo: { renewalIntervalInSecs: OBJECT } }],
  ['lastDirtyTimestamp', { lastDirtyTimestamp: 'now' }],
  ['countryId', { countryId: -1 }],
  ['overriddenStatus', { overriddenStatus: 'GONE' }],
  ['dataCenterInfo.name', { dataCenterInfo: { name: 'Moon' } }],
];

test('a registration with an invalid field gets a 400 that names the field', async () => {
  const { eureka } = await startEurekaMember();
  for (const [name, fields] of INVALID_FIELDS)
    expect
      .soft(await eureka.post(fields), JSON.stringify(fields))
      .toEqual({ status: 400, text: expect.stringContaining(`"${name}"`) });
  expect(await eureka.getStatusCode('GET /apps/WEB')).toBe(404);
});

test.each([
  ['PUT /apps/WEB/a?lastDirtyTimestamp=now', 'lastDirtyTimestamp'],
  ['PUT /apps/WEB/a/status', 'value'],
  ['DELETE /apps/WEB/a/status?value=GONE', 'value'],
])('%s gets a 400 that names the parameter', async (request, name) => {
  const { eureka } = await startEurekaMember();
  await eureka.register();
  const text = expect.stringContaining(`"${name}"`);
  expect(await eureka.send(request)).toEqual({ status: 400, text });
});
