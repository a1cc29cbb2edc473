/** Tests Eureka's status override, and concurrent requests for one instance. */
import { expect, test } from 'vitest';
import { startMembers } from '../../../support/protocols/all-protocols.js';
import {
  EurekaApi,
  type InstanceInfo,
  startEurekaMember,
} from '../../../support/protocols/eureka.js';

const TAKE_OUT = 'PUT /apps/WEB/a/status?value=OUT_OF_SERVICE';

async function getStatuses(eureka: EurekaApi) {
  const { status, overriddenStatus } = await eureka.getInstance();
  return [status, overriddenStatus];
}

/** Returns the IDs in the lookups of one application and of its VIP address, which must agree. */
async function lookUp(eureka: EurekaApi): Promise<string[]> {
  const { application } = JSON.parse((await eureka.send('GET /apps/WEB')).text);
  expect((await eureka.list('/vips/web')).instances).toEqual(application.instance);
  return application.instance.map(({ instanceId }: InstanceInfo) => instanceId);
}

test('a lookup lists an instance without traffic only if its status was set through Eureka', async () => {
  const { eureka, client } = await startEurekaMember();
  await eureka.register();
  await eureka.send(TAKE_OUT);
  await eureka.register({ instanceId: 'starting', port: 81, status: 'STARTING' });
  await eureka.register({ instanceId: 'drained', port: 82 });
  await client.admin.drain('web', 'drained', { force: true });
  for (const [i, state] of (['UP', 'STARTING', 'DRAINING', 'DOWN'] as const).entries())
    await client.register('web', { address: '10.0.0.2', port: 80 + i }, { id: state, state });
  await expect.poll(async () => (await eureka.list('/apps')).instances).toHaveLength(7);
  expect(await lookUp(eureka)).toEqual(['a', 'starting', 'UP']);
  for (const path of ['/apps/WEB/drained', '/instances/DRAINING'])
    expect(await eureka.getInstance(path)).toMatchObject({ status: 'OUT_OF_SERVICE' });
});

test('the lookup of an application whose instances are all drained succeeds, and lists none', async () => {
  const { eureka, client, address } = await startEurekaMember();
  await eureka.register();
  await client.admin.drain('web', 'a', { force: true });
  await expect.poll(() => lookUp(eureka)).toEqual([]);
  const xml = await (await fetch(`http://${address}/eureka/apps/WEB`)).text();
  expect(xml).toBe('<application><name>WEB</name></application>');
  await client.admin.undrain('web', 'a');
  await expect.poll(() => lookUp(eureka)).toEqual(['a']);
});

test('an override outlasts new registrations until it is deleted', async () => {
  const { eureka, client } = await startEurekaMember();
  await eureka.register();
  await eureka.send(TAKE_OUT);
  for (const fields of [{}, { metadata: { a: 'b' } }, { port: 81 }]) {
    await eureka.register(fields);
    expect(await getStatuses(eureka)).toEqual(['OUT_OF_SERVICE', 'OUT_OF_SERVICE']);
  }
  expect((await client.instances('web')).instances).toMatchObject([{ state: 'DRAINING' }]);
  expect(await eureka.getStatusCode('DELETE /apps/WEB/a/status?value=UP')).toBe(200);
  await eureka.register();
  expect(await getStatuses(eureka)).toEqual(['UP', 'UNKNOWN']);
});

test('an instance with an override can report STARTING, and is overridden again once it is UP', async () => {
  const { eureka } = await startEurekaMember();
  await eureka.register({ status: 'OUT_OF_SERVICE' });
  await eureka.send(TAKE_OUT);
  await eureka.register({ status: 'STARTING' });
  expect(await getStatuses(eureka)).toEqual(['STARTING', 'OUT_OF_SERVICE']);
  await eureka.register({ status: 'UP' });
  expect(await getStatuses(eureka)).toEqual(['OUT_OF_SERVICE', 'OUT_OF_SERVICE']);
});

test('an override ends when the instance deregisters', async () => {
  const { eureka } = await startEurekaMember();
  await eureka.register();
  await eureka.send(TAKE_OUT);
  await eureka.send('DELETE /apps/WEB/a');
  await eureka.register();
  expect(await getStatuses(eureka)).toEqual(['UP', 'UNKNOWN']);
});

test('deleting an override without a value makes the client register again', async () => {
  const { eureka } = await startEurekaMember();
  await eureka.register();
  await eureka.send(TAKE_OUT);
  await eureka.send('DELETE /apps/WEB/a/status');
  expect(await getStatuses(eureka)).toEqual(['UNKNOWN', 'UNKNOWN']);
  expect(await eureka.send('PUT /apps/WEB/a')).toEqual({ status: 404, text: '' });
  await eureka.register();
  expect(await eureka.getStatusCode('PUT /apps/WEB/a')).toBe(200);
});

test("deleting an override does not undo an operator's drain", async () => {
  const { eureka, client } = await startEurekaMember();
  await eureka.register();
  await client.admin.drain('web', 'a', { reason: 'deploy', force: true });
  await eureka.send(TAKE_OUT);
  expect(await eureka.getStatusCode('DELETE /apps/WEB/a/status?value=UP')).toBe(200);
  expect(await getStatuses(eureka)).toEqual(['OUT_OF_SERVICE', 'UNKNOWN']);
  await client.admin.undrain('web', 'a');
  expect(await getStatuses(eureka)).toEqual(['UP', 'UNKNOWN']);
});

test('concurrent requests for one instance all succeed on one member', async () => {
  const { eureka } = await startEurekaMember();
  await eureka.register();
  const rounds = Array.from({ length: 10 }, (_, i) =>
    Promise.all([
      eureka.getStatusCode('PUT /apps/WEB/a'),
      eureka.getStatusCode(`PUT /apps/WEB/a/status?value=${i % 2 === 0 ? 'DOWN' : 'UP'}`),
      eureka.post({ metadata: { round: i } }).then(({ status }) => status),
    ]),
  );
  expect(await Promise.all(rounds)).toEqual(rounds.map(() => [200, 200, 204]));
});

test('concurrent requests for one instance all succeed on three members, and keep the override', async () => {
  const { listeners } = await startMembers(3);
  const members = listeners.map(({ eureka }) => new EurekaApi(eureka));
  await members[0]!.register();
  const rounds = members.map((eureka, i) =>
    Promise.all([
      eureka.getStatusCode('PUT /apps/WEB/a'),
      eureka.post({ metadata: { member: i } }).then(({ status }) => status),
      eureka.getStatusCode(TAKE_OUT),
      eureka.getStatusCode('PUT /apps/WEB/a'),
    ]),
  );
  expect(await Promise.all(rounds)).toEqual(rounds.map(() => [200, 204, 200, 200]));
  // A heartbeat is linearizable, so the member has applied every write afterwards.
  await members[0]!.send('PUT /apps/WEB/a');
  expect(await getStatuses(members[0]!)).toEqual(['OUT_OF_SERVICE', 'OUT_OF_SERVICE']);
});

test('a metadata update keeps the other keys and the override', async () => {
  const { eureka, client } = await startEurekaMember();
  const update = (query: string) => eureka.getStatusCode(`PUT /apps/WEB/a/metadata?${query}`);
  expect(await update('b=2')).toBe(404);
  await eureka.register({ metadata: { a: '1', b: '1', zone: 'z' } });
  await eureka.send(TAKE_OUT);
  expect([await update('b=2&weight=5'), await update('@x=1')]).toEqual([200, 400]);
  expect((await client.instances('web')).instances).toMatchObject([
    { tags: { a: '1', b: '2' }, zone: 'z', weight: 5, state: 'DRAINING' },
  ]);
});
