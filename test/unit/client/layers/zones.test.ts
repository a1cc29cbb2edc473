/**
 * Tests how zone-aware routing divides load between the local zone and remote zones, including
 * against an independent version of the formula.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { WeightedEndpoint } from '../../../../src/client/balancers/balancer.js';
import {
  type Candidate,
  selectCandidates,
} from '../../../../src/client/balancers/candidate-selection.js';
import { LoadTracker } from '../../../../src/client/balancers/loads.js';
import { instance } from '../../../support/instance.js';

interface Told {
  readonly zone: string;
  readonly weight?: number;
  readonly isUsable?: boolean;
}

const loads = new LoadTracker();

function candidates(told: readonly Told[]): Candidate[] {
  return told.map(({ zone, weight = 100, isUsable = true }, i) => ({
    instance: instance({ id: `i${i}`, zone, weight }),
    load: loads.getOrCreate(`i${i}`),
    weight,
    isUsable,
    isHalfOpen: false,
  }));
}

function many(zone: string, count: number, isUsable = true): Told[] {
  return Array.from({ length: count }, () => ({ zone, isUsable }));
}

function layered(
  told: readonly Told[],
  changes: { zone?: string; overprovisioning?: number } = {},
) {
  const terms = { zone: 'here', overprovisioning: 140, failover: undefined, panicPercent: 0 };
  return selectCandidates(candidates(told), { ...terms, ...changes });
}

function shares(picks: readonly WeightedEndpoint[]): Record<string, number> {
  const total = picks.reduce((sum, { weight }) => sum + weight, 0);
  const found: Record<string, number> = {};
  for (const { instance: each, weight } of picks) {
    found[each.zone] = (found[each.zone] ?? 0) + weight / total;
  }
  return found;
}

describe('zone-aware routing', () => {
  test('all traffic stays in a healthy local zone, and remote instances are kept as spares for retries', () => {
    const { endpoints, fallbacks } = layered([...many('here', 3), ...many('there', 5)]);
    expect(endpoints.map(({ instance: { zone } }) => zone)).toEqual(['here', 'here', 'here']);
    expect(fallbacks.length).toBe(5);
  });

  test.each([
    [10, 0, 1, 'all are healthy'],
    [8, 2, 1, 'enough: 140 × 0.8 > 100'],
    [5, 5, 0.7, '140 × 0.5'],
    [1, 9, 0.14, '140 × 0.1'],
  ])('a local zone with %i healthy and %i unhealthy instances gets %f of the traffic: %s', (fit, unfit, share) => {
    const told = [...many('here', fit), ...many('here', unfit, false), ...many('there', 4)];
    const found = shares(layered(told).endpoints);
    expect(found.here).toBeCloseTo(share, 12);
    expect(found.there ?? 0).toBeCloseTo(1 - share, 12);
  });

  test('all traffic goes to other zones when the local zone has no healthy instance', () => {
    for (const near of [many('here', 3, false), []]) {
      const found = shares(layered([...near, ...many('there', 3), ...many('else', 1)]).endpoints);
      expect(found).toEqual({ there: 0.75, else: 0.25 });
    }
  });

  test('all traffic stays in the local zone when there is no other zone', () => {
    const found = layered([...many('here', 1), ...many('here', 9, false)]);
    expect([found.endpoints.length, found.fallbacks.length]).toEqual([1, 0]);
  });

  test('zones are ignored when the caller has no zone', () => {
    const told = [...many('here', 1), ...many('', 1), ...many('there', 2)];
    expect(shares(layered(told, { zone: '' }).endpoints)).toEqual({
      here: 0.25,
      '': 0.25,
      there: 0.5,
    });
  });

  test('the health of a zone is measured by weight, not by instance count', () => {
    const told = [
      { zone: 'here', weight: 300, isUsable: false },
      { zone: 'here', weight: 100 },
      { zone: 'there', weight: 100 },
    ];
    expect(shares(layered(told).endpoints).here).toBeCloseTo(0.35, 12);
  });

  test('the local zone is preferred even when all instances are ejected', () => {
    const ejected = candidates([...many('here', 1), ...many('there', 2)]).map((each) => ({
      ...each,
      isUsable: false,
    }));
    const terms = { zone: 'here', overprovisioning: 100, failover: undefined, panicPercent: 50 };
    expect(shares(selectCandidates(ejected, terms).endpoints)).toEqual({ here: 1 });
  });

  test('zone-aware routing handles 1,000 zones with 20,000 instances', () => {
    const told = Array.from({ length: 20_000 }, (_, i) => ({
      zone: `z${i % 1_000}`,
      isUsable: i % 2_000 !== 0,
    }));
    const found = shares(layered(told, { zone: 'z0' }).endpoints);
    expect(Object.keys(found).length).toBe(1_000);
    expect(found.z0).toBeCloseTo(0.7, 9);
    expect(found.z1).toBeCloseTo(0.3 / 999, 9);
  });

  test('zone shares match the overprovisioning formula for random inputs', () => {
    const one = fc.record({
      zone: fc.constantFrom('here', 'there', 'else', ''),
      weight: fc.oneof(
        fc.integer({ min: 1, max: 1_000 }),
        fc.double({ min: 1e-3, max: 1e5, noNaN: true }),
      ),
      isUsable: fc.boolean(),
    });
    fc.assert(
      fc.property(
        fc.array(one, { minLength: 1, maxLength: 40 }),
        fc.integer({ min: 100, max: 400 }),
        (told, over) => {
          const sum = (some: readonly Told[]): number =>
            some.reduce((total, { weight = 0 }) => total + weight, 0);
          const fit = told.filter(({ isUsable }) => isUsable);
          const near = fit.filter(({ zone }) => zone === 'here');
          const far = fit.filter(({ zone }) => zone !== 'here');
          fc.pre(fit.length > 0);
          const all = sum(told.filter(({ zone }) => zone === 'here'));
          const wanted =
            far.length === 0 ? 1 : Math.min(1, ((over / 100) * sum(near)) / (all || 1));
          const found = shares(layered(told, { overprovisioning: over }).endpoints);
          expect(Math.abs((found.here ?? 0) - wanted)).toBeLessThan(1e-9);
          for (const zone of ['there', 'else', '']) {
            const own = sum(far.filter((each) => each.zone === zone)) / (sum(far) || 1);
            expect(Math.abs((found[zone] ?? 0) - (1 - wanted) * own)).toBeLessThan(1e-9);
          }
        },
      ),
    );
  });
});
