/**
 * G6: a client without a grant cannot learn whether a resource exists, through any call. Makes each
 * API call once for a resource that exists and once for one that does not, both as an
 * unauthenticated client and as a client with unrelated grants. The two responses must be
 * byte-identical except for the requested name.
 */
import { createHash } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { formatToken } from '../../../src/codec/token.js';
import { services } from '../../../src/rpc/definitions.js';
import type { Method } from '../../../src/rpc/message-types.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';

/**
 * Names of an existing and a missing resource. Both have the same length, and no other name starts
 * with either.
 */
const THERE = 'vault';
const ABSENT = 'wault';
const SECRET = 's'.repeat(43);
const hash = createHash('sha256').update(SECRET).digest('hex');
const bearing = (name: string) => ({ authorization: `Bearer ${formatToken(name, SECRET)}` });

let harness: Harness;
/** Session IDs by resource name: one session that is open, and one that never existed. */
let session: Readonly<Record<string, number>>;

const setRule = (rule: object, headers = {}) =>
  harness.call(services.Access.SetRule, { rule, allowUnauthenticatedPeers: true }, headers);

beforeAll(async () => {
  harness = await Harness.start();
  await eventually(() => harness.member.service.clusterVersion >= 8);
  await harness.call(services.Tree.Create, { path: `/${THERE}` });
  await harness.call(services.Tree.Create, { path: `/${THERE}/below` });
  const instance = { service: THERE, id: 'a', address: '10.0.0.1', port: 80, static: true };
  await harness.call(services.Catalog.Register, instance);
  await harness.call(services.Catalog.Register, { ...instance, id: 'b' });
  await harness.call(services.Catalog.Deregister, { service: THERE, id: 'b' });
  await harness.call(services.Catalog.SetOverride, { service: THERE, id: 'a', action: 'drain' });
  await harness.call(services.Tree.SetQuota, { path: `/${THERE}`, maxNodes: 9 });
  const talk = harness.stream();
  talk.send({ operations: [{ id: 1, open: { secret: Buffer.alloc(16, 1), timeoutMs: 60_000 } }] });
  const opened = await talk.response(1);
  session = { [THERE]: opened.open!.session, [ABSENT]: opened.open!.session + 1_000_000 };
  await setRule({ kind: 'token', name: THERE, roles: ['admin'], hash });
  const grants = ['read shop', 'register shop', 'operate shop', 'read /inbox', 'write /inbox'];
  await setRule({ kind: 'role', name: 'elsewhere', grants });
  await setRule({ kind: 'token', name: 'shop', roles: ['elsewhere'], hash });
  await setRule({ kind: 'mode', mode: 'enforce' }, bearing(THERE));
});
afterAll(() => harness.stop());

type Asked = (name: string) => object;
const ACL = [{ scheme: 'world', id: 'anyone', permissions: 31 }];
const at: Asked = (name) => ({ path: `/${name}` });
const of: Asked = (service) => ({ service });
const one: Asked = (service) => ({ service, id: 'a' });
const { Tree, Catalog, Sessions, Access } = services;

const CALLS: readonly (readonly [string, object, Asked])[] = [
  ['Tree.Create', Tree.Create, at],
  ['Tree.Create of a child', Tree.Create, (name) => ({ path: `/${name}/new` })],
  ['sequential Tree.Create', Tree.Create, (name) => ({ path: `/${name}/n-`, sequential: true })],
  ['Tree.Set', Tree.Set, at],
  ['Tree.Delete', Tree.Delete, at],
  ['recursive Tree.Delete', Tree.Delete, (name) => ({ ...at(name), recursive: true })],
  ['Tree.Get', Tree.Get, at],
  ['Tree.Get with session consistency', Tree.Get, (name) => ({ ...at(name), consistency: 1 })],
  ['Tree.List', Tree.List, at],
  ['recursive Tree.List', Tree.List, (name) => ({ ...at(name), recursive: true })],
  ['Tree.GetAcl', Tree.GetAcl, at],
  ['Tree.History', Tree.History, at],
  ['Tree.PurgeHistory', Tree.PurgeHistory, at],
  ['Tree.SetAcl', Tree.SetAcl, (name) => ({ ...at(name), acl: ACL })],
  ['Tree.SetQuota', Tree.SetQuota, (name) => ({ ...at(name), maxNodes: 1 })],
  [
    'Tree.Transact with a guard',
    Tree.Transact,
    (name) => ({ guards: [{ ...at(name), exists: true }] }),
  ],
  [
    'Tree.Transact after an allowed operation',
    Tree.Transact,
    (name) => ({ operations: [{ create: { path: '/inbox/x' } }, { set: at(name) }] }),
  ],
  ['Catalog.Instances', Catalog.Instances, of],
  ['Catalog.GetService', Catalog.GetService, of],
  ['Catalog.SetService', Catalog.SetService, of],
  ['Catalog.SetOverride', Catalog.SetOverride, (name) => ({ ...one(name), action: 'drain' })],
  ['Catalog.DeleteOverride', Catalog.DeleteOverride, one],
  ['Catalog.Overrides', Catalog.Overrides, of],
  ['Catalog.Suspects', Catalog.Suspects, of],
  ['Catalog.Departures', Catalog.Departures, of],
  ['Catalog.Departures of an instance', Catalog.Departures, (name) => ({ ...of(name), id: 'b' })],
  ['Catalog.Deregister', Catalog.Deregister, one],
  [
    'Catalog.Deregister by incarnation',
    Catalog.Deregister,
    (name) => ({ ...one(name), incarnation: 7 }),
  ],
  [
    'Catalog.Register',
    Catalog.Register,
    (name) => ({ ...one(name), address: '10.0.0.9', port: 1, static: true }),
  ],
  [
    'Catalog.PreviewRegister',
    Catalog.PreviewRegister,
    (name) => ({ ...one(name), address: '10.0.0.9', port: 1 }),
  ],
  ['Sessions.Get', Sessions.Get, (name) => ({ session: session[name]! })],
  ['Sessions.Revoke', Sessions.Revoke, (name) => ({ session: session[name]! })],
  ['Access.RemoveRule', Access.RemoveRule, (name) => ({ kind: 'token', name })],
  [
    'Access.SetRule',
    Access.SetRule,
    (name) => ({ rule: { kind: 'holder', name: 'cert:me', roles: [name] } }),
  ],
];
const STREAMS: readonly (readonly [string, object, Asked])[] = [
  ['Tree.Watch', Tree.Watch, at],
  ['Catalog.Subscribe', Catalog.Subscribe, of],
  ['Catalog.RegisterStream', Catalog.RegisterStream, (name) => ({ ...one(name), port: 1 })],
];
type Any = Method<object, object>;

const CALLERS: readonly (readonly [string, Record<string, string>])[] = [
  ['an unauthenticated client', {}],
  ['a client with unrelated grants', bearing('shop')],
];

describe.each(CALLERS)('%s cannot distinguish existing from missing resources', (_, headers) => {
  const asText = (answer: unknown, name: string): string =>
    JSON.stringify(answer).replaceAll(name, 'NAME').replaceAll(String(session[name]), 'SESSION');

  test.each(CALLS)('%s returns the same PERMISSION_DENIED error for an existing and a missing resource', async (_name, method, asked) => {
    const ask = async (name: string) =>
      asText(await harness.call(method as Any, asked(name), headers).catch((error) => error), name);
    const told = await ask(THERE);
    expect(await ask(ABSENT)).toBe(told);
    expect(told).toContain('"code":7');
  });

  test.each(STREAMS)('the stream %s ends with the same PERMISSION_DENIED error for an existing and a missing resource', async (_name, method, asked) => {
    const ask = async (name: string) =>
      asText(await harness.openServerStream(method as Any, asked(name), headers).end(), name);
    const told = await ask(THERE);
    expect(await ask(ABSENT)).toBe(told);
    expect(told).toContain('"code":7');
  });

  test('no list call reveals the name of a resource that the client may not read', async () => {
    const lists: readonly object[] = [Catalog.Services, Catalog.Overrides, Tree.Quotas];
    for (const method of [...lists, Sessions.List, Access.Rules, services.Cluster.Audit]) {
      const answer = await harness.call(method as Any, {}, headers).catch((error) => error);
      expect(JSON.stringify(answer)).not.toContain(THERE);
    }
  });
});

test('a token with a wrong secret is rejected with the same error whether or not its name exists', async () => {
  const wrong = (name: string) => ({
    authorization: `Bearer ${formatToken(name, 'x'.repeat(43))}`,
  });
  const ask = (name: string) =>
    harness.call(services.Cluster.Status, {}, wrong(name)).catch((error) => JSON.stringify(error));
  expect(await ask(ABSENT)).toBe(await ask(THERE));
});
