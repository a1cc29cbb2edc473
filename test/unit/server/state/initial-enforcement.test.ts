/** Tests the rules of a cluster that enforces access control before it has an administrator. */
import { expect, test } from 'vitest';
import { LOCAL_MEMBER_IDENTITY, parseActorIdentity } from '../../../../src/common/model/access.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import {
  AUDIT_INFO,
  RbacDriver,
  roleBinding,
  setRule,
} from '../../../support/state/rbac-driver.js';

const ENFORCE = setRule('', { kind: 'mode', mode: 'enforce' });
const OWNER = 'member:r1';

const createDriver = (version = 14) => new RbacDriver(Tree.createForNewCluster(version, {}));
const initialize = (driver: RbacDriver, member = 'b') =>
  driver.executeForCode(ENFORCE, {
    identities: [LOCAL_MEMBER_IDENTITY],
    member: member.repeat(16),
    number: 1,
  });
const revoke = (name: string) =>
  ({ kind: 'removeRule', ruleKind: 'holder', name, ...AUDIT_INFO }) as const;

test('only a member enforces without an administrator, and only from cluster version 14', () => {
  expect(initialize(createDriver())).toBe('done');
  expect(initialize(createDriver(13))).toBe('INVALID_ARGUMENT');
  expect(createDriver().executeAs(OWNER, ENFORCE)).toBe('INVALID_ARGUMENT');
});

test('the owner changes any rule before there is an administrator, but cannot remove the last', () => {
  const driver = createDriver();
  initialize(driver);
  expect(driver.executeAs('cert:ann', setRule('cert:ann', roleBinding('admin')))).toBe('DENIED');
  expect(driver.executeAs(OWNER, setRule('cert:web', roleBinding('caller')))).toBe('done');
  expect(driver.executeAs(OWNER, revoke('cert:web'))).toBe('done');
  expect(driver.executeAs(OWNER, setRule('cert:ann', roleBinding('admin')))).toBe('done');
  for (const change of [revoke('cert:ann'), setRule('cert:ann', roleBinding('caller'))])
    expect(driver.executeAs(OWNER, change)).toBe('INVALID_ARGUMENT');
});

test("the late proposal of another member does not undo an operator's mode", () => {
  const driver = createDriver();
  initialize(driver);
  driver.executeAs(OWNER, setRule('', { kind: 'mode', mode: 'report' }));
  expect(initialize(driver, 'c')).toBe('done');
  expect(driver.tree.rbac.mode).toBe('report');
});

test.each([
  [13, 'cert:admin'],
  [14, 'anonymous'],
])(
  'at version %i, a client without an identity that declares one is audited as %s',
  (version, identity) => {
    const driver = createDriver(version);
    const grant = { ...setRule('cert:eve', roleBinding('admin')), actor: 'ann as cert:admin' };
    driver.execute(grant, { identities: [], number: 1 });
    const [entry] = driver.tree.audit({ before: asRevision(0), limit: 1 }).entries;
    expect(parseActorIdentity(entry!.actor)).toBe(identity);
  },
);
