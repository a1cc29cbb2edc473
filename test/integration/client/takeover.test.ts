/** Tests that a registration that has lost its session never displaces its successor. */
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

test.each([{ id: 'x' }, {}])(
  'a server that lost its session waits for a successor at the same address and port (%o)',
  async (idOption) => {
    const cluster = await startTestCluster({ members: 1 });
    onTestFinished(() => cluster.close());
    const secondClient = cluster.connect();
    const link = await FaultProxy.start({ target: cluster.endpoints[0]! });
    onTestFinished(() => link.close());
    await using client = connect(link.address, { learnMembers: false });
    const target = (start: string) => ({ address: '10.0.0.1', port: 80, tags: { start } });
    const list = async () => (await secondClient.instances('s')).instances;
    const options = { ...idOption, sessionTimeoutMs: 2_000, graceMs: 0 };
    const first = await client.register('s', target('1'), options);
    link.blackhole();
    await until(async () => (await list()).every(({ suspect }) => suspect), 'the session expires');
    const second = await secondClient.register('s', target('2'), idOption);
    link.heal();
    await until(() => [first.state, second.state].includes('REPLACED'), 'one server waits');
    expect(await list()).toMatchObject([target('2')]);
    await second.close();
    await until(() => first.state === 'REGISTERED', 'the first server returns');
    expect(await list()).toMatchObject([{ ...target('1'), id: second.id }]);
  },
);
