/**
 * Tests that all protocols route callers to the same instances during a traffic split and while an
 * operator drains an instance. Uses one member with all protocol adapters.
 */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { isAssignedToNewVersion } from '../../../src/common/catalog/traffic-split.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { startZooKeeperServer } from '../../../src/protocols/zookeeper/server.js';
import { writeRelease } from '../../support/builders/release.js';
import { connect } from '../../support/client/connect.js';
import { until } from '../../support/fault-injection/drill.js';
import { createDnsClient } from '../../support/protocols/dns/query.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import {
  addWatch,
  type ConnectRequest,
  children,
  create,
  exists,
  set,
  setWatches,
  ZooKeeperWireClient,
} from '../../support/protocols/zookeeper/wire-client.js';

let harness: Harness;
let client: ReturnType<typeof connect>;
const SPLIT = { tag: 'version', value: '8', oldValues: ['7'], seed: 'monday' };
const OLD_ADDRESSES = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
const NEW_ADDRESS = '10.0.0.8';
const ALL_ADDRESSES = [...OLD_ADDRESSES, NEW_ADDRESS];

beforeAll(async () => {
  const adapters = [
    startHttpServer,
    startConsulServer,
    startEurekaServer,
    startDnsServer,
    startZooKeeperServer,
  ];
  harness = await Harness.start({ extraListeners: adapters });
  client = connect(harness.address);
  for (const address of ALL_ADDRESSES)
    await client.register(
      'web',
      { port: 80, address, tags: { version: address === NEW_ADDRESS ? '8' : '7' } },
      { id: address },
    );
});
afterAll(async () => {
  await client.close();
  await harness.stop();
});

const listenerAddress = (listenerIndex: number): string =>
  harness.member.protocolServers[listenerIndex]!.address;
// biome-ignore lint/suspicious/noExplicitAny: untyped JSON, as a real client sees it.
async function getJson(listenerIndex: number, path: string): Promise<any> {
  const headers = { accept: 'application/json' };
  return (await fetch(`http://${listenerAddress(listenerIndex)}${path}`, { headers })).json();
}

async function setSplitWeight(weight: number | undefined): Promise<void> {
  const release = weight === undefined ? {} : { split: { ...SPLIT, weight } };
  const { revision } = await writeRelease(client, 'web', release);
  // Protocol adapters receive the change slightly later than the member's own clients.
  await until(
    async () => (await getJson(1, '/api/v1/services/web')).changed >= revision,
    'the REST API has the new split',
  );
}

type WeightsByAddress = Record<string, number>;
const newVersionShare = (weights: WeightsByAddress): number =>
  (weights[NEW_ADDRESS] ?? 0) / Object.values(weights).reduce((sum, weight) => sum + weight, 0);

async function readConsulWeights(query: string): Promise<WeightsByAddress> {
  const entries: { Service: { Address: string; Weights: { Passing: number } } }[] = await getJson(
    2,
    `/v1/health/service/web${query}`,
  );
  return Object.fromEntries(
    entries.map(({ Service }) => [Service.Address, Service.Weights.Passing]),
  );
}

/** Readers for the protocols whose clients honor weights. */
const WEIGHTED_READERS: Readonly<Record<string, () => Promise<WeightsByAddress>>> = {
  http: async () => {
    const { instances } = await getJson(1, '/api/v1/services/web');
    return Object.fromEntries(
      instances.map((instance: { id: string; weight: number }) => [instance.id, instance.weight]),
    );
  },
  'Consul, for Prometheus': () => readConsulWeights('?stale=&wait=120000ms'),
  'SRV of DNS': async () => {
    const { answers } = await createDnsClient(listenerAddress(4))(
      '_web._tcp.rollcall.internal',
      'SRV',
    );
    return Object.fromEntries(
      (answers as { data: { target: string; weight: number } }[]).map(({ data }) => {
        const bytes = Buffer.from(data.target.split('.')[0]!, 'hex');
        return [bytes.join('.'), data.weight];
      }),
    );
  },
};

/** Readers for the protocols whose clients ignore weights. */
const UNWEIGHTED_READERS: Readonly<Record<string, () => Promise<string[]>>> = {
  'A of DNS': async () => {
    const { answers } = await createDnsClient(listenerAddress(4))('web.rollcall.internal', 'A');
    return (answers as { data: string }[]).map(({ data }) => data);
  },
  "Consul's health": async () => Object.keys(await readConsulWeights('')),
  "Consul's catalog": async () =>
    (await getJson(2, '/v1/catalog/service/web')).map(
      (entry: { ServiceAddress: string }) => entry.ServiceAddress,
    ),
  'all of Eureka': async () => {
    const { applications } = await getJson(3, '/eureka/apps');
    return applications.application[0].instance.map(
      (instance: { ipAddr: string }) => instance.ipAddr,
    );
  },
  'one of Eureka': async () => {
    const { application } = await getJson(3, '/eureka/apps/WEB');
    return application.instance.map((instance: { ipAddr: string }) => instance.ipAddr);
  },
  ZooKeeper: async () => {
    const zkClient = await connectZooKeeper();
    const { body } = await zkClient.do(...children('/services/web'));
    zkClient.close();
    const names = Array.from({ length: body.int() }, () => body.text());
    return ALL_ADDRESSES.filter((id) => names.includes(id));
  },
};

const connectZooKeeper = (greeting?: ConnectRequest): Promise<ZooKeeperWireClient> =>
  ZooKeeperWireClient.begin(listenerAddress(5), greeting);

/** Returns whether a client that watches the instance finds it. */
async function isVisible(zkClient: ZooKeeperWireClient, id: string): Promise<boolean> {
  return (await zkClient.do(...exists(`/services/web/${id}`, true))).code === 0;
}

test.each([
  [undefined, ALL_ADDRESSES, 0.25],
  [0, OLD_ADDRESSES, 0],
  [10, OLD_ADDRESSES, 0.1],
  [60, ALL_ADDRESSES, 0.6],
  [100, [NEW_ADDRESS], 1],
])(
  'all protocols route to the same instances at split weight %s',
  async (weight, expectedAddresses, expectedShare) => {
    await setSplitWeight(weight);
    for (const [protocol, read] of Object.entries(WEIGHTED_READERS))
      expect(newVersionShare(await read()), protocol).toBeCloseTo(expectedShare, 2);
    for (const [protocol, read] of Object.entries(UNWEIGHTED_READERS))
      await until(async () => (await read()).sort().join() === expectedAddresses.join(), protocol);
    expect(await getJson(1, '/api/v1/prometheus?service=web')).toHaveLength(4);
  },
);

test('a query by version tag returns that version even at split weight 0', async () => {
  await setSplitWeight(0);
  const { instances } = await getJson(1, '/api/v1/services/web?tag=version=8');
  expect(instances).toMatchObject([{ id: NEW_ADDRESS, weight: 100 }]);
  const { answers } = await createDnsClient(listenerAddress(4))(
    'version-8.web.rollcall.internal',
    'A',
  );
  expect(answers).toMatchObject([{ data: NEW_ADDRESS }]);
  expect(await getJson(2, '/v1/health/service/web?tag=version=8')).toHaveLength(1);
});

test('REST pick with a user key returns the same version as the SDK does for that key', async () => {
  await setSplitWeight(50);
  for (const key of ['ann', 'bob', 'cid', 'dan', 'eve', 'fay']) {
    const { tags } = await getJson(1, `/api/v1/services/web/pick?key=${key}`);
    expect(tags.version).toBe(isAssignedToNewVersion({ ...SPLIT, weight: 50 }, key) ? '8' : '7');
  }
});

test('an SSE subscriber sees a version leave at weight 0, and join when the split ends', async () => {
  await setSplitWeight(undefined);
  const response = await fetch(`http://${listenerAddress(1)}/api/v1/services/web?watch=true`);
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  const readUntil = async (pattern: RegExp): Promise<string[]> => {
    while (!pattern.test(text)) {
      const { done, value } = await reader.read();
      if (done) throw new Error(`the stream ended before ${pattern}: ${text}`);
      text += value;
    }
    const [match] = pattern.exec(text)!;
    text = text.slice(text.indexOf(match) + match.length);
    return [...match.matchAll(/"id":"([^"]+)"/g)].map(([, id]) => id!);
  };
  const snapshot = /event: snapshot\n.*\n\n/;
  expect(await readUntil(snapshot)).toEqual(ALL_ADDRESSES);
  await setSplitWeight(0);
  expect(await readUntil(/event: changes\n.*"LEAVE".*\n\n/)).toEqual([NEW_ADDRESS]);
  await setSplitWeight(undefined);
  expect(await readUntil(/event: changes\n.*"JOIN".*\n\n/)).toEqual([NEW_ADDRESS]);
  await reader.cancel();
});

test('ZooKeeper watches fire when a split omits an instance, also for a client that reconnects later', async () => {
  await setSplitWeight(undefined);
  const path = `/services/web/${NEW_ADDRESS}`;
  const [zkClient, cache, disconnectedClient] = [
    await connectZooKeeper(),
    await connectZooKeeper(),
    await connectZooKeeper(),
  ];
  await cache.do(...addWatch('/services/web', true));
  expect(await isVisible(zkClient, NEW_ADDRESS)).toBe(true);
  const { zxid } = await disconnectedClient.do(...exists(path));
  disconnectedClient.close();
  await setSplitWeight(0);
  expect(await zkClient.event()).toBe(`deleted ${path}`);
  expect([await cache.event(), await cache.event()]).toEqual([
    `deleted ${path}`,
    'dataChanged /services/web',
  ]);
  expect(await isVisible(zkClient, NEW_ADDRESS)).toBe(false);
  const reconnectedClient = await connectZooKeeper({
    ...disconnectedClient.connectResponse,
    lastZxid: zxid,
  });
  reconnectedClient.sendRequests(setWatches(zxid, { data: [path] }));
  expect(await reconnectedClient.event()).toBe(`deleted ${path}`);
  for (const connection of [zkClient, cache, reconnectedClient]) connection.close();
});

test('an instance registered through ZooKeeper finds its own node even when a traffic split hides it from callers', async () => {
  await setSplitWeight(0);
  const [server, caller] = [await connectZooKeeper(), await connectZooKeeper()];
  const instanceData = { address: '10.0.0.9', port: 80, enabled: true, tags: { version: '8' } };
  await server.do(...create('/services/web/own', JSON.stringify(instanceData), 1));
  await until(async () => !(await isVisible(caller, 'own')), 'callers do not find the instance');
  expect(await isVisible(server, 'own')).toBe(true);
  for (const connection of [server, caller]) connection.close();
});

test('no protocol routes to an instance that an operator has drained, until it is undrained', async () => {
  await setSplitWeight(undefined);
  await client.admin.drain('web', NEW_ADDRESS, { force: true });
  const eurekaUp = async (): Promise<string[]> => {
    const { applications } = await getJson(3, '/eureka/apps');
    const all: { ipAddr: string; status: string }[] = applications.application[0].instance;
    return all.filter(({ status }) => status === 'UP').map(({ ipAddr }) => ipAddr);
  };
  const restUp = async (): Promise<string[]> =>
    (await getJson(1, '/api/v1/services/web?state=UP')).instances.map(
      ({ id }: { id: string }) => id,
    );
  const readers = { ...UNWEIGHTED_READERS, http: restUp, 'all of Eureka': eurekaUp };
  const waitUntilAllServe = async (expectedAddresses: readonly string[]): Promise<void> => {
    for (const [protocol, read] of Object.entries(readers))
      await until(async () => {
        const addresses = await read();
        return ALL_ADDRESSES.every(
          (id) => addresses.includes(id) === expectedAddresses.includes(id),
        );
      }, protocol);
  };
  await waitUntilAllServe(OLD_ADDRESSES);
  await client.admin.undrain('web', NEW_ADDRESS);
  await waitUntilAllServe(ALL_ADDRESSES);
});

test('ZooKeeper watches fire on drain and undrain, also for a client that reconnects later', async () => {
  await setSplitWeight(undefined);
  const path = `/services/web/${NEW_ADDRESS}`;
  const [zkClient, cache] = [await connectZooKeeper(), await connectZooKeeper()];
  await cache.do(...addWatch('/services/web', true));
  const observations = [await isVisible(zkClient, NEW_ADDRESS)];
  const applyAndExpectEvents = async (action: 'drain' | 'undrain'): Promise<void> => {
    const disconnectedClient = await connectZooKeeper();
    const { zxid } = await disconnectedClient.do(...exists(path));
    disconnectedClient.close();
    await client.admin[action]('web', NEW_ADDRESS, action === 'drain' ? { force: true } : {});
    const event = `${action === 'drain' ? 'deleted' : 'created'} ${path}`;
    for (const connection of [zkClient, cache]) expect(await connection.event()).toBe(event);
    const reconnectedClient = await connectZooKeeper({
      ...disconnectedClient.connectResponse,
      lastZxid: zxid,
    });
    const kind = action === 'drain' ? 'data' : 'exist';
    reconnectedClient.sendRequests(setWatches(zxid, { [kind]: [path] }));
    expect(await reconnectedClient.event()).toBe(event);
    reconnectedClient.close();
    observations.push(await isVisible(zkClient, NEW_ADDRESS));
  };
  await applyAndExpectEvents('drain');
  // An update of the drained instance fires no watch.
  const server = await connectZooKeeper();
  await server.do(...set(path, JSON.stringify({ address: NEW_ADDRESS, port: 80, enabled: true })));
  observations.push(await isVisible(zkClient, NEW_ADDRESS));
  await applyAndExpectEvents('undrain');
  expect(observations).toEqual([true, false, false, true]);
  for (const connection of [zkClient, cache, server]) connection.close();
});
