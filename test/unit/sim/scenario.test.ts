/** Runs scenarios of ordinary operations, and compares the callers' calls with a ground truth. */
import { expect, test } from 'vitest';
import { generateScenario } from '../../sim/scenario/generate.js';
import { describeScenario } from '../../sim/scenario/operations/index.js';
import { readRegressions } from '../../sim/scenario/regressions.js';
import { describeViolation } from '../../sim/scenario/run-seed.js';
import type { Scenario } from '../../sim/scenario/scenario.js';
import { findFailure, shrink } from '../../sim/scenario/shrink.js';
import { runScenario } from '../../sim/scenario/simulation.js';
import { sampleRows } from '../../support/runner/property-runs.js';

/** A seed with few servers, whose first operations come early. */
const SMALL_SEED = 10;

test.for(sampleRows(readRegressions(), 64))('%s', async ([, scenario]) => {
  const { violations, cluster } = await runScenario(scenario);
  expect(violations.map(describeViolation), describeScenario(scenario).join('\n')).toEqual([]);
  expect(cluster.world.counts.get('inspections')).toBeGreaterThan(0);
});

test('the beginning of a generated scenario violates nothing, and runs the same twice', async () => {
  const run = async () => {
    const { cluster, violations } = await runScenario(generateScenario(SMALL_SEED), {
      untilMs: 22_000,
    });
    const { traceHash, events, counts } = cluster.world;
    return { traceHash, events, counts, violations };
  };
  const first = await run();
  expect(first.violations).toEqual([]);
  expect(first.counts.get('observations')).toBeGreaterThan(100);
  expect(await run()).toEqual(first);
});

test('a seed generates 20 to 50 operations after those of time 0, besides its releases and links', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const { steps, links } = generateScenario(seed);
    const { length } = steps.filter(({ atMs }) => atMs > 0);
    expect(length, `seed ${seed}`).toBeGreaterThanOrEqual(20);
    if (links === undefined && steps.every((step) => step.do !== 'rollout'))
      expect(length, `seed ${seed}`).toBeLessThanOrEqual(50);
  }
});

test("a failing scenario shrinks to its cause, in an operator's words", async () => {
  const scenario: Scenario = {
    seed: 1,
    isSecured: false,
    steps: [
      { atMs: 0, do: 'start', server: 'web/a', host: 'h1', port: 80, kind: 'session' },
      { atMs: 500, do: 'set', service: 'web', settings: { minimumHealthy: 200 } },
      { atMs: 9_000, do: 'reboot', host: 'h1', forMs: 1_000 },
    ],
  };
  const failure = await shrink((await findFailure(scenario, () => true))!);
  expect(describeScenario(failure.scenario)).toEqual([
    't=0.5s rollcall services set web --minimum-healthy 200',
  ]);
});
