/**
 * fast-check generators of random command sequences. They use few paths, sessions and ids, so that
 * the commands often interact.
 */
import * as fc from 'fast-check';
import type {
  AdvanceCounters,
  CommandBody,
  Guard,
  TransactOperation,
  TreeOperation,
} from '../../../../src/common/model/command.js';
import { CHECK_STATUSES } from '../../../../src/common/model/health-check.js';
import {
  asRevision,
  asSessionId,
  asTerm,
  NO_INDEX,
} from '../../../../src/common/model/id-types.js';
import type { AclEntry } from '../../../../src/common/model/node.js';
import {
  bytes,
  create,
  type EnvelopeOptions,
  openBody,
  register,
  remove,
  secretHash,
  set,
  setAcl,
} from '../../../support/state/driver.js';
import { customCheck, HOST, managed, ttlCheck } from '../../../support/state/managed.js';

export interface Step {
  readonly body: CommandBody;
  readonly asking: EnvelopeOptions;
}

const path = fc.constantFrom(
  '/a',
  '/b',
  '/a/x',
  '/a/y',
  '/a/x/z',
  '/services',
  '/services/s',
  '/services/t',
  '/services/t/i',
  '/é',
);
const version = fc.constantFrom(-1, -1, -1, 0, 1);
const data = fc.constantFrom('', 'x', 'longer than the other one');
/**
 * A session id is the revision that opened the session, and sessions are opened early in a script.
 */
const session = fc.integer({ min: 0, max: 6 });
const epoch = fc.constantFrom(1, 1, 1, 1, 2, 2, 3);
const smallRevision = fc.integer({ min: 1, max: 60 }).map(asRevision);

/**
 * ACLs under which Ann has permissions that other clients lack. Under one of them, anyone may read
 * and create.
 */
const acl: fc.Arbitrary<readonly AclEntry[]> = fc.constantFrom(
  [],
  [{ scheme: 'digest', id: 'ann', permissions: 31 }],
  [
    { scheme: 'world', id: 'anyone', permissions: 1 | 4 },
    { scheme: 'digest', id: 'ann', permissions: 2 | 16 },
  ],
);

const operation: fc.Arbitrary<TreeOperation> = fc.oneof(
  { weight: 3, arbitrary: fc.tuple(path, data).map(([p, d]) => create(p, { data: bytes(d) })) },
  { weight: 2, arbitrary: path.map((p) => create(p, { nodeKind: 'ephemeral' })) },
  { weight: 1, arbitrary: path.map((p) => create(p, { sequential: true })) },
  { weight: 1, arbitrary: path.map((p) => create(p, { nodeKind: 'container' })) },
  { weight: 1, arbitrary: fc.tuple(path, acl).map(([p, list]) => create(p, { acl: list })) },
  { weight: 2, arbitrary: fc.tuple(path, data, version).map(([p, d, v]) => set(p, d, v)) },
  { weight: 2, arbitrary: fc.tuple(path, version).map(([p, v]) => remove(p, v)) },
);

const smallCount = fc.constantFrom(0, 1, 7);
const raise = (path: string, version: number, createCount: number): AdvanceCounters => {
  return { kind: 'raise', path, version, createCount };
};

const step: fc.Arbitrary<TransactOperation> = fc.oneof(
  { weight: 5, arbitrary: operation },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('check' as const), path, version }) },
  {
    weight: 1,
    arbitrary: fc.tuple(path, smallCount, smallCount).map(([p, v, c]) => raise(p, v, c)),
  },
);

const guard: fc.Arbitrary<Guard> = fc.record(
  {
    path,
    exists: fc.boolean(),
    version: fc.constantFrom(0, 1),
    createRevision: smallRevision,
    childrenRevision: smallRevision,
    data: data.map(bytes),
    owner: session.map(asSessionId),
  },
  { requiredKeys: ['path'] },
);

const sessionCommand: fc.Arbitrary<CommandBody> = fc.oneof(
  fc
    .record({ secret: fc.integer({ min: 1, max: 4 }), graceMs: fc.constantFrom(0, 1000) })
    .map(openBody),
  fc.tuple(session, fc.integer({ min: 1, max: 4 })).map(([id, secret]) => ({
    kind: 'attachSession' as const,
    session: asSessionId(id),
    secretHash: secretHash(secret),
  })),
  fc.constant({ kind: 'closeSession' as const }),
  fc.tuple(session, epoch, fc.constantFrom(1, 1, 2)).map(([id, e, term]) => ({
    kind: 'detachSession' as const,
    session: asSessionId(id),
    epoch: e,
    term: asTerm(term),
  })),
  fc
    .tuple(
      session,
      epoch,
      fc.constantFrom(1, 1, 2),
      smallRevision,
      fc.constantFrom('expiry', 'grace' as const),
      fc.constantFrom('none', 'listed', 'unlisted' as const),
    )
    .map(([id, e, term, lastRevision, cause, suspects]) => ({
      kind: 'expireSession' as const,
      session: asSessionId(id),
      epoch: e,
      lastRevision,
      term: asTerm(term),
      cause,
      suspects,
    })),
);

const catalogCommand: fc.Arbitrary<CommandBody> = fc.oneof(
  fc
    .record({
      port: fc.constantFrom(1, 2),
      isStatic: fc.constantFrom(false, false, true),
      takeover: fc.constantFrom(false, false, true),
    })
    .chain((options) => fc.constantFrom('i', 'j').map((id) => register('t', id, options))),
  fc
    .tuple(fc.constantFrom('i', 'j'), fc.oneof(fc.constant(asRevision(0)), smallRevision))
    .chain(([id, incarnation]) =>
      fc.constantFrom('', 'ann').map((actor) => ({
        kind: 'deregister' as const,
        service: 't',
        id,
        incarnation,
        actor,
        reason: '',
      })),
    ),
);

/**
 * A reap command with random revisions, which rarely match the node. A test may replace them with
 * matching ones.
 */
const reap: fc.Arbitrary<CommandBody> = fc.record({
  kind: fc.constant('reap' as const),
  path,
  createRevision: smallRevision,
  modifyRevision: smallRevision,
  createCount: fc.nat(2),
});

/**
 * In some scripts the initial instance times out at revision 8, so updates often use that revision
 * to match it.
 */
const suspectCommand: fc.Arbitrary<CommandBody> = fc.oneof(
  fc.record({
    kind: fc.constant('updateSuspect' as const),
    path: fc.constantFrom('/services/t/i', '/services/t/i', '/services/t/j'),
    revision: fc.oneof({ weight: 3, arbitrary: fc.constant(asRevision(8)) }, smallRevision),
    action: fc.constantFrom('list', 'list', 'unlist', 'end' as const),
  }),
  fc.constantFrom('i', 'j').map(reportTimeout),
);

function reportTimeout(id: string): CommandBody {
  const check = { id: 'c', kind: 'tcp', status: 'critical', output: '', timedOut: true } as const;
  return { kind: 'putCheck', service: 't', id, incarnation: asRevision(0), check };
}

const operatorCommand: fc.Arbitrary<CommandBody> = fc.oneof(
  fc.record({
    kind: fc.constant('dropSuspects' as const),
    service: fc.constantFrom('s', 't'),
    actor: fc.constant('ann'),
    reason: fc.constant(''),
  }),
  fc.record({
    kind: fc.constant('setOverride' as const),
    service: fc.constant('t'),
    id: fc.constantFrom('i', 'j'),
    action: fc.constantFrom('drain', 'block', 'lift', 'lift' as const),
    actor: fc.constant('w'),
    reason: fc.constant('r'),
    until: fc.constant(0),
    force: fc.constant(true as const),
  }),
  fc.record({
    kind: fc.constant('expireOverride' as const),
    service: fc.constant('t'),
    id: fc.constantFrom('i', 'j'),
    revision: smallRevision,
  }),
  fc.record({
    kind: fc.constant('revokeSession' as const),
    session: session.map(asSessionId),
    actor: fc.constant('ann'),
    reason: fc.constant(''),
  }),
  fc.record({
    kind: fc.constant('setSettings' as const),
    service: fc.constantFrom('s', 't'),
    data: fc.constantFrom('', '{"policy":"p2c"}', '{"fields":{"suspectTimeoutMs":"0"}}').map(bytes),
    version,
    actor: fc.constant('ann'),
    reason: fc.constant(''),
  }),
  fc.record({
    kind: fc.constant('setQuota' as const),
    path: fc.oneof(path, fc.constant('/')),
    limits: fc.record({ nodes: fc.nat(5), bytes: fc.constantFrom(0, 0, 20, 400) }),
    actor: fc.constant('ann'),
    reason: fc.constant(''),
  }),
);

const maintenanceCommand: fc.Arbitrary<CommandBody> = fc.oneof(
  path.map((p) => ({ kind: 'deleteTree' as const, path: p })),
  fc.tuple(path, acl, version).map(([p, list, v]) => setAcl(p, list, v)),
  reap,
);

const command: fc.Arbitrary<CommandBody> = fc.oneof(
  { weight: 8, arbitrary: operation },
  { weight: 3, arbitrary: sessionCommand },
  { weight: 3, arbitrary: catalogCommand },
  { weight: 2, arbitrary: operatorCommand },
  { weight: 2, arbitrary: maintenanceCommand },
  { weight: 3, arbitrary: suspectCommand },
  { weight: 1, arbitrary: fc.constantFrom({ kind: 'skip' as const }, { kind: 'markDigest' }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('raiseVersion' as const),
      version: fc.integer({ min: 2, max: 4 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('upgrade' as const),
      version: fc.integer({ min: 7, max: 8 }),
      isAuto: fc.boolean(),
      actor: fc.constantFrom('ann', 'bob'),
      reason: fc.constant(''),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('transact' as const),
      guards: fc.array(guard, { maxLength: 2 }),
      operations: fc.array(step, { maxLength: 4 }),
    }),
  },
);

const identities = fc.constantFrom<readonly string[]>([], ['digest:ann']);
const asking: fc.Arbitrary<EnvelopeOptions> = fc.oneof(
  { weight: 2, arbitrary: fc.record({ identities }) },
  // The sessions that are opened at the start of the script, with their initial epoch.
  {
    weight: 5,
    arbitrary: fc.record({
      session: fc.constantFrom(1, 2, 3),
      epoch: fc.constant(1),
      identities,
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      session,
      epoch,
      seq: fc.constantFrom(0, 0, 1, 2, 3, 4),
      ackedSeq: fc.constantFrom(0, 0, 1, 2, 3),
      identities,
    }),
  },
);

const INITIAL_COMMANDS: readonly CommandBody[] = [
  create('/a'),
  create('/a/x', { nodeKind: 'container' }),
  create('/a/x/z'),
  register('t', 'i', { port: 1 }),
];

const timeOut = (suspects: 'listed' | 'unlisted'): Step => {
  const sessionRef = {
    session: asSessionId(1),
    epoch: 1,
    lastRevision: asRevision(7),
    term: asTerm(1),
  };
  return { body: { kind: 'expireSession', ...sessionRef, cause: 'expiry', suspects }, asking: {} };
};

/** In half of the scripts, the initial instance is a suspect from the start. */
const firstTimeout: fc.Arbitrary<readonly Step[]> = fc.oneof(
  fc.constant([]),
  fc.constantFrom(
    [timeOut('listed')],
    [timeOut('unlisted')],
    [{ body: reportTimeout('i'), asking: { session: 1, epoch: 1 } }],
  ),
);

/**
 * A random script. It first opens sessions and creates a few nodes, so that most of the targets of
 * its commands exist.
 */
export const anyScript: fc.Arbitrary<Step[]> = fc
  .tuple(
    firstTimeout,
    fc.array(
      fc
        .record({ body: command, asking })
        .map((step) => (step.asking.session === 0 ? { ...step, asking: {} } : step)),
      { minLength: 10, maxLength: 60 },
    ),
  )
  .map(([timeout, steps]) => [
    ...[1, 2, 3].map((secret) => ({ body: openBody({ secret, graceMs: 1000 }), asking: {} })),
    ...INITIAL_COMMANDS.map((body) => ({ body, asking: { session: 1, epoch: 1 } })),
    ...timeout,
    ...steps,
  ]);

const instanceId = fc.constantFrom('m', 'm', 'm', 'i', 'j');
const instancePath = instanceId.map((id) => `/services/t/${id}`);
const target = { service: fc.constant('t'), id: instanceId, incarnation: fc.constant(NO_INDEX) };
const checkId = fc.constantFrom('x', 'y');
const status = fc.constantFrom(...CHECK_STATUSES);
const timedCheck = checkId.map((id) => ttlCheck(id));
const ownCheck = fc.tuple(checkId, status).map(([id, value]) => customCheck(id, value));
const mode = { isEnabled: fc.boolean(), reason: data };
const TIMED_OUT = { status: 'critical', output: '', timedOut: true } as const;

/** The revision at which a wide script registers the managed instance `m`. */
const MANAGED_REVISION = asRevision(9);
const recentRevision = fc.integer({ min: 0, max: 5 }).map((n) => asRevision(MANAGED_REVISION + n));

const healthCommand: fc.Arbitrary<CommandBody> = fc.oneof(
  fc
    .tuple(instanceId, timedCheck, fc.constantFrom(HOST, 'other'), fc.boolean())
    .map(([id, check, host, keepsOtherChecks]) => {
      const spec = { checks: [check], host, ...(keepsOtherChecks && { keepsOtherChecks }) };
      return managed(id, spec, { service: 't' });
    }),
  fc
    .tuple(instanceId, ownCheck)
    .map(([id, check]) => register('t', id, { extension: { checks: [check] } })),
  fc.record({ kind: fc.constant('putCheck'), ...target, check: fc.oneof(timedCheck, ownCheck) }),
  fc.record({ kind: fc.constant('removeCheck'), ...target, checkId }),
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('reportCheck'),
      ...target,
      checkId,
      result: fc.oneof(fc.record({ status, output: data }), fc.constant(TIMED_OUT)),
    }),
  },
  fc.record({ kind: fc.constant('setMaintenance'), ...target, ...mode }),
  fc.record({ kind: fc.constant('setHostMaintenance'), host: fc.constant(HOST), ...mode }),
  fc.record({
    kind: fc.constant('expireCheck'),
    path: instancePath,
    checkId,
    revision: recentRevision,
    term: fc.constant(asTerm(1)),
    action: fc.constantFrom('timeout', 'deregister'),
  }),
  fc.record({
    kind: fc.constant('updateSuspect'),
    path: instancePath,
    revision: recentRevision,
    action: fc.constantFrom('list', 'unlist', 'end'),
  }),
  fc.record({ kind: fc.constant('reviewInstance'), path: instancePath }),
  // A transaction with the last of these operations is rolled back.
  instancePath.chain((p) =>
    fc.record({
      kind: fc.constant('transact'),
      guards: fc.constant([]),
      operations: fc.subarray([
        raise(p, 7, 0),
        set(p, 'x'),
        remove(p),
        create(p, { nodeKind: 'ephemeral' }),
        remove('/missing'),
      ]),
    }),
  ),
);

const healthStep: fc.Arbitrary<Step> = fc.record({
  body: healthCommand,
  asking: fc.oneof(fc.record({ identities }), fc.constant({ session: 1, epoch: 1 })),
});

const REGISTER_MANAGED: Step = {
  body: managed('m', { checks: [ttlCheck('x'), ttlCheck('y')] }, { service: 't', port: 3 }),
  asking: {},
};

/** Like `anyScript`, with a managed instance and commands for health checks in between. */
const healthScript: fc.Arbitrary<Step[]> = fc
  .tuple(anyScript, fc.array(fc.option(healthStep), { minLength: 30, maxLength: 30 }))
  .map(([steps, extraSteps]) => [
    ...steps.slice(0, MANAGED_REVISION - 1),
    REGISTER_MANAGED,
    ...steps.slice(MANAGED_REVISION - 1).flatMap((step, i) => [extraSteps[i] ?? [], step].flat()),
  ]);

/**
 * Like `anyScript`, plus what the reference model does not implement: health checks, and origin
 * numbers on some requests.
 */
export const anyWideScript: fc.Arbitrary<Step[]> = healthScript.chain((steps) =>
  fc.array(fc.boolean(), { minLength: 70, maxLength: 70 }).map((forwarded) => {
    let number = 0;
    return steps.map((step, i) =>
      forwarded[i % 70] ? { ...step, asking: { ...step.asking, number: ++number } } : step,
    );
  }),
);
