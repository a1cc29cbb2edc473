/** Tests clients with and without tokens at the gRPC listener of a cluster that enforces RBAC. */
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { status } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { formatToken } from '../../../../src/common/codec/api-token.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { redact } from '../../../support/assertions/redact.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

const SECRET = 's'.repeat(43);
const hash = createHash('sha256').update(SECRET).digest('hex');
const ADMIN = formatToken('root', SECRET);
const CALLER = formatToken('shop', SECRET);
const NOW = Date.now();

let harness: Harness;

/**
 * Creates the tokens and enables enforcement. From then on, a client without a token has no
 * permissions.
 */
beforeEach(async () => {
  harness = await Harness.start();
  await eventually(() => harness.member.service.clusterVersion >= 7);
  await harness.call(services.Tree.Create, { path: '/config' });
  const token = (name: string, role: string, expiresAt = 0) =>
    setRule({ kind: 'token', name, roles: [role], hash, expiresAt });
  await token('root', 'admin');
  await token('shop', 'caller');
  await token('old', 'admin', NOW - 1_000);
  await setRule({ kind: 'mode', mode: 'enforce' }, bearerHeaders(ADMIN));
});

afterEach(() => harness.stop());

const setRule = (rule: object, headers = {}) =>
  harness.call(services.Access.SetRule, { rule, allowUnauthenticatedPeers: true }, headers);
const bearerHeaders = (token: string) => ({ authorization: `Bearer ${token}` });

test('a gRPC client with a token immediately gets the permissions of its roles', async () => {
  await harness.call(services.Catalog.Services, {}, bearerHeaders(CALLER));
  await expect(
    harness.call(services.Tree.Get, { path: '/config' }, bearerHeaders(CALLER)),
  ).rejects.toMatchObject({
    code: status.PERMISSION_DENIED,
    details: mentioning('token:shop', 'read /config'),
  });
  await harness.call(services.Tree.Get, { path: '/config' }, bearerHeaders(ADMIN));
});

test('an unauthorized gRPC client cannot list members or find out whether a node exists', async () => {
  const permissionDenied = { code: status.PERMISSION_DENIED };
  await expect(harness.call(services.Cluster.Members, {})).rejects.toMatchObject(permissionDenied);
  await expect(harness.call(services.Cluster.Status, {})).rejects.toMatchObject(permissionDenied);
  const getDenialMessage = async (path: string) => {
    const failure = await harness.call(services.Tree.Get, { path }).catch((error) => error);
    return failure.details.replace(path, 'PATH');
  };
  expect(await getDenialMessage('/config')).toBe(await getDenialMessage('/absent'));
  const backup = harness.openServerStream(services.Cluster.Backup, {}, bearerHeaders(CALLER));
  await eventually(() => backup.failure !== undefined);
  expect(backup.failure).toMatchObject(permissionDenied);
  const metrics = await harness.member.metrics.registry.metrics();
  expect(metrics).toMatch(/^rollcall_access_denials_total\{result="refused"\} [1-9]/m);
});

test.each([
  ['that does not exist', formatToken('nobody', SECRET)],
  ['with a wrong secret', formatToken('root', 't'.repeat(43))],
  ['that has expired', formatToken('old', SECRET)],
  ['of an unknown format', 'eyJhbGciOi'],
])('a token %s is rejected with UNAUTHENTICATED and a reason', async (_, token) => {
  const call = harness.call(services.Cluster.Status, {}, bearerHeaders(token));
  const failure = await call.catch((error) => error);
  expect(failure.code).toBe(status.UNAUTHENTICATED);
  expect(redact(failure.details)).toMatchSnapshot();
});

test('the owner token in the data directory has mode 0600, grants admin access and cannot be forged', async () => {
  const ownerToken = await harness.readDataFile('owner.token');
  await harness.call(services.Tree.Get, { path: '/config' }, bearerHeaders(ownerToken.trim()));
  const forgedToken = formatToken('owner', SECRET);
  await expect(
    harness.call(services.Tree.Get, { path: '/config' }, bearerHeaders(forgedToken)),
  ).rejects.toMatchObject({
    code: status.UNAUTHENTICATED,
  });
  expect((await harness.getDataFileMode('owner.token')) & 0o777).toBe(0o600);
});

test('a gRPC stream closes when its token is revoked or expires', async () => {
  const expiresAt = Date.now() + 1_500;
  const rule = { kind: 'token', name: 'brief', roles: ['caller'], hash, expiresAt };
  await setRule(rule, bearerHeaders(ADMIN));
  const subscribe = (token: string) =>
    harness.openServerStream(services.Catalog.Subscribe, { service: 'web' }, bearerHeaders(token));
  const [revoked, shortLived, adminStream] = [CALLER, formatToken('brief', SECRET), ADMIN].map(
    subscribe,
  );
  await eventually(() => shortLived!.received.length > 0 && revoked!.received.length > 0);
  const removal = { kind: 'token', name: 'shop' };
  await harness.call(services.Access.RemoveRule, removal, bearerHeaders(ADMIN));
  await eventually(() => revoked!.failure !== undefined && shortLived!.failure !== undefined);
  expect(revoked!.failure).toMatchObject({ code: status.PERMISSION_DENIED });
  expect(shortLived!.failure).toMatchObject({ code: status.UNAUTHENTICATED });
  expect(adminStream!.failure).toBeUndefined();
});

test('a session keeps its full timeout, not the grace period, when its stream closes on token expiry', async () => {
  const expiresAt = Date.now() + 1_000;
  const rule = { kind: 'token', name: 'brief', roles: ['service'], hash, expiresAt };
  await setRule(rule, bearerHeaders(ADMIN));
  const stream = harness.stream(harness.client, bearerHeaders(formatToken('brief', SECRET)));
  const open = { secret: Buffer.alloc(16, 1), timeoutMs: 10_000, graceMs: 250 };
  stream.send({ operations: [{ id: 1, open }] });
  const { session } = (await stream.response(1)).open!;
  expect(await stream.items.end()).toMatchObject({ code: status.UNAUTHENTICATED });
  await sleep(1_000);
  const response = await harness.call(services.Sessions.Get, { session }, bearerHeaders(ADMIN));
  expect(response.session).toMatchObject({ detached: false });
});

test('Cluster.Status hides cluster-wide counts from a client in a non-default namespace', async () => {
  await harness.call(services.Cluster.CreateNamespace, { name: 'staging' }, bearerHeaders(ADMIN));
  const getCounts = async (namespace: string) => {
    const headers = { ...bearerHeaders(ADMIN), 'rollcall-namespace': namespace };
    const status = await harness.call(services.Cluster.Status, {}, headers);
    return [status.nodes, status.connections];
  };
  expect(await getCounts('default')).toEqual([expect.toSatisfy((nodes) => nodes > 0), 1]);
  expect(await getCounts('staging')).toEqual([0, 0]);
});

test('Cluster.Status returns load statistics only to cluster-wide operators', async () => {
  await harness.call(services.Cluster.CreateNamespace, { name: 'staging' }, bearerHeaders(ADMIN));
  const getLoadVisibility = async (headers: Record<string, string>) => {
    const { requests, cpuMs } = await harness.call(services.Cluster.Status, {}, headers);
    return [requests > 0, cpuMs > 0];
  };
  expect(await getLoadVisibility(bearerHeaders(ADMIN))).toEqual([true, true]);
  expect(await getLoadVisibility(bearerHeaders(CALLER))).toEqual([false, false]);
  const stagingHeaders = { ...bearerHeaders(ADMIN), 'rollcall-namespace': 'staging' };
  expect(await getLoadVisibility(stagingHeaders)).toEqual([false, false]);
});
