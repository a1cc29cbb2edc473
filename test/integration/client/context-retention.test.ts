/** The SDK does not retain the async context of a request. Forces garbage collections. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { collectGarbage } from '../../support/runner/garbage-collection.js';

test('the shared connection does not retain the async context of the request that opened it', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  await cluster.connect().create('/n', '0');
  const storage = new AsyncLocalStorage<object>();
  const sharedClient = cluster.connect();
  const contextRef = await storage.run({ big: true }, async () => {
    await sharedClient.get('/n');
    return new WeakRef(storage.getStore()!);
  });
  await expect
    .poll(() => {
      collectGarbage();
      return contextRef.deref() === undefined;
    })
    .toBe(true);
  await sharedClient.set('/n', 'x');
});
