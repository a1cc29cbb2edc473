/** Tests reaping of empty containers and TTL nodes, recursive deletes, and transaction guards. */
import { describe, expect, it } from 'vitest';
import type { CommandBody, Guard } from '../../../../src/common/model/command.js';
import type { Reapable } from '../../../../src/server/state/state-machine.js';
import { mentioning } from '../../../support/assertions/errors.js';
import {
  bytes,
  create,
  Driver,
  register,
  remove,
  rev,
  set,
  sid,
} from '../../../support/state/driver.js';
import { checkTree } from '../../../support/state/invariants.js';

const reapCommand = ({ path, createRevision, modifyRevision, createCount }: Reapable) =>
  ({ kind: 'reap', path, createRevision, modifyRevision, createCount }) as const;
const reapablePaths = (driver: Driver) =>
  [...driver.tree.reapables()].map(({ path }) => path).sort();

function createEmptiedContainer(path: string, driver = new Driver()): Driver {
  driver.execute(create(path, { nodeKind: 'container' }));
  driver.execute(create(`${path}/x`));
  driver.execute(remove(`${path}/x`));
  return driver;
}

describe('reapable nodes', () => {
  it('emptied containers and childless TTL nodes are reapable, but unused or non-empty containers are not', () => {
    const driver = createEmptiedContainer('/emptied');
    driver.execute(create('/new', { nodeKind: 'container' }));
    driver.execute(create('/used', { nodeKind: 'container' }));
    driver.execute(create('/used/x'));
    driver.execute(create('/ttl', { nodeKind: 'ttl', ttlMs: 10 }));
    driver.execute(create('/parent', { nodeKind: 'ttl', ttlMs: 10 }));
    driver.execute(create('/parent/x'));
    driver.execute(create('/plain'));
    expect(reapablePaths(driver)).toEqual(['/emptied', '/ttl']);
    const [ttl] = [...driver.tree.reapables()].filter(({ kind }) => kind === 'ttl');
    expect(ttl).toMatchObject({ path: '/ttl', ttlMs: 10, createCount: 0 });
    driver.execute(remove('/emptied'));
    driver.execute(remove('/parent/x'));
    expect(reapablePaths(driver)).toEqual(['/parent', '/ttl']);
  });

  it('an empty container with data is reapable, unless it is a service with settings', () => {
    const driver = createEmptiedContainer('/work');
    driver.execute(set('/work', 'data'));
    driver.execute(register('web', 'a', { isStatic: true }));
    driver.execute(remove('/services/web/a'));
    const settings = { kind: 'setSettings', version: -1, actor: '', reason: '' } as const;
    driver.execute({ ...settings, service: 'web', data: bytes('{"policy":"p2c"}') });
    driver.execute({ ...settings, service: 'never-used', data: bytes('{"policy":"p2c"}') });
    expect(reapablePaths(driver)).toEqual(['/work']);
    driver.execute({ ...settings, service: 'web', data: bytes('') });
    driver.execute({ ...settings, service: 'never-used', data: bytes('') });
    expect(reapablePaths(driver)).toEqual(['/services/never-used', '/services/web', '/work']);
  });

  it("an instance's sequence starts again only after its service was reaped, and its revision never", () => {
    const driver = new Driver();
    const runOnce = () => {
      const { stat } = driver.execute(register('job', 'a', { isStatic: true }));
      driver.execute(remove('/services/job/a'));
      return stat;
    };
    const stats = [runOnce(), runOnce()];
    for (const reapable of [...driver.tree.reapables()]) driver.execute(reapCommand(reapable));
    stats.push(runOnce());
    expect(stats.map(({ sequence }) => sequence)).toEqual([0, 1, 0]);
    expect(stats[2].createRevision).toBeGreaterThan(stats[1].createRevision);
  });

  it('reaping a node emits a "deleted" event with the cause "reap"', () => {
    const driver = createEmptiedContainer('/c');
    const { applied, events } = driver.apply(reapCommand([...driver.tree.reapables()][0]!));
    expect(applied!.outcome).toEqual({ type: 'deleted' });
    expect(events).toMatchObject([{ type: 'deleted', path: '/c', cause: 'reap' }]);
    expect(reapablePaths(driver)).toEqual([]);
  });

  const interveningWrites: [string, CommandBody[]][] = [
    ['it has a child again', [create('/c/y')]],
    ['a child was created and deleted', [create('/c/y'), remove('/c/y')]],
    ['its data changed', [set('/c', 'x')]],
    ['it was deleted', [remove('/c')]],
    [
      'it was deleted and recreated',
      [remove('/c'), create('/c', { nodeKind: 'container' }), create('/c/y'), remove('/c/y')],
    ],
    ['it was replaced by a persistent node', [remove('/c'), create('/c')]],
  ];
  it.each(interveningWrites)(
    'a container is not reaped if, after the leader proposed the reap, %s',
    (_, bodies) => {
      const driver = createEmptiedContainer('/c');
      const reap = reapCommand([...driver.tree.reapables()][0]!);
      for (const body of bodies) driver.execute(body);
      const before = driver.tree.digest();
      expect(driver.apply(reap)).toMatchObject({
        applied: { outcome: { type: 'done' } },
        events: [],
      });
      expect(driver.tree.digest()).toBe(before);
    },
  );
});

describe('deleting a subtree', () => {
  it('deleteTree deletes descendants before their ancestors, all in one revision', () => {
    const driver = new Driver();
    const session = driver.open();
    for (const path of ['/a', '/a/b', '/a/b/c', '/a/d', '/ab']) driver.execute(create(path));
    driver.execute(create('/a/d/e', { nodeKind: 'ephemeral' }), { session, epoch: 1 });
    const { applied, events } = driver.apply({ kind: 'deleteTree', path: '/a' });
    expect(applied!.outcome).toEqual({ type: 'removed', nodes: 5 });
    const paths = events.map(({ path }) => path);
    expect(paths).toEqual(['/a/d/e', '/a/d', '/a/b/c', '/a/b', '/a']);
    expect(new Set(events.map(({ revision }) => revision)).size).toBe(1);
    expect(driver.paths(session)).toEqual([]);
    expect(driver.names('/')).toEqual(['ab']);
  });

  it.each([
    ['/', 'INVALID_ARGUMENT'],
    ['/none', 'NO_NODE'],
  ])('deleteTree on %s fails with %s', (path, code) => {
    expect(new Driver().executeForCode({ kind: 'deleteTree', path })).toBe(code);
  });

  it('deleteTree on more than 10,000 nodes fails with the node count and changes nothing', () => {
    const driver = new Driver();
    driver.checksInvariants = false;
    driver.execute(create('/a'));
    for (let i = 0; i < 10; i++) {
      const operations = Array.from({ length: 1000 }, (_, j) => create(`/a/${i * 1000 + j}`));
      driver.execute({ kind: 'transact', guards: [], operations });
    }
    expect(driver.execute({ kind: 'deleteTree', path: '/a' })).toMatchObject({
      code: 'TOO_LARGE',
      detail: mentioning('/a', '10001', '10000'),
    });
    expect(driver.tree.nodeCount).toBe(10_002);
    driver.execute(remove('/a/7'));
    expect(driver.execute({ kind: 'deleteTree', path: '/a' })).toEqual({
      type: 'removed',
      nodes: 10_000,
    });
    checkTree(driver.tree);
  });
});

describe('transaction guards', () => {
  const rows: [string, Omit<Guard, 'path'>, boolean, boolean][] = [
    ['existence', { exists: true }, true, false],
    ['non-existence', { exists: false }, false, true],
    ['no condition', {}, true, true],
    ['the current version', { version: 1 }, true, false],
    ['another version', { version: 0 }, false, false],
    ['the current children revision', { childrenRevision: rev(3) }, true, false],
    ['another children revision', { childrenRevision: rev(2) }, false, false],
    ['the current data', { data: bytes('xy') }, true, false],
    ['other data', { data: bytes('xz') }, false, false],
    ['longer data', { data: bytes('xyz') }, false, false],
    ['empty data', { data: bytes('') }, false, false],
    ['revisions', { createRevision: rev(1), modifyRevision: rev(2) }, true, false],
    ['owner', { owner: sid(0) }, true, false],
    [
      'several conditions, one of them false,',
      { version: 1, data: bytes('xy'), childrenRevision: rev(1) },
      false,
      false,
    ],
  ];
  it.each(rows)(
    'a transaction guard on %s is evaluated correctly for an existing and a missing node',
    (_, guard, holds, holdsForMissingNode) => {
      const driver = new Driver();
      driver.execute(create('/a'));
      driver.execute(set('/a', 'xy'));
      driver.execute(create('/a/x'));
      const runGuard = (path: string) =>
        driver.executeForCode({ kind: 'transact', guards: [{ path, ...guard }], operations: [] });
      expect(runGuard('/a')).toBe(holds ? 'transacted' : 'GUARD_FAILED');
      expect(runGuard('/none')).toBe(holdsForMissingNode ? 'transacted' : 'GUARD_FAILED');
    },
  );
});
