/**
 * Tests the fair queue: a client with a large backlog delays only itself, and the items of each key
 * keep their order.
 */
import { expect, test } from 'vitest';
import { FairQueue } from '../../../src/admission/fair-share.js';

function filled(): FairQueue<string> {
  const lanes = new FairQueue<string>();
  for (let i = 0; i < 5; i++) lanes.push('greedy', `greedy ${i}`);
  for (let i = 0; i < 2; i++) lanes.push('ann', `ann ${i}`);
  return lanes;
}

test('the fair queue serves keys round-robin and keeps the order within each key', () => {
  const lanes = filled();
  const taken = Array.from({ length: 3 }, () => lanes.take());
  lanes.push('ben', 'ben 0');
  while (lanes.length > 0) taken.push(lanes.take());
  const after = ['greedy 0', 'ann 0', 'greedy 1', 'ann 1', 'greedy 2', 'ben 0', 'greedy 3'];
  expect(taken).toEqual([...after, 'greedy 4']);
  expect(lanes.take()).toBeUndefined();
  expect(lanes.has('greedy')).toBe(false);
});

test('takeUntil drains one key until the predicate matches or that key has no more items', () => {
  const lanes = filled();
  const isEnough = (item: string) => item.endsWith('2');
  expect(lanes.takeUntil(isEnough)).toEqual(['greedy 0', 'greedy 1', 'greedy 2']);
  expect(lanes.takeUntil(isEnough)).toEqual(['ann 0', 'ann 1']);
  expect([...lanes]).toEqual(['greedy 3', 'greedy 4']);
});

test('the fair queue skips keys that the filter rejects, and keeps their items', () => {
  const lanes = filled();
  const isAnn = (holder: string) => holder === 'ann';
  expect(lanes.takeUntil(() => true, isAnn)).toEqual(['ann 0']);
  expect(lanes.takeUntil(() => true, isAnn)).toEqual(['ann 1']);
  expect(lanes.some(isAnn)).toBe(false);
  expect(lanes.takeUntil(() => true, isAnn)).toEqual([]);
  expect(lanes.length).toBe(5);
  expect(lanes.take()).toBe('greedy 0');
});
