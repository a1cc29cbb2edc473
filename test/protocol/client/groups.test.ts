/** Tests groups and the sharing of keys on a real cluster. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import type { Client, Group, GroupKey, OwnedKey } from '../../../src/client/index.js';
import { errorWith } from '../../support/assertions/errors.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { findBlock } from '../../support/docs/blocks.js';
import { until } from '../../support/fault-injection/drill.js';

let cluster: TestCluster;
let admin: Client;
let pathCount = 0;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  admin = cluster.connect();
});
afterAll(() => cluster.close());

const getValues = (group: Group) => group.participants.map(({ value }) => value);

/** A group whose participants record which keys they run. */
function setUp() {
  const path = `/groups/test/g${pathCount++}`;
  const running = new Map<GroupKey, string>();
  const overlaps: GroupKey[] = [];
  const stops: GroupKey[] = [];
  const join = async (value: string, keys: GroupKey[], onAborted?: () => Promise<unknown>) => {
    const client = cluster.connect();
    onTestFinished(() => client.close());
    const group = client.group(path);
    const me = await group.join({ value });
    const shared = me.share(keys, async ({ key, stopped }) => {
      if (running.has(key)) overlaps.push(key);
      running.set(key, value);
      await stopped;
      stops.push(key);
      await onAborted?.();
      running.delete(key);
    });
    return { client, group, me, shared };
  };
  const waitForCounts = (expected: Record<string, number>) =>
    expect
      .poll(
        () => {
          const counts: Record<string, number> = {};
          for (const value of running.values()) counts[value] = (counts[value] ?? 0) + 1;
          return counts;
        },
        { interval: 5 },
      )
      .toEqual(expected);
  return { path, running, overlaps, stops, join, waitForCounts };
}

async function countOffers(path: string): Promise<number> {
  const { nodes } = await admin.list(path, { recursive: true });
  return nodes.filter((node) => /\/shares\/\w+\/./.test(node.path)).length;
}

const KEYS = [0, 1, 2, 3, 4, 5];

test('participants are listed in the order of joining, also for a client that has not joined', async () => {
  const { path, join } = setUp();
  await using observer = await admin.group(path).ready();
  const updates = observer.observe()[Symbol.asyncIterator]();
  expect((await updates.next()).value).toEqual([]);
  const [z, a] = [await join('z', []), await join('a', [])];
  expect(getValues(a.group)).toEqual(['z', 'a']);
  expect(a.group.participants[1]).toEqual({
    id: a.me.id,
    value: 'a',
    joinedAt: expect.any(Number),
  });
  await z.me.leave();
  await admin.get('/');
  expect((await updates.next()).value).toMatchObject([{ value: 'a' }]);
  await a.group.close();
  await admin.get('/');
  expect(observer.participants).toEqual([]);
});

test('a join and a shutdown stop only the keys that move, and each has a higher token', async () => {
  const { join, waitForCounts, stops, overlaps, running } = setUp();
  const a = await join('a', KEYS);
  await waitForCounts({ a: 6 });
  const b = await join('b', KEYS.toReversed());
  await waitForCounts({ a: 3, b: 3 });
  await join('c', KEYS);
  await waitForCounts({ a: 2, b: 2, c: 2 });
  expect(stops).toHaveLength(5);
  const key = KEYS.find((it) => running.get(it) === 'b')!;
  const before = b.group.ownerOf(key)!;
  expect(before.participant.value).toBe('b');
  await Promise.all([b.client.close(), b.shared]);
  await waitForCounts({ a: 3, c: 3 });
  await a.client.get('/');
  expect(a.group.ownerOf(key)!.fencingToken).toBeGreaterThan(before.fencingToken);
  expect([stops.length, overlaps]).toEqual([7, []]);
});

test('the next owner starts only after the function of the previous one has returned', async () => {
  const { join, waitForCounts, stops, overlaps } = setUp();
  const step = new AbortController();
  const stepDone = once(step.signal, 'abort');
  const a = await join('a', ['x', 'y'], () => stepDone);
  await waitForCounts({ a: 2 });
  const b = await join('b', ['x', 'y', 'only-b']);
  const closed = a.client.close();
  await until(() => stops.length === 2, 'both keys are aborted');
  await waitForCounts({ a: 2, b: 1 });
  expect(b.group.ownerOf('x')?.participant.value).toBe('a');
  step.abort();
  await closed;
  await waitForCounts({ b: 3 });
  expect(overlaps).toEqual([]);
});

test('participants with different lists own every key once, whatever its name', async () => {
  const { join, waitForCounts, running, overlaps } = setUp();
  await join('old', ['..', 'a/b', 'retired']);
  await join('new', ['..', 'a/b', '😀 %2F']);
  await waitForCounts({ old: 2, new: 2 });
  expect([running.get('retired'), running.get('😀 %2F'), overlaps]).toEqual(['old', 'new', []]);
});

test.each(['session', 'group', 'participant', 'keys'])(
  'a participant takes its keys again after an operator has removed its %s',
  async (target) => {
    const { path, join, waitForCounts, stops, overlaps } = setUp();
    const { client, group, me } = await join('a', KEYS);
    await waitForCounts({ a: 6 });
    const suffix = { group: '', participant: `/${me.id}` }[target] ?? `/${target}`;
    if (target === 'session') await admin.admin.revokeSession(client.describe().sessions[0]!.id);
    else await admin.delete(path + suffix, { recursive: true });
    await until(() => stops.length === 6, 'all keys have stopped');
    await waitForCounts({ a: 6 });
    expect([group.participants.map(({ id }) => id), overlaps]).toEqual([[me.id], []]);
  },
);

test.each(['session', 'group', 'participant'])(
  'a function that ignores its signal holds back only its own key after the loss of the %s',
  async (target) => {
    const { path, join, waitForCounts, stops, overlaps } = setUp();
    const step = new AbortController();
    const stepDone = once(step.signal, 'abort');
    onTestFinished(() => step.abort());
    let abortCount = 0;
    const { client, me } = await join('a', KEYS, async () => abortCount++ === 0 && stepDone);
    await waitForCounts({ a: 6 });
    if (target === 'session') await admin.admin.revokeSession(client.describe().sessions[0]!.id);
    else await admin.delete(target === 'group' ? path : `${path}/${me.id}`, { recursive: true });
    await until(() => stops.length === 6, 'all keys are aborted');
    await waitForCounts({ a: 6 });
    step.abort();
    await using observer = admin.group(path);
    await until(() => KEYS.every((key) => observer.ownerOf(key)), 'the last key is taken again');
    expect(overlaps).toEqual([]);
  },
);

test('a participant whose offer was deleted offers its keys again, and stops none', async () => {
  const { path, join, waitForCounts, stops } = setUp();
  await join('a', KEYS);
  await waitForCounts({ a: 6 });
  await admin.delete(`${path}/shares`, { recursive: true });
  await expect.poll(() => countOffers(path), { interval: 5 }).toBe(1);
  expect(stops).toEqual([]);
});

test('a function that throws is reported and called again, while the other keys keep running', async () => {
  const warnings: { key?: unknown; error?: unknown }[] = [];
  const logger = { ...NOOP_LOGGER, warn: (fields: object) => void warnings.push(fields) };
  await using client = cluster.connect({ logger });
  const failure = new Error('of the work');
  const calls: OwnedKey<number>[] = [];
  const shared = client.group(setUp().path).share(KEYS, async (owned) => {
    calls.push(owned);
    if (owned.key === 3 && calls.length <= KEYS.length) throw failure;
    await owned.stopped;
  });
  await until(() => calls.length > KEYS.length, 'the second call');
  const [failed, ...others] = calls.filter(({ signal }) => signal.aborted);
  expect([failed!.key, failed!.signal.reason.cause, others]).toEqual([3, failure, []]);
  expect(calls.at(-1)).toMatchObject({ key: 3, fencingToken: failed!.fencingToken });
  expect(warnings).toMatchObject([{ key: 3, error: failure }]);
  await Promise.all([client.close(), shared]);
});

test('a new list stops only the keys that it drops', async () => {
  const { join, waitForCounts, stops, running, overlaps } = setUp();
  const a = await join('a', KEYS);
  await waitForCounts({ a: 6 });
  const b = await join('b', KEYS);
  await waitForCounts({ a: 3, b: 3 });
  stops.length = 0;
  for (const { me } of [a, b]) me.setKeys([...KEYS, 'new']);
  await until(() => running.size === 7, 'the new key runs');
  expect(stops).toEqual([]);
  b.me.setKeys(KEYS);
  a.me.setKeys(KEYS);
  await waitForCounts({ a: 3, b: 3 });
  expect([new Set(stops), overlaps]).toEqual([new Set(['new']), []]);
});

test('a worker that only shares keys watches nothing but its own node, and leaves at the end', async () => {
  const { path } = setUp();
  await using client = cluster.connect();
  const group = client.group(path);
  const controller = new AbortController();
  const started: GroupKey[] = [];
  expect(() => group.setKeys(['a'])).toThrow(errorWith('INVALID_ARGUMENT'));
  const work = ({ key, stopped }: OwnedKey) => started.push(key) && stopped;
  const shared = group.share(['replaced'], work, { value: 'me', signal: controller.signal });
  group.setKeys(['a']);
  await until(() => started.length > 0, 'the key runs');
  await using observer = await admin.group(path).ready();
  const { id, value } = observer.ownerOf('a')!.participant;
  expect([started, value]).toEqual([['a'], 'me']);
  expect(client.describe().watches.map((it) => it.path)).toEqual([`${path}/${id}`]);
  controller.abort();
  await shared;
  await admin.get('/');
  expect([observer.participants, observer.ownerOf('a')]).toEqual([[], undefined]);
  await group.share(['a'], work, { signal: controller.signal });
});

test('a function that begins to wait after its signal has aborted still hands its key over', async () => {
  const { path, join, waitForCounts } = setUp();
  await using client = cluster.connect();
  let startCount = 0;
  void client.group(path).share(['x', 'y'], async (owned) => {
    startCount++;
    await once(owned.signal, 'abort');
    await owned.stopped;
  });
  await until(() => startCount === 2, 'both keys run');
  await join('b', ['x', 'y']);
  await waitForCounts({ b: 1 });
});

test('a quota that rejects a longer list stops no key, and the list applies once it fits', async () => {
  const { path, join, waitForCounts, stops } = setUp();
  const { me } = await join('a', KEYS);
  await waitForCounts({ a: 6 });
  await admin.admin.setQuota(path, { maxBytes: 300 });
  me.setKeys([...KEYS, 'x'.repeat(255)]);
  await expect.poll(() => countOffers(path), { interval: 5 }).toBe(0);
  await admin.admin.setQuota(path, {});
  await waitForCounts({ a: 7 });
  expect(stops).toEqual([]);
});

test('a function that returns keeps its key, runs in the context of share, and may leave', async () => {
  await using group = admin.group(setUp().path);
  const me = await group.join();
  const storage = new AsyncLocalStorage();
  const controller = new AbortController();
  const calls: unknown[] = [];
  const shared = storage.run('mine', () =>
    me.share(['a'], () => calls.push(storage.getStore()), controller),
  );
  await until(() => calls.length > 0, 'the call');
  await expect(me.share(['b'], () => {})).rejects.toEqual(errorWith('INVALID_ARGUMENT'));
  expect(group.ownerOf('a')).toBeDefined();
  controller.abort();
  await shared;
  storage.disable();
  expect([calls, group.ownerOf('a')]).toEqual([['mine'], undefined]);
  await me.share(['b'], () => me.leave());
  await expect(me.share(['c'], () => {})).rejects.toEqual(errorWith('CLOSED'));
});

test('a group and an election observer use the root of their client', async () => {
  await admin.create('/apart');
  await using client = cluster.connect({ root: '/apart' });
  const group = client.group('/workers');
  const me = await group.join({ value: 'a' });
  await new Promise((onStarted) => void me.share(['key'], onStarted));
  await client.election('/election').campaign('b');
  const leaders = client.election('/election').observe()[Symbol.asyncIterator]();
  expect([getValues(group), String((await leaders.next()).value?.value)]).toEqual([['a'], 'b']);
  expect((await admin.list('/apart/workers/keys')).nodes).toHaveLength(1);
});

test('groups with one path in two namespaces each give out the same key', async () => {
  const { path } = setUp();
  await admin.admin.createNamespace('other');
  const owners = new Set<string>();
  for (const namespace of ['default', 'other']) {
    const client = cluster.connect({ namespace });
    onTestFinished(() => client.close());
    void client.group(path).share(['key'], () => owners.add(namespace));
  }
  await until(() => owners.size === 2, 'both run the key');
  expect((await admin.list(`${path}/keys`)).nodes).toHaveLength(1);
});

test('invalid keys are rejected before anything is shared', async () => {
  await using group = admin.group(setUp().path);
  const me = await group.join();
  const tooMany = Array.from({ length: 10_001 }, (_, i) => i);
  for (const keys of ['ab', null, [''], [{}], [Number.NaN], ['\ud800'], ['x'.repeat(256)], tooMany])
    await expect(me.share(keys as string[], () => {})).rejects.toEqual(
      errorWith('INVALID_ARGUMENT'),
    );
  expect(() => admin.group('/')).toThrow(errorWith('INVALID_ARGUMENT'));
});

test('the examples of the groups guide work', async () => {
  const AsyncFunction = (async () => undefined).constructor as new (
    ...texts: string[]
  ) => (...values: unknown[]) => Promise<void>;
  const client = cluster.connect();
  const lines: unknown[] = [];
  const shards = new Set<string>();
  const startConsumer = (key: string) => shards.add(key) && { close: () => shards.delete(key) };
  const find = (marker: string) => findBlock('docs/guides/groups.md', marker, 'js');
  const run = (code: string) =>
    new AsyncFunction('client', 'startConsumer', 'console', code)(client, startConsumer, {
      log: (line: unknown) => lines.push(line),
    });
  const sharing = run(`setImmediate(() => { ${find('.setKeys(')} });\n${find('.share(')}`);
  await until(() => shards.size === 65, 'all shards run');
  const observing = run(find('.observe('));
  await until(() => lines.length === 2, 'two lines');
  expect(lines).toEqual(['10.0.0.7:8080', ['10.0.0.7:8080']]);
  await Promise.all([client.close(), sharing, observing]);
  expect(shards.size).toBe(0);
});
