/**
 * Runs every command and query as a client without a role, and as a client inside a namespace, to
 * check that neither can change or read anything else.
 *
 * The examples are tables keyed by kind, so a new kind without an example does not compile and
 * cannot be forgotten.
 */
import { describe, expect, it } from 'vitest';
import type { CommandBody } from '../../../src/model/command.js';
import { asRevision, asSessionId, asTerm } from '../../../src/model/ids.js';
import type { Query } from '../../../src/server/query.js';
import {
  bytes,
  create,
  openBody,
  register,
  remove,
  secretHash,
  set,
  setQuota,
} from '../../support/state/driver.js';
import { Solo, type TestClient } from './support.js';

type Examples<Each, Key extends keyof Each> = {
  readonly [Name in Each[Key] & string]: Extract<Each, { readonly [K in Key]: Name }>;
};

const BY = { actor: 'ann', reason: '' };
const OF = { service: 'web', id: 'a' };
/**
 * Marker that appears in the names and values of the default namespace, and in no example. A
 * response that contains it is a leak.
 */
const SECRET = 'hidden';
const [NONE, FIRST, TERM] = [asSessionId(0), asRevision(1), asTerm(1)];
const PAGE = { after: '', limit: 0 };

const COMMANDS: Examples<CommandBody, 'kind'> = {
  create: create('/made'),
  set: set('/config', 'changed'),
  delete: remove('/config'),
  transact: { kind: 'transact', guards: [], operations: [set('/config', 'changed')] },
  deleteTree: { kind: 'deleteTree', path: '/config' },
  forget: { kind: 'forget', path: '/config', value: asRevision(0), ...BY },
  setAcl: { kind: 'setAcl', path: '/config', acl: [], version: -1 },
  setQuota: setQuota('/config', { nodes: 1 }),
  reap: {
    kind: 'reap',
    path: '/config',
    createRevision: FIRST,
    modifyRevision: FIRST,
    createCount: 0,
  },
  openSession: openBody({ secret: 9 }),
  attachSession: { kind: 'attachSession', session: NONE, secretHash: secretHash(9) },
  closeSession: { kind: 'closeSession' },
  detachSession: { kind: 'detachSession', session: NONE, epoch: 1, term: TERM },
  expireSession: {
    kind: 'expireSession',
    session: NONE,
    epoch: 1,
    term: TERM,
    lastRevision: FIRST,
    cause: 'expiry',
    suspects: 'listed',
  },
  revokeSession: { kind: 'revokeSession', session: NONE, ...BY },
  reviewSession: { kind: 'reviewSession', session: NONE },
  updateSuspect: { kind: 'updateSuspect', path: '/services/web/a', revision: FIRST, action: 'end' },
  reportTimeout: { kind: 'reportTimeout', ...OF, timeoutMs: 10_000 },
  dropSuspects: { kind: 'dropSuspects', service: 'web', ...BY },
  skip: { kind: 'skip' },
  register: register('web', 'a', { isStatic: true }),
  updateInstance: {
    kind: 'updateInstance',
    ...OF,
    data: register('web', 'a').data,
    incarnation: FIRST,
  },
  deregister: { kind: 'deregister', ...OF, incarnation: asRevision(0), ...BY },
  setOverride: { kind: 'setOverride', ...OF, action: 'drain', actor: 'ann', reason: '', until: 0 },
  expireOverride: { kind: 'expireOverride', ...OF, revision: FIRST },
  setSettings: { kind: 'setSettings', service: 'web', data: bytes('{}'), version: -1, ...BY },
  markDigest: { kind: 'markDigest' },
  raiseVersion: { kind: 'raiseVersion', version: 200 },
  upgrade: { kind: 'upgrade', version: 200, isAuto: true, ...BY },
  setRule: { kind: 'setRule', name: 'cert:eve', rule: { kind: 'holder', roles: ['admin'] }, ...BY },
  removeRule: { kind: 'removeRule', what: 'holder', name: 'cert:root', ...BY },
  createNamespace: { kind: 'createNamespace', name: 'made', ...BY },
  removeNamespace: { kind: 'removeNamespace', name: 'other', recursive: true, ...BY },
  refuse: {
    kind: 'refuse',
    bodyHash: 1,
    refusal: { type: 'refused', code: 'DENIED', position: 0, detail: '' },
  },
};

const QUERIES: Examples<Query, 'type'> = {
  ttlClaim: { type: 'ttlClaim', ...OF },
  previewRegister: { type: 'previewRegister', body: register('web', 'a'), time: 0 },
  get: { type: 'get', path: '/config' },
  stat: { type: 'stat', path: '/config' },
  names: { type: 'names', path: '/' },
  several: {
    type: 'several',
    queries: [
      { type: 'get', path: '/config' },
      { type: 'names', path: '/' },
    ],
  },
  list: { type: 'list', path: '/', ...PAGE, withData: true },
  subtree: { type: 'subtree', path: '/', ...PAGE, withData: true },
  count: { type: 'count', path: '/config' },
  owned: { type: 'owned', prefix: '' },
  acl: { type: 'acl', path: '/config' },
  history: { type: 'history', path: '/config' },
  quotas: { type: 'quotas' },
  namespaces: { type: 'namespaces' },
  instances: { type: 'instances', service: 'web', after: undefined, limit: 0 },
  services: { type: 'services', ...PAGE },
  service: { type: 'service', service: 'web' },
  overrides: { type: 'overrides', service: '', ...PAGE },
  suspects: { type: 'suspects', service: 'web', after: '', limit: 0 },
  departures: { type: 'departures', service: 'web', id: '' },
  left: { type: 'left', find: '' },
  sessions: { type: 'sessions', after: NONE, limit: 0 },
  session: { type: 'session', session: asSessionId(1), ...PAGE },
  audit: { type: 'audit', before: asRevision(0), limit: 0, withValues: true },
  rules: { type: 'rules' },
  preview: {
    type: 'preview',
    change: { kind: 'removeRule', what: 'holder', name: 'cert:root', ...BY },
  },
  explain: { type: 'explain', identities: ['cert:root'], verb: 'read', path: '/config' },
};

/**
 * Creates a member with data of every kind in the default namespace, plus several other namespaces.
 */
function furnished(): Solo {
  const solo = Solo.led();
  const root = solo.connect({ identities: ['cert:root'] });
  for (const body of [
    create('/config', { data: bytes(SECRET) }),
    create(`/${SECRET}`),
    setQuota(`/${SECRET}`, { nodes: 9 }),
    register('web', SECRET, { isStatic: true }),
    register('web', 'a', { isStatic: true }),
    register('web', 'b', { isStatic: true }),
    {
      kind: 'deregister',
      service: 'web',
      id: 'b',
      incarnation: asRevision(0),
      actor: SECRET,
      reason: '',
    },
    { ...COMMANDS.setOverride, id: SECRET },
    { ...COMMANDS.setSettings, data: bytes(`{"fields":{"x-a":"${SECRET}"}}`) },
    { ...COMMANDS.createNamespace, name: 'other' },
    { ...COMMANDS.createNamespace, name: SECRET },
    { ...COMMANDS.createNamespace, name: 'mine' },
    { ...COMMANDS.setRule, name: 'cert:root' },
    { ...COMMANDS.setRule, name: `cert:${SECRET}` },
  ] satisfies readonly CommandBody[])
    root.write(body);
  solo.turn();
  return solo;
}

/** Returns the state of the default namespace and the cluster as text, as an admin sees it. */
function allOf(solo: Solo): string {
  const admin = solo.connect({ identities: ['cert:root'] });
  // Skip the namespace list, because it legitimately shows the node count of each namespace.
  const { namespaces: _, ...others } = QUERIES;
  for (const query of Object.values(others)) admin.ask(query);
  solo.turn();
  // Ignore the revision, which shows the member's progress and not its data.
  return JSON.stringify(
    admin.deliveries.map((one) => ({ ...one, revision: 0 })),
    asText,
  );
}

function asText(_: string, value: unknown): unknown {
  return value instanceof Uint8Array ? new TextDecoder().decode(value) : value;
}

/** Sends a request and returns everything that the client has received, as JSON. */
function told(solo: Solo, client: TestClient, ask: (client: TestClient) => void): string {
  ask(client);
  solo.turn();
  return JSON.stringify(client.deliveries, asText);
}

function enforce(solo: Solo): void {
  const rule = { kind: 'mode', mode: 'enforce' } as const;
  solo.connect({ identities: ['cert:root'] }).write({ ...COMMANDS.setRule, name: '', rule });
  solo.turn();
}

describe('a client without a role', () => {
  it.each(Object.values(COMMANDS))('a client without a role cannot change anything with the command $kind', (body) => {
    const solo = furnished();
    enforce(solo);
    const before = allOf(solo);
    const eve = solo.connect({ identities: ['cert:eve'] });
    // Commands that act on the client's own session get a different error, because it has no
    // session.
    const answer = told(solo, eve, (client) => client.write(body));
    if (!['closeSession', 'skip'].includes(body.kind)) expect(answer).toContain('DENIED');
    expect(allOf(solo)).toBe(before);
  });

  it.each(Object.values(QUERIES))('a client without a role learns nothing from the query $type', (query) => {
    const solo = furnished();
    enforce(solo);
    const eve = solo.connect({ identities: ['cert:eve'] });
    const answer = told(solo, eve, (client) => client.ask(query));
    // A client may always ask about its own session, even if it has none.
    if (query.type !== 'owned') expect(answer).toMatch(/DENIED|denied/);
    expect(answer).not.toContain(SECRET);
  });
});

describe('a client in a namespace', () => {
  it.each(Object.values(COMMANDS))('a client in a namespace changes nothing outside of it with the command $kind', (body) => {
    const solo = furnished();
    const before = allOf(solo);
    told(solo, solo.connect({ namespace: 'mine' }), (client) => client.write(body));
    expect(allOf(solo)).toBe(before);
  });

  it.each(Object.values(QUERIES))('a client in a namespace learns nothing about other namespaces from the query $type', (query) => {
    const solo = furnished();
    const answer = told(solo, solo.connect({ namespace: 'mine' }), (client) => client.ask(query));
    expect(answer).not.toContain(SECRET);
  });
});
