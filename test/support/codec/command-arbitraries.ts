/**
 * fast-check arbitraries for command bodies, node stats and outcomes that respect the size limits.
 */
import * as fc from 'fast-check';
import type { CommandBody, Guard } from '../../../src/common/model/command.js';
import type { Outcome } from '../../../src/common/model/command-outcome.js';
import { REJECTION_CODES } from '../../../src/common/model/errors.js';
import {
  CHECK_KINDS,
  CHECK_STATUSES,
  type CheckDefinition,
  type CheckResult,
  type CheckSpec,
  type ProbeTarget,
} from '../../../src/common/model/health-check.js';
import { asRevision, asSessionId, asTerm } from '../../../src/common/model/id-types.js';
import type { NodeStat } from '../../../src/common/model/node.js';
import { validateName } from '../../../src/common/model/path.js';

const count = fc.oneof(fc.nat(), fc.maxSafeNat());
/** The actor is never empty, because empty audit information is not written to the log. */
const anyAuditInfo = fc.record({ actor: fc.string({ minLength: 1 }), reason: fc.string() });
const revision = count.map(asRevision);
const session = count.map(asSessionId);
const text = fc.string({ maxLength: 40 });
export const anyName = fc
  .string({ unit: 'grapheme', minLength: 1, maxLength: 8 })
  .filter((name) => validateName(name) === undefined);
export const anyPath = fc.array(anyName, { maxLength: 4 }).map((names) => `/${names.join('/')}`);
export const anyData = fc.uint8Array({ maxLength: 64 });
const version = fc.integer({ min: -1, max: 2 ** 31 - 1 });
const hash = fc.uint8Array({ minLength: 32, maxLength: 32 });

const anyKind = fc.constantFrom('persistent', 'ephemeral', 'container', 'ttl' as const);
export const anyAcl = fc.array(
  fc
    .record({
      who: fc.oneof(
        fc.record({ scheme: fc.constant('world'), id: fc.constant('anyone') }),
        fc.record({ scheme: fc.constant('ip'), id: fc.oneof(fc.ipV4(), fc.ipV6()) }),
        fc.record({ scheme: fc.constantFrom('auth', 'digest', 'x509'), id: text }),
      ),
      permissions: fc.integer({ min: 0, max: 31 }),
    })
    .map(({ who, permissions }) => ({ ...who, permissions })),
  { maxLength: 3 },
);

const anyCreate = fc
  .record({
    kind: fc.constant('create' as const),
    path: anyPath,
    data: anyData,
    nodeKind: anyKind,
    sequential: fc.boolean(),
    ttlMs: fc.integer({ min: 1, max: 2 ** 40 }),
    acl: anyAcl,
  })
  .map((body) => (body.nodeKind === 'ttl' ? body : { ...body, ttlMs: 0 }));
const anySet = fc.record({
  kind: fc.constant('set' as const),
  path: anyPath,
  data: anyData,
  version,
});
const anyDelete = fc.record({ kind: fc.constant('delete' as const), path: anyPath, version });
const anyRaise = fc.record({
  kind: fc.constant('raise' as const),
  path: anyPath,
  version: fc.nat(),
  createCount: fc.nat(),
});
const anyCheck = fc.record({ kind: fc.constant('check' as const), path: anyPath, version });
const anyGuard: fc.Arbitrary<Guard> = fc.record(
  {
    path: anyPath,
    exists: fc.boolean(),
    version: count,
    createRevision: revision,
    modifyRevision: revision,
    childrenRevision: revision,
    owner: session,
    data: anyData,
  },
  { requiredKeys: ['path'] },
);
const anyInstanceBody: fc.Arbitrary<CommandBody> = fc.oneof(
  fc.record({
    kind: fc.constant('register' as const),
    service: anyName,
    id: anyName,
    address: fc.string({ minLength: 1, maxLength: 40 }),
    port: fc.integer({ min: 0, max: 65_535 }),
    data: anyData,
    isStatic: fc.boolean(),
    takeover: fc.boolean(),
  }),
  fc.record({
    kind: fc.constant('updateInstance' as const),
    service: anyName,
    id: anyName,
    data: anyData,
    incarnation: revision,
  }),
  fc.record({
    kind: fc.constant('deregister' as const),
    service: anyName,
    id: anyName,
    incarnation: revision,
    actor: text,
    reason: text,
  }),
  fc.record({
    kind: fc.constant('setOverride' as const),
    service: anyName,
    id: anyName,
    action: fc.constantFrom('drain', 'block', 'lift' as const),
    actor: text,
    reason: text,
    until: count,
  }),
  fc.record({
    kind: fc.constant('expireOverride' as const),
    service: anyName,
    id: anyName,
    revision,
  }),
  fc.record({
    kind: fc.constant('setRelease' as const),
    service: anyName,
    data: anyData,
    revision: fc.nat().map(asRevision),
    actor: text,
    reason: text,
  }),
  fc.record({
    kind: fc.constant('setSettings' as const),
    service: anyName,
    data: anyData,
    version,
    actor: text,
    reason: text,
  }),
);

const nonEmptyText = fc.string({ minLength: 1, maxLength: 40 });
const duration = fc.integer({ min: 1, max: 2 ** 31 });
const endpoint = { host: text, port: fc.integer({ min: 1, max: 65_535 }) };
const anyProbeTarget: fc.Arbitrary<ProbeTarget> = fc.oneof(
  fc.record({
    kind: fc.constant('http' as const),
    url: text,
    method: text,
    headers: fc.dictionary(text, fc.array(text, { maxLength: 2 }), { maxKeys: 2 }),
    body: text,
    followRedirects: fc.boolean(),
    tlsSkipVerify: fc.boolean(),
  }),
  fc.record({ kind: fc.constant('tcp' as const), ...endpoint }),
  fc.record({
    kind: fc.constant('grpc' as const),
    ...endpoint,
    service: text,
    tls: fc.boolean(),
    tlsSkipVerify: fc.boolean(),
  }),
);
const anyDefinition: fc.Arbitrary<CheckDefinition> = fc.record(
  {
    ttlMs: fc.nat(),
    deregisterAfterMs: fc.nat(),
    protocolData: text,
    probe: fc.record({
      target: anyProbeTarget,
      intervalMs: duration,
      timeoutMs: duration,
      successesBeforePassing: fc.integer({ min: 1 }),
      failuresBeforeCritical: fc.integer({ min: 1 }),
    }),
  },
  { requiredKeys: ['ttlMs', 'deregisterAfterMs', 'protocolData'] },
);
const anyCheckResult: fc.Arbitrary<CheckResult> = fc.oneof(
  fc.record({ status: fc.constantFrom(...CHECK_STATUSES), output: text }),
  text.map((output) => ({ status: 'critical', output, timedOut: true }) as const),
  text.map((output) => ({ status: 'critical', output, connectFailed: true }) as const),
);
const anyCheckSpec: fc.Arbitrary<CheckSpec> = fc
  .tuple(
    fc.record(
      { id: nonEmptyText, kind: fc.constantFrom(...CHECK_KINDS), definition: anyDefinition },
      { requiredKeys: ['id', 'kind'] },
    ),
    anyCheckResult,
  )
  .map(([check, result]) => ({ ...check, ...result }));
const registration = { service: anyName, id: anyName, incarnation: revision };
const mode = { isEnabled: fc.boolean(), reason: text };

const anyHealthBody: fc.Arbitrary<CommandBody> = fc.oneof(
  fc.record({
    kind: fc.constant('register' as const),
    service: anyName,
    id: anyName,
    address: nonEmptyText,
    port: endpoint.port,
    data: anyData,
    isStatic: fc.constant(true),
    takeover: fc.boolean(),
    extension: fc.record(
      {
        checks: fc.uniqueArray(anyCheckSpec, { selector: ({ id }) => id, maxLength: 3 }),
        host: nonEmptyText,
        protocolData: fc.record({ protocol: fc.constantFrom('consul', 'eureka'), json: text }),
        keepsOtherChecks: fc.constant(true as const),
      },
      { requiredKeys: ['checks', 'host'] },
    ),
  }),
  fc.record({
    kind: fc.constant('updateInstance' as const),
    ...registration,
    data: anyData,
    revision,
    extension: fc.record(
      {
        checks: fc.uniqueArray(
          anyCheckSpec.map(({ definition: _, ...check }) => check),
          { selector: ({ id }) => id, maxLength: 3 },
        ),
        maintenance: text,
      },
      { requiredKeys: ['checks'] },
    ),
  }),
  fc.record({ kind: fc.constant('putCheck' as const), ...registration, check: anyCheckSpec }),
  fc.record({ kind: fc.constant('removeCheck' as const), ...registration, checkId: nonEmptyText }),
  fc.record({
    kind: fc.constant('reportCheck' as const),
    ...registration,
    checkId: nonEmptyText,
    result: anyCheckResult,
  }),
  fc.record({
    kind: fc.constant('reportCheck' as const),
    ...registration,
    checkId: nonEmptyText,
    result: anyCheckResult,
    source: fc.record({
      member: text,
      liveMembers: fc.array(text, { maxLength: 3 }),
      kind: fc.constantFrom('final', 'provisional', 'forbidden' as const),
    }),
  }),
  fc.record({ kind: fc.constant('setMaintenance' as const), ...registration, ...mode }),
  fc.record({ kind: fc.constant('setHostMaintenance' as const), host: nonEmptyText, ...mode }),
  fc.record({
    kind: fc.constant('expireCheck' as const),
    path: anyPath,
    checkId: nonEmptyText,
    revision,
    term: count.map(asTerm),
    action: fc.constantFrom('timeout', 'deregister' as const),
  }),
  fc.record({ kind: fc.constant('reviewInstance' as const), path: anyPath }),
);

const anyMaintenanceBody: fc.Arbitrary<CommandBody> = fc.oneof(
  fc.record(
    { kind: fc.constant('deleteTree' as const), path: anyPath, by: anyAuditInfo },
    { requiredKeys: ['kind', 'path'] },
  ),
  fc.record({
    kind: fc.constant('forget' as const),
    path: anyPath,
    value: count.map(asRevision),
    actor: fc.string(),
    reason: fc.string(),
  }),
  fc.record({ kind: fc.constant('setAcl' as const), path: anyPath, acl: anyAcl, version }),
  fc.record({
    kind: fc.constant('setQuota' as const),
    path: anyPath,
    limits: fc.record({ nodes: count, bytes: count }),
    actor: text,
    reason: text,
  }),
  fc.record({
    kind: fc.constant('reap' as const),
    path: anyPath,
    createRevision: revision,
    modifyRevision: revision,
    createCount: count,
  }),
  fc.record({ kind: fc.constant('revokeSession' as const), session, actor: text, reason: text }),
  fc.record({
    kind: fc.constant('promote' as const),
    service: anyName,
    id: anyName,
    actor: text,
    reason: text,
  }),
  fc.record({
    kind: fc.constantFrom('dropSuspects' as const, 'resetPrimary' as const),
    service: anyName,
    actor: text,
    reason: text,
  }),
  fc.record({
    kind: fc.constant('updateSuspect' as const),
    path: anyPath,
    revision,
    action: fc.constantFrom('list', 'unlist', 'end' as const),
  }),
);

export const anyCommandBody: fc.Arbitrary<CommandBody> = fc.oneof(
  anyCreate,
  anySet,
  anyDelete,
  fc.record(
    {
      kind: fc.constant('transact' as const),
      guards: fc.array(anyGuard, { maxLength: 4 }),
      operations: fc.array(fc.oneof(anyCreate, anySet, anyDelete, anyCheck, anyRaise), {
        maxLength: 4,
      }),
      by: anyAuditInfo,
    },
    { requiredKeys: ['kind', 'guards', 'operations'] },
  ),
  fc
    .record({
      kind: fc.constant('openSession' as const),
      secretHash: hash,
      timeoutMs: fc.integer({ min: 2000, max: 600_000 }),
      graceMs: fc.integer({ min: 250, max: 2000 }),
      label: text,
    })
    .chain((body) => fc.constantFrom(body, { ...body, graceMs: 0 })),
  fc.record({ kind: fc.constant('attachSession' as const), session, secretHash: hash }),
  fc.constantFrom<CommandBody>(
    { kind: 'closeSession' },
    { kind: 'skip' },
    { kind: 'cancel' },
    { kind: 'markDigest' },
  ),
  fc.record({
    kind: fc.constant('refuse' as const),
    bodyHash: count,
    rejection: fc.record({
      type: fc.constant('refused' as const),
      code: fc.constantFrom(...REJECTION_CODES),
      position: fc.integer({ min: -9, max: 9 }),
      detail: text,
    }),
  }),
  fc.record({
    kind: fc.constant('setStorageQuota' as const),
    limitBytes: fc.maxSafeNat(),
    actor: text,
    reason: text,
  }),
  fc.record({ kind: fc.constant('setStorageCapacity' as const), capacityBytes: fc.maxSafeNat() }),
  fc.record({
    kind: fc.constant('raiseVersion' as const),
    version: fc.integer({ min: 2, max: 255 }),
  }),
  fc.record({
    kind: fc.constant('upgrade' as const),
    version: fc.integer({ min: 7, max: 255 }),
    isAuto: fc.boolean(),
    actor: text,
    reason: text,
  }),
  fc.record({
    kind: fc.constant('detachSession' as const),
    session,
    epoch: count,
    term: count.map(asTerm),
  }),
  fc.record({ kind: fc.constant('reviewSession' as const), session }),
  fc.record({
    kind: fc.constant('expireSession' as const),
    session,
    epoch: count,
    lastRevision: revision,
    term: count.map(asTerm),
    cause: fc.constantFrom('expiry', 'grace' as const),
    suspects: fc.constantFrom('none', 'listed', 'unlisted' as const),
  }),
  anyInstanceBody,
  { weight: 3, arbitrary: anyHealthBody },
  anyMaintenanceBody,
);

export const anyStat: fc.Arbitrary<NodeStat> = fc.record({
  createRevision: revision,
  modifyRevision: revision,
  childrenRevision: revision,
  createTime: count,
  modifyTime: count,
  version: count,
  createCount: count,
  aclVersion: count,
  owner: session,
  dataLength: count,
  childCount: count,
  kind: anyKind,
  ttlMs: count,
  ordinal: count,
  sequence: count,
  incarnation: revision,
});

const anyResult = fc.oneof(
  fc.record({ type: fc.constant('created' as const), path: anyPath, stat: anyStat }),
  fc.record({ type: fc.constant('set' as const), stat: anyStat }),
  fc.record({ type: fc.constantFrom('deleted' as const, 'checked' as const) }),
);

const anyOverride = fc.record({
  action: fc.constantFrom('drain' as const, 'block' as const),
  actor: text,
  reason: text,
  until: count,
  revision,
});

export const anyOutcome: fc.Arbitrary<Outcome> = fc.oneof(
  anyResult,
  fc.record({
    type: fc.constant('refused' as const),
    code: fc.constantFrom(...REJECTION_CODES),
    position: fc.integer({ min: -1025, max: 1024 }),
    detail: text,
  }),
  fc.record({
    type: fc.constant('transacted' as const),
    results: fc.array(anyResult, { maxLength: 5 }),
  }),
  fc.record({
    type: fc.constant('attached' as const),
    session,
    epoch: count,
    timeoutMs: count,
    graceMs: count,
    lastSeq: count,
  }),
  fc.record({
    type: fc.constant('registered' as const),
    path: anyPath,
    stat: anyStat,
    tookOver: fc.boolean(),
  }),
  fc.record({
    type: fc.constant('registered' as const),
    path: anyPath,
    stat: anyStat,
    tookOver: fc.boolean(),
    override: anyOverride,
  }),
  fc.record({ type: fc.constant('done' as const) }),
  fc.record({ type: fc.constant('removed' as const), nodes: count }),
);
