/**
 * Tests JWT authentication on the gRPC listener: a call is authenticated before it starts, and no
 * message sent in the meantime is lost.
 */

import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { redact } from '../../../support/assertions/redact.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';
import { AUDIENCE, TestIssuer } from '../../../support/security/issuer.js';

let harness: Harness;
let issuer: TestIssuer;
let ownerHeaders: Headers;

type Headers = Readonly<Record<string, string>>;

beforeAll(async () => {
  [harness, issuer] = await Promise.all([Harness.start(), TestIssuer.start()]);
  await eventually(() => harness.member.service.clusterVersion >= 7);
  ownerHeaders = bearerHeaders((await harness.readDataFile('owner.token')).trim());
  await setRule({ kind: 'holder', name: 'cert:ann', roles: ['admin'] });
  await setRule({ kind: 'holder', name: 'jwt:corp:*', roles: ['operator'] });
  await trustIssuer();
  await setRule({ kind: 'mode', mode: 'enforce' });
});

afterAll(() => Promise.all([harness.stop(), issuer.stop()]));

const bearerHeaders = (token: string): Headers => ({ authorization: `Bearer ${token}` });
const setRule = (rule: object) =>
  harness.call(services.Access.SetRule, { rule, allowUnauthenticatedPeers: true }, ownerHeaders);
const trustIssuer = () =>
  setRule({ kind: 'issuer', name: 'corp', issuer: issuer.url, audience: AUDIENCE });

let subjectCount = 0;
/**
 * Returns headers with a JWT for a new subject. The member has not cached it, so verifying it takes
 * some time.
 */
const newCallerHeaders = async () =>
  bearerHeaders(await issuer.sign({ sub: `caller-${subjectCount++}` }));

test('a gRPC call waits for JWT verification, and fails with UNAUTHENTICATED for a wrong audience', async () => {
  await harness.call(services.Tree.Create, { path: '/jwt' }, await newCallerHeaders());
  const forged = bearerHeaders(await issuer.sign({ aud: 'another' }));
  const call = harness.call(services.Tree.Get, { path: '/jwt' }, forged);
  const failure = await call.catch((error) => error);
  expect(failure.code).toBe(status.UNAUTHENTICATED);
  expect(redact(failure.details, { issuer: issuer.url })).toMatchInlineSnapshot(
    `"this JWT was not signed for this cluster by a trusted issuer: its issuer is "<issuer>" and its audience is "another"; see the member's log for details"`,
  );
});

test('messages and a half-close sent while the JWT is being verified are processed afterwards', async () => {
  const sessionStream = harness.stream(harness.client, await newCallerHeaders());
  for (let id = 1; id <= 3; id++)
    sessionStream.send({ operations: [{ id, create: { path: `/early-${id}` } }] });
  for (const id of [1, 2, 3]) expect((await sessionStream.response(id)).error).toBeUndefined();

  const emptyStream = harness.stream(harness.client, await newCallerHeaders());
  emptyStream.end();
  expect(await emptyStream.items.end()).toBeUndefined();
  sessionStream.cancel();
});

test('a stream with an invalid JWT ends with UNAUTHENTICATED even after the client has sent a large message', async () => {
  const sessionStream = harness.stream(
    harness.client,
    bearerHeaders(await issuer.sign({ aud: 'another' })),
  );
  const data = Buffer.alloc(500_000);
  sessionStream.send({ operations: [{ id: 1, create: { path: '/much', data } }] });
  expect(await sessionStream.items.end()).toMatchObject({ code: status.UNAUTHENTICATED });
});

test('streams authenticated with a JWT end when its issuer is no longer trusted', async () => {
  const headers = await newCallerHeaders();
  const stream = harness.openServerStream(services.Catalog.Subscribe, { service: 'web' }, headers);
  await stream.next();
  const removal = { kind: 'issuer', name: 'corp' };
  await harness.call(services.Access.RemoveRule, removal, ownerHeaders);
  await eventually(() => stream.failure !== undefined);
  expect(stream.failure).toMatchObject({ code: status.PERMISSION_DENIED });
  await expect(harness.call(services.Cluster.Status, {}, headers)).rejects.toMatchObject({
    code: status.UNAUTHENTICATED,
  });
  await trustIssuer();
  await expect(harness.call(services.Cluster.Status, {}, headers)).rejects.toMatchObject({
    code: status.PERMISSION_DENIED,
  });
  await setRule({ kind: 'holder', name: 'jwt:corp:*', roles: ['operator'] });
  await harness.call(services.Cluster.Status, {}, headers);
});
