/**
 * Properties of every load balancing policy: degenerate lists have defined behavior, no eligible
 * instance is starved, shares follow the weights, and any sequence of list changes is handled.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { PolicyName } from '../../../../src/client/api/balancing.js';
import { createPolicy, isPolicyName } from '../../../../src/client/balancers/policies.js';
import type { WeightedEndpoint } from '../../../../src/client/balancers/policy-interfaces.js';
import { POLICY_NAMES } from '../../../../src/common/model/settings.js';
import {
  countPicks,
  equalWeightPicks,
  getPickedId,
  numberedIds,
  PickLists,
  policyOptions,
  seededRandom,
  weightedPicks,
  zScore,
} from '../../../unit/client/balancers/support.js';

const largePickList = equalWeightPicks(20_000);
const names = POLICY_NAMES;

function createPicker(name: PolicyName, picks: readonly WeightedEndpoint[], boundedLoad = 125) {
  return createPolicy(name, policyOptions({ boundedLoad })).createPicker(picks);
}

/**
 * Returns the IDs of the eligible instances: those with a positive weight, or all of them if none
 * has one.
 */
function getEligibleIds(picks: readonly WeightedEndpoint[]): Set<string> {
  const weighted = picks.filter(({ weight }) => weight > 0);
  return new Set((weighted.length > 0 ? weighted : picks).map(({ instance }) => instance.id));
}

const badWeights = fc.oneof(
  fc.constantFrom(0, -1, Number.NaN, 1e9, Number.POSITIVE_INFINITY, 1, 100, 1e-9, 5e-324, 1.7e308),
  fc.double(),
);
const idArbitrary = fc.constantFrom(...numberedIds(12));
const lists = fc.array(fc.tuple(idArbitrary, badWeights), { maxLength: 16 });
const requests = fc.record(
  { exclude: fc.array(idArbitrary, { maxLength: 14 }), key: fc.string() },
  { requiredKeys: [] },
);

test('there are six balancing policies, and an Object.prototype key is not a policy name', () => {
  expect(names).toHaveLength(6);
  expect(isPolicyName('toString')).toBe(false);
});

describe.each(names)('%s', (name) => {
  test('picks nothing from an empty list, and the only instance from a list of one', () => {
    expect(createPicker(name, []).pick()).toBeUndefined();
    expect(createPicker(name, []).pick({ key: 'k', exclude: ['a'] })).toBeUndefined();
    expect(getPickedId(createPicker(name, weightedPicks({ a: 0 })).pick({ key: 'k' }))).toBe('a');
  });

  test('always picks an eligible instance, even with invalid weights or duplicate IDs', async () => {
    const property = fc.property(
      lists,
      fc.array(requests, { maxLength: 20 }),
      (list, pickRequests) => {
        const picks = new PickLists().fromEntries(list);
        const picker = createPicker(name, picks);
        const allowed = getEligibleIds(picks);
        for (const request of pickRequests) {
          const pick = picker.pick(request);
          const candidateIds = [...allowed].filter((id) => request.exclude?.includes(id) !== true);
          if (candidateIds.length === 0) expect(pick).toBeUndefined();
          else expect(candidateIds).toContain(getPickedId(pick));
          if (pick !== undefined) pick.load.active++;
        }
      },
    );
    await fc.assert(property, { numRuns: 100 });
  });

  test('picks only from the latest list after any sequence of list changes', async () => {
    const steps = fc.array(fc.tuple(lists, fc.array(requests, { maxLength: 6 })), { maxLength: 8 });
    const property = fc.property(steps, (sequence) => {
      const pickLists = new PickLists();
      const policy = createPolicy(name, policyOptions({ boundedLoad: 125 }));
      for (const [list, pickRequests] of sequence) {
        const picks = pickLists.fromEntries(list);
        const picker = policy.createPicker(picks);
        for (const request of pickRequests) {
          const pick = picker.pick(request);
          if (pick === undefined) continue;
          if (!picks.includes(pick))
            expect.fail(`picked an instance that is not in the list: ${getPickedId(pick)}`);
          pick.load.active += 1;
        }
        for (const { load } of picks) load.active = Math.max(0, load.active - 1);
      }
    });
    await fc.assert(property, { numRuns: 100 });
  });

  test('skips excluded instances, and picks nothing when all are excluded', () => {
    const picks = weightedPicks({ a: 100, b: 10_000, c: 100 });
    const picker = createPicker(name, picks);
    for (let i = 0; i < 200; i++) {
      expect(getPickedId(picker.pick({ exclude: ['b', 'c'] }))).toBe('a');
      expect(getPickedId(picker.pick({ exclude: ['b', 'c'], key: `k${i}` }))).toBe('a');
    }
    expect(picker.pick({ exclude: ['a', 'b', 'c'] })).toBeUndefined();
    const largePicker = createPicker(name, equalWeightPicks(100));
    expect(getPickedId(largePicker.pick({ exclude: numberedIds(99) }))).toBe('i99');
  });

  test('never picks an instance with weight 0 unless all weights are 0', () => {
    const mixedWeightCounts = countPicks(createPicker(name, weightedPicks({ a: 0, b: 1 })), 100);
    expect([...mixedWeightCounts]).toEqual([['b', 100]]);
    const zeroWeightCounts = countPicks(createPicker(name, weightedPicks({ a: 0, b: 0 })), 100);
    expect([...zeroWeightCounts.keys()].sort()).toEqual(['a', 'b']);
  });

  test('spreads picks over a list of 20,000 instances', () => {
    const picker = createPicker(name, largePickList, Number.POSITIVE_INFINITY);
    const pickedIds = new Set<string>();
    const pickCount = 40_000;
    for (let i = 0; i < pickCount; i++) pickedIds.add(picker.pick()!.instance.id);
    const expectedCoverage = 1 - (1 - 1 / 20_000) ** pickCount;
    expect(pickedIds.size / 20_000 / expectedCoverage).toBeGreaterThan(0.95);
  });

  test('the balancer sends requests to every one of ten equally weighted instances', () => {
    const counts = countPicks(createPicker(name, equalWeightPicks(10)), 1_000);
    expect(counts.size).toBe(10);
    expect(Math.min(...counts.values())).toBeGreaterThan(50);
  });
});

describe.each(names.filter((name) => name !== 'round-robin'))(
  '%s with no requests in flight',
  (name) => {
    test('distributes picks in proportion to instance weights', () => {
      const weights = { a: 100, b: 300, c: 50, d: 1, e: 1000 };
      const [picks, trials, total] = [weightedPicks(weights), 50_000, 1451];
      const counts = countPicks(createPicker(name, picks, Number.POSITIVE_INFINITY), trials);
      for (const [id, weight] of Object.entries(weights)) {
        // Allow a larger deviation for ring-hash: its ring points are placed pseudo-randomly, so
        // its traffic shares are off by a few percent.
        const maxDeviations = name === 'ring-hash' ? 10 : 4.5;
        expect(zScore(counts.get(id)!, trials, weight / total)).toBeLessThan(maxDeviations);
      }
    });

    test('handles weights that differ by a factor of one billion', () => {
      const counts = countPicks(createPicker(name, weightedPicks({ a: 1e9, b: 1 })), 1_000);
      expect(counts.get('a')).toBeGreaterThan(998);
    });
  },
);

/**
 * Checks that the first picks of new clients follow the weights. Skips `ring-hash`, whose ring only
 * approximates the weights, and `round-robin`, which ignores them.
 */
describe.each(names.filter((name) => name !== 'round-robin' && name !== 'ring-hash'))(
  '%s with many clients that each send few requests',
  (name) => {
    test('the picks of many new clients follow the weights from the very first pick', () => {
      const [weights, callers] = [{ a: 100, b: 300 }, 2_000];
      const picks = weightedPicks(weights);
      const counts = [0, 0, 0];
      for (let seed = 1; seed <= callers; seed++) {
        const policy = createPolicy(name, policyOptions({ random: seededRandom(seed * 7_919) }));
        const picker = policy.createPicker(picks);
        for (const pickIndex of counts.keys())
          if (getPickedId(picker.pick()) === 'b') counts[pickIndex]!++;
      }
      for (const count of counts) expect(zScore(count, callers, 3 / 4)).toBeLessThan(4.5);
    });
  },
);
