/**
 * Tests automatic rollouts: a good version is promoted to all users, a bad one is rolled back, and
 * in thousands of simulated rollouts almost no good version is rolled back by mistake.
 */
import { expect, test } from 'vitest';
import {
  computeNextState,
  describeStep,
  getStepStatus,
  isRolloutFinished,
  parseRollout,
  toRolloutFields,
  type Verification,
} from '../../../src/catalog/rollout.js';
import { updateBaseline } from '../../../src/catalog/rollout-baseline.js';
import { validateSettings } from '../../../src/codec/settings.js';
import type { CallCounts, VersionCallResults } from '../../../src/model/call-stats.js';
import type { Rollout } from '../../../src/model/rollout.js';
import { NO_SETTINGS } from '../../../src/model/settings.js';
import { mentioning } from '../../support/errors.js';
import { CORRECT_SCENARIOS, FAULTY_SCENARIOS, simulate } from '../../support/rollout-model.js';
import {
  baseline,
  calls,
  INITIAL_ROLLOUT,
  STEP_INTERVAL_MS,
  toSplitReports,
} from '../../support/rollouts.js';
import { seeded } from '../client/balancers/support.js';

const NOTHING: CallCounts = { requests: 0, failures: 0 };

const reportOf = (old: CallCounts, fresh: CallCounts) => ({
  identityHash: 1,
  old: calls(old.requests, old),
  new: calls(fresh.requests, fresh),
});

function next(
  rollout: Rollout,
  fresh: CallCounts,
  { old = { requests: 9_000, failures: 9 }, forMs = STEP_INTERVAL_MS } = {},
) {
  return computeNextState(rollout, {
    reports: [reportOf(old, fresh)],
    elapsedMs: forMs,
    now: 1_700_000_600_000,
  });
}

test('a rollout advances once a step has had its time and enough calls, and also evaluates the 100% step', () => {
  const enough = { requests: 500, failures: 0 };
  expect(next(INITIAL_ROLLOUT, { requests: 499, failures: 0 })).toBeUndefined();
  expect(next(INITIAL_ROLLOUT, enough, { forMs: STEP_INTERVAL_MS - 1 })).toBeUndefined();
  expect(next({ ...INITIAL_ROLLOUT, state: 'paused' }, enough)).toBeUndefined();
  const weights: number[] = [];
  let rollout: Rollout = INITIAL_ROLLOUT;
  while (!isRolloutFinished(rollout)) {
    weights.push(rollout.split.weight);
    rollout = next(rollout, enough)!;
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
      const at = { ...INITIAL_ROLLOUT, state, split: { ...INITIAL_ROLLOUT.split, weight } };
      const old = weight === 100 ? NOTHING : undefined;
      expect(next(at, { requests: 100, failures: 5 }, { old, forMs: 1 })).toMatchObject({
        state: 'returned',
        split: { weight: 0 },
        reason: expect.stringMatching(/\b5\b.*\b100\b.*\b5 ?%/),
      });
    }
  },
);

test("a single reporter cannot skew the old version's baseline against which the 100% step is evaluated", () => {
  const well = { old: calls(9_000, { failures: 9 }), new: calls(900) };
  const broken = { old: calls(90_000, { failures: 90_000 }), new: calls(0) };
  const at = { ...INITIAL_ROLLOUT, split: { ...INITIAL_ROLLOUT.split, weight: 25 } };
  const reports = toSplitReports([well, well, broken]);
  const last = computeNextState(at, {
    reports,
    elapsedMs: STEP_INTERVAL_MS,
    now: 1_700_000_600_000,
  })!;
  expect(last.split.weight).toBe(100);
  const failing = [{ identityHash: 99, old: calls(0), new: calls(1_000, { failures: 100 }) }];
  expect(
    computeNextState(last, { reports: failing, elapsedMs: STEP_INTERVAL_MS, now: 0 }),
  ).toMatchObject({
    state: 'returned',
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

test("a rollout's step status explains what is blocking the promotion", () => {
  const lines = (
    sides: readonly VersionCallResults[],
    elapsedMs = STEP_INTERVAL_MS,
    hasInstances = true,
  ) =>
    describeStep(
      getStepStatus(INITIAL_ROLLOUT, { reports: toSplitReports(sides), elapsedMs, hasInstances }),
    );
  const calm = { old: calls(9_000), new: calls(300) };
  const objector = { old: calls(9_000), new: calls(300, { clientErrors: 300 }) };
  expect(lines([calm, calm, objector])).toMatchInlineSnapshot(`
    [
      "new version: 0 of 900 calls failed (0 %), 33 % 4xx, median 10 ms",
      "old version: 0 of 27000 calls failed (0 %), 0 % 4xx, median 10 ms",
      "promotion waits: the new version returns more 4xx according to 1 of 3 identities, which is not enough for a rollback yet",
    ]
  `);
  expect(lines([calm, calm]).slice(2)).toEqual([]);
  expect(lines([]).slice(2)).toEqual([mentioning('report')]);
  expect(lines([calm], STEP_INTERVAL_MS - 7_000, false).slice(2)).toEqual([
    mentioning('300', '500'),
    mentioning('UP'),
    mentioning('7 s'),
  ]);
});

test('a passed verification promotes a rollout only if no caller reports, and never overrides reports', () => {
  const verified = { ...INITIAL_ROLLOUT, requiresVerify: true };
  const weight = (
    fresh: VersionCallResults['new'] | undefined,
    verification: Verification | undefined,
    { rollout = verified, forMs = STEP_INTERVAL_MS } = {},
  ) => {
    const reports = toSplitReports(fresh === undefined ? [] : [{ old: calls(9_000), new: fresh }]);
    return (
      computeNextState(rollout, { reports, elapsedMs: forMs, now: 0, verification }) ?? rollout
    ).split.weight;
  };
  expect(weight(undefined, 'passed')).toBe(5);
  expect(weight(undefined, 'passed', { forMs: STEP_INTERVAL_MS - 1 })).toBe(1);
  expect(weight(undefined, 'passed', { rollout: { ...verified, state: 'paused' } })).toBe(1);
  expect(weight(undefined, undefined)).toBe(1);
  expect(weight(calls(500), undefined)).toBe(1);
  expect(weight(calls(500), 'passed')).toBe(5);
  expect(weight(calls(499), 'passed')).toBe(1);
  expect(weight(calls(500), { failure: 'exit 1' }, { forMs: 1 })).toBe(0);
  expect(weight(calls(500, { failures: 50 }), 'passed')).toBe(0);
  const withCallers = { ...verified, everyMs: 1, baseline: baseline(10_000, {}, 1) };
  expect(weight(undefined, 'passed', { rollout: withCallers, forMs: 5_000 })).toBe(1);
});

test('a rollout baseline of 1,000 identities with extreme values fits into the service settings', () => {
  const sides = Array.from({ length: 1_000 }, () => ({
    old: calls(1e9, { ms: 9e12 }),
    new: calls(0),
  }));
  const fields = toRolloutFields({
    ...INITIAL_ROLLOUT,
    baseline: updateBaseline(INITIAL_ROLLOUT.baseline, toSplitReports(sides), 1_000),
  });
  expect(validateSettings({ ...NO_SETTINGS, fields })).toBeUndefined();
  expect(fields['rollout.baseline']!.length).toBeLessThan(4_096);
});

test('a rollout round-trips through the service settings, and is dropped if the split is changed manually', () => {
  const reason = 'a reason, with = and / and "';
  const other: Rollout = {
    ...INITIAL_ROLLOUT,
    state: 'returned',
    reason,
    baseline: updateBaseline(
      INITIAL_ROLLOUT.baseline,
      [{ identityHash: 2 ** 32 - 1, old: calls(900, { clientErrors: 7, ms: 2.5 }) }],
      3,
    ),
    limits: { latencyRatio: 'off', latencyIncreaseMs: 0, clientErrorPoints: 2.5 },
    requiresVerify: true,
  };
  for (const rollout of [INITIAL_ROLLOUT, other]) {
    const fields = toRolloutFields(rollout);
    expect(validateSettings({ ...NO_SETTINGS, fields })).toBeUndefined();
    expect(parseRollout({ fields })).toEqual(rollout);
    expect(parseRollout({ fields: { ...fields, 'split.weight': '7' } })).toBeUndefined();
    expect(parseRollout({ fields: { ...fields, 'rollout.state': 'well' } })).toBeUndefined();
  }
  expect(parseRollout({ fields: {} })).toBeUndefined();
});

const RUNS = 5_000;
const PER_SECOND = 10;

type Draw = () => number;
interface Shares {
  readonly old: number;
  readonly new: number;
}

/**
 * Draws the number of requests up to and including the next failure, for the given failure rate.
 */
function answersTo(share: number, draw: Draw): number {
  return 1 + Math.floor(Math.log(1 - draw()) / Math.log(1 - share));
}

/**
 * Simulates one rollout step. It evaluates the step after each failure of the new version and when
 * the step's time is up, because a success can never trigger a rollback.
 */
function stepOn(rollout: Rollout, shares: Shares, draw: Draw): Rollout {
  const { weight } = rollout.split;
  const newPerMs = (PER_SECOND * weight) / 100 / 1_000;
  const oldPerNew = (100 - weight) / weight;
  let last = Math.max(500, Math.ceil(STEP_INTERVAL_MS * newPerMs));
  let [answers, newFailures, oldFailures] = [0, 0, 0];
  for (let oldFailsAt = answersTo(shares.old, draw); ; ) {
    const to = answers + answersTo(shares.new, draw);
    answers = Math.min(to, last);
    if (to <= last) newFailures++;
    const oldAnswers = Math.floor(answers * oldPerNew);
    for (; oldFailsAt <= oldAnswers; oldFailsAt += answersTo(shares.old, draw)) oldFailures++;
    const old = { requests: oldAnswers, failures: oldFailures };
    const fresh = { requests: answers, failures: newFailures };
    const elapsedMs = answers / newPerMs;
    const written = computeNextState(rollout, {
      reports: [reportOf(old, fresh)],
      elapsedMs,
      now: 0,
    });
    if (written !== undefined) return written;
    if (to < last) continue;
    // A version that looks bad stays at its step and receives more requests.
    if (last > 1e6) throw new Error(`no decision after ${newFailures} failures in ${answers} requests`);
    last += 500;
  }
}

function endOf(shares: Shares, draw: Draw): Rollout['state'] {
  let rollout: Rollout = {
    ...INITIAL_ROLLOUT,
    baseline: baseline(900_000, { failures: 900_000 * shares.old }),
  };
  while (!isRolloutFinished(rollout)) rollout = stepOn(rollout, shares, draw);
  return rollout.state;
}

test.each([0.001, 0.01])(
  'at most 10 of 5000 rollouts are rolled back when both versions have the failure rate %d',
  (share) => {
    const random = seeded();
    const draw = () => random.below(2 ** 32) / 2 ** 32;
    const ends = Array.from({ length: RUNS }, () => endOf({ old: share, new: share }, draw));
    expect(ends.filter((end) => end === 'returned').length).toBeLessThanOrEqual(10);
    const bad = Array.from({ length: 200 }, () => endOf({ old: share, new: share + 0.05 }, draw));
    expect(new Set(bad)).toEqual(new Set(['returned']));
  },
);

// `node test/tools/drill.mjs simulation/rollouts` runs this model at full length.
test.each(CORRECT_SCENARIOS)(
  'a correct version (%s) is not rolled back in the traffic model',
  (scenario) => {
    const { promoted, rolledBack } = simulate(scenario, 10, 1);
    expect(rolledBack).toBe(0);
    expect(promoted).toBeGreaterThanOrEqual(5);
  },
);

test.each(FAULTY_SCENARIOS)(
  'a faulty version (%s) is rolled back in the traffic model',
  (scenario) => {
    expect(simulate(scenario, 10, 1).rolledBack).toBe(10);
  },
);
