/**
 * Tests which state machine commands create, list, unlist and remove suspects (timed-out instances
 * that may still be alive).
 */
import { describe, expect, it } from 'vitest';
import { decodeInstance, encodeInstance } from '../../../src/codec/instance.js';
import type { Row } from '../../../src/codec/row.js';
import type { CommandBody, ExpireSession, UpdateSuspect } from '../../../src/model/command.js';
import { visibleEventType } from '../../../src/model/event.js';
import { asTerm, type SessionId } from '../../../src/model/ids.js';
import { NODE_DATA_BYTES_MAX } from '../../../src/model/limits.js';
import { toNamespaceRoot } from '../../../src/model/namespace.js';
import { type ApplyResult, Tree } from '../../../src/state/state-machine.js';
import { spec } from '../../support/instance.js';
import {
  bytes,
  create,
  Driver,
  openBody,
  register,
  remove,
  rev,
  secretHash,
  setQuota,
  sid,
} from '../../support/state/driver.js';
import { AUDIT_INFO, createEnforcingDriver, setRule } from '../../support/state/rbac-driver.js';

const WEB = '/services/web';
const A = `${WEB}/a`;
const REPORT = { kind: 'reportTimeout', service: 'web', id: 'a', timeoutMs: 15_000 } as const;
const DROP = { kind: 'dropSuspects', service: 'web', ...AUDIT_INFO } as const;

type Suspects = ExpireSession['suspects'];

/** Registers `web/a` at port 1 in a session of its own. */
function registerInstance(
  driver = new Driver(),
  identity: { identities?: string[]; namespace?: string } = {},
) {
  const opened = driver.execute(openBody({ secret: 1 }), identity);
  const session = opened.type === 'attached' ? opened.session : sid(0);
  const sender = { ...identity, session, epoch: 1 };
  expect(driver.executeForCode(register('web', 'a', { port: 1 }), sender)).toBe('registered');
  return { driver, session, sender };
}

function expire(driver: Driver, session: SessionId, suspects: Suspects): ApplyResult {
  const { epoch, lastRevision } = driver.tree.session(session)!;
  const sessionRef = { session, epoch, lastRevision, term: asTerm(1) };
  return driver.apply({ kind: 'expireSession', ...sessionRef, cause: 'expiry', suspects });
}

function timeOutInstance(suspects: Suspects, fixture = registerInstance()) {
  return { ...fixture, result: expire(fixture.driver, fixture.session, suspects) };
}

function update(driver: Driver, action: UpdateSuspect['action']): string[] {
  const { path, revision } = driver.tree.members.suspects(WEB)[0]!.row;
  return formatEvents(driver.apply({ kind: 'updateSuspect', path, revision, action }));
}

const formatEvents = ({ events }: ApplyResult) =>
  events.map(({ type, path, cause }) => `${type} ${path} ${cause}`);

const suspectStates = ({ tree }: Driver, service = WEB) =>
  tree.members.suspects(service).map(({ isListed }) => (isListed ? 'listed' : 'unlisted'));

const readInstance = ({ tree }: Driver) => decodeInstance(tree.get(A)!)!;

function turnSuspectsOff(driver: Driver): void {
  const data = bytes('{"fields":{"suspectTimeoutMs":"0"}}');
  driver.execute({ kind: 'setSettings', service: 'web', data, version: -1, ...AUDIT_INFO });
}

describe('a session timeout', () => {
  it('a session timeout moves listed instances to a placeholder session and deletes the other nodes', () => {
    const { driver, session, sender } = registerInstance();
    driver.execute(create('/lock', { nodeKind: 'ephemeral' }), sender);
    driver.execute(create(`${WEB}/leader`, { nodeKind: 'ephemeral' }), sender);
    const result = expire(driver, session, 'listed');
    expect(formatEvents(result)).toEqual([
      'deleted /lock expiry',
      `deleted ${WEB}/leader expiry`,
      `changed ${A} loss`,
    ]);
    expect(readInstance(driver)).toMatchObject({ state: 'UP', suspect: true });
    const placeholderSession = driver.tree.get(A)!.stat.owner;
    expect(result.session).toEqual({ type: 'ended', session, cause: 'expiry', placeholderSession });
    expect([...driver.tree.sessions()]).toMatchObject([
      { id: placeholderSession, isPlaceholder: true },
    ]);
    expect(suspectStates(driver)).toEqual(['listed']);
  });

  it('a session timeout deletes an unlisted instance and records it in the suspect table', () => {
    const { driver, result } = timeOutInstance('unlisted');
    expect(formatEvents(result)).toEqual([`deleted ${A} expiry`]);
    expect([...driver.tree.sessions()]).toEqual([]);
    expect(driver.tree.members.suspects(WEB).map(({ row }) => row)).toMatchObject([
      {
        path: A,
        source: 'session',
        revision: driver.tree.revision,
        time: driver.time,
        timeoutMs: 10_000,
        claimRevision: 2,
        data: register('web', 'a', { port: 1 }).data,
      },
    ]);
  });

  it('neither a timed-out session nor its placeholder session can be used or attached to', () => {
    const { driver, session, sender } = timeOutInstance('listed');
    expect(driver.executeForCode(register('web', 'b'), sender)).toBe('SESSION_EXPIRED');
    for (const id of [session, driver.tree.get(A)!.stat.owner])
      for (const secret of [0, 1])
        expect(
          driver.executeForCode({
            kind: 'attachSession',
            session: id,
            secretHash: secretHash(secret),
          }),
        ).toBe('SESSION_EXPIRED');
  });

  it('the timeout of a placeholder session removes its suspects', () => {
    const { driver } = timeOutInstance('listed');
    expire(driver, driver.tree.get(A)!.stat.owner, 'listed');
    expect([driver.names(WEB), suspectStates(driver)]).toEqual([[], []]);
    expect(driver.tree.departures('web', 'a')).toMatchObject([{ reason: 'expired' }]);
  });

  it('a session timeout creates no suspect when suspectTimeoutMs is 0', () => {
    const { driver, session } = registerInstance();
    turnSuspectsOff(driver);
    expect(formatEvents(expire(driver, session, 'listed'))).toEqual([`deleted ${A} expiry`]);
    expect(suspectStates(driver)).toEqual([]);
  });
});

it.each<[string, (fixture: ReturnType<typeof registerInstance>) => unknown]>([
  ['a closed connection', ({ driver, session }) => expire(driver, session, 'none')],
  ['a closed session', ({ driver, sender }) => driver.execute({ kind: 'closeSession' }, sender)],
  [
    'a revocation',
    ({ driver, session }) => driver.execute({ kind: 'revokeSession', session, ...AUDIT_INFO }),
  ],
  [
    'a deregistration',
    ({ driver }) =>
      driver.execute({
        kind: 'deregister',
        service: 'web',
        id: 'a',
        incarnation: rev(0),
        ...AUDIT_INFO,
      }),
  ],
])('an instance that is removed by %s does not become a suspect', (_, end) => {
  const fixture = registerInstance();
  end(fixture);
  expect([fixture.driver.names(WEB), suspectStates(fixture.driver)]).toEqual([[], []]);
});

it('writes to a listed suspect are denied, because they would make it look healthy', () => {
  const { driver } = timeOutInstance('listed');
  const data = encodeInstance(spec());
  const { incarnation } = readInstance(driver);
  const set = { kind: 'set', path: A, data, version: -1 } as const;
  const updated = { kind: 'updateInstance', service: 'web', id: 'a', incarnation, data } as const;
  const transact = { kind: 'transact', guards: [], operations: [set] } as const;
  const results = [set, updated, transact].map((body) => driver.executeForCode(body));
  expect(results).toEqual(['DENIED', 'DENIED', 'DENIED']);
  expect(readInstance(driver).suspect).toBe(true);
});

it('a probe timeout creates no suspect for an instance whose data is too large to be marked DOWN', () => {
  const { driver, sender } = registerInstance();
  const json = { address: '10.0.0.1', port: 1, state: 'UP', enabled: false, suspect: 'no-mark' };
  const padding = NODE_DATA_BYTES_MAX - JSON.stringify({ ...json, pad: '' }).length;
  const data = bytes(JSON.stringify({ ...json, pad: 'x'.repeat(padding) }));
  expect(driver.executeForCode({ kind: 'set', path: A, data, version: -1 }, sender)).toBe('set');
  driver.execute(REPORT, sender);
  for (const _ of suspectStates(driver)) update(driver, 'unlist');
  expect(suspectStates(driver)).toEqual([]);
});

it('a listed suspect does not keep its namespace from being removed', () => {
  const driver = new Driver();
  driver.execute({ kind: 'createNamespace', name: 'staging', ...AUDIT_INFO });
  timeOutInstance('listed', registerInstance(driver, { namespace: 'staging' }));
  const removal = {
    kind: 'removeNamespace',
    name: 'staging',
    recursive: true,
    ...AUDIT_INFO,
  } as const;
  expect(driver.executeForCode(removal)).toBe('done');
  expect(reloadFromCheckpoint(driver.tree).digest()).toBe(driver.tree.digest());
  // Expire the now empty placeholder session, which held the timed-out instance, as the leader
  // would.
  for (const { session } of [...driver.tree.placeholderSessions()]) expire(driver, session, 'none');
  driver.tree.checkTree();
  expect([driver.tree.sessionCount, driver.tree.members.hasSuspects]).toEqual([0, false]);
});

describe('updateSuspect', () => {
  it('updateSuspect lists, unlists and removes a suspect', () => {
    const { driver } = timeOutInstance('unlisted');
    expect(update(driver, 'list')).toEqual([`created ${A} loss`]);
    expect(readInstance(driver)).toMatchObject({ state: 'UP', suspect: true, port: 1 });
    expect(update(driver, 'list')).toEqual([]);
    expect(update(driver, 'unlist')).toEqual([`deleted ${A} loss`]);
    expect(suspectStates(driver)).toEqual(['unlisted']);
    update(driver, 'list');
    expect(update(driver, 'end')).toEqual([`deleted ${A} loss`]);
    expect(suspectStates(driver)).toEqual([]);
  });

  it.each(['unlist', 'end'] as const)(
    'the updateSuspect action %s is ignored if it refers to an earlier timeout',
    (action) => {
      const { driver } = timeOutInstance('listed');
      const { revision } = driver.tree;
      timeOutInstance('listed', registerInstance(driver));
      driver.execute({ kind: 'updateSuspect', path: A, revision, action });
      expect(suspectStates(driver)).toEqual(['listed']);
    },
  );

  it('a suspect is removed if listing it would exceed a quota', () => {
    const { driver } = timeOutInstance('unlisted');
    driver.execute(setQuota(WEB, { nodes: 1 }));
    expect([update(driver, 'list'), suspectStates(driver)]).toEqual([[], []]);
  });
});

describe('suspects as seen by ZooKeeper clients', () => {
  it('ZooKeeper clients still see a suspect that results from a probe timeout or a restore', () => {
    const { driver, sender } = registerInstance();
    const { tree } = driver;
    expect(driver.apply(REPORT, sender).events.map(visibleEventType)).toEqual(['changed']);
    expect([readInstance(driver).suspect, tree.hidden.has(A)]).toEqual([true, false]);
    tree.applyRestore({ revision: rev(2 ** 40), term: asTerm(1), time: driver.time });
    expect([readInstance(driver).restored, tree.hidden.has(A)]).toEqual([true, false]);
  });

  it('a suspect hidden from ZooKeeper clients is subtracted only from node counts that include it', () => {
    const { hidden } = timeOutInstance('listed').driver.tree;
    const paths = ['/', WEB, '/services/api', toNamespaceRoot('staging')];
    expect(paths.map((path) => hidden.countBelow(path, () => true))).toEqual([1, 1, 0, 0]);
    expect(hidden.countBelow('/', (path) => path !== '/services')).toBe(0);
  });
});

describe('a registration under the id of a listed suspect', () => {
  it('a registration under the id of a listed suspect takes over its node, from any address', () => {
    const { driver } = timeOutInstance('listed');
    const { createRevision } = driver.tree.get(A)!.stat;
    const other = { session: driver.open(), epoch: 1 };
    const result = driver.apply(register('web', 'a', { port: 99 }), other);
    expect(result.applied!.outcome).toMatchObject({ tookOver: true, stat: { createRevision } });
    expect(formatEvents(result)).toEqual([`changed ${A} reclaim`]);
    expect([readInstance(driver).suspect, suspectStates(driver)]).toEqual([undefined, []]);
  });

  it.each(['ephemeral', 'persistent'] as const)(
    'a plain %s create replaces a listed suspect at the same path',
    (nodeKind) => {
      const { driver } = timeOutInstance('listed');
      const other = { session: driver.open(), epoch: 1 };
      expect(driver.execute(create(A, { nodeKind }), other)).toMatchObject({
        stat: { version: 0 },
      });
      expect(suspectStates(driver)).toEqual([]);
      expect(driver.executeForCode(create(A, { nodeKind }), other)).toBe('NODE_EXISTS');
    },
  );
});

describe.each(['listed', 'unlisted'] as const)('a suspect that is %s', (listing) => {
  const data = encodeInstance(spec({ service: 'web', id: 'b', address: '10.0.0.1', port: 1 }));
  const override = { kind: 'setOverride', service: 'web', id: 'a', actor: 'ann' } as const;

  it.each<[string, CommandBody]>([
    ['its id is registered at another port', register('web', 'a', { port: 2, isStatic: true })],
    ['another service takes its port', register('billing', 'b', { port: 1, isStatic: true })],
    ['a plain node create takes its port', create(`${WEB}/b`, { data })],
    ['an operator deregisters it', { ...override, action: 'deregister', reason: '', until: 0 }],
    ['an operator drops the suspects', DROP],
    ['its service is deleted', { kind: 'deleteTree', path: WEB }],
  ])('a suspect is removed when %s', (_, body) => {
    const { driver } = timeOutInstance(listing);
    expect(driver.execute(body).type).not.toBe('refused');
    const node = driver.tree.get(A);
    expect([node && decodeInstance(node)?.suspect, suspectStates(driver)]).toEqual([undefined, []]);
  });

  it('a suspect remains when an instance registers at another port, address or namespace', () => {
    const { driver } = timeOutInstance(listing);
    driver.execute({ kind: 'createNamespace', name: 'staging', ...AUDIT_INFO });
    const results = [
      driver.executeForCode(register('web', 'b', { port: 2, isStatic: true })),
      driver.executeForCode(register('web', 'c', { address: '10.0.0.2', port: 1, isStatic: true })),
      driver.executeForCode(register('web', 'a', { port: 1, isStatic: true }), {
        namespace: 'staging',
      }),
    ];
    expect(results).toEqual(['registered', 'registered', 'registered']);
    expect(suspectStates(driver)).toEqual([listing]);
  });

  it('a drain override applies to a suspect', () => {
    const { driver } = timeOutInstance(listing);
    driver.execute({ ...override, action: 'drain', reason: '', until: 0 });
    expect(driver.tree.members.suspects(WEB)).toMatchObject([{ state: 'DRAINING' }]);
  });

  it('a restore clears the suspect table, and keeps only listed suspects as restored instances', () => {
    const { driver } = timeOutInstance(listing);
    driver.tree.applyRestore({ revision: rev(2 ** 40), term: asTerm(1), time: driver.time });
    driver.tree.checkTree();
    const node = driver.tree.get(A);
    expect(suspectStates(driver)).toEqual([]);
    expect(node && decodeInstance(node)!.restored).toBe(listing === 'listed' || undefined);
  });

  it('a suspect survives a checkpoint, and a registration at its address still removes it', () => {
    const { driver } = timeOutInstance(listing);
    const loaded = new Driver(reloadFromCheckpoint(driver.tree));
    expect(loaded.tree.digest()).toBe(driver.tree.digest());
    expect(loaded.tree.members.suspects(WEB)).toEqual(driver.tree.members.suspects(WEB));
    loaded.execute(register('billing', 'b', { port: 1, isStatic: true }));
    expect([loaded.names(WEB), suspectStates(loaded)]).toEqual([[], []]);
  });
});

function reloadFromCheckpoint(tree: Tree): Tree {
  const dirty = tree.takeDirty();
  const rows: Row[] = [];
  for (let slice = dirty.next(100); slice !== undefined; slice = dirty.next(100))
    rows.push(...slice.puts);
  const loader = Tree.load(tree.revision);
  loader.add(rows.sort((a, b) => Buffer.compare(a.key, b.key)));
  return loader.finish()!;
}

describe('an unlisted suspect of an empty service', () => {
  it('an unlisted suspect is removed when a client deletes its service', () => {
    const { driver } = timeOutInstance('unlisted');
    expect([driver.executeForCode(remove(WEB)), suspectStates(driver)]).toEqual(['deleted', []]);
  });

  it('an unlisted suspect is removed with its namespace', () => {
    const driver = new Driver();
    const service = `${toNamespaceRoot('staging')}${WEB}`;
    driver.execute({ kind: 'createNamespace', name: 'staging', ...AUDIT_INFO });
    timeOutInstance('unlisted', registerInstance(driver, { namespace: 'staging' }));
    expect(suspectStates(driver, service)).toEqual(['unlisted']);
    driver.execute({ kind: 'removeNamespace', name: 'staging', recursive: true, ...AUDIT_INFO });
    expect(suspectStates(driver, service)).toEqual([]);
  });

  it('an unlisted suspect survives the reaping of its service, and can be listed once the service is back', () => {
    const { driver } = timeOutInstance('unlisted');
    const { createRevision, modifyRevision, createCount } = driver.tree.get(WEB)!.stat;
    const reap = { kind: 'reap', path: WEB, createRevision, modifyRevision, createCount } as const;
    expect([driver.executeForCode(reap), suspectStates(driver)]).toEqual(['deleted', ['unlisted']]);
    driver.execute(register('web', 'b', { port: 2, isStatic: true }));
    expect(update(driver, 'list')).toEqual([`created ${A} loss`]);
  });
});

describe('an instance that was registered with a token', () => {
  const LIFETIME_MS = 60_000;

  function withToken() {
    const driver = createEnforcingDriver({ web: { kind: 'role', grants: ['register web'] } });
    const expiresAt = driver.time + LIFETIME_MS;
    driver.execute(
      setRule('web', { kind: 'token', roles: ['web'], hash: 'ab'.repeat(32), expiresAt }),
    );
    return registerInstance(driver, { identities: ['token:web'] });
  }

  it('a timed-out instance becomes a suspect while the token it registered with is valid', () => {
    expect(suspectStates(timeOutInstance('listed', withToken()).driver)).toEqual(['listed']);
  });

  describe.each<[string, (driver: Driver) => unknown]>([
    [
      'was revoked',
      (driver) =>
        driver.execute({ kind: 'removeRule', ruleKind: 'token', name: 'web', ...AUDIT_INFO }),
    ],
    ['has expired', (driver) => (driver.time += LIFETIME_MS)],
    [
      'lost the register permission',
      (driver) => driver.execute(setRule('web', { kind: 'role', grants: ['read /'] })),
    ],
  ])("when the instance's token %s", (_, invalidate) => {
    it('a timed-out instance does not become a suspect if its token is no longer valid for it', () => {
      const { driver, session } = withToken();
      invalidate(driver);
      expire(driver, session, 'listed');
      expect([driver.names(WEB), suspectStates(driver)]).toEqual([[], []]);
    });

    it('an unlisted suspect is removed instead of listed if its token is no longer valid for it', () => {
      const { driver } = timeOutInstance('unlisted', withToken());
      invalidate(driver);
      expect([update(driver, 'list'), suspectStates(driver)]).toEqual([[], []]);
    });
  });
});

describe('a probe timeout', () => {
  function reportProbeTimeout() {
    const fixture = registerInstance();
    return { ...fixture, result: fixture.driver.apply(REPORT, fixture.sender) };
  }

  it('a probe timeout lists the instance as a suspect and keeps it in its own session', () => {
    const { driver, session, result } = reportProbeTimeout();
    expect(formatEvents(result)).toEqual([`changed ${A} loss`]);
    expect(readInstance(driver)).toMatchObject({ state: 'UP', suspect: true });
    expect(driver.paths(session)).toEqual([A]);
    expect(driver.tree.members.suspects(WEB)).toMatchObject([
      { isListed: true, row: { source: 'probe', timeoutMs: 15_000 } },
    ]);
  });

  it('after a probe timeout, the instance is DOWN while the suspect is unlisted and after it is removed', () => {
    const { driver } = reportProbeTimeout();
    const states = (['unlist', 'list', 'end'] as const).map((action) => {
      update(driver, action);
      return [readInstance(driver).state, readInstance(driver).suspect, suspectStates(driver)];
    });
    expect(states).toEqual([
      ['DOWN', undefined, ['unlisted']],
      ['UP', true, ['listed']],
      ['DOWN', undefined, []],
    ]);
  });

  it('a probe timeout changes nothing for an instance that is already a suspect or DOWN', () => {
    const { driver, sender } = reportProbeTimeout();
    expect(formatEvents(driver.apply(REPORT, sender))).toEqual([]);
    update(driver, 'end');
    expect([formatEvents(driver.apply(REPORT, sender)), suspectStates(driver)]).toEqual([[], []]);
  });

  it('a probe timeout report is rejected from another session, and for an unknown instance', () => {
    const { driver, sender } = registerInstance();
    expect(driver.executeForCode(REPORT, { session: driver.open(), epoch: 1 })).toBe('DENIED');
    expect(driver.executeForCode({ ...REPORT, id: 'b' }, sender)).toBe('NO_NODE');
  });

  it('a probe timeout marks the instance DOWN when suspectTimeoutMs is 0', () => {
    const { driver, sender } = registerInstance();
    turnSuspectsOff(driver);
    driver.execute(REPORT, sender);
    expect([readInstance(driver).state, suspectStates(driver)]).toEqual(['DOWN', []]);
  });

  it('the next probe result clears a suspect that a probe timeout created', () => {
    const { driver, sender } = reportProbeTimeout();
    const { incarnation } = driver.tree.get(A)!.stat;
    const { data } = register('web', 'a', { port: 1 });
    driver.execute({ kind: 'updateInstance', service: 'web', id: 'a', data, incarnation }, sender);
    expect([readInstance(driver).suspect, suspectStates(driver)]).toEqual([undefined, []]);
  });

  it('closing the session removes a suspect that a probe timeout created', () => {
    const { driver, sender } = reportProbeTimeout();
    driver.execute({ kind: 'closeSession' }, sender);
    expect(suspectStates(driver)).toEqual([]);
  });
});
