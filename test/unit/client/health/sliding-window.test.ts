/** Tests the sliding-window counters, including against a model that stores every event. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SlidingCounts } from '../../../../src/client/health/sliding-window.js';

describe('a sliding window', () => {
  test('a sliding window drops counts that are older than its length', () => {
    const counts = new SlidingCounts(2, 1000);
    counts.add(0, 0);
    counts.add(1, 950);
    expect([counts.total(0, 999), counts.total(1, 999)]).toEqual([1, 1]);
    expect([counts.total(0, 1000), counts.total(1, 1000)]).toEqual([0, 1]);
    expect(counts.total(1, 1900)).toBe(0);
  });

  test('a sliding window is empty after a long idle period', () => {
    const counts = new SlidingCounts(1, 1000);
    for (let i = 0; i < 10; i++) counts.add(0, i * 100);
    expect(counts.total(0, 1e12)).toBe(0);
  });

  test('a sliding window keeps counting in its current bucket when the clock goes backwards', () => {
    const counts = new SlidingCounts(1, 1000);
    counts.add(0, 5000);
    counts.add(0, 4000);
    expect(counts.total(0, 5000)).toBe(2);
    expect(counts.total(0, 5999)).toBe(2);
  });

  test('a sliding window handles negative timestamps', () => {
    const counts = new SlidingCounts(1, 100);
    counts.add(0, -85);
    counts.add(0, -5);
    expect([counts.total(0, 0), counts.total(0, 10)]).toEqual([2, 1]);
  });

  test('a sliding window matches a model that stores every event', async () => {
    const step = fc.record({ kind: fc.nat(2), elapsedMs: fc.oneof(fc.nat(30), fc.nat(1500)) });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const counts = new SlidingCounts(3, 1000);
        const allEvents: { kind: number; bucket: number }[] = [];
        let nowMs = 0;
        for (const { kind, elapsedMs } of steps) {
          nowMs += elapsedMs;
          const bucket = Math.floor(nowMs / 100);
          allEvents.push({ kind, bucket });
          counts.add(kind, nowMs);
          const recent = allEvents.filter((event) => event.bucket > bucket - 10);
          for (const queriedKind of [0, 1, 2]) {
            const expected = recent.filter((event) => event.kind === queriedKind).length;
            expect(counts.total(queriedKind, nowMs)).toBe(expected);
          }
        }
      }),
    );
  });
});
