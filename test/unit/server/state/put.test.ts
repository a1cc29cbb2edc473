/** Tests a set that creates its node and the missing ancestors. */
import { expect, test } from 'vitest';
import { encodeBody, validateBody } from '../../../../src/common/codec/command.js';
import { downgradeBody } from '../../../../src/common/codec/command-downgrade.js';
import { READ } from '../../../../src/common/model/node.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { bytes, create, Driver, set, setQuota } from '../../../support/state/driver.js';
import { createEnforcingDriver, roleBinding } from '../../../support/state/rbac-driver.js';

const put = (path, data = 'x', createAs = 'persistent') => ({ ...set(path, data), createAs });

test('it creates the node and its ancestors at one revision, and later replaces the data', () => {
  const driver = new Driver();
  driver.execute(create('/a'));
  const { stat } = driver.execute(put('/a/b/c/d'));
  for (const path of ['/a/b', '/a/b/c', '/a/b/c/d'])
    expect(driver.tree.get(path).stat.createRevision).toBe(driver.tree.revision);
  expect(stat).toEqual(driver.tree.get('/a/b/c/d').stat);
  expect(driver.execute(put('/a/b/c/d', 'y')).stat.version).toBe(1);
  expect([...driver.tree.get('/a/b/c/d').data]).toEqual([...bytes('y')]);
});

test('only the node itself is ephemeral', () => {
  const driver = new Driver();
  const session = driver.open();
  expect(driver.executeForCode(put('/a/b', 'x', 'ephemeral'), { session, epoch: 1, seq: 1 })).toBe(
    'set',
  );
  expect(driver.paths(session)).toEqual(['/a/b']);
});

const READ_ONLY = [{ scheme: 'world', id: 'anyone', permissions: READ }];

test.for([
  { code: 'DENIED', setUp: [create('/a', { acl: READ_ONLY })] },
  { code: 'QUOTA_EXCEEDED', setUp: [create('/a'), setQuota('/a', { nodes: 2 })] },
  { code: 'NO_SESSION', setUp: [create('/a')], createAs: 'ephemeral' },
])('after $code, no ancestor is left', ({ code, setUp, createAs }) => {
  const driver = new Driver();
  for (const body of setUp) driver.execute(body);
  expect(driver.execute(put('/a/b/c/d', 'x', createAs))).toMatchObject({ code, position: 0 });
  expect(driver.names('/a')).toEqual([]);
});

test('it needs the grants of each create', () => {
  const driver = createEnforcingDriver({
    web: { kind: 'role', grants: ['write /config/web', 'write /services/web/a/note'] },
    'cert:web': roleBinding('web'),
  });
  const paths = ['/config/web/limits/max', '/config/db', '/services/web/a/note'];
  expect(paths.map((path) => driver.executeAs('cert:web', put(path)))).toEqual([
    'set',
    'DENIED',
    'DENIED',
  ]);
});

test('it cannot have a version, or create a TTL node', () => {
  for (const body of [{ ...put('/a'), version: 0 }, put('/a', 'x', 'ttl')])
    expect(validateBody(body)).toEqual(errorWith('INVALID_ARGUMENT'));
});

test.for([13, 14])('at cluster version %i, it is proposed as a plain set', (version) => {
  const downgraded = downgradeBody('set', encodeBody(put('/a')), version);
  expect([...downgraded]).toEqual([...encodeBody(set('/a', 'x'))]);
});
