/**
 * Tests that ZooKeeper clients do not list the instances that receive no traffic, that their watches
 * see them leave and return, and that requests by path still reach them.
 */

import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Client, Registration } from '../../../../src/client/index.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import {
  type ProtocolServerFactory,
  scopeToNamespace,
} from '../../../../src/protocols/api/protocol-adapter.js';
import {
  NO_NODE,
  NODE_EXISTS,
  NOT_EMPTY,
  OK,
} from '../../../../src/protocols/zookeeper/jute/error-codes.js';
import * as op from '../../../../src/protocols/zookeeper/jute/opcodes.js';
import {
  DELETION_DELAY_MS_MAX,
  QUEUED_OMISSIONS_MAX,
} from '../../../../src/protocols/zookeeper/limits.js';
import { startZooKeeperServer } from '../../../../src/protocols/zookeeper/server.js';
import { writeRelease } from '../../../support/builders/release.js';
import { connect } from '../../../support/client/connect.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import {
  addWatch,
  CLOSE,
  type ConnectRequest,
  children,
  create,
  exists,
  get,
  type Request,
  remove,
  set,
  setWatches,
  transaction,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/wire-client.js';

const EPHEMERAL = 1;

/** Returns the response, and the watch events that arrive before it. */
async function send(zkClient: ZooKeeperWireClient, request: Request = exists('/')) {
  const events: string[] = [];
  let frame = await zkClient.do(...request);
  for (; frame.xid === op.EVENT_XID; frame = await zkClient.readReply())
    events.push(zkClient.describeEvent(frame));
  return { ...frame, events };
}

const takeEvents = async (zkClient: ZooKeeperWireClient) => (await send(zkClient)).events;

async function list(zkClient: ZooKeeperWireClient, path: string, watch = false) {
  const { body, events, zxid } = await send(zkClient, [
    op.GET_CHILDREN_2,
    children(path, watch)[1],
  ]);
  const names = Array.from({ length: body.int() }, () => body.text()!);
  for (let i = 0; i < 4; i++) body.long();
  const [, cversion, , , , numChildren] = [
    body.int(),
    body.int(),
    body.int(),
    body.long(),
    body.int(),
    body.int(),
  ];
  return { names, cversion, numChildren, pzxid: body.long(), events, zxid };
}

const listNames = async (zkClient: ZooKeeperWireClient, path: string) =>
  (await list(zkClient, path)).names;

describe.each(['default', 'staging'])('in the namespace %s', (namespace) => {
  let harness: Harness;
  let client: Client;
  let port = 8_000;
  const root = toNamespaceRoot(namespace);

  beforeAll(async () => {
    const startAdapter: ProtocolServerFactory = (context) =>
      startZooKeeperServer({ ...context, service: scopeToNamespace(context.service, namespace) });
    harness = await Harness.start({ extraListeners: [startAdapter] });
    await using operator = connect(harness.address);
    if (namespace !== 'default') await operator.admin.createNamespace(namespace);
    client = connect(harness.address, { namespace });
    // The adapter creates its reserved nodes in the background, which a watch on the root would see.
    await harness.advanceUntil(async () => (await client.get('/zookeeper/quota')) !== undefined);
  });
  afterAll(async () => {
    await client.close();
    await harness.stop();
  });

  async function connectZooKeeper(request: ConnectRequest = {}) {
    const { address } = harness.member.protocolServers[1]!;
    const zkClient = await ZooKeeperWireClient.begin(address, { timeoutMs: 40_000, ...request });
    onTestFinished(() => zkClient.close());
    return zkClient;
  }

  const nextTarget = () => ({ address: '10.0.0.1', port: ++port });
  const createInstance = (path: string, fields = {}) =>
    create(path, JSON.stringify({ ...nextTarget(), ...fields }), EPHEMERAL);
  const drain = (service: string, id: string) => client.admin.drain(service, id, { force: true });

  /** Registers `a` and `b` through ZooKeeper, and drains `b`. */
  async function prepareDrained(service: string) {
    const parent = `/services/${service}`;
    const [server, other] = [await connectZooKeeper(), await connectZooKeeper()];
    await server.pipeline([create('/services'), create(parent)]);
    await server.pipeline(['a', 'b'].map((id) => createInstance(`${parent}/${id}`)));
    await drain(service, 'b');
    return { parent, path: `${parent}/b`, server, other };
  }

  test('only its own session lists a drained instance, and every session can read it by path', async () => {
    const { parent, path, server, other } = await prepareDrained('listed');
    expect(await list(other, parent)).toMatchObject({ names: ['a'], numChildren: 1 });
    expect(await list(server, parent)).toMatchObject({ names: ['a', 'b'], numChildren: 2 });
    const [ownData, otherData] = await Promise.all(
      [server, other].map((it) => it.do(...get(path))),
    );
    expect(otherData!.body.text()).toBe(ownData!.body.text());
    expect((await other.do(...exists(path))).code).toBe(OK);
  });

  test('a read that a watch covers finds no drained instance, so that a cache drops it after a reconnect', async () => {
    const { parent, path, server, other } = await prepareDrained('cached');
    const getCodes = async (zkClient: ZooKeeperWireClient, ...requests: Request[]) =>
      (await zkClient.pipeline(requests)).map(({ code }) => code);
    const watchedReads = [get, exists, children].map((read) => read(path, true));
    expect(await getCodes(other, ...watchedReads)).toEqual([NO_NODE, NO_NODE, NO_NODE]);
    expect(await getCodes(server, ...watchedReads)).toEqual([OK, OK, OK]);
    for (const watch of [addWatch(parent, true), addWatch(path, false)]) {
      const codes = await getCodes(await connectZooKeeper(), watch, get(path), exists(path));
      expect(codes).toEqual([OK, NO_NODE, OK]);
    }
  });

  test('a server that has restarted can watch its drained old node until that is deleted', async () => {
    const { path, server, other } = await prepareDrained('waiting');
    const responses = await other.pipeline([createInstance(path), exists(path, true)]);
    expect(responses.map(({ code }) => code)).toEqual([NODE_EXISTS, OK]);
    await server.do(...CLOSE);
    expect(await takeEvents(other)).toEqual([`deleted ${path}`]);
  });

  test('each kind of watch sees a drained instance leave and return, except in its own session', async () => {
    const { parent, server, other } = await prepareDrained('watched');
    const path = `${parent}/a`;
    const [persistent, recursive] = [await connectZooKeeper(), await connectZooKeeper()];
    await persistent.do(...addWatch(parent, false));
    for (const zkClient of [recursive, server]) await zkClient.do(...addWatch('/', true));
    const observe = async (change: () => Promise<unknown>) => {
      await other.pipeline([exists(path, true), children(parent, true)]);
      await change();
      return Promise.all([other, persistent, recursive, server].map(takeEvents));
    };
    const listChanged = `childrenChanged ${parent}`;
    expect(await observe(() => drain('watched', 'a'))).toEqual([
      [`deleted ${path}`, listChanged],
      [listChanged],
      [`deleted ${path}`],
      [],
    ]);
    const update = () => client.set(path, JSON.stringify(nextTarget()));
    expect(await observe(update)).toEqual([[], [], [], [`dataChanged ${path}`]]);
    expect(await observe(() => client.admin.undrain('watched', 'a'))).toEqual([
      [`created ${path}`, listChanged],
      [listChanged],
      [`created ${path}`],
      [],
    ]);
  });

  test('a watch event does not reveal an instance that the client may not read', async () => {
    const { parent, server, other } = await prepareDrained('private');
    const acl = [{ permissions: 31, scheme: 'ip', id: '10.9.9.9' }];
    await server.do(...create(`${parent}/c`, JSON.stringify(nextTarget()), EPHEMERAL, acl));
    await other.do(...addWatch(parent, true));
    const split = { tag: 'version', value: '8', oldValues: [''], weight: 100, seed: 's' };
    await server.do(...createInstance(`${parent}/d`, { tags: { version: '8' } }));
    await writeRelease(client, 'private', { split });
    expect(await listNames(await connectZooKeeper(), parent)).toEqual(['d']);
    const events = [
      ...(await send(other, get(`${parent}/d`))).events,
      ...(await takeEvents(other)),
    ];
    expect(events.filter((event) => event.startsWith('deleted'))).toEqual([`deleted ${parent}/a`]);
  });

  test('a server that restarts under the ID of a drained instance finds its old node, and stays drained', async () => {
    const { parent, path, server, other } = await prepareDrained('restarted');
    const restarted = await connectZooKeeper();
    const data = (await server.do(...get(path))).body.text()!;
    const recreate = create(path, data, EPHEMERAL);
    const responses = await restarted.pipeline([recreate, set(path, data), remove(path), recreate]);
    expect(responses.map(({ code }) => code)).toEqual([NODE_EXISTS, OK, OK, OK]);
    await server.do(...CLOSE);
    expect([await listNames(other, parent), await listNames(restarted, parent)]).toEqual([
      [],
      ['b'],
    ]);
    await client.admin.undrain('restarted', 'b');
    expect(await listNames(other, parent)).toEqual(['b']);
  });

  test.each([
    ['one by one', 'single', (requests: Request[]) => requests],
    ['in a multi', 'multi', (requests: Request[]) => [transaction(...requests)]],
  ])('a recursive deletion %s succeeds on its second attempt', async (_, service, group) => {
    const { parent, path, other } = await prepareDrained(service);
    const attempt = async () => {
      const paths = [...(await listNames(other, parent)).map((id) => `${parent}/${id}`), parent];
      await other.pipeline(group(paths.map((path) => remove(path))));
      return (await other.pipeline([exists(parent), exists(path)])).map(({ code }) => code);
    };
    expect(await attempt()).toEqual([OK, OK]);
    expect(await attempt()).toEqual([NO_NODE, NO_NODE]);
  });

  test('a client that deletes a service that looks empty gets NotEmpty, and one complete list', async () => {
    const { parent, other } = await prepareDrained('swept');
    await drain('swept', 'a');
    expect(await listNames(other, parent)).toEqual([]);
    expect((await other.do(...remove(parent))).code).toBe(NOT_EMPTY);
    expect((await list(other, parent, true)).names).toEqual([]);
    expect(await list(other, parent)).toMatchObject({ names: ['a', 'b'], numChildren: 2 });
    expect(await listNames(other, parent)).toEqual([]);
  });

  test('nodes that a ZooKeeper client has disabled, and nodes that are not instances, stay listed', async () => {
    const { parent, server, other } = await prepareDrained('others');
    await server.pipeline([
      createInstance(`${parent}/disabled`, { enabled: false }),
      create(`${parent}/json`, '{"enabled":false,"weight":0}'),
      create(`${parent}/lock`),
      create('/services/locks'),
      create('/services/locks/a', '{"enabled":false}'),
    ]);
    expect(await listNames(other, parent)).toEqual(['a', 'disabled', 'json', 'lock']);
    await drain('others', 'disabled');
    expect(await listNames(other, parent)).toEqual(['a', 'json', 'lock']);
    const before = await list(other, '/services/locks');
    await server.do(...set('/services/locks/a', 'x'));
    const { pzxid } = before;
    expect(await list(other, '/services/locks')).toMatchObject({
      names: ['a'],
      cversion: 1,
      pzxid,
    });
  });

  test('a service with more instances than one step of the index is filtered completely', async () => {
    const ids = Array.from({ length: 250 }, (_, i) => `${1_000 + i}`);
    const register = (id: string, i: number) =>
      client.register('large', { ...nextTarget(), weight: i % 2 }, { id, static: true });
    await Promise.all(ids.map(register));
    const names = await listNames(await connectZooKeeper(), '/services/large');
    expect(names).toEqual(ids.filter((_, i) => i % 2 === 1));
  });

  test('a switch of versions changes the list once, and disconnects only a client that stays far behind', async () => {
    const [parent, count] = ['/services/switched', 250];
    const register = (_: unknown, i: number) => {
      const tags = { version: `${7 + (i % 2)}` };
      return client.register('switched', { ...nextTarget(), tags }, { static: true });
    };
    await Promise.all(Array.from({ length: count }, register));
    const split = { tag: 'version', value: '8', oldValues: ['7'], seed: 's' };
    const setWeight = (weight: number) =>
      writeRelease(client, 'switched', { split: { ...split, weight } });
    await setWeight(100);
    const [persistent, recursive] = [await connectZooKeeper(), await connectZooKeeper()];
    await persistent.do(...addWatch(parent, false));
    await recursive.pipeline([addWatch(parent, true), create('/large', 'x'.repeat(1_000_000))]);
    recursive.pause();
    // Linux may buffer 32 MiB for the receiver and 4 MiB for the sender.
    recursive.sendRequests(...Array.from({ length: 100 }, () => get('/large')));
    const { sendBufferBudget } = harness.member.service.connections;
    await expect.poll(() => sendBufferBudget.used, { timeout: 10_000 }).toBeGreaterThan(500_000);
    const isConnected = () => harness.member.service.countSubscribers(root, 'switched') === 2;
    let changes = 0;
    for (; isConnected() && changes < 10 * QUEUED_OMISSIONS_MAX; changes += count) {
      await setWeight(((changes / count) % 2) * 100);
      expect(await takeEvents(persistent)).toEqual([
        `childrenChanged ${parent}`,
        `dataChanged ${parent}`,
      ]);
    }
    expect([isConnected(), changes > QUEUED_OMISSIONS_MAX]).toEqual([false, true]);
  });

  /** Registers `old` and the idle `new`, and returns the function that gives `new` a share. */
  async function prepareSwitch(service: string) {
    for (const id of ['old', 'new'])
      await client.register(service, { ...nextTarget(), tags: { v: id } }, { id, static: true });
    const split = { tag: 'v', value: 'new', oldValues: ['old'], seed: 's' };
    const setWeight = (weight: number) =>
      writeRelease(client, service, { split: { ...split, weight } });
    await setWeight(0);
    const parent = `/services/${service}`;
    return { parent, oldPath: `${parent}/old`, newPath: `${parent}/new`, setWeight };
  }

  test('at a switch, a cache with one-shot watches loses the old instance only when it has read the new one', async () => {
    const { parent, oldPath, newPath, setWeight } = await prepareSwitch('one-shot');
    const [cache, single] = [await connectZooKeeper(), await connectZooKeeper()];
    await cache.pipeline([children(parent, true), get(oldPath, true)]);
    await single.do(...get(oldPath, true));
    await setWeight(100);
    expect(await takeEvents(single)).toEqual([`deleted ${oldPath}`]);
    expect(await list(cache, parent, true)).toMatchObject({
      names: ['new'],
      events: [`childrenChanged ${parent}`],
    });
    expect(await send(cache, get(oldPath, true))).toMatchObject({ code: OK, events: [] });
    expect(await send(cache, get(newPath, true))).toMatchObject({ code: OK, events: [] });
    expect(await cache.event()).toBe(`deleted ${oldPath}`);
  });

  test('a deferred deletion precedes the return of its node, and arrives even if the client reads nothing', async () => {
    const { parent, oldPath, newPath, setWeight } = await prepareSwitch('deferred');
    const [recursive, oneShot] = [await connectZooKeeper(), await connectZooKeeper()];
    await recursive.do(...addWatch(parent, true));
    await oneShot.pipeline([children(parent, true), get(oldPath, true)]);
    const takeInstanceEvents = async () =>
      (await takeEvents(recursive)).filter((event) => !event.endsWith(parent));
    await setWeight(100);
    expect(await takeInstanceEvents()).toEqual([`created ${newPath}`]);
    expect(await takeEvents(oneShot)).toEqual([`childrenChanged ${parent}`]);
    await setWeight(0);
    expect(await takeInstanceEvents()).toEqual([`deleted ${oldPath}`, `created ${oldPath}`]);
    expect(await list(oneShot, parent)).toMatchObject({
      names: ['old'],
      events: [`deleted ${oldPath}`],
    });
    await harness.time.advance(DELETION_DELAY_MS_MAX);
    expect(await recursive.event()).toBe(`deleted ${newPath}`);
  });

  const id = fc.constantFrom('a', 'b', 'c', 'd');
  const step = fc.oneof(
    {
      weight: 4,
      arbitrary: fc.record({
        id,
        register: fc.record({
          state: fc.constantFrom('UP', 'UP', 'UP', 'STARTING', 'DRAINING' as const),
          weight: fc.constantFrom(0, 100, 100),
          tags: fc.record({ version: fc.constantFrom('7', '8') }),
        }),
      }),
    },
    fc.record({
      id,
      action: fc.constantFrom('close', 'drain', 'undrain', 'fail', 'pass' as const),
    }),
    fc.record({ id, action: fc.constantFrom('drain', 'undrain', 'fail', 'pass' as const) }),
    fc.record({ split: fc.constantFrom(0, 100) }),
  );
  type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

  async function apply(service: string, registrations: Map<string, Registration>, step: Step) {
    if ('split' in step) {
      const split = { tag: 'version', value: '8', oldValues: ['7'], weight: step.split, seed: 's' };
      return writeRelease(client, service, { split });
    }
    const { id } = step;
    const registration = registrations.get(id);
    if ('register' in step) {
      if (registration) return registration.set(step.register);
      const { state, ...fields } = step.register;
      const options = { id, state, signals: false };
      return registrations.set(
        id,
        await client.register(service, { ...nextTarget(), ...fields }, options),
      );
    }
    if (registration === undefined) return undefined;
    if (step.action === 'drain') return drain(service, id);
    if (step.action === 'undrain') return client.admin.undrain(service, id);
    if (step.action === 'close') return registrations.delete(id) && registration.close();
    const status = step.action === 'pass' ? 'passing' : 'critical';
    return registration.reportCheck({ id: 'ready', status });
  }

  /** Returns the events of a client that has been disconnected since `zxid`. */
  async function resume(zxid: number, parent: string) {
    const zkClient = await connectZooKeeper({ lastZxid: zxid });
    const { events } = await send(zkClient, setWatches(zxid, { child: [parent] }));
    await zkClient.do(...CLOSE);
    return events;
  }

  /**
   * Updates a cache as Curator does: it drops a node at its event, and adds one when it has read it.
   * Returns whether a deletion has emptied the cache.
   */
  async function followEvents(zkClient: ZooKeeperWireClient, parent: string, cached: Set<string>) {
    const unread: string[] = [];
    let hadGap = false;
    for (let isDone = false; !isDone;) {
      const id = unread.shift();
      const { code, events } = await send(zkClient, id ? get(`${parent}/${id}`) : undefined);
      for (const [type, path] of events.map((event) => event.split(' '))) {
        if (!path!.startsWith(`${parent}/`)) continue;
        const changedId = path!.slice(parent.length + 1);
        if (type !== 'deleted') unread.push(changedId);
        else if (cached.delete(changedId) && cached.size === 0) hadGap = true;
      }
      if (id && code === OK) cached.add(id);
      isDone = id === undefined && unread.length === 0;
    }
    return hadGap;
  }

  test('after any change, lists and watches hold exactly the instances that receive traffic', async () => {
    const [lister, recursive] = [await connectZooKeeper(), await connectZooKeeper()];
    await recursive.do(...addWatch('/services', true));
    const property = async (steps: Step[]) => {
      const service = `generated-${++port}`;
      const parent = `/services/${service}`;
      const registrations = new Map<string, Registration>();
      await client.admin.setService(service, { minimumHealthy: 0 });
      const cached = new Set<string>();
      let previous = await list(lister, parent, true);
      for (const step of steps) {
        await apply(service, registrations, step);
        const traffic = await client.admin.explain(service);
        const expected = traffic
          .filter(({ receivesTraffic }) => receivesTraffic)
          .map(({ id }) => id);
        const isGapPossible =
          expected.length === 0 || ('action' in step && step.action === 'close');
        const hadGap = await followEvents(recursive, parent, cached);
        expect(hadGap && !isGapPossible, 'the cache was empty in between').toBe(false);
        const current = await list(lister, parent, true);
        expect([current.names, [...cached].sort()]).toEqual([expected, expected]);
        if (`${current.names}` !== `${previous.names}`) {
          expect(current.events).toContain(`childrenChanged ${parent}`);
          expect(current.cversion).toBeGreaterThan(previous.cversion);
          expect(await resume(previous.zxid, parent)).toEqual([`childrenChanged ${parent}`]);
        }
        previous = current;
      }
      await Promise.all([...registrations.values()].map((registration) => registration.close()));
    };
    await fc.assert(fc.property(fc.array(step, { minLength: 10, maxLength: 25 }), property), {
      numRuns: 20,
    });
  }, 120_000);
});
