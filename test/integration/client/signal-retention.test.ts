/** The SDK does not retain a listener that a function leaves on its signal. Forces collections. */
import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { collectGarbage } from '../../support/runner/garbage-collection.js';

type Run = (
  client: Client,
  fn: (context: { signal: AbortSignal }) => Promise<void>,
  options: { signal: AbortSignal },
) => Promise<unknown>;

const share: Run = async (client, fn) => {
  await using group = client.group('/g');
  const controller = new AbortController();
  const work = (context) => fn(context).then(() => controller.abort());
  await (await group.join()).share(['key'], work, controller).catch(() => undefined);
};

test.each<[string, Run]>([
  ['an election', (client, fn, options) => client.election('/e').run(fn, options)],
  ['a lock', (client, fn, options) => client.lock('/l').run(fn, options)],
  ['a semaphore', (client, fn, options) => client.semaphore('/s', { limit: 2 }).run(fn, options)],
  ['a group', share],
])('%s does not retain the listeners of a function that has returned', async (_, run) => {
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  const shutdown = new AbortController();
  const refs: WeakRef<object>[] = [];
  const leaveListener = async ({ signal }) => {
    const listener = () => undefined;
    signal.addEventListener('abort', listener);
    refs.push(new WeakRef(listener));
  };
  for (let i = 0; i < 5; i++) await run(client, leaveListener, { signal: shutdown.signal });
  expect(refs.length).toBe(5);
  const countRetained = () => {
    collectGarbage();
    return refs.filter((ref) => ref.deref() !== undefined).length;
  };
  await expect.poll(countRetained).toBeLessThanOrEqual(1);
  shutdown.abort();
});
