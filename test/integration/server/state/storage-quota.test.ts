/** Tests which writes the storage quota rejects, in which order, and how its default is chosen. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { encodeInstance } from '../../../../src/common/codec/instance.js';
import type { CommandBody, TransactOperation } from '../../../../src/common/model/command.js';
import { asTerm } from '../../../../src/common/model/id-types.js';
import {
  computeStorageCapacity,
  NO_STORAGE_QUOTA,
  STORAGE_THRESHOLDS,
} from '../../../../src/common/model/storage-quota.js';
import { planStorageCapacity } from '../../../../src/server/member/leader/default-quota.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import type { TreeState } from '../../../../src/server/state/state-tables.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { spec } from '../../../support/builders/instance.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import {
  bytes,
  create,
  Driver,
  INSTANCE_A,
  openBody,
  register,
  remove,
  set,
  setAcl,
  setQuota,
} from '../../../support/state/driver.js';
import { announce, drainHost } from '../../../support/state/hosts.js';
import { acquire, openLockSession } from '../../../support/state/key-locks.js';
import {
  customCheck,
  HOST,
  managed,
  reload,
  report,
  setMaintenance,
  TARGET,
  ttlCheck,
} from '../../../support/state/managed.js';
import { anyWideScript } from '../../../unit/server/state/script-generators.js';

const MIB = 1024 * 1024;
const UUID = '00000000-0000-0000-0000-000000000001';
const setLimit = (limitBytes: number) =>
  ({ kind: 'setStorageQuota', limitBytes: Math.ceil(limitBytes), actor: '', reason: '' }) as const;
const setCapacity = (capacityBytes: number) =>
  ({ kind: 'setStorageCapacity', capacityBytes }) as const;
const transact = (...operations: TransactOperation[]) =>
  ({ kind: 'transact', guards: [], operations }) as const;
const setKey = (path: string, flags = '0') =>
  ({ kind: 'setKey', path, data: bytes('v'), flags }) as const;
const withFields = (fields: Parameters<typeof spec>[0]) =>
  register('web', 'b', {
    isStatic: true,
    data: encodeInstance(spec({ service: 'web', id: 'b', address: HOST, port: 8080, ...fields })),
  });
const getStorage = ({ tree }: Driver) => tree.stats.storage;

/** Returns a state of about 2 MiB that uses the given share of its quota. */
function createState(share: number) {
  const driver = new Driver();
  const sender = { session: driver.open({ secret: 1 }), epoch: 1 };
  for (const body of [
    create('/kv'),
    create('/value', { data: bytes('four') }),
    managed('a', { checks: [ttlCheck('ttl')] }),
    withFields({}),
    openLockSession(UUID),
    acquire('/kv/held', UUID),
    create('/jobs'),
    ...['/jobs/1', '/jobs/2'].map((path) => create(path, { data: new Uint8Array(MIB) })),
  ])
    expect(driver.execute(body).type).not.toBe('refused');
  driver.apply(setLimit(getStorage(driver).usedBytes / share));
  return { driver, sender };
}

const WRITES: Record<keyof typeof STORAGE_THRESHOLDS, Record<string, CommandBody>> = {
  value: {
    'an empty node': create('/new'),
    'a TTL node': create('/new', { nodeKind: 'ttl', ttlMs: 1000 }),
    'a container with data': create('/new', { nodeKind: 'container', data: bytes('v') }),
    'a longer value': set('/value', 'seven'),
    'an ACL': setAcl('/value', [{ scheme: 'digest', id: 'a:b', permissions: 31 }]),
    'a large ephemeral node': create('/new', { nodeKind: 'ephemeral', data: new Uint8Array(5000) }),
    'a large lock key': transact({ ...setKey('/kv/held'), data: new Uint8Array(5000) }),
    'a key': transact(setKey('/kv/new')),
    'a key beside a lock': acquire('/kv/lock', UUID, setKey('/kv/new')),
  },
  lock: {
    'an ephemeral node': create('/new', { nodeKind: 'ephemeral' }),
    'the parent of a lock': create('/locks', { nodeKind: 'container' }),
    'a lock session': openLockSession(UUID.replace('1', '2')),
    'a lock key and its parent': transact(create('/kv/a'), ...acquire('/kv/a/b', UUID).operations),
    'the key of a semaphore': transact(setKey('/kv/.lock', '16210313421097356768')),
    'a lock beside an instance': acquire('/kv/lock', UUID, create('/services/web/c')),
  },
  registration: {
    'an instance': register('web', 'c'),
    'a service': managed('c', { checks: [ttlCheck('ttl')] }, { service: 'api' }),
    'a host': announce('node9', '10.0.0.9'),
  },
  session: { 'a session': openBody() },
  update: {
    'a release with a longer value': transact({
      ...setKey('/kv/held'),
      data: bytes('null'),
      lock: { holder: '', lockIndex: 1 },
    }),
    'a setting': {
      kind: 'setSettings',
      service: 'web',
      version: -1,
      data: bytes('{"policy":"p2c"}'),
      actor: '',
      reason: '',
    },
    'a tag': withFields({ tags: { role: 'primary' } }),
    'a check': { kind: 'putCheck', ...TARGET, check: customCheck('disk', 'passing') },
  },
};

describe.each(Object.entries(STORAGE_THRESHOLDS))('the class %s', (name, threshold) => {
  test.each(Object.entries(WRITES[name as keyof typeof WRITES]))(
    '%s is rejected at its threshold without a trace, and accepted below it',
    (_, body) => {
      const { driver, sender } = createState(threshold + 0.001);
      const before = driver.tree.stats;
      expect(driver.apply(body, sender)).toMatchObject({
        events: [],
        applied: {
          outcome: {
            code: 'QUOTA_EXCEEDED',
            detail: mentioning('storage quota', 'rollcall quota set'),
          },
        },
      });
      expect(driver.tree.stats).toEqual(before);
      driver.apply(setLimit(before.storage.usedBytes / (threshold - 0.01)));
      expect(driver.execute(body, sender)).not.toHaveProperty('code');
    },
  );
});

test.each<[string, CommandBody]>([
  ['a delete', remove('/value')],
  ['a recursive delete', { kind: 'deleteTree', path: '/jobs' }],
  ['a value of the same size', set('/value', 'five')],
  ['a rename', transact(create('/other', { data: bytes('four') }), remove('/value'))],
  ['a repeated registration', managed('a', { checks: [ttlCheck('ttl')] })],
  ['a longer state', withFields({ state: 'DRAINING' })],
  ['a failing check', report('ttl', 'critical', { output: 'x'.repeat(4096) })],
  ['maintenance', setMaintenance('repair')],
  ['a drain', { kind: 'setOverride', ...INSTANCE_A, action: 'drain', until: 0, force: true }],
  ['the drain of a host', drainHost(HOST, { force: true })],
  ['a reconnect', openBody({ secret: 1 })],
  ['a renewal', { kind: 'renewLockSession', uuid: UUID }],
  ['a release', transact({ ...setKey('/kv/held', '7'), lock: { holder: '', lockIndex: 1 } })],
  ['a higher quota', setLimit(100 * MIB)],
])('%s works far above the quota', (_, body) => {
  expect(createState(10).driver.execute(body)).not.toHaveProperty('code');
});

test('an instance can start draining in a subtree that is at its quota', () => {
  const { driver } = createState(0.1);
  driver.apply(setQuota('/services', { bytes: 1 }));
  expect(driver.executeForCode(withFields({ state: 'DRAINING' }))).toBe('registered');
});

test('a state above its quota loads unchanged, and accepts values again after a delete', () => {
  const { driver } = createState(1.2);
  const loaded = new Driver(reload(driver.tree));
  expect(loaded.tree.stats).toEqual(driver.tree.stats);
  expect(
    loaded.tree.storageUsage
      .listLargest()
      .map(({ name }) => name)
      .slice(0, 3),
  ).toEqual(['/jobs', 'sessions', '/services/web']);
  expect(loaded.executeForCode(create('/new'))).toBe('QUOTA_EXCEEDED');
  loaded.apply(remove('/jobs/1'));
  expect(loaded.executeForCode(create('/new'))).toBe('created');
});

test('all servers of a full cluster become suspects when they time out, and can register again', () => {
  const driver = new Driver();
  driver.apply(setLimit(MIB / 2));
  const start = (port: number) => {
    const outcome = driver.execute(openBody());
    if (outcome.type !== 'attached') return undefined;
    const code = driver.executeForCode(register('web', `${port}`, { port }), outcome);
    return code === 'registered' ? outcome.session : undefined;
  };
  const sessions = [];
  for (let id = start(1); id !== undefined; id = start(sessions.length + 1)) sessions.push(id);
  const expiry = {
    kind: 'expireSession',
    epoch: 1,
    term: asTerm(1),
    cause: 'expiry',
    suspects: 'listed',
  } as const;
  for (const session of sessions)
    driver.apply({ ...expiry, session, lastRevision: driver.tree.revision });
  expect(driver.names('/services/web')).toHaveLength(sessions.length);
  expect(sessions.map((_, i) => start(i + 1))).not.toContain(undefined);
});

test('unacknowledged results do not use the reserve, and stop growing at a quarter of the quota', () => {
  const { driver, sender } = createState(0.9);
  const { limitBytes, usedBytes } = getStorage(driver);
  driver.apply(setCapacity(limitBytes));
  const body = remove(`/${'x'.repeat(4000)}`);
  let seq = 1;
  while (driver.executeForCode(body, { ...sender, seq }) !== 'WINDOW_FULL') seq++;
  expect(getStorage(driver).usedBytes).toBe(usedBytes);
  expect((seq - 2) * 8000).toBeLessThan(limitBytes / 4);
  expect(driver.executeForCode(body, { ...sender, seq, ackedSeq: seq })).toBe('NO_NODE');
});

test.each(Object.entries(WRITES.update))(
  '%s is accepted far above a quota that is below the capacity',
  (_, body) => {
    const { driver } = createState(10);
    driver.apply(setCapacity(96 * MIB));
    expect(driver.execute(body)).not.toHaveProperty('code');
  },
);

test.each([
  ['deleted', '/a'],
  ['rolled back', '/missing'],
])('the ACLs of nodes that were %s are freed', (_, path) => {
  const driver = new Driver(new Tree({ historyBytesMax: 100_000 }));
  for (let i = 0; i < 300; i++) {
    const acl = [{ scheme: 'digest', id: `${i}:${'x'.repeat(900)}`, permissions: 31 }];
    driver.apply(transact(create('/a', { acl }), remove(path)));
  }
  const { state } = driver.tree as unknown as { state: TreeState };
  expect(state.access.size).toBeLessThan(150);
});

test('a member that has loaded a checkpoint decides like the others, at any limit', async () => {
  const property = fc.property(
    anyWideScript,
    fc.nat(),
    fc.nat(20_000),
    (script, seed, freeBytes) => {
      const original = new Driver();
      const index = seed % script.length;
      for (const { body, asking } of script.slice(0, index)) original.apply(body, asking);
      original.apply(setLimit(getStorage(original).usedBytes + freeBytes));
      const loaded = Object.assign(new Driver(reload(original.tree)), { time: original.time });
      for (const { body, asking } of script.slice(index)) {
        expect(loaded.apply(body, asking).applied).toEqual(original.apply(body, asking).applied);
        expect(getStorage(loaded)).toEqual(getStorage(original));
      }
    },
  );
  await fc.assert(property, { numRuns: propertyRuns(40) });
});

describe('the default', () => {
  test.each([
    [256, 259, 16],
    [512, 259, 96],
    [2048, 1024, 461],
    [2048, 4096, 474],
  ])('of a member with %i MiB and a heap of %i MiB is %i MiB', (memory, heap, expected) => {
    expect(computeStorageCapacity({ limitBytes: memory * MIB, heapMaxBytes: heap * MIB })).toBe(
      expected * MIB,
    );
  });

  test.each([
    ['follows the smallest voter', [9, 7, 8], 7],
    ['is lowered without a missing voter', [4, 0, 8], 4],
    ['is not raised without a missing voter', [9, 0, 8], undefined],
    ['is not proposed again', [5, 6, 7], undefined],
  ])('%s', (_, capacities, expected) => {
    const storage = { ...NO_STORAGE_QUOTA, usedBytes: 0, limitBytes: 5, capacityBytes: 5 };
    expect(planStorageCapacity(storage, capacities)).toEqual(expected && setCapacity(expected));
  });

  test('stays above the usage and the reserve, and does not follow the usage', () => {
    const { driver } = createState(0.01);
    const applyAndPlan = (body: CommandBody) => {
      expect(driver.execute(body)).not.toHaveProperty('code');
      const command = planStorageCapacity(getStorage(driver), [MIB]);
      if (command !== undefined) driver.apply(command);
      return getStorage(driver).limitBytes / MIB;
    };
    expect(applyAndPlan(setLimit(50 * MIB))).toBe(50);
    expect(applyAndPlan(setLimit(0))).toBe(3);
    expect(
      applyAndPlan(register('web', 'c', { isStatic: true, data: new Uint8Array(90_000) })),
    ).toBe(3);
    expect(applyAndPlan({ kind: 'deleteTree', path: '/jobs' })).toBe(3);
    expect(applyAndPlan(setLimit(0))).toBe(1);
  });

  test('is lowered only by a lower capacity, also after a checkpoint', () => {
    const { driver } = createState(0.01);
    for (const body of [setCapacity(96 * MIB), setLimit(0), setCapacity(MIB)]) driver.apply(body);
    driver.apply({ kind: 'deleteTree', path: '/jobs' });
    const loaded = new Driver(reload(driver.tree));
    const limits = [1, 2, 4, 2].map((capacity) => {
      loaded.apply(setCapacity(capacity * MIB));
      return getStorage(loaded).limitBytes / MIB;
    });
    expect(limits).toEqual([3, 3, 4, 2]);
  });
});
