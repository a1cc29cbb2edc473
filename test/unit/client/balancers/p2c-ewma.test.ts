/**
 * Tests the latency-aware power-of-two-choices policy: slow instances are avoided, a new instance
 * is probed with one request, and no instance is starved.
 */
import { beforeEach, describe, expect, test } from 'vitest';
import { createP2cEwma } from '../../../../src/client/balancers/p2c.js';
import type {
  Picker,
  WeightedEndpoint,
} from '../../../../src/client/balancers/policy-interfaces.js';
import {
  countPicks,
  equalWeightPicks,
  getPickedId,
  PickLists,
  policyOptions,
  seededRandom,
  weightedPicks,
  zScore,
} from './support.js';

let nowMs = 0;
beforeEach(() => {
  nowMs = 0;
});

function createEwmaPolicy() {
  return createP2cEwma(policyOptions({ nowMs: () => nowMs }));
}

function recordLatency(
  picks: readonly WeightedEndpoint[],
  latencyMs: number,
): readonly WeightedEndpoint[] {
  for (const { load } of picks) load.latency.add(latencyMs, nowMs);
  return picks;
}

interface SimulationOptions {
  readonly picks: readonly WeightedEndpoint[];
  readonly picker: Picker;
  /** Returns the latency of one request to the given instance. */
  getLatencyMs(id: string): number;
  readonly perMs: number;
  readonly forMs: number;
}

/**
 * Simulates requests at a constant rate. Returns the instance and latency of each, in completion
 * order.
 */
function simulateTraffic({
  picker,
  getLatencyMs,
  perMs,
  forMs,
}: SimulationOptions): { id: string; latencyMs: number }[] {
  const inFlight: { pick: WeightedEndpoint; completesAtMs: number; latencyMs: number }[] = [];
  const responses: { id: string; latencyMs: number }[] = [];
  for (const endMs = nowMs + forMs; nowMs < endMs; nowMs++) {
    for (let i = inFlight.length - 1; i >= 0; i--) {
      const { pick, completesAtMs, latencyMs } = inFlight[i]!;
      if (completesAtMs > nowMs) continue;
      inFlight.splice(i, 1);
      pick.load.active--;
      pick.load.latency.add(latencyMs, nowMs);
      responses.push({ id: pick.instance.id, latencyMs });
    }
    for (let i = 0; i < perMs; i++) {
      const pick = picker.pick()!;
      const latencyMs = getLatencyMs(pick.instance.id);
      pick.load.active++;
      inFlight.push({ pick, completesAtMs: nowMs + latencyMs, latencyMs });
    }
  }
  // Release the requests that are still in flight, or they would be counted forever.
  for (const { pick } of inFlight) pick.load.active--;
  return responses;
}

function computeP99(responses: readonly { readonly latencyMs: number }[]): number {
  const latencies = responses.map(({ latencyMs }) => latencyMs).sort((a, b) => a - b);
  return latencies[Math.floor(latencies.length * 0.99)]!;
}

describe('p2c-ewma', () => {
  test('p2c-ewma prefers the faster instance until its in-flight requests make it the costlier one', () => {
    const picks = weightedPicks({ quick: 100, slow: 100 });
    recordLatency(picks.slice(0, 1), 8);
    recordLatency(picks.slice(1), 99);
    const picker = createEwmaPolicy().createPicker(picks);
    expect(countPicks(picker, 50)).toEqual(new Map([['quick', 50]]));
    picks[0]!.load.active = 12; // The fast instance now costs 9 ms × 13 requests, more than the slow one's 100 ms × 1.
    expect(countPicks(picker, 20)).toEqual(new Map([['slow', 20]]));
    picks[0]!.load.active = 10; // The fast instance now costs 9 ms × 11 requests, less than the slow one's 100 ms × 1.
    expect(countPicks(picker, 20)).toEqual(new Map([['quick', 20]]));
  });

  test('p2c-ewma scales in-flight requests by instance weight', () => {
    const picks = recordLatency(weightedPicks({ heavy: 400, light: 100 }), 10);
    picks[0]!.load.active = 2;
    const picker = createEwmaPolicy().createPicker(picks);
    // The low-weight instance still gets a few picks: it wins whenever both random draws select it.
    expect(countPicks(picker, 90).get('light') ?? 0).toBeLessThan(10);
    picks[0]!.load.active = 5;
    expect(countPicks(picker, 90)).toEqual(new Map([['light', 90]]));
  });

  test('p2c-ewma distributes picks by weight among idle instances of equal latency', () => {
    const picker = createEwmaPolicy().createPicker(
      recordLatency(weightedPicks({ heavy: 300, light: 100 }), 10),
    );
    expect(zScore(countPicks(picker, 8_000).get('light')!, 8_000, 0.25)).toBeLessThan(4.5);
  });

  test('p2c-ewma probes a new instance soon, with only one request until it responds', () => {
    const lists = new PickLists();
    const ewmaPolicy = createEwmaPolicy();
    recordLatency(lists.withEqualWeights(9), 5);
    const picks = [...lists.withEqualWeights(9), ...lists.fromWeights({ newcomer: 100 })];
    const picker = ewmaPolicy.createPicker(picks);
    const pickedIds: (string | undefined)[] = [];
    for (let i = 0; i < 1_000; i++) {
      const pick = picker.pick()!;
      pick.load.active++;
      pickedIds.push(getPickedId(pick));
    }
    expect(pickedIds.filter((id) => id === 'newcomer')).toHaveLength(1);
    expect(pickedIds.indexOf('newcomer')).toBeLessThan(30);
  });

  test('p2c-ewma spreads requests evenly while no instance has responded yet', () => {
    const picks = equalWeightPicks(10);
    const picker = createEwmaPolicy().createPicker(picks);
    for (let i = 0; i < 100; i++) picker.pick()!.load.active++;
    const active = picks.map(({ load }) => load.active);
    expect(Math.max(...active) - Math.min(...active)).toBeLessThanOrEqual(4);
  });

  test('p2c-ewma keeps one slow server of ten out of the p99, and uses it again after it recovers', () => {
    const picks = equalWeightPicks(10);
    let slowMs = 500;
    const picker = createEwmaPolicy().createPicker(picks);
    const getLatencyMs = (id: string): number => (id === 'i3' ? slowMs : 5);
    simulateTraffic({ picks, picker, getLatencyMs, perMs: 2, forMs: 2_000 });
    const degradedResponses = simulateTraffic({
      picks,
      picker,
      getLatencyMs,
      perMs: 2,
      forMs: 10_000,
    });
    expect(computeP99(degradedResponses)).toBe(5);
    expect(degradedResponses.filter(({ id }) => id === 'i3').length).toBeGreaterThan(0);
    slowMs = 5;
    simulateTraffic({ picks, picker, getLatencyMs, perMs: 2, forMs: 40_000 });
    const recoveredResponses = simulateTraffic({
      picks,
      picker,
      getLatencyMs,
      perMs: 2,
      forMs: 5_000,
    });
    expect(
      recoveredResponses.filter(({ id }) => id === 'i3').length / recoveredResponses.length,
    ).toBeGreaterThan(0.05);
  });

  test.each([1, 2])(
    'p2c-ewma keeps p99 within 1.2x of the baseline when one server of ten is 10x slower, at %i requests per ms',
    (perMs) => {
      const random = seededRandom(7);
      const picks = equalWeightPicks(10);
      let factor = 1;
      const getLatencyMs = (id: string): number => {
        const tail = -Math.log(1 - random.below(2 ** 30) / 2 ** 30);
        return (id === 'i3' ? factor : 1) * 5 * (1 + tail);
      };
      const load = { picks, picker: createEwmaPolicy().createPicker(picks), getLatencyMs, perMs };
      simulateTraffic({ ...load, forMs: 1_000 });
      const baselineP99 = computeP99(simulateTraffic({ ...load, forMs: 10_000 }));
      factor = 10;
      simulateTraffic({ ...load, forMs: 500 });
      expect(computeP99(simulateTraffic({ ...load, forMs: 20_000 })) / baselineP99).toBeLessThan(
        1.2,
      );
    },
  );

  test('p2c-ewma sends a probe request to an instance unused for one second, at most once per 200 picks', () => {
    const picks = weightedPicks({ quick: 100, slow: 100 });
    recordLatency(picks.slice(0, 1), 1);
    recordLatency(picks.slice(1), 1e6);
    const picker = createEwmaPolicy().createPicker(picks);
    const forcedPickTimes: number[] = [];
    for (nowMs = 0; nowMs < 5_000; nowMs++)
      if (getPickedId(picker.pick()) === 'slow') forcedPickTimes.push(nowMs);
    expect(forcedPickTimes).toEqual([199, 1_199, 2_199, 3_199, 4_199]);
    nowMs = 1e6;
    recordLatency(picks.slice(0, 1), 1);
    recordLatency(picks.slice(1), 1e6);
    const infrequentPicks = Array.from({ length: 800 }, () => {
      nowMs += 2_000;
      recordLatency(picks.slice(0, 1), 1);
      recordLatency(picks.slice(1), 1e6);
      return getPickedId(picker.pick());
    });
    expect(infrequentPicks.filter((id) => id === 'slow')).toHaveLength(4);
  });

  test('p2c-ewma sends no probe request to an instance that has a request in flight, since that instance may be hung', () => {
    const picks = recordLatency(weightedPicks({ quick: 100, hangs: 100 }), 1);
    picks[1]!.load.active = 1;
    const picker = createEwmaPolicy().createPicker(picks);
    for (nowMs = 0; nowMs < 5_000; nowMs++) expect(getPickedId(picker.pick())).toBe('quick');
  });

  test('p2c-ewma remembers when each instance was last used across list updates', () => {
    const lists = new PickLists();
    const ewmaPolicy = createEwmaPolicy();
    const weights = { quick: 100, slow: 100 };
    recordLatency(lists.fromWeights({ quick: 100 }), 1);
    recordLatency(lists.fromWeights({ slow: 100 }), 1e6);
    const forcedPickTimes: number[] = [];
    for (nowMs = 0; nowMs < 2_000; nowMs++) {
      if (getPickedId(ewmaPolicy.createPicker(lists.fromWeights(weights)).pick()) === 'slow')
        forcedPickTimes.push(nowMs);
    }
    expect(forcedPickTimes).toEqual([199, 1_199]);
  });
});
