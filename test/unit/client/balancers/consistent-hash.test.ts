/**
 * Tests the consistent-hash balancer: all clients map a key to the same instance, shares follow
 * the weights, load is bounded, and few keys move when the list changes.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createRingHash } from '../../../../src/client/balancers/consistent-hash.js';
import type { WeightedEndpoint } from '../../../../src/client/balancers/policy-interfaces.js';
import {
  equalWeightPicks,
  getKeyOwners,
  getPickedId,
  measureKeyMovement,
  PickLists,
  pickIds,
  policyOptions,
  seededRandom,
  weightedPicks,
} from './support.js';

const KEYS: readonly string[] = Array.from({ length: 10_000 }, (_, i) => `user:${i}`);

describe('ring-hash', () => {
  const mapKeysToOwners = (picks: readonly WeightedEndpoint[]) =>
    getKeyOwners(createRingHash(policyOptions()).createPicker(picks), KEYS);

  test('maps a key to the same instance for every client, regardless of list order', () => {
    const picks = equalWeightPicks(30);
    const expectedOwners = mapKeysToOwners(picks);
    expect(mapKeysToOwners(picks)).toEqual(expectedOwners);
    expect(mapKeysToOwners(equalWeightPicks(30).reverse())).toEqual(expectedOwners);
  });

  test('distributes keys in proportion to instance weights', () => {
    const weights = { a: 100, b: 200, c: 50, d: 400, e: 250 };
    const owners = [...mapKeysToOwners(weightedPicks(weights)).values()];
    for (const [id, weight] of Object.entries(weights)) {
      const share = owners.filter((owner) => owner === id).length / KEYS.length;
      expect(share / (weight / 1_000)).toBeGreaterThan(0.85);
      expect(share / (weight / 1_000)).toBeLessThan(1.15);
    }
  });

  test.each([3, 5, 10, 40])(
    'consistent hashing remaps only the keys of the removed instance when one of %i instances leaves',
    (count) => {
      const picks = equalWeightPicks(count);
      const [before, after] = [mapKeysToOwners(picks), mapKeysToOwners(picks.toSpliced(1, 1))];
      const { share, needless } = measureKeyMovement(before, after, 'i1');
      expect(needless).toBe(0);
      expect(share * count).toBeGreaterThan(0.8);
      expect(share * count).toBeLessThan(1.2);
    },
  );

  test.each([2, 5, 10, 40])(
    'consistent hashing remaps keys only to the new instance when one is added to %i instances',
    (count) => {
      const lists = new PickLists();
      const before = mapKeysToOwners(lists.withEqualWeights(count));
      const after = mapKeysToOwners([
        ...lists.withEqualWeights(count),
        ...lists.fromWeights({ joiner: 100 }),
      ]);
      const { share, needless } = measureKeyMovement(before, after, 'joiner');
      expect(needless).toBe(0);
      expect(share * (count + 1)).toBeGreaterThan(0.8);
      expect(share * (count + 1)).toBeLessThan(1.2);
    },
  );

  test('spreads the keys of a removed instance evenly over the remaining ones', () => {
    const picks = equalWeightPicks(10);
    const before = mapKeysToOwners(picks);
    const shares = picks.flatMap(({ instance: { id: removedId } }, index) => {
      const after = mapKeysToOwners(picks.toSpliced(index, 1));
      const newOwners = KEYS.filter((key) => before.get(key) === removedId).map(
        (key) => after.get(key)!,
      );
      const others = picks.filter((_, otherIndex) => otherIndex !== index);
      return others.map(
        ({ instance: { id } }) =>
          newOwners.filter((ownerId) => ownerId === id).length / newOwners.length,
      );
    });
    // Each remaining instance should get one ninth. About 512 ring points and 1,000 keys give a
    // standard deviation of about 0.02.
    const squares = shares.map((share) => (share - 1 / 9) ** 2);
    expect(Math.sqrt(squares.reduce((a, b) => a + b) / squares.length)).toBeLessThan(0.03);
    expect(Math.min(...shares)).toBeGreaterThan(0.03);
  });

  test('raising the weight of an instance remaps keys only to that instance', () => {
    const lists = new PickLists();
    const before = mapKeysToOwners(lists.fromWeights({ a: 100, b: 100, c: 100, d: 100 }));
    const after = mapKeysToOwners(lists.fromWeights({ a: 100, b: 150, c: 100, d: 100 }));
    const { share, needless } = measureKeyMovement(before, after, 'b');
    expect(needless).toBe(0);
    expect(share).toBeGreaterThan(0.05);
    expect(share).toBeLessThan(0.12);
  });

  test('after any sequence of list changes, maps keys the same way as a new client', async () => {
    const ids = Array.from({ length: 9 }, (_, i) => `i${i}`);
    const weight = fc.constantFrom(1, 60, 100, 100, 100, 700);
    const list = fc.dictionary(fc.constantFrom(...ids), weight, { minKeys: 1 });
    const property = fc.property(fc.array(list, { minLength: 1, maxLength: 6 }), (sequence) => {
      const lists = new PickLists();
      const policy = createRingHash(policyOptions());
      const keys = KEYS.slice(0, 40);
      const ownersPerStep = sequence.map((weights) =>
        getKeyOwners(policy.createPicker(lists.fromWeights(weights)), keys),
      );
      const freshOwners = getKeyOwners(
        createRingHash(policyOptions()).createPicker(weightedPicks(sequence.at(-1)!)),
        keys,
      );
      expect(ownersPerStep.at(-1)).toEqual(freshOwners);
    });
    await fc.assert(property, { numRuns: 60 });
  });

  test('maps each key of an excluded instance as if that instance were not in the list', () => {
    const picks = equalWeightPicks(10);
    const picker = createRingHash(policyOptions()).createPicker(picks);
    const ownersWithoutExcluded = mapKeysToOwners(picks.slice(1));
    const exclude = ['i0'];
    for (const key of KEYS.slice(0, 500)) {
      expect(getPickedId(picker.pick({ key, exclude }))).toBe(ownersWithoutExcluded.get(key));
    }
  });

  test('spreads requests without a key evenly over all instances', () => {
    const ids = pickIds(createRingHash(policyOptions()).createPicker(equalWeightPicks(10)), 5_000);
    for (let i = 0; i < 10; i++) {
      const share = ids.filter((id) => id === `i${i}`).length / ids.length;
      expect(share).toBeGreaterThan(0.08);
      expect(share).toBeLessThan(0.12);
    }
  });

  test('consistent hashing with bounded load never overloads an instance while others have capacity', async () => {
    const list = fc.array(fc.constantFrom(50, 100, 100, 400), { minLength: 1, maxLength: 12 });
    const property = fc.property(list, fc.nat(), (weights, seed) => {
      const picks = new PickLists().fromEntries(weights.map((weight, i) => [`i${i}`, weight]));
      const picker = createRingHash(policyOptions({ boundedLoad: 125 })).createPicker(picks);
      const random = seededRandom(seed);
      const total = weights.reduce((sum, weight) => sum + weight, 0);
      const inFlight: WeightedEndpoint[] = [];
      for (let step = 0; step < 200; step++) {
        // Use few keys, so that instances reach their load bound.
        const pick = picker.pick({ key: `k${random.below(3)}` })!;
        inFlight.push(pick);
        const bound = Math.ceil((1.25 * inFlight.length * pick.weight) / total);
        if (pick.load.active >= bound)
          expect.fail(`${pick.load.active} requests in flight, bound is ${bound}`);
        pick.load.active++;
        if (random.below(3) === 0) {
          inFlight.splice(random.below(inFlight.length), 1)[0]!.load.active--;
        }
      }
    });
    await fc.assert(property, { numRuns: 60 });
  });

  test('consistent hashing keeps every instance within its load bound when 3000 requests for one key go to 1000 instances', () => {
    const picks = equalWeightPicks(1_000);
    const picker = createRingHash(policyOptions({ boundedLoad: 125 })).createPicker(picks);
    for (let i = 0; i < 3_000; i++) picker.pick({ key: 'one for all' })!.load.active++;
    const maxActive = Math.max(...picks.map(({ load }) => load.active));
    expect(maxActive).toBeLessThanOrEqual(Math.ceil(1.25 * 3));
  });

  test('consistent hashing routes a key back to its usual instance once that instance is below its load bound again', () => {
    const picks = equalWeightPicks(4);
    const picker = createRingHash(policyOptions({ boundedLoad: 125 })).createPicker(picks);
    const owner = picker.pick({ key: 'k' })!;
    owner.load.active = 10;
    expect(picker.pick({ key: 'k' })).not.toBe(owner);
    owner.load.active = 0;
    expect(picker.pick({ key: 'k' })).toBe(owner);
  });

  test("consistent hashing picks a key's usual instance when all instances are full or the load bound is invalid", () => {
    const picks = weightedPicks({ a: 100, b: 100 });
    const owner = createRingHash(policyOptions()).createPicker(picks).pick({ key: 'k' })!;
    for (const { load } of picks) load.active = 5;
    for (const boundedLoad of [Number.NaN, -1, 0, 50]) {
      const picker = createRingHash(policyOptions({ boundedLoad })).createPicker(picks);
      expect(picker.pick({ key: 'k' })).toBe(owner);
    }
  });
});
