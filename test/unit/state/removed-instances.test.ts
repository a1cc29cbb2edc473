/** Tests the return of managed instances after their removal by a timeout, and their restore. */
import { describe, expect, test } from 'vitest';
import { encodeInstance } from '../../../src/codec/instance.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../src/model/access.js';
import type { CommandBody } from '../../../src/model/command.js';
import { asTerm } from '../../../src/model/id-types.js';
import { RESTORED_SESSION_MS } from '../../../src/model/limits.js';
import { spec } from '../../support/builders/instance.js';
import { Driver, INSTANCE_A, register, rev } from '../../support/state/driver.js';
import {
  A,
  expireCheck,
  HOST,
  managed,
  readInstance,
  reload,
  report,
  TCP_PROBE,
  ttlCheck,
  WEB,
} from '../../support/state/managed.js';

const OWNER = { identities: ['cert:ann'] };
const MEMBER = { identities: [LOCAL_MEMBER_IDENTITY] };
const PASS = report('c', 'passing');
const CHECKS = [ttlCheck('c', { probe: TCP_PROBE }), ttlCheck('other')];

function updateSuspect(driver: Driver, action: 'unlist' | 'end'): void {
  const { revision } = driver.tree.members.suspects(WEB)[0]!.row;
  driver.execute({ kind: 'updateSuspect', path: A, revision, action });
}

/** Registers web/a after `earlier`, and has it deregistered because its check "c" timed out. */
function removeByTimeout(earlier: readonly CommandBody[] = []): Driver {
  const driver = new Driver();
  for (const body of [...earlier, managed('a', { checks: CHECKS })]) driver.execute(body, OWNER);
  driver.execute(expireCheck(driver, 'c'));
  updateSuspect(driver, 'unlist');
  driver.execute(expireCheck(driver, 'c', 'deregister'));
  expect(readInstance(driver)).toBeUndefined();
  return driver;
}

const billing = register('billing', 'b', { isStatic: true });

describe('an instance that was removed by a timeout', () => {
  test.each([
    ['its owner', OWNER],
    ['a member', MEMBER],
  ])('returns with a result from %s, also after a restart', (_, sender) => {
    const driver = new Driver(reload(removeByTimeout().tree));
    expect(driver.tree.findManaged('/', { host: HOST, includesRemoved: true })).toEqual([A]);
    expect(driver.tree.findManaged('/', { host: HOST })).toEqual([]);
    expect(driver.executeForCode(PASS, sender)).toBe('set');
    expect(readInstance(driver)).toMatchObject({ state: 'UP', extension: { owner: OWNER } });
    expect(driver.tree.members.suspects(WEB)).toEqual([]);
  });

  test.each([
    ['a timeout', report('c', 'critical', { timedOut: true }), MEMBER],
    ['a refused connection', report('c', 'critical', { connectFailed: true }), MEMBER],
    ['a check that had not timed out', report('other', 'passing'), OWNER],
    ['another identity', PASS, { identities: ['cert:eve'] }],
    ['an earlier registration', { ...PASS, incarnation: rev(999) }, OWNER],
  ])('does not return for %s', (_, body, sender) => {
    const driver = removeByTimeout();
    driver.execute(body, sender);
    expect(readInstance(driver)).toBeUndefined();
    expect(driver.executeForCode(PASS, OWNER)).toBe('set');
  });

  test.each<[string, CommandBody]>([
    ['its deregistration', { kind: 'deregister', ...INSTANCE_A, incarnation: rev(1) }],
    [
      'a block',
      {
        kind: 'setOverride',
        ...INSTANCE_A,
        action: 'deregister',
        until: 1,
        force: true,
      } as CommandBody,
    ],
    ['the removal of suspects', { kind: 'dropSuspects', service: 'web', actor: 'ann', reason: '' }],
    ['the reuse of its address', billing],
  ])('is gone after %s', (_, body) => {
    const driver = removeByTimeout();
    expect(driver.execute(body, OWNER).type).not.toBe('refused');
    expect(driver.executeForCode(PASS, OWNER)).toBe('NO_NODE');
  });

  test('is gone after the suspect timeout', () => {
    const driver = removeByTimeout();
    updateSuspect(driver, 'end');
    expect(driver.executeForCode(PASS, OWNER)).toBe('NO_NODE');
  });

  test('outlasts a new registration of another service of its process', () => {
    const driver = removeByTimeout([billing]);
    driver.execute(billing, OWNER);
    driver.execute(PASS, MEMBER);
    expect(readInstance(driver)!.state).toBe('UP');
  });
});

test('an instance that was removed for a failure does not return', () => {
  const driver = new Driver();
  driver.execute(managed('a', { checks: CHECKS }), OWNER);
  driver.execute(report('c', 'critical', { connectFailed: true }), MEMBER);
  driver.execute(expireCheck(driver, 'c', 'deregister'));
  expect(driver.executeForCode(PASS, MEMBER)).toBe('NO_NODE');
});

test('a primary from a backup is not confirmed by its return', () => {
  const driver = new Driver();
  const data = encodeInstance(spec({ service: 'web', id: 'a', tags: { role: 'primary' } }));
  driver.execute(managed('a', { checks: [ttlCheck('c')] }, { data }), OWNER);
  driver.tree.applyRestore({ revision: rev(1_000), term: asTerm(1), time: driver.time });
  driver.execute(expireCheck(driver, 'c'));
  driver.execute(expireCheck(driver, 'c', 'deregister'));
  driver.execute(PASS, OWNER);
  expect(readInstance(driver)).toMatchObject({
    state: 'UP',
    annotations: { primary: 'unconfirmed' },
  });
});

describe('a managed instance from a backup', () => {
  function restore() {
    const driver = new Driver();
    driver.execute(managed('a', { checks: [ttlCheck('c', { deregisterAfterMs: 0 })] }), OWNER);
    driver.execute(register('db', 'a', { isStatic: true, port: 1 }));
    driver.execute(register('sdk', 'a', { port: 2 }), { session: driver.open(), epoch: 1 });
    const { data } = driver.tree.get(A)!;
    const original = Buffer.from(data).toString();
    const context = { revision: rev(1_000), term: asTerm(1), time: driver.time };
    return { driver, original, services: driver.tree.applyRestore(context) };
  }

  test('is a suspect until it reports, and its service is named', () => {
    const { driver, original, services } = restore();
    expect(services).toEqual(['/services/db', WEB]);
    expect(readInstance(driver)).toMatchObject({ state: 'UP', suspect: true, restored: true });
    const sender = { kind: PASS.kind, session: 0, epoch: 0, seq: 0, ackedSeq: 0, ...OWNER };
    expect(driver.tree.previewManaged(PASS, sender as never, 0).type).toBe('changed');
    driver.execute(PASS, OWNER);
    expect(Buffer.from(driver.tree.get(A)!.data).toString()).toBe(original);
    expect(driver.tree.extensions.timedChecksAt(A)).toMatchObject([{ deregisterAfterMs: 0 }]);
  });

  test('is deregistered if it never reports, and can still return', () => {
    const { driver } = restore();
    expect(driver.tree.extensions.timedChecksAt(A)).toMatchObject([
      { deregisterAfterMs: RESTORED_SESSION_MS },
    ]);
    driver.execute(expireCheck(driver, 'c'));
    expect(readInstance(driver)!.state).toBe('DOWN');
    driver.execute(expireCheck(driver, 'c', 'deregister'));
    expect(driver.tree.departures('web')).toMatchObject([{ id: 'a', reason: 'restored' }]);
    driver.execute(PASS, OWNER);
    expect([readInstance(driver)!.state, readInstance(driver)!.suspect]).toEqual(['UP', undefined]);
  });
});
