/** Tests traffic splits, which decide the service version that each user is routed to. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { isAssignedToNewVersion } from '../../../../src/common/catalog/traffic-split.js';
import type { Split } from '../../../../src/common/model/split.js';

const split: Split = { tag: 'version', value: '8', oldValues: ['7'], weight: 5, seed: 'monday' };
const weights = fc.integer({ min: 0, max: 10_000 }).map((hundredths) => hundredths / 100);

describe('assignment of users to a traffic split', () => {
  test('a user on the new version stays on it when the split weight increases', async () => {
    await fc.assert(
      fc.property(fc.string(), fc.string(), weights, weights, (key, seed, a, b) => {
        const [lowerWeight, higherWeight] = [Math.min(a, b), Math.max(a, b)];
        const isInAtLowerWeight = isAssignedToNewVersion(
          { ...split, seed, weight: lowerWeight },
          key,
        );
        if (isInAtLowerWeight)
          expect(isAssignedToNewVersion({ ...split, seed, weight: higherWeight }, key)).toBe(true);
        expect(isAssignedToNewVersion({ ...split, seed, weight: 0 }, key)).toBe(false);
        expect(isAssignedToNewVersion({ ...split, seed, weight: 100 }, key)).toBe(true);
      }),
    );
  });

  test('a split selects the configured percentage of users, and different users for each seed', () => {
    const keys = Array.from({ length: 20_000 }, (_, index) => `user-${index}`);
    const isInShareForSeed = (seed: string) => (key: string) =>
      isAssignedToNewVersion({ ...split, seed }, key);
    const monday = keys.filter(isInShareForSeed('monday'));
    expect(monday.length / keys.length).toBeCloseTo(0.05, 2);
    expect(monday.filter(isInShareForSeed('tuesday')).length / monday.length).toBeLessThan(0.1);
  });
});
