/** Registrations that live by being repeated: through any member, and without a write while nothing differs. */
import { Client, credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { services } from '../../../src/rpc/definitions.js';
import type { Method, Outgoing } from '../../../src/rpc/shapes.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';
import { callOn } from '../../support/doors/grpc/harness.js';
import { until } from '../../support/drill.js';

const { Catalog, Cluster } = services;
const TTL_MS = 2_000;
const WEB = { service: 'web', id: 'a', address: '10.0.0.1', port: 80, ttlMs: TTL_MS };
/** Members keep servers that fall silent together with others: only those that a test is about may end. */
const LASTING = { ...WEB, ttlMs: 600_000 };
const DRAINING = 3;

let cluster: TestCluster;
let callers: readonly Client[];
beforeAll(async () => {
  cluster = await startTestCluster();
  callers = cluster.endpoints.map((at) => new Client(at, credentials.createInsecure()));
});
afterAll(async () => {
  for (const caller of callers) caller.close();
  await cluster.close();
});

/** Through the members in turn. */
let turn = 0;
function call<Req, Res>(method: Method<Req, Res>, message: Outgoing<Req>): Promise<Res> {
  return callOn(callers[turn++ % callers.length]!, method, message);
}

const instancesOf = async (service: string) =>
  (await call(Catalog.Instances, { service })).instances;

async function departureOf(service: string) {
  const look = async () => (await call(Catalog.Departures, { service })).departures.at(-1);
  return until(look, `it left ${service}`);
}

describe('a registration that is said again', () => {
  test('stays for longer than its ttl through whichever member, and leaves when nobody says it any more', async () => {
    const said = { ...WEB, service: 'lasting' };
    const { instance, againMs } = await call(Catalog.Keep, said);
    expect(againMs).toBe(Math.floor(TTL_MS / 3));
    for (let i = 0; i < 2 * callers.length; i++) {
      await new Promise((resolve) => setTimeout(resolve, againMs));
      const again = await call(Catalog.Keep, said);
      expect(again.instance).toEqual(instance);
    }
    expect((await call(Catalog.Departures, { service: 'lasting' })).departures).toEqual([]);
    expect(await departureOf('lasting')).toMatchObject({ reason: 'expired' });
  });

  test('writes nothing while nothing differs', async () => {
    const said = { ...LASTING, service: 'quiet' };
    const { instance } = await call(Catalog.Keep, said);
    // Every member has heard of it.
    for (const _ of callers) await call(Catalog.Keep, said);
    const leader = await cluster.leader();
    const at = cluster.members.findIndex(({ name }) => name === leader);
    const log = async () => (await callOn(callers[at]!, Cluster.Status, {})).appliedIndex;
    const entriesOf = async (act: () => Promise<unknown>) => {
      const before = await log();
      await act();
      return (await log()) - before;
    };
    const again = await entriesOf(async () => {
      for (let i = 0; i < 30; i++)
        expect((await call(Catalog.Keep, said)).instance).toEqual(instance);
    });
    // The leader's own marks may fall into it.
    expect(again).toBeLessThanOrEqual(2);
  });

  test('through every member at once is one registration', async () => {
    const said = { ...LASTING, service: 'crowded' };
    const all = Array.from({ length: 30 }, () => call(Catalog.Keep, said));
    const places = new Set((await Promise.all(all)).map(({ instance }) => instance!.sequence));
    expect(places.size).toBe(1);
    expect(await instancesOf('crowded')).toHaveLength(1);
    expect((await call(Catalog.Departures, { service: 'crowded' })).departures).toEqual([]);
  });

  test('says what has changed', async () => {
    const said = { ...LASTING, service: 'changing' };
    await call(Catalog.Keep, said);
    await call(Catalog.Keep, { ...said, state: DRAINING, tags: { version: '2' } });
    const changed = { state: DRAINING, tags: { version: '2' }, sequence: expect.any(Number) };
    expect(await instancesOf('changing')).toMatchObject([changed]);
    expect((await call(Catalog.Departures, { service: 'changing' })).departures).toEqual([]);
  });

  test('gets the ttl that it asks for now', async () => {
    const said = { ...LASTING, service: 'patient' };
    await call(Catalog.Keep, said);
    await call(Catalog.Keep, { ...said, ttlMs: TTL_MS });
    expect(await departureOf('patient')).toMatchObject({ reason: 'expired' });
  });
});

describe('a place', () => {
  test('is not taken from a server elsewhere that is alive, unless that is wanted', async () => {
    const said = { ...LASTING, service: 'placed' };
    await call(Catalog.Keep, said);
    const elsewhere = { ...said, address: '10.0.0.2' };
    const inUse = { detail: { code: 'ID_IN_USE' } };
    await expect(call(Catalog.Keep, elsewhere)).rejects.toMatchObject(inUse);
    await call(Catalog.Keep, { ...elsewhere, takeover: true });
    expect(await instancesOf('placed')).toMatchObject([{ address: '10.0.0.2' }]);
  });

  test('is left at once', async () => {
    const said = { ...LASTING, service: 'left' };
    await call(Catalog.Keep, said);
    const { revision } = await call(Catalog.Leave, said);
    expect(await instancesOf('left')).toEqual([]);
    expect(await departureOf('left')).toMatchObject({ reason: 'closed', revision });
    const unknown = { detail: { code: 'NO_NODE' } };
    await expect(call(Catalog.Leave, said)).rejects.toMatchObject(unknown);
  });

  test('that an operator took away for a while is refused meanwhile', async () => {
    const said = { ...LASTING, service: 'barred' };
    await call(Catalog.Keep, said);
    const { service, id } = said;
    await call(Catalog.SetOverride, { service, id, action: 'deregister', who: 'me', reason: '' });
    const denied = { detail: { code: 'DENIED' } };
    await expect(call(Catalog.Keep, said)).rejects.toMatchObject(denied);
  });
});

test.each([
  { ...WEB, ttlMs: 1 },
  { ...WEB, ttlMs: 600_001 },
  { ...WEB, port: 70_000 },
  { ...WEB, service: 'a/b' },
  { ...WEB, label: 'x'.repeat(300) },
])('what can never be registered is refused before anything is written: %j', async (said) => {
  // A member alone writes nothing of its own accord; the leader of several marks a digest now and then.
  const alone = await startTestCluster({ members: 1 });
  onTestFinished(() => alone.close());
  const caller = new Client(alone.endpoints[0]!, credentials.createInsecure());
  onTestFinished(() => caller.close());
  const revision = async () =>
    (await callOn(caller, Catalog.Instances, { service: 'web' })).revision;
  const before = await revision();
  const invalid = { detail: { code: expect.stringMatching(/INVALID_ARGUMENT|TOO_LARGE/) } };
  await expect(callOn(caller, Catalog.Keep, said)).rejects.toMatchObject(invalid);
  expect(await revision()).toBe(before);
});

test('a registration outlives the member that took it', async () => {
  const own = await startTestCluster({ seed: 2 });
  onTestFinished(() => own.close());
  const clients = own.members.map(({ name, endpoint }) => {
    return { name, client: new Client(endpoint, credentials.createInsecure()) };
  });
  onTestFinished(() => {
    for (const { client } of clients) client.close();
  });
  const [first, second, third] = clients as [(typeof clients)[0], ...typeof clients];
  const { instance } = await callOn(first.client, Catalog.Keep, WEB);
  await own.kill(first.name);
  await own.leader();
  for (const { client } of [second!, third!, second!, third!]) {
    await new Promise((resolve) => setTimeout(resolve, TTL_MS / 2));
    expect((await callOn(client, Catalog.Keep, WEB)).instance).toEqual(instance);
  }
});
