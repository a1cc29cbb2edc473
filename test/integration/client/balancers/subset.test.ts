/**
 * Tests subsetting, where each client calls only a few of a service's instances: how evenly clients
 * spread over servers, how little a list change moves, and how unhealthy instances are replaced.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type Candidate,
  type SelectionConfig,
  selectCandidates,
} from '../../../../src/client/balancers/candidate-selection.js';
import { LoadTracker } from '../../../../src/client/balancers/load-tracker.js';
import { selectSubset } from '../../../../src/client/balancers/subset.js';
import { hash32 } from '../../../../src/common/lib/murmur3.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { instance } from '../../../support/builders/instance.js';

const CALLER = 7;
const BASE_CONFIG = {
  failover: undefined,
  zone: '',
  overprovisioning: 140,
  subset: 20,
} satisfies SelectionConfig & { subset: number };
type SubsetConfig = SelectionConfig & { readonly subset: number };
const loads = new LoadTracker();

function makeCandidates(
  count: number,
  getOverrides: (i: number) => Partial<Instance> = () => ({}),
) {
  return Array.from({ length: count }, (_, i): Candidate => {
    const candidateInstance = instance({ id: `i${i}`, ...getOverrides(i) });
    const { id, weight } = candidateInstance;
    return {
      instance: candidateInstance,
      load: loads.getOrCreate(id),
      weight,
      isUsable: true,
      isHalfOpen: false,
    };
  });
}

function layered(
  list: readonly Candidate[],
  overrides: Partial<SubsetConfig> = {},
  caller = CALLER,
) {
  const config = { ...BASE_CONFIG, ...overrides };
  return selectCandidates(selectSubset(list, config, caller), config);
}

function getSelectedIds(
  list: readonly Candidate[],
  overrides: Partial<SubsetConfig> = {},
  caller = CALLER,
) {
  return layered(list, overrides, caller).endpoints.map((pick) => pick.instance.id);
}

/** Returns a copy of `list` in which the instances with these IDs are marked as unusable. */
function markUnusable(list: readonly Candidate[], ids: readonly string[]): Candidate[] {
  return list.map((candidate) =>
    ids.includes(candidate.instance.id) ? { ...candidate, isUsable: false } : candidate,
  );
}

describe('distribution of callers over servers', () => {
  function countCallersPerServer(servers: number, callers: number, subset: number): number[] {
    const list = makeCandidates(servers);
    const counts = new Map(list.map(({ instance: { id } }) => [id, 0]));
    for (let i = 0; i < callers; i++) {
      for (const id of getSelectedIds(list, { subset }, hash32(`caller ${i}`)))
        counts.set(id, counts.get(id)! + 1);
    }
    return [...counts.values()].sort((a, b) => a - b);
  }

  /**
   * The standard deviation should match that of a random choice, √(n p (1 − p)), which is the best
   * that uncoordinated callers can achieve.
   */
  test.each([
    { servers: 200, callers: 500, subset: 20, least: 35, most: 70, deviation: 6.4, chance: 6.7 },
    {
      servers: 200,
      callers: 5_000,
      subset: 20,
      least: 439,
      most: 550,
      deviation: 21.5,
      chance: 21.2,
    },
    { servers: 1_000, callers: 1_000, subset: 20, least: 7, most: 35, deviation: 4.5, chance: 4.4 },
  ])(
    '$callers callers spread over $servers servers as evenly as a random choice, with subsets of $subset',
    (row) => {
      const { servers, callers, subset } = row;
      const counts = countCallersPerServer(servers, callers, subset);
      const mean = (callers * subset) / servers;
      const variance = counts.reduce((sum, count) => sum + (count - mean) ** 2, 0) / servers;
      const share = subset / servers;
      expect({
        servers,
        callers,
        subset,
        least: counts[0],
        most: counts.at(-1),
        deviation: Number(Math.sqrt(variance).toFixed(1)),
        chance: Number(Math.sqrt(callers * share * (1 - share)).toFixed(1)),
      }).toEqual(row);
    },
  );
});

describe('subset stability', () => {
  const caseArbitrary = fc.record({
    count: fc.integer({ min: 1, max: 80 }),
    subset: fc.integer({ min: 1, max: 30 }),
    caller: fc.nat(2 ** 32 - 1),
    at: fc.nat(79),
    unhealthyIndexes: fc.uniqueArray(fc.nat(79), { maxLength: 5 }),
  });

  test('removing an instance replaces at most one entry of a subset, even if a few instances are unhealthy', async () => {
    await fc.assert(
      fc.property(
        caseArbitrary,
        ({ count, subset, caller, at: removedIndex, unhealthyIndexes }) => {
          const all = markUnusable(
            makeCandidates(count),
            unhealthyIndexes.map((i) => `i${i}`),
          );
          const withOneRemoved = all.toSpliced(removedIndex % count, 1);
          fc.pre(unhealthyIndexes.length * 2 < count - 1 && unhealthyIndexes.length < subset);
          const before = getSelectedIds(all, { subset }, caller);
          const after = getSelectedIds(withOneRemoved, { subset }, caller);
          expect(before).toHaveLength(
            Math.min(subset, count - unhealthyIndexes.filter((i) => i < count).length),
          );
          expect(before.filter((id) => !after.includes(id)).length).toBeLessThanOrEqual(1);
          expect(after.filter((id) => !before.includes(id)).length).toBeLessThanOrEqual(1);
        },
      ),
    );
  });

  test('a subset does not depend on the order of the instance list', () => {
    const list = makeCandidates(100);
    expect(getSelectedIds(list.toReversed()).toSorted()).toEqual(getSelectedIds(list).toSorted());
  });
});

describe('replacing unusable instances in a subset', () => {
  const list = makeCandidates(100);
  const subsetIds = getSelectedIds(list, { subset: 3 });

  test("an instance that is ejected for errors is replaced by another in the client's subset of instances", () => {
    const selectedIds = getSelectedIds(markUnusable(list, [subsetIds[1]!]), { subset: 3 });
    expect(selectedIds).toHaveLength(3);
    expect(subsetIds.filter((id) => selectedIds.includes(id))).toEqual([
      subsetIds[0],
      subsetIds[2],
    ]);
  });

  test("an instance that has timed out but is still listed stays in the client's subset of instances", () => {
    expect(
      getSelectedIds(
        makeCandidates(100, (i) => (`i${i}` === subsetIds[1] ? { suspect: true } : {})),
        { subset: 3 },
      ),
    ).toEqual(subsetIds);
  });

  test("an instance with a half-open circuit breaker is called in addition to the client's full subset of healthy instances", () => {
    const withHalfOpen = list.map((candidate) =>
      candidate.instance.id === subsetIds[1] ? { ...candidate, isHalfOpen: true } : candidate,
    );
    const selectedIds = getSelectedIds(withHalfOpen, { subset: 3 });
    expect(selectedIds).toHaveLength(4);
    expect(selectedIds).toEqual(expect.arrayContaining(subsetIds));
  });

  test('a client limited to one instance replaces it when it becomes unusable, and keeps spare instances for retries', () => {
    const [first] = getSelectedIds(list, { subset: 1 });
    const [second, ...remainingIds] = getSelectedIds(markUnusable(list, [first!]), { subset: 1 });
    expect(remainingIds).toEqual([]);
    expect(second).not.toBe(first);
    const spare = layered(list, { subset: 1 }).fallbacks.map((pick) => pick.instance.id);
    expect(spare).toHaveLength(9);
    expect(spare).toContain(second);
  });
});

describe('subsetting when every instance fails', () => {
  test('a caller tries at most twice its subset size when all instances fail', () => {
    const list = makeCandidates(1_000);
    const visitedIds = new Set<string>();
    let selection = layered(list);
    for (let round = 0; round < 50; round++) {
      for (const { instance: pickedInstance } of selection.endpoints)
        visitedIds.add(pickedInstance.id);
      selection = layered(markUnusable(list, [...visitedIds]));
    }
    expect(selection.isPanic).toBe(true);
    expect(visitedIds.size).toBe(40);
    expect(selection.endpoints).toHaveLength(40);
  });

  test('a client does not fall back to unhealthy instances (panic mode) while half of the instances it has tried are healthy', () => {
    const list = makeCandidates(1_000);
    const withSubsetUnhealthy = markUnusable(list, getSelectedIds(list));
    expect(layered(withSubsetUnhealthy)).toMatchObject({
      isPanic: false,
      endpoints: { length: 20 },
    });
  });
});

describe('subsetting with zones', () => {
  const zones = (i: number) => ({ zone: ['a', 'b', 'c'][i % 3]! });
  const list = makeCandidates(300, zones);
  const localCandidates = list.filter(({ instance: { zone } }) => zone === 'a');
  const count = (list: ReturnType<typeof layered>['endpoints'], zone: string) =>
    list.filter((pick) => pick.instance.zone === zone).length;

  test('a caller gets a subset of its own zone, and a spare subset of other zones for failover', () => {
    const { endpoints, fallbacks } = layered(list, { zone: 'a' });
    expect([endpoints.length, count(endpoints, 'a')]).toEqual([20, 20]);
    expect([fallbacks.length, count(fallbacks, 'a')]).toEqual([20, 0]);
    const ids = localCandidates.map(({ instance: { id } }) => id);
    const failed = layered(markUnusable(list, ids), { zone: 'a' });
    expect(failed.isPanic).toBe(false);
    expect(failed.endpoints).toEqual(fallbacks);
  });

  test('when a large zone fails, the client calls a subset of a small zone', () => {
    const lopsided = makeCandidates(300, (i) => ({ zone: i < 270 ? 'a' : 'b' }));
    const ids = lopsided.slice(0, 270).map(({ instance: { id } }) => id);
    const { endpoints, isPanic } = layered(markUnusable(lopsided, ids), { zone: 'a' });
    expect([endpoints.length, count(endpoints, 'b'), isPanic]).toEqual([20, 20, false]);
  });

  test('all instances of the local zone are used when it is smaller than the subset size', () => {
    const small = makeCandidates(300, (i) => ({ zone: i < 5 ? 'a' : 'b' }));
    expect(getSelectedIds(small, { zone: 'a' })).toEqual(['i0', 'i1', 'i2', 'i3', 'i4']);
    expect(getSelectedIds(small, { zone: 'nowhere' })).toHaveLength(20);
  });
});

test('a client picks a separate subset of instances for each failover group, such as primaries and replicas', () => {
  const role = (i: number) => ({ tags: { role: i % 2 === 0 ? 'primary' : 'replica' } });
  const list = makeCandidates(100, role);
  const failover = ['primary', 'replica'];
  const { endpoints, tier } = layered(list, { failover });
  expect([endpoints.length, tier]).toEqual([20, 'primary']);
  const primaries = list.filter((_, i) => i % 2 === 0).map(({ instance: { id } }) => id);
  const next = layered(markUnusable(list, primaries), { failover });
  expect([next.endpoints.length, next.tier]).toEqual([20, 'replica']);
  expect(getSelectedIds(list, { failover: 'oldest' })).toEqual(['i0']);
});

test("primaries with half-open circuit breakers get probe calls in addition to the client's subset of replicas", () => {
  const list = makeCandidates(100, (i) => ({ tags: { role: i < 3 ? 'primary' : 'replica' } }));
  const withHalfOpen = list.map((candidate, i) =>
    i < 3 ? { ...candidate, isHalfOpen: true } : candidate,
  );
  const { endpoints, fallbacks, inUse } = layered(withHalfOpen, {
    failover: ['primary', 'replica'],
    subset: 5,
  });
  expect([endpoints.length, fallbacks.length, inUse.length]).toEqual([3, 5, 8]);
  expect(inUse).toEqual([...endpoints, ...fallbacks]);
});

test("retries stay within the client's subset of instances while any of them is healthy", () => {
  const list = makeCandidates(100);
  const subsetIds = getSelectedIds(list, { subset: 3 });
  const withHalfOpen = list.map((candidate) =>
    candidate.instance.id === subsetIds[0] ? { ...candidate, isHalfOpen: true } : candidate,
  );
  const { endpoints, healthy } = layered(withHalfOpen, { subset: 3 });
  expect(healthy).toEqual(endpoints.filter((pick) => pick.instance.id !== subsetIds[0]));
});

test.each([0, 100, 1_000])('a subset size of %i selects all of 100 instances', (subset) => {
  expect(getSelectedIds(makeCandidates(100), { subset })).toHaveLength(100);
});

test.each([
  { subset: 20, ratio: 2.8 },
  { subset: 2, ratio: 1.7 },
])(
  'servers with three times the weight get the expected larger share with subsets of $subset',
  ({ subset, ratio }) => {
    const list = makeCandidates(200, (i) => ({ weight: i % 2 === 0 ? 300 : 100 }));
    const shares = { 100: 0, 300: 0 };
    for (let i = 0; i < 500; i++) {
      const { endpoints } = layered(list, { subset }, hash32(`caller ${i}`));
      const total = endpoints.reduce((sum, { weight }) => sum + weight, 0);
      for (const { weight } of endpoints) shares[weight as 100 | 300] += weight / total;
    }
    expect(Number((shares[300] / shares[100]).toFixed(1))).toBe(ratio);
  },
);
