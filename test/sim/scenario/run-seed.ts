/** Runs the scenario of a seed, and describes its violations in an operator's words. */
import { generateScenario } from './generate.js';
import { formatSeconds } from './operations/definition.js';
import { describeScenario } from './operations/index.js';
import type { Scenario } from './scenario.js';
import { type Failure, shrink } from './shrink.js';
import { runScenario } from './simulation.js';

const UPGRADE_AT_MS = 5_000;

/**
 * Runs a seed. With `shrinks`, its first violation comes with the shortest scenario that has it.
 */
export async function runGeneratedScenario(seed: number, shrinks: boolean, upgrades = false) {
  const scenario = upgrades ? withUpgrade(generateScenario(seed)) : generateScenario(seed);
  const { cluster, violations } = await runScenario(scenario);
  const [violation] = violations;
  if (violation !== undefined && shrinks)
    cluster.problems.push(describeFailure(await shrink({ scenario, violation })));
  cluster.problems.push(...violations.map(describeViolation));
  return { cluster, operations: scenario.steps.length };
}

/**
 * Lets the first servers register before the upgrade. The other steps follow it, because the ground
 * truth has only the rules of the newest cluster version.
 */
function withUpgrade(scenario: Scenario): Scenario {
  const steps = scenario.steps.map((step) =>
    step.atMs === 0 ? step : { ...step, atMs: step.atMs + 2 * UPGRADE_AT_MS },
  );
  return { ...scenario, steps, upgradeAtMs: UPGRADE_AT_MS };
}

export function describeViolation({ atMs, invariant, rule, text }: Failure['violation']): string {
  return `t=${formatSeconds(Math.round(atMs))} violates ${invariant} (${rule}): ${text}`;
}

function describeFailure({ scenario, violation }: Failure): string {
  const data = `as data, for regressions.json: ${JSON.stringify(scenario)}`;
  return [
    'shortest scenario:',
    ...describeScenario(scenario),
    describeViolation(violation),
    data,
  ].join('\n    ');
}
