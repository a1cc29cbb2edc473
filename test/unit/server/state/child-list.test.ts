/** Compares the ordered child list with a plain sorted array as the reference model. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { NameList } from '../../../../src/common/model/node.js';
import { ChildList } from '../../../../src/server/state/child-list.js';
import { nameListToArray } from '../../../support/builders/names.js';

interface Child {
  readonly path: string;
  readonly createRevision: number;
  readonly ordinal: number;
}

const child = (name: string | number, createRevision = 0): Child => ({
  path: `/p/${name}`,
  createRevision,
  ordinal: 0,
});

const firstChild = (list: ChildList<Child>): Child => list.cursor().next()!;
const toPaths = (names: NameList): string[] => nameListToArray(names).map((name) => `/p/${name}`);

function walk(list: ChildList<Child>, from = ''): string[] {
  const cursor = list.cursor(from);
  const paths: string[] = [];
  for (let next = cursor.next(); next !== undefined; next = cursor.next()) paths.push(next.path);
  return paths;
}

describe('ChildList', () => {
  it('a child list stays sorted after any sequence of inserts and removals', async () => {
    const action = fc.record({ name: fc.integer({ min: 0, max: 3000 }), isInsert: fc.boolean() });
    await fc.assert(
      fc.property(
        fc.array(action, { maxLength: 3000, size: 'max' }),
        fc.nat(3000),
        (actions, from) => {
          const list = new ChildList<Child>();
          const model = new Map<string, Child>();
          const nameSnapshots: [NameList, string[]][] = [];
          actions.forEach(({ name, isInsert }, i) => {
            const newChild = child(name, i);
            const existing = model.get(newChild.path);
            if (isInsert && existing === undefined) {
              list.insert(newChild);
              model.set(newChild.path, newChild);
              if (i % 100 === 0) nameSnapshots.push([list.names(), [...model.keys()].sort()]);
            } else if (!isInsert && existing !== undefined) {
              list.remove(existing);
              model.delete(newChild.path);
            }
          });
          const sorted = [...model.keys()].sort();
          expect(list.size).toBe(sorted.length);
          expect(nameListToArray(list.names())).toEqual(
            sorted.map((path) => path.slice('/p/'.length)),
          );
          for (const [names, paths] of nameSnapshots) expect(toPaths(names)).toEqual(paths);
          expect(walk(list)).toEqual(sorted);
          expect(walk(list, `/p/${from}`)).toEqual(sorted.filter((path) => path >= `/p/${from}`));
        },
      ),
      { numRuns: 30 },
    );
  });

  it('a child list keeps creation order across later inserts and removals', () => {
    const list = new ChildList<Child>();
    const children = ['c', 'a', 'b'].map((name, i) => child(name, i + 1));
    for (const entry of children) list.insert(entry);
    const order = () => list.byCreation().map((entry) => entry.path);
    expect(order()).toEqual(['/p/c', '/p/a', '/p/b']);
    list.insert(child('0', 9));
    expect(order()).toEqual(['/p/c', '/p/a', '/p/b', '/p/0']);
    list.remove(children[1]!);
    expect(order()).toEqual(['/p/c', '/p/b', '/p/0']);
    list.insert(children[1]!);
    expect(order()).toEqual(['/p/c', '/p/a', '/p/b', '/p/0']);
  });

  it('a child list returns the same immutable name list until the children change', () => {
    const list = new ChildList<Child>();
    const [a, b] = [child('a'), child('b')];
    list.insert(b);
    const first = list.names();
    expect(list.names()).toBe(first);
    list.insert(a);
    expect(nameListToArray(list.names())).toEqual(['a', 'b']);
    list.remove(b);
    expect(nameListToArray(list.names())).toEqual(['a']);
    expect(nameListToArray(first)).toEqual(['b']);
  });

  it('a child list reuses the unchanged parts of its name list, so that encoders can cache them', () => {
    const list = new ChildList<Child>();
    for (let i = 10_000; i < 20_000; i++) list.insert(child(i));
    const { parts, size, bytes } = list.names();
    expect([size, bytes]).toEqual([10_000, 50_000]);
    list.insert(child('15000-and-more'));
    list.remove(firstChild(list));
    const changed = list.names().parts.filter((part) => !parts.includes(part));
    expect(parts.length).toBeGreaterThan(10);
    expect(changed.length).toBeLessThanOrEqual(3);
  });

  it('a child list stays correct after 5,000 sorted inserts and mass removal from either end', () => {
    for (const order of ['up', 'down'] as const) {
      const list = new ChildList<Child>();
      const children = Array.from({ length: 5000 }, (_, i) => child(String(i).padStart(6, '0')));
      for (const entry of children) list.insert(entry);
      if (order === 'down') children.reverse();
      for (const entry of children.slice(0, 4990)) list.remove(entry);
      expect(walk(list)).toEqual(
        children
          .slice(4990)
          .map((entry) => entry.path)
          .sort(),
      );
    }
  });
});
