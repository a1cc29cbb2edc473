/** Tests that the generated IDs of one client's servers outlast the timeout of its session. */
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

test('three hundred servers with one port keep their IDs in a new session', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const [announcer, caller] = [cluster.connect(), cluster.connect()];
  const list = async () => {
    const { instances } = await caller.instances('web');
    return instances.flatMap((it) => (it.suspect ? [] : `${it.id} ${it.address}`)).sort();
  };
  const addresses = Array.from({ length: 300 }, (_, i) => `10.0.${i >> 8}.${i & 255}`);
  const registrations = await Promise.all(
    addresses.map((address) =>
      announcer.register('web', { address, port: 8080 }, { sessionTimeoutMs: 2_000 }),
    ),
  );
  const expected = registrations.map(({ id }, i) => `${id} ${addresses[i]}`).sort();
  expect(await list()).toEqual(expected);

  cluster.isolateClient(announcer);
  await until(async () => (await list()).length === 0, 'the session has expired');
  cluster.heal();
  await until(async () => (await list()).length === addresses.length, 'all are listed again');
  expect(await list()).toEqual(expected);
});
