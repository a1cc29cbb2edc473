/** Tests what a waiter costs, and that it finds its turn in every kind of queue. */
import { once } from 'node:events';
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, inject, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { createSeededRandom } from '../../../src/testing/cluster.js';
import { connect } from '../../support/client/connect.js';
import { listWaiters, waitForWaiterCount } from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

let cluster: TestCluster;
let admin: Client;
let pathCount = 0;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  admin = cluster.connect();
});
afterAll(() => cluster.close());

const newPath = (): string => `/queue-${pathCount++}`;

function createClient(endpoint = cluster.endpoints[0]!): Client {
  const client = connect(endpoint, { learnMembers: false });
  onTestFinished(() => client.close());
  return client;
}

async function startCountingProxy() {
  const counter = { bytes: 0, address: '' };
  const server = createServer({ noDelay: true }, (socket) => {
    const port = Number(cluster.endpoints[0]!.split(':')[1]);
    const member = connectTcp({ host: '127.0.0.1', port, noDelay: true });
    socket.pipe(member).pipe(socket);
    for (const end of [socket, member]) {
      end.on('data', (chunk) => (counter.bytes += chunk.length));
      end.on('error', () => undefined);
    }
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  counter.address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return counter;
}

type Run = (client: Client, path: string, fn: () => Promise<unknown>) => Promise<unknown>;
const RECIPES: Record<string, Run> = {
  lock: (client, path, fn) => client.lock(path).run(fn),
  semaphore: (client, path, fn) => client.semaphore(path, { limit: 3 }).run(fn),
  election: (client, path, fn) => client.election(path).run(fn),
};

test.each([
  ['lock', 3, 200],
  ['semaphore', 3, 200],
  ['election', 3, 200],
  ['lock', 50, 50],
])(
  'the traffic of a waiter of a %s does not grow with the queue, with %i clients and %i waiters',
  async (recipe, clientCount, count) => {
    const proxy = await startCountingProxy();
    const clients = Array.from({ length: clientCount }, () => createClient(proxy.address));
    await Promise.all(clients.map((client) => client.ready()));
    const measure = async (waiters: number): Promise<number> => {
      const path = newPath();
      await admin.create(path);
      const before = proxy.bytes;
      const allJoined = waitForWaiterCount(admin, path, waiters);
      const run = (i: number) => RECIPES[recipe]!(clients[i % clientCount]!, path, () => allJoined);
      await Promise.all(Array.from({ length: waiters }, (_, i) => run(i)));
      return (proxy.bytes - before) / waiters;
    };
    const shortQueueBytes = await measure(count / 10);
    expect(await measure(count)).toBeLessThan(1.6 * shortQueueBytes);
  },
);

test.each([{}, { timeoutMs: 0 }])(
  'the traffic for a free permit does not grow with the holders, with the options %j',
  async (options) => {
    const proxy = await startCountingProxy();
    const path = newPath();
    const holders = createClient().semaphore(path, { limit: 1000 });
    const client = createClient(proxy.address);
    const measure = async (limit: number): Promise<number> => {
      const before = proxy.bytes;
      const run = () => client.semaphore(path, { limit }).run(async () => {}, options);
      for (let i = 0; i < 3; i++) await Promise.all([run(), run()]);
      return proxy.bytes - before;
    };
    await Promise.all(Array.from({ length: 20 }, () => holders.acquire()));
    const bytes = [await measure(1000), await measure(500)];
    await Promise.all(Array.from({ length: 200 }, () => holders.acquire()));
    expect(await measure(1000)).toBeLessThan(1.6 * bytes[0]!);
    expect(await measure(500)).toBeLessThan(1.6 * bytes[1]!);
  },
);

/** A place in the queue: the SDK's, or a node of a program with other names, as in release 0.1.0. */
interface Contender {
  isGranted: boolean | undefined;
  readonly limit: number;
  leave(): Promise<unknown>;
}

test.each([
  [[1], 0],
  [[2], 0],
  [[5], 0],
  [[1], 9_999_999_980],
  [[3], 9_999_999_980],
  [[1, 3, 3], 0],
  [[2, 6, 6, 9], 0],
  [[5, 12], 0],
])(
  'with the limits %j and numbers from %i, exactly the first contenders hold, however they join and leave',
  async (limits, createCount) => {
    const random = createSeededRandom(inject('seed') + limits[0]!);
    const pickLimit = () => limits[random.below(limits.length)]!;
    const path = newPath();
    const clients = [createClient(), createClient(), createClient()];
    await using session = await admin.session();
    await admin.transact((t) => t.create(path).advanceCounters(path, { createCount }));
    const queue: Contender[] = [];
    const joinWithSdk = (): Contender => {
      const client = clients[random.below(clients.length)]!;
      const controller = new AbortController();
      const limit = pickLimit();
      const recipe = limit === 1 ? client.lock(path) : client.semaphore(path, { limit });
      const held = recipe.acquire(controller).catch(() => undefined);
      const leave = async () =>
        contender.isGranted ? (await held)!.release() : controller.abort();
      const contender = { isGranted: false, limit, leave };
      void held.then((lock) => (contender.isGranted = lock !== undefined));
      return contender;
    };
    const joinByHand = async (): Promise<Contender> => {
      const limit = pickLimit();
      const name = `${limit === 1 ? 'lock' : `permit-of-${limit}`}-0a1b2c3d-`;
      const prefix = random.below(2) === 0 ? name : 'zookeeper-';
      const node = await session.create(`${path}/${prefix}`, '', { sequential: true });
      const ownLimit = prefix === name ? limit : Number.POSITIVE_INFINITY;
      return { isGranted: undefined, limit: ownLimit, leave: () => session.delete(node.path) };
    };
    const mayHold = (_: Contender, index: number) =>
      queue.slice(0, index + 1).every(({ limit }) => index < limit);
    let persistentCount = 0;
    for (let step = 0; step < 100; step++) {
      const dice = random.below(20);
      if (dice < (step < 50 ? 13 : 6) || queue.length === 0)
        queue.push(random.below(8) === 0 ? await joinByHand() : joinWithSdk());
      else if (dice === 19) await admin.create(`${path}/nested-${persistentCount++}`);
      else {
        const bound = random.below(2) === 0 ? queue.filter(mayHold).length : queue.length;
        await queue.splice(random.below(bound), 1)[0]!.leave();
      }
      const childCount = queue.length + persistentCount;
      while ((await admin.get(path))!.stat.childCount !== childCount) await sleep(1);
      const holders = queue.filter(mayHold);
      while (holders.some(({ isGranted }) => isGranted === false)) await sleep(1);
      expect(queue.slice(holders.length).filter(({ isGranted }) => isGranted)).toEqual([]);
    }
  },
);

test('no standby leads when an operator deletes the election, and all of them rejoin', async () => {
  const path = newPath();
  const clients = [createClient(), createClient()];
  const tokens: number[] = [];
  const lead = ({ signal, fencingToken }: { signal: AbortSignal; fencingToken: number }) => {
    tokens.push(fencingToken);
    return once(signal, 'abort');
  };
  const runs = [0, 1, 1, 0].map((i) => clients[i]!.election(path).run(lead));
  const codes = Promise.all(runs.map((run) => run.catch(({ code }) => code)));
  await waitForWaiterCount(admin, path, 4);
  await until(() => tokens.length === 1, 'a leader');
  const { revision } = await admin.delete(path, { recursive: true });
  await waitForWaiterCount(admin, path, 4);
  await until(() => tokens.length === 2, 'the next leader');
  expect(tokens[1]).toBeGreaterThan(revision);
  await Promise.all(clients.map((client) => client.close()));
  expect(await codes).toEqual(['CLOSED', 'CLOSED', 'CLOSED', 'CLOSED']);
});

test('a late release does not delete the node of another client that has the same name', async () => {
  const path = newPath();
  let next: Awaited<ReturnType<ReturnType<Client['lock']>['acquire']>> | undefined;
  const result = createClient()
    .lock(path)
    .run(async ({ signal }) => {
      await Promise.all([once(signal, 'abort'), admin.delete(path, { recursive: true })]);
      next = await createClient().lock(path).acquire();
    });
  await expect(result).rejects.toMatchObject({ reason: 'LOCK_LOST' });
  expect(await listWaiters(admin, path)).toHaveLength(1);
  expect(next!.signal.aborted).toBe(false);
});

test('the next waiter of the same client starts before the release is committed, and no other does', async () => {
  const path = newPath();
  const [client, other] = [cluster.connect(), createClient()];
  onTestFinished(() => cluster.heal());
  const first = await client.lock(path).acquire();
  const grants: string[] = [];
  const join = async (name: string, by: Client, count: number) => {
    const held = by.lock(path).acquire();
    void held.then(() => grants.push(name));
    await waitForWaiterCount(admin, path, count);
    return { held };
  };
  const waiters = [await join('second', client, 2), await join('other', other, 3)];
  waiters.push(await join('fourth', client, 4));
  await until(() => client.describe().watches.every(({ isLive }) => isLive), 'the queue is read');
  cluster.isolateClient(client);
  void first.release();
  void (await waiters[0]!.held).release();
  expect(await listWaiters(admin, path)).toHaveLength(4);
  expect(grants).toEqual(['second']);
  cluster.heal();
  for (const { held } of waiters) await (await held).release();
  expect(grants).toEqual(['second', 'other', 'fourth']);
});

test('the event loop runs between the handovers within one client', async () => {
  const path = newPath();
  const lock = createClient().lock(path);
  const first = await lock.acquire();
  const steps: string[] = [];
  const work = async () => {
    steps.push('work');
    setImmediate(() => steps.push('other'));
  };
  const runs = [lock.run(work), lock.run(work), lock.run(work)];
  await waitForWaiterCount(admin, path, 4);
  await Promise.all([first.release(), ...runs]);
  expect(steps.slice(0, 5)).toEqual(['work', 'other', 'work', 'other', 'work']);
});

test('the leader of a long queue is the oldest node, whatever its name', async () => {
  const path = newPath();
  const client = createClient();
  await using session = await admin.session();
  await session.create(`${path}/zookeeper`, 'oldest', { parents: true });
  for (let i = 0; i < 30; i++)
    client
      .election(path)
      .campaign(`${i}`)
      .catch(() => undefined);
  await waitForWaiterCount(admin, path, 31);
  expect(String((await admin.election(path).leader())!.value)).toBe('oldest');
  await session.close();
  expect(String((await admin.election(path).leader())!.value)).toBe('0');
});
