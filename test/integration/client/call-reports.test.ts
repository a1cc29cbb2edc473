/**
 * Tests that any member returns exact call stats for the whole cluster, although each caller
 * reports to only one member.
 */

import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { InternalClient } from '../../../src/client/api/internal.js';
import type { Client, Traffic } from '../../../src/client/index.js';
import { writeRelease } from '../../support/builders/release.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const WAIT = { timeout: WAIT_TIMEOUT_MS, interval: 10 };

let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 3 });
  client = cluster.connect();
  for (const id of ['a', 'b'])
    await client.register('web', { address: '127.0.0.1', port: 80 }, { id });
});

afterAll(() => cluster.close());

/**
 * Reports one call per duration (in milliseconds) through `endpoint`. Calls whose duration is a
 * multiple of 10 are reported as failed.
 */
async function callFrom(endpoint: string, durations: readonly number[]): Promise<void> {
  const caller = connect(endpoint, { tls: false, learnMembers: false });
  const web = await caller.discover('web').ready({ min: 2 });
  for (const ms of durations) web.acquire().report(ms % 10 === 0 ? 'error' : 'ok', ms);
  web.acquire().report('cancelled', 1);
  await caller.close();
}

async function waitForCallStats(isExpected: (calls: Traffic) => boolean): Promise<Traffic> {
  for (;;) {
    const calls = await client.traffic('web');
    if (isExpected(calls)) return calls;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

test('call stats count 1,000 calls exactly when three callers report to different members', async () => {
  const durations = Array.from({ length: 1_000 }, (_, i) => i + 1);
  await Promise.all(
    cluster.members.map(({ endpoint }, i) =>
      callFrom(
        endpoint,
        durations.filter((ms) => ms % 3 === i),
      ),
    ),
  );
  const { services, instances, minutes, unreachableMembers } = await waitForCallStats(
    (calls) => calls.services[0]?.requests === 1_000,
  );
  expect(services).toMatchObject([{ service: 'web', failures: 100, maxMs: 1_000 }]);
  const [{ medianMs, p99Ms }] = services as [Traffic['services'][number]];
  expect(medianMs! / 500).toBeGreaterThanOrEqual(1);
  expect(medianMs! / 500).toBeLessThan(2 ** 0.25);
  expect(p99Ms! / 990).toBeGreaterThanOrEqual(1);
  expect(p99Ms! / 990).toBeLessThan(2 ** 0.25);
  expect(instances.map(({ id }) => id).sort()).toEqual(['a', 'b']);
  const sum = (rows: readonly { readonly requests: number }[]) =>
    rows.reduce((total, { requests }) => total + requests, 0);
  expect(sum(instances)).toBe(1_000);
  expect(sum(minutes)).toBe(1_000);
  expect(unreachableMembers).toEqual([]);
  expect((await client.traffic()).services).toEqual(services);
});

test("HTTP statuses returned from `discovery.run` are counted in the traffic split's call stats: 5xx as failures and 4xx as client errors", async () => {
  await client.register('shop', { address: '127.0.0.1', port: 80 }, { tags: { version: '8' } });
  const split = { tag: 'version', value: '8', oldValues: ['7'], weight: 100, seed: 'x' };
  await writeRelease(client, 'shop', { split });
  const caller = connect(cluster.members[1]!.endpoint, { tls: false, learnMembers: false });
  const shop = await caller.discover('shop').ready();
  for (const status of [200, 404, 401, 500])
    await shop.run(async () => new Response('', { status }));
  shop.acquire().report('client_error', 1_500);
  await caller.close();
  await expect
    .poll(async () => (await client.traffic('shop')).reports, { timeout: 10_000 })
    .toMatchObject([
      { new: { requests: 5, failures: 1, clientErrors: 3, times: { maxUs: 1_500_000 } } },
    ]);
});

test('any member counts the requests that the callers of all members have on a drained instance', async () => {
  for (const id of ['a', 'b'])
    await client.register('slow', { address: '127.0.0.1', port: 81 }, { id });
  const picks = await Promise.all(
    cluster.members.map(async ({ endpoint }) => {
      const caller = connect(endpoint, { tls: false, learnMembers: false });
      onTestFinished(() => caller.close());
      return (await caller.discover('slow').ready({ min: 2 })).acquire({ exclude: ['b'] });
    }),
  );
  const count = () =>
    (client as InternalClient).countActiveRequests([{ service: 'slow', id: 'a' }], {});
  picks[0]!.markResponded();
  await client.admin.drain('slow', 'a');
  await expect.poll(count, WAIT).toMatchObject({ requests: 3, responding: 1 });
  for (const pick of picks) pick.report('cancelled');
  await expect.poll(count, WAIT).toMatchObject({ requests: 0, responding: 0 });
});
