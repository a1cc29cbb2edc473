/**
 * Tests weighted round robin: exact shares in the long run, smooth in the short run, and unaffected
 * by changes to other instances.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createWeightedRoundRobin } from '../../../../src/client/balancers/round-robin.js';
import {
  countPicks,
  equalWeightPicks,
  PickLists,
  pickIds,
  policyOptions,
  seededRandom,
  weightedPicks,
} from './support.js';

describe('weighted round robin', () => {
  test('weighted round robin gives each instance its share to within two picks', () => {
    const weights = { a: 100, b: 300, c: 50, d: 550 };
    const counts = countPicks(
      createWeightedRoundRobin(policyOptions()).createPicker(weightedPicks(weights)),
      10_000,
    );
    for (const [id, weight] of Object.entries(weights)) {
      expect(Math.abs(counts.get(id)! - 10 * weight)).toBeLessThanOrEqual(2);
    }
  });

  test('weighted round robin cycles through equally weighted instances in a fixed order', () => {
    const ids = pickIds(
      createWeightedRoundRobin(policyOptions()).createPicker(equalWeightPicks(5)),
      50,
    );
    for (let i = 5; i < ids.length; i++) expect(ids[i]).toBe(ids[i - 5]);
  });

  test('weighted round robin interleaves the picks of a high-weight instance instead of bunching them', () => {
    const ids = pickIds(
      createWeightedRoundRobin(policyOptions()).createPicker(weightedPicks({ a: 3, b: 1, c: 1 })),
      500,
    );
    expect(ids.join('')).not.toContain('aaaaa');
    for (let start = 0; start + 5 <= 500; start += 5) {
      const round = ids.slice(start, start + 5);
      expect(round.filter((id) => id === 'a').length).toBeGreaterThanOrEqual(2);
    }
  });

  test('weighted round robin keeps every instance within the EDF bound of its share at all times', async () => {
    const weights = fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 2, maxLength: 6 });
    const property = fc.property(weights, fc.nat(), (list, seed) => {
      const pickLists = new PickLists();
      const total = list.reduce((sum, weight) => sum + weight, 0);
      const picks = pickLists.fromEntries(list.map((weight, i) => [`i${i}`, weight]));
      const picker = createWeightedRoundRobin(
        policyOptions({ random: seededRandom(seed) }),
      ).createPicker(picks);
      const counts = new Map<string, number>();
      for (let pickCount = 1; pickCount <= 300; pickCount++) {
        const { instance } = picker.pick()!;
        counts.set(instance.id, (counts.get(instance.id) ?? 0) + 1);
        for (const { instance, weight } of picks) {
          const expectedCount = (pickCount * weight) / total;
          // Each count is within one pick of weight × virtual time. An instance deviates by its
          // own error, less its share of the sum of all errors.
          const deviationMax = 1 + (weight / total) * (list.length - 2);
          if (Math.abs((counts.get(instance.id) ?? 0) - expectedCount) > deviationMax) {
            expect.fail(
              `${instance.id} was picked ${counts.get(instance.id)} times, expected ${expectedCount}`,
            );
          }
        }
      }
    });
    // In the example, the random offsets of the light instances are close together.
    await fc.assert(property, { numRuns: 60, examples: [[[1, 1, 1, 29, 1], 1_749_220_727]] });
  });

  test('weighted round robin starts with a different instance in different clients', () => {
    const firstPicks = Array.from({ length: 40 }, (_, seed) => {
      const policy = createWeightedRoundRobin(policyOptions({ random: seededRandom(seed + 1) }));
      return policy.createPicker(equalWeightPicks(4)).pick()!.instance.id;
    });
    expect(new Set(firstPicks).size).toBe(4);
  });

  test('weighted round robin keeps the order of remaining instances when others are added or removed', () => {
    const stableWeights = { a: 100, b: 200, c: 300 };
    const undisturbed = createWeightedRoundRobin(policyOptions()).createPicker(
      weightedPicks(stableWeights),
    );
    const pickLists = new PickLists();
    const policy = createWeightedRoundRobin(policyOptions());
    const lists = [
      stableWeights,
      { ...stableWeights, d: 900 },
      { ...stableWeights, d: 900, e: 1 },
      stableWeights,
      { ...stableWeights, e: 5 },
    ];
    const pickedIds = lists.flatMap((list) =>
      pickIds(policy.createPicker(pickLists.fromWeights(list)), 37),
    );
    const stablePicks = pickedIds.filter((id) => id in stableWeights);
    expect(stablePicks).toEqual(pickIds(undisturbed, stablePicks.length));
  });

  test('weighted round robin does not send a burst to an instance after its exclusion ends', () => {
    const picker = createWeightedRoundRobin(policyOptions()).createPicker(
      weightedPicks({ a: 1, b: 1 }),
    );
    expect(new Set(pickIds(picker, 100, { exclude: ['a'] }))).toEqual(new Set(['b']));
    const after = pickIds(picker, 20).join('');
    expect(after).not.toContain('aaa');
    expect(after).not.toContain('bbb');
  });
});
