/** Whatever has copied an instance, the readers of each protocol get what they get for its original. */
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { ClusterSource } from '../../../../src/cli/commands/mirror/cluster-source.js';
import { ConsulSource } from '../../../../src/cli/commands/mirror/consul-source.js';
import { Mirror } from '../../../../src/cli/commands/mirror/reconciler.js';
import type { MirrorSource } from '../../../../src/cli/commands/mirror/source-interface.js';
import { ZooKeeperSource } from '../../../../src/cli/commands/mirror/zookeeper-source.js';
import { parseZooKeeperUrl } from '../../../../src/cli/import/zookeeper/url.js';
import { pickRegistrationFields } from '../../../../src/common/model/instance.js';
import { OK } from '../../../../src/protocols/zookeeper/jute/error-codes.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { EurekaApi } from '../../../support/protocols/eureka.js';
import {
  create,
  get,
  set,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/wire-client.js';
import { createLookups } from '../../../support/regions/lookups.js';
import { poll, TestRegion } from '../../../support/regions/region.js';

const EPHEMERAL = 1;
const URI_SPEC = { parts: [{ value: 'scheme', variable: true }] };
/** A Java long that a JavaScript number cannot hold. */
const LONG = '9007199254740993';

const toSpringPayload = (status: string) => ({
  '@class': 'org.springframework.cloud.zookeeper.discovery.ZookeeperInstance',
  metadata: { instance_status: status, zone: 'a', weight: '20', version: '2' },
});

const CURATOR_RECORDS = {
  spring: { port: 1, sslPort: 8443, payload: toSpringPayload('UP') },
  dubbo: {
    port: 2,
    uriSpec: null,
    payload: {
      '@class': 'org.apache.dubbo.registry.zookeeper.ZookeeperInstance',
      metadata: { 'dubbo.endpoints': '[{"port":2,"protocol":"tri"}]' },
    },
  },
  tls: { port: null, sslPort: 3, serviceType: 'STATIC', payload: { shard: LONG } },
  plain: { port: 4 },
};

function toRecord(id: string, fields: object): string {
  const defaults = { name: 'web', id, address: '10.0.0.1', sslPort: null, payload: null };
  const record = { ...defaults, serviceType: 'DYNAMIC', uriSpec: URI_SPEC, ...fields };
  return JSON.stringify(record).replace(`"${LONG}"`, LONG);
}

async function openZooKeeper({ listeners }: TestRegion): Promise<ZooKeeperWireClient> {
  const client = await ZooKeeperWireClient.begin(listeners.zookeeper, { timeoutMs: 40_000 });
  onTestFinished(() => client.close());
  return client;
}

/** Registers instances of `web` through every protocol. Returns the session of the Curator records. */
async function registerOriginals(region: TestRegion): Promise<ZooKeeperWireClient> {
  const fields = { protocol: 'https', basePath: '/v1', zone: 'b', weight: 7, host: 'h1' };
  await region.add('web', 'sdk', { ...fields, port: 5, ports: { admin: 9 }, tags: { a: 'b' } });
  const zookeeper = await openZooKeeper(region);
  for (const [id, record] of Object.entries(CURATOR_RECORDS)) {
    const request = create(`/services/web/${id}`, toRecord(id, record), EPHEMERAL);
    expect((await zookeeper.do(...request)).code).toBe(OK);
  }
  const { consul } = createLookups(region.listeners);
  const service = {
    Tags: ['urlprefix-/a', 'v=1'],
    Meta: { secure: 'true' },
    Weights: { Passing: 3, Warning: 2 },
    TaggedAddresses: { grpc: { Address: 'grpc://10.0.0.2:6', Port: 6 } },
    EnableTagOverride: true,
  };
  await consul('agent/service/register', { ...service, ID: 'local', Name: 'web', Port: 6 });
  await consul('catalog/register', {
    ID: '11111111-2222-3333-4444-555555555555',
    Node: 'external',
    Address: '10.0.0.3',
    NodeMeta: { rack: 'r1' },
    TaggedAddresses: { wan: '192.0.2.3' },
    Service: { ...service, ID: 'db', Service: 'web', Address: 'db.example', Port: 7 },
  });
  await new EurekaApi(region.listeners.eureka).register({
    port: 8,
    securePort: { $: 8443, '@enabled': 'true' },
    vipAddress: 'shop',
    healthCheckUrl: 'http://h:8/health',
    metadata: { weight: '5', 'management.port': '9' },
  });
  return zookeeper;
}

/** The fields in which a copy may differ: its identity, times and revisions, and the mirror's tag. */
const OWN_FIELDS =
  /^(instanceId|registrationTimeUTC|.*Timestamp|(Create|Modify)Index|Datacenter|mirrored-from)$/;

function omitOwnFields(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value), (name, field) => {
    if (Array.isArray(field)) return field.filter((tag) => tag !== 'mirrored-from=old');
    return OWN_FIELDS.test(name) ? undefined : field;
  });
}

/** Returns what the readers of each protocol get for the instances of `web` from west, by port. */
async function readAll(region: TestRegion, zookeeper: ZooKeeperWireClient, dc: string) {
  const { instances } = await region.client.instances('web');
  const { consul } = createLookups(region.listeners);
  const entries = (await consul(`health/service/web?dc=${dc}&wait=120000ms`)).body;
  const eureka = await new EurekaApi(region.listeners.eureka).list('/apps');
  const views: Record<number, Record<string, unknown>> = {};
  for (const instance of instances) {
    const { id, port } = instance;
    const { body } = await zookeeper.do(...get(`/services/web/${id}`));
    const text = Buffer.from(body.bytes()).toString().replace(LONG, `"${LONG}"`);
    const {
      name,
      address,
      port: plainPort,
      sslPort,
      payload,
      serviceType,
      uriSpec,
    } = JSON.parse(text);
    const entry = entries.find(
      ({ Service }: { Service: { Port: number } }) => Service.Port === port,
    );
    views[port] = {
      sdk: pickRegistrationFields(instance),
      zookeeper: { name, address, port: plainPort, sslPort, payload, serviceType, uriSpec },
      consul: entry && {
        Node: entry.Node,
        Service: { ...entry.Service, ID: entry.Service.ID.replace(/^old-/, '') },
        hasAgent: entry.Checks[0].CheckID === 'serfHealth',
      },
      eureka: eureka.instances.find(({ instanceId }) => instanceId === id),
    };
  }
  return omitOwnFields(views) as typeof views;
}

function mirror(region: TestRegion, source: MirrorSource): void {
  const controller = new AbortController();
  const running = new Mirror(region.client, source, 'old').run(controller.signal);
  onTestFinished(() => {
    controller.abort();
    return running;
  });
}

const ALL_PROTOCOLS = ['sdk', 'zookeeper', 'consul', 'eureka'];

/** Each starts to copy `web` from west to east. A mirror keeps what its source's protocol shows. */
const COPIERS = [
  {
    name: 'a region link',
    dc: 'west',
    protocols: ALL_PROTOCOLS,
    async start(east: TestRegion, west: TestRegion) {
      await east.link(west);
      await east.set('web', { regions: 'east,west' });
    },
  },
  {
    name: 'a mirror of Rollcall',
    protocols: ALL_PROTOCOLS,
    start: (east: TestRegion, west: TestRegion) =>
      mirror(east, new ClusterSource([west.listeners.grpc])),
  },
  {
    name: 'a mirror of ZooKeeper',
    protocols: ['sdk', 'zookeeper'],
    start: (east: TestRegion, { listeners }: TestRegion) =>
      mirror(east, new ZooKeeperSource(parseZooKeeperUrl(`zk://${listeners.zookeeper}/services`))),
  },
  {
    name: 'a mirror of Consul',
    protocols: ['consul'],
    start: (east: TestRegion, west: TestRegion) =>
      mirror(east, new ConsulSource(west.listeners.consul, {})),
  },
];

beforeEach(() => {
  for (const stream of [process.stdout, process.stderr]) {
    const spy = vi.spyOn(stream, 'write').mockReturnValue(true);
    onTestFinished(() => spy.mockRestore());
  }
});

test.each(COPIERS)('$name keeps the fields of $protocols, and follows them', async (copier) => {
  const [east, west] = await Promise.all([TestRegion.start('east'), TestRegion.start('west')]);
  const [owner, reader] = [await registerOriginals(west), await openZooKeeper(east)];
  const read = async (...args: Parameters<typeof readAll>) =>
    Object.values(await readAll(...args)).map((views) => copier.protocols.map((it) => views[it]));
  await copier.start(east, west);
  const { spring } = CURATOR_RECORDS;
  const changes = [
    {},
    { payload: { ...spring.payload, id: 'only the payload changes' } },
    { payload: toSpringPayload('OUT_OF_SERVICE') },
    { sslPort: null, payload: toSpringPayload('UP') },
  ];
  for (const change of changes) {
    await owner.do(...set('/services/web/spring', toRecord('spring', { ...spring, ...change })));
    const originals = await read(west, owner, 'west');
    expect(originals).toHaveLength(8);
    await poll(() => read(east, reader, copier.dc ?? 'east')).toEqual(originals);
  }
});

test("Spring's OUT_OF_SERVICE applies in every protocol", async () => {
  const region = await TestRegion.start('east');
  const zookeeper = await openZooKeeper(region);
  await region.add('web', 'other', { address: '10.0.0.2' });
  const record = toRecord('a', { port: 1, payload: toSpringPayload('OUT_OF_SERVICE') });
  await zookeeper.do(...create('/services/web/a', record, EPHEMERAL));
  const { consul, dns } = createLookups(region.listeners);
  expect((await readAll(region, zookeeper, 'east'))[1]).toMatchObject({
    sdk: { state: 'DOWN' },
    eureka: { status: 'DOWN' },
  });
  expect((await consul('health/service/web?passing')).body).toMatchObject([
    { Service: { ID: 'other' } },
  ]);
  expect(await dns('web.service.consul')).toBe('10.0.0.2');
});

test('a restore keeps the fields of every protocol', async () => {
  const region = await TestRegion.start('west');
  const originals = await readAll(region, await registerOriginals(region), 'west');
  await region.saveBackup();
  await region.restore();
  expect(await readAll(region, await openZooKeeper(region), 'west')).toMatchObject(originals);
});

test('Curator fields that are not a JSON object are rejected', async () => {
  const region = await TestRegion.start('east');
  await expect(region.add('web', 'a', { curatorFields: '{"payload":' })).rejects.toEqual(
    errorWith('INVALID_ARGUMENT', 'curator_fields'),
  );
});
