/** Tests who may register and change a managed instance, and when its owner loses it. */
import { describe, expect, it } from 'vitest';
import { decodeInstance } from '../../../../src/common/codec/instance.js';
import { LOCAL_MEMBER_IDENTITY, type Rule } from '../../../../src/common/model/access.js';
import { TOKEN_EXPIRED } from '../../../../src/common/model/audit-records.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { register, START_TIME_MS } from '../../../support/state/driver.js';
import {
  A,
  expireCheck,
  HOST,
  managed,
  readInstance,
  reload,
  report,
  setHostMaintenance,
  setMaintenance,
  TARGET,
  TCP_PROBE,
  ttlCheck,
} from '../../../support/state/managed.js';
import {
  AUDIT_INFO,
  createEnforcingDriver,
  type RbacDriver,
  roleBinding,
  setRule,
} from '../../../support/state/rbac-driver.js';

const [OWNER, OTHER, OPERATOR] = ['token:web', 'cert:other', 'cert:operator'];
const EXPIRES_AT = START_TIME_MS + 1_000_000;
const TOKEN: Rule = { kind: 'token', roles: ['web'], hash: 'ab'.repeat(32), expiresAt: EXPIRES_AT };

/** Registers web/a as OWNER. OTHER has the same role, which allows only to register `web`. */
function setUp(): RbacDriver {
  const driver = createEnforcingDriver({
    web: { kind: 'role', grants: ['register web'] },
    [OTHER]: roleBinding('web'),
    [OPERATOR]: roleBinding('operator'),
    'cert:reader': roleBinding('caller'),
  });
  driver.execute(setRule('web', TOKEN));
  const checks = [ttlCheck('x'), ttlCheck('tcp', { probe: TCP_PROBE })];
  expect(driver.executeAs(OWNER, managed('a', { checks }))).toBe('registered');
  return driver;
}

const asMember = (driver: RbacDriver, body: CommandBody) =>
  driver.executeForCode(body, {
    identities: [LOCAL_MEMBER_IDENTITY],
    member: 'b'.repeat(16),
    number: 1,
  });

describe.each<[string, (driver: RbacDriver) => CommandBody]>([
  ['a result', () => report('x', 'critical')],
  ['a new check', () => ({ kind: 'putCheck', ...TARGET, check: ttlCheck('y') })],
  ['the removal of a check', () => ({ kind: 'removeCheck', ...TARGET, checkId: 'x' })],
  ['maintenance mode', () => setMaintenance('kernel')],
  [
    'a deregistration',
    (driver) => {
      const { incarnation } = readInstance(driver)!;
      return { kind: 'deregister', ...TARGET, incarnation, actor: '', reason: '' };
    },
  ],
])('%s', (_, toBody) => {
  it.each([OWNER, OPERATOR])('is accepted from %s', (identity) => {
    const driver = setUp();
    expect(driver.executeAs(identity, toBody(driver))).toMatch(/^(set|deleted)$/);
  });

  it('is denied to another identity with the same role, and to a member', () => {
    const driver = setUp();
    expect(driver.executeAs(OTHER, toBody(driver))).toBe('DENIED');
    expect(asMember(driver, toBody(driver))).toBe('DENIED');
  });
});

it('a member may report the result of a probe, but may not own an instance or a maintenance mode', () => {
  expect(asMember(setUp(), report('tcp', 'critical'))).toBe('set');
  expect(asMember(setUp(), managed('b'))).toBe('DENIED');
  expect(asMember(setUp(), setHostMaintenance('kernel'))).toBe('DENIED');
});

it('another identity may replace a managed instance only once it is critical', () => {
  const driver = setUp();
  expect(driver.executeAs(OTHER, managed('a'))).toBe('DENIED');
  driver.executeAs(OWNER, report('x', 'critical'));
  expect(driver.executeAs(OTHER, managed('a'))).toBe('registered');
  expect(readInstance(driver)!.extension!.owner!.identities).toContain(OTHER);
  expect(readInstance(driver)!.checks).toBeUndefined();
});

it('the register permission does not allow a static instance, or replacing one with a managed one', () => {
  const driver = setUp();
  const body = register('web', 'b', { isStatic: true, extension: { checks: [] } });
  expect(driver.executeAs(OWNER, body)).toBe('DENIED');
  driver.execute(body);
  expect(driver.executeAs(OWNER, managed('b'))).toBe('DENIED');
});

it("a host's maintenance mode covers only its author's services, and another identity cannot end it", () => {
  const driver = setUp();
  driver.executeAs('cert:root', managed('a', {}, { service: 'db' }));
  expect(driver.executeAs('cert:reader', setHostMaintenance('kernel'))).toBe('DENIED');
  expect(driver.executeAs(OWNER, setHostMaintenance('kernel'))).toBe('done');
  const states = () =>
    [A, '/services/db/a'].map((path) => decodeInstance(driver.tree.get(path)!)!.state);
  expect(states()).toEqual(['DOWN', 'UP']);
  expect(driver.executeAs(OTHER, setHostMaintenance(undefined))).toBe('DENIED');
  expect(driver.executeAs(OPERATOR, setHostMaintenance(undefined))).toBe('done');
  expect(states()).toEqual(['UP', 'UP']);
});

it('each identity starts and ends its own maintenance mode of a host', () => {
  const driver = setUp();
  driver.execute(setRule('cert:db', roleBinding('service:db')));
  driver.executeAs('cert:db', managed('a', {}, { service: 'db' }));
  const run = (identity: string, reason?: string) => {
    expect(driver.executeAs(identity, setHostMaintenance(reason))).toBe('done');
    return [A, '/services/db/a'].map((path) => decodeInstance(driver.tree.get(path)!)!.state);
  };
  run(OWNER, 'kernel');
  expect(driver.tree.hostMaintenance('/', HOST, ['cert:db'])).toBeUndefined();
  expect(run('cert:db')).toEqual(['DOWN', 'UP']);
  expect(run('cert:db', 'disk')).toEqual(['DOWN', 'DOWN']);
  for (const tree of [driver.tree, reload(driver.tree)])
    expect(tree.hostMaintenance('/', HOST, ['cert:reader'])).toBe('disk');
  driver.execute(setRule('cert:db', roleBinding('caller')));
  expect(run(OWNER)).toEqual(['UP', 'DOWN']);
  run(OWNER, 'kernel');
  expect(run(OPERATOR)).toEqual(['UP', 'UP']);
});

it.each([
  ['{"vipAddress":"WEB","secureVipAddress":"web,"}', 'registered'],
  ['null', 'registered'],
  ['{"vipAddress":"web,db"}', 'DENIED'],
  ['{"secureVipAddress":"DB"}', 'DENIED'],
])('a VIP address needs the permission to register that name: %s is %s', (json, result) => {
  const body = managed('b', { protocolData: { protocol: 'eureka', json } });
  expect(setUp().executeAs(OWNER, body)).toBe(result);
  expect(setUp().executeAs(OPERATOR, body)).toBe('registered');
});

describe('a review', () => {
  const dueCommands = ({ tree, time }: RbacDriver) => [...tree.reviewOwners(time)].filter(Boolean);
  const REVIEW = { kind: 'reviewInstance', path: A } as const;
  const demotion = setRule(OWNER, roleBinding('caller'));

  it('keeps an instance whose owner may still register it', () => {
    const driver = setUp();
    expect([dueCommands(driver), driver.apply(REVIEW).events]).toEqual([[], []]);
  });

  it.each<[string, (driver: RbacDriver) => unknown, unknown]>([
    [
      'was revoked',
      (driver) =>
        driver.execute({ kind: 'removeRule', ruleKind: 'token', name: 'web', ...AUDIT_INFO }),
      mentioning(OWNER),
    ],
    [
      'has expired in cluster version 13',
      (driver) => Object.assign(driver, { time: EXPIRES_AT + 1 }),
      TOKEN_EXPIRED,
    ],
    ['lost its permission', (driver) => driver.execute(demotion), mentioning(OWNER)],
  ])('removes an instance whose token %s, and the departure says so', (_, revoke, actorReason) => {
    const driver = setUp();
    revoke(driver);
    expect(dueCommands(driver)).toEqual([REVIEW]);
    driver.execute(REVIEW);
    expect(driver.tree.departures('web')).toMatchObject([{ reason: 'revoked', actorReason }]);
  });

  it('keeps an instance whose token has expired, which can still become a suspect', () => {
    const driver = setUp();
    driver.execute({ kind: 'raiseVersion', version: 14 });
    driver.time = EXPIRES_AT + 1;
    expect([dueCommands(driver), driver.apply(REVIEW).events]).toEqual([[], []]);
    driver.execute(expireCheck(driver, 'x'));
    expect(readInstance(driver)).toMatchObject({ suspect: true });
  });

  it('is predicted by the preview of a rule change', () => {
    const impact = { service: 'web', instances: 1, leaving: 1 };
    expect(setUp().tree.previewRule('/', demotion).losses).toEqual([impact]);
  });
});
