/** Shrinks a failing scenario by delta debugging, for as long as it has a similar violation. */
import type { Violation } from './invariants.js';
import { getServiceName, HOME_REGION, listRegions, type Scenario, type Step } from './scenario.js';
import { type RunLimits, runScenario } from './simulation.js';
import { SETTLE_MS } from './truth/timing.js';

/** Longer pauses between two steps are shortened to this, if the violation remains. */
const PAUSE_MS = SETTLE_MS + 3_000;
/** A smaller scenario may show the violation this much later. */
const SLACK_MS = 5_000;
/** Most violations are caused within one of these times. */
const RECENT_MS = [30_000, 110_000];

export interface Failure {
  readonly scenario: Scenario;
  /** Its time counts from the scenario's time 0. */
  readonly violation: Violation & { readonly atMs: number };
}

/** Runs a scenario up to the first violation that is similar. Later steps are dropped. */
export async function findFailure(
  scenario: Scenario,
  isSimilar: (violation: Violation) => boolean,
  limits: Pick<RunLimits, 'untilMs'> = {},
): Promise<Failure | undefined> {
  const { violations } = await runScenario(scenario, { ...limits, isFinal: isSimilar });
  const violation = violations.find(isSimilar);
  return violation && dropLateSteps({ scenario, violation });
}

function dropLateSteps({ scenario, violation }: Failure): Failure {
  const steps = scenario.steps.filter(({ atMs }) => atMs <= violation.atMs);
  return { scenario: { ...scenario, steps }, violation };
}

export async function shrink(
  original: Failure,
  isSimilar = ({ rule }: Violation) => rule === original.violation.rule,
): Promise<Failure> {
  let failure = dropLateSteps(original);
  const getSteps = () => failure.scenario.steps;
  const attempt = async (changes: Partial<Scenario>): Promise<boolean> => {
    const untilMs = failure.violation.atMs + SLACK_MS;
    const smaller = await findFailure({ ...failure.scenario, ...changes }, isSimilar, { untilMs });
    failure = smaller ?? failure;
    return smaller !== undefined;
  };
  const attemptWithout = async (isRemoved: (step: Step, index: number) => boolean) => {
    const steps = getSteps().filter((step, i) => !isRemoved(step, i));
    if (steps.length < getSteps().length) await attempt({ steps });
  };
  const { service } = failure.violation;
  // The cheap guesses come first, because a run costs in proportion to its length and its callers.
  const isOtherService = (step: Step) => ![undefined, service].includes(getService(step));
  if (service !== undefined)
    await attemptWithout((step) => step.do === 'call' && isOtherService(step));
  for (const name of failure.scenario.links ? listRegions(failure.scenario) : [])
    await attempt({
      links: failure.scenario.links!.filter(({ region, from }) => region !== name && from !== name),
      steps: getSteps().filter(({ region = HOME_REGION }) => region !== name),
    });
  for (const recentMs of RECENT_MS) {
    const fromMs = failure.violation.atMs - recentMs;
    if (fromMs > PAUSE_MS && (await attempt({ steps: dropEarlySteps(getSteps(), fromMs) }))) break;
  }
  await attemptWithout(isOtherService);
  if (failure.scenario.isSecured) await attempt({ isSecured: false });
  for (let size = Math.ceil(getSteps().length / 4); size > 0; size >>= 1) {
    for (let end = getSteps().length; end > 0; end -= size)
      await attemptWithout((_, i) => i >= end - size && i < end);
    for (let i = 1; i < getSteps().length; i++) {
      const excessMs = getSteps()[i]!.atMs - getSteps()[i - 1]!.atMs - PAUSE_MS;
      const shift = (step: Step, j: number) =>
        j < i ? step : { ...step, atMs: step.atMs - excessMs };
      if (excessMs > (size > 1 ? PAUSE_MS : 0)) await attempt({ steps: getSteps().map(shift) });
    }
  }
  return failure;
}

/** Of the steps before `fromMs`, keeps those that start a server, a caller or failover, at time 0. */
function dropEarlySteps(steps: readonly Step[], fromMs: number): Step[] {
  return steps.flatMap((step) => {
    if (step.atMs >= fromMs)
      return { ...step, atMs: step.atMs - Math.floor(fromMs / 1_000) * 1_000 + PAUSE_MS };
    const isPolicy = step.do === 'set' && step.atMs === 0;
    return step.do === 'start' || step.do === 'call' || isPolicy ? { ...step, atMs: 0 } : [];
  });
}

function getService(step: Step): string | undefined {
  if ('service' in step) return step.service;
  return 'server' in step ? getServiceName(step.server) : undefined;
}
