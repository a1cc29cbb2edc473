import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createSharedDeadline } from '../../../src/client/core/deadline.js';
import type { DeadlineEntry } from '../../../src/client/core/operation.js';
import { DeadlineQueue } from '../../../src/client/core/outbox.js';

function timed(timeoutMs: number): DeadlineEntry {
  return { timeoutMs, dueMs: 0, list: undefined, previous: undefined, next: undefined };
}

describe('deadlines', () => {
  test('deadlines become due in order of expiry, whatever their timeouts', () => {
    const deadlines = new DeadlineQueue();
    const slow = timed(100);
    const quick = timed(10);
    deadlines.add(slow, 0);
    deadlines.add(quick, 20);
    expect(deadlines.nextDueMs()).toBe(30);
    expect(deadlines.takeDue(29)).toEqual([]);
    expect(deadlines.takeDue(30)).toEqual([quick]);
    expect(deadlines.nextDueMs()).toBe(100);
  });

  test('a removed deadline never becomes due', () => {
    const deadlines = new DeadlineQueue();
    const items = [timed(5), timed(5), timed(5)];
    for (const item of items) deadlines.add(item, 0);
    deadlines.remove(items[1]!);
    deadlines.remove(items[1]!);
    expect(deadlines.takeDue(5)).toEqual([items[0], items[2]]);
    expect(deadlines.nextDueMs()).toBe(Number.POSITIVE_INFINITY);
  });

  test('the deadline queue matches a plain-list model under random operations', () => {
    const step = fc.oneof(
      fc.record({ type: fc.constant('add' as const), timeoutMs: fc.constantFrom(1, 5, 5, 50) }),
      fc.record({ type: fc.constant('remove' as const), which: fc.nat(20) }),
      fc.record({ type: fc.constant('pass' as const), ms: fc.nat(10) }),
    );
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const deadlines = new DeadlineQueue();
        let open: DeadlineEntry[] = [];
        let nowMs = 0;
        for (const each of steps) {
          if (each.type === 'add') {
            const item = timed(each.timeoutMs);
            deadlines.add(item, nowMs);
            open.push(item);
          } else if (each.type === 'remove') {
            const [item] = open.splice(each.which, 1);
            if (item !== undefined) deadlines.remove(item);
          } else {
            nowMs += each.ms;
            const due = open.filter(({ dueMs }) => dueMs <= nowMs);
            open = open.filter(({ dueMs }) => dueMs > nowMs);
            expect(new Set(deadlines.takeDue(nowMs))).toEqual(new Set(due));
          }
          const next = Math.min(Number.POSITIVE_INFINITY, ...open.map(({ dueMs }) => dueMs));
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
    const taken = [0, 30, 50, 90].map((passedMs) => {
      nowMs += passedMs;
      return nextTimeoutMs();
    });
    expect(taken).toEqual([100, 70, 20, 0]);
  });
});
