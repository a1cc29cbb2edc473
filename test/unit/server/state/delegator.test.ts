/** Tests that a session loses its instances with its delegator, in each of its two encodings. */
import { describe, expect, test } from 'vitest';
import { formatAgentLabel } from '../../../../src/common/codec/agent-label.js';
import { ByteReader } from '../../../../src/common/codec/byte-buffer.js';
import { decodeBody, encodeBody, validateBody } from '../../../../src/common/codec/command.js';
import { downgradeBody } from '../../../../src/common/codec/command-downgrade.js';
import { IDENTITIES_BYTES_MAX, IDENTITIES_MAX } from '../../../../src/common/codec/limits.js';
import type { Rule } from '../../../../src/common/model/access.js';
import { DELEGATOR_VERSION } from '../../../../src/common/model/access-versions.js';
import { FIRST_VERSION } from '../../../../src/common/model/cluster-version.js';
import type { OpenSession } from '../../../../src/common/model/command.js';
import { asSessionId } from '../../../../src/common/model/id-types.js';
import { SESSION_LABEL_BYTES_MAX } from '../../../../src/common/model/limits.js';
import type { Delegator } from '../../../../src/common/model/session.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { openBody, register } from '../../../support/state/driver.js';
import { reload } from '../../../support/state/managed.js';
import {
  AUDIT_INFO,
  createEnforcingDriver,
  roleBinding,
  setRule,
} from '../../../support/state/rbac-driver.js';

const AGENT = 'cert:agent';
const TOKEN: Rule = { kind: 'token', roles: ['web'], hash: 'ab'.repeat(32), expiresAt: 1 };
const ISSUER: Rule = {
  kind: 'issuer',
  issuer: 'https://login.example.com',
  audience: 'rollcall',
  keys: '',
  usernameClaim: '',
  groupsClaim: 'groups',
  signInScopes: '',
  signInPrompt: '',
  keysRevision: 0,
};
const REMOVE_TOKEN = { kind: 'removeRule', ruleKind: 'token', name: 'job', ...AUDIT_INFO } as const;
const PATH = '/services/web/a';

const JOB: Delegator = { identities: ['token:job'], revision: 100 };
const GROUPS = Array.from({ length: IDENTITIES_MAX - 1 }, (_, i) => `group:corp:team ${i}%`);
const JWT: Delegator = { identities: [...GROUPS, 'jwt:corp:ann'], revision: 100 };

/** An agent of 0.2.0 sends only the label, and a newer one also sends the field. */
const withLabel = (delegator: Delegator) =>
  openBody({ secret: 1, label: formatAgentLabel('h', delegator) });
const withBoth = (delegator: Delegator) => ({ ...withLabel(delegator), delegator });
const withField = (delegator: Delegator) => ({ ...openBody({ secret: 1 }), delegator });

/** Opens a session as a member at that cluster version would, and registers web/a in it. */
function setUp(version: number, body: OpenSession) {
  const driver = createEnforcingDriver({
    web: { kind: 'role', grants: ['register web'] },
    [AGENT]: roleBinding('web'),
    job: TOKEN,
  });
  if (version > FIRST_VERSION) driver.execute({ kind: 'raiseVersion', version });
  const proposed = downgradeBody(body.kind, encodeBody(body), version);
  expect(driver.executeAs(AGENT, decodeBody(body.kind, new ByteReader(proposed)))).toBe('attached');
  const session = asSessionId(driver.tree.revision);
  const registerInstance = () => driver.executeAs(AGENT, register('web', 'a'), session);
  const review = () => {
    driver.execute({ kind: 'reviewSession', session });
    return driver.paths(session);
  };
  const restart = () => {
    const digest = driver.tree.digest();
    driver.tree = reload(driver.tree);
    expect(driver.tree.digest()).toBe(digest);
  };
  const getRecord = () => driver.tree.state.sessions.get(session)!;
  return { driver, registerInstance, review, restart, getRecord };
}

describe.each([
  ['only its label', withLabel],
  ['its label and the field', withBoth],
])('a session that names its delegator in %s', (_, toBody) => {
  // Release 0.2.0 has computed these digests.
  test.each([
    [13, '1904d4f76626197f', [PATH], '0562550d5442b613'],
    [14, '5b652cd99b4d36cb', [], 'c1ebbf61de22b527'],
  ])('has the results of 0.2.0 at cluster version %i', (version, before, paths, after) => {
    const { driver, registerInstance, review } = setUp(version, toBody(JOB));
    expect(registerInstance()).toBe('registered');
    expect(driver.tree.digest()).toBe(before);
    driver.execute(REMOVE_TOKEN);
    expect(review()).toEqual(paths);
    expect(driver.tree.digest()).toBe(after);
  });

  test.each([13, 14])('keeps it from cluster version %i through upgrade and restart', (version) => {
    const { driver, registerInstance, review, restart } = setUp(version, toBody(JOB));
    registerInstance();
    driver.execute({ kind: 'raiseVersion', version: DELEGATOR_VERSION });
    restart();
    expect(review()).toEqual([PATH]);
    driver.execute(REMOVE_TOKEN);
    expect(review()).toEqual([]);
  });
});

test.each([
  ['only its label', withLabel],
  ['its label and the field', withBoth],
  ['only the field', withField],
])('from cluster version 15, a session that names a removed token in %s is denied', (_, toBody) => {
  const { driver, registerInstance, review, restart } = setUp(DELEGATOR_VERSION, toBody(JOB));
  registerInstance();
  restart();
  expect(review()).toEqual([PATH]);
  driver.execute(REMOVE_TOKEN);
  expect(review()).toEqual([]);
  expect(registerInstance()).toBe('DENIED');
});

describe('a delegator with more groups than fit the label', () => {
  test.each([13, 14])('is proposed at cluster version %i with the bytes of 0.2.0', (version) => {
    const registration = { fence: { revision: 1, time: 2 }, body: register('web', 'a') };
    for (const extra of [{}, { registration }]) {
      const body = encodeBody({ ...withBoth(JWT), ...extra });
      const expected = encodeBody({ ...withLabel(JWT), ...extra });
      expect([...body]).not.toEqual([...expected]);
      expect([...downgradeBody('openSession', body, version)]).toEqual([...expected]);
    }
  });

  test.each([
    [14, 'DENIED'],
    [DELEGATOR_VERSION, 'registered'],
  ])('has at cluster version %i the result %s through its first group', (version, result) => {
    const { driver, registerInstance, restart } = setUp(version, withBoth(JWT));
    driver.execute(setRule('corp', ISSUER));
    driver.execute(setRule(GROUPS[0]!, roleBinding('web')));
    restart();
    expect(registerInstance()).toBe(result);
  });

  test('is stored whole and charged to the storage quota only from cluster version 15', () => {
    const plainBytes = setUp(14, openBody()).getRecord().measure();
    expect(setUp(14, withBoth(JWT)).getRecord().measure()).toBe(plainBytes);
    const record = setUp(DELEGATOR_VERSION, withBoth(JWT)).getRecord();
    expect(record.delegator).toEqual(JWT);
    const extraBytes = JWT.identities.join('').length - SESSION_LABEL_BYTES_MAX;
    expect(record.measure()).toBe(plainBytes + extraBytes);
  });
});

test('a label stays valid even if the field could not hold its delegator', () => {
  const label = `agent h for token:job as of ${'9'.repeat(30)}`;
  const { driver, registerInstance, review, restart } = setUp(14, openBody({ label }));
  expect(registerInstance()).toBe('registered');
  restart();
  driver.execute(REMOVE_TOKEN);
  expect(review()).toEqual([]);
});

const LONG_GROUP = 'group:corp:'.padEnd(IDENTITIES_BYTES_MAX / 128, 'x');

test.each<[string, Partial<Delegator>, string]>([
  ['no identities', { identities: [] }, 'INVALID_ARGUMENT'],
  ['too many identities', { identities: ['group:corp:x', ...JWT.identities] }, 'INVALID_ARGUMENT'],
  ['too many bytes', { identities: Array(129).fill(LONG_GROUP) }, 'TOO_LARGE'],
  ['an identity that no token has', { identities: ['cert:root'] }, 'INVALID_ARGUMENT'],
  ['a newline in an identity', { identities: ['token:job\ncert:root'] }, 'INVALID_ARGUMENT'],
  ['a revision that is too large', { revision: 2 ** 60 }, 'INVALID_ARGUMENT'],
])('a delegator with %s is rejected', (_, fields, code) => {
  expect(validateBody(withField({ ...JOB, ...fields }))).toEqual(errorWith(code, 'delegator'));
});

test('a delegator at the limit of its size is valid', () => {
  expect(validateBody(withField({ ...JOB, identities: Array(128).fill(LONG_GROUP) }))).toBe(
    undefined,
  );
});
