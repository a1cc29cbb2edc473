/**
 * Tests paginated listings: pages are bounded, complete and ordered, even when the node at which
 * the previous page ended has been deleted.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { CreationOrder } from '../../../../src/common/model/node.js';
import { comparePaths } from '../../../../src/common/model/path.js';
import { SUBTREE_WALK_NODES_MAX } from '../../../../src/server/state/limits.js';
import { nameListToArray } from '../../../support/builders/names.js';
import {
  bytes,
  create,
  Driver,
  register,
  remove,
  setAcl,
  setQuota,
} from '../../../support/state/driver.js';

function createTree(paths: readonly string[]): Driver {
  const driver = new Driver();
  driver.checksInvariants = false;
  for (const path of paths) driver.execute(create(path, { data: bytes(path) }));
  return driver;
}

const PATHS = ['/a', '/a-b', '/a/x', '/a/x/y', '/a/z', '/a.c', '/b', '/é'];
const WALK_ORDER = ['/', '/a', '/a/x', '/a/x/y', '/a/z', '/a-b', '/a.c', '/b', '/é'];
const NO_LIMITS = { limit: 100, bytesMax: 1e6 };

describe('listing children', () => {
  it('children are listed in name order, page by page', () => {
    const driver = createTree(PATHS);
    const first = driver.tree.children('/', { limit: 3, bytesMax: 1e6, withData: false })!;
    expect(first.nodes.map((node) => node.path)).toEqual(['/a', '/a-b', '/a.c']);
    expect(first.more).toBe(true);
    const next = driver.tree.children('/', { ...NO_LIMITS, after: 'a.c', withData: false })!;
    expect(next).toMatchObject({ nodes: [{ path: '/b' }, { path: '/é' }], more: false });
  });

  it('a child listing continues after a name that has been deleted', () => {
    const driver = createTree(PATHS);
    driver.execute(remove('/a.c'));
    const page = driver.tree.children('/', { ...NO_LIMITS, after: 'a.c', withData: false })!;
    expect(page.nodes.map((node) => node.path)).toEqual(['/b', '/é']);
  });

  it('a child listing includes data only with withData', () => {
    const driver = createTree(PATHS);
    const read = (withData: boolean) =>
      driver.tree.children('/a', { ...NO_LIMITS, withData })!.nodes.map((node) => node.data.length);
    expect(read(true)).toEqual([4, 4]);
    expect(read(false)).toEqual([0, 0]);
  });

  it('a page of children respects the byte limit but always includes the first child', () => {
    const driver = createTree(['/a', '/b']);
    const page = driver.tree.children('/', { limit: 10, bytesMax: 1, withData: true })!;
    expect(page.nodes.map((node) => node.path)).toEqual(['/a']);
    expect(page.more).toBe(true);
  });

  it('listing children returns undefined for a missing node and an empty page for a leaf', () => {
    expect(new Driver().tree.children('/a', { ...NO_LIMITS, withData: false })).toBeUndefined();
    expect(new Driver().tree.children('/', { ...NO_LIMITS, withData: false })!.nodes).toEqual([]);
  });

  it('a child listing in creation order continues correctly after the last listed child is deleted', () => {
    const driver = createTree(['/z', '/y', '/x', '/w']);
    const order = 'creation' as const;
    const read = (after?: CreationOrder) =>
      driver.tree.children('/', {
        limit: 2,
        bytesMax: 1e6,
        withData: false,
        order,
        ...(after === undefined ? undefined : { after }),
      })!;
    const first = read();
    expect(first.nodes.map((node) => node.path)).toEqual(['/z', '/y']);
    driver.execute(remove('/y'));
    const next = read(first.nodes[1]!.stat);
    expect(next.nodes.map((node) => node.path)).toEqual(['/x', '/w']);
    expect(next.more).toBe(false);
  });
});

describe('listing a subtree', () => {
  it('a subtree is listed depth-first, with each parent before its children', () => {
    const driver = createTree(PATHS);
    const paths = (path: string) =>
      driver.tree.subtree(path, NO_LIMITS).nodes.map((node) => node.path);
    expect(paths('/')).toEqual(WALK_ORDER);
    expect(paths('/a')).toEqual(['/a', '/a/x', '/a/x/y', '/a/z']);
    expect(paths('/no')).toEqual([]);
    expect([...WALK_ORDER].sort(comparePaths)).toEqual(WALK_ORDER);
  });

  it('a subtree listing continues after any path, whether or not it exists', () => {
    const driver = createTree(PATHS);
    const probes = [
      ...WALK_ORDER,
      '/0',
      '/a/0',
      '/a/x/0',
      '/a/x/y/z',
      '/a/y/q',
      '/a/zz',
      '/c',
      '/zzz',
    ];
    for (const subtreeRoot of ['/', '/a', '/a/x']) {
      const allPaths = driver.tree.subtree(subtreeRoot, NO_LIMITS).nodes.map((node) => node.path);
      for (const after of probes) {
        const page = driver.tree.subtree(subtreeRoot, { ...NO_LIMITS, after });
        const expected = allPaths.filter((path) => comparePaths(path, after) > 0);
        expect([subtreeRoot, after, ...page.nodes.map((n) => n.path)]).toEqual([
          subtreeRoot,
          after,
          ...expected,
        ]);
      }
    }
  });

  it('subtree pages of any size add up to the complete subtree', async () => {
    const driver = createTree(PATHS);
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 10 }),
        fc.integer({ min: 1, max: 60 }),
        (limit, bytesMax) => {
          const collected: string[] = [];
          for (let more = true; more;) {
            const after = collected.at(-1);
            const limits = { limit, bytesMax };
            const page = driver.tree.subtree(
              '/',
              after === undefined ? limits : { ...limits, after },
            );
            expect(page.nodes.length).toBeLessThanOrEqual(limit);
            collected.push(...page.nodes.map((node) => node.path));
            more = page.more;
          }
          expect(collected).toEqual(WALK_ORDER);
        },
      ),
    );
  });

  it('listing a subtree that is 2,000 levels deep does not overflow the stack', () => {
    const driver = new Driver();
    driver.checksInvariants = false;
    let path = '';
    for (let depth = 0; depth < 2000; depth++) {
      path += '/d';
      driver.execute(create(path));
    }
    expect(driver.tree.subtree('/', { limit: 1e6, bytesMax: 1e9 }).nodes).toHaveLength(2001);
    const page = driver.tree.subtree('/', { ...NO_LIMITS, after: path.slice(0, -4) });
    expect(page.nodes.map((node) => node.path)).toEqual([path.slice(0, -2), path]);
  });
});

describe('listing child names', () => {
  it('names() returns all child names at once, and an empty list for a leaf or missing node', () => {
    const { tree } = createTree(PATHS);
    expect(nameListToArray(tree.names('/'))).toEqual(['a', 'a-b', 'a.c', 'b', 'é']);
    expect(nameListToArray(tree.names('/a/x/y'))).toEqual([]);
    expect(nameListToArray(tree.names('/none'))).toEqual([]);
  });
});

describe('counting descendants', () => {
  const anonymous = { identities: [] };

  it('countBelow() returns the number of descendants, with or without quotas in the subtree', () => {
    const driver = createTree(PATHS);
    const counts = () =>
      ['/', '/a', '/a/x', '/b', '/none'].map((path) => driver.tree.countBelow(path, anonymous));
    expect(counts()).toEqual([8, 3, 1, 0, undefined]);
    for (const path of ['/a', '/a/x']) driver.execute(setQuota(path, { nodes: 100 }));
    expect(counts()).toEqual([8, 3, 1, 0, undefined]);
  });

  it('countBelow() excludes the descendants of a node that the client may not read', () => {
    const driver = createTree(PATHS);
    driver.execute(setAcl('/a/x', [{ scheme: 'user', id: 'ann', permissions: 31 }]));
    driver.execute(setQuota('/a', { nodes: 100 }));
    expect(driver.tree.countBelow('/a', anonymous)).toBe(2);
    expect(driver.tree.countBelow('/', anonymous)).toBe(7);
    expect(driver.tree.countBelow('/', { identities: ['user:ann'] })).toBe(8);
  });

  it('countBelow() returns "tooLarge" for a huge subtree, but always knows the count for the root', () => {
    const driver = createTree(['/a']);
    const batchCount = Math.ceil(SUBTREE_WALK_NODES_MAX / 1_000);
    for (let i = 0; i < batchCount; i++) {
      const operations = Array.from({ length: 1_000 }, (_, j) => create(`/a/${i}-${j}`));
      driver.apply({ kind: 'transact', guards: [], operations });
    }
    expect(driver.tree.countBelow('/a', anonymous)).toBe('tooLarge');
    expect(driver.tree.countBelow('/', anonymous)).toBe(batchCount * 1_000 + 1);
  });
});

describe('services', () => {
  it('services are listed in pages, each with its instance count', () => {
    const driver = new Driver();
    const session = driver.open();
    for (const [service, id] of [
      ['web', 'a'],
      ['web', 'b'],
      ['api', 'a'],
      ['db', 'a'],
    ] as const) {
      driver.execute(register(service, id), { session, epoch: 1 });
    }
    expect(driver.tree.services({ limit: 2 })).toEqual({
      services: [
        { name: 'api', expected: 0 },
        { name: 'db', expected: 0 },
      ],
      more: true,
    });
    expect(driver.tree.services({ limit: 2, after: 'db' })).toEqual({
      services: [{ name: 'web', expected: 0 }],
      more: false,
    });
    expect(new Driver().tree.services({ limit: 2 })).toEqual({ services: [], more: false });
  });
});
