/** Builders for test rollouts and for the call reports that a rollout is evaluated against. */

import { DEFAULT_LIMITS } from '../../../src/catalog/canary-analysis.js';
import { initialBaseline } from '../../../src/catalog/rollout-baseline.js';
import { CallTimes } from '../../../src/lib/latency-histogram.js';
import {
  type CallResults,
  type SplitReport,
  sumCallResults,
  type VersionCallResults,
} from '../../../src/model/call-stats.js';
import type { Baseline, Rollout } from '../../../src/model/rollout.js';

export const STEP_INTERVAL_MS = 600_000;

interface Results {
  readonly failures?: number;
  readonly clientErrors?: number;
  readonly ms?: number;
}

const BUCKET_BY_MS = new Map<number, number>();

/** Builds call stats for requests that all had the same latency. */
export function calls(requests: number, results: Results = {}): CallResults {
  if (requests === 0) return sumCallResults();
  const { failures = 0, clientErrors = 0, ms = 10 } = results;
  if (!BUCKET_BY_MS.has(ms)) {
    const histogram = new CallTimes();
    histogram.add(ms, false);
    BUCKET_BY_MS.set(ms, histogram.steps[0]!);
  }
  const maxUs = ms * 1_000;
  const steps = [BUCKET_BY_MS.get(ms)!, requests];
  const times = { failures, clientErrors, sumUs: requests * maxUs, maxUs, steps };
  return { requests, failures, clientErrors, times };
}

/** Builds call stats as xDS load reports yield them, together with any timed calls. */
export function untimedCalls(requests: number, failures = 0, timed = calls(0)): CallResults {
  return sumCallResults({ ...timed.times, untimedCalls: requests, untimedFailures: failures });
}

/** Builds one split report per entry, each with a distinct client identity. */
export function toSplitReports(sides: readonly VersionCallResults[]): SplitReport[] {
  return sides.map((side, i) => ({ identityHash: i + 1, old: side.old, new: side.new }));
}

/** Builds the baseline of a service from its totals only, without per-identity reports. */
export function baseline(requests: number, results: Results = {}, callers = 0): Baseline {
  const { failures = 0, clientErrors = 0, ms = 10 } = results;
  return initialBaseline({ requests, failures, clientErrors, medianMs: ms, callers }, []);
}

export const INITIAL_ROLLOUT: Rollout = {
  split: { tag: 'version', value: '8', weight: 1, seed: 'x' },
  state: 'running',
  steps: [1, 5, 25, 100],
  everyMs: STEP_INTERVAL_MS,
  since: 1_700_000_000_000,
  baseline: baseline(10_000, { failures: 10 }),
  limits: DEFAULT_LIMITS,
  requiresVerify: false,
  reason: '',
};
