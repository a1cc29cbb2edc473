/**
 * Measures the side effects of load balancing in virtual time: on the shares of unequal weights, and
 * on rollouts in which only one new server is faulty.
 */
import { expect, test } from 'vitest';
import { CALL_REPORT_MS } from '../../../src/common/model/limits.js';
import { isRolloutFinished, type Rollout } from '../../../src/common/model/rollout.js';
import {
  baseline,
  calls,
  computeNextState,
  INITIAL_ROLLOUT,
  STEP_INTERVAL_MS,
  toSplitReports,
} from '../../support/builders/rollouts.js';
import { recordMeasurement, scaled, seed } from '../../support/fault-injection/drill.js';
import {
  BalancingModel,
  createServers,
  sumCounts,
  TRAFFIC,
} from '../../support/simulation/balancing-model.js';

const OPTIONS = { timeout: 900_000 };
const WEIGHTS = [100, 200, 700];
const CALLS = 60_000;
const PER_SECOND = 40;
/** The failure rate of the servers that are not faulty, in both versions. */
const NORMAL_FAILURE_RATE = 0.01;
/** A rollout step that has not finished after this long counts as blocked. */
const STEP_MS_MAX = 3 * STEP_INTERVAL_MS;

test.each(Object.entries(TRAFFIC))(
  'with %s and errors on all instances, none receives a fifth more than its weight gives it',
  OPTIONS,
  (name, traffic) => {
    for (const failureRate of [0.01, 0.2]) {
      const servers = WEIGHTS.map((weight) => ({ weight, failureRate }));
      // An ejection would hide the effect of the policy.
      const model = new BalancingModel({
        ...traffic,
        servers,
        seed,
        balancing: { ejection: false },
      });
      const percents = model.run(CALLS).map(({ requests }) => (100 * requests) / CALLS);
      const text = percents.map((percent) => percent.toFixed(1)).join(', ');
      recordMeasurement(`${name}, ${100 * failureRate} % errors`, `${text} %`);
      for (const [i, weight] of WEIGHTS.entries())
        expect(percents[i]).toBeLessThan(1.2 * (weight / 10));
    }
  },
);

/** Simulates one step. All callers have one identity, and the first `size` servers are the old ones. */
function runStep(rollout: Rollout, model: BalancingModel, size: number): Rollout | undefined {
  model.setSplit(rollout.split);
  let oldCounts = { requests: 0, failures: 0 };
  let newCounts = oldCounts;
  for (let elapsedMs = CALL_REPORT_MS; elapsedMs <= STEP_MS_MAX; elapsedMs += CALL_REPORT_MS) {
    const counts = model.run((PER_SECOND * CALL_REPORT_MS) / 1_000);
    oldCounts = sumCounts([oldCounts, ...counts.slice(0, size)]);
    newCounts = sumCounts([newCounts, ...counts.slice(size)]);
    const reports = toSplitReports([
      { old: calls(oldCounts.requests, oldCounts), new: calls(newCounts.requests, newCounts) },
    ]);
    const next = computeNextState(rollout, { reports, elapsedMs });
    if (next !== undefined) return next;
  }
  return undefined;
}

function rollOut(model: BalancingModel, size: number, firstStep: number) {
  let rollout: Rollout | undefined = {
    ...INITIAL_ROLLOUT,
    split: { ...INITIAL_ROLLOUT.split, weight: firstStep },
    steps: INITIAL_ROLLOUT.steps.filter((step) => step >= firstStep),
    baseline: baseline(CALLS, { failures: CALLS * NORMAL_FAILURE_RATE }),
  };
  while (rollout !== undefined && !isRolloutFinished(rollout))
    rollout = runStep(rollout, model, size);
  if (rollout === undefined) return 'blocked';
  return rollout.state === 'done' ? 'promoted' : 'rolledBack';
}

const FAULTS = [
  { percent: 100, firstStep: 1 },
  { percent: 100, firstStep: 25 },
  { percent: 20, firstStep: 1 },
];
const ROLLOUTS = [5, 20].flatMap((size) =>
  FAULTS.flatMap((fault) => [2, 40].map((callers) => ({ ...fault, size, callers }))),
);

test.each(ROLLOUTS)(
  'a rollout from step $firstStep with $callers callers has the documented result if one of $size new servers fails $percent in 100 calls',
  OPTIONS,
  ({ size, percent, firstStep, callers }) => {
    const servers = [
      ...createServers(size, { failureRate: NORMAL_FAILURE_RATE }),
      ...createServers(size - 1, { version: '8', failureRate: NORMAL_FAILURE_RATE }),
      { version: '8', failureRate: percent / 100 },
    ];
    const runs = scaled(3, 20);
    const outcomes = { promoted: 0, blocked: 0, rolledBack: 0 };
    for (let run = 0; run < runs; run++) {
      const model = new BalancingModel({
        callers,
        perSecond: PER_SECOND,
        servers,
        seed: seed + run,
      });
      outcomes[rollOut(model, size, firstStep)]++;
    }
    const { promoted, blocked, rolledBack } = outcomes;
    recordMeasurement(
      `one of ${size} fails ${percent} %, first step ${firstStep} %, ${callers} callers`,
      `${promoted} promoted, ${blocked} blocked, ${rolledBack} rolled back`,
    );
    expect(promoted).toBe(0);
  },
);
