/** Tests the barrier and counter recipes described in docs/guides/locks.md. */
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';

test('concurrent writes to one node get unique, consecutive version numbers', async () => {
  const cluster = await startTestCluster();
  onTestFinished(() => cluster.close());
  const nextInvoice = async (client: ReturnType<typeof cluster.connect>) =>
    (await client.put('/counters/invoices', '')).stat.version;
  const clients = Array.from({ length: 8 }, () => cluster.connect());
  const numbers = await Promise.all(
    Array.from({ length: 400 }, (_, i) => nextInvoice(clients[i % clients.length]!)),
  );
  const first = Math.min(...numbers);
  expect(numbers.sort((a, b) => a - b)).toEqual(numbers.map((_, i) => first + i));
});

test('ready({ min: 5 }) resolves when the fifth server registers, and immediately if called later', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  let hasStarted = false;
  const waitForFiveWorkers = async () => void (await client.discover('workers').ready({ min: 5 }));
  const barrier = waitForFiveWorkers().then(() => {
    hasStarted = true;
  });
  const register = (port: number) => client.register('workers', { address: '10.0.0.1', port });
  for (let port = 1; port <= 4; port++) await register(port);
  expect(hasStarted).toBe(false);
  await register(5);
  await barrier;
  await waitForFiveWorkers();
});
