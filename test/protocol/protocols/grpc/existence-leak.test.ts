/**
 * G6: a client without a grant cannot learn whether a resource exists, through any call. Makes each
 * API call once for a resource that exists and once for one that does not, both as an
 * unauthenticated client and as a client with unrelated grants. The two responses must be
 * byte-identical except for the requested name.
 */

import { createHash } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { formatToken } from '../../../../src/common/codec/api-token.js';
import { Consistency } from '../../../../src/common/gen/index.js';
import type { Method } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

/**
 * Names of an existing and a missing resource. Both have the same length, and no other name starts
 * with either.
 */
const EXISTING = 'vault';
const MISSING = 'wault';
const SECRET = 's'.repeat(43);
const hash = createHash('sha256').update(SECRET).digest('hex');
const authHeaders = (name: string) => ({ authorization: `Bearer ${formatToken(name, SECRET)}` });

let harness: Harness;
/** Session IDs by resource name: one session that is open, and one that never existed. */
let sessionIds: Readonly<Record<string, number>>;

const setRule = (rule: object, headers = {}) =>
  harness.call(services.Access.SetRule, { rule, allowUnauthenticatedPeers: true }, headers);

beforeAll(async () => {
  harness = await Harness.start();
  await eventually(() => harness.member.service.clusterVersion >= 8);
  await harness.call(services.Tree.Create, { path: `/${EXISTING}` });
  await harness.call(services.Tree.Create, { path: `/${EXISTING}/below` });
  const instance = { service: EXISTING, id: 'a', address: '10.0.0.1', port: 80, static: true };
  await harness.call(services.Catalog.Register, instance);
  await harness.call(services.Catalog.Register, { ...instance, id: 'b' });
  await harness.call(services.Catalog.Deregister, { service: EXISTING, id: 'b' });
  await harness.call(services.Catalog.SetOverride, {
    service: EXISTING,
    id: 'a',
    action: 'drain',
    force: true,
  });
  await harness.call(services.Tree.SetQuota, { path: `/${EXISTING}`, maxNodes: 9 });
  const stream = harness.stream();
  stream.send({
    operations: [{ id: 1, open: { secret: Buffer.alloc(16, 1), timeoutMs: 60_000 } }],
  });
  const opened = await stream.response(1);
  sessionIds = { [EXISTING]: opened.open!.session, [MISSING]: opened.open!.session + 1_000_000 };
  await setRule({ kind: 'token', name: EXISTING, roles: ['admin'], hash });
  const grants = ['read shop', 'register shop', 'operate shop', 'read /inbox', 'write /inbox'];
  await setRule({ kind: 'role', name: 'elsewhere', grants });
  await setRule({ kind: 'token', name: 'shop', roles: ['elsewhere'], hash });
  await setRule({ kind: 'mode', mode: 'enforce' }, authHeaders(EXISTING));
});
afterAll(() => harness.stop());

type RequestBuilder = (name: string) => object;
const ACL = [{ scheme: 'world', id: 'anyone', permissions: 31 }];
const pathRequest: RequestBuilder = (name) => ({ path: `/${name}` });
const serviceRequest: RequestBuilder = (service) => ({ service });
const instanceRequest: RequestBuilder = (service) => ({ service, id: 'a' });
const { Tree, Catalog, Sessions, Access } = services;

const CALLS: readonly (readonly [string, object, RequestBuilder])[] = [
  ['Tree.Create', Tree.Create, pathRequest],
  ['Tree.Create of a child', Tree.Create, (name) => ({ path: `/${name}/new` })],
  ['sequential Tree.Create', Tree.Create, (name) => ({ path: `/${name}/n-`, sequential: true })],
  ['Tree.Set', Tree.Set, pathRequest],
  ['Tree.Delete', Tree.Delete, pathRequest],
  ['recursive Tree.Delete', Tree.Delete, (name) => ({ ...pathRequest(name), recursive: true })],
  ['Tree.Get', Tree.Get, pathRequest],
  [
    'Tree.Get with session consistency',
    Tree.Get,
    (name) => ({ ...pathRequest(name), consistency: Consistency.SESSION }),
  ],
  ['Tree.List', Tree.List, pathRequest],
  ['recursive Tree.List', Tree.List, (name) => ({ ...pathRequest(name), recursive: true })],
  ['Tree.GetAcl', Tree.GetAcl, pathRequest],
  ['Tree.History', Tree.History, pathRequest],
  ['Tree.ListDeleted', Tree.ListDeleted, pathRequest],
  ['Tree.PurgeHistory', Tree.PurgeHistory, pathRequest],
  ['Tree.SetAcl', Tree.SetAcl, (name) => ({ ...pathRequest(name), acl: ACL })],
  ['Tree.SetQuota', Tree.SetQuota, (name) => ({ ...pathRequest(name), maxNodes: 1 })],
  [
    'Tree.Transact with a guard',
    Tree.Transact,
    (name) => ({ guards: [{ ...pathRequest(name), exists: true }] }),
  ],
  [
    'Tree.Transact after an allowed operation',
    Tree.Transact,
    (name) => ({ operations: [{ create: { path: '/inbox/x' } }, { set: pathRequest(name) }] }),
  ],
  ['Catalog.Instances', Catalog.Instances, serviceRequest],
  ['Catalog.GetService', Catalog.GetService, serviceRequest],
  ['Catalog.SetService', Catalog.SetService, serviceRequest],
  [
    'Catalog.SetOverride',
    Catalog.SetOverride,
    (name) => ({ ...instanceRequest(name), action: 'drain' }),
  ],
  ['Catalog.RemoveOverride', Catalog.RemoveOverride, instanceRequest],
  ['Catalog.Promote', Catalog.Promote, instanceRequest],
  ['Catalog.ResetPrimary', Catalog.ResetPrimary, serviceRequest],
  ['Catalog.Overrides', Catalog.Overrides, serviceRequest],
  ['Catalog.Suspects', Catalog.Suspects, serviceRequest],
  ['Catalog.Explain', Catalog.Explain, serviceRequest],
  ['Catalog.Departures', Catalog.Departures, serviceRequest],
  [
    'Catalog.Departures of an instance',
    Catalog.Departures,
    (name) => ({ ...serviceRequest(name), id: 'b' }),
  ],
  ['Catalog.Deregister', Catalog.Deregister, instanceRequest],
  [
    'Catalog.Deregister by incarnation',
    Catalog.Deregister,
    (name) => ({ ...instanceRequest(name), incarnation: 7 }),
  ],
  [
    'Catalog.Register',
    Catalog.Register,
    (name) => ({ ...instanceRequest(name), address: '10.0.0.9', port: 1, static: true }),
  ],
  ['Sessions.Get', Sessions.Get, (name) => ({ session: sessionIds[name]! })],
  ['Sessions.Revoke', Sessions.Revoke, (name) => ({ session: sessionIds[name]! })],
  ['Access.RemoveRule', Access.RemoveRule, (name) => ({ kind: 'token', name })],
  [
    'Access.SetRule',
    Access.SetRule,
    (name) => ({ rule: { kind: 'holder', name: 'cert:me', roles: [name] } }),
  ],
];
const STREAMS: readonly (readonly [string, object, RequestBuilder])[] = [
  ['Tree.Watch', Tree.Watch, pathRequest],
  ['Catalog.Subscribe', Catalog.Subscribe, serviceRequest],
  [
    'Catalog.RegisterStream',
    Catalog.RegisterStream,
    (name) => ({ ...instanceRequest(name), port: 1 }),
  ],
];
type AnyMethod = Method<object, object>;

const CALLERS: readonly (readonly [string, Record<string, string>])[] = [
  ['an unauthenticated client', {}],
  ['a client with unrelated grants', authHeaders('shop')],
];

describe.each(CALLERS)('%s cannot distinguish existing from missing resources', (_, headers) => {
  const normalizeResponse = (response: unknown, name: string): string =>
    JSON.stringify(response)
      .replaceAll(name, 'NAME')
      .replaceAll(String(sessionIds[name]), 'SESSION');

  test.each(CALLS)(
    '%s returns the same PERMISSION_DENIED error for an existing and a missing resource',
    async (_name, method, buildRequest) => {
      const callWithName = async (name: string) =>
        normalizeResponse(
          await harness
            .call(method as AnyMethod, buildRequest(name), headers)
            .catch((error) => error),
          name,
        );
      const existingResponse = await callWithName(EXISTING);
      expect(await callWithName(MISSING)).toBe(existingResponse);
      expect(existingResponse).toContain('"code":7');
    },
  );

  test.each(STREAMS)(
    'the stream %s ends with the same PERMISSION_DENIED error for an existing and a missing resource',
    async (_name, method, buildRequest) => {
      const callWithName = async (name: string) =>
        normalizeResponse(
          await harness.openServerStream(method as AnyMethod, buildRequest(name), headers).end(),
          name,
        );
      const existingResponse = await callWithName(EXISTING);
      expect(await callWithName(MISSING)).toBe(existingResponse);
      expect(existingResponse).toContain('"code":7');
    },
  );

  test('no list call reveals the name of a resource that the client may not read', async () => {
    const lists: readonly object[] = [Catalog.Services, Catalog.Overrides, Tree.Quotas];
    for (const method of [...lists, Sessions.List, Access.Rules, services.Cluster.Audit]) {
      const response = await harness.call(method as AnyMethod, {}, headers).catch((error) => error);
      expect(JSON.stringify(response)).not.toContain(EXISTING);
    }
  });
});

test('a token with a wrong secret is rejected with the same error whether or not its name exists', async () => {
  const wrongSecretHeaders = (name: string) => ({
    authorization: `Bearer ${formatToken(name, 'x'.repeat(43))}`,
  });
  const callWithName = (name: string) =>
    harness
      .call(services.Cluster.Status, {}, wrongSecretHeaders(name))
      .catch((error) => JSON.stringify(error));
  expect(await callWithName(MISSING)).toBe(await callWithName(EXISTING));
});
