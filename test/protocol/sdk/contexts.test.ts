/**
 * Tests that an application's callbacks run in the async context in which they were registered, not
 * in the context of whichever request is active when an event arrives.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client, ClientLogger } from '../../../src/client/index.js';
import { startTestCluster, type TestCluster } from '../../support/test-cluster.js';

const request = new AsyncLocalStorage<string>();
const PLACE = { address: '10.0.0.1', port: 80 };

let cluster: TestCluster;
let client: Client;
let other: Client;
/** The async contexts in which each named callback has run. */
const seen = new Map<string, Set<string | undefined>>();
const note = (what: string) => (): void => {
  const contexts = seen.get(what) ?? new Set();
  seen.set(what, contexts.add(request.getStore()));
};

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  other = cluster.connect();
  await other.create('/n', '0');
});

afterAll(() => cluster.close());

test('each SDK callback runs in the async context in which it was registered', async () => {
  const logger = Object.fromEntries(
    ['debug', 'info', 'warn', 'error'].map((level) => [level, note('log')]),
  ) as unknown as ClientLogger;
  client = request.run('start', () => cluster.connect({ logger, learnMembers: false }));
  // This request opens the connection that all later requests share.
  await request.run('first', () => client.get('/n'));
  const inSecond = request.run('second', async () => {
    client.watch('/n').subscribe(note('watch'), note('end of a watch'));
    const parse = (text: string) => {
      note('parse')();
      return text;
    };
    const value = client.value('/n', { parse });
    value.subscribe(note('value'));
    const view = client.discover('web');
    view.subscribe(note('view'));
    view.watchCalls(note('call'));
    view.watchHealth(note('health'));
    const session = await client.session();
    session.signal.addEventListener('abort', note('session'));
    const held = await client.lock('/l').acquire();
    held.signal.addEventListener('abort', note('lock'));
    const registration = await client.register('web', PLACE, { id: 'a' });
    registration.signal.addEventListener('abort', note('registration'));
    for await (const { type } of client.watch('/n')) {
      note('loop')();
      if (type === 'change') break;
    }
    return { view, session };
  });
  await expect.poll(() => seen.has('loop')).toBe(true);
  await other.set('/n', '1');
  const { view, session } = await inSecond;
  await request.run('third', async () => {
    await view.ready();
    for (let i = 0; i < 20; i++)
      await view.run(() => Promise.reject(new Error('x'))).catch(() => {});
    await other.delete((await other.list('/l')).nodes[0]!.path);
    await other.admin.revokeSession(session.id);
    await other.deregister('web', 'a');
    const ends = ['lock', 'session', 'registration', 'health'];
    await expect.poll(() => ends.filter((end) => !seen.has(end))).toEqual([]);
    await client.close();
  });
  const { log, ...others } = Object.fromEntries([...seen].map(([what, ids]) => [what, [...ids]]));
  expect(log).toEqual(['start']);
  expect(others).toEqual(Object.fromEntries(Object.keys(others).map((what) => [what, ['second']])));
  expect(Object.keys(others).length).toBe(11);
});
