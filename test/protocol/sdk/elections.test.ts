/**
 * Tests the leader election recipe on a real cluster: which candidate leads, and what observers see
 * when leadership changes.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client, Leader } from '../../../src/client/index.js';
import { waitForWaiterCount } from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/test-cluster.js';

let cluster: TestCluster;
let paths = 0;

beforeAll(async () => {
  cluster = await startTestCluster();
});

afterAll(() => cluster.close());

function client(): Client {
  const made = cluster.connect();
  onTestFinished(() => made.close());
  return made;
}

const fresh = (): string => `/elections/${paths++}`;
const shown = (leader: Leader | undefined) => leader && String(leader.value);

test("an election exposes the leader's value, and leadership passes to candidates in arrival order", async () => {
  const [one, other] = [client(), client()];
  const path = fresh();
  const election = one.election(path);
  expect(await other.election(path).leader()).toBeUndefined();
  const first = await election.campaign('one');
  const second = other.election(path).campaign('other');
  await waitForWaiterCount(one, path, 2);
  expect(await other.election(path).leader()).toMatchObject({ fencingToken: first.fencingToken });
  await first.set('one again');
  expect(shown(await election.leader())).toBe('one again');
  await first.resign();
  const leadership = await second;
  expect(leadership.fencingToken).toBeGreaterThan(first.fencingToken);
  expect(shown(await election.leader())).toBe('other');
  await expect(first.set('too late')).rejects.toMatchObject({ code: 'CLOSED' });
  expect(first.signal.aborted).toBe(true);
  await leadership.resign();
  expect(await election.leader()).toBeUndefined();
});

test('an election observer sees each leader value, and undefined while there is no leader', async () => {
  const [one, watching] = [client(), client()];
  const path = fresh();
  const reader = watching.election(path).observe()[Symbol.asyncIterator]();
  const next = async () => shown((await reader.next()).value);
  expect(await next()).toBeUndefined();
  const leadership = await one.election(path).campaign('a');
  expect(await next()).toBe('a');
  await leadership.set('b');
  expect(await next()).toBe('b');
  await leadership.resign();
  expect(await next()).toBeUndefined();
  await reader.return!();
  expect(watching.describe().watches).toEqual([]);
});

test('a slow election observer skips intermediate values and gets the latest', async () => {
  const [one, watching] = [client(), client()];
  const path = fresh();
  await using leadership = await one.election(path).campaign('0');
  // A watch starts from its member's current state. This read makes that member catch up first.
  await watching.election(path).leader();
  const reader = watching.election(path).observe()[Symbol.asyncIterator]();
  expect(shown((await reader.next()).value)).toBe('0');
  for (let i = 1; i <= 50; i++) await leadership.set(`${i}`);
  const { modifyRevision } = (await watching.list(path)).nodes[0]!.stat;
  await expect
    .poll(() => watching.describe().watches[0]!.revision)
    .toBeGreaterThanOrEqual(modifyRevision);
  const value = shown((await reader.next()).value);
  expect(['50', '1']).toContain(value);
  if (value === '1') expect(shown((await reader.next()).value)).toBe('50');
  await reader.return!();
});

test('observing an election ends when its signal is aborted or its client is closed', async () => {
  const watching = client();
  const stop = new AbortController();
  const path = fresh();
  const count = async (signal?: AbortSignal): Promise<number> => {
    let seen = 0;
    for await (const _ of watching.election(path).observe({ signal })) seen++;
    return seen;
  };
  const counts = [count(stop.signal), count()];
  await expect.poll(() => watching.describe().watches.filter((each) => each.isLive).length).toBe(2);
  stop.abort();
  expect(await counts[0]).toBe(1);
  await watching.close();
  expect(await counts[1]).toBe(1);
});

test('election.run campaigns again after losing leadership, and resigns when its work is done', async () => {
  const [one, other] = [client(), client()];
  const path = fresh();
  const tokens: number[] = [];
  const result = one.election(path).run(async ({ signal, fencingToken }) => {
    tokens.push(fencingToken);
    if (tokens.length > 1) return 'done';
    const lost = new Promise((resolve) => signal.addEventListener('abort', resolve));
    const { nodes } = await other.list(path);
    await other.delete(nodes[0]!.path);
    await lost;
    throw new Error('an error thrown after leadership was lost must not become the result');
  });
  await expect(result).resolves.toBe('done');
  expect(tokens[1]).toBeGreaterThan(tokens[0]!);
  expect(await other.election(path).leader()).toBeUndefined();
});

test('election.run rejects with the error of its work, and stops campaigning when aborted', async () => {
  const [one, other] = [client(), client()];
  const path = fresh();
  const failing = one.election(path).run(() => Promise.reject(new Error('mine')), { value: 'a' });
  await expect(failing).rejects.toThrow('mine');
  const leading = await other.election(path).campaign('b');
  const abort = new AbortController();
  const { signal } = abort;
  const waiting = one.election(path).run(async () => 'never', { signal });
  await waitForWaiterCount(one, path, 2);
  abort.abort();
  await expect(waiting).rejects.toMatchObject({ code: 'ABORTED' });
  await leading.resign();
});

test('aborting election.run signals its work to stop, and keeps leadership until the work has finished', async () => {
  const [one, other] = [client(), client()];
  const path = fresh();
  const abort = new AbortController();
  let leader: string | undefined;
  const { signal: asked } = abort;
  const run = async ({ signal }: { readonly signal: AbortSignal }): Promise<string> => {
    queueMicrotask(() => abort.abort());
    await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
    leader = shown(await other.election(path).leader());
    return 'in order';
  };
  const result = one.election(path).run(run, { value: 'me', signal: asked });
  await expect(result).resolves.toBe('in order');
  expect(leader).toBe('me');
});
