/**
 * Runs every row of the revocation matrix. A relay is an SDK client to the member, so it runs only
 * in some rows here, and in all of them in test/robustness/network.
 */
import { Client, credentials, status } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { startGrpcServer } from '../../../src/protocols/grpc/server.js';
import { createProtocolContext } from '../../support/protocols/fake-member.js';
import { callOn, MessageQueue } from '../../support/protocols/grpc/harness.js';
import { FORCE, startRevocationCluster, TIMEOUT_MS } from '../../support/revocation/cluster.js';
import { ENDINGS } from '../../support/revocation/endings.js';
import { block, MARKER, signIn, streamEvents, WATCHED } from '../../support/revocation/holders.js';
import {
  checkEnding,
  expectReaders,
  REVOCATION_MS,
  type Readers,
  writeWatched,
} from '../../support/revocation/matrix.js';
import {
  issueClientCertificate,
  issueMemberCertificate,
  mintAuthority,
} from '../../support/security/credentials.js';
import { TestCredentialSource } from '../../support/transport/support.js';

const ROWS_WITH_RELAYS = [
  'a token is replaced as leaked',
  'a key leaves a fetched set',
  'a JWT expires',
  'a key is added to the rule',
];

test('the rows with relays exist', () => {
  expect(Object.keys(ENDINGS)).toEqual(expect.arrayContaining(ROWS_WITH_RELAYS));
});

test.each(Object.entries(ENDINGS))('%s', (name, ending) =>
  checkEnding(ending, ROWS_WITH_RELAYS.includes(name)),
);

test('sign-out ends the streams and the long polls of its session of the web UI', async () => {
  const cluster = await startRevocationCluster();
  const { access, listeners } = cluster;
  await writeWatched(cluster, WATCHED, 'first');
  await cluster.enforce();
  const headers = await signIn(listeners.http, await access.createToken('app', { roles: ['app'] }));
  const url = `${listeners.http}/api/v1/services/${WATCHED}`;
  const readers: Readers = [
    ['view', await streamEvents(`${listeners.http}/ui/views/overview`, headers)],
    ['events', await streamEvents(`${url}?watch=true`, headers)],
    ['long poll', await block(url, headers)],
  ];
  await fetch(`http://${listeners.http}/ui/session`, { method: 'DELETE', headers });
  await writeWatched(cluster, WATCHED, MARKER);
  await expectReaders(cluster, readers, 'ended');
});

test('an open connection outlasts the trust in its CA, but not the role binding of its certificate', async () => {
  const cluster = await startRevocationCluster();
  const { access, admin, region, time } = cluster;
  const [ca, nextCa] = [await mintAuthority('demo', 2), await mintAuthority('demo', 2)];
  const serverPair = await issueMemberCertificate(ca, 'm0', { hosts: ['localhost'] });
  const source = new TestCredentialSource(serverPair, ca.cert);
  const listener = await startGrpcServer(
    createProtocolContext(region.member.service, {
      time,
      tls: { source, mode: 'require', cluster: 'demo' },
    }),
  );
  onTestFinished(() => listener.close(0));
  await access.setRoles('cert:app', ['app']);
  await cluster.enforce();
  const { cert, key } = await issueClientCertificate(ca, 'app');
  const tls = credentials.createSsl(Buffer.from(ca.cert), Buffer.from(key), Buffer.from(cert));
  const channel = new Client(listener.address, tls, {
    'grpc.ssl_target_name_override': 'localhost',
  });
  onTestFinished(() => channel.close());
  const { path, requestSerialize, responseDeserialize } = services.Catalog.RegisterStream;
  const instance = { service: 'web', address: '10.0.0.1', port: 80, sessionTimeoutMs: TIMEOUT_MS };
  const stream = new MessageQueue(
    channel.makeServerStreamRequest(path, requestSerialize, responseDeserialize, instance) as never,
  );
  await stream.next();

  source.replace(serverPair, nextCa.cert);
  await callOn(channel, services.Tree.Create, { path: '/before' });
  await access.remove('holder', 'cert:app', FORCE);
  await expect(callOn(channel, services.Tree.Create, { path: '/after' })).rejects.toMatchObject({
    code: status.PERMISSION_DENIED,
  });
  await time.advance(REVOCATION_MS);
  expect(await stream.end()).toBeDefined();
  expect((await admin.instances('web')).instances).toEqual([]);
});
