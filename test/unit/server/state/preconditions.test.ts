/** Tests that an operator's command with a precondition changes only what its sender has seen. */
import { expect, test } from 'vitest';
import { encodeBody } from '../../../../src/common/codec/command.js';
import { downgradeBody } from '../../../../src/common/codec/command-downgrade.js';
import { create, register } from '../../../support/state/driver.js';
import { drainHost, HostDriver, registration, removeHost } from '../../../support/state/hosts.js';
import { AUTHOR, PRIMARY, PrimaryDriver } from '../../../support/state/primary.js';
import { AUDIT_INFO, roleBinding, setRule } from '../../../support/state/rbac-driver.js';

const DRAIN = drainHost('node5', { force: true });
const promote = (id: string) => ({ kind: 'promote', ...AUTHOR, id }) as const;

test.each([DRAIN, removeHost('node5')])('$kind ends only the drain that it names', (command) => {
  const driver = new HostDriver();
  driver.run(registration('web/a', { host: 'node5' }));
  expect(driver.run({ ...DRAIN, overrideRevision: 0 })).toBe('done');
  const first = driver.tree.revision;
  driver.run({ ...DRAIN, reason: 'bad disk' });
  const second = driver.tree.revision;
  const codes = [0, first, second].map((overrideRevision) =>
    driver.run({ ...command, overrideRevision }),
  );
  expect(codes).toEqual(['BAD_VERSION', 'BAD_VERSION', 'done']);
});

test('a promotion replaces only the primary that it names, and can be repeated', () => {
  const driver = new PrimaryDriver().upgrade();
  for (const id of ['a', 'b', 'c']) driver.start(id, PRIMARY);
  driver.promote('c');
  const codes = ['', 'a', 'c', 'c'].map((expectedPrimary) =>
    driver.executeForCode({ ...promote('b'), expectedPrimary }),
  );
  expect(codes).toEqual(['BAD_VERSION', 'BAD_VERSION', 'done', 'done']);
  expect(driver.claims).toContain('b current');
});

test.each([
  ['created a node', create('/late', { nodeKind: 'ephemeral' })],
  ['taken over an older instance', register('web', 'a', { takeover: true })],
])('a session that has since %s is not revoked', (_, change) => {
  const driver = new HostDriver();
  driver.run(register('web', 'a'), undefined, { session: driver.openAs() });
  const session = driver.openAs();
  const revoke = (nodesRevision: number) =>
    driver.run({ kind: 'revokeSession', session, ...AUDIT_INFO, nodesRevision });
  const seen = driver.tree.revision;
  driver.run(change, undefined, { session });
  const current = driver.tree.revision;
  expect([revoke(seen), revoke(current)]).toEqual(['BAD_VERSION', 'removed']);
});

test.each([
  [DRAIN, { overrideRevision: 0 }],
  [removeHost('node5'), { overrideRevision: 7 }],
  [promote('a'), { expectedPrimary: '' }],
  [{ kind: 'revokeSession', session: 1, ...AUDIT_INFO }, { nodesRevision: 7 }],
  [setRule('cert:ann', roleBinding('caller')), { expectedRoles: [] }],
])('$0.kind has no precondition before cluster version 15', (command, precondition) => {
  const conditional = encodeBody({ ...command, ...precondition } as never).slice();
  const plain = [...encodeBody(command as never)];
  expect([...conditional]).not.toEqual(plain);
  for (const version of [13, 14])
    expect([...downgradeBody(command.kind as never, conditional, version)]).toEqual(plain);
  expect(downgradeBody(command.kind as never, conditional, 15)).toBe(conditional);
});
