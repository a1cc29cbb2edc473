/** Regions in REST, gRPC, xDS, Eureka and ZooKeeper. The conformance matrix covers plain lookups. */
import { Client, credentials, status } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { SubscribeResponse } from '../../../../src/common/gen/index.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { callOn, MessageQueue } from '../../../support/protocols/grpc/harness.js';
import { EventStream } from '../../../support/protocols/http/harness.js';
import { AdsClient } from '../../../support/protocols/xds/ads-client.js';
import { children, ZooKeeperWireClient } from '../../../support/protocols/zookeeper/wire-client.js';
import { createLookups, openLookups, SERVERS } from '../../../support/regions/lookups.js';
import { poll, startPair } from '../../../support/regions/region.js';

const [EVACUATED, RESTORED] = [{ regions: 'west,east' }, { regions: 'east,west' }];
const LOCAL = { id: 'e1', region: '', weight: 100 };
const COPY = { id: '@west:w1', region: 'west', weight: 100 };

async function watch(address: string | undefined, region: string): Promise<EventStream> {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const url = `http://${address}/api/v1/services/web?watch=true&region=${region}`;
  return new EventStream(await fetch(url, { signal: abort.signal }), abort);
}

describe.each(SERVERS)('on %s', (server) => {
  test('REST reads the named region with its age, and Prometheus only the local one', async () => {
    const { east, west, wan } = await startPair();
    await east.set('web', EVACUATED);
    const { rest } = await openLookups(east, server);
    const lists = { '': [COPY], west: [COPY], east: [LOCAL], local: [LOCAL], '*': [LOCAL, COPY] };
    for (const [region, instances] of Object.entries(lists))
      expect((await rest(`services/web?region=${region}`)).body, region).toMatchObject({
        instances,
      });
    expect((await rest('services/web/pick?region=east')).body).toMatchObject(LOCAL);
    for (const path of ['web?region=south', 'db?region=west', 'web?region=south&watch=true'])
      expect((await rest(`services/${path}`)).status, path).toBe(400);
    for (const path of ['prometheus', 'prometheus?service=web'])
      expect
        .soft((await rest(path)).body)
        .toMatchObject([{ labels: { __meta_rollcall_id: 'e1' } }]);
    wan.cut();
    await east.advanceUntilStale(west);
    for (const path of ['web', 'web/pick'])
      await poll(async () =>
        Number((await rest(`services/${path}?region=west`)).headers.age),
      ).toBeGreaterThanOrEqual(10);
    expect((await rest('services/web?region=east')).headers.age).toBeUndefined();
  });

  test('an event stream stays in its region, and ends when the link is removed', async () => {
    const { east, west } = await startPair();
    const { at } = await openLookups(east, server);
    const [remote, local] = [await watch(at.http, 'west'), await watch(at.http, 'east')];
    expect((await remote.next('snapshot'))!.data.instances).toMatchObject([COPY]);
    expect((await local.next('snapshot'))!.data.instances).toMatchObject([LOCAL]);
    await west.add('web', 'w2');
    expect((await remote.next('changes'))!.data.changes).toMatchObject([
      { type: 'JOIN', instance: { id: '@west:w2' } },
    ]);
    await east.remove('web', 'e1');
    expect((await local.next('changes'))!.data.changes).toMatchObject([
      { type: 'LEAVE', instance: { id: 'e1' } },
    ]);
    await east.set('web', { regions: 'east' });
    await east.client.admin.removeRegion('west');
    for (let event = await remote.next(); event; event = await remote.next())
      expect(JSON.stringify(event)).not.toContain('LEAVE');
  });

  test('xDS sends only the selected region, and nothing when another changes', async () => {
    const { east, west } = await startPair();
    const ads = new AdsClient((await openLookups(east, server)).at.xds!).request('assignment', [
      'web',
    ]);
    expect((await ads.nextAssignment()).ids).toEqual(['e1']);
    await west.add('web', 'w2');
    await west.remove('web', 'w1');
    await poll(() => east.list('west')).toEqual(['@west:w2']);
    await east.remove('web', 'e1');
    expect((await ads.nextAssignment()).ids).toEqual(['@west:w2']);
    await east.set('web', EVACUATED);
    await east.add('web', 'e2');
    await east.set('web', RESTORED);
    expect((await ads.nextAssignment()).ids).toEqual(['e2']);
  });
});

test('REST lists and adds links', async () => {
  const { east, wan } = await startPair();
  const { rest } = createLookups(east.listeners);
  await rest('regions/west', { endpoints: [wan.address], services: ['db', 'web'] });
  expect((await rest('regions')).body).toMatchObject({
    local: 'east',
    links: [{ region: 'west', imports: [{ service: 'db' }, { service: 'web', copies: 1 }] }],
  });
});

test('a gRPC subscriber that resumes across a failover or a failback gets only the selected region', async () => {
  const { east } = await startPair(['e1', 'e2'], ['w1', 'w2']);
  await east.set('web', { regionMinimum: '2' });
  const client = new Client(east.listeners.grpc, credentials.createInsecure());
  onTestFinished(() => client.close());
  const { path, requestSerialize, responseDeserialize } = services.Catalog.Subscribe;
  const readFirst = async (fields: object) => {
    const call = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, {
      service: 'web',
      ...fields,
    });
    const { snapshot } = await new MessageQueue<SubscribeResponse>(call as never).next();
    call.cancel();
    return snapshot?.instances;
  };
  const { service } = east.member;
  let afterRevision = service.revision;
  await east.remove('web', 'e2');
  expect(await readFirst({ afterRevision })).toMatchObject([COPY, { id: '@west:w2' }]);
  const filter = { region: 'east' };
  expect(await readFirst({ filter })).toMatchObject([LOCAL]);
  expect(
    await callOn(client, services.Catalog.Instances, { service: 'web', filter }),
  ).toMatchObject({ instances: [LOCAL] });
  afterRevision = service.revision;
  await east.add('web', 'e2');
  expect(await readFirst({ afterRevision })).toMatchObject([LOCAL, { id: 'e2' }]);
  const request = { service: 'web', filter: { region: 'south' } };
  const rejected = client.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    request,
  );
  await expect(rejected.toArray()).rejects.toMatchObject({ code: status.INVALID_ARGUMENT });
});

test('a Eureka delta replaces one region with the other, even if their instances have the same ID', async () => {
  const { east, west } = await startPair([], []);
  const headers = { accept: 'application/json', 'content-type': 'application/json' };
  for (const [i, { listeners, name }] of [east, west].entries()) {
    const instance = {
      instanceId: 'a',
      hostName: `${name}.localhost`,
      ipAddr: '127.0.0.1',
      status: 'UP',
      port: { $: 80 + i, '@enabled': 'true' },
    };
    await fetch(`http://${listeners.eureka}/eureka/apps/WEB`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ instance }),
    });
  }
  await poll(() => east.list('west')).toEqual(['@west:a']);
  const send = (path: string, method = 'GET') =>
    fetch(`http://${east.listeners.eureka}/eureka/apps/${path}`, { method, headers });
  const expectDelta = async (added: object, ...deleted: object[]) => {
    const instance = [
      { ...added, actionType: 'ADDED' },
      ...deleted.map((fields) => ({ ...fields, actionType: 'DELETED' })),
    ];
    expect(await (await send('delta')).json()).toMatchObject({
      applications: { apps__hashcode: 'UP_1_', application: [{ instance }] },
    });
  };
  const local = { instanceId: 'a', hostName: 'east.localhost' };
  const copy = { instanceId: '@west:a', hostName: 'west.localhost' };
  await expectDelta(local);
  await east.set('web', EVACUATED);
  await expectDelta(copy, local);
  expect((await send('WEB/a', 'PUT')).status).toBe(200);
  for (const method of ['PUT', 'DELETE'])
    expect((await send('WEB/@west:a', method)).ok).toBe(false);
  await east.set('web', RESTORED);
  await expectDelta(local, copy);
});

test('ZooKeeper clients list only the selected region', async () => {
  const { east } = await startPair();
  const zookeeper = await ZooKeeperWireClient.begin(east.listeners.zookeeper, {
    timeoutMs: 40_000,
  });
  onTestFinished(() => zookeeper.close());
  for (const fields of [RESTORED, EVACUATED, RESTORED]) {
    await east.set('web', fields);
    const { body } = await zookeeper.do(...children('/services/web'));
    const names = Array.from({ length: body.int() }, () => body.text());
    expect(names).toEqual([(fields === RESTORED ? LOCAL : COPY).id]);
  }
});
