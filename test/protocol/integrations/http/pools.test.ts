/**
 * Tests HTTP connection pools that are retired (their instance left or changed) with requests in
 * flight, and the limit on how many retired pools may stay open.
 */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Instance } from '../../../../src/client/index.js';
import { Pools } from '../../../../src/client/integrations/http/connection-pools.js';
import { RETIRED_POOLS_MAX } from '../../../../src/common/model/client-limits.js';
import { until } from '../../../support/fault-injection/drill.js';
import { type HttpServer, startServer } from '../../../support/integrations/http/support.js';

let server: HttpServer;
let receivedRequests = 0;

beforeEach(async () => {
  receivedRequests = 0;
  server = await startServer('busy', () => void receivedRequests++);
});

afterEach(() => server[Symbol.asyncDispose]());

const instance = (id: string, fields: Partial<Instance> = {}): Instance =>
  ({
    id,
    address: '127.0.0.1',
    port: server.port,
    protocol: 'http',
    basePath: '',
    tags: {},
    state: 'UP',
    createRevision: 1,
    ordinal: 0,
    ...fields,
  }) as Instance;

test('destroys the oldest busy retired pools when their number exceeds the limit', async () => {
  const pools = new Pools({}, () => {});
  const abortedIndexes: number[] = [];
  const requests: Promise<unknown>[] = [];
  const untilInFlight = () =>
    until(() => receivedRequests === requests.length, 'all requests are in flight');
  for (let i = 0; i < RETIRED_POOLS_MAX + 2; i++) {
    const pool = pools.poolFor(instance(`i${i}`));
    requests.push(pool.request({ path: '/', method: 'GET' }).catch(() => abortedIndexes.push(i)));
    // The listen backlog of macOS holds only 128 connections.
    if (requests.length % 100 === 0) await untilInFlight();
  }
  await untilInFlight();
  pools.retainOnly([]);
  await until(() => abortedIndexes.length === 2, 'two requests are aborted');
  expect(abortedIndexes.sort()).toEqual([0, 1]);
  await pools.destroy(null);
  await Promise.all(requests);
  await expect.poll(() => server.sockets).toBe(0);
});

test('reuses a pool when only weight or tags change, and replaces it when port, protocol or create revision change', () => {
  const pools = new Pools({}, () => {});
  const first = pools.poolFor(instance('a', { weight: 1 }));
  pools.retainOnly([instance('a', { weight: 2, tags: { zone: 'z' } })]);
  expect(pools.poolFor(instance('a'))).toBe(first);
  for (const fields of [{ port: 1 }, { createRevision: 2 }, { protocol: 'https' }] as const) {
    expect(pools.poolFor(instance('a', fields as Partial<Instance>))).not.toBe(first);
  }
  return pools.close();
});

test('the connection pool of a draining instance rejects new requests, and requesting a pool for that instance again creates a new one', async () => {
  const pools = new Pools({}, () => {});
  const first = pools.poolFor(instance('a'));
  pools.retainOnly([instance('a', { state: 'DRAINING' })]);
  await expect(first.request({ path: '/', method: 'GET' })).rejects.toMatchObject({
    code: expect.stringMatching(/CLOSED|DESTROYED/),
  });
  expect(pools.poolFor(instance('a'))).not.toBe(first);
  await pools.close();
});
