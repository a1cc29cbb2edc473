/** Tests that a request that is too large fails alone, and is never sent. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { errorWith } from '../../support/assertions/errors.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';

/** Below the limit in characters, and above it in bytes. */
const TEXT = '€'.repeat(600_000);
const filter = { tags: { key: TEXT } };
const takeFirst = (events: AsyncIterable<unknown>) => events[Symbol.asyncIterator]().next();
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
});
afterAll(() => cluster.close());

test.each<[string, (client: Client) => Promise<unknown>]>([
  ['the path of a watch', (client) => takeFirst(client.watch(`/${TEXT}`))],
  ['the filter of a view', (client) => client.discover('web', { filter }).ready()],
  ['the filter of a stream', (client) => takeFirst(client.watchInstances('web', { filter }))],
  ['the filter of a lookup', (client) => client.instances('web', { filter })],
  ['the path of a read', (client) => client.get(`/${TEXT}`)],
  ['the path of a write', (client) => client.set(`/${TEXT}`, '')],
  ['a reason', (client) => client.delete('/a', { reason: TEXT })],
  [
    'an ACL',
    (client) => client.create('/a', '', { acl: [{ scheme: 'x', id: TEXT, permissions: 1 }] }),
  ],
  ['a unary call', (client) => client.admin.access.explain({ verb: 'read', path: `/${TEXT}` })],
])('%s fails with TOO_LARGE, and the client stays connected', async (_, send) => {
  await using client = await cluster.connect({ logger: NOOP_LOGGER }).ready();
  await expect(send(client)).rejects.toThrow(errorWith('TOO_LARGE'));
  expect(client.state).toBe('READY');
  await client.put('/b', 'x');
});

test('requests that are each below the limit never share a frame that exceeds it', async () => {
  const failures: unknown[] = [];
  const logger = { ...NOOP_LOGGER, warn: (_, text: string) => void failures.push(text) };
  await using client = cluster.connect({ logger });
  await client.put('/c', '');
  const filterOf = (bytes: number) => ({ filter: { zone: 'z'.repeat(bytes) } });
  await Promise.allSettled([
    takeFirst(client.watch(`/${'a'.repeat(400_000)}`)),
    takeFirst(client.watch(`/${'b'.repeat(1_400_000)}`)),
    client.instances('web', filterOf(1_400_000)),
  ]);
  await client.set('/c', 'x');
  expect(failures).toEqual([]);
});
