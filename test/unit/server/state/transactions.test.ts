/**
 * Tests transactions: they are atomic, take effect at one revision, and evaluate their guards first
 * (guarantees, section 10).
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { validateBody } from '../../../../src/common/codec/command.js';
import type {
  AdvanceCounters,
  Check,
  Guard,
  Transact,
  TransactOperation,
  TreeOperation,
} from '../../../../src/common/model/command.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { bytes, create, Driver, remove, rev, set, sid } from '../../../support/state/driver.js';

const transact = (operations: TransactOperation[], guards: Guard[] = []): Transact => ({
  kind: 'transact',
  guards,
  operations,
});

describe('a transaction', () => {
  it('each operation in a transaction sees the effects of the earlier ones', () => {
    const driver = new Driver();
    const outcome = driver.execute(
      transact([
        create('/a'),
        create('/a/b'),
        set('/a/b', 'x', 0),
        remove('/a/b', 1),
        remove('/a'),
      ]),
    );
    expect(outcome.type).toBe('transacted');
    expect(driver.tree.get('/a')).toBeUndefined();
  });

  it('a transaction takes one revision, and its nodes and events are numbered in operation order', () => {
    const driver = new Driver();
    const { events } = driver.apply(transact([create('/b'), create('/a'), set('/b', 'x')]));
    expect(events.map((e) => [e.type, e.path, e.revision, e.ordinal])).toEqual([
      ['created', '/b', 1, 0],
      ['created', '/a', 1, 1],
      ['changed', '/b', 1, 2],
    ]);
    expect(driver.tree.get('/a')!.stat.ordinal).toBe(1);
    expect(events[0]!.stat.version).toBe(0);
    expect(events[2]!.stat.version).toBe(1);
  });

  it('a failed transaction reports the position of the rejected operation and changes nothing', () => {
    const driver = new Driver();
    driver.execute(create('/kept', { data: bytes('old') }));
    const before = driver.tree.digest();
    const body = transact([create('/a'), set('/kept', 'x'), remove('/kept'), create('/no/parent')]);
    const { applied, events } = driver.apply(body);
    expect(applied!.outcome).toMatchObject({ type: 'refused', code: 'NO_PARENT', position: 3 });
    expect(events).toEqual([]);
    expect(driver.tree.digest()).toBe(before);
    expect(driver.names('/')).toEqual(['kept']);
  });

  it('a transaction without operations only evaluates its guards', () => {
    const driver = new Driver();
    expect(driver.executeForCode(transact([], [{ path: '/', exists: true }]))).toBe('transacted');
    expect(driver.executeForCode(transact([], [{ path: '/', exists: false }]))).toBe(
      'GUARD_FAILED',
    );
  });

  it('a transaction can create ephemeral nodes only within a session', () => {
    const driver = new Driver();
    const session = driver.open();
    const body = transact([create('/p'), create('/e', { nodeKind: 'ephemeral' })]);
    expect(driver.execute(body)).toMatchObject({ code: 'NO_SESSION', position: 1 });
    expect(driver.executeForCode(body, { session, epoch: 1 })).toBe('transacted');
  });
});

describe('check operations', () => {
  const check = (path: string, version = -1): Check => ({ kind: 'check', path, version });
  const rows: [string, TransactOperation[], string][] = [
    ['an existing node', [check('/a')], 'transacted'],
    ['the current version', [check('/a', 0)], 'transacted'],
    ['the version after an earlier set', [set('/a'), check('/a', 1)], 'transacted'],
    ['the version before an earlier set', [set('/a'), check('/a', 0)], 'BAD_VERSION'],
    ['the version after a later set', [check('/a', 1), set('/a')], 'BAD_VERSION'],
    ['a node created earlier', [create('/b'), check('/b', 0)], 'transacted'],
    ['a node created later', [check('/b'), create('/b')], 'NO_NODE'],
    ['a node deleted earlier', [remove('/a'), check('/a')], 'NO_NODE'],
    ['the root', [check('/', 0)], 'transacted'],
  ];
  it.each(rows)('a transaction that checks %s (%j) results in %s', (_, operations, expected) => {
    const driver = new Driver();
    driver.execute(create('/a'));
    const before = driver.tree.digest();
    expect(driver.executeForCode(transact(operations))).toBe(expected);
    if (expected !== 'transacted') expect(driver.tree.digest()).toBe(before);
  });

  it('a check operation has its own result and position in the transaction', () => {
    const driver = new Driver();
    const body = transact([check('/'), create('/a'), check('/a', 0)]);
    const types = ['checked', 'created', 'checked'].map((type) => ({ type }));
    expect(driver.execute(body)).toMatchObject({ results: types });
    const failing = transact([check('/'), set('/a'), check('/a', 7), set('/a')]);
    expect(driver.execute(failing)).toMatchObject({
      code: 'BAD_VERSION',
      position: 2,
      detail: '/a',
    });
  });

  it('a transaction with only a check operation emits no events', () => {
    const driver = new Driver();
    expect(driver.apply(transact([check('/')])).events).toEqual([]);
  });
});

describe('transaction guards', () => {
  const rows: [Guard, boolean, string][] = [
    [{ path: '/a' }, true, 'no condition'],
    [{ path: '/no' }, true, 'no condition on a missing node'],
    [{ path: '/a', exists: true }, true, 'the node exists'],
    [{ path: '/a', exists: false }, false, 'the node exists'],
    [{ path: '/no', exists: false }, true, 'the node is missing'],
    [{ path: '/no', exists: true }, false, 'the node is missing'],
    [{ path: '/no', version: 0 }, false, 'a version condition requires the node to exist'],
    [{ path: '/no', exists: false, version: 0 }, false, 'a missing node has no version'],
    [{ path: '/a', version: 1 }, true, 'the node is at version 1'],
    [{ path: '/a', version: 0 }, false, 'the node is at version 1'],
    [{ path: '/a', createRevision: rev(2) }, true, 'created at revision 2'],
    [{ path: '/a', createRevision: rev(3) }, false, 'created at revision 2'],
    [{ path: '/a', modifyRevision: rev(3) }, true, 'modified at revision 3'],
    [{ path: '/a', modifyRevision: rev(2) }, false, 'modified at revision 3'],
    [{ path: '/a', owner: sid(0) }, true, 'the node has no owner'],
    [{ path: '/e', owner: sid(1) }, true, 'owned by session 1'],
    [{ path: '/e', owner: sid(0) }, false, 'owned by session 1'],
    [
      { path: '/a', exists: true, version: 1, modifyRevision: rev(9) },
      false,
      'one of the conditions fails',
    ],
  ];
  it.each(rows)('the transaction guard %j passes: %s (%s)', (guard, shouldPass) => {
    const driver = new Driver();
    const session = driver.open();
    driver.execute(create('/a'));
    driver.execute(set('/a', 'x'));
    driver.execute(create('/e', { nodeKind: 'ephemeral' }), { session, epoch: 1 });
    const outcome = driver.execute(
      transact([create('/done')], [{ path: '/', exists: true }, guard]),
    );
    expect(outcome.type).toBe(shouldPass ? 'transacted' : 'refused');
    if (!shouldPass) expect(outcome).toMatchObject({ code: 'GUARD_FAILED', position: -2 });
    expect(driver.tree.get('/done') !== undefined).toBe(shouldPass);
  });
});

describe('atomicity', () => {
  const path = fc.constantFrom('/a', '/b', '/a/x', '/a/y', '/a/x/z', '/b/x');
  const operation: fc.Arbitrary<TreeOperation> = fc.oneof(
    path.map((p) => create(p)),
    path.map((p) => create(p, { sequential: true, nodeKind: 'ephemeral' })),
    path.map((p) => set(p, 'data')),
    path.map((p) => remove(p)),
  );

  it('a random transaction either changes nothing or equals its operations applied one by one', async () => {
    await fc.assert(
      fc.property(
        fc.array(operation, { maxLength: 12 }),
        fc.array(operation, { minLength: 1, maxLength: 8 }),
        (setup, operations) => {
          const [transactional, individual] = [new Driver(), new Driver()];
          for (const driver of [transactional, individual]) {
            const session = driver.open({ secret: 1 });
            for (const body of setup) driver.execute(body, { session, epoch: 1 });
          }
          const outcome = transactional.execute(transact(operations), { session: 1, epoch: 1 });
          const individualOutcomes = operations.map((body) =>
            individual.execute(body, { session: 1, epoch: 1 }),
          );
          const rejectedIndex = individualOutcomes.findIndex((result) => result.type === 'refused');
          if (rejectedIndex >= 0) {
            expect(outcome).toEqual({
              ...individualOutcomes[rejectedIndex],
              position: rejectedIndex,
            });
            expect(listNodes(transactional)).toEqual(listNodes(replaySetup(setup)));
          } else {
            expect(outcome.type).toBe('transacted');
            expect(listPathVersions(transactional)).toEqual(listPathVersions(individual));
          }
        },
      ),
      { numRuns: 200 },
    );
  });

  function replaySetup(setup: TreeOperation[]): Driver {
    const driver = new Driver();
    const session = driver.open({ secret: 1 });
    for (const body of setup) driver.execute(body, { session, epoch: 1 });
    return driver;
  }
  const NO_LIMITS = { limit: 1e6, bytesMax: 1e9 };
  const listNodes = (driver: Driver) => driver.tree.subtree('/', NO_LIMITS).nodes;
  const listPathVersions = (driver: Driver) =>
    listNodes(driver).map((node) => [node.path, node.stat.version]);
});

describe("advancing a node's counters (for imported nodes)", () => {
  const raise = (path: string, version: number, createCount: number): AdvanceCounters => {
    return { kind: 'raise', path, version, createCount };
  };
  const createSequential = (driver: Driver, name: string) =>
    driver.execute(create(`/queue/${name}`, { sequential: true }));

  it("after an import advances a node's version and child counter, later writes and sequential names continue from those values", () => {
    const driver = new Driver();
    driver.execute(
      transact([create('/queue'), create('/queue/n-0000000041'), raise('/queue', 3, 42)]),
    );
    expect(createSequential(driver, 'n-')).toMatchObject({ path: '/queue/n-0000000042' });
    expect(driver.executeForCode(set('/queue', 'x', 3))).toBe('set');
  });

  it('a node version wraps from 2^31 - 1 to 0, because ZooKeeper clients compare 32 bits', () => {
    const driver = new Driver();
    driver.execute(transact([create('/a'), raise('/a', 2 ** 31 - 1, 0)]));
    expect(driver.executeForCode(set('/a', 'x', 2 ** 31 - 1))).toBe('set');
    expect(driver.executeForCode(set('/a', 'y', 0))).toBe('set');
  });

  it("setting a node's version and child counter to lower values changes nothing", () => {
    const driver = new Driver();
    driver.execute(transact([create('/queue'), raise('/queue', 3, 42)]));
    const before = driver.tree.digest();
    expect(driver.apply(transact([raise('/queue', 2, 41)])).events).toEqual([]);
    expect(driver.tree.digest()).toBe(before);
  });

  it("advancing a node's version or child counter needs WRITE or CREATE permission, unless the same transaction created the node", () => {
    const driver = new Driver();
    const acl = [{ scheme: 'world', id: 'anyone', permissions: 1 }];
    expect(driver.executeForCode(transact([create('/a', { acl }), raise('/a', 1, 1)]))).toBe(
      'transacted',
    );
    expect(driver.executeForCode(transact([raise('/a', 1, 2)]))).toBe('DENIED');
    expect(driver.executeForCode(transact([raise('/a', 2, 1)]))).toBe('DENIED');
    expect(driver.executeForCode(transact([raise('/a', 1, 1)]))).toBe('transacted');
  });

  it('advancing createCount beyond the ten digits of a sequential suffix is rejected', () => {
    const validationError = (createCount: number) =>
      validateBody(transact([raise('/a', 0, createCount)]))?.message;
    expect(validationError(9_999_999_999)).toBeUndefined();
    expect(validationError(10_000_000_000)).toEqual(mentioning('createCount', '9999999999'));
  });
});
