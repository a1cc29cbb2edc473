/**
 * Tests the latency-aware power-of-two-choices policy: slow instances are avoided, a new instance
 * is probed with one request, and no instance is starved.
 */
import { beforeEach, describe, expect, test } from 'vitest';
import type { Picker, WeightedEndpoint } from '../../../../src/client/balancers/balancer.js';
import { createP2cEwma } from '../../../../src/client/balancers/p2c.js';
import { countsOf, deviations, equals, idOf, Lists, picksOf, seeded, terms } from './support.js';

let nowMs = 0;
beforeEach(() => {
  nowMs = 0;
});

function policy() {
  return createP2cEwma(terms({ nowMs: () => nowMs }));
}

function answered(
  picks: readonly WeightedEndpoint[],
  latencyMs: number,
): readonly WeightedEndpoint[] {
  for (const { load } of picks) load.latency.add(latencyMs, nowMs);
  return picks;
}

interface Run {
  readonly picks: readonly WeightedEndpoint[];
  readonly picker: Picker;
  /** Returns the latency of one request to the given instance. */
  latencyOf(id: string): number;
  readonly perMs: number;
  readonly forMs: number;
}

/**
 * Simulates requests at a constant rate. Returns the instance and latency of each, in completion
 * order.
 */
function run({ picker, latencyOf, perMs, forMs }: Run): { id: string; latencyMs: number }[] {
  const underWay: { pick: WeightedEndpoint; endsMs: number; latencyMs: number }[] = [];
  const answers: { id: string; latencyMs: number }[] = [];
  for (const endMs = nowMs + forMs; nowMs < endMs; nowMs++) {
    for (let i = underWay.length - 1; i >= 0; i--) {
      const { pick, endsMs, latencyMs } = underWay[i]!;
      if (endsMs > nowMs) continue;
      underWay.splice(i, 1);
      pick.load.active--;
      pick.load.latency.add(latencyMs, nowMs);
      answers.push({ id: pick.instance.id, latencyMs });
    }
    for (let i = 0; i < perMs; i++) {
      const pick = picker.pick()!;
      const latencyMs = latencyOf(pick.instance.id);
      pick.load.active++;
      underWay.push({ pick, endsMs: nowMs + latencyMs, latencyMs });
    }
  }
  // Release the requests that are still in flight, or they would be counted forever.
  for (const { pick } of underWay) pick.load.active--;
  return answers;
}

function p99Of(answers: readonly { readonly latencyMs: number }[]): number {
  const latencies = answers.map(({ latencyMs }) => latencyMs).sort((a, b) => a - b);
  return latencies[Math.floor(latencies.length * 0.99)]!;
}

describe('p2c-ewma', () => {
  test('p2c-ewma prefers the faster instance until its in-flight requests make it the costlier one', () => {
    const picks = picksOf({ quick: 100, slow: 100 });
    answered(picks.slice(0, 1), 8);
    answered(picks.slice(1), 99);
    const picker = policy().createPicker(picks);
    expect(countsOf(picker, 50)).toEqual(new Map([['quick', 50]]));
    picks[0]!.load.active = 12; // 9 × 13 > 100 × 1
    expect(countsOf(picker, 20)).toEqual(new Map([['slow', 20]]));
    picks[0]!.load.active = 10; // 9 × 11 < 100 × 1
    expect(countsOf(picker, 20)).toEqual(new Map([['quick', 20]]));
  });

  test('p2c-ewma scales in-flight requests by instance weight', () => {
    const picks = answered(picksOf({ heavy: 400, light: 100 }), 10);
    picks[0]!.load.active = 2;
    const picker = policy().createPicker(picks);
    // When both draws select the light instance, it is picked regardless of cost.
    expect(countsOf(picker, 90).get('light') ?? 0).toBeLessThan(10);
    picks[0]!.load.active = 5;
    expect(countsOf(picker, 90)).toEqual(new Map([['light', 90]]));
  });

  test('p2c-ewma distributes picks by weight among idle instances of equal latency', () => {
    const picker = policy().createPicker(answered(picksOf({ heavy: 300, light: 100 }), 10));
    expect(deviations(countsOf(picker, 8_000).get('light')!, 8_000, 0.25)).toBeLessThan(4.5);
  });

  test('p2c-ewma probes a new instance soon, with only one request until it responds', () => {
    const view = new Lists();
    const balancing = policy();
    answered(view.equal(9), 5);
    const picks = [...view.equal(9), ...view.of({ newcomer: 100 })];
    const picker = balancing.createPicker(picks);
    const herd: (string | undefined)[] = [];
    for (let i = 0; i < 1_000; i++) {
      const pick = picker.pick()!;
      pick.load.active++;
      herd.push(idOf(pick));
    }
    expect(herd.filter((id) => id === 'newcomer')).toHaveLength(1);
    expect(herd.indexOf('newcomer')).toBeLessThan(30);
  });

  test('p2c-ewma spreads requests evenly while no instance has responded yet', () => {
    const picks = equals(10);
    const picker = policy().createPicker(picks);
    for (let i = 0; i < 100; i++) picker.pick()!.load.active++;
    const active = picks.map(({ load }) => load.active);
    expect(Math.max(...active) - Math.min(...active)).toBeLessThanOrEqual(4);
  });

  test('p2c-ewma keeps one slow server of ten out of the p99, and uses it again after it recovers', () => {
    const picks = equals(10);
    let slowMs = 500;
    const picker = policy().createPicker(picks);
    const latencyOf = (id: string): number => (id === 'i3' ? slowMs : 5);
    run({ picks, picker, latencyOf, perMs: 2, forMs: 2_000 });
    const sick = run({ picks, picker, latencyOf, perMs: 2, forMs: 10_000 });
    expect(p99Of(sick)).toBe(5);
    expect(sick.filter(({ id }) => id === 'i3').length).toBeGreaterThan(0);
    slowMs = 5;
    run({ picks, picker, latencyOf, perMs: 2, forMs: 40_000 });
    const well = run({ picks, picker, latencyOf, perMs: 2, forMs: 5_000 });
    expect(well.filter(({ id }) => id === 'i3').length / well.length).toBeGreaterThan(0.05);
  });

  test.each([1, 2])(
    'p2c-ewma keeps p99 within 1.2x of the baseline when one server of ten is 10x slower, at %i requests per ms',
    (perMs) => {
      const random = seeded(7);
      const picks = equals(10);
      let factor = 1;
      const latencyOf = (id: string): number => {
        const tail = -Math.log(1 - random.below(2 ** 30) / 2 ** 30);
        return (id === 'i3' ? factor : 1) * 5 * (1 + tail);
      };
      const load = { picks, picker: policy().createPicker(picks), latencyOf, perMs };
      run({ ...load, forMs: 1_000 });
      const well = p99Of(run({ ...load, forMs: 10_000 }));
      factor = 10;
      run({ ...load, forMs: 500 });
      expect(p99Of(run({ ...load, forMs: 20_000 })) / well).toBeLessThan(1.2);
    },
  );

  test('p2c-ewma forces a pick of an instance unused for one second, at most once per 200 picks', () => {
    const picks = picksOf({ quick: 100, slow: 100 });
    answered(picks.slice(0, 1), 1);
    answered(picks.slice(1), 1e6);
    const picker = policy().createPicker(picks);
    const forced: number[] = [];
    for (nowMs = 0; nowMs < 5_000; nowMs++) if (idOf(picker.pick()) === 'slow') forced.push(nowMs);
    expect(forced).toEqual([199, 1_199, 2_199, 3_199, 4_199]);
    nowMs = 1e6;
    answered(picks.slice(0, 1), 1);
    answered(picks.slice(1), 1e6);
    const seldom = Array.from({ length: 800 }, () => {
      nowMs += 2_000;
      answered(picks.slice(0, 1), 1);
      answered(picks.slice(1), 1e6);
      return idOf(picker.pick());
    });
    expect(seldom.filter((id) => id === 'slow')).toHaveLength(4);
  });

  test('p2c-ewma never forces a pick of an instance that has a request in flight, since it may be hung', () => {
    const picks = answered(picksOf({ quick: 100, hangs: 100 }), 1);
    picks[1]!.load.active = 1;
    const picker = policy().createPicker(picks);
    for (nowMs = 0; nowMs < 5_000; nowMs++) expect(idOf(picker.pick())).toBe('quick');
  });

  test('p2c-ewma remembers when each instance was last used across list updates', () => {
    const view = new Lists();
    const balancing = policy();
    const weights = { quick: 100, slow: 100 };
    answered(view.of({ quick: 100 }), 1);
    answered(view.of({ slow: 100 }), 1e6);
    const forced: number[] = [];
    for (nowMs = 0; nowMs < 2_000; nowMs++) {
      if (idOf(balancing.createPicker(view.of(weights)).pick()) === 'slow') forced.push(nowMs);
    }
    expect(forced).toEqual([199, 1_199]);
  });
});
