/**
 * Tests the hash ring: its number of points, its independence of list order, and incremental
 * updates.
 */
import { describe, expect, test } from 'vitest';
import {
  findRingPosition,
  type Ring,
  RingBuilder,
} from '../../../../src/client/balancers/consistent-hash.js';
import type { WeightedEndpoint } from '../../../../src/client/balancers/policy-interfaces.js';
import {
  equalWeightPicks,
  PickLists,
  weightedPicks,
} from '../../../unit/client/balancers/support.js';

function buildRing(picks: readonly WeightedEndpoint[]): Ring {
  return new RingBuilder().build(picks);
}

/** Returns the ID of the instance that owns each point of the ring. */
function getOwnerIds({ owners }: Ring, picks: readonly WeightedEndpoint[]): string[] {
  return Array.from(owners, (owner) => picks[owner]!.instance.id);
}

/** Compares two arrays with a plain loop, because `expect` takes seconds on arrays this large. */
function areSame(left: ArrayLike<unknown>, right: ArrayLike<unknown>): boolean {
  if (left.length !== right.length) return false;
  for (let i = 0; i < left.length; i++) if (left[i] !== right[i]) return false;
  return true;
}

function countPointCollisions({ points }: Ring): number {
  let count = 0;
  for (let i = 1; i < points.length; i++) if (points[i] === points[i - 1]) count++;
  return count;
}

describe('hash ring', () => {
  test.each([1, 2, 3, 10, 64, 65, 300, 5_000, 20_000])(
    'the hash ring for %i instances is sorted, includes them all and has 1,000 to 33,500 points',
    (count) => {
      const { points, owners } = buildRing(equalWeightPicks(count));
      expect(points.length).toBeGreaterThanOrEqual(1_000);
      expect(points.length).toBeLessThanOrEqual(33_500);
      expect(areSame(points, points.slice().sort())).toBe(true);
      expect(new Set(owners).size).toBe(count);
    },
  );

  test('the hash ring assigns points in proportion to weight, whatever the scale of the weights', () => {
    const points = (unit: number): number[] => {
      const { owners } = buildRing(weightedPicks({ a: unit, b: 2 * unit, c: unit / 2 }));
      return [0, 1, 2].map((index) => owners.filter((owner) => owner === index).length);
    };
    for (const unit of [1e-6, 0.1, 1, 37, 100, 1e9, 1e15]) {
      const [a, b, c] = points(unit);
      expect(b! / a!).toBeCloseTo(2, 1);
      expect(a! / c!).toBeCloseTo(2, 1);
      expect(a! + b! + c!).toBeGreaterThan(1_000);
      expect(a! + b! + c!).toBeLessThan(12_000);
    }
  });

  test('the hash ring is the same for any list order, even when points collide', () => {
    let collisionCount = 0;
    for (let cluster = 0; cluster < 24; cluster++) {
      const picks = new PickLists().withEqualWeights(64, `cluster-${cluster}-`);
      const reversed = picks.toReversed();
      const [forwardRing, reversedRing] = [buildRing(picks), buildRing(reversed)];
      expect(areSame(reversedRing.points, forwardRing.points)).toBe(true);
      expect(areSame(getOwnerIds(reversedRing, reversed), getOwnerIds(forwardRing, picks))).toBe(
        true,
      );
      collisionCount += countPointCollisions(forwardRing);
    }
    expect(collisionCount).toBeGreaterThan(0);
  });

  test('an incrementally updated ring of 20,000 instances equals one built from scratch', () => {
    const view = new PickLists();
    const allPicks = view.withEqualWeights(20_000);
    const rings = new RingBuilder();
    rings.build(allPicks);
    rings.build(allPicks.toSpliced(7, 1));
    const picks = allPicks.toSpliced(15_000, 3).toSpliced(0, 1);
    const updatedRing = rings.build(picks);
    const rebuiltRing = buildRing(picks);
    expect(areSame(updatedRing.points, rebuiltRing.points)).toBe(true);
    expect(areSame(updatedRing.owners, rebuiltRing.owners)).toBe(true);
  });

  test("removing one of 300 instances from a size-limited hash ring remaps at most about twice that instance's share of the keys", () => {
    const picks = equalWeightPicks(300);
    const [before, after] = [buildRing(picks), buildRing(picks.slice(1))];
    let movedCount = 0;
    for (let key = 0; key < 50_000; key++) {
      const hash = key * 85_899;
      const previousOwner = picks[before.owners[findRingPosition(before, hash)]!]!;
      if (previousOwner !== picks[after.owners[findRingPosition(after, hash)]! + 1]!) movedCount++;
    }
    expect((movedCount / 50_000) * 300).toBeLessThan(2.5);
  });

  test('a ring lookup returns the first point at or after the hash, and wraps around after the last', () => {
    const ring = {
      points: Uint32Array.of(5, 10, 10, 4_000_000_000),
      owners: Int32Array.of(0, 1, 2, 3),
    };
    const positions = [0, 5, 6, 10, 11, 4_000_000_000, 4_000_000_001].map((hash) =>
      findRingPosition(ring, hash),
    );
    expect(positions).toEqual([0, 0, 1, 1, 3, 3, 0]);
  });
});
