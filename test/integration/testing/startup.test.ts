/**
 * Tests that a test cluster starts quickly, runs alongside other clusters, and leaks nothing after
 * it closes.
 */
import { once } from 'node:events';
import { connect as connectTcp } from 'node:net';
import { setImmediate as turn } from 'node:timers/promises';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { createSeededRandom } from '../../../src/testing/cluster.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';
import { errorWith, mentioning } from '../../support/assertions/errors.js';

/** Startup must be fast enough for an application to start one cluster per test. */
const START_MS_MAX = 1_000;
const CLOSING_MS_MAX = 500;
/** Closing takes longer without a quorum, because the client first tries in vain to deregister. */
const CLOSING_WITHOUT_QUORUM_MS_MAX = 1_500;

beforeAll(async () => {
  // Start and close one cluster first, so that module loading and compilation do not count toward
  // the measured startup times.
  await (await startTestCluster({ members: 1 })).close();
});

async function start(options: Parameters<typeof startTestCluster>[0] = {}): Promise<TestCluster> {
  const cluster = await startTestCluster(options);
  onTestFinished(() => cluster.close());
  return cluster;
}

function listActiveResources(): string[] {
  return process.getActiveResourcesInfo().filter((name) => name !== 'Immediate');
}

/**
 * Returns the active resources that were not in `before`. Polls, because destroyed sockets take
 * several event-loop iterations to close.
 */
async function findLeakedResources(before: readonly string[]): Promise<string[]> {
  const deadlineMs = performance.now() + CLOSING_MS_MAX;
  for (;;) {
    const leaked = listActiveResources();
    for (const name of before) if (leaked.includes(name)) leaked.splice(leaked.indexOf(name), 1);
    if (leaked.length === 0 || performance.now() > deadlineMs) return leaked;
    await turn();
  }
}

test('a test cluster of three members starts in under a second', async () => {
  // Take the best of three runs, because other work shares the CPU with the tests.
  const times: number[] = [];
  for (let i = 0; i < 3; i++) {
    const startedMs = performance.now();
    const cluster = await startTestCluster();
    times.push(performance.now() - startedMs);
    await cluster.close();
  }
  expect(Math.min(...times)).toBeLessThan(START_MS_MAX);
});

test.each([1, 3, 5] as const)(
  'every member of a test cluster of %i serves requests immediately after startup',
  async (members) => {
    const cluster = await start({ members });
    const client = cluster.connect();
    await client.create('/greeting', 'hello');
    expect(cluster.endpoints).toHaveLength(members);
    for (const { endpoint } of cluster.members) {
      const memberClient = connect(endpoint, { learnMembers: false });
      onTestFinished(() => memberClient.close());
      expect(String((await memberClient.get('/greeting'))!.data)).toBe('hello');
    }
    const roles = cluster.members.map(({ state }) => state).sort();
    expect(roles).toEqual([...Array(members - 1).fill('follower'), 'leader']);
    const leader = await cluster.leader();
    expect(cluster.members.find(({ name }) => name === leader)?.state).toBe('leader');
  },
);

test('several test clusters in one process are independent of each other', async () => {
  const [firstCluster, secondCluster] = await Promise.all([start(), start()]);
  const [firstClient, secondClient] = [firstCluster.connect(), secondCluster.connect()];
  await firstClient.create('/only-here');
  expect(await secondClient.get('/only-here')).toBeUndefined();
  await firstCluster.kill(await firstCluster.leader());
  await secondClient.create('/goes-on');
  expect((await firstClient.status()).clusterId).not.toBe((await secondClient.status()).clusterId);
});

test('createSeededRandom repeats its sequence for equal seeds and covers the whole range', () => {
  const draw = (seed: number) => {
    const random = createSeededRandom(seed);
    return Array.from({ length: 1_000 }, () => random.below(10));
  };
  expect(draw(7)).toEqual(draw(7));
  expect(draw(7)).not.toEqual(draw(8));
  expect(new Set(draw(7))).toEqual(new Set([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]));
});

test('a closed test cluster leaves no socket, timer, listener or handle behind', async () => {
  const events = ['SIGTERM', 'SIGINT', 'exit', 'beforeExit', 'uncaughtException'];
  const countListeners = () => events.map((event) => process.listenerCount(event));
  const [before, listenersBefore] = [listActiveResources(), countListeners()];
  {
    await using cluster = await startTestCluster();
    const client = cluster.connect();
    await client.register('web', { address: '10.0.0.1', port: 80 });
    const view = client.discover('web');
    await view.ready();
    const watch = client.watch('/');
    await watch[Symbol.asyncIterator]().next();
    await client.session();
    cluster.connect();
    const [first, second] = cluster.members.map(({ name }) => name) as [string, string];
    await cluster.kill(first);
    await cluster.restart(first);
    cluster.isolate(second);
    cluster.pause(second);
  }
  expect(await findLeakedResources(before)).toEqual([]);
  expect(countListeners()).toEqual(listenersBefore);
});

test('a test cluster closes promptly even when it has no quorum', async () => {
  const cluster = await start();
  const client = cluster.connect();
  await client.register('web', { address: '10.0.0.1', port: 80 });
  for (const { name } of cluster.members.slice(1)) await cluster.kill(name);
  const startedMs = performance.now();
  await cluster.close();
  expect(performance.now() - startedMs).toBeLessThan(CLOSING_WITHOUT_QUORUM_MS_MAX);
});

test('a test cluster closes promptly even when a client keeps a half-open connection', async () => {
  const cluster = await startTestCluster({ members: 1 });
  const [host, port] = cluster.endpoints[0]!.split(':') as [string, string];
  const halfOpenSocket = connectTcp({ host, port: Number(port), allowHalfOpen: true });
  onTestFinished(() => void halfOpenSocket.destroy());
  halfOpenSocket.on('error', () => {}).resume();
  // This is not gRPC, so the member closes its side, while the client's side stays open.
  halfOpenSocket.write('GET / HTTP/1.0\r\n\r\n');
  await once(halfOpenSocket, 'end');
  const startMs = performance.now();
  await cluster.close();
  expect(performance.now() - startMs).toBeLessThan(CLOSING_MS_MAX);
});

test('a test cluster rejects unknown member names and invalid sizes, listing the valid values', async () => {
  const cluster = await start({ members: 1 });
  const unknownMemberError = { code: 'INVALID_ARGUMENT', message: mentioning('r1') };
  expect(() => cluster.pause('r2')).toThrow(expect.objectContaining(unknownMemberError));
  expect(() => cluster.resume('R1')).toThrow(expect.objectContaining(unknownMemberError));
  expect(() => cluster.isolate('')).toThrow(expect.objectContaining(unknownMemberError));
  expect(() => cluster.partition(['r1'], ['r9'])).toThrow(
    expect.objectContaining(unknownMemberError),
  );
  await expect(cluster.kill('r7')).rejects.toMatchObject(unknownMemberError);
  await expect(cluster.restart('r7')).rejects.toMatchObject(unknownMemberError);
  expect(() => cluster.partition(['r1'], ['r1'])).toThrow(errorWith('INVALID_ARGUMENT', 'r1'));
  await cluster.kill('r1');
  expect(() => cluster.pause('r1')).toThrowErrorMatchingInlineSnapshot(
    `[RollcallError: INVALID_ARGUMENT: r1 was killed: restart it first]`,
  );
  await expect(startTestCluster({ members: 2 as 3 })).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: mentioning('members', '1', '3', '5'),
  });
  await cluster.close();
  expect(() => cluster.connect()).toThrow(expect.objectContaining({ code: 'CLOSED' }));
  await expect(cluster.leader()).rejects.toMatchObject({ code: 'CLOSED' });
});
