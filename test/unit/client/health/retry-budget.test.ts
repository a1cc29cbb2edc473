/** Tests the retry budget, which limits retries to a share of recent calls. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { RetryBudget } from '../../../../src/client/health/retry-budget.js';

function createBudget(budgetPercent: number, minRetries: number): RetryBudget {
  return new RetryBudget({ budgetPercent, minRetries });
}

function takeAll(target: RetryBudget, nowMs: number): number {
  let taken = 0;
  while (taken < 100_000 && target.tryAcquire(nowMs)) taken++;
  return taken;
}

/**
 * Returns a predicate for timestamps in the last `seconds` whole seconds, including the current
 * one, which is how the budget counts.
 */
function isWithinWindow(nowMs: number, seconds: number): (atMs: number) => boolean {
  const oldest = Math.floor(nowMs / 1_000) - (seconds - 1);
  return (atMs) => Math.floor(atMs / 1_000) >= oldest;
}

describe('retry budget', () => {
  test('the retry budget is a percentage of the calls in the last ten seconds', () => {
    const target = createBudget(20, 0);
    for (let i = 0; i < 100; i++) target.recordCall(i * 10);
    expect(takeAll(target, 1_000)).toBe(20);
    expect(takeAll(target, 9_999)).toBe(0);
    for (let i = 0; i < 10; i++) target.recordCall(20_000);
    expect(takeAll(target, 20_000)).toBe(2);
  });

  test('the retry budget allows a minimum per second at low traffic, and accrues at most one second of it', () => {
    const target = createBudget(0, 3);
    expect(takeAll(target, 0)).toBe(3);
    expect([takeAll(target, 333), takeAll(target, 334)]).toEqual([0, 1]);
    expect(takeAll(target, 60_000)).toBe(3);
  });

  test('a minimum below one retry per second still accrues to one retry', () => {
    const target = createBudget(0, 0.1);
    expect(takeAll(target, 0)).toBe(1);
    expect([takeAll(target, 9_999), takeAll(target, 10_001)]).toEqual([0, 1]);
  });

  test('a retry budget of 0 percent with no minimum never allows a retry', () => {
    const target = createBudget(0, 0);
    for (let i = 0; i < 1_000; i++) target.recordCall(i);
    expect(takeAll(target, 0) + takeAll(target, 1e9)).toBe(0);
  });

  test('the retry budget keeps its counts when it is reconfigured', () => {
    const target = createBudget(50, 5);
    for (let i = 0; i < 100; i++) target.recordCall(0);
    for (let i = 0; i < 20; i++) target.tryAcquire(0);
    target.reconfigure({ budgetPercent: 25, minRetries: 1 });
    expect(takeAll(target, 0)).toBe(5 + 1);
  });

  test('retries never exceed the budget under random traffic', async () => {
    const step = fc.record({
      elapsedMs: fc.oneof(fc.nat(50), fc.nat(4_000)),
      calls: fc.nat(20),
      tries: fc.nat(20),
    });
    const optionArbitraries = [
      fc.integer({ min: 0, max: 100 }),
      fc.integer({ min: 0, max: 5 }),
    ] as const;
    await fc.assert(
      fc.property(
        ...optionArbitraries,
        fc.array(step, { maxLength: 60 }),
        (percent, minPerSecond, steps) => {
          const target = createBudget(percent, minPerSecond);
          const calls: number[] = [];
          const retries: number[] = [];
          let nowMs = 0;
          for (const { elapsedMs, calls: count, tries } of steps) {
            nowMs += elapsedMs;
            for (let i = 0; i < count; i++) {
              target.recordCall(nowMs);
              calls.push(nowMs);
            }
            const retriesBefore = retries.length;
            for (let i = 0; i < tries; i++) if (target.tryAcquire(nowMs)) retries.push(nowMs);
            if (retries.length === retriesBefore) continue;
            // Retries from the per-second minimum may be taken after the calls that earned the other
            // retries have left the ten-second window.
            const isInFundingWindow = isWithinWindow(nowMs, minPerSecond === 0 ? 10 : 20);
            const earnedRetries = (percent * calls.filter(isInFundingWindow).length) / 100;
            const taken = retries.filter(isWithinWindow(nowMs, 10)).length;
            expect(taken).toBeLessThanOrEqual(earnedRetries + minPerSecond * (10 + 1));
          }
          const totalAllowance =
            (percent * calls.length) / 100 + (minPerSecond * nowMs) / 1_000 + minPerSecond;
          expect(retries.length).toBeLessThanOrEqual(totalAllowance);
        },
      ),
    );
  });
});
