/**
 * Tests the peak EWMA of latency: it rises at once, falls slowly, and decays when there are no
 * samples.
 */
import { describe, expect, test } from 'vitest';
import { PeakEwma } from '../../../../src/client/balancers/load-tracker.js';

function ewmaWithSamples(
  ...latencies: readonly (readonly [atMs: number, latencyMs: number])[]
): PeakEwma {
  const ewma = new PeakEwma();
  for (const [atMs, latencyMs] of latencies) ewma.add(latencyMs, atMs);
  return ewma;
}

describe('peak EWMA of latency', () => {
  test('the latency EWMA is NaN before the first sample', () => {
    expect(new PeakEwma().valueAt(1e9)).toBeNaN();
  });

  test('the latency EWMA takes the first sample, and any higher sample, immediately', () => {
    expect(ewmaWithSamples([0, 10]).valueAt(0)).toBe(10);
    expect(ewmaWithSamples([0, 10], [1, 500]).valueAt(1)).toBe(500);
  });

  test('the latency EWMA moves about two thirds of the way to a lower sample after five seconds', () => {
    expect(ewmaWithSamples([0, 100], [5_000, 10]).valueAt(5_000)).toBeCloseTo(
      100 / Math.E + 10 * (1 - 1 / Math.E),
    );
    expect(ewmaWithSamples([0, 100], [1, 10]).valueAt(1)).toBeCloseTo(100, 0);
  });

  test('the latency EWMA decays when no more samples arrive', () => {
    expect(ewmaWithSamples([0, 100]).valueAt(10_000)).toBeCloseTo(100 / Math.E ** 2);
  });

  test('the latency EWMA jumps to a sample that exceeds its decayed value, even if the sample is below the earlier peak', () => {
    expect(ewmaWithSamples([0, 100], [20_000, 20]).valueAt(20_000)).toBe(20);
  });

  test('the latency EWMA keeps its value when the clock stalls or goes backwards', () => {
    expect(ewmaWithSamples([5, 100], [5, 10]).valueAt(5)).toBe(100);
    expect(ewmaWithSamples([50, 100], [5, 10]).valueAt(5)).toBe(100);
    expect(ewmaWithSamples([50, 100], [5, 200], [50, 1]).valueAt(50)).toBe(200);
  });

  test('the latency EWMA ignores NaN, negative and infinite samples', () => {
    const invalidSamples = [Number.NaN, -1, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
    for (const latencyMs of invalidSamples)
      expect(ewmaWithSamples([0, 10], [1, latencyMs]).valueAt(0)).toBe(10);
    expect(ewmaWithSamples([0, Number.NaN]).valueAt(0)).toBeNaN();
  });
});
