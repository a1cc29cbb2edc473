/** Tests that a write does not make a member build more responses than its client consumes. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ClientMemory } from '../../../../src/common/admission/client-memory.js';
import { NO_SESSION } from '../../../../src/common/model/id-types.js';
import type { Delivery } from '../../../../src/server/member/member-api.js';
import { estimateResponseBytes } from '../../../../src/server/member/queries/response-size.js';
import type { Query } from '../../../../src/server/member/read-query-types.js';
import { collectGarbage } from '../../../support/runner/garbage-collection.js';
import { create, register, set } from '../../../support/state/driver.js';
import { SingleMemberCluster, type TestClient } from './support.js';

const MIB = 1024 * 1024;
const LARGE = 'x'.repeat(100_000);
const READ_COUNT = 200;
const times = <T>(count: number, make: (i: number) => T) =>
  Array.from({ length: count }, (_, i) => make(i));

const GET: Query = { type: 'get', path: '/large' };
const LIST: Query = { type: 'list', path: '/queue', after: '', limit: 0, withData: false };
const LARGE_READS: Readonly<Record<string, Query>> = {
  'a large value': GET,
  'a list of many nodes': LIST,
  'a list of large values': { ...LIST, path: '/', withData: true },
  'a subtree': { type: 'subtree', path: '/', after: '', limit: 0, withData: true },
  'the names of many nodes': { type: 'names', path: '/queue' },
  'a batch': { type: 'batch', queries: [GET, GET] },
  'a history': { type: 'history', path: '/large' },
  instances: { type: 'instances', service: 'web', after: undefined, limit: 0 },
};

function createCluster(memoryBytes = 88 * MIB) {
  const memory = new ClientMemory(memoryBytes);
  const cluster = SingleMemberCluster.elected({}, memory);
  const other = cluster.connect();
  for (const path of ['/large', '/queue', '/flag']) other.write(create(path));
  other.write(set('/large', LARGE));
  for (let i = 0; i < 1_000; i++) other.write(create(`/queue/node-${i}`));
  for (let i = 0; i < 100; i++) other.write(register('web', `i${i}`, { isStatic: true }));
  cluster.turn();
  const readFlag = () => Buffer.from(cluster.core.tree.get('/flag')!.data).toString();
  return { cluster, memory, other, readFlag, client: cluster.connect() };
}

function stall(client: TestClient): void {
  client.bufferedBytes = Number.POSITIVE_INFINITY;
}

function readAll(cluster: SingleMemberCluster, client: TestClient, count: number): Delivery[] {
  client.bufferedBytes = 0;
  client.attachment.drained();
  const listResponses = () => client.deliveries.filter((delivery) => 'id' in delivery);
  for (let i = 0; i < count && listResponses().length < count; i++) cluster.turn();
  return listResponses();
}

const getRevision = (delivery: Delivery) => ('revision' in delivery ? delivery.revision : NaN);

test.each(Object.entries(LARGE_READS))(
  'a write waits until its client consumes the earlier reads of %s, which do not observe it',
  (_, query) => {
    const { cluster, memory, client, readFlag } = createCluster();
    stall(client);
    const ids = times(READ_COUNT, () => client.sendQuery(query, { linearizable: true }));
    ids.push(client.write(set('/flag', 'new')));
    cluster.turn();
    expect(readFlag()).toBe('');

    const responses = readAll(cluster, client, ids.length);
    expect(responses).toMatchObject(ids.map((id) => ({ id })));
    const writeRevision = getRevision(responses.pop()!);
    expect(responses.filter((it) => !(getRevision(it) < writeRevision))).toEqual([]);
    expect(readFlag()).toBe('new');
    expect(memory.used).toBe(0);
  },
);

test('small reads do not delay the writes between them', () => {
  const { cluster, client } = createCluster();
  const { revision } = cluster.core.tree;
  stall(client);
  for (let i = 0; i < 100; i++) {
    client.read('/flag', { linearizable: true });
    client.sendQuery({ ...LIST, path: '/' }, { linearizable: true });
    client.write(set('/flag', `${i}`));
  }
  cluster.turn();
  expect(cluster.core.tree.revision).toBe(revision + 100);
});

test('the handshake of a session waits for earlier reads like a write', () => {
  const { cluster, client } = createCluster();
  stall(client);
  times(READ_COUNT, () => client.sendQuery(LIST, { linearizable: true }));
  client.open(1);
  cluster.turn();
  expect(cluster.core.tree.sessionCount).toBe(0);
  expect(readAll(cluster, client, READ_COUNT + 1).at(-1)).toMatchObject({
    outcome: { type: 'attached' },
  });
});

test("a write waits for reads of a value that the client's previous write enlarges", () => {
  const { cluster, client, readFlag } = createCluster();
  stall(client);
  client.write(set('/flag', LARGE));
  times(READ_COUNT, () => client.read('/flag', { linearizable: true }));
  client.write(set('/flag', 'new'));
  cluster.turn();
  expect(readFlag()).toBe(LARGE);
  expect(readAll(cluster, client, READ_COUNT + 2).filter((it) => it.type === 'failure')).toEqual(
    [],
  );
});

test("reads that another client's write has enlarged fail when the memory for clients is used up", () => {
  const { cluster, memory, client, other, readFlag } = createCluster(4 * MIB);
  stall(client);
  client.read('/flag');
  cluster.turn();
  other.write(set('/flag', LARGE));
  times(READ_COUNT, () => client.read('/flag', { linearizable: true }));
  client.write(set('/flag', 'new'));
  cluster.turn();
  expect(readFlag()).toBe('new');
  expect(memory.used).toBeLessThan(memory.limit);
  const failures = readAll(cluster, client, READ_COUNT + 2).filter((it) => it.type === 'failure');
  expect(failures.length).toBeGreaterThan(READ_COUNT / 2);
  expect(new Set(failures.map(({ code }) => code))).toEqual(new Set(['OVERLOADED']));
  expect(memory.used).toBe(0);
});

test('waiting writes count as memory of their client, and are rejected beyond its share', () => {
  const { cluster, memory, client } = createCluster(4 * MIB);
  stall(client);
  times(READ_COUNT, () => client.sendQuery(LIST));
  times(100, () => client.write(set('/flag', LARGE)));
  cluster.turn();
  expect(memory.used).toBeGreaterThan(MIB);
  expect(memory.used).toBeLessThan(memory.limit);
  expect(readAll(cluster, client, READ_COUNT + 100).at(-1)).toMatchObject({ code: 'OVERLOADED' });
});

test('a write whose deadline passes while it waits is not applied', () => {
  const { cluster, client, readFlag } = createCluster();
  stall(client);
  times(READ_COUNT, () => client.sendQuery(LIST));
  client.write(set('/flag', 'late'), 0, 100);
  cluster.advance(200);
  expect(readAll(cluster, client, READ_COUNT + 1).at(-1)).toMatchObject({ code: 'TIMEOUT' });
  cluster.advance(200);
  expect(readFlag()).toBe('');
});

test('a waiting request to close the session is applied when its client disconnects', () => {
  const { cluster, memory } = createCluster();
  const client = cluster.connectSession(1);
  stall(client);
  times(READ_COUNT, () => client.sendQuery(LIST));
  client.write({ kind: 'closeSession' }, 1);
  cluster.turn();
  expect(cluster.core.tree.sessionCount).toBe(1);
  client.attachment.close('local');
  cluster.turn();
  expect(cluster.core.tree.sessionCount).toBe(0);
  expect(memory.used).toBe(0);
});

test.each([true, false])(
  'a member retains no response that it has sent (ordered connection: %s)',
  async (ordered) => {
    const { cluster } = createCluster();
    const client = cluster.connect({ ordered });
    times(10, () => client.sendQuery(LIST, { linearizable: true }));
    const responses = readAll(cluster, client, 10).map((response) => new WeakRef(response));
    client.deliveries.length = 0;
    // A WeakRef keeps its target until the current task ends.
    await setImmediate();
    collectGarbage();
    expect(responses.map((response) => response.deref()?.type)).toEqual(times(10, () => undefined));
    expect(client.attachment).toMatchObject({ isClosed: false });
  },
);

test.each<Query>([
  ...Object.values(LARGE_READS).filter(({ type }) => type !== 'names'),
  { type: 'services', after: '', limit: 0 },
  { type: 'traffic', service: 'web', after: '', limit: 0 },
  { type: 'sessions', after: NO_SESSION, limit: 0 },
  { type: 'acl', path: '/large' },
])('the estimate of a $type response is at least half of its size as text', (query) => {
  const { cluster, client } = createCluster();
  cluster.connectSession(1);
  client.sendQuery(query);
  const [response] = readAll(cluster, client, 1);
  if (response?.type !== 'queryResult') throw new Error('the query failed');
  const { length } = JSON.stringify(response.result, function (key, value) {
    return this[key] instanceof Uint8Array ? 'x'.repeat(this[key].length) : value;
  });
  expect(estimateResponseBytes(response.result)).toBeGreaterThan(length / 2);
});
