/** Tests that the sessions that a client has given up do not outlive a loss of the quorum. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { listWaiters } from '../../support/client/recipes-setup.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

test('LOST sessions are closed when the quorum returns, but not under a running function', async () => {
  await using cluster = await startTestCluster();
  const [client, slowClient, observer] = [cluster.connect(), cluster.connect(), cluster.connect()];
  const session = await client.session();
  await session.create('/worker');
  const tokens: number[] = [];
  const lead = ({ signal, fencingToken }: { signal: AbortSignal; fencingToken: number }) => {
    tokens.push(fencingToken);
    return once(signal, 'abort');
  };
  client
    .election('/election')
    .run(lead)
    .catch(() => undefined);
  const slowStep = new AbortController();
  let slowSignal: AbortSignal | undefined;
  const slowRun = slowClient.lock('/slow').run(({ signal }) => {
    slowSignal = signal;
    return once(slowStep.signal, 'abort');
  });
  await until(() => tokens.length === 1 && slowSignal !== undefined, 'both functions run');
  const causes: Record<string, unknown> = {};
  observer.watch('/', { scope: 'subtree' }).subscribe((event) => {
    for (const { type, path, cause } of event.type === 'change' ? event.changes : [])
      if (type === 'deleted') causes[path.split('/')[1]!] ??= cause;
  });
  await observer.get('/');

  await Promise.all([cluster.kill('r2'), cluster.kill('r3')]);
  await until(() => session.signal.aborted && slowSignal!.aborted, 'the sessions are lost');
  await sleep(1_000);
  await Promise.all([cluster.restart('r2'), cluster.restart('r3')]);

  await until(() => tokens.length === 2 && 'worker' in causes, 'a leader and no worker');
  expect(await listWaiters(observer, '/slow')).toHaveLength(1);
  slowStep.abort();
  await expect(slowRun).rejects.toMatchObject({ reason: 'LOCK_LOST' });
  await until(() => 'slow' in causes, 'the slow lock is free');
  expect(causes).toEqual({ worker: 'close', election: 'close', slow: 'close' });
});
