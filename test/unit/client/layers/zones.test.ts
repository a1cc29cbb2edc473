/**
 * Tests how zone-aware routing divides load between the local zone and remote zones, with examples
 * and against a separate implementation of the load-sharing formula.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type Candidate,
  selectCandidates,
} from '../../../../src/client/balancers/candidate-selection.js';
import { LoadTracker } from '../../../../src/client/balancers/load-tracker.js';
import type { WeightedEndpoint } from '../../../../src/client/balancers/policy-interfaces.js';
import { instance } from '../../../support/builders/instance.js';

interface InstanceSetup {
  readonly zone: string;
  readonly weight?: number;
  readonly isUsable?: boolean;
}

const loads = new LoadTracker();

function makeCandidates(setups: readonly InstanceSetup[]): Candidate[] {
  return setups.map(({ zone, weight = 100, isUsable = true }, i) => ({
    instance: instance({ id: `i${i}`, zone, weight }),
    load: loads.getOrCreate(`i${i}`),
    weight,
    isUsable,
    isHalfOpen: false,
  }));
}

function inZone(zone: string, count: number, isUsable = true): InstanceSetup[] {
  return Array.from({ length: count }, () => ({ zone, isUsable }));
}

function layered(
  setups: readonly InstanceSetup[],
  overrides: { zone?: string; overprovisioning?: number } = {},
) {
  const config = { zone: 'here', overprovisioning: 140, failover: undefined };
  return selectCandidates(makeCandidates(setups), { ...config, ...overrides });
}

function computeZoneShares(picks: readonly WeightedEndpoint[]): Record<string, number> {
  const total = picks.reduce((runningTotal, { weight }) => runningTotal + weight, 0);
  const result: Record<string, number> = {};
  for (const { instance: entry, weight } of picks) {
    result[entry.zone] = (result[entry.zone] ?? 0) + weight / total;
  }
  return result;
}

describe('zone-aware routing', () => {
  test('all traffic stays in a healthy local zone, and remote instances are kept as spares for retries', () => {
    const { endpoints, fallbacks } = layered([...inZone('here', 3), ...inZone('there', 5)]);
    expect(endpoints.map(({ instance: { zone } }) => zone)).toEqual(['here', 'here', 'here']);
    expect(fallbacks.length).toBe(5);
  });

  test.each([
    [10, 0, 1, 'all are healthy'],
    [8, 2, 1, 'enough: 140 × 0.8 > 100'],
    [5, 5, 0.7, '140 × 0.5'],
    [1, 9, 0.14, '140 × 0.1'],
  ])(
    'a local zone with %i healthy and %i unhealthy instances gets %f of the traffic: %s',
    (healthy, unhealthy, share) => {
      const setups = [
        ...inZone('here', healthy),
        ...inZone('here', unhealthy, false),
        ...inZone('there', 4),
      ];
      const result = computeZoneShares(layered(setups).endpoints);
      expect(result.here).toBeCloseTo(share, 12);
      expect(result.there ?? 0).toBeCloseTo(1 - share, 12);
    },
  );

  test('all traffic goes to other zones when the local zone has no healthy instance', () => {
    for (const local of [inZone('here', 3, false), []]) {
      const result = computeZoneShares(
        layered([...local, ...inZone('there', 3), ...inZone('else', 1)]).endpoints,
      );
      expect(result).toEqual({ there: 0.75, else: 0.25 });
    }
  });

  test('all traffic stays in the local zone when there is no other zone', () => {
    const result = layered([...inZone('here', 1), ...inZone('here', 9, false)]);
    expect([result.endpoints.length, result.fallbacks.length]).toEqual([1, 0]);
  });

  test('zones are ignored when the caller has no zone', () => {
    const setups = [...inZone('here', 1), ...inZone('', 1), ...inZone('there', 2)];
    expect(computeZoneShares(layered(setups, { zone: '' }).endpoints)).toEqual({
      here: 0.25,
      '': 0.25,
      there: 0.5,
    });
  });

  test('the health of a zone is measured by weight, not by instance count', () => {
    const setups = [
      { zone: 'here', weight: 300, isUsable: false },
      { zone: 'here', weight: 100 },
      { zone: 'there', weight: 100 },
    ];
    expect(computeZoneShares(layered(setups).endpoints).here).toBeCloseTo(0.35, 12);
  });

  test('the local zone is preferred even when all instances are ejected', () => {
    const ejected = makeCandidates([...inZone('here', 1), ...inZone('there', 2)]).map((entry) => ({
      ...entry,
      isUsable: false,
    }));
    const config = { zone: 'here', overprovisioning: 100, failover: undefined };
    expect(computeZoneShares(selectCandidates(ejected, config).endpoints)).toEqual({ here: 1 });
  });

  test('zone-aware routing handles 1,000 zones with 20,000 instances', () => {
    const setups = Array.from({ length: 20_000 }, (_, i) => ({
      zone: `z${i % 1_000}`,
      isUsable: i % 2_000 !== 0,
    }));
    const result = computeZoneShares(layered(setups, { zone: 'z0' }).endpoints);
    expect(Object.keys(result).length).toBe(1_000);
    expect(result.z0).toBeCloseTo(0.7, 9);
    expect(result.z1).toBeCloseTo(0.3 / 999, 9);
  });

  test("for random inputs, the local zone's traffic share is its healthy fraction times the overprovisioning factor, up to 100%", async () => {
    const setupArbitrary = fc.record({
      zone: fc.constantFrom('here', 'there', 'else', ''),
      weight: fc.oneof(
        fc.integer({ min: 1, max: 1_000 }),
        fc.double({ min: 1e-3, max: 1e5, noNaN: true }),
      ),
      isUsable: fc.boolean(),
    });
    await fc.assert(
      fc.property(
        fc.array(setupArbitrary, { minLength: 1, maxLength: 40 }),
        fc.integer({ min: 100, max: 400 }),
        (setups, overprovisioningPercent) => {
          const sumWeights = (group: readonly InstanceSetup[]): number =>
            group.reduce((total, { weight = 0 }) => total + weight, 0);
          const healthy = setups.filter(({ isUsable }) => isUsable);
          const local = healthy.filter(({ zone }) => zone === 'here');
          const remote = healthy.filter(({ zone }) => zone !== 'here');
          fc.pre(healthy.length > 0);
          const localTotalWeight = sumWeights(setups.filter(({ zone }) => zone === 'here'));
          const expectedLocalShare =
            remote.length === 0
              ? 1
              : Math.min(
                  1,
                  ((overprovisioningPercent / 100) * sumWeights(local)) / (localTotalWeight || 1),
                );
          const result = computeZoneShares(
            layered(setups, { overprovisioning: overprovisioningPercent }).endpoints,
          );
          expect(Math.abs((result.here ?? 0) - expectedLocalShare)).toBeLessThan(1e-9);
          for (const zone of ['there', 'else', '']) {
            const zoneFraction =
              sumWeights(remote.filter((entry) => entry.zone === zone)) / (sumWeights(remote) || 1);
            expect(
              Math.abs((result[zone] ?? 0) - (1 - expectedLocalShare) * zoneFraction),
            ).toBeLessThan(1e-9);
          }
        },
      ),
    );
  });
});
