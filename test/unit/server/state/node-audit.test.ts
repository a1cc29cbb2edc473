/** Tests which changes to nodes the audit log records, and what the value history keeps of a key. */
import { expect, test } from 'vitest';
import { NODE_AUDIT_VERSION } from '../../../../src/common/model/audit-records.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { bytes, create, remove, set } from '../../../support/state/driver.js';
import { HostDriver } from '../../../support/state/hosts.js';
import { acquire, openLockSession } from '../../../support/state/key-locks.js';
import { reload } from '../../../support/state/managed.js';

const by = { actor: 'ann', reason: 'stuck' };
const asOperator = (...operations) => ({ kind: 'transact', guards: [], operations, by }) as const;
const setKey = (data: string, flags: string) =>
  ({ kind: 'setKey', path: '/kv/x', data: bytes(data), flags }) as const;

function setUp(version = NODE_AUDIT_VERSION) {
  const driver = new HostDriver();
  driver.execute({ kind: 'raiseVersion', version });
  const listEntries = () =>
    driver.tree
      .audit({ before: asRevision(0), limit: 100 })
      .entries.filter(({ action }) => action !== 'upgrade')
      .reverse();
  return { driver, listEntries };
}

test.each([
  ['an empty node', {}],
  ['a new value', { data: bytes('x') }],
  ['a TTL node', { nodeKind: 'ttl', ttlMs: 60_000, data: bytes('x') }],
  ['a value of 300 KiB', { data: new Uint8Array(300 * 1024) }],
] as const)("an operator's change and deletion of %s are audited", (_, options) => {
  const { driver, listEntries } = setUp();
  driver.run(asOperator(create('/a', options), create('/b', options)));
  driver.run(asOperator(set('/a', 'y')));
  driver.run(asOperator(remove('/b'), remove('/a')));
  const author = { actor: expect.stringMatching(/^ann/), reason: 'stuck' };
  const expected = [
    { action: 'change', subject: '/a', otherNodes: 0, ...author },
    { action: 'delete', subject: '/a', otherNodes: 1, ...author },
  ];
  expect(listEntries()).toMatchObject(expected);
  const digest = driver.tree.digest();
  driver.tree = reload(driver.tree);
  expect(listEntries()).toMatchObject(expected);
  expect(driver.tree.digest()).toBe(digest);
});

test("a program's own writes and a rejected transaction are not audited", () => {
  const { driver, listEntries } = setUp();
  const session = driver.open();
  driver.run(create('/own', { nodeKind: 'ephemeral' }), undefined, { session, seq: 1 });
  expect(driver.run(remove('/own'), undefined, { session, seq: 2 })).toBe('deleted');
  driver.run(create('/a'));
  driver.run(set('/a', 'x'));
  expect(driver.run(asOperator(set('/a', 'y'), remove('/absent')))).toBe('NO_NODE');
  driver.run(remove('/a'));
  expect(listEntries()).toEqual([]);
});

test("taking a node from another session is audited with that session's name, even without an actor", () => {
  const { driver, listEntries } = setUp();
  const session = driver.open({ label: 'report pid 7 on host-a' });
  driver.run(create('/lock', { nodeKind: 'ephemeral' }), undefined, { session, seq: 1 });
  driver.run(remove('/lock'));
  driver.run(create('/kv'));
  driver.run(openLockSession('uuid-a', { endsWithAgent: false }));
  driver.run(acquire('/kv/x', 'uuid-a'));
  driver.run({ kind: 'deleteTree', path: '/kv' });
  expect(listEntries()).toMatchObject([
    { subject: '/lock', changes: 'taken from report pid 7 on host-a' },
    { subject: '/kv', changes: 'taken from the Consul session uuid-a' },
  ]);
});

test.each([
  [NODE_AUDIT_VERSION, ['2', '1', '0'], 3],
  [NODE_AUDIT_VERSION - 1, [undefined, undefined, undefined], 0],
])('cluster version %i stores the flags %j and %i audit entries', (version, flags, entries) => {
  const { driver, listEntries } = setUp(version);
  driver.run(asOperator(create('/kv'), setKey('a', '0')));
  driver.run(asOperator(setKey('b', '1')));
  driver.run(asOperator(setKey('c', '2')));
  driver.run(asOperator(remove('/kv/x')));
  driver.tree = reload(driver.tree);
  expect(driver.tree.listOldValues('/kv/x').map((value) => value.flags)).toEqual(flags);
  expect(listEntries()).toHaveLength(entries);
});
