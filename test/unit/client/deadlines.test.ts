import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createSharedDeadline } from '../../../src/client/core/deadline.js';
import type { DeadlineEntry } from '../../../src/client/core/operation.js';
import { DeadlineQueue } from '../../../src/client/core/outbox.js';

function makeTimedItem(timeoutMs: number): DeadlineEntry {
  return { timeoutMs, dueMs: 0, list: undefined, previous: undefined, next: undefined };
}

describe('deadlines', () => {
  test('deadlines become due in order of expiry, whatever their timeouts', () => {
    const deadlines = new DeadlineQueue();
    const slow = makeTimedItem(100);
    const quick = makeTimedItem(10);
    deadlines.add(slow, 0);
    deadlines.add(quick, 20);
    expect(deadlines.nextDueMs()).toBe(30);
    expect(deadlines.takeDue(29)).toEqual([]);
    expect(deadlines.takeDue(30)).toEqual([quick]);
    expect(deadlines.nextDueMs()).toBe(100);
  });

  test('a removed deadline never becomes due', () => {
    const deadlines = new DeadlineQueue();
    const items = [makeTimedItem(5), makeTimedItem(5), makeTimedItem(5)];
    for (const item of items) deadlines.add(item, 0);
    deadlines.remove(items[1]!);
    deadlines.remove(items[1]!);
    expect(deadlines.takeDue(5)).toEqual([items[0], items[2]]);
    expect(deadlines.nextDueMs()).toBe(Number.POSITIVE_INFINITY);
  });

  test('the deadline queue matches a plain-list model under random operations', async () => {
    const step = fc.oneof(
      fc.record({ type: fc.constant('add' as const), timeoutMs: fc.constantFrom(1, 5, 5, 50) }),
      fc.record({ type: fc.constant('remove' as const), itemIndex: fc.nat(20) }),
      fc.record({ type: fc.constant('pass' as const), ms: fc.nat(10) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const deadlines = new DeadlineQueue();
        let pendingItems: DeadlineEntry[] = [];
        let nowMs = 0;
        for (const operation of steps) {
          if (operation.type === 'add') {
            const item = makeTimedItem(operation.timeoutMs);
            deadlines.add(item, nowMs);
            pendingItems.push(item);
          } else if (operation.type === 'remove') {
            const [item] = pendingItems.splice(operation.itemIndex, 1);
            if (item !== undefined) deadlines.remove(item);
          } else {
            nowMs += operation.ms;
            const dueItems = pendingItems.filter(({ dueMs }) => dueMs <= nowMs);
            pendingItems = pendingItems.filter(({ dueMs }) => dueMs > nowMs);
            expect(new Set(deadlines.takeDue(nowMs))).toEqual(new Set(dueItems));
          }
          const next = Math.min(
            Number.POSITIVE_INFINITY,
            ...pendingItems.map(({ dueMs }) => dueMs),
          );
          expect(deadlines.nextDueMs()).toBe(next);
        }
      }),
    );
  });
});

describe('pagination deadline', () => {
  test('all pages of a listing share one deadline', () => {
    let nowMs = 1_000;
    const { nextTimeoutMs } = createSharedDeadline(100, () => nowMs);
    const remainingMs = [0, 30, 50, 90].map((passedMs) => {
      nowMs += passedMs;
      return nextTimeoutMs();
    });
    expect(remainingMs).toEqual([100, 70, 20, 0]);
  });
});
