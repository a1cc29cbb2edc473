/**
 * Tests the power-of-two-choices policy: it evens out load, follows the weights, and avoids hung
 * instances.
 */
import { describe, expect, test } from 'vitest';
import { createP2c } from '../../../../src/client/balancers/p2c.js';
import type {
  Picker,
  WeightedEndpoint,
} from '../../../../src/client/balancers/policy-interfaces.js';
import {
  countPicks,
  equalWeightPicks,
  getPickedId,
  policyOptions,
  seededRandom,
  weightedPicks,
} from './support.js';

function createPicker(picks: readonly WeightedEndpoint[]): Picker {
  return createP2c(policyOptions()).createPicker(picks);
}

/**
 * Keeps `concurrency` requests in flight, completing them in random order. Returns the mean number
 * in flight per instance.
 */
function measureMeanInFlight(picks: readonly WeightedEndpoint[], concurrency: number): number[] {
  const picker = createPicker(picks);
  const random = seededRandom(9);
  const inFlight = Array.from({ length: concurrency }, () => startRequest(picker));
  const sums = picks.map(() => 0);
  const rounds = 20_000;
  for (let round = 0; round < rounds; round++) {
    const completedIndex = random.below(concurrency);
    inFlight[completedIndex]!.load.active--;
    inFlight[completedIndex] = startRequest(picker);
    for (let i = 0; i < picks.length; i++) sums[i]! += picks[i]!.load.active;
  }
  return sums.map((sum) => sum / rounds);
}

function startRequest(picker: Picker): WeightedEndpoint {
  const pick = picker.pick()!;
  pick.load.active++;
  return pick;
}

describe('p2c', () => {
  test('p2c spreads in-flight requests evenly', () => {
    const picks = equalWeightPicks(10);
    const picker = createPicker(picks);
    for (let i = 0; i < 1_000; i++) startRequest(picker);
    const active = picks.map(({ load }) => load.active);
    expect(Math.max(...active) - Math.min(...active)).toBeLessThanOrEqual(4);
  });

  test('p2c always picks the idle instance out of two', () => {
    const picks = weightedPicks({ hangs: 100, well: 100 });
    picks[0]!.load.active = 1;
    const picker = createPicker(picks);
    expect([...countPicks(picker, 1_000)]).toEqual([['well', 1_000]]);
  });

  test('p2c avoids one hung instance out of ten', () => {
    const picks = equalWeightPicks(10);
    picks[3]!.load.active = 50;
    expect(countPicks(createPicker(picks), 10_000).get('i3')).toBeUndefined();
  });

  test('p2c prefers an idle low-weight instance to a hung high-weight one', () => {
    const picks = weightedPicks({ hangs: 300, well: 100 });
    picks[0]!.load.active = 100;
    expect([...countPicks(createPicker(picks), 1_000)]).toEqual([['well', 1_000]]);
  });

  test('p2c keeps preferring a high-weight instance that has only a few requests in flight', () => {
    const picks = weightedPicks({ heavy: 100, light: 1 });
    picks[0]!.load.active = 20;
    expect(countPicks(createPicker(picks), 10_000).get('light')).toBeLessThan(400);
  });

  test('p2c keeps in-flight requests proportional to the weights', () => {
    const weights = { a: 100, b: 200, c: 400 };
    const [a, b, c] = measureMeanInFlight(weightedPicks(weights), 70);
    expect(a).toBeGreaterThan(8);
    expect(a).toBeLessThan(12);
    expect(b).toBeGreaterThan(17);
    expect(b).toBeLessThan(23);
    expect(c).toBeGreaterThan(36);
    expect(c).toBeLessThan(44);
  });

  test('p2c compares load only among the instances that are not excluded', () => {
    const picks = weightedPicks({ a: 100, busy: 100, b: 100 });
    picks[1]!.load.active = 9;
    picks[0]!.load.active = 1;
    const picker = createPicker(picks);
    for (let i = 0; i < 100; i++)
      expect(getPickedId(picker.pick({ exclude: ['b'] }))).not.toBe('b');
    const counts = { a: 0, busy: 0 };
    for (let i = 0; i < 1_000; i++) counts[getPickedId(picker.pick({ exclude: ['b'] })) as 'a']++;
    expect(counts.busy).toBeLessThan(600);
  });
});
