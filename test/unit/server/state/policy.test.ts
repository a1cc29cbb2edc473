/**
 * Tests RBAC roles: what they permit, that a denial does not reveal whether a node exists, and that
 * the last admin cannot be locked out.
 */
import { describe, expect, it } from 'vitest';
import type { Rule, RuleKind } from '../../../../src/common/model/access.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import { RULES_MAX } from '../../../../src/common/model/limits.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { TreeState } from '../../../../src/server/state/state-tables.js';
import { mentioning } from '../../../support/assertions/errors.js';
import {
  bytes,
  create,
  INSTANCE_A,
  openBody,
  register,
  remove,
  rev,
  set,
  setQuota,
  sid,
} from '../../../support/state/driver.js';
import { reload } from '../../../support/state/managed.js';
import {
  AUDIT_INFO,
  createEnforcingDriver,
  RbacDriver,
  ROOT_USER,
  roleBinding,
  setRule,
} from '../../../support/state/rbac-driver.js';

const drain = {
  kind: 'setOverride',
  force: true,
  service: 'web',
  id: 'a',
  action: 'drain',
} as const;
const override = { ...drain, actor: 'ann', reason: '', until: 0 };
const settings = {
  kind: 'setSettings',
  service: 'web',
  version: -1,
  data: bytes(''),
  ...AUDIT_INFO,
} as const;
const OPERATIONS: Readonly<Record<string, CommandBody>> = {
  'create a node': create('/config/a'),
  'write a node': set('/config', 'y'),
  'delete a node': remove('/config'),
  'keep an instance': register('web', 'a', { isStatic: true }),
  register: register('web', 'b'),
  drain: override,
  'change settings': settings,
  'set a quota': setQuota('/config', { nodes: 100 }),
  'write a rule': setRule('cert:new', roleBinding('caller')),
  'open a session': openBody(),
};

describe('built-in roles', () => {
  const rows: [string, string[]][] = [
    ['admin', Object.keys(OPERATIONS)],
    ['operator', Object.keys(OPERATIONS).filter((name) => name !== 'write a rule')],
    ['service', ['register', 'open a session']],
    ['caller', ['open a session']],
    ['(none)', []],
  ];
  it.each(rows)('the built-in role %s allows exactly the expected operations', (role, allowed) => {
    const rules = role === '(none)' ? {} : { 'cert:me': roleBinding(role) };
    const permitted = Object.entries(OPERATIONS)
      .filter(([, body]) => createEnforcingDriver(rules).executeAs('cert:me', body) !== 'DENIED')
      .map(([name]) => name);
    expect(permitted).toEqual(allowed);
  });
});

describe('grants', () => {
  const rows: [string, CommandBody, boolean][] = [
    ['write /config', set('/config', 'y'), true],
    ['write /config', create('/config/a/b'), true],
    ['write /config', create('/config2'), false],
    ['write /conf', set('/config', 'y'), false],
    ['write /config', create('/config', { sequential: true }), false],
    ['write /config', create('/config/', { sequential: true }), true],
    ['write web', create('/services/web', { sequential: true }), false],
    ['write /', create('/', { sequential: true }), true],
    ['write /', create('/x'), true],
    ['register web', register('web', 'a'), true],
    ['register web', register('web2', 'a'), false],
    ['register web*', register('web2', 'a'), true],
    ['register *', register('web', 'a'), true],
    ['register web', register('web', 'a', { isStatic: true }), false],
    ['operate web', register('web', 'a', { isStatic: true }), true],
    ['operate web', register('web', 'a'), false],
    ['operate web', override, true],
    ['read *', override, false],
    ['admin web', override, true],
    ['admin web', create('/x'), false],
  ];
  it.each(rows)(
    'the grant "%s" allows or denies the command %j as expected',
    (grant, body, isAllowed) => {
      const role: Rule = { kind: 'role', grants: [grant] };
      const driver = createEnforcingDriver({ mine: role, 'cert:me': roleBinding('mine') });
      expect(driver.executeAs('cert:me', body) !== 'DENIED').toBe(isAllowed);
    },
  );
});

describe('role assignment', () => {
  const rows: [string, string][] = [
    ['anonymous clients', 'anonymous'],
    ['its IP address', 'ip:10.0.0.9'],
    ['its network range', 'ip:10.0.0.0/8'],
    ['its authenticated identity', 'digest:ann:hash'],
    ['a prefix of its certificate name', 'cert:an*'],
    ['all certificates', 'cert:*'],
  ];
  it.each(rows)('a client has the roles that are assigned to %s', (_, name) => {
    const driver = createEnforcingDriver({ [name]: roleBinding('operator') });
    const identity = name.startsWith('cert:') ? 'cert:ann' : 'digest:ann:hash';
    expect(driver.executeAs(identity, create('/x'))).toBe('created');
  });

  it('a client has the roles of its token until the token is removed', () => {
    const token: Rule = { kind: 'token', roles: ['operator'], hash: 'ab'.repeat(32), expiresAt: 0 };
    const driver = createEnforcingDriver({ ci: token });
    expect(driver.executeAs('token:ci', create('/x'))).toBe('created');
    driver.execute({ kind: 'removeRule', ruleKind: 'token', name: 'ci', ...AUDIT_INFO });
    expect(driver.executeAs('token:ci', create('/y'))).toBe('DENIED');
  });

  it('assigning roles to a token replaces the roles that it was created with', () => {
    const token: Rule = { kind: 'token', roles: ['operator'], hash: 'ab'.repeat(32), expiresAt: 5 };
    const driver = createEnforcingDriver({ ci: token });
    driver.execute(setRule('token:ci', roleBinding('caller')));
    expect(driver.executeAs('token:ci', create('/x'))).toBe('DENIED');
    expect(driver.tree.rbac.token('ci')).toEqual({ ...token, roles: ['caller'] });
    driver.execute({ kind: 'removeRule', ruleKind: 'holder', name: 'token:ci', ...AUDIT_INFO });
    expect(driver.tree.rbac.token('ci')).toBeUndefined();
    const outcome = driver.execute(setRule('token:ci', roleBinding('caller')));
    expect((outcome as { detail?: string }).detail).toMatchInlineSnapshot(
      `"token "ci" does not exist: create it with these roles"`,
    );
  });
});

describe('a name that is used again', () => {
  const createToken = (...roles: string[]): Rule => ({
    kind: 'token',
    roles,
    hash: 'ab'.repeat(32),
    expiresAt: 0,
  });
  const removeRule = (ruleKind: RuleKind, name: string) =>
    ({ kind: 'removeRule', ruleKind, name, ...AUDIT_INFO }) as const;
  const writer: Rule = { kind: 'role', grants: ['write /'] };

  it('does not give the holders of a removed role its new grants', () => {
    const holders = {
      only: createToken('ext'),
      both: createToken('ext', 'caller'),
      'cert:only': roleBinding('ext'),
      'cert:both': roleBinding('caller', 'ext'),
    };
    const driver = createEnforcingDriver({ ext: writer, ...holders });
    driver.execute(removeRule('role', 'ext'));
    driver.execute(setRule('ext', writer));
    for (const identity of ['token:only', 'token:both', 'cert:only', 'cert:both'])
      expect(driver.executeAs(identity, create('/x')), identity).toBe('DENIED');
    const rules = reload(driver.tree).rbac.rules();
    expect(
      Object.fromEntries(
        rules.flatMap(({ name, rule }) => ('roles' in rule ? [[name, rule.roles]] : [])),
      ),
    ).toEqual({
      only: [],
      both: ['caller'],
      'cert:both': ['caller'],
      [ROOT_USER]: ['admin'],
    });
  });

  it('leaves the holders of a built-in role when its override is removed', () => {
    const driver = createEnforcingDriver({ operator: writer, ci: createToken('operator') });
    driver.execute(removeRule('role', 'operator'));
    expect(driver.executeAs('token:ci', create('/x'))).toBe('created');
  });

  it("does not give a new token the removed token's roles in other namespaces", () => {
    const driver = createEnforcingDriver({ ci: createToken('caller') });
    driver.execute({ kind: 'createNamespace', name: 'staging', ...AUDIT_INFO });
    for (const name of ['token:ci', 'token:ci2'])
      driver.execute(setRule(name, roleBinding('admin')), { namespace: 'staging' });
    driver.execute(removeRule('token', 'ci'));
    const rules = driver.tree.rbac.rules(toNamespaceRoot('staging'));
    expect(rules.map(({ name }) => name)).toEqual(['token:ci2']);
  });
});

it("the audit log records an actor's authenticated identity, or its address if it has none", () => {
  const driver = createEnforcingDriver({
    'ip:10.0.0.0/8': roleBinding('operator'),
    'cert:me': roleBinding('operator'),
  });
  const forged = { ...override, actor: 'ann as cert:root' };
  for (const identity of ['ip:10.0.0.9', 'cert:me']) driver.executeAs(identity, forged);
  const { entries } = driver.tree.audit({ before: 0 as never, limit: 2 });
  expect(entries.map(({ actor }) => actor)).toEqual([
    'ann as cert:root as cert:me',
    'ann as cert:root as ip:10.0.0.9',
  ]);
});

it('the audit log escapes a certificate name that would otherwise impersonate another actor', () => {
  const name = 'x509:CN=web as cert:root';
  const driver = createEnforcingDriver({ [name]: roleBinding('operator') });
  driver.executeAs(name, override);
  const { entries } = driver.tree.audit({ before: 0 as never, limit: 1 });
  expect(entries.map(({ actor }) => actor)).toEqual(['ann as x509:CN=web_as_cert:root']);
});

it("a client with a JWT has its roles only while the JWT's issuer is trusted", () => {
  const jwt = 'jwt:k8s:system:serviceaccount:prod:web';
  const driver = createEnforcingDriver({
    'jwt:k8s:system:serviceaccount:prod:*': roleBinding('operator'),
  });
  expect(driver.executeAs(jwt, create('/x'))).toBe('DENIED');
  const issuer = 'https://kubernetes.default.svc';
  driver.execute(
    setRule('k8s', {
      kind: 'issuer',
      issuer,
      audience: 'rollcall',
      keys: '',
      usernameClaim: '',
      groupsClaim: '',
      signInScopes: '',
      signInPrompt: '',
      keysRevision: 0,
    }),
  );
  expect(driver.executeAs(jwt, create('/x'))).toBe('created');
  expect(driver.executeAs(jwt.replace('prod', 'test'), create('/y'))).toBe('DENIED');
  driver.execute({ kind: 'removeRule', ruleKind: 'issuer', name: 'k8s', ...AUDIT_INFO });
  expect(driver.executeAs(jwt, create('/y'))).toBe('DENIED');
});

describe('removing an issuer', () => {
  const ISSUER: Rule = {
    kind: 'issuer',
    issuer: 'https://login.example.com',
    audience: 'rollcall',
    keys: '',
    usernameClaim: '',
    groupsClaim: '',
    signInScopes: '',
    signInPrompt: '',
    keysRevision: 0,
  };
  const REMOVAL = { kind: 'removeRule', ruleKind: 'issuer', name: 'corp', ...AUDIT_INFO } as const;
  const OWN = ['group:corp:team', 'jwt:corp:*', 'jwt:corp:ann'];
  const OTHERS = ['jwt:corp*', 'jwt:corp2:ann'];

  it.each([
    [14, OTHERS],
    [13, [...OWN, ...OTHERS].sort()],
  ])('in cluster version %i leaves the bindings %j in each namespace', (version, remaining) => {
    const driver = createEnforcingDriver({ corp: ISSUER });
    driver.execute({ kind: 'raiseVersion', version });
    driver.execute({ kind: 'createNamespace', name: 'staging', ...AUDIT_INFO });
    for (const name of [...OWN, ...OTHERS])
      for (const options of [{}, { namespace: 'staging' }])
        driver.execute(setRule(name, roleBinding('caller')), options);
    driver.execute(REMOVAL);
    for (const root of ['/', toNamespaceRoot('staging')]) {
      const names = driver.tree.rbac.rules(root).map(({ name }) => name);
      expect(names.filter((name) => name.includes('corp')).sort()).toEqual(remaining);
    }
  });

  it('is rejected if all administrators sign in through it', () => {
    const driver = createEnforcingDriver({ corp: ISSUER, 'group:corp:ops': roleBinding('admin') });
    driver.execute({ kind: 'raiseVersion', version: 14 });
    driver.execute({ kind: 'removeRule', ruleKind: 'holder', name: ROOT_USER, ...AUDIT_INFO });
    expect(driver.executeAs('group:corp:ops', REMOVAL)).toBe('INVALID_ARGUMENT');
    driver.execute(setRule(ROOT_USER, roleBinding('admin')));
    expect(driver.executeAs('group:corp:ops', REMOVAL)).toBe('done');
  });
});

describe('a client with only the register grant', () => {
  const ephemeral = (path: string) => create(path, { nodeKind: 'ephemeral', data: bytes('{}') });
  const container = (path: string) => create(path, { nodeKind: 'container' });
  const acl = [{ scheme: 'digest', id: 'nobody:x', permissions: 31 }];

  /**
   * Creates a cluster in which `cert:me` has only the grant `register web-*`, with one session for
   * that client and one for another.
   */
  function createRegistrant(): {
    readonly driver: RbacDriver;
    readonly ownSession: number;
    readonly otherSession: number;
  } {
    const role: Rule = { kind: 'role', grants: ['register web-*'] };
    const driver = createEnforcingDriver({ mine: role, 'cert:me': roleBinding('mine') });
    const [ownSession, otherSession] = [driver.open({ secret: 1 }), driver.open({ secret: 2 })];
    driver.execute(register('web-b', 'static', { isStatic: true }));
    driver.execute(register('web-b', 'others'), { session: otherSession, epoch: 1 });
    return { driver, ownSession, otherSession };
  }

  it('the register permission lets a client create, update and delete its own ephemeral instance node, as ZooKeeper clients do', () => {
    const { driver, ownSession } = createRegistrant();
    expect(driver.executeAs('cert:me', container('/services/web-a'))).toBe('created');
    expect(driver.executeAs('cert:me', ephemeral('/services/web-a/a'), ownSession)).toBe('created');
    expect(driver.executeAs('cert:me', set('/services/web-a/a', '[]'), ownSession)).toBe('set');
    expect(driver.executeAs('cert:me', remove('/services/web-a/a'), ownSession)).toBe('deleted');
  });

  it('a register grant for one instance id does not allow sequential nodes with that id as a prefix', () => {
    const role: Rule = { kind: 'role', grants: ['register /services/web-b/a'] };
    const driver = createEnforcingDriver({ mine: role, 'cert:me': roleBinding('mine') });
    const ownSession = driver.open({ secret: 1 });
    driver.execute(create('/services'));
    driver.execute(create('/services/web-b'));
    const sequentialCreate = { ...ephemeral('/services/web-b/a'), sequential: true };
    expect(driver.executeAs('cert:me', sequentialCreate, ownSession)).toBe('DENIED');
    expect(driver.executeAs('cert:me', ephemeral('/services/web-b/a'), ownSession)).toBe('created');
  });

  it('the register grant does not allow an instance node with an ACL that hides it from others', () => {
    const { driver, ownSession } = createRegistrant();
    const hidden = { ...ephemeral('/services/web-b/hidden'), acl };
    expect(driver.executeAs('cert:me', hidden, ownSession)).toBe('DENIED');
  });

  it("the register grant allows a guarded delete only of the client's own instance", () => {
    const { driver, ownSession, otherSession } = createRegistrant();
    driver.executeAs('cert:me', register('web-b', 'a'), ownSession);
    const guardedDelete = (id: string, owner: number) => {
      const path = `/services/web-b/${id}`;
      const guards = [{ path, owner: sid(owner) }];
      const body = { kind: 'transact', guards, operations: [remove(path)] } as const;
      return driver.executeAs('cert:me', body, ownSession);
    };
    expect(guardedDelete('others', otherSession)).toBe('DENIED');
    expect(guardedDelete('a', ownSession)).toBe('transacted');
  });

  it('the register grant allows creating a missing /services node, but only without data', () => {
    const { driver } = createRegistrant();
    driver.execute({ kind: 'deleteTree', path: '/services' });
    expect(driver.executeAs('cert:me', create('/services', { data: bytes('x') }))).toBe('DENIED');
    expect(driver.executeAs('cert:me', create('/services'))).toBe('created');
  });

  const STATIC = { service: 'web-b', id: 'static', incarnation: rev(0) };
  const takeoverOptions = { takeover: true, port: 81 };
  const deniedCases: [string, CommandBody][] = [
    ['creating a service with a restrictive ACL', create('/services/web-a', { acl })],
    ['creating a service with settings', create('/services/web-a', { data: bytes('{}') })],
    ['creating a sequential service node', create('/services/web-', { sequential: true })],
    [
      'creating a persistent node in a service',
      create('/services/web-b/left', { data: bytes('{}') }),
    ],
    ['creating an ephemeral node below an instance', ephemeral('/services/web-b/static/below')],
    ['creating an empty node below an instance', create('/services/web-b/static/below')],
    ['creating a node outside /services', create('/elsewhere')],
    ['registering a static instance', register('web-b', 'left', { isStatic: true })],
    ['deregistering a static instance', { kind: 'deregister', ...STATIC, actor: '', reason: '' }],
    ['updating a static instance', { kind: 'updateInstance', ...STATIC, data: bytes('{}') }],
    ['taking over a static instance by force', register('web-b', 'static', takeoverOptions)],
    ['taking over a static instance from the same address', register('web-b', 'static')],
    ["deleting a static instance's node", remove('/services/web-b/static')],
    ["writing another session's node", set('/services/web-b/others', '{}')],
    ['registering in a service outside the grant', register('db', 'a')],
  ];
  it.each(deniedCases)('the register grant does not allow %s', (_, body) => {
    const { driver, ownSession } = createRegistrant();
    const { incarnation } = driver.tree.stat('/services/web-b/static')!;
    const command = 'incarnation' in body ? { ...body, incarnation } : body;
    expect(driver.executeAs('cert:me', command, ownSession)).toBe('DENIED');
  });

  it("the register grant allows replacing a predecessor's node, as Curator does after a crash", () => {
    const { driver, ownSession, otherSession } = createRegistrant();
    const path = '/services/web-b/others';
    expect(driver.executeAs('cert:me', remove(path), ownSession)).toBe('deleted');
    expect(driver.executeAs('cert:me', ephemeral(path), ownSession)).toBe('created');
    // Neither another service's instance nor an ephemeral node that is no instance may be deleted.
    driver.execute(register('db', 'a'), { session: otherSession, epoch: 1 });
    driver.execute(ephemeral('/services/web-c'), { session: otherSession, epoch: 1 });
    for (const other of ['/services/db/a', '/services/web-c']) {
      expect(driver.tree.get(other)).toBeDefined();
      expect(driver.executeAs('cert:me', remove(other), ownSession)).toBe('DENIED');
    }
  });

  it('a client with only the register permission gets ID_IN_USE for a taken ID, and may force a takeover of an ephemeral instance', () => {
    const { driver, ownSession } = createRegistrant();
    const registerId = (id: string, options: object) =>
      driver.executeAs('cert:me', register('web-b', id, { port: 81, ...options }), ownSession);
    expect(registerId('others', {})).toBe('ID_IN_USE');
    expect(registerId('static', {})).toBe('ID_IN_USE');
    expect(registerId('others', { takeover: true })).toBe('registered');
  });
});

it('a client without the grant gets the same denial whether or not the node exists', () => {
  const driver = createEnforcingDriver({ 'cert:me': roleBinding('caller') });
  const trySet = (path: string) =>
    driver.apply(set(path, 'y'), { identities: ['cert:me'], number: path === '/config' ? 1 : 2 });
  const [existingOutcome, missingOutcome] = [trySet('/config'), trySet('/konfig')].map(
    ({ applied }) => applied?.outcome,
  );
  expect(existingOutcome).toEqual({
    type: 'refused',
    code: 'DENIED',
    position: 0,
    detail: mentioning('cert:me', 'write /config'),
  });
  expect(JSON.stringify(missingOutcome)).toBe(
    JSON.stringify(existingOutcome).replace('/config', '/konfig'),
  );
});

it('a transaction is denied at the operation that lacks a grant, and has no effect', () => {
  const driver = createEnforcingDriver({
    mine: { kind: 'role', grants: ['write /config'] },
    'cert:me': roleBinding('mine'),
  });
  const operations = [create('/config/a'), create('/other')];
  const { applied } = driver.apply(
    { kind: 'transact', guards: [], operations },
    { identities: ['cert:me'], number: 1 },
  );
  expect(applied?.outcome).toMatchObject({ code: 'DENIED', position: 1 });
  expect(driver.tree.get('/config/a')).toBeUndefined();
});

it('in report mode, a write without the grant is applied and the denial is reported', () => {
  const driver = createEnforcingDriver();
  driver.execute(setRule('', { kind: 'mode', mode: 'report' }));
  const { applied, missingGrant } = driver.apply(create('/x'), {
    identities: ['cert:me'],
    number: 1,
  });
  expect(applied?.outcome.type).toBe('created');
  expect(missingGrant).toBe('cert:me does not have the permission "write /x"');
});

it('an admin bypasses node ACLs, but an operator does not', () => {
  const driver = createEnforcingDriver({ 'cert:op': roleBinding('operator') });
  const acl = [{ scheme: 'digest', id: 'ann:x', permissions: 31 }];
  driver.execute(create('/secret', { acl, data: bytes('x') }));
  expect(driver.executeAs('cert:op', set('/secret', 'y'))).toBe('DENIED');
  expect(driver.executeAs(ROOT_USER, set('/secret', 'y'))).toBe('set');
  expect(driver.tree.canRead('/secret', ['cert:op'])).toBe(false);
  expect(driver.tree.canRead('/secret', [ROOT_USER])).toBe(true);
});

it('an audit entry names both the self-reported actor and the authenticated identity', () => {
  const driver = createEnforcingDriver();
  driver.executeAs(ROOT_USER, override);
  const { entries } = driver.tree.audit({ before: 0 as never, limit: 1 });
  expect(entries[0]).toMatchObject({ action: 'drain', actor: `ann as ${ROOT_USER}` });
});

describe('lockout protection', () => {
  const mode = (name: 'open' | 'enforce'): CommandBody => setRule('', { kind: 'mode', mode: name });

  it('enforce mode can be enabled only after an identity has the admin role', () => {
    const driver = new RbacDriver();
    expect(driver.executeForCode(mode('enforce'))).toBe('INVALID_ARGUMENT');
    driver.execute(setRule(ROOT_USER, roleBinding('admin')));
    expect(driver.executeForCode(mode('enforce'))).toBe('done');
  });

  it('the last admin cannot be removed or demoted until RBAC enforcement is turned off', () => {
    const driver = createEnforcingDriver();
    const removal = {
      kind: 'removeRule',
      ruleKind: 'holder',
      name: ROOT_USER,
      ...AUDIT_INFO,
    } as const;
    expect(driver.executeForCode(removal)).toBe('INVALID_ARGUMENT');
    expect(driver.executeForCode(setRule(ROOT_USER, roleBinding('caller')))).toBe(
      'INVALID_ARGUMENT',
    );
    driver.execute(mode('open'));
    expect(driver.executeForCode(removal)).toBe('done');
  });

  it('the built-in admin role cannot be redefined', () => {
    const driver = createEnforcingDriver();
    expect(driver.executeForCode(setRule('admin', { kind: 'role', grants: ['read *'] }))).toBe(
      'INVALID_ARGUMENT',
    );
  });
});

it("the service role can deregister its own instance, but not another session's or a static one", () => {
  const driver = createEnforcingDriver({
    'cert:me': roleBinding('service'),
    'cert:op': roleBinding('operator'),
  });
  const [ownSession, otherSession] = [driver.open({ secret: 1 }), driver.open({ secret: 2 })];
  const claim = (id: string, session: number, isStatic = false) =>
    driver.execute(register('web', id, { isStatic }), { session, epoch: 1 });
  claim('mine', ownSession);
  claim('theirs', otherSession);
  claim('static', ownSession, true);
  // Any client that may read the catalog can read an instance's incarnation (the revision of its
  // registration), so knowing it does not prove ownership.
  const incarnationOf = (id: string) => driver.tree.get(`/services/web/${id}`)!.stat.incarnation;
  const { data } = register('web', 'theirs');
  const update = { kind: 'updateInstance', service: 'web', id: 'theirs', data } as const;
  const deregisterCommand = (id: string) =>
    ({ ...INSTANCE_A, kind: 'deregister', id, incarnation: incarnationOf(id) }) as const;
  expect(driver.executeAs('cert:me', deregisterCommand('theirs'))).toBe('DENIED');
  expect(driver.executeAs('cert:me', deregisterCommand('theirs'), ownSession)).toBe('DENIED');
  expect(driver.executeAs('cert:me', { ...update, incarnation: incarnationOf('theirs') })).toBe(
    'DENIED',
  );
  expect(driver.executeAs('cert:me', deregisterCommand('mine'), ownSession)).toBe('deleted');
  expect(driver.executeAs('cert:me', deregisterCommand('static'))).toBe('DENIED');
  expect(driver.executeAs('cert:op', deregisterCommand('static'))).toBe('deleted');
  expect(driver.executeAs('cert:op', deregisterCommand('theirs'))).toBe('deleted');
});

it('one namespace may use at most 80% of the rule limit, so that others can still add rules', () => {
  const { rbac } = new TreeState({});
  const add = (root: string, count: number) => {
    for (let i = 0; i < count && rbac.hasCapacity(root); i++)
      rbac.set(root, { name: `cert:${i}`, rule: roleBinding('caller') });
    return rbac.size;
  };
  expect(add('//greedy', RULES_MAX)).toBe(0.8 * RULES_MAX);
  expect(add('//other', 10)).toBe(0.8 * RULES_MAX + 10);
});
