/**
 * An example of every command and query. The tables are keyed by kind, so a new kind without an
 * example does not compile.
 */
import type { CommandBody } from '../../../src/common/model/command.js';
import { asRevision, asSessionId, asTerm } from '../../../src/common/model/id-types.js';
import type { Query } from '../../../src/server/member/read-query-types.js';
import {
  bytes,
  create,
  openBody,
  register,
  remove,
  secretHash,
  set,
  setQuota,
} from '../state/driver.js';
import { openLockSession } from '../state/key-locks.js';

type Examples<Variant, Key extends keyof Variant> = {
  readonly [Name in Variant[Key] & string]: Extract<Variant, { readonly [K in Key]: Name }>;
};

const AUDIT_INFO = { actor: 'ann', reason: '' };
const INSTANCE_KEY = { service: 'web', id: 'a' };
/**
 * Marker that appears in the names and values of the default namespace, and in no example. A
 * response that contains it is a leak.
 */
export const SECRET = 'hidden';
const [NO_SESSION_ID, FIRST_REVISION, TERM] = [asSessionId(0), asRevision(1), asTerm(1)];
const REGISTRATION = { ...INSTANCE_KEY, incarnation: asRevision(0) };
const RESULT = { status: 'critical', output: '' } as const;
const PAGE = { after: '', limit: 0 };

export const COMMANDS: Examples<CommandBody, 'kind'> = {
  create: create('/made'),
  set: set('/config', 'changed'),
  delete: remove('/config'),
  transact: { kind: 'transact', guards: [], operations: [set('/config', 'changed')] },
  openLockSession: openLockSession('new'),
  renewLockSession: { kind: 'renewLockSession', uuid: 's' },
  closeLockSession: { kind: 'closeLockSession', uuid: 's' },
  deleteTree: { kind: 'deleteTree', path: '/config' },
  forget: { kind: 'forget', path: '/config', value: asRevision(0), ...AUDIT_INFO },
  setAcl: { kind: 'setAcl', path: '/config', acl: [], version: -1 },
  setQuota: setQuota('/config', { nodes: 1 }),
  reap: {
    kind: 'reap',
    path: '/config',
    createRevision: FIRST_REVISION,
    modifyRevision: FIRST_REVISION,
    createCount: 0,
  },
  openSession: openBody({ secret: 9 }),
  attachSession: { kind: 'attachSession', session: NO_SESSION_ID, secretHash: secretHash(9) },
  closeSession: { kind: 'closeSession' },
  detachSession: { kind: 'detachSession', session: NO_SESSION_ID, epoch: 1, term: TERM },
  expireSession: {
    kind: 'expireSession',
    session: NO_SESSION_ID,
    epoch: 1,
    term: TERM,
    lastRevision: FIRST_REVISION,
    cause: 'expiry',
    suspects: 'listed',
  },
  revokeSession: { kind: 'revokeSession', session: NO_SESSION_ID, ...AUDIT_INFO },
  reviewSession: { kind: 'reviewSession', session: NO_SESSION_ID },
  updateSuspect: {
    kind: 'updateSuspect',
    path: '/services/web/a',
    revision: FIRST_REVISION,
    action: 'end',
  },
  dropSuspects: { kind: 'dropSuspects', service: 'web', ...AUDIT_INFO },
  promote: { kind: 'promote', ...INSTANCE_KEY, ...AUDIT_INFO },
  resetPrimary: { kind: 'resetPrimary', service: 'web', ...AUDIT_INFO },
  putCheck: { kind: 'putCheck', ...REGISTRATION, check: { id: 'db', kind: 'custom', ...RESULT } },
  removeCheck: { kind: 'removeCheck', ...REGISTRATION, checkId: 'db' },
  reportCheck: { kind: 'reportCheck', ...REGISTRATION, checkId: 'db', result: RESULT },
  setMaintenance: { kind: 'setMaintenance', ...REGISTRATION, isEnabled: true, reason: '' },
  setHostMaintenance: { kind: 'setHostMaintenance', host: '10.0.0.1', isEnabled: true, reason: '' },
  expireCheck: {
    kind: 'expireCheck',
    path: '/services/web/a',
    checkId: 'db',
    revision: FIRST_REVISION,
    term: TERM,
    action: 'deregister',
  },
  reviewInstance: { kind: 'reviewInstance', path: '/services/web/a' },
  skip: { kind: 'skip' },
  cancel: { kind: 'cancel' },
  register: register('web', 'a', { isStatic: true }),
  updateInstance: {
    kind: 'updateInstance',
    ...INSTANCE_KEY,
    data: register('web', 'a').data,
    incarnation: FIRST_REVISION,
  },
  deregister: { kind: 'deregister', ...INSTANCE_KEY, incarnation: asRevision(0), ...AUDIT_INFO },
  setOverride: {
    kind: 'setOverride',
    force: true,
    ...INSTANCE_KEY,
    action: 'drain',
    actor: 'ann',
    reason: '',
    until: 0,
  },
  announceHost: {
    kind: 'announceHost',
    agentId: 'first',
    host: 'node1',
    address: '10.0.0.1',
    problems: ['registration_refused'],
    refusals: [{ service: 'web', code: 'DENIED' }],
  },
  drainHost: { kind: 'drainHost', host: '10.0.0.1', until: 0, force: true, ...AUDIT_INFO },
  undrainHost: { kind: 'undrainHost', host: SECRET, ...AUDIT_INFO },
  removeHost: { kind: 'removeHost', host: SECRET, ...AUDIT_INFO },
  updateRelease: {
    kind: 'updateRelease',
    service: SECRET,
    revision: asRevision(1),
    data: new Uint8Array(),
  },
  nameRegion: { kind: 'nameRegion', region: 'east' },
  addRegion: {
    kind: 'addRegion',
    region: 'west',
    endpoints: ['w1.invalid:8655'],
    services: ['web'],
    ...AUDIT_INFO,
  },
  removeRegion: { kind: 'removeRegion', region: 'west', ...AUDIT_INFO },
  updateImports: {
    kind: 'updateImports',
    region: 'west',
    term: 1,
    revision: 1,
    clusterId: 'c',
    updates: [],
  },
  expireHost: { kind: 'expireHost', root: '/', host: SECRET },
  expireOverride: { kind: 'expireOverride', ...INSTANCE_KEY, revision: FIRST_REVISION },
  setSettings: {
    kind: 'setSettings',
    service: 'web',
    data: bytes('{}'),
    version: -1,
    ...AUDIT_INFO,
  },
  setRelease: {
    kind: 'setRelease',
    service: 'web',
    data: bytes('{"approved":{"tag":"version","value":"7"}}'),
    revision: asRevision(0),
    ...AUDIT_INFO,
  },
  markDigest: { kind: 'markDigest' },
  setStorageQuota: { kind: 'setStorageQuota', limitBytes: 2 ** 30, actor: '', reason: '' },
  setStorageCapacity: { kind: 'setStorageCapacity', capacityBytes: 2 ** 30 },
  raiseVersion: { kind: 'raiseVersion', version: 200 },
  upgrade: { kind: 'upgrade', version: 200, isAuto: true, ...AUDIT_INFO },
  setRule: {
    kind: 'setRule',
    name: 'cert:eve',
    rule: { kind: 'holder', roles: ['admin'] },
    ...AUDIT_INFO,
  },
  removeRule: { kind: 'removeRule', ruleKind: 'holder', name: 'cert:root', ...AUDIT_INFO },
  createNamespace: { kind: 'createNamespace', name: 'made', ...AUDIT_INFO },
  removeNamespace: { kind: 'removeNamespace', name: 'other', recursive: true, ...AUDIT_INFO },
  refuse: {
    kind: 'refuse',
    bodyHash: 1,
    rejection: { type: 'refused', code: 'DENIED', position: 0, detail: '' },
  },
};

export const QUERIES: Examples<Query, 'type'> = {
  regions: { type: 'regions' },
  queues: { type: 'queues', path: '/', after: undefined, keyLimit: 9 },
  ttlClaim: { type: 'ttlClaim', ...INSTANCE_KEY },
  previewRegister: { type: 'previewRegister', body: register('web', 'a'), time: 0 },
  previewManaged: { type: 'previewManaged', body: COMMANDS.reportCheck, time: 0 },
  managed: { type: 'managed', filter: {}, after: '' },
  hostMaintenance: { type: 'hostMaintenance', host: '10.0.0.1' },
  hosts: { type: 'hosts', name: '', recordsOnly: false, after: undefined, limit: 0 },
  previewDrain: { type: 'previewDrain', host: '', service: 'web', ids: ['a'] },
  get: { type: 'get', path: '/config' },
  keys: { type: 'keys', query: { type: 'get', path: '/config' } },
  lockSessions: { type: 'lockSessions', filter: {} },
  previewLock: { type: 'previewLock', path: '/config', uuid: 's', time: 0 },
  stat: { type: 'stat', path: '/config' },
  names: { type: 'names', path: '/' },
  batch: {
    type: 'batch',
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
  traffic: { type: 'traffic', service: 'web', after: '', limit: 0 },
  departures: { type: 'departures', service: 'web', id: '' },
  findDepartures: { type: 'findDepartures', find: '' },
  sessions: { type: 'sessions', after: NO_SESSION_ID, limit: 0 },
  session: { type: 'session', session: asSessionId(1), ...PAGE },
  audit: { type: 'audit', before: asRevision(0), limit: 0, withValues: true },
  rules: { type: 'rules' },
  preview: {
    type: 'preview',
    change: { kind: 'removeRule', ruleKind: 'holder', name: 'cert:root', ...AUDIT_INFO },
  },
  explain: { type: 'explain', identities: ['cert:root'], verb: 'read', path: '/config' },
};
