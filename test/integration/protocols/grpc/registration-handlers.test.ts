/**
 * Tests `Catalog.RegisterStream`, which keeps an instance registered while the stream is open, and
 * checks that it leaks no sessions when the cluster is unavailable or the instance ID is taken.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { RegistrationStatus } from '../../../../src/common/gen/index.js';
import { codec, ERROR_TRAILER, services } from '../../../../src/common/rpc/service-definitions.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { until } from '../../../support/fault-injection/drill.js';

async function setUp(members: 1 | 3) {
  const cluster = await startTestCluster({ members });
  onTestFinished(() => cluster.close());
  const client = cluster.connect({ timeoutMs: 20_000 });
  const caller = new Client(cluster.endpoints[0]!, credentials.createInsecure());
  onTestFinished(() => caller.close());
  const registerStream = (id: string, port: number, graceMs = 2_000, sessionTimeoutMs = 60_000) => {
    const { path, requestSerialize, responseDeserialize } = services.Catalog.RegisterStream;
    const instanceFields = { service: 'held', id, port, address: '10.0.0.1' };
    const request = { ...instanceFields, label: 'holder', sessionTimeoutMs, graceMs };
    const call = caller.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
    );
    const ended = new Promise<void>((resolve) => call.on('error', () => resolve()));
    call.on('data', () => undefined);
    return { call, ended };
  };
  const countSessions = async () => {
    let count = 0;
    for await (const { label } of client.admin.sessions()) if (label === 'holder') count++;
    return count;
  };
  return { cluster, client, caller, registerStream, countSessions };
}

test('a RegisterStream call started without a quorum has exactly one session after the quorum returns', async () => {
  const { cluster, client, registerStream, countSessions } = await setUp(3);
  const [, second, third] = cluster.members.map(({ name }) => name);
  for (const name of [second!, third!]) cluster.pause(name);
  const streams = ['a', 'b', 'c'].map((id, i) => registerStream(id, i + 1));
  // Wait longer than a member's default request timeout.
  await new Promise((resolve) => setTimeout(resolve, 7_000));
  for (const name of [second!, third!]) cluster.resume(name);
  await until(
    async () => (await client.instances('held')).instances.length === 3,
    'all instances are registered',
  );
  expect(await countSessions()).toBe(3);
  for (const { call } of streams) call.cancel();
});

test('an instance registered with RegisterStream survives a loss of quorum that outlasts its session timeout', async () => {
  const { cluster, client, registerStream } = await setUp(3);
  const timeoutMs = 3_000;
  let stream = registerStream('a', 1, 2_000, timeoutMs);
  const listInstances = async () => (await client.instances('held')).instances;
  await until(async () => (await listInstances())[0], 'the instance is registered');
  const watch = client.watchInstances('held');
  const eventTypes: string[] = [];
  void (async () => {
    for await (const { type } of watch) eventTypes.push(type);
  })();
  const otherMembers = cluster.members.slice(1).map(({ name }) => name);
  for (const name of otherMembers) cluster.pause(name);
  // A member without a quorum ends the stream, because the client may find one elsewhere.
  await Promise.all([stream.ended, sleep(2 * timeoutMs)]);
  for (const name of otherMembers) cluster.resume(name);
  await listInstances();
  stream = registerStream('a', 1, 2_000, timeoutMs);
  await sleep(timeoutMs + 1_000);
  expect(await listInstances()).toMatchObject([{ id: 'a', state: 'UP' }]);
  expect(eventTypes).toContain('change');
  expect(eventTypes).not.toContain('leave');
  stream.call.cancel();
});

test('RegisterStream calls that are rejected because the instance ID is taken leave no session behind', async () => {
  const { client, registerStream, countSessions } = await setUp(1);
  const { call } = registerStream('x', 1);
  await until(
    async () => (await client.instances('held')).instances.length === 1,
    'the instance is registered',
  );
  for (let port = 2; port < 7; port++) await registerStream('x', port, 0).ended;
  await until(
    async () => (await countSessions()) === 1,
    'only the session of the first registration is left',
  );
  const departures = await client.admin.departures('held');
  expect(departures).toEqual([]);
  call.cancel();
});

// A session that survived could own the node after a lost response, and the stream would wait for itself.
test('a replaced RegisterStream call closes its session whenever it finds its ID in use', async () => {
  const { client, registerStream, countSessions } = await setUp(1);
  const { call } = registerStream('x', 1);
  const list = async () => (await client.instances('held')).instances;
  await until(async () => (await list())[0], 'the instance is registered');
  const options = { id: 'x', takeover: true };
  const successor = await client.register('held', { address: '10.0.0.2', port: 2 }, options);
  await until(async () => (await countSessions()) === 0, 'the stream has no session');
  await successor.close();
  await until(async () => (await list())[0]?.port === 1, 'the stream has registered again');
  call.cancel();
});

test('a client with only the register permission can use RegisterStream and is notified of drain and takeover', async () => {
  const { cluster, client, caller } = await setUp(1);
  const { access } = client.admin;
  await access.setRole('web', ['register web-*']);
  const token = await access.createToken('web', { roles: ['web'] });
  const admin = cluster.connect({ token: await access.createToken('ann', { roles: ['admin'] }) });
  await admin.admin.access.setMode('enforce');
  const metadata = new Metadata();
  metadata.set('authorization', `Bearer ${token}`);
  const registerStream = (instanceFields: object) => {
    const { path, requestSerialize, responseDeserialize } = services.Catalog.RegisterStream;
    const request = {
      service: 'web-pay',
      address: '10.0.0.1',
      sessionTimeoutMs: 60_000,
      ...instanceFields,
    };
    const call = caller.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      metadata,
    );
    const messages: Record<string, unknown>[] = [];
    call.on('data', (message) => messages.push(message));
    const ended = new Promise<ServiceError>((resolve) => call.on('error', resolve));
    return { call, messages, ended };
  };
  const first = registerStream({ id: 'a', port: 1 });
  await until(() => first.messages.length > 0, 'the instance is registered');
  await admin.admin.drain('web-pay', 'a', { force: true });
  await until(() => first.messages.length > 1, 'the stream reports the drain');
  const second = registerStream({ id: 'a', port: 2, takeover: true });
  await until(
    () => first.messages.at(-1)!.status === RegistrationStatus.REPLACED,
    'the stream reports the replacement',
  );
  expect(first.messages.at(-1)).toMatchObject({ instance: { address: '10.0.0.1', port: 2 } });
  await admin.deregister('web-pay', 'a');
  const [detail] = (await second.ended).metadata.get(ERROR_TRAILER);
  expect(codec('ErrorDetail').decode(detail as Buffer).code).toBe('DEREGISTERED');
});
