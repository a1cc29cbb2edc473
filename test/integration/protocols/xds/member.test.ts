/** Tests a member's xDS listener: updates, authentication, revocation and failover. */
import { status } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import { startXdsServer } from '../../../../src/protocols/xds/server.js';
import { startTestCluster } from '../../../../src/testing/cluster.js';
import { connect } from '../../../support/client.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { AdsClient, type AdsClientOptions } from '../../../support/protocols/xds/ads-client.js';

const register = (client: Client, id: string) =>
  client.register('web', { address: '10.0.0.1', port: id.charCodeAt(0) }, { id });
const inMetadata = (token: string): AdsClientOptions => ({
  node: { metadata: { fields: { token: { stringValue: token } } } },
});

describe('with enforced access rules', () => {
  async function setUp() {
    const harness = await Harness.start({ extraListeners: [startXdsServer] });
    onTestFinished(() => harness.stop());
    await using bootstrapClient = connect(harness.address);
    const adminToken = await bootstrapClient.admin.access.createToken('ann', { roles: ['admin'] });
    const admin = connect(harness.address, { token: adminToken });
    onTestFinished(() => admin.close());
    const { access } = admin.admin;
    await access.setRole('caller', ['read /services/web']);
    const token = await access.createToken('app', { roles: ['caller'] });
    await access.setMode('enforce', {
      allowDeregistrations: true,
      allowUnauthenticatedPeers: true,
    });
    const { address } = harness.member.protocolServers[1]!;
    const watch = (options: AdsClientOptions, name = 'web') =>
      new AdsClient(address, options).request('assignment', [name]);
    return { harness, admin, access, token, watch };
  }

  test('a token in the node or in a header may read only its services', async () => {
    const { token, watch } = await setUp();
    for (const options of [inMetadata(token), { authorization: `Bearer ${token}` }]) {
      expect((await watch(options).nextAssignment()).name).toBe('web');
      expect((await watch(options, 'db').responses.end())?.code).toBe(status.PERMISSION_DENIED);
    }
    expect((await watch({}).responses.end())?.code).toBe(status.PERMISSION_DENIED);
    const failure = await watch(inMetadata(`${token.slice(0, -4)}AAAA`)).responses.end();
    expect(failure?.code).toBe(status.UNAUTHENTICATED);
  });

  test('a stream keeps receiving updates after an unrelated rule has changed', async () => {
    const { admin, access, token, watch } = await setUp();
    const client = watch(inMetadata(token));
    await client.nextAssignment();
    await access.setRole('other', ['read /services/db']);
    await watch(inMetadata(token)).nextAssignment();
    await register(admin, 'a');
    expect((await client.nextAssignment()).ids).toEqual(['a']);
  });

  type Access = Client['admin']['access'];
  test.for<[string, (access: Access) => Promise<unknown>, status]>([
    [
      'loses its grant',
      (access) => access.setRole('caller', ['read /services/db']),
      status.PERMISSION_DENIED,
    ],
    ['is revoked', (access) => access.remove('token', 'app'), status.PERMISSION_DENIED],
    [
      'is rotated',
      (access) => access.createToken('app', { roles: ['caller'] }),
      status.UNAUTHENTICATED,
    ],
  ])('a stream ends when its token %s', async ([, change, code]) => {
    const { harness, access, token, watch } = await setUp();
    const client = watch(inMetadata(token));
    await client.nextAssignment();
    await change(access);
    await harness.advanceUntil(() => client.responses.failure !== undefined);
    expect(client.responses.failure?.code).toBe(code);
  });
});

test('a member without a leader closes its connections, but serves a new client first', async () => {
  await using cluster = await startTestCluster({ xds: true });
  const leader = await cluster.leader();
  const [isolated, other] = cluster.members.filter(({ name }) => name !== leader);
  const watch = (address: string, versionInfo = '') =>
    new AdsClient(address).request('assignment', ['web'], { versionInfo });
  const running = watch(isolated!.xds);
  await running.nextAssignment();
  await using writer = connect(other!.endpoint);
  await register(writer, 'a');
  expect((await running.nextAssignment()).ids).toEqual(['a']);

  cluster.isolate(isolated!.name);
  expect(await running.responses.end()).toBeDefined();
  // The next connection fails, which makes a client try the next address.
  await expect(watch(isolated!.xds).nextAssignment()).rejects.toMatchObject({
    code: status.UNAVAILABLE,
  });

  const moved = watch(other!.xds);
  await moved.nextAssignment();
  await register(writer, 'b');
  const { ids, versionInfo } = await moved.nextAssignment();
  expect(ids).toEqual(['a', 'b']);
  const [fresh, ahead] = [watch(isolated!.xds), watch(isolated!.xds, versionInfo)];
  expect((await fresh.nextAssignment()).ids).toEqual(['a']);
  for (const { responses } of [fresh, ahead]) expect(await responses.end()).toBeDefined();
  expect(ahead.responses.received).toEqual([]);

  cluster.heal();
});
