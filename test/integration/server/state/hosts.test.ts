/** Tests which host an instance belongs to, and the records and drains of hosts. */

import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { decodeInstance } from '../../../../src/common/codec/instance.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import { asTerm, type SessionId } from '../../../../src/common/model/id-types.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { READ } from '../../../../src/common/model/node.js';
import { toAnnounceRequest } from '../../../../src/protocols/api/host-operations.js';
import {
  AGENTS_PER_HOST_MAX,
  HOST_DOWN_RETENTION_MS,
} from '../../../../src/server/state/limits.js';
import { bytes, create, remove, rev, setAcl, sid } from '../../../support/state/driver.js';
import {
  announce,
  drainHost,
  HostDriver,
  override,
  registration,
  removeHost,
  undrainHost,
} from '../../../support/state/hosts.js';
import { checkTree } from '../../../support/state/invariants.js';
import { reload } from '../../../support/state/managed.js';
import { AUDIT_INFO, ROOT_USER, roleBinding, setRule } from '../../../support/state/rbac-driver.js';
import { runSteps } from '../../../support/time/steps.js';

const [X, Y, Z] = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];
const expireHost = (host: string) => ({ kind: 'expireHost', root: '/', host }) as const;

/** web/a is at X, web/b at Y, and db/a names the host "one". */
function setUp(driver = new HostDriver()): HostDriver {
  driver.run(registration('web/a', { address: X }));
  driver.run(registration('web/b', { address: Y }));
  driver.run(registration('db/a', { address: '172.17.0.2', host: 'ONE' }));
  return driver;
}

/** Each user has the role of the same name. */
function setUpEnforcing(): HostDriver {
  const driver = new HostDriver();
  driver.execute(setRule(ROOT_USER, roleBinding('admin')));
  const roles = {
    webops: ['operate web*'],
    team: ['operate web*', 'operate db'],
    agent: ['register db'],
    rival: ['register db'],
    reader: ['read *'],
  };
  for (const [name, grants] of Object.entries(roles)) {
    driver.execute(setRule(name, { kind: 'role', grants }));
    driver.execute(setRule(`cert:${name}`, roleBinding(name)));
  }
  driver.execute(setRule('', { kind: 'mode', mode: 'enforce' }));
  return setUp(driver);
}

describe('the host of an instance', () => {
  it('is the one that it names or its address, until an agent advertises that address', () => {
    const driver = setUp();
    expect(driver.list()).toEqual({ [X]: ['web/a'], [Y]: ['web/b'], ONE: ['db/a'] });
    driver.startAgent('one', X);
    driver.run(create('/services/web/zk', { data: bytes(`{"address":"${X}","port":1}`) }));
    expect(driver.list()).toEqual({ [Y]: ['web/b'], one: ['db/a', 'web/a', 'web/zk'] });
    driver.run(registration('web/a', { address: Y }));
    driver.run(remove('/services/web/zk'));
    expect(driver.list()).toEqual({ [Y]: ['web/a', 'web/b'], one: ['db/a'] });
  });

  it('follows a change of the address of its agent, and stays UP when the agent goes down', () => {
    const driver = setUp();
    const { session } = driver.startAgent('one', X);
    driver.run(announce('one', Y), ROOT_USER, { session });
    expect(driver.expire(session).events).toEqual([]);
    expect(driver.locate('web/a', 'web/b')).toEqual([`${X}:UP`, 'one:UP']);
  });

  it('is the older of two running agents with its address, else the running one, else the last', () => {
    const driver = setUp();
    const [first, second] = [driver.startAgent('first', X), driver.startAgent('second', X)];
    expect(driver.locate('web/a')).toEqual(['first:UP']);
    driver.expire(first.session);
    expect(driver.locate('web/a')).toEqual(['second:UP']);
    driver.expire(second.session);
    expect(driver.locate('web/a')).toEqual(['second:UP']);
    driver.startAgent('first', X);
    expect(driver.locate('web/a')).toEqual(['first:UP']);
  });

  it("does not change if another agent advertises the host's name as its address", () => {
    const driver = setUp();
    driver.startAgent('thief', 'one');
    driver.startAgent('one', X);
    expect(driver.list()).toMatchObject({ thief: [], one: ['db/a', 'web/a'] });
  });

  it('is separate in each namespace, and its record is removed with the namespace', () => {
    const driver = setUp();
    const namespace = 'team';
    const root = toNamespaceRoot(namespace);
    driver.run({ kind: 'createNamespace', name: namespace, ...AUDIT_INFO });
    driver.run(registration('web/t', { address: X }), ROOT_USER, { namespace });
    driver.expire(driver.startAgent('theirs', X, ROOT_USER, { namespace }).session);
    driver.run(drainHost('theirs'), ROOT_USER, { namespace });
    expect(driver.list({ root })).toEqual({ theirs: ['web/t'] });
    expect(driver.instance('web/t', namespace).state).toBe('DRAINING');
    expect(driver.locate('web/a')).toEqual([`${X}:UP`]);
    driver.run({ kind: 'removeNamespace', name: namespace, recursive: true, ...AUDIT_INFO });
    driver.run({ kind: 'createNamespace', name: namespace, ...AUDIT_INFO });
    expect(driver.list({ root })).toEqual({});
  });
});

describe('the record of a host', () => {
  it('has the addresses of all machines that share its name, up to a limit', () => {
    const driver = setUp();
    driver.startAgent('one', X);
    driver.startAgent('One', Y);
    expect(driver.list()).toEqual({ One: ['db/a', 'web/a', 'web/b'] });
    for (let i = 2; i < AGENTS_PER_HOST_MAX; i++) driver.startAgent('one', `10.1.0.${i}`);
    expect(driver.startAgent('one', Z).code).toBe('TOO_LARGE');
  });

  it('is removed a day after its agent went down, unless it is drained', () => {
    const driver = setUp();
    for (const [name, address] of [
      ['gone', X],
      ['held', Y],
    ] as const)
      driver.expire(driver.startAgent(name, address).session);
    driver.run(drainHost('held'));
    driver.execute(expireHost('gone'));
    expect(driver.locate('web/a')).toEqual(['gone:UP']);
    driver.time += HOST_DOWN_RETENTION_MS;
    for (const name of ['gone', 'held']) driver.execute(expireHost(name));
    expect(driver.locate('web/a', 'web/b')).toEqual([`${X}:UP`, 'held:DRAINING']);
    expect(driver.run(removeHost('held'))).toBe('done');
    expect(driver.locate('web/b')).toEqual([`${Y}:UP`]);
  });

  it('cannot be removed while its agent runs', () => {
    const driver = setUp();
    driver.startAgent('one', X);
    expect([driver.run(removeHost('one')), driver.run(removeHost(Y))]).toEqual([
      'INVALID_ARGUMENT',
      'NO_NODE',
    ]);
  });

  it('can be taken over by another identity only while it is down and not drained', () => {
    const driver = setUpEnforcing();
    const takeOver = () => driver.startAgent('one', Y, 'cert:rival').code;
    const { session } = driver.startAgent('one', X, 'cert:agent');
    expect(takeOver()).toBe('DENIED');
    driver.expire(session);
    driver.run(drainHost('one'));
    expect(takeOver()).toBe('DENIED');
    driver.run(undrainHost('one'));
    expect(takeOver()).toBe('done');
    expect(driver.startAgent('two', Z, 'cert:reader').code).toBe('DENIED');
  });

  it('is down after a restore, and keeps its drain', () => {
    const driver = setUp();
    driver.startAgent('one', X);
    driver.run(drainHost('one'));
    driver.tree = reload(driver.tree);
    driver.tree.applyRestore({ revision: rev(100), term: asTerm(2), time: driver.time });
    checkTree(driver.tree);
    expect(driver.page({ name: 'one' }).hosts).toMatchObject([{ agents: [{ isUp: false }] }]);
    expect(driver.locate('web/a', 'db/a')).toEqual(['one:DRAINING', 'ONE:DRAINING']);
  });

  it('is listed in pages that continue a host, and only with visible instances', () => {
    const driver = setUp();
    driver.startAgent('one', X);
    driver.startAgent('zero', Z);
    const pages: string[] = [];
    for (
      let page = driver.page({ limit: 1 });
      ;
      page = driver.page({ limit: 1, after: page.next })
    ) {
      pages.push(
        page.hosts
          .map(({ name, instances }) => `${name} ${instances.map(({ service }) => service)}`)
          .join(),
      );
      if (page.next === undefined) break;
    }
    expect(pages).toEqual([`${Y} web`, 'one db', 'one web', 'zero ']);
    const reader = { seesAllHosts: false, isVisible: (path: string) => path.includes('/db/') };
    expect(driver.list(reader)).toEqual({ one: ['db/a'] });
    expect(driver.list({ ...reader, recordsOnly: true })).toEqual({ one: [] });
  });
});

describe('the drain of a host', () => {
  it('covers present and later instances, each of which is DRAINING in its first event', () => {
    const driver = setUp();
    driver.startAgent('one', X);
    const { events } = driver.apply(drainHost(X, { reason: 'reboot' }));
    const drained = { action: 'drain', reason: 'reboot', host: 'one' };
    expect(events).toMatchObject([
      { type: 'overridden', path: '/services/db/a', override: drained },
      { type: 'overridden', path: '/services/web/a', override: drained },
    ]);
    for (const name of ['web/late', 'web/a']) {
      const later = driver.apply(registration(name, { address: X }));
      expect(later.applied!.outcome).toMatchObject({ override: drained });
      expect(later.events.map((event) => decodeInstance(event)!.state)).toEqual(['DRAINING']);
    }
    const replaced = driver.apply(drainHost('one', { reason: 'longer' }));
    expect(replaced.events.map((event) => event.override?.reason)).toEqual(Array(3).fill('longer'));
  });

  it('is independent of the drains of its instances, and raises their revisions when it ends', () => {
    const driver = setUp();
    driver.startAgent('one', X);
    driver.run({ ...override('db/a', 'drain'), force: true });
    driver.run(drainHost('one'));
    driver.run(override('web/a', 'lift'));
    expect(driver.locate('web/a')).toEqual(['one:DRAINING']);
    driver.run(undrainHost('one'));
    expect(driver.locate('web/a', 'db/a')).toEqual(['one:UP', 'ONE:DRAINING']);
    expect(driver.instance('web/a').revision).toBe(driver.tree.revision);
  });

  it('on an address goes on applying when an agent advertises it, except to instances that name that host', () => {
    const driver = setUp();
    driver.run(drainHost(X));
    driver.startAgent('two', X);
    driver.run(registration('web/c', { address: X, host: 'two' }));
    driver.run(registration('web/d', { address: Z, host: 'two' }));
    expect(driver.locate('web/a', 'web/c', 'web/d')).toEqual(['two:DRAINING', 'two:UP', 'two:UP']);
    expect(driver.list({ name: X })).toEqual({ [X]: ['web/a', 'web/c'] });
    driver.run(undrainHost(X));
    expect(driver.locate('web/a', 'web/c', 'web/d')).toEqual(Array(3).fill('two:UP'));
  });

  it('does not cover an instance at its address that names another host', () => {
    const driver = setUp();
    driver.startAgent('one', X);
    driver.startAgent('two', Y);
    driver.run(registration('web/remote', { address: X, host: 'two' }));
    driver.run(drainHost('one'));
    expect(driver.locate('web/remote')).toEqual(['two:UP']);
    expect(driver.list({ name: 'one' }).one).toContain('web/remote');
    driver.startAgent('two', X);
    expect(driver.locate('web/remote')).toEqual(['two:UP']);
  });

  it('applies to a suspect without a node, and is current when the suspect is listed again', () => {
    const driver = setUp();
    const session = driver.openAs();
    driver.run(registration('web/s', { address: Z }, false), ROOT_USER, { session });
    driver.run(drainHost(Z));
    driver.expire(session);
    const read = () => driver.tree.members.suspects('/services/web')[0]!;
    const update = (action: 'list' | 'unlist') =>
      driver.apply({
        kind: 'updateSuspect',
        path: read().path,
        revision: read().row.revision,
        action,
      });
    expect(read().state).toBe('DRAINING');
    driver.run(undrainHost(Z));
    expect(read().state).toBe('UP');
    expect(driver.tree.members.toInstance(read().row).annotations).toBeUndefined();
    expect(decodeInstance(update('list').events[0]!)!.annotations).toBeUndefined();
    update('unlist');
    driver.run(drainHost(Z));
    expect(driver.tree.members.toInstance(read().row).override).toMatchObject({ host: Z });
    expect(decodeInstance(update('list').events[0]!)!.state).toBe('DRAINING');
  });

  it('expires at its time, unless it was replaced, and is audited', () => {
    const driver = setUp();
    driver.run(drainHost(X, { until: driver.time + 1 }));
    driver.run(drainHost(X, { until: driver.time + 60_000 }));
    driver.execute(expireHost(X));
    expect(driver.instance('web/a').state).toBe('DRAINING');
    driver.time += 60_000;
    driver.execute(expireHost(X));
    expect(driver.instance('web/a').state).toBe('UP');
    const [entry] = driver.tree.audit({ before: rev(0), limit: 1 }).entries;
    expect(entry).toMatchObject({ action: 'hostDrainExpired', subject: X, actor: 'ann' });
  });

  it.each([
    ['a host', (until: number, force: boolean) => drainHost(X, { until, force })],
    [
      'an instance',
      (until: number, force: boolean) => ({
        ...override('web/a', 'drain'),
        until,
        ...(force && { force }),
      }),
    ],
  ])('needs force to end an earlier drain of %s sooner', (_, drain) => {
    const driver = setUp();
    const [soon, late] = [driver.time + 10_000, driver.time + 20_000];
    const codes = [soon, late, late, soon, 0, late].map((until) => driver.run(drain(until, false)));
    const rejected = 'CONFIRMATION_REQUIRED';
    expect(codes).toEqual(['done', 'done', 'done', rejected, 'done', rejected]);
    expect(driver.run(drain(soon, true))).toBe('done');
  });

  it('can be lifted by its author after an instance of another service has named the host', () => {
    const driver = setUpEnforcing();
    driver.run(drainHost(Y), 'cert:webops');
    driver.run(registration('db/b', { address: Z, host: Y }));
    driver.run(setAcl('/services/db', [{ scheme: 'world', id: 'anyone', permissions: READ }]));
    expect(driver.run(undrainHost(Y), 'cert:webops')).toBe('done');
  });

  it('without an agent covers the services that were there, or all if there were none', () => {
    const driver = setUp();
    const register = (address: string, ...names: string[]) =>
      names.map((name) => {
        driver.run(registration(name, { address }));
        return driver.instance(name).state;
      });
    for (const address of [X, Z]) driver.run(drainHost(address));
    expect(register(Z, 'mail/z')).toEqual(['DRAINING']);
    driver.run(remove('/services/web/a'));
    expect(register(X, 'mail/a')).toEqual(['UP']);
    driver.run(drainHost(X));
    expect(register(X, 'web/c', 'mail/b', 'db/c')).toEqual(['DRAINING', 'DRAINING', 'UP']);
  });

  it('needs force if the host is unknown', () => {
    const driver = setUp();
    expect(driver.run(drainHost('typo', { force: false }))).toBe('NO_NODE');
    expect(driver.run(drainHost('typo'))).toBe('done');
  });

  it('needs operate on every present instance, and covers only what its author could operate', () => {
    const driver = setUpEnforcing();
    driver.startAgent('one', X, 'cert:agent');
    for (const user of ['cert:webops', 'cert:agent', 'cert:reader'])
      expect(driver.run(drainHost('one'), user)).toBe('DENIED');
    expect(driver.run(drainHost('empty'), 'cert:agent')).toBe('DENIED');
    expect(driver.run(drainHost('one'), 'cert:team')).toBe('done');
    driver.execute({ kind: 'removeRule', ruleKind: 'holder', name: 'cert:team', ...AUDIT_INFO });
    for (const name of ['web2/a', 'mail/a']) driver.run(registration(name, { address: X }));
    expect(driver.locate('web2/a', 'mail/a')).toEqual([`${X}:DRAINING`, `${X}:UP`]);
  });

  it('cannot be replaced, lifted or removed by an operator who may operate less', () => {
    const driver = setUpEnforcing();
    driver.run(registration('db/b', { address: Y }));
    driver.run(drainHost(Y), 'cert:team');
    for (const body of [drainHost(Y), undrainHost(Y), removeHost(Y)])
      expect(driver.run(body, 'cert:webops')).toBe('DENIED');
    expect(driver.run(undrainHost(Y))).toBe('done');
  });

  it("respects a service's ACL, also for later instances", () => {
    const driver = setUp();
    const acl = [{ scheme: 'world', id: 'anyone', permissions: READ | 4 }];
    driver.run(setAcl('/services/web', acl));
    expect(driver.run(drainHost(X))).toBe('DENIED');
    driver.run(drainHost(Z));
    driver.run(registration('web/c', { address: Z }));
    expect(driver.instance('web/c').state).toBe('UP');
  });

  it("extends to a new address of its agent only for that agent's own services", () => {
    const driver = setUpEnforcing();
    driver.run(registration('db/b', { address: Y }));
    const { session } = driver.startAgent('one', X, 'cert:agent');
    driver.run(drainHost('one'));
    driver.run(announce('one', Y), 'cert:agent', { session });
    expect(driver.locate('web/b', 'db/b')).toEqual([`${Y}:UP`, 'one:DRAINING']);
  });

  it("ends for an address that another agent takes only for that agent's own services", () => {
    const driver = setUpEnforcing();
    driver.run(registration('db/b', { address: X }));
    const { session } = driver.startAgent('one', X, 'cert:agent');
    driver.run(drainHost('one'));
    driver.run({ kind: 'closeSession' }, 'cert:agent', { session });
    driver.startAgent('two', X, 'cert:rival');
    expect(driver.locate('web/a', 'db/b')).toEqual([`${X}:DRAINING`, 'two:UP']);
  });

  it('is not ended or evaded by any sequence of agents that may not register the service', async () => {
    const action = fc.record({
      kind: fc.constantFrom('start', 'move', 'expire'),
      host: fc.constantFrom('one', 'two', X),
      address: fc.constantFrom(X, Z),
    });
    const actions = fc.array(action, { maxLength: 5 });
    const property = fc.property(actions, actions, (before, after) => {
      const driver = setUpEnforcing();
      const sessions = new Map<string, SessionId>();
      const act = ({ kind, host, address }: (typeof before)[number]) => {
        const session = sessions.get(host);
        if (session === undefined)
          sessions.set(host, driver.startAgent(host, address, 'cert:agent').session);
        else if (kind === 'move') driver.run(announce(host, address), 'cert:agent', { session });
        else if (kind === 'expire' && sessions.delete(host)) driver.expire(session);
      };
      for (const step of before) if (step.host !== 'one') act(step);
      act({ kind: 'start', host: 'one', address: X });
      driver.run(drainHost('one'));
      for (const step of [undefined, ...after]) {
        if (step !== undefined) act(step);
        expect(driver.instance('web/a').state).toBe('DRAINING');
        expect(driver.list({ name: 'one' }).one).toContain('web/a');
      }
      driver.run(undrainHost('one'));
      expect(driver.instance('web/a').state).toBe('UP');
    });
    await fc.assert(property, { numRuns: 60 });
  });

  it('of a dead host does not cover the machine that has taken its address', () => {
    const driver = setUp();
    driver.expire(driver.startAgent('old', X).session);
    const { session } = driver.startAgent('new', X);
    driver.run(drainHost('old'));
    expect(driver.locate('web/a')).toEqual(['new:UP']);
    driver.expire(session);
    expect(driver.locate('web/a')).toEqual(['new:UP']);
  });
});

describe('an agent with a new ID', () => {
  function startNewAgent(driver: HostDriver, identity?: string) {
    const session = driver.openAs(identity);
    driver.run({ ...announce('one', X), agentId: 'second' }, identity, { session });
    return session;
  }
  function settle(driver: HostDriver): string {
    driver.execute(expireHost('one'));
    return driver.instance('db/a').state;
  }

  it('ends the drain once the session of the drained agent has ended, which is audited', () => {
    const driver = setUp();
    const { session } = driver.startAgent('one', X);
    driver.run(drainHost('one'));
    startNewAgent(driver);
    expect(settle(driver)).toBe('DRAINING');
    driver.expire(session);
    driver.tree = reload(driver.tree);
    expect([...driver.tree.expiringHosts()]).toMatchObject([{ name: 'one', time: 0 }]);
    expect(settle(driver)).toBe('UP');
    const [entry] = driver.tree.audit({ before: rev(0), limit: 1 }).entries;
    expect(entry).toMatchObject({ action: 'hostDrainExpired', subject: 'one', actor: '' });
  });

  it('leaves the drain if it stops before the drained machine reboots', () => {
    const driver = setUp();
    const { session } = driver.startAgent('one', X);
    driver.run(drainHost('one'));
    driver.expire(startNewAgent(driver));
    driver.expire(session);
    expect(settle(driver)).toBe('DRAINING');
    driver.startAgent('one', X);
    expect(settle(driver)).toBe('DRAINING');
  });

  it('is subject to a drain from before any agent only if it is the first', () => {
    const driver = setUp();
    driver.run(drainHost('one'));
    const { session } = driver.startAgent('one', X);
    expect(settle(driver)).toBe('DRAINING');
    driver.expire(session);
    startNewAgent(driver);
    expect(settle(driver)).toBe('UP');
  });

  it("ends the drain only with the identity of the host's agent", () => {
    const driver = setUpEnforcing();
    driver.expire(driver.startAgent('one', X, 'cert:agent').session);
    driver.run(drainHost('one'));
    startNewAgent(driver, 'cert:rival');
    expect(settle(driver)).toBe('DRAINING');
    startNewAgent(driver, 'cert:agent');
    expect(settle(driver)).toBe('UP');
  });

  it.each(['', 'two words', 'x'.repeat(41)])('is rejected if the ID is %j', (agentId) => {
    const request = toAnnounceRequest({ ...announce('one', X), agentId }, {} as never);
    expect(request).toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

it('once the index is built, an operation on a host decodes few instances of other hosts', () => {
  const driver = setUp();
  driver.checksInvariants = false;
  for (let i = 0; i < 200; i++) driver.run(registration(`web/i${i}`, { address: `10.1.0.${i}` }));
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  const countParses = (run: () => unknown): number => {
    parse.mockClear();
    run();
    return parse.mock.calls.length;
  };
  const countRegistration = (id: string) => countParses(() => driver.run(registration(id, {})));
  const withoutIndex = countRegistration('web/x');
  expect(countParses(() => driver.list({ name: X }))).toBeGreaterThan(200);
  expect(countRegistration('web/y')).toBe(withoutIndex);
  const operations = [
    () => driver.startAgent('two', Y),
    () => driver.run(drainHost('two', { force: false })),
    () => driver.list({ name: 'two' }),
    () => driver.list({ limit: 2 }),
  ];
  for (const operation of operations) expect(countParses(operation)).toBeLessThan(20);
});

it('a member that loads a checkpoint at any point emits the same events and has the same state', async () => {
  const address = fc.constantFrom(X, Y, 'one');
  const host = fc.constantFrom('one', 'ONE', 'two', X);
  const name = fc.constantFrom('web/a', 'web/b', 'db/a');
  const anyBody = fc.oneof<fc.Arbitrary<CommandBody>[]>(
    fc.tuple(host, address).map((pair) => announce(...pair)),
    fc
      .tuple(name, fc.record({ address, host: fc.constantFrom('', 'one') }), fc.boolean())
      .map((args) => registration(...args)),
    name.map((path) => remove(`/services/${path}`)),
    host.chain((it) =>
      fc.constantFrom(
        drainHost(it),
        drainHost(it, { force: false }),
        undrainHost(it),
        removeHost(it),
      ),
    ),
    fc.constant({ kind: 'closeSession' }),
  );
  const steps = fc.array(fc.tuple(anyBody, fc.nat(2)), { maxLength: 25, size: 'max' });
  const property = fc.property(steps, fc.nat(24), (script, reloadAt) => {
    const [first, second] = [-1, reloadAt].map((at) => {
      const driver = new HostDriver();
      const sessions = [0, 1, 2].map((secret) => driver.open({ secret }));
      const results = script.map(([body, i], step) => {
        if (step === at) driver.tree = reload(driver.tree);
        const { applied, events } = driver.apply(body, { session: sid(sessions[i]!), epoch: 1 });
        if (body.kind === 'closeSession') sessions[i] = driver.open({ secret: i });
        return [applied, events.map((event) => [event.type, event.path, event.override])];
      });
      return { results, hosts: driver.list(), digest: driver.tree.digest() };
    });
    expect(second).toEqual(first);
  });
  await fc.assert(property, { numRuns: 40 });
});

describe('the problems of an agent', () => {
  const refusals = [{ service: 'mail', code: 'DENIED' }];
  const report = { problems: ['stale', 'newer', 'constructor'], refusals };
  const count = ({ tree }: HostDriver) =>
    Object.fromEntries(
      Object.entries(runSteps(tree.countAgentProblems())).filter(([, hosts]) => hosts > 0),
    );
  function start() {
    const driver = new HostDriver();
    const { session } = driver.startAgent('one', X);
    driver.run(announce('one', X, report), undefined, { session });
    return { driver, session };
  }

  it('are listed with unknown reasons, and replaced when the session expires', () => {
    const { driver, session } = start();
    expect(driver.page().hosts).toMatchObject([{ agents: [report] }]);
    expect(driver.page({ root: toNamespaceRoot('other') }).hosts).toEqual([]);
    expect(count(driver)).toEqual({ stale: 1, other: 1 });
    driver.expire(session);
    expect(driver.page().hosts).toMatchObject([{ agents: [{ problems: ['down'], refusals: [] }] }]);
    expect(count(driver)).toEqual({ down: 1 });
    driver.run(drainHost('one'));
    expect(count(driver)).toEqual({});
  });

  it('are not counted after it has left', () => {
    const { driver, session } = start();
    driver.run({ kind: 'closeSession' }, undefined, { session });
    expect(count(driver)).toEqual({});
  });

  it('are not counted when the session from before a reboot expires', () => {
    const { driver, session } = start();
    driver.startAgent('one', X);
    driver.expire(session);
    expect(count(driver)).toEqual({});
  });

  it.each([
    { problems: Array(17).fill('stale') },
    { problems: ['two words'] },
    { refusals: [{ service: 'a/b', code: 'DENIED' }] },
    { refusals: [{ service: 'a', code: '' }] },
  ])('are rejected if they are invalid: %j', (invalid) => {
    const request = toAnnounceRequest(announce('one', X, invalid), {} as never);
    expect(request).toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});
