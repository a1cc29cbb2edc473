/** Tests how the `storm` benchmark counts removals and decides that CPU use is normal. */
import { expect, test } from 'vitest';
import { countRemovals, findNormalStart } from '../../bench/storm-figures.mjs';

const instance = { id: 'a', createRevision: 1, incarnation: 1 };

test.each([
  ['is unchanged', [instance], 1, 0],
  ['was taken over while it was listed', [{ ...instance, incarnation: 5 }], 1, 0],
  ['is absent', [], 1, 1],
  ['is a suspect', [{ ...instance, suspect: true }], 1, 1],
  ['registered again as a suspect', [{ ...instance, incarnation: 5 }], 2, 1],
  ['was deleted twice', [{ ...instance, createRevision: 5, incarnation: 5 }], 3, 1],
])('removals are counted for an instance that %s', (_, instances, createCount, expected) => {
  const before = { instances: [instance], createCount: 1 };
  expect(countRemovals(before, { instances, createCount })).toBe(expected);
});

test.each([
  ['take over the load of the third', [45, 45, 45, 45], 0],
  ['have one short peak', [45, 100, 45, 45], 0],
  ['recover', [100, 100, 100, 45, 45, 45], 3],
  ['recover and are saturated again', [100, 45, 45, 45, 100, 100], 6],
])('the start of normal CPU use is found if two members %s', (_, percents, expected) => {
  const samples = percents.map((percent) => [0, percent, percent]);
  expect(findNormalStart(samples, [[30, 30, 30]])).toBe(expected);
});

test('CPU use is not normal while one member is saturated', () => {
  expect(findNormalStart(Array(4).fill([100, 5, 5]), [[30, 30, 30]])).toBe(4);
});
