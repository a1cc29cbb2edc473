/**
 * Tests that all protocols route callers to the same instances during a traffic split and while an
 * operator drains an instance. Uses one member with all protocol adapters.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { isAssignedToNewVersion, toSplitFields } from '../../../src/catalog/split.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { startZooKeeperServer } from '../../../src/protocols/zookeeper/server.js';
import { connect } from '../../support/client.js';
import { until } from '../../support/drill.js';
import { createDnsClient } from '../../support/protocols/dns/ask.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import {
  addWatch,
  type ConnectRequest,
  create,
  exists,
  get,
  set,
  setWatches,
  ZooKeeperWireClient,
} from '../../support/protocols/zookeeper/talk.js';

let harness: Harness;
let roll: ReturnType<typeof connect>;
const SPLIT = { tag: 'version', value: '8', seed: 'monday' };
const OLD = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
const NEW = '10.0.0.8';
const ALL = [...OLD, NEW];

beforeAll(async () => {
  const doors = [
    startHttpServer,
    startConsulServer,
    startEurekaServer,
    startDnsServer,
    startZooKeeperServer,
  ];
  harness = await Harness.start({ extraListeners: doors });
  roll = connect(harness.address);
  for (const address of ALL)
    await roll.register(
      'web',
      { port: 80, address, tags: { version: address === NEW ? '8' : '7' } },
      { id: address },
    );
});
afterAll(async () => {
  await roll.close();
  await harness.stop();
});

const at = (door: number): string => harness.member.protocolServers[door]!.address;
// biome-ignore lint/suspicious/noExplicitAny: what a program sees that knows no types.
async function json(door: number, path: string): Promise<any> {
  const headers = { accept: 'application/json' };
  return (await fetch(`http://${at(door)}${path}`, { headers })).json();
}

async function split(weight: number | undefined): Promise<void> {
  const fields = weight === undefined ? {} : toSplitFields({ ...SPLIT, weight });
  const { revision } = await roll.admin.setService('web', { fields });
  // Protocol adapters receive the change slightly later than the member's own clients.
  await until(async () => (await json(1, '/api/v1/services/web')).changed >= revision, 'the REST API has the new split');
}

type Shown = Record<string, number>;
const shares = (weights: Shown): number =>
  (weights[NEW] ?? 0) / Object.values(weights).reduce((sum, weight) => sum + weight, 0);

/** Readers for the protocols whose clients honor weights. */
const WEIGHTED: Readonly<Record<string, () => Promise<Shown>>> = {
  http: async () => {
    const { instances } = await json(1, '/api/v1/services/web');
    return Object.fromEntries(
      instances.map((one: { id: string; weight: number }) => [one.id, one.weight]),
    );
  },
  consul: async () => {
    const found: { Service: { Address: string; Weights: { Passing: number } } }[] = await json(
      2,
      '/v1/health/service/web?passing=1',
    );
    return Object.fromEntries(
      found.map(({ Service }) => [Service.Address, Service.Weights.Passing]),
    );
  },
  'SRV of DNS': async () => {
    const { answers } = await createDnsClient(at(4))('_web._tcp.rollcall.internal', 'SRV');
    return Object.fromEntries(
      (answers as { data: { target: string; weight: number } }[]).map(({ data }) => {
        const bytes = Buffer.from(data.target.split('.')[0]!, 'hex');
        return [bytes.join('.'), data.weight];
      }),
    );
  },
};

/** Readers for the protocols whose clients ignore weights. */
const UNWEIGHTED: Readonly<Record<string, () => Promise<string[]>>> = {
  'A of DNS': async () => {
    const { answers } = await createDnsClient(at(4))('web.rollcall.internal', 'A');
    return (answers as { data: string }[]).map(({ data }) => data);
  },
  'all of Eureka': async () => {
    const { applications } = await json(3, '/eureka/apps');
    return applications.application[0].instance.map((one: { ipAddr: string }) => one.ipAddr);
  },
  'one of Eureka': async () => {
    const { application } = await json(3, '/eureka/apps/WEB');
    return application.instance.map((one: { ipAddr: string }) => one.ipAddr);
  },
  ZooKeeper: async () => {
    const talk = await begin();
    const enabled = [];
    for (const id of ALL) if (await isEnabled(talk, id)) enabled.push(id);
    talk.close();
    return enabled;
  },
};

const begin = (greeting?: ConnectRequest): Promise<ZooKeeperWireClient> =>
  ZooKeeperWireClient.begin(at(5), greeting);

async function isEnabled(talk: ZooKeeperWireClient, id: string): Promise<boolean> {
  const { body } = await talk.do(...get(`/services/web/${id}`, true));
  return JSON.parse(Buffer.from(body.bytes()).toString()).enabled;
}

test.each([
  [undefined, ALL, 0.25],
  [0, OLD, 0],
  [10, OLD, 0.1],
  [60, ALL, 0.6],
  [100, [NEW], 1],
])('all protocols route to the same instances at split weight %s', async (weight, called, share) => {
  await split(weight);
  for (const [door, read] of Object.entries(WEIGHTED))
    expect(shares(await read()), door).toBeCloseTo(share, 2);
  for (const [door, read] of Object.entries(UNWEIGHTED))
    await until(async () => (await read()).sort().join() === called.join(), door);
  expect(await json(1, '/api/v1/prometheus?service=web')).toHaveLength(4);
});

test('a query by version tag returns that version even at split weight 0', async () => {
  await split(0);
  const { instances } = await json(1, '/api/v1/services/web?tag=version=8');
  expect(instances).toMatchObject([{ id: NEW, weight: 100 }]);
  const { answers } = await createDnsClient(at(4))('version-8.web.rollcall.internal', 'A');
  expect(answers).toMatchObject([{ data: NEW }]);
  expect(await json(2, '/v1/health/service/web?tag=version=8')).toHaveLength(1);
});

test('REST pick with a user key returns the same version as the SDK does for that key', async () => {
  await split(50);
  for (const key of ['ann', 'bob', 'cid', 'dan', 'eve', 'fay']) {
    const { tags } = await json(1, `/api/v1/services/web/pick?key=${key}`);
    expect(tags.version).toBe(isAssignedToNewVersion({ ...SPLIT, weight: 50 }, key) ? '8' : '7');
  }
});

test('an SSE subscriber sees a version leave at weight 0, and join when the split ends', async () => {
  await split(undefined);
  const response = await fetch(`http://${at(1)}/api/v1/services/web?watch=true`);
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  const heard = async (pattern: RegExp): Promise<string[]> => {
    while (!pattern.test(text)) {
      const { done, value } = await reader.read();
      if (done) throw new Error(`the stream ended before ${pattern}: ${text}`);
      text += value;
    }
    const [found] = pattern.exec(text)!;
    text = text.slice(text.indexOf(found) + found.length);
    return [...found.matchAll(/"id":"([^"]+)"/g)].map(([, id]) => id!);
  };
  const snapshot = /event: snapshot\n.*\n\n/;
  expect(await heard(snapshot)).toEqual(ALL);
  await split(0);
  expect(await heard(/event: changes\n.*"LEAVE".*\n\n/)).toEqual([NEW]);
  await split(undefined);
  expect(await heard(/event: changes\n.*"JOIN".*\n\n/)).toEqual([NEW]);
  await reader.cancel();
});

test('ZooKeeper watches fire when a split disables an instance, also for a client that reconnects later', async () => {
  await split(undefined);
  const path = `/services/web/${NEW}`;
  const [talk, cache, away] = [await begin(), await begin(), await begin()];
  await cache.do(...addWatch('/services/web', true));
  expect(await isEnabled(talk, NEW)).toBe(true);
  const { zxid } = await away.do(...exists(path));
  away.close();
  await split(0);
  expect(await talk.event()).toBe(`dataChanged ${path}`);
  expect([await cache.event(), await cache.event()]).toEqual([
    'dataChanged /services/web',
    `dataChanged ${path}`,
  ]);
  expect(await isEnabled(talk, NEW)).toBe(false);
  const back = await begin({ ...away.connectResponse, lastZxid: zxid });
  back.sendRequests(setWatches(zxid, { data: [path] }));
  expect(await back.event()).toBe(`dataChanged ${path}`);
  for (const each of [talk, cache, back]) each.close();
});

test('a ZooKeeper server reads its own node unaffected by the split, so it can register again with that data', async () => {
  await split(0);
  const [server, caller] = [await begin(), await begin()];
  const said = { address: '10.0.0.9', port: 80, enabled: true, tags: { version: '8' } };
  await server.do(...create('/services/web/own', JSON.stringify(said), 1));
  await until(async () => !(await isEnabled(caller, 'own')), 'callers see the instance as disabled');
  expect(await isEnabled(server, 'own')).toBe(true);
  for (const each of [server, caller]) each.close();
});

test('no protocol routes to an instance that an operator has drained, until it is undrained', async () => {
  await split(undefined);
  await roll.admin.drain('web', NEW);
  const passing = async (): Promise<string[]> => Object.keys(await WEIGHTED.consul!());
  const up = async (): Promise<string[]> => {
    const { application } = await json(3, '/eureka/apps/WEB');
    const all: { ipAddr: string; status: string }[] = application.instance;
    return all.filter(({ status }) => status === 'UP').map(({ ipAddr }) => ipAddr);
  };
  const picked = async (): Promise<string[]> =>
    (await json(1, '/api/v1/services/web?state=UP')).instances.map(({ id }: { id: string }) => id);
  const { 'A of DNS': dns, ZooKeeper } = UNWEIGHTED;
  const doors = { http: picked, consul: passing, eureka: up, dns: dns!, zookeeper: ZooKeeper! };
  const allSay = async (called: readonly string[]): Promise<void> => {
    for (const [door, read] of Object.entries(doors))
      await until(async () => {
        const found = await read();
        return ALL.every((id) => found.includes(id) === called.includes(id));
      }, door);
  };
  await allSay(OLD);
  await roll.admin.undrain('web', NEW);
  await allSay(ALL);
});

test('ZooKeeper watches fire on drain and undrain, also for a client that reconnects later', async () => {
  await split(undefined);
  const path = `/services/web/${NEW}`;
  const [talk, cache] = [await begin(), await begin()];
  await cache.do(...addWatch('/services/web', true));
  const look = async (): Promise<{ enabled: boolean; zxid: number }> => {
    const { body } = await talk.do(...get(path, true));
    const { enabled } = JSON.parse(Buffer.from(body.bytes()).toString());
    body.long();
    return { enabled, zxid: Number(body.long()) };
  };
  const seen = [await look()];
  const turn = async (act: 'drain' | 'undrain'): Promise<void> => {
    const away = await begin();
    const { zxid } = await away.do(...exists(path));
    away.close();
    await roll.admin[act]('web', NEW);
    for (const each of [talk, cache]) expect(await each.event()).toBe(`dataChanged ${path}`);
    const back = await begin({ ...away.connectResponse, lastZxid: zxid });
    back.sendRequests(setWatches(zxid, { data: [path] }));
    expect(await back.event()).toBe(`dataChanged ${path}`);
    back.close();
    seen.push(await look());
  };
  await turn('drain');
  // The server updates its node while drained, so the node's revision is newer than the operator's
  // override.
  const server = await begin();
  await server.do(...set(path, JSON.stringify({ address: NEW, port: 80, enabled: true })));
  for (const each of [talk, cache]) expect(await each.event()).toBe(`dataChanged ${path}`);
  seen.push(await look());
  await turn('undrain');
  expect(seen.map(({ enabled }) => enabled)).toEqual([true, false, false, true]);
  // Caches such as Curator's treat a node with the same zxid as unchanged, so every state needs its
  // own zxid.
  expect(new Set(seen.map(({ zxid }) => zxid)).size).toBe(4);
  for (const each of [talk, cache, server]) each.close();
});
