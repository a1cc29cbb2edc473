/**
 * Tests that an invalid argument fails only its own call, immediately and with an error that names
 * the argument.
 */
import { createServer } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ids } from '../../../src/client/index.js';
import type { Client } from '../../../src/client/types.js';
import { startTestCluster, type TestCluster } from '../../support/test-cluster.js';

let cluster: TestCluster;
let client: Client;
const refusal = (message: RegExp) =>
  expect.objectContaining({
    code: 'INVALID_ARGUMENT',
    outcome: 'not-applied',
    message: expect.stringMatching(message),
  });
const wrong = <T>(value: unknown): T => value as T;
const PLACE = { address: '10.0.0.1', port: 80 };

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
  await client.create('/a', 'x');
});

afterAll(() => cluster.close());

/** Asserts that the client's connection, which all calls share, survived the invalid call. */
async function isUnharmed(): Promise<void> {
  expect(client.state).toBe('READY');
  expect(client.describe().endpoints.map(({ use }) => use)).toEqual(['current']);
}

describe('an SDK call with an invalid argument', () => {
  const calls: readonly (readonly [string, RegExp, (it: Client) => Promise<unknown>])[] = [
    ['a numeric path', /get\.path\b.*\b5\b/, (it) => it.get(wrong(5))],
    ['a null path', /get\.path\b.*null/, (it) => it.get(wrong(null))],
    ['an object as data', /data/, (it) => it.set('/a', wrong({ a: 1 }))],
    ['undefined data', /data/, (it) => it.set('/a', wrong(undefined))],
    ['a null version', /set\.version: .*null/, (it) => it.set('/a', '', { version: wrong(null) })],
    ['a fractional version', /set\.version/, (it) => it.set('/a', '', { version: 1.5 })],
    ['an unknown node kind', /create\.kind/, (it) => it.create('/b', '', { kind: wrong('bogus') })],
    ['a negative TTL', /create\.ttlMs/, (it) => it.create('/b', '', { kind: 'ttl', ttlMs: -1 })],
    ['a numeric ACL', /create\.acl\b/, (it) => it.create('/b', '', { acl: wrong(5) })],
    [
      'a string as ACL permissions',
      /acl\[0\]\.permissions/,
      (it) => it.setAcl('/a', [{ scheme: 'world', id: 'anyone', permissions: wrong('rw') }]),
    ],
    ['a negative limit', /list\.limit/, (it) => it.list('/', { limit: -1 })],
    ['a numeric page token', /list\.after/, (it) => it.list('/', { after: wrong(5) })],
    ['an unknown consistency', /consistency/, (it) => it.get('/a', { consistency: wrong('bogus') })],
    ['a null timeout', /timeoutMs/, (it) => it.get('/a', { timeoutMs: wrong(null) })],
    ['a plain object as signal', /signal/, (it) => it.set('/a', '', { signal: wrong({}) })],
    ['a string as guard owner', /owner/, (it) => it.transact((t) => t.check('/a', { owner: wrong('x') }))],
    [
      'a misspelled guard condition',
      /verson/,
      (it) => it.transact((t) => t.check('/a', wrong({ verson: 3 })).set('/a', 'y')),
    ],
    [
      'an async transaction builder',
      /async/,
      (it) => it.transact(wrong(async () => Promise.reject(new Error('unheard')))),
    ],
    [
      'a numeric tag value',
      /tags\.v\b.*string/,
      (it) => it.register('web', { ...PLACE, tags: wrong({ v: 7 }) }),
    ],
    ['a string as target', /target/, (it) => it.register('web', wrong('8080'))],
    ['a string as port', /register\.port/, (it) => it.register('web', { port: wrong('80') })],
    ['a negative weight', /register\.weight/, (it) => it.register('web', { ...PLACE, weight: -1 })],
    ['an unknown state', /state/, (it) => it.register('web', { ...PLACE, state: wrong('bogus') })],
    ['an empty id', /id/, (it) => it.register('web', PLACE, { id: '' })],
    ['a numeric service name', /service/, (it) => it.register(wrong(5), PLACE)],
    ['NaN as grace period', /graceMs/, (it) => it.register('web', PLACE, { graceMs: Number.NaN })],
    ['NaN as session timeout', /timeoutMs/, (it) => it.session({ timeoutMs: Number.NaN })],
    [
      'a numeric tag value in a filter',
      /filter\.tags\.a/,
      (it) => it.instances('web', { filter: { tags: wrong({ a: 1 }) } }),
    ],
    [
      'a string as filter states',
      /states/,
      (it) => it.instances('web', { filter: { states: wrong('UP') } }),
    ],
    ['a negative incarnation', /incarnation/, (it) => it.deregister('web', 'x', { incarnation: -1 })],
    ['a string as session ID', /session/, (it) => it.admin.revokeSession(wrong('x'))],
    [
      'a Date as drain expiry',
      /until/,
      (it) => it.admin.drain('web', 'x', { until: wrong(new Date()) }),
    ],
    ['NaN as quota', /maxNodes/, (it) => it.admin.setQuota('/a', { maxNodes: Number.NaN })],
    [
      'a numeric settings field',
      /fields\.a/,
      (it) => it.admin.setService('web', { fields: wrong({ a: 5 }) }),
    ],
    ['a missing lock path', /lock.*path.*string/, async (it) => it.lock(wrong(undefined))],
    ['a numeric election path', /path.*string/, async (it) => it.election(wrong(5))],
    ['a missing semaphore limit', /\blimit\b/, async (it) => it.semaphore('/s', wrong(undefined))],
    ['a missing lock callback', /\bfn\b/, (it) => it.lock('/l').run(wrong(undefined))],
    [
      'a missing semaphore callback',
      /\bfn\b/,
      (it) => it.semaphore('/s', { limit: 1 }).run(wrong(undefined)),
    ],
    ['a missing transaction builder', /\bbuild\b/, (it) => it.transact(wrong(undefined))],
    [
      'a guard without conditions',
      /\bconditions\b/,
      (it) => it.transact((t) => t.check('/a', wrong(undefined))),
    ],
    ['missing service settings', /\bsettings\b/, (it) => it.admin.setService('web', wrong(undefined))],
    ['missing quota limits', /\blimits\b/, (it) => it.admin.setQuota('/a', wrong(undefined))],
    ['a missing instance to preview', /\binstance\b/, (it) => it.admin.previewRegister(wrong(undefined))],
    ['missing token options', /\bterms\b/, (it) => it.admin.access.createToken('ann', wrong(undefined))],
    ['a missing rule change to preview', /\bchange\b/, (it) => it.admin.access.preview(wrong(undefined))],
    ['a missing client for ids()', /\bclient\b/, () => ids(wrong(undefined), 'orders')],
  ];

  test.each(calls)('rejects %s with an INVALID_ARGUMENT error that names the argument', async (_what, message, call) => {
    await expect(call(client)).rejects.toEqual(refusal(message));
    await isUnharmed();
  });

  test('SDK calls rejected for invalid arguments leave the tree and the catalog unchanged', async () => {
    const node = await client.get('/a');
    expect(node?.stat.version).toBe(0);
    expect(await client.get('/b')).toBeUndefined();
    expect(await client.services()).toEqual([]);
  });
});

describe('client.watch() with an invalid argument', () => {
  test.each([
    [/path/, 5, {}],
    [/scope/, '/a', { scope: 'bogus' }],
    [/from/, '/a', { from: -1 }],
    [/from/, '/a', { from: 'then' }],
    [/buffer/, '/a', { buffer: Number.NaN }],
    [/onOverflow/, '/a', { onOverflow: 'bogus' }],
    [/signal/, '/a', { signal: {} }],
  ])('client.watch() throws an INVALID_ARGUMENT error that names the invalid argument: %s', async (message, path, options) => {
    expect(() => client.watch(wrong(path), wrong(options))).toThrow(refusal(message));
    await isUnharmed();
  });

  test('watch.subscribe() throws INVALID_ARGUMENT if the listener is not a function', () => {
    const watch = client.watch('/a');
    expect(() => watch.subscribe(wrong(undefined))).toThrow(refusal(/listener/));
    void watch.close();
  });
});

describe('a registration with invalid input', () => {
  test('a registration rejects an invalid update, stays unchanged, and still accepts a valid one', async () => {
    const mine = await client.register('steady', PLACE);
    for (const patch of [{ tags: { a: 5 } }, { id: 'other' }, { service: 'x' }, { bogus: 1 }]) {
      await expect(mine.set(wrong(patch))).rejects.toEqual(refusal(/./));
    }
    await expect(mine.set({ state: wrong('bogus') })).rejects.toEqual(refusal(/state/));
    await expect(mine.set({ weight: 7 })).resolves.toMatchObject({ weight: 7, tags: {} });
    expect(mine.state).toBe('REGISTERED');
    await expect(mine.drain({ waitMs: Number.NaN })).rejects.toEqual(refusal(/waitMs/));
    await mine.close();
  });

  test('register() with a server that never listens ends on timeout or abort, and removes its event listeners', async () => {
    const server = createServer();
    const before = server.listenerCount('listening');
    const late = client.register('never', server, { timeoutMs: 50 });
    await expect(late).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'not-applied' });
    const abort = new AbortController();
    const left = client.register('never', server, { signal: abort.signal });
    abort.abort();
    await expect(left).rejects.toMatchObject({ code: 'ABORTED' });
    expect(server.listenerCount('listening')).toBe(before);
    expect(server.listenerCount('error')).toBe(0);
  });
});

describe('a discovery view with invalid input', () => {
  test('a discovery view rejects an invalid option with an error that names it', async () => {
    const view = client.discover('viewed');
    const mine = await client.register('viewed', PLACE);
    await view.ready();
    const never = Number.POSITIVE_INFINITY;
    await expect(view.ready({ timeoutMs: never })).rejects.toEqual(refusal(/timeoutMs/));
    await expect(view.ready({ min: Number.NaN })).rejects.toEqual(refusal(/min/));
    const call = view.run(async () => 1, { timeoutMs: never });
    await expect(call).rejects.toEqual(refusal(/timeoutMs/));
    expect(() => view.subscribe(wrong(undefined))).toThrow(refusal(/listener/));
    expect(() => client.discover('web', wrong({ filter: { states: 'UP' } }))).toThrow(
      refusal(/states/),
    );
    await mine.close();
  });

  test('run() accepts a callback that returns synchronously', async () => {
    const view = client.discover('quick');
    const mine = await client.register('quick', PLACE);
    await view.ready();
    await expect(view.run(wrong(() => 5))).resolves.toBe(5);
    expect(view.describe().instances[0]?.active).toBe(0);
    await mine.close();
  });
});
