/** Builders for test rollouts and for the call reports that a rollout is evaluated against. */
import { initialBaseline } from '../../src/catalog/rollout-baseline.js';
import { DEFAULT_LIMITS } from '../../src/catalog/rollout-verdict.js';
import { CallTimes } from '../../src/lib/latency-histogram.js';
import {
  type Fared,
  faredOf,
  type SideCalls,
  type SplitReport,
} from '../../src/model/call-stats.js';
import type { Baseline, Rollout } from '../../src/model/rollout.js';

export const EVERY_MS = 600_000;

interface Results {
  readonly failures?: number;
  readonly clientErrors?: number;
  readonly ms?: number;
}

const STEPS_BY_MS = new Map<number, number>();

/** Builds call stats for requests that all had the same latency. */
export function calls(requests: number, results: Results = {}): Fared {
  if (requests === 0) return faredOf();
  const { failures = 0, clientErrors = 0, ms = 10 } = results;
  if (!STEPS_BY_MS.has(ms)) {
    const one = new CallTimes();
    one.add(ms, false);
    STEPS_BY_MS.set(ms, one.steps[0]!);
  }
  const maxUs = ms * 1_000;
  const steps = [STEPS_BY_MS.get(ms)!, requests];
  const times = { failures, clientErrors, sumUs: requests * maxUs, maxUs, steps };
  return { requests, failures, clientErrors, times };
}

/** Builds one split report per entry, each with a distinct client identity. */
export function reportsOf(sides: readonly SideCalls[]): SplitReport[] {
  return sides.map((each, i) => ({ identityHash: i + 1, old: each.old, new: each.new }));
}

/** Builds the baseline of a service from its totals only, without per-identity reports. */
export function baseline(requests: number, results: Results = {}, callers = 0): Baseline {
  const { failures = 0, clientErrors = 0, ms = 10 } = results;
  return initialBaseline({ requests, failures, clientErrors, medianMs: ms, callers }, []);
}

export const START: Rollout = {
  split: { tag: 'version', value: '8', weight: 1, seed: 'x' },
  state: 'running',
  steps: [1, 5, 25, 100],
  everyMs: EVERY_MS,
  since: 1_700_000_000_000,
  baseline: baseline(10_000, { failures: 10 }),
  limits: DEFAULT_LIMITS,
  requiresVerify: false,
  reason: '',
};
