/**
 * Tests automatic rollouts: a good version is promoted to all users, a bad one is rolled back, and
 * in thousands of simulated rollouts almost no good version is rolled back by mistake.
 */

import { expect, test } from 'vitest';
import { withRollout } from '../../../../src/common/catalog/rollout.js';
import { updateBaseline } from '../../../../src/common/catalog/rollout-baseline.js';
import { encodeRelease } from '../../../../src/common/codec/release.js';
import { decodeServiceNode } from '../../../../src/common/codec/service-node.js';
import type { CallCounts, VersionCallResults } from '../../../../src/common/model/call-stats.js';
import type { Release } from '../../../../src/common/model/release.js';
import {
  isRolloutFinished,
  type Rollout,
  type Verification,
} from '../../../../src/common/model/rollout.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { toServiceData } from '../../../support/builders/release.js';
import {
  baseline,
  calls,
  computeNextState,
  decide,
  INITIAL_ROLLOUT,
  STEP_INTERVAL_MS,
  toSplitReports,
} from '../../../support/builders/rollouts.js';
import {
  CORRECT_SCENARIOS,
  FAULTY_SCENARIOS,
  simulate,
} from '../../../support/simulation/rollout-model.js';
import { seededRandom } from '../../../unit/client/balancers/support.js';

const NO_CALLS: CallCounts = { requests: 0, failures: 0 };

const createReport = (old: CallCounts, newCalls: CallCounts) => ({
  identityHash: 1,
  old: calls(old.requests, old),
  new: calls(newCalls.requests, newCalls),
});

function evaluate(
  rollout: Rollout,
  newCalls: CallCounts,
  { old = { requests: 9_000, failures: 9 }, forMs = STEP_INTERVAL_MS } = {},
) {
  return computeNextState(rollout, {
    reports: [createReport(old, newCalls)],
    elapsedMs: forMs,
    now: 1_700_000_600_000,
  });
}

test("a rollout advances to its next step once the step's time has passed and 500 calls succeeded, up to and including 100%", () => {
  const enough = { requests: 500, failures: 0 };
  expect(evaluate(INITIAL_ROLLOUT, { requests: 499, failures: 0 })).toBeUndefined();
  expect(evaluate(INITIAL_ROLLOUT, enough, { forMs: STEP_INTERVAL_MS - 1 })).toBeUndefined();
  expect(evaluate({ ...INITIAL_ROLLOUT, state: 'paused' }, enough)).toBeUndefined();
  const weights: number[] = [];
  let rollout: Rollout = INITIAL_ROLLOUT;
  while (!isRolloutFinished(rollout)) {
    weights.push(rollout.split.weight);
    rollout = evaluate(rollout, enough)!;
  }
  expect(weights).toEqual([1, 5, 25, 100]);
  expect(rollout).toMatchObject({ state: 'done', split: { weight: 100, seed: 'x' } });
  const [requests, failures] = [10_000 + 3 * 9_000, 10 + 3 * 9];
  expect(rollout.baseline.shared).toEqual({ requests, failures, clientErrors: 0, medianMs: 10 });
});

test.each(['running', 'paused'] as const)(
  'a rollout that is %s rolls back a failing version immediately, at any step',
  (state) => {
    for (const weight of INITIAL_ROLLOUT.steps) {
      const atStep = {
        ...INITIAL_ROLLOUT,
        state,
        hasSteppedBack: weight === 100,
        split: { ...INITIAL_ROLLOUT.split, weight },
      };
      const old = weight === 100 ? NO_CALLS : undefined;
      expect(evaluate(atStep, { requests: 100, failures: 5 }, { old, forMs: 1 })).toMatchObject({
        state: 'rolled_back',
        split: { weight: 0 },
        reason: expect.stringMatching(/\b5\b.*\b100\b.*\b5 ?%/),
      });
    }
  },
);

test('one caller that reports false failures for the old version cannot prevent the rollback of a failing new version at 100%', () => {
  const healthy = { old: calls(9_000, { failures: 9 }), new: calls(900) };
  const broken = { old: calls(90_000, { failures: 90_000 }), new: calls(0) };
  const atStep = { ...INITIAL_ROLLOUT, split: { ...INITIAL_ROLLOUT.split, weight: 25 } };
  const reports = toSplitReports([healthy, healthy, broken]);
  const last = computeNextState(atStep, {
    reports,
    elapsedMs: STEP_INTERVAL_MS,
    now: 1_700_000_600_000,
  })!;
  expect(last.split.weight).toBe(100);
  const failing = [{ identityHash: 99, old: calls(0), new: calls(1_000, { failures: 100 }) }];
  expect(
    computeNextState(
      { ...last, hasSteppedBack: true },
      { reports: failing, elapsedMs: STEP_INTERVAL_MS, now: 0 },
    ),
  ).toMatchObject({
    state: 'rolled_back',
  });
});

test('a rollback reason names the failing metric, with 4xx rates and median latencies of both versions', () => {
  const reports = toSplitReports([
    { old: calls(0), new: calls(1_000, { clientErrors: 50, ms: 1_500 }) },
  ]);
  expect(
    computeNextState(INITIAL_ROLLOUT, { reports, elapsedMs: STEP_INTERVAL_MS, now: 0 })?.reason,
  ).toMatchInlineSnapshot(
    `"it is slower: 0 of 1000 calls failed (0 %), 5 % 4xx, median 1500 ms; old version before this step: 10 of 10000 calls failed (0.1 %), 0 % 4xx, median 10 ms"`,
  );
});

test('a step that cannot advance records why, and is held after its deadline', () => {
  const healthy = { old: calls(9_000), new: calls(300) };
  const withClientErrors = { old: calls(9_000), new: calls(300, { clientErrors: 300 }) };
  const getWait = (sides: readonly VersionCallResults[], observation = {}) =>
    decide(INITIAL_ROLLOUT, { reports: toSplitReports(sides), ...observation }).wait;
  expect(getWait([healthy, healthy])).toBeUndefined();
  expect(getWait([healthy, healthy, withClientErrors])).toEqual({
    cause: 'inconclusive',
    text: mentioning('4xx'),
    isHeld: false,
  });
  expect(getWait([healthy, healthy], { areReportsComplete: false })?.cause).toBe('reports');
  expect(getWait([healthy])?.text).toEqual(mentioning('500', '--verify'));
  expect(getWait([], { isOverdue: true })).toEqual({
    cause: 'traffic',
    text: mentioning('no caller', '--verify'),
    isHeld: true,
  });
});

const atWeight = (weight: number): Rollout => ({
  ...INITIAL_ROLLOUT,
  split: { ...INITIAL_ROLLOUT.split, weight },
});
const withFailures = (old: number | undefined, failures: number) => ({
  reports: toSplitReports([
    {
      old: old === undefined ? calls(0) : calls(2_000, { failures: old }),
      new: calls(2_000, { failures }),
    },
  ]),
});

test.each([600, 2_000])(
  'a step in which both versions fail %d of 2000 calls is repeated',
  (count) => {
    expect(decide(atWeight(25), withFailures(count, count))).toMatchObject({
      state: 'running',
      split: { weight: 25, round: 1 },
      baseline: INITIAL_ROLLOUT.baseline,
      wait: { cause: 'shared_failure' },
    });
  },
);

test('an outage of both versions, now or before the rollout, does not hide a failing version', () => {
  expect(decide(atWeight(25), withFailures(1_600, 1_800)).state).toBe('rolled_back');
  const afterOutage = { ...atWeight(25), baseline: baseline(9_000, { failures: 4_500 }) };
  const reports = toSplitReports([{ old: calls(300), new: calls(100, { failures: 50 }) }]);
  expect(decide(afterOutage, { reports }).state).toBe('rolled_back');
});

test('failures at 100 % are compared with the old version once before a rollback', () => {
  const steppedBack = decide(atWeight(100), withFailures(undefined, 900));
  expect(steppedBack).toMatchObject({ state: 'running', split: { weight: 25 } });
  expect(decide(steppedBack, withFailures(0, 900)).state).toBe('rolled_back');
  expect(decide(steppedBack, withFailures(900, 900)).state).toBe('running');
  const again = decide(steppedBack, withFailures(0, 0));
  expect(decide(again, withFailures(undefined, 0)).state).toBe('done');
  expect(decide(again, withFailures(undefined, 900)).state).toBe('rolled_back');
});

test('a failing version without a healthy old one stays held, even if the reports are lost', () => {
  const alone = { hasRollbackTarget: false };
  const held = decide(atWeight(25), { ...withFailures(undefined, 900), ...alone });
  expect(held).toMatchObject({ state: 'running', wait: { cause: 'no_fallback', isHeld: true } });
  expect(decide(held, { ...withFailures(undefined, 0), ...alone })).toEqual(held);
  const compared = decide(held, withFailures(undefined, 0));
  expect(compared).toMatchObject({ split: { weight: 25, round: 1 }, wait: undefined });
});

test('a passing --verify command advances a rollout that has too few calls, and never overrides bad reports', () => {
  const verified = { ...INITIAL_ROLLOUT, requiresVerify: true };
  const weight = (
    newCalls: VersionCallResults['new'] | undefined,
    verification: Verification | undefined,
    { rollout = verified, forMs = STEP_INTERVAL_MS } = {},
  ) => {
    const reports = toSplitReports(
      newCalls === undefined ? [] : [{ old: calls(9_000), new: newCalls }],
    );
    return (
      computeNextState({ ...rollout, verification }, { reports, elapsedMs: forMs }) ?? rollout
    ).split.weight;
  };
  expect(weight(undefined, 'passed')).toBe(5);
  expect(weight(undefined, 'passed', { forMs: STEP_INTERVAL_MS - 1 })).toBe(1);
  expect(weight(undefined, 'passed', { rollout: { ...verified, state: 'paused' } })).toBe(1);
  expect(weight(undefined, undefined)).toBe(1);
  expect(weight(calls(500), undefined)).toBe(1);
  expect(weight(calls(500), 'passed')).toBe(5);
  expect(weight(calls(499), 'passed')).toBe(5);
  expect(weight(calls(6, { failures: 3 }), 'passed')).toBe(1);
  expect(weight(calls(500), { failure: 'exit 1' }, { forMs: 1 })).toBe(0);
  expect(weight(calls(500, { failures: 50 }), 'passed')).toBe(0);
  const withCallers = { ...verified, everyMs: 1, baseline: baseline(10_000, {}, 1) };
  expect(weight(undefined, 'passed', { rollout: withCallers, forMs: 5_000 })).toBe(1);
});

test("a rollout's stored call statistics fit into the service settings, even with 1,000 callers and extreme values", () => {
  const sides = Array.from({ length: 1_000 }, () => ({
    old: calls(1e9, { ms: 9e12 }),
    new: calls(0),
  }));
  const release = withRollout(
    {},
    {
      ...INITIAL_ROLLOUT,
      baseline: updateBaseline(INITIAL_ROLLOUT.baseline, toSplitReports(sides), 1_000),
    },
  );
  expect(decodeServiceNode(toServiceData(release)).release).toMatchObject({
    rollout: release.rollout,
  });
  expect(encodeRelease(release).length).toBeLessThan(12 * 1024);
});

test('a rollout round-trips through the node of its service, and is dropped if the split is changed manually', () => {
  const reason = 'a reason, with = and / and "';
  const other: Rollout = {
    ...INITIAL_ROLLOUT,
    state: 'rolled_back',
    reason,
    baseline: updateBaseline(
      INITIAL_ROLLOUT.baseline,
      [{ identityHash: 2 ** 32 - 1, old: calls(900, { clientErrors: 7, ms: 2.5 }) }],
      3,
    ),
    limits: { latencyRatio: 'off', latencyIncreaseMs: 0, clientErrorPoints: 2.5, loadRatio: 'off' },
    requiresVerify: true,
  };
  for (const rollout of [INITIAL_ROLLOUT, other]) {
    const { split } = rollout;
    const read = (release: Release) => decodeServiceNode(toServiceData(release)).release.rollout;
    expect(read({ split, rollout })).toEqual(rollout);
    expect(read({ split: { ...split, weight: 7 }, rollout })).toBeUndefined();
    expect(read({ split, rollout: { state: 'running' } as Rollout })).toBeUndefined();
    expect(read({ rollout })).toEqual(rollout === other ? other : undefined);
  }
});

const RUNS = 5_000;
const PER_SECOND = 10;

type RandomSource = () => number;
interface FailureRates {
  readonly old: number;
  readonly new: number;
}

/**
 * Draws the number of requests up to and including the next failure, for the given failure rate.
 */
function requestsUntilFailure(failureRate: number, draw: RandomSource): number {
  return 1 + Math.floor(Math.log(1 - draw()) / Math.log(1 - failureRate));
}

/**
 * Simulates one rollout step. It evaluates the step after each failure of the new version and when
 * the step's time is up, because a success can never trigger a rollback.
 */
function simulateStep(rollout: Rollout, failureRates: FailureRates, draw: RandomSource): Rollout {
  const { weight } = rollout.split;
  const newPerMs = (PER_SECOND * weight) / 100 / 1_000;
  const oldPerNew = (100 - weight) / weight;
  let requestLimit = Math.max(500, Math.ceil(STEP_INTERVAL_MS * newPerMs));
  let [requestCount, newFailures, oldFailures] = [0, 0, 0];
  for (let oldFailsAt = requestsUntilFailure(failureRates.old, draw); ;) {
    const nextFailureAt = requestCount + requestsUntilFailure(failureRates.new, draw);
    requestCount = Math.min(nextFailureAt, requestLimit);
    if (nextFailureAt <= requestLimit) newFailures++;
    const oldRequests = Math.floor(requestCount * oldPerNew);
    for (; oldFailsAt <= oldRequests; oldFailsAt += requestsUntilFailure(failureRates.old, draw))
      oldFailures++;
    const old = { requests: oldRequests, failures: oldFailures };
    const newCalls = { requests: requestCount, failures: newFailures };
    const elapsedMs = requestCount / newPerMs;
    const nextState = computeNextState(rollout, {
      reports: [createReport(old, newCalls)],
      elapsedMs,
      now: 0,
    });
    if (nextState !== undefined) return nextState;
    if (nextFailureAt < requestLimit) continue;
    // While the rollout has not decided, it stays at this step, so simulate more requests.
    if (requestLimit > 1e6)
      throw new Error(`no decision after ${newFailures} failures in ${requestCount} requests`);
    requestLimit += 500;
  }
}

function simulateRollout(failureRates: FailureRates, draw: RandomSource): Rollout['state'] {
  let rollout: Rollout = {
    ...INITIAL_ROLLOUT,
    baseline: baseline(900_000, { failures: 900_000 * failureRates.old }),
  };
  while (!isRolloutFinished(rollout)) rollout = simulateStep(rollout, failureRates, draw);
  return rollout.state;
}

test.each([0.001, 0.01])(
  'at most 10 of 5000 rollouts are rolled back when both versions have the failure rate %d',
  (failureRate) => {
    const random = seededRandom();
    const draw = () => random.below(2 ** 32) / 2 ** 32;
    const outcomes = Array.from({ length: RUNS }, () =>
      simulateRollout({ old: failureRate, new: failureRate }, draw),
    );
    expect(outcomes.filter((outcome) => outcome === 'rolled_back').length).toBeLessThanOrEqual(10);
    const faultyOutcomes = Array.from({ length: 200 }, () =>
      simulateRollout({ old: failureRate, new: failureRate + 0.05 }, draw),
    );
    expect(new Set(faultyOutcomes)).toEqual(new Set(['rolled_back']));
  },
);

// This is a short run of the rollout simulation. `node test/tools/drill.mjs simulation/rollouts`
// runs it at full length.
test.each(CORRECT_SCENARIOS)(
  'a simulated rollout of a correct version (%s) is not rolled back',
  (scenario) => {
    const { promoted, rolledBack } = simulate(scenario, 10, 1);
    expect(rolledBack).toBe(0);
    expect(promoted).toBeGreaterThanOrEqual(5);
  },
);

test.each(FAULTY_SCENARIOS)(
  'a simulated rollout of a faulty version (%s) is rolled back',
  (scenario) => {
    expect(simulate(scenario, 10, 1).rolledBack).toBe(10);
  },
);
