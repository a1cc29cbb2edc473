/**
 * Source values for the golden files: one example of everything that a member writes to disk, built
 * by the production code from fixed inputs. The example names are stored in the golden files too.
 */

import { ByteWriter } from '../../../../../src/common/codec/byte-buffer.js';
import { encodeCheckpointMeta } from '../../../../../src/common/codec/checkpoint.js';
import {
  type NodeRow,
  type Row,
  type StateRow,
  writeRowKey,
  writeRowValue,
} from '../../../../../src/common/codec/checkpoint-row.js';
import { initialEpoch } from '../../../../../src/common/model/cluster-epoch.js';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import type { CheckDefinition, Probe } from '../../../../../src/common/model/health-check.js';
import {
  asClusterId,
  asIndex,
  asMemberId,
  asRevision,
  asSessionId,
  asTerm,
} from '../../../../../src/common/model/id-types.js';
import type { InstanceExtension } from '../../../../../src/common/model/instance-extension.js';
import { toNamespaceRoot } from '../../../../../src/common/model/namespace.js';
import { type NodeStat, NULL_DATA } from '../../../../../src/common/model/node.js';
import type {
  CheckpointMeta,
  Configuration,
  HardState,
  SnapshotMeta,
} from '../../../../../src/common/model/raft-log.js';
import { openCheckpointStore } from '../../../../../src/server/storage/checkpoint-store.js';
import { writeIdentity } from '../../../../../src/server/storage/member-identity.js';
import { encodeStoredMeta } from '../../../../../src/server/storage/state-database.js';
import { openWal } from '../../../../../src/server/storage/wal.js';
import { MemoryDisk } from '../../../../../src/testing/memory-disk.js';
import { MemoryStateDatabases } from '../../../../../src/testing/memory-state-database.js';
import {
  create,
  encodeEntry,
  openBody,
  register,
  remove,
  set,
} from '../../../../support/state/driver.js';
import { acquire, openLockSession } from '../../../../support/state/key-locks.js';
import { createRandom, makeBatchFromEntries } from '../../../../support/storage/wal-support.js';
import { AUDIT_ROWS } from './audit-examples.js';
import { DELEGATOR_BODIES, DELEGATOR_ROWS } from './delegator-examples.js';
import { OPERATOR_BODIES, OPERATOR_ROWS } from './operator-examples.js';
import { PRIMARY_ROWS } from './primary-examples.js';
import { RECHECK_BODIES, RECHECK_ROWS } from './recheck-examples.js';
import { REGION_BODIES, REGION_ROWS } from './region-examples.js';

const MEMBER = asMemberId('1111111122222222');
export const OWNER = { clusterId: asClusterId('c'.repeat(32)), memberId: MEMBER };
const TIME = 1_790_000_000_000;
export const INITIAL_CONFIGURATION = {
  voters: [
    { id: MEMBER, name: 'r1', peerAddress: '10.0.0.1:8656' },
    { id: asMemberId('3333333344444444'), name: 'r2', peerAddress: '10.0.0.2:8656' },
  ],
  learners: [],
};

const toBytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));
const toRevision = (n: number) => asRevision(n);

const STAT: NodeStat = {
  kind: 'persistent',
  createRevision: toRevision(3),
  modifyRevision: toRevision(7),
  childrenRevision: toRevision(9),
  createTime: TIME,
  modifyTime: TIME + 1_000,
  version: 2,
  createCount: 5,
  aclVersion: 1,
  owner: asSessionId(0),
  ttlMs: 0,
  ordinal: 0,
  sequence: 0,
  incarnation: toRevision(0),
  dataLength: 0,
  childCount: 0,
};

function makeNodeRow(
  path: string,
  data: Uint8Array,
  statOverrides: Partial<NodeStat> = {},
): NodeRow {
  const stat = { ...STAT, ...statOverrides, dataLength: data.length };
  return { table: 'node', path, stat, author: undefined, data, acl: [] };
}

const AUTHOR = { actor: 'ann as token:ops', reason: 'more room' } as const;
const LIMITS_NODE = { ...makeNodeRow('/limits', toBytes('{"rps":100}')), author: AUTHOR };

const STAGING = toNamespaceRoot('staging');

const TOKEN = {
  kind: 'token',
  roles: ['service'],
  hash: 'ab'.repeat(32),
  expiresAt: TIME,
} as const;

const ISSUER = {
  kind: 'issuer',
  issuer: 'https://kubernetes.default.svc',
  audience: 'rollcall',
  keys: '{"keys":[]}',
  usernameClaim: 'email',
  groupsClaim: 'groups',
  signInScopes: 'openid email',
  signInPrompt: 'consent',
  keysRevision: 12,
} as const;

const PROBE_TIMES = {
  intervalMs: 10_000,
  timeoutMs: 2_000,
  successesBeforePassing: 2,
  failuresBeforeCritical: 3,
};
const define = (target?: Probe['target']): CheckDefinition => ({
  ttlMs: 30_000,
  deregisterAfterMs: 3_600_000,
  ...(target && { probe: { target, ...PROBE_TIMES } }),
  protocolData: '{"name":"web"}',
});
const HTTP_DEFINITION = define({
  kind: 'http',
  url: 'http://10.0.0.1/health',
  method: 'HEAD',
  headers: { accept: ['text/plain', 'text/html'] },
  body: 'ping',
  followRedirects: true,
  tlsSkipVerify: false,
});
const TIMED_OUT = { status: 'critical', output: 'no response', timedOut: true } as const;
const INITIAL_RESULT = { status: 'critical', output: '' } as const;
const SESSION_EXTENSION: InstanceExtension = {
  health: {
    checks: [{ id: 'db', kind: 'custom', status: 'warning', output: 'slow', since: TIME }],
    maintenance: [],
    revision: toRevision(9),
  },
  definitions: new Map(),
  writes: new Map([['db', { revision: toRevision(9) }]]),
};
const REGISTRATION = { service: 'web', id: 'vm-1-80', incarnation: toRevision(7) };

export const ROWS: Readonly<Record<string, StateRow>> = {
  'a quota': { table: 'quota', path: '/jobs', limits: { nodes: 1_000, bytes: 65_536 } },
  'a quota of a namespace': { table: 'quota', path: STAGING, limits: { nodes: 1_000, bytes: 0 } },
  'an origin': { table: 'origin', member: MEMBER, boot: 4, number: 300 },
  'a session': {
    table: 'session',
    id: asSessionId(40),
    secretHash: new Uint8Array(32).fill(0xab),
    epoch: 2,
    timeoutMs: 10_000,
    graceMs: 2_000,
    detached: true,
    lastSeq: 2,
    lastRevision: toRevision(51),
    label: 'vm-1',
    openedTime: TIME,
    member: MEMBER,
    namespace: '',
    quotaKey: 'cert:web',
    identities: ['ip:10.0.0.7', 'token:web'],
    window: [
      { seq: 1, bodyHash: 0xdeadbeef, revision: toRevision(50), outcome: { type: 'deleted' } },
      {
        seq: 2,
        bodyHash: 0x01020304,
        revision: toRevision(51),
        outcome: { type: 'refused', code: 'NODE_EXISTS', position: -1, detail: '/a' },
      },
    ],
  },
  'a session that transacted': {
    table: 'session',
    id: asSessionId(41),
    secretHash: new Uint8Array(32).fill(0xcd),
    epoch: 1,
    timeoutMs: 10_000,
    graceMs: 0,
    detached: false,
    lastSeq: 1,
    lastRevision: toRevision(52),
    label: '',
    openedTime: TIME,
    member: MEMBER,
    namespace: '',
    quotaKey: 'cert:web',
    identities: ['ip:10.0.0.7', 'token:web'],
    window: [
      {
        seq: 1,
        bodyHash: 0x01020304,
        revision: toRevision(52),
        outcome: { type: 'transacted', results: [{ type: 'deleted' }, { type: 'checked' }] },
      },
    ],
  },
  'a session in a namespace': {
    table: 'session',
    id: asSessionId(42),
    secretHash: new Uint8Array(32).fill(0xef),
    epoch: 1,
    timeoutMs: 10_000,
    graceMs: 0,
    detached: false,
    lastSeq: 0,
    lastRevision: toRevision(53),
    label: '',
    openedTime: TIME,
    member: MEMBER,
    namespace: 'staging',
    quotaKey: '',
    identities: ['ip:10.0.0.7', 'token:web'],
    window: [],
  },
  ...DELEGATOR_ROWS,
  'an override': {
    table: 'override',
    service: 'web',
    id: 'vm-1-80',
    override: {
      action: 'drain',
      actor: 'ann',
      reason: 'disk',
      until: TIME,
      revision: toRevision(12),
    },
  },
  'an override in a namespace': {
    table: 'override',
    service: `${STAGING}/web`,
    id: 'vm-1-80',
    override: { action: 'drain', actor: 'ann', reason: '', until: 0, revision: toRevision(12) },
  },
  'the root': makeNodeRow('/', toBytes('')),
  'a node with an access list': {
    ...makeNodeRow('/jobs/ä', toBytes('hello'), { kind: 'ttl', ttlMs: 60_000 }),
    acl: [{ scheme: 'world', id: 'anyone', permissions: 31 }],
  },
  'a node that tells who wrote it': LIMITS_NODE,
  'a node whose data is null': makeNodeRow('/nothing', NULL_DATA),
  'an instance': makeNodeRow('/services/web/vm-1-80', toBytes('{"name":"web"}'), {
    kind: 'ephemeral',
    owner: asSessionId(40),
    ordinal: 1,
    sequence: 4,
    incarnation: toRevision(7),
  }),
  'the root of a namespace': makeNodeRow(STAGING, toBytes('')),
  'a node in a namespace': makeNodeRow(`${STAGING}/jobs`, toBytes('x')),
  'a departure': {
    table: 'departure',
    service: 'web',
    id: 'vm-1-80',
    revision: toRevision(60),
    ordinal: 1,
    time: TIME,
    reason: 'expired',
    address: '10.0.0.1',
    port: 80,
    sequence: 4,
    createRevision: toRevision(3),
    incarnation: toRevision(7),
    session: asSessionId(40),
    timeoutMs: 10_000,
    graceMs: 2_000,
    member: MEMBER,
    actor: '',
    actorReason: '',
  },
  ...OPERATOR_ROWS,
  ...AUDIT_ROWS,
  'the cluster version': { table: 'version', version: 13, isAuto: false },
  'a cluster version that rises by itself': { table: 'version', version: 13, isAuto: true },
  'a role': {
    table: 'rule',
    name: 'deployer',
    rule: { kind: 'role', grants: ['register web-*', 'read /config'] },
  },
  'a token': { table: 'rule', name: 'web', rule: TOKEN },
  'a token that was renewed': {
    table: 'rule',
    name: 'web',
    rule: { ...TOKEN, previous: { hash: 'cd'.repeat(32), expiresAt: TIME } },
  },
  'a token with a TTL': { table: 'rule', name: 'web', rule: { ...TOKEN, ttlMs: 86_400_000 } },
  'a token of a namespace': { table: 'rule', name: `${STAGING}/ci`, rule: TOKEN },
  'an issuer': { table: 'rule', name: 'k8s', rule: ISSUER },
  'a value that a node had': {
    table: 'past',
    path: '/limits',
    revision: toRevision(70),
    ordinal: 1,
    time: TIME,
    isDeleted: true,
    by: { actor: 'ip:10.0.0.7', reason: '' },
    node: encodeRow(LIMITS_NODE).value,
  },
  'a value that a key had, with its flags': {
    table: 'past',
    path: '/kv/limits',
    revision: toRevision(71),
    ordinal: 0,
    time: TIME,
    isDeleted: true,
    by: { actor: 'ip:10.0.0.7', reason: '' },
    flags: '42',
    node: encodeRow(LIMITS_NODE).value,
  },
  'a suspect': {
    table: 'suspect',
    path: '/services/web/vm-1-80',
    source: 'probe',
    revision: toRevision(60),
    time: TIME,
    timeoutMs: 10_000,
    claimRevision: toRevision(7),
    data: toBytes('{"name":"web"}'),
    acl: [{ scheme: 'world', id: 'anyone', permissions: 31 }],
    identities: ['token:web'],
  },
  'a suspect with an extension': {
    table: 'suspect',
    path: '/services/web/vm-2-80',
    source: 'session',
    revision: toRevision(60),
    time: TIME,
    timeoutMs: 10_000,
    claimRevision: toRevision(7),
    data: toBytes('{"name":"web"}'),
    acl: [],
    identities: [],
    extension: SESSION_EXTENSION,
  },
  'the extension of a managed instance': {
    table: 'extension',
    path: '/services/web/vm-1-80',
    extension: {
      health: {
        checks: [{ id: 'http', kind: 'http', ...TIMED_OUT, since: TIME }],
        maintenance: [
          { scope: 'instance', reason: 'disk' },
          { scope: 'host', reason: 'kernel' },
        ],
        revision: toRevision(61),
      },
      definitions: new Map([['http', HTTP_DEFINITION]]),
      writes: new Map([['http', { revision: toRevision(60) }]]),
      protocolData: { protocol: 'consul', json: '{"tags":["a"]}' },
      owner: { host: '10.0.0.1', identities: ['ip:10.0.0.1', 'token:web'] },
    },
  },
  ...RECHECK_ROWS,
  'the extension of an instance with a session': {
    table: 'extension',
    path: '/services/web/vm-2-80',
    extension: SESSION_EXTENSION,
  },
  'a host in maintenance mode': {
    table: 'hostMaintenance',
    root: '/',
    host: '10.0.0.1',
    owner: 'token:web',
    reason: 'kernel',
    services: ['web'],
    identities: ['token:web'],
  },
  'a drained host': {
    table: 'host',
    root: STAGING,
    name: 'node1',
    agents: [
      {
        id: 'first',
        address: '10.0.0.1',
        session: asSessionId(9),
        since: 5,
        revision: toRevision(10),
        problems: ['registration_refused'],
        refusals: [{ service: 'web', code: 'DENIED' }],
      },
    ],
    identities: ['token:node1'],
    drain: {
      ...AUTHOR,
      until: 7,
      revision: toRevision(11),
      services: ['web*'],
      identities: ['token:ops'],
      addresses: ['10.0.0.1'],
      agentIds: ['first'],
    },
  },
  'a primary record': {
    table: 'primary',
    path: '/services/db',
    id: 'vm-2-80',
  },
  'the start of the epoch': { table: 'epochStart', time: 1_790_000_060_000 },
  'a lock session': {
    table: 'lockSession',
    id: asSessionId(9),
    root: STAGING,
    owner: 'token:db',
    agentSession: asSessionId(4),
    hasEnded: false,
    uuid: 's',
    host: 'node1',
    endsWithAgent: true,
    checks: [{ service: 'db', id: 'a', checkId: 'ttl' }],
    lockDelayMs: 15_000,
    behavior: 'delete',
    protocolData: '{}',
  },
  'a key': { table: 'key', path: '/kv/a', flags: '7', lockIndex: 2, session: asSessionId(9) },
  ...REGION_ROWS,
  'the storage quota': {
    table: 'storageQuota',
    limitBytes: 5e9,
    capacityBytes: 1e8,
    isConfigured: true,
  },
  ...PRIMARY_ROWS,
};

export function encodeRow(row: StateRow): Row {
  const [key, value] = [new ByteWriter(), new ByteWriter()];
  writeRowKey(row, key);
  writeRowValue(row, value);
  return { key: key.finish().slice(), value: value.finish().slice() };
}

const SNAPSHOT: SnapshotMeta = {
  index: asIndex(2),
  term: asTerm(1),
  configuration: INITIAL_CONFIGURATION,
};

export const CHECKPOINT: CheckpointMeta = {
  formatVersion: 1,
  snapshot: SNAPSHOT,
  time: TIME,
  digest: '0123456789abcdef',
};

const TRANSACTION_OPERATIONS = [
  create('/a', { data: toBytes('x'), nodeKind: 'ephemeral', sequential: true }),
  set('/a', 'y', 3),
  remove('/b'),
] as const;
const GUARDS = [{ path: '/a', exists: true, version: 7 }] as const;

/**
 * Example command bodies for the log. They cover the commands that the example segment, which has
 * only plain creates, does not.
 */
export const BODIES: Readonly<Record<string, CommandBody>> = {
  'a transaction': { kind: 'transact', guards: GUARDS, operations: TRANSACTION_OPERATIONS },
  'an open with a registration': {
    ...openBody({ secret: 1 }),
    registration: {
      fence: { revision: 7, time: 9 },
      body: register('web', 'a', { data: Uint8Array.of(123, 125) }),
    },
  },
  'null as data': {
    kind: 'transact',
    guards: [],
    operations: [create('/a', { data: NULL_DATA }), { ...set('/a', ''), data: NULL_DATA }],
  },
  'a transaction that checks': {
    kind: 'transact',
    guards: [],
    operations: [...TRANSACTION_OPERATIONS, { kind: 'check', path: '/a', version: 4 }],
  },
  'a transaction that raises numbers': {
    kind: 'transact',
    guards: [],
    operations: [create('/a'), { kind: 'raise', path: '/a', version: 3, createCount: 70_000 }],
  },
  'a change of the storage quota': {
    kind: 'setStorageQuota',
    limitBytes: 5e9,
    actor: 'ann',
    reason: 'growth',
  },
  'a change of the storage capacity': { kind: 'setStorageCapacity', capacityBytes: 1e8 },
  'a raise of the cluster version': { kind: 'raiseVersion', version: 13 },
  'an upgrade by an operator': {
    kind: 'upgrade',
    version: 13,
    isAuto: true,
    actor: 'ada@ops',
    reason: '',
  },
  'a rule of access': {
    kind: 'setRule',
    name: 'cert:ann',
    rule: { kind: 'holder', roles: ['admin'] },
    actor: 'bob',
    reason: 'on call',
  },
  'a rule that goes': {
    kind: 'removeRule',
    ruleKind: 'token',
    name: 'web',
    actor: 'bob',
    reason: '',
  },
  'a new namespace': { kind: 'createNamespace', name: 'staging', actor: 'bob', reason: '' },
  'a namespace that goes': {
    kind: 'removeNamespace',
    name: 'staging',
    recursive: true,
    actor: 'bob',
    reason: '',
  },
  'a change in a namespace': set('/jobs', 'x'),
  'an end after which instances stay': {
    kind: 'expireSession',
    session: asSessionId(40),
    epoch: 2,
    term: asTerm(3),
    lastRevision: toRevision(51),
    cause: 'expiry',
    suspects: 'listed',
  },
  'an update of a suspect': {
    kind: 'updateSuspect',
    path: '/services/web/vm-1-80',
    revision: toRevision(60),
    action: 'unlist',
  },
  'a word against suspects': {
    kind: 'dropSuspects',
    service: 'web',
    actor: 'ann',
    reason: 'rack 7',
  },
  'a promotion': {
    kind: 'promote',
    service: 'db',
    id: 'vm-2-80',
    actor: 'ann',
    reason: 'failover',
  },
  'a reset of a primary record': { kind: 'resetPrimary', service: 'db', actor: 'ann', reason: '' },
  'a refusal in the place of a change': {
    kind: 'refuse',
    bodyHash: 0xfeed,
    rejection: {
      type: 'refused',
      code: 'DENIED',
      position: -2,
      detail: 'cert:ann lacks "read /a"',
    },
  },
  'a registration of a managed instance': {
    kind: 'register',
    service: 'web',
    id: 'vm-1-80',
    address: '10.0.0.1',
    port: 80,
    isStatic: true,
    takeover: false,
    data: toBytes('{"name":"web"}'),
    extension: {
      checks: [
        { id: 'ttl', kind: 'ttl', status: 'passing', output: '', definition: define() },
        { id: 'http', kind: 'http', ...INITIAL_RESULT, definition: HTTP_DEFINITION },
        {
          id: 'tcp',
          kind: 'tcp',
          ...INITIAL_RESULT,
          definition: define({ kind: 'tcp', host: '10.0.0.1', port: 80 }),
        },
        {
          id: 'grpc',
          kind: 'grpc',
          ...INITIAL_RESULT,
          definition: define({
            kind: 'grpc',
            host: '10.0.0.1',
            port: 81,
            service: 'Shop',
            tls: true,
            tlsSkipVerify: false,
          }),
        },
      ],
      protocolData: { protocol: 'consul', json: '{}' },
      host: '10.0.0.1',
      keepsOtherChecks: true,
    },
  },
  'a registration with protocol data': {
    kind: 'register',
    service: 'web',
    id: 'vm-1-80',
    address: '10.0.0.1',
    port: 80,
    isStatic: false,
    takeover: true,
    data: toBytes('{"name":"web"}'),
    extension: { checks: [], protocolData: { protocol: 'eureka', json: '{}' } },
  },
  'a registration in maintenance mode': {
    kind: 'register',
    service: 'web',
    id: 'vm-1-80',
    address: '10.0.0.1',
    port: 80,
    isStatic: false,
    takeover: false,
    data: toBytes('{"name":"web"}'),
    extension: { checks: [], maintenance: 'new disk' },
  },
  'an update with checks and maintenance mode': {
    kind: 'updateInstance',
    ...REGISTRATION,
    data: toBytes('{"name":"web"}'),
    extension: {
      checks: [{ id: 'db', kind: 'custom', status: 'warning', output: 'slow' }],
      maintenance: 'new disk',
    },
  },
  'an update with the maintenance mode of its host': {
    kind: 'updateInstance',
    ...REGISTRATION,
    data: toBytes('{"name":"web"}'),
    extension: { checks: [], maintenance: 'kernel', maintenanceScope: 'host' },
  },
  'a conditional update': {
    kind: 'updateInstance',
    ...REGISTRATION,
    data: toBytes('{"name":"web"}'),
    extension: { checks: [] },
    revision: 300,
  },
  'a new check': {
    kind: 'putCheck',
    ...REGISTRATION,
    check: { id: 'db', kind: 'custom', status: 'warning', output: 'slow' },
  },
  ...RECHECK_BODIES,
  ...OPERATOR_BODIES,
  ...DELEGATOR_BODIES,
  'a set that creates its node': { ...set('/a/b', 'x'), createAs: 'ephemeral' },
  'the removal of a check': { kind: 'removeCheck', ...REGISTRATION, checkId: 'db' },
  'the result of a check': {
    kind: 'reportCheck',
    ...REGISTRATION,
    checkId: 'http',
    result: TIMED_OUT,
  },
  'the maintenance mode of an instance': {
    kind: 'setMaintenance',
    ...REGISTRATION,
    isEnabled: true,
    reason: 'disk',
  },
  'the maintenance mode of a host': {
    kind: 'setHostMaintenance',
    host: '10.0.0.1',
    isEnabled: true,
    reason: 'kernel',
  },
  'the expiry of a check': {
    kind: 'expireCheck',
    path: '/services/web/vm-1-80',
    checkId: 'ttl',
    revision: toRevision(60),
    term: asTerm(2),
    action: 'deregister',
  },
  'the review of a managed instance': { kind: 'reviewInstance', path: '/services/web/vm-1-80' },
  'a cancelled write': { kind: 'cancel' },
  'the announcement of a host': {
    kind: 'announceHost',
    agentId: 'first',
    host: 'node1',
    address: '10.0.0.1',
    problems: ['registration_refused'],
    refusals: [{ service: 'web', code: 'DENIED' }],
  },
  'the drain of a host': { kind: 'drainHost', host: 'node1', ...AUTHOR, until: 7, force: true },
  'the undrain of a host': { kind: 'undrainHost', host: 'node1', ...AUTHOR },
  'the removal of a host': { kind: 'removeHost', host: 'node1', ...AUTHOR },
  'a change of the release state': {
    kind: 'setRelease',
    service: 'web',
    revision: asRevision(9),
    data: Uint8Array.of(123, 125),
    ...AUTHOR,
  },
  'a step of a rollout': {
    kind: 'updateRelease',
    service: 'web',
    revision: asRevision(9),
    data: Uint8Array.of(123, 125),
  },
  'the opening of a lock session': openLockSession('s'),
  'the renewal of a lock session': { kind: 'renewLockSession', uuid: 's' },
  'the closing of a lock session': { kind: 'closeLockSession', uuid: 's' },
  'the acquisition of a key': acquire('/kv/a', 's'),
  ...REGION_BODIES,
  'the expiry of a host': { kind: 'expireHost', root: STAGING, host: 'node1' },
};
/**
 * The namespace of each example command, by name. Commands that are not listed use the default
 * namespace.
 */
export const NAMESPACES: Readonly<Record<string, string>> = {
  'a change in a namespace': 'staging',
};

const ENTRIES = ['/a', '/b', '/c'].map((path) =>
  encodeEntry(create(path, { data: toBytes(path) }), { number: 1 }),
);
export const LOG_BATCHES = [
  makeBatchFromEntries(1, ENTRIES.slice(0, 2), 1),
  makeBatchFromEntries(3, ENTRIES.slice(2), 2),
];
export const HARD_STATE: HardState = {
  term: asTerm(2),
  votedFor: MEMBER,
  commitIndex: asIndex(2),
};

/**
 * Builds a data directory whose log has a preamble, a log marker, two entries, a third entry in a
 * later term, a masked payload, and a trim after the second entry.
 */
export async function createExampleDisk(): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  const clusterEpoch = initialEpoch(OWNER.clusterId);
  await writeIdentity(disk, {
    memberId: MEMBER,
    clusterEpoch,
    initialConfiguration: INITIAL_CONFIGURATION,
    version: 13,
    boot: 4,
    name: 'r1',
  });
  const options = {
    ...OWNER,
    initialConfiguration: INITIAL_CONFIGURATION,
    random: createRandom(1),
    allocateBytes: 512,
  };
  const { log } = await openWal(disk, options);
  await log.append({ runs: [LOG_BATCHES[0]!], hardState: { ...HARD_STATE, term: asTerm(1) } });
  await log.append({ runs: [LOG_BATCHES[1]!], hardState: HARD_STATE });
  await log.append({ runs: [MASKED_BATCH], hardState: HARD_STATE });
  await log.trim(SNAPSHOT);
  await log.quarantine('no frame at 4096', { hardStateIntact: true });
  await openCheckpointStore(disk, new MemoryStateDatabases(), undefined);
  return disk;
}

/**
 * A batch with 1 KiB of zeros. The log must mask it, or two of its sectors would look unwritten.
 */
export const MASKED_BATCH = makeBatchFromEntries(
  4,
  [encodeEntry(create('/zeros', { data: new Uint8Array(1_024) }))],
  2,
);

export const SEGMENT = 'log-000000000001.wal';
export const JSON_FILES = ['identity.json', 'current-state.json', 'quarantine.json'];

export const CONFIGURATIONS: Readonly<Record<string, Configuration>> = {
  'the founders': INITIAL_CONFIGURATION,
  'one learns where another was removed': {
    voters: INITIAL_CONFIGURATION.voters.slice(0, 1),
    learners: [{ id: asMemberId('5555555566666666'), name: 'r2', peerAddress: '10.0.0.2:8656' }],
    removed: [asMemberId('3333333344444444')],
    barred: ['r3'],
  },
  'an operator wants five voters': {
    ...INITIAL_CONFIGURATION,
    target: 5,
    change: { action: 'memberVoters', subject: '5', actor: 'ada@ops', reason: 'a third rack' },
  },
};

/** Returns the example checkpoint metadata in the form that is sent to another member. */
export function encodeWireCheckpointMeta(): Uint8Array {
  return encodeCheckpointMeta(CHECKPOINT).slice();
}

export function encodeStoredCheckpointMeta(): Uint8Array {
  return encodeStoredMeta(CHECKPOINT);
}
