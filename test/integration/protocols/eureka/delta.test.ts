/** Tests that `/apps/delta` reports removed instances, for clients that do not verify the hash. */

import { expect, test } from 'vitest';
import { READ } from '../../../../src/common/model/node.js';
import { writeRelease } from '../../../support/builders/release.js';
import { connect } from '../../../support/client/connect.js';
import { startMembers } from '../../../support/protocols/all-protocols.js';
import { EurekaApi, startEurekaMember } from '../../../support/protocols/eureka.js';

async function fetchActions(eureka: EurekaApi, path = '/apps/delta'): Promise<string[]> {
  const { instances } = await eureka.list(path);
  return instances.map(({ actionType, app, instanceId }) => `${actionType} ${app}/${instanceId}`);
}

test('a delta lists a removed instance as DELETED and does not count it in the hash', async () => {
  const { eureka, address } = await startEurekaMember();
  await eureka.register();
  await eureka.register({ instanceId: 'b' });
  await eureka.register({}, 'DB');
  await eureka.list('/apps');
  await eureka.send('DELETE /apps/WEB/a');
  await eureka.send('DELETE /apps/DB/a');
  expect(await fetchActions(eureka)).toEqual(['ADDED WEB/b', 'DELETED WEB/a', 'DELETED DB/a']);
  expect((await eureka.list('/apps/delta')).hash).toBe('UP_1_');
  expect(await fetchActions(eureka, '/apps')).toEqual(['ADDED WEB/b']);
  const xml = await (await fetch(`http://${address}/eureka/apps/delta`)).text();
  expect(xml.match(/(?<=<actionType>)\w+/g)).toEqual(['ADDED', 'DELETED', 'DELETED']);
});

test('a delta does not list an instance as DELETED once it has registered again', async () => {
  const { eureka } = await startEurekaMember();
  await eureka.register();
  await eureka.list('/apps');
  await eureka.send('DELETE /apps/WEB/a');
  expect(await fetchActions(eureka)).toEqual(['DELETED WEB/a']);
  await eureka.register();
  expect(await fetchActions(eureka)).toEqual(['ADDED WEB/a']);
});

test('a member that was never polled lists an expired instance as DELETED for three minutes', async () => {
  const { eureka, harness } = await startEurekaMember();
  await eureka.register({ leaseInfo: { durationInSecs: 20 } });
  // Without a healthy instance, the expired one would be served as a suspect.
  await eureka.register({ instanceId: 'b', leaseInfo: { durationInSecs: 600 } });
  await harness.time.advance(190_000);
  expect(await fetchActions(eureka)).toEqual(['ADDED WEB/b', 'DELETED WEB/a']);
  await harness.time.advance(20_000);
  expect(await fetchActions(eureka)).toEqual(['ADDED WEB/b']);
});

test('no change expires while a member is unreachable, whose clients may have missed it', async () => {
  const { listeners, members, time, stopLeader } = await startMembers(3);
  await stopLeader();
  const eureka = new EurekaApi(listeners[0]!.eureka);
  await eureka.register();
  await eureka.list('/apps');
  await eureka.send('DELETE /apps/WEB/a');
  await time.advance(200_000);
  expect(await fetchActions(eureka)).toEqual(['DELETED WEB/a']);
  const { name } = members[0]!.service.members().find(({ reachable }) => !reachable)!.status;
  await using client = connect(listeners[0]!.grpc, { learnMembers: false });
  await time.advanceUntil(client.admin.changeMember('remove', name));
  await time.advance(200_000);
  expect(await fetchActions(eureka)).toEqual([]);
});

test('a delta lists an instance as DELETED when a traffic split hides it', async () => {
  const { eureka, client } = await startEurekaMember();
  await eureka.register();
  await eureka.register({ instanceId: 'b', metadata: { version: '2' } });
  await eureka.list('/apps');
  const split = {
    tag: 'version',
    value: '2',
    oldValues: [''],
    weight: 0,
    seed: 's',
  };
  await writeRelease(client, 'web', { split });
  expect(await fetchActions(eureka)).toEqual(['ADDED WEB/a', 'DELETED WEB/b']);
});

test('a delta lists only the removed instances that the client was allowed to read', async () => {
  const { client, harness, address } = await startEurekaMember();
  const token = await client.admin.access.createToken('admin', { roles: ['admin'] });
  await using admin = connect(harness.address, { token });
  const { access } = admin.admin;
  await access.setRole('reader', ['read web']);
  const reader = new EurekaApi(address, await access.createToken('reader', { roles: ['reader'] }));
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  const eureka = new EurekaApi(address, token);
  for (const app of ['WEB', 'DB']) await eureka.register({}, app);
  const acl = [{ scheme: 'digest', id: 'ann:x', permissions: READ }];
  const hidden = JSON.stringify({ address: '10.0.0.2', port: 80 });
  await admin.create('/services/web/hidden', hidden, { acl });
  expect(await fetchActions(eureka)).toContain('ADDED WEB/hidden');
  await admin.delete('/services/web/hidden');
  for (const app of ['WEB', 'DB']) await eureka.send(`DELETE /apps/${app}/a`);
  expect((await fetchActions(eureka)).sort()).toEqual(['DELETED DB/a', 'DELETED WEB/a']);
  expect(await fetchActions(reader)).toEqual(['DELETED WEB/a']);
});

test('a delta lists the last instance that the client may read as DELETED', async () => {
  const { client, harness, address } = await startEurekaMember();
  const token = await client.admin.access.createToken('admin', { roles: ['admin'] });
  await using admin = connect(harness.address, { token });
  const { access } = admin.admin;
  await access.setRole('reader', ['read web']);
  const reader = new EurekaApi(address, await access.createToken('reader', { roles: ['reader'] }));
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  const eureka = new EurekaApi(address, token);
  await eureka.register({}, 'DB');
  expect(await reader.getStatusCode('GET /apps/delta')).toBe(403);
  await eureka.register();
  expect(await fetchActions(reader)).toEqual(['ADDED WEB/a']);
  expect(await fetchActions(reader, '/vips/db')).toEqual([]);
  expect(await reader.getStatusCode('GET /instances/a')).toBe(200);
  await eureka.send('DELETE /apps/WEB/a');
  expect(await reader.getStatusCode('GET /apps/delta')).toBe(200);
  expect(await fetchActions(reader)).toEqual(['DELETED WEB/a']);
  expect(await reader.getStatusCode('GET /instances/a')).toBe(403);
});

test('the delta of a large catalog has only the recent changes, once the member has all of them', async () => {
  const { eureka, client, harness } = await startEurekaMember();
  const toData = (port: number) => JSON.stringify({ address: '10.0.0.2', port });
  await client.transact((t) => {
    t.create('/services').create('/services/big');
    for (let i = 1; i <= 1001; i++) t.create(`/services/big/${i}`, toData(i));
  });
  expect(await fetchActions(eureka)).toHaveLength(1001);
  await harness.time.advance(190_000);
  expect(await fetchActions(eureka)).toEqual([]);

  await client.delete('/services/big/1');
  await client.set('/services/big/2', toData(8080));
  await client.admin.drain('big', '3');
  await client.create('/services/big/new', toData(8081));
  await harness.time.advance(170_000);
  expect(await fetchActions(eureka)).toEqual([
    'ADDED BIG/2',
    'ADDED BIG/3',
    'ADDED BIG/new',
    'DELETED BIG/1',
  ]);
  expect((await eureka.list('/apps/delta')).hash).toBe('OUT_OF_SERVICE_1_UP_1000_');
  await harness.time.advance(20_000);
  expect(await fetchActions(eureka)).toEqual([]);

  await client.delete('/services/big/new');
  expect(await fetchActions(eureka)).toHaveLength(1001);
});
