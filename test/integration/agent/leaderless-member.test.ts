/** A member without a leader may have missed registrations, so its empty list proves nothing. */
import { createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { FixedPorts } from '../../../src/agent/proxy/fixed-ports.js';
import type { InstanceEvent } from '../../../src/client/index.js';
import { startAgentApis } from '../../support/agent/apis.js';
import { connectRaw, listen } from '../../support/agent/proxy.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { freePorts } from '../../support/network/ports.js';
import { startMembers } from '../../support/protocols/all-protocols.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

test('the agent serves the stale list of a member without a leader, unless it is empty', async () => {
  const { time, members, listeners } = await startMembers(2);
  const { grpc } = listeners[0]!;
  const client = connect(grpc);
  for (const [i, service] of ['web', 'api'].entries())
    await client.register(
      service,
      { address: '127.0.0.1', port: i + 1 },
      { id: 'a', static: true },
    );
  await client.close();
  await time.advanceUntil(members[1]!.close());
  await time.advance(12_000);

  await using agent = await startAgentApis([grpc]);
  const lookUp = async (service: string) => {
    const response = await fetch(`http://${agent.at.http}/api/v1/services/${service}`);
    const { status, headers } = response;
    return { status, isStale: headers.has('age'), body: await response.json() };
  };
  await expect
    .poll(() => lookUp('web'))
    .toMatchObject({ status: 200, isStale: true, body: { instances: [{ id: 'a' }] } });
  expect(await lookUp('api')).toMatchObject({ status: 200, isStale: true });
  expect(await lookUp('missed')).toMatchObject({ status: 503 });
});

test('the agent neither lists nor saves the instances of a member that has restarted without a leader', async () => {
  const cluster = await startTestCluster({ members: 3 });
  onTestFinished(() => cluster.close());
  const endpoints = cluster.endpoints.slice(0, 1);
  const client = connect(endpoints, { learnMembers: false });
  for (const port of [1, 2, 3])
    await client.register('web', { address: '127.0.0.1', port }, { static: true });
  await client.close();
  for (const name of ['r1', 'r2', 'r3']) await cluster.kill(name);
  // The member has not stored that its last entries are committed.
  await cluster.restart('r1');

  const options = { cacheDir: temporaryDirectory(), learnMembers: false };
  const count = async ({ consul }: { readonly consul: string }) => {
    const response = await fetch(`http://${consul}/v1/health/service/web`);
    return response.ok ? ((await response.json()) as unknown[]).length : 'error';
  };
  await using first = await startAgentApis(endpoints, options);
  // For a caller, some instances are better than none.
  await first.context.client.discover('web').ready();
  expect(await count(first.at)).toBe('error');
  await first.close();
  await using second = await startAgentApis(endpoints, options);
  expect(await count(second.at)).toBe('error');
  await cluster.restart('r2');
  await expect.poll(() => count(second.at), { timeout: WAIT_TIMEOUT_MS }).toBe(3);
});

test('the list of a member that has restarted without a leader names no primary until it is confirmed', async () => {
  const cluster = await startTestCluster({ members: 3 });
  onTestFinished(() => cluster.close());
  const endpoints = cluster.endpoints.slice(0, 1);
  const client = connect(endpoints, { learnMembers: false });
  const port = await listen(createServer((socket) => void socket.end('db')));
  const options = { id: 'a', static: true, tags: { role: 'primary' } };
  await client.register('db', { address: '127.0.0.1', port }, options);
  // A member stores that an entry is committed only with later ones.
  for (const path of ['/a', '/b']) await client.put(path, '');
  await client.close();
  for (const name of ['r1', 'r2', 'r3']) await cluster.kill(name);
  await cluster.restart('r1');

  await using agent = await startAgentApis(endpoints, { learnMembers: false });
  const fixedPorts = new FixedPorts(agent.context);
  onTestFinished(() => fixedPorts.close(0));
  const [anyPort, primaryPort] = (await freePorts(2)) as [number, number];
  const prepared = await fixedPorts.prepare([
    { service: 'db', listen: anyPort, protocol: 'tcp' },
    { service: 'db', listen: primaryPort, protocol: 'tcp', select: 'primary' },
  ]);
  await prepared.commit();
  const events: InstanceEvent[] = [];
  const watching = (async () => {
    for await (const event of agent.context.client.watchInstances('db')) {
      events.push(event);
      if (event.type === 'live') break;
    }
  })();
  const view = await agent.context.client.discover('db').ready();
  expect(view.pick().id).toBe('a');
  expect(() => view.pick({ role: 'primary' })).toThrow(errorWith('NO_INSTANCE'));
  expect(await connectRaw(anyPort).closed).toBe('db');
  expect(await connectRaw(primaryPort).closed).toBe('');
  expect(events.filter(({ type }) => type !== 'stale')).toEqual([]);

  await cluster.restart('r2');
  await watching;
  expect(events.filter(({ type }) => type !== 'stale')).toMatchObject([
    { type: 'snapshot', resync: false, instances: [{ id: 'a' }] },
    { type: 'live' },
  ]);
  await expect.poll(() => view.state, { timeout: WAIT_TIMEOUT_MS }).toBe('LIVE');
  expect(view.pick({ role: 'primary' }).id).toBe('a');
  await expect.poll(() => connectRaw(primaryPort).closed, { timeout: WAIT_TIMEOUT_MS }).toBe('db');
});
