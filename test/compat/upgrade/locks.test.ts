/** Tests that this SDK and the released one share the queues of locks, as they do in a deploy. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { runQueue, toContender } from '../../support/client/mixed-queue.js';
import { type Build, buildCommit, RELEASE_COMMIT } from '../../support/clusters/commit-build.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

let released: Build;
let cluster: TestCluster;
beforeAll(async () => {
  released = await buildCommit(RELEASE_COMMIT);
  cluster = await startTestCluster({ members: 1 });
}, 600_000);
afterAll(() => cluster.close());

const RECIPES: Record<string, (client: Client, path: string) => Promise<AsyncDisposable>> = {
  lock: (client, path) => client.lock(path).acquire(),
  election: (client, path) => client.election(path).campaign(''),
  semaphore: (client, path) => client.semaphore(path, { limit: 5 }).acquire(),
};

test.for([
  ['lock', 1],
  ['election', 1],
  ['semaphore', 5],
] as const)('the contenders of a %s hold in the order of joining', async ([recipe, limit]) => {
  const oldClient = released.sdk.connect(cluster.endpoints, { timeoutMs: WAIT_TIMEOUT_MS });
  onTestFinished(() => oldClient.close());
  const newClient = cluster.connect();
  const runOrder = async (order: string): Promise<void> => {
    const path = `/${recipe}-${order}`;
    const clients = [...order].map((letter) => (letter === 'o' ? oldClient : newClient));
    const starts = clients.map((client) => () => toContender(RECIPES[recipe]!(client, path)));
    expect(await runQueue(newClient, path, starts, limit)).toEqual([...clients.keys()]);
  };
  await Promise.all(['onononon', 'nononono', 'oonnoonn', 'nnnooonn'].map(runOrder));
});
