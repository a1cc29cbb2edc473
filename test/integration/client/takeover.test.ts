/** Tests that the option `takeover` does not outlast a registration's session. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';

test('a server that took over its id does not take it from a successor after a lost session', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const secondClient = cluster.connect();
  const link = await FaultProxy.start({ target: cluster.endpoints[0]! });
  onTestFinished(() => link.close());
  await using client = connect(link.address, { learnMembers: false });
  const options = { id: 'x', takeover: true, sessionTimeoutMs: 2_000, graceMs: 0 };
  const first = await client.register('s', { address: '10.0.0.1', port: 80 }, options);
  link.blackhole();
  const isExpired = async () =>
    (await secondClient.instances('s')).instances.every(({ suspect }) => suspect);
  await until(isExpired, 'the session expires');
  const second = await secondClient.register('s', { address: '10.0.0.2', port: 80 }, { id: 'x' });
  link.heal();
  await until(() => [first.state, second.state].includes('REPLACED'), 'one server waits');
  expect([first.state, second.state]).toEqual(['REPLACED', 'REGISTERED']);
});
