/** The conformance of every SDK in values, ephemeral nodes, locks and groups. */
import { hostname } from 'node:os';
import { expect } from 'vitest';
import { listRunningKeys } from '../../../support/sdks/key-history.js';
import { eventually, type Fields } from '../../../support/sdks/program.js';
import { type Scenario, useSharedCluster } from '../../../support/sdks/shared-cluster.js';

const scenario = useSharedCluster();

const untilQueued = ({ client, path }: Scenario, length: number) =>
  eventually(async () => expect((await client.list(path)).nodes).toHaveLength(length));

scenario('values are written, compared and deleted, with typed errors', async (it) => {
  const { program, client } = it;
  const path = `${it.path}/deep/flag`;
  const expectRejection = async (op: string, args: Fields, code: string) =>
    expect(await program.fail(op, args)).toMatchObject({ code, outcome: 'not-applied' });
  expect(await program.call('get', { path })).toEqual({ node: null });
  expect(await program.call('put', { path, data: 'é' })).toEqual({ version: 0 });
  expect(await program.call('get', { path })).toEqual({ node: { path, data: 'é', version: 0 } });
  expect(await program.call('put', { path, data: '', version: 0 })).toEqual({ version: 1 });
  await expectRejection('put', { path, data: 'late', version: 0 }, 'BAD_VERSION');
  await expectRejection('put', { path: `${path}2`, data: '', version: 0 }, 'NO_NODE');
  await expectRejection('delete', { path, version: 0 }, 'BAD_VERSION');
  await expectRejection('create', { path, data: '' }, 'NODE_EXISTS');
  await expectRejection('delete', { path: it.path }, 'NOT_EMPTY');
  await expectRejection('get', { path: '/a//b' }, 'INVALID_ARGUMENT');
  expect(await program.call('get', { path })).toEqual({ node: { path, data: '', version: 1 } });
  await program.call('delete', { path, version: 1 });
  await program.call('delete', { path: it.path, recursive: true });
  expect(await client.get(it.path)).toBeUndefined();
});

scenario('sequential nodes are listed and watched beyond one page', async (it) => {
  const { program, client, path } = it;
  const first = await program.call('create', { path: `${path}/n-`, data: 'x', sequential: true });
  expect(first).toEqual({ path: `${path}/n-0000000000` });
  const data = 'y'.repeat(1_000);
  for (let batch = 0; batch < 11; batch++)
    await client.transact((t) => {
      for (let i = 0; i < 100; i++) t.create(`${path}/n-`, data, { sequential: true });
    });
  const { nodes } = await program.call('list', { path });
  expect(new Set(nodes.map((node: Fields) => node.path)).size).toBe(1_101);
  expect([nodes.length, nodes[0].data, nodes.at(-1).data]).toEqual([1_101, 'x', data]);
  const watch = await program.open('watch', { path, scope: 'children' });
  expect((await watch.until('snapshot')).nodes).toHaveLength(1_101);
});

scenario('a watch has every change in order, and a cached value follows', async (it) => {
  const { program, client } = it;
  const path = `${it.path}/a/b`;
  await client.put(`${it.path}/a`, '');
  const watch = await program.open('watch', { path: it.path, scope: 'subtree' });
  expect((await watch.until('snapshot')).nodes).toHaveLength(2);
  const value = await program.open('value', { path });
  const untilValue = (data: string | null) =>
    eventually(async () => expect(await value.call('readValue')).toEqual({ data, stale: false }));
  await untilValue(null);
  const texts = Array.from({ length: 50 }, (_, i) => `${i}`);
  await client.create(path, 'new');
  await Promise.all(texts.map((text) => client.set(path, text)));
  await untilValue('49');
  await client.delete(path);
  await untilValue(null);
  await watch.until('deleted');
  expect(
    watch.filter('created', 'changed', 'deleted').map(({ event, node }) => `${event} ${node.data}`),
  ).toEqual(['created new', ...texts.map((text) => `changed ${text}`), 'deleted 49']);
});

scenario('an ephemeral node has one owner, and reports its loss', async (it) => {
  const { program, client } = it;
  const path = `${it.path}/owner`;
  const node = await program.open('ephemeral', { path, data: 'me' });
  expect(await client.get(path)).toMatchObject({ stat: { kind: 'ephemeral', dataLength: 2 } });
  expect(await program.fail('ephemeral', { path, data: '' })).toMatchObject({
    code: 'NODE_EXISTS',
  });
  await node.call('close');
  expect([await client.get(path), node.events]).toEqual([undefined, []]);
  const worker = await program.open('ephemeral', { path, data: '', sequential: true });
  expect(worker.result).toEqual({ path: `${path}0000000001` });
  await client.admin.revokeSession((await client.get(worker.result.path))!.stat.owner);
  await worker.until('lost');
  await untilQueued(it, 0);
});

scenario('a lock excludes that of Node.js, and reports its loss', async (it) => {
  const { program, client, path } = it;
  const lock = { kind: 'lock', path };
  const first = await client.lock(path).acquire();
  // A wait that ends before the member's first response has another reason.
  for (const timeoutMs of [0, 1_500])
    await eventually(async () =>
      expect(await program.fail('hold', { ...lock, timeoutMs })).toMatchObject({
        code: 'TIMEOUT',
        reason: 'LOCK_HELD',
      }),
    );
  await untilQueued(it, 1);
  const waiting = program.open('hold', lock);
  await untilQueued(it, 2);
  const { queues } = await client.admin.queues({ path });
  expect(queues[0]!.contenders[1]).toMatchObject({ state: 'waiting', host: hostname() });
  const releasedAt = Date.now();
  await first.release();
  const held = await waiting;
  expect(held.result.at).toBeGreaterThanOrEqual(releasedAt);
  expect(held.result.fencingToken).toBeGreaterThan(first.fencingToken);
  await expect(client.lock(path).acquire({ timeoutMs: 0 })).rejects.toMatchObject({
    reason: 'LOCK_HELD',
  });
  await held.call('close');
  expect([(await client.list(path)).nodes, held.events]).toEqual([[], []]);
  const tried = await program.open('hold', { ...lock, timeoutMs: 0 });
  await client.delete((await client.list(path)).nodes[0]!.path);
  await tried.until('lost');
});

scenario('a semaphore shares its permits with Node.js', async ({ program, client, path }) => {
  const semaphore = { kind: 'semaphore', path, limit: 2 };
  const permit = await client.semaphore(path, { limit: 2 }).acquire();
  await program.call('hold', semaphore);
  expect(await program.fail('hold', { ...semaphore, timeoutMs: 0 })).toMatchObject({
    reason: 'LOCK_HELD',
  });
  const waiting = program.call('hold', semaphore);
  await permit.release();
  await waiting;
});

scenario('leadership passes to Node.js, and both see the leader', async (it) => {
  const { program, client, path } = it;
  expect(await program.call('leader', { path })).toEqual({ value: null });
  const leadership = await program.open('hold', { kind: 'election', path, value: 'first' });
  const campaign = client.election(path).campaign('second');
  await untilQueued(it, 2);
  expect(String((await client.election(path).leader())?.value)).toBe('first');
  expect(await program.call('leader', { path })).toEqual({ value: 'first' });
  await leadership.call('close');
  await using _ = await campaign;
  expect(await program.call('leader', { path })).toEqual({ value: 'second' });
});

scenario('keys move to a worker of Node.js only after their work has returned', async (it) => {
  const { program, client, path } = it;
  const keys = ['a', 'b', 'c/d', 'é'];
  const share = await program.open('share', { path, keys });
  const untilRunning = (count: number) =>
    eventually(() => expect(listRunningKeys(share)).toHaveLength(count));
  await untilRunning(4);
  const startedAt = new Map<string, number>();
  await using participation = await client.group(path).join();
  void participation.share(keys, ({ key }) => startedAt.set(key, Date.now() + 1));
  await untilRunning(2);
  await share.call('setKeys', { keys: [...keys, 'own'] });
  await eventually(() => expect(listRunningKeys(share)).toContain('own'));
  await share.call('close');
  expect(listRunningKeys(share)).toEqual([]);
  await eventually(() => expect(startedAt.size).toBe(4));
  for (const { key, at } of share.filter('stop').filter((stop) => stop.key !== 'own'))
    expect(startedAt.get(key)).toBeGreaterThanOrEqual(at);
});

scenario('closing the client gives up everything at once', async (it) => {
  const { program, client, service, path } = it;
  await program.call('register', { service });
  await program.call('ephemeral', { path: `${path}/node`, data: '' });
  await program.call('hold', { kind: 'lock', path: `${path}/lock` });
  await using _ = await client.lock(`${path}/taken`).acquire();
  const waiting = program.fail('hold', { kind: 'lock', path: `${path}/taken` });
  await untilQueued({ ...it, path: `${path}/taken` }, 2);
  await program.call('watch', { path, scope: 'subtree' });
  const share = await program.open('share', { path: `${path}/group`, keys: ['a'] });
  await share.until('start');
  await program.end();
  await waiting;
  const { nodes } = await client.list(path, { recursive: true });
  expect(nodes.filter(({ stat }) => stat.kind === 'ephemeral')).toHaveLength(1);
  expect(listRunningKeys(share)).toEqual([]);
  await eventually(async () =>
    expect(await client.admin.departures(service)).toMatchObject([{ reason: 'closed' }]),
  );
});
