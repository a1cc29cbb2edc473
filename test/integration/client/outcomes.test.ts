/**
 * Tests that the `not-applied` outcome is reliable: the client never reports it for a write that
 * may have been applied or may still be applied.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/types.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';

const SERVER_ADDRESS = { address: '10.0.0.1', port: 80 };
let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect({ timeoutMs: 5_000 });
  await client.create('/a');
});

afterAll(() => cluster.close());

async function whilePaused<T>(action: () => Promise<T>): Promise<T> {
  cluster.pause('r1');
  try {
    return await action();
  } finally {
    cluster.resume('r1');
  }
}

describe('A write that was sent to a hanging member', () => {
  test.each<[string, (timeoutMs: number) => Promise<unknown>]>([
    ['node update', (timeoutMs) => client.set('/a', 'x', { timeoutMs })],
    ['unconditional deregistration', (timeoutMs) => client.deregister('web', 'x', { timeoutMs })],
    ['operator action', (timeoutMs) => client.admin.drain('web', 'x', { timeoutMs })],
  ])(
    'a write to a hanging member fails at its deadline with outcome "unknown": %s',
    async (_description, action) => {
      await client.ready();
      const call = whilePaused(() => action(200));
      // The call must fail within 400 ms. Wait in two steps because a process stall could make a
      // single timer fire before the client, which first reads pending responses after a stall,
      // reports its timeout.
      const deadlineExceeded = sleep(350).then(() => sleep(50));
      await expect(Promise.race([call, deadlineExceeded])).rejects.toMatchObject({
        outcome: 'unknown',
      });
    },
  );

  test('a resent deregistration is never reported as not-applied when the first attempt already removed the instance', async () => {
    const registration = await client.register('web', SERVER_ADDRESS, { id: 'gone' });
    const call = client.deregister('web', 'gone');
    // Yield so that the request is sent. The restart below then breaks the connection before the
    // client reads the response.
    await new Promise((resolve) => setImmediate(resolve));
    await cluster.restart('r1');
    const outcome = await call.then(
      () => 'applied',
      (error) => error.outcome,
    );
    expect(['applied', 'unknown']).toContain(outcome);
    await registration.close();
  });
});
