/** Regions with namespaces, access control and ACLs. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { PERMISSIONS_ALL } from '../../../../src/common/model/node.js';
import { connect } from '../../../support/client/connect.js';
import { SERVERS, startAgent } from '../../../support/regions/lookups.js';
import { poll, startPair } from '../../../support/regions/region.js';

test('a link imports only into its namespace, from the one of the same name', async () => {
  const { east, west, wan } = await startPair();
  const options = { namespace: 'team', learnMembers: false };
  for (const { client } of [east, west]) await client.admin.createNamespace('team');
  await using local = connect(east.listeners.grpc, options);
  await using remote = connect(west.listeners.grpc, options);
  await remote.register('web', { address: '127.0.0.1', port: 1 }, { id: 't1', static: true });
  const list = async (region: string) =>
    (await local.instances('web', { filter: { region } })).instances.map(({ id }) => id);
  await expect(list('west')).rejects.toThrow(/unknown region/);
  await local.admin.addRegion('west', { endpoints: [wan.address], services: ['web'] });
  await local.admin.setService('web', { fields: { regions: 'east,west' } });
  for (const region of ['', 'west']) await poll(() => list(region)).toEqual(['@west:t1']);
  expect((await local.discover('web').ready()).pick().id).toBe('@west:t1');
  expect(await local.services()).toMatchObject([{ instances: 0, reason: 'failed_over' }]);
  expect(await east.list('*')).toEqual(['@west:w1', 'e1']);
  await local.admin.setService('web', { fields: {} });
  await local.admin.removeRegion('west');
  expect([await list('*'), await east.list('west')]).toEqual([[], ['@west:w1']]);
});

test.each(SERVERS)(
  '%s serves copies only to a client that may read their service',
  async (server) => {
    const { east, west } = await startPair();
    await west.add('db', 'd1');
    await east.link(west, ['web', 'db']);
    const token = await east.client.admin.access.createToken('root', { roles: ['admin'] });
    await using admin = connect(east.listeners.grpc, { token, learnMembers: false });
    const { access } = admin.admin;
    await access.setRole('db', ['read db']);
    const authorization = `Bearer ${await access.createToken('db', { roles: ['db'] })}`;
    await access.setMode('enforce', { allowUnauthenticatedPeers: true });
    vi.stubEnv('ROLLCALL_TOKEN', token);
    onTestFinished(() => void vi.unstubAllEnvs());
    const at = server === 'a member' ? east.listeners : (await startAgent(east)).addresses;
    const get = async (url: string) =>
      (await fetch(`http://${url}`, { headers: { authorization } })).text();
    for (const url of [
      `${at.consul}/v1/health/service/NAME?dc=west`,
      `${at.consul}/v1/health/state/any?dc=west`,
      `${at.http}/api/v1/services/NAME?region=west`,
      `${at.http}/api/v1/services/NAME?region=*`,
    ]) {
      expect(await get(url.replace('NAME', 'db')), url).toContain('d1');
      expect(await get(url.replace('NAME', 'web')), url).not.toContain('w1');
    }
  },
);

test('a remote ACL that hides a service makes its copies stale, and does not remove them', async () => {
  const { east, west, wan } = await startPair();
  await west.client.setAcl('/services/web', [
    { scheme: 'digest', id: 'ann:x', permissions: PERMISSIONS_ALL },
  ]);
  await east.client.admin.addRegion('west', { endpoints: [wan.address], services: ['web'] });
  await poll(() => east.getImport(west)).toMatchObject({
    copies: 1,
    error: expect.stringContaining('DENIED'),
  });
});
