/**
 * Tests `client.value()`: what the reader of a watched value sees when the cluster is healthy,
 * unreachable or lagging, and when the node holds invalid data.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client, ValueSnapshot } from '../../../src/client/index.js';
import { startTestCluster, type TestCluster } from '../../support/test-cluster.js';

let cluster: TestCluster;
let client: Client;
let paths = 0;
const fresh = (): string => `/config/v${paths++}`;

interface Limits {
  readonly rps: number;
}

/** Parses like a schema validator: throws if the text is not a valid `Limits` object. */
function parseLimits(text: string): Limits {
  const found = JSON.parse(text) as Partial<Limits>;
  if (typeof found.rps !== 'number') throw new TypeError('rps must be a number');
  return { rps: found.rps };
}

beforeAll(async () => {
  cluster = await startTestCluster();
  client = cluster.connect();
});

afterAll(() => cluster.close());

test('a watched value is parsed and available after ready(), and reflects every change', async () => {
  const path = fresh();
  await client.put(path, '{"rps":100}');
  await using limits = await client.value(path, { parse: parseLimits }).ready();
  expect([limits.value, limits.state, limits.ageMs]).toEqual([{ rps: 100 }, 'LIVE', 0]);
  const seen: (number | undefined)[] = [];
  using _listening = limits.subscribe(({ value }) => seen.push(value?.rps));
  const { revision } = await client.put(path, '{"rps":200}');
  await expect.poll(() => limits.value?.rps).toBe(200);
  expect([limits.revision, seen]).toEqual([revision, [100, 200]]);
});

test('a watched value is a string without a parser; iteration yields the current value first and ends on close', async () => {
  const path = fresh();
  await client.put(path, 'a');
  const name = client.value(path);
  const seen: ValueSnapshot<string>[] = [];
  for await (const snapshot of name) {
    seen.push(snapshot);
    if (snapshot.value === 'a') await client.put(path, 'b');
    else await name.close();
  }
  expect(seen.map(({ value }) => value)).toEqual(['a', 'b']);
  expect([name.state, name.value]).toEqual(['CLOSED', 'b']);
  expect(client.describe().watches.filter((watch) => watch.path === path)).toEqual([]);
});

test('a watched value is CONFIRMED_EMPTY while its node does not exist, and LIVE while it does', async () => {
  const path = fresh();
  await using flag = await client.value(path).ready();
  expect([flag.value, flag.state]).toEqual([undefined, 'CONFIRMED_EMPTY']);
  await client.put(path, 'on');
  await expect.poll(() => [flag.value, flag.state]).toEqual(['on', 'LIVE']);
  await client.delete(path);
  await expect.poll(() => [flag.value, flag.state]).toEqual([undefined, 'CONFIRMED_EMPTY']);
});

test('a watched value keeps its last valid value on a parse error, reports the error, and recovers', async () => {
  const path = fresh();
  await client.put(path, '{"rps":1}');
  await using limits = await client.value(path, { parse: parseLimits }).ready();
  await client.put(path, '{"rps":"many"}');
  await expect.poll(() => limits.error?.message).toContain('rps must be a number');
  expect(limits.value).toEqual({ rps: 1 });
  await client.put(path, '{"rps":2}');
  await expect.poll(() => [limits.value?.rps, limits.error]).toEqual([2, undefined]);
});

test('ready() rejects with INVALID_ARGUMENT when the initial data cannot be parsed', async () => {
  const path = fresh();
  await client.put(path, 'nonsense');
  await using limits = client.value(path, { parse: parseLimits });
  const failure = expect.objectContaining({ code: 'INVALID_ARGUMENT', cause: expect.any(Error) });
  await expect(limits.ready()).rejects.toEqual(failure);
});

test('a watched value stays PENDING and ready() times out while no member responds', async () => {
  const own = await startTestCluster({ members: 1 });
  onTestFinished(() => own.close());
  const far = own.connect();
  own.pause('r1');
  await using value = far.value('/config/x');
  await expect(value.ready({ timeoutMs: 200 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  expect([value.state, value.value]).toEqual(['PENDING', undefined]);
  own.resume('r1');
});

test('a watched value closes with its client, and client.value() rejects an invalid path', async () => {
  const own = cluster.connect();
  const value = await own.value(fresh()).ready();
  await own.close();
  expect(value.state).toBe('CLOSED');
  await expect(value.ready()).rejects.toMatchObject({ code: 'CLOSED' });
  expect(() => client.value('config')).toThrowErrorMatchingInlineSnapshot(
    `[RollcallError: INVALID_ARGUMENT: path must start with /]`,
  );
});
