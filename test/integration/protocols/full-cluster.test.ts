/** Tests how each kind of client behaves while the storage quota rejects new sessions. */
import { expect, onTestFinished, test } from 'vitest';
import { RegistrationStatus } from '../../../src/common/gen/index.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { startZooKeeperServer } from '../../../src/protocols/zookeeper/server.js';
import { fileService, TestRegistry } from '../../support/agent/registry.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { send } from '../../support/protocols/all-protocols.js';
import { EurekaApi } from '../../support/protocols/eureka.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { ZooKeeperWireClient } from '../../support/protocols/zookeeper/wire-client.js';

const OVER_QUOTA = errorWith('QUOTA_EXCEEDED');
const TARGET = { address: '10.0.0.1', port: 80 };

async function start() {
  const extraListeners = [startHttpServer, startEurekaServer, startZooKeeperServer];
  const harness = await Harness.start({ extraListeners });
  onTestFinished(() => harness.stop());
  const client = connect(harness.address);
  onTestFinished(() => client.close());
  const [, http, eureka, zookeeper] = harness.member.protocolServers.map(({ address }) => address);
  const fill = () => client.admin.setStorageQuota(1);
  const makeRoom = () => client.admin.setStorageQuota(2 ** 30);
  return { harness, client, fill, makeRoom, http, eureka, zookeeper };
}

test('a new SDK client can delete and overwrite, and can add once there is room', async () => {
  const { harness, client, fill, makeRoom } = await start();
  for (const path of ['/a', '/b'])
    await harness.call(services.Tree.Create, { path, data: Buffer.from('old') });
  await fill();
  await Promise.all([client.set('/a', 'new'), client.delete('/b')]);
  expect(String((await client.get('/a'))?.data)).toBe('new');
  expect(await client.get('/b')).toBeUndefined();
  await expect(client.create('/c', 'x')).rejects.toEqual(OVER_QUOTA);
  await makeRoom();
  await client.create('/c', 'x');
});

test('a session, a lock and a first registration fail with QUOTA_EXCEEDED', async () => {
  const { harness, client, fill } = await start();
  await fill();
  await expect(client.session()).rejects.toEqual(OVER_QUOTA);
  await expect(client.lock('/lock').acquire()).rejects.toEqual(OVER_QUOTA);
  await expect(client.register('web', TARGET)).rejects.toEqual(OVER_QUOTA);
  const request = { service: 'web', ...TARGET };
  const stream = harness.openServerStream(services.Catalog.RegisterStream, request);
  expect((await stream.end())?.detail?.code).toBe('QUOTA_EXCEEDED');
});

test('a registration that has lost its session recovers once there is room', async () => {
  const { harness, client, fill, makeRoom } = await start();
  const registration = await client.register('web', TARGET);
  await fill();
  await harness.advanceUntil(() => (registration.error ?? registration.reason) !== undefined);
  expect([registration.state, registration.error]).toEqual(['REGISTERING', OVER_QUOTA]);
  await makeRoom();
  await eventually(() => registration.state === 'REGISTERED');
});

test('a stream registration that must register again recovers once there is room', async () => {
  const { harness, client, fill, makeRoom } = await start();
  const request = { service: 'web', id: 'a', ...TARGET };
  const stream = harness.openServerStream(services.Catalog.RegisterStream, request);
  onTestFinished(() => stream.cancel());
  await stream.next();
  const successor = await client.register('web', TARGET, { id: 'a', takeover: true });
  await stream.next(({ status }) => status === RegistrationStatus.REPLACED);
  await fill();
  await successor.close();
  await harness.time.advance(10_000);
  await makeRoom();
  await harness.time.advanceUntil(
    stream.next(({ status }) => status === RegistrationStatus.REGISTERED),
  );
});

test('an agent without a session registers once there is room', async () => {
  const { harness, fill, makeRoom } = await start();
  await fill();
  const agent = await new TestRegistry([harness.address]).start([fileService('web')]);
  const isRejected = () => agent.logs.some(({ message }) => /quota/.test(String(message)));
  await eventually(isRejected);
  await makeRoom();
  await harness.advanceUntil(async () => (await agent.countSynced()) === 1);

  agent.logs.length = 0;
  await fill();
  await harness.advanceUntil(isRejected);
  expect(await agent.countSynced()).toBe(0);
  await makeRoom();
  await harness.advanceUntil(async () => (await agent.countSynced()) === 1);
});

test('REST and Eureka reject a new instance with 403, and renew an existing one', async () => {
  const { http, eureka, fill, makeRoom } = await start();
  const register = async (id: string, port: number) => [
    await send(`${http}/api/v1/services/rest/instances/${id}?ttl=40s`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: { port },
    }),
    (await new EurekaApi(eureka!).post({ instanceId: id, port })).status,
  ];
  const accepted = await register('a', 1);
  await fill();
  expect(await register('a', 1)).toEqual([200, 204]);
  expect(await register('b', 2)).toEqual([403, 403]);
  await makeRoom();
  expect(await register('b', 2)).toEqual(accepted);
});

test('a new ZooKeeper client is disconnected without a response, so that it retries', async () => {
  const { zookeeper, fill } = await start();
  await fill();
  await expect(ZooKeeperWireClient.begin(zookeeper!)).rejects.toThrow('the connection closed');
});
