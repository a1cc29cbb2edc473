/**
 * The state machine of a canary rollout: it decides when to advance to the next traffic share,
 * finish or roll back. The state is stored in the service's settings together with the traffic
 * split, so any process can resume the rollout; setting a split manually ends it. Invariant: the
 * new version's share grows only after enough good responses at the previous share or, if no caller
 * reports results, after the `--verify` command succeeds. Pure.
 */
import { OFF, ON, ROLLOUT_FIELD_NAMES, validateSettingsField } from '../codec/balancing-fields.js';
import type { SplitReport } from '../model/call-stats.js';
import type { CallSummary, Rollout, RolloutState } from '../model/rollout.js';
import type { ServiceSettings } from '../model/settings.js';
import { type Evaluation, evaluateStep, type Metric } from './canary-analysis.js';
import {
  clientErrorShare,
  decodeBaseline,
  encodeBaseline,
  RESPONSES_MIN,
  sumReports,
  updateBaseline,
} from './rollout-baseline.js';
import { getStageKey, parseSplit, toSplitFields } from './traffic-split.js';

export function parseRollout(settings: Pick<ServiceSettings, 'fields'>): Rollout | undefined {
  const split = parseSplit(settings);
  const areFieldsValid = ROLLOUT_FIELD_NAMES.every(
    (name) => validateSettingsField(name, settings.fields[name] ?? '') === undefined,
  );
  const field = (name: string): string => settings.fields[`rollout.${name}`] ?? '';
  const limit = (name: string) => (field(name) === OFF ? OFF : Number(field(name)));
  if (split === undefined || !areFieldsValid || field('split') !== getStageKey(split))
    return undefined;
  return {
    split,
    state: field('state') as RolloutState,
    steps: field('steps').split(',').map(Number),
    everyMs: Number(field('everyMs')),
    since: Number(field('since')),
    baseline: decodeBaseline(field('baseline')),
    limits: {
      latencyRatio: limit('latencyRatio'),
      latencyIncreaseMs: Number(field('latencyIncreaseMs')),
      clientErrorPoints: limit('clientErrorPoints'),
    },
    requiresVerify: field('verify') === ON,
    reason: field('reason'),
  };
}

/** Returns the fields that store a rollout, including those of its split. */
export function toRolloutFields(rollout: Rollout): Record<string, string> {
  const { split, limits } = rollout;
  return {
    ...toSplitFields(split),
    'rollout.split': getStageKey(split),
    'rollout.state': rollout.state,
    'rollout.steps': rollout.steps.join(','),
    'rollout.everyMs': String(rollout.everyMs),
    'rollout.since': String(rollout.since),
    'rollout.baseline': encodeBaseline(rollout.baseline),
    'rollout.latencyRatio': String(limits.latencyRatio),
    'rollout.latencyIncreaseMs': String(limits.latencyIncreaseMs),
    'rollout.clientErrorPoints': String(limits.clientErrorPoints),
    'rollout.verify': rollout.requiresVerify ? ON : OFF,
    'rollout.reason': rollout.reason,
  };
}

/** Returns the settings with another state of their rollout. */
export function withRollout(settings: ServiceSettings, rollout: Rollout): ServiceSettings {
  const { policy, minimumHealthy, fields } = settings;
  return { policy, minimumHealthy, fields: { ...fields, ...toRolloutFields(rollout) } };
}

/** Returns the path of the lock that the process driving a service's rollout holds. */
export const rolloutLockPath = (service: string): string => `/locks/rollout-${service}`;

/** The reason of a rollback for which the operator gave none. */
export const MANUAL_ROLLBACK_REASON = 'it was undone manually';

export function isRolloutFinished({ state }: Rollout): boolean {
  return state === 'done' || state === 'returned';
}

export function rollBack(rollout: Rollout, reason: string, now: number): Rollout {
  return {
    ...rollout,
    split: { ...rollout.split, weight: 0 },
    state: 'returned',
    since: now,
    reason,
  };
}

/** The result of the `--verify` command for one step. */
export type Verification = 'passed' | { readonly failure: string };

interface Step {
  /** The callers' reports for the current traffic share. */
  readonly reports: readonly SplitReport[];
  /** How long the current traffic share has been in force. */
  readonly elapsedMs: number;
}

interface StepObservation extends Step {
  readonly now: number;
  /** The result of the `--verify` command. Undefined until it has finished for this step. */
  readonly verification?: Verification | undefined;
}

/** Returns the next rollout state to write, or undefined if nothing changes. */
export function computeNextState(
  rollout: Rollout,
  observation: StepObservation,
): Rollout | undefined {
  const { split, state, steps, everyMs, requiresVerify } = rollout;
  const { reports, elapsedMs, now, verification } = observation;
  const evaluation = evaluateStep(reports, rollout, elapsedMs);
  if (evaluation.verdict === 'failing')
    return rollBack(rollout, describeRollback(rollout, evaluation, reports), now);
  if (typeof verification === 'object') return rollBack(rollout, verification.failure, now);
  if (state !== 'running' || elapsedMs < everyMs || !doReportsAllowPromotion(rollout, evaluation))
    return undefined;
  if (requiresVerify && verification !== 'passed') return undefined;
  const weight = steps.find((step) => step > split.weight);
  if (weight === undefined) return { ...rollout, state: 'done', since: now };
  const baseline = updateBaseline(rollout.baseline, reports, evaluation.identities);
  return { ...rollout, split: { ...split, weight }, since: now, baseline };
}

function doReportsAllowPromotion(
  { requiresVerify }: Rollout,
  { verdict, identities }: Evaluation,
): boolean {
  return verdict === 'healthy' || (requiresVerify && identities === 0);
}

export interface StepStatus extends Evaluation {
  readonly old: CallSummary;
  readonly new: CallSummary;
  /** The conditions that block the promotion, as sentences. */
  readonly blockers: readonly string[];
}

/**
 * Evaluates the current rollout step for display. A required `--verify` command is always shown as
 * pending, because only the process that runs the rollout knows its result.
 */
export function getStepStatus(
  rollout: Rollout,
  { reports, elapsedMs, hasInstances }: Step & { readonly hasInstances: boolean },
): StepStatus {
  const evaluation = evaluateStep(reports, rollout, elapsedMs);
  const blockers = doReportsAllowPromotion(rollout, evaluation)
    ? []
    : [describeReports(evaluation)];
  if (!hasInstances) blockers.push('no instance of the new version is UP');
  if (rollout.state === 'paused') blockers.push('the rollout is paused');
  if (elapsedMs < rollout.everyMs)
    blockers.push(`the step lasts another ${Math.ceil((rollout.everyMs - elapsedMs) / 1_000)} s`);
  if (rollout.requiresVerify) blockers.push("the rollout's --verify command must succeed");
  return {
    ...evaluation,
    ...sumReports(reports),
    blockers: isRolloutFinished(rollout) ? [] : blockers,
  };
}

/** Formats a step's status as the lines that `rollout status` and the web UI display. */
export function describeStep(status: StepStatus): readonly string[] {
  return [
    `new version: ${describeResults(status.new)}`,
    `old version: ${describeResults(status.old)}`,
    ...status.blockers.map((blocker) => `promotion blocked: ${blocker}`),
  ];
}

function describeReports({ verdict, worse, identities, objecting, responses }: Evaluation): string {
  const finding = `the new version ${describeRegressions(worse)}`;
  if (verdict === 'failing') return `${finding}, and must be rolled back`;
  if (worse.length > 0) {
    const source =
      objecting === 0 ? 'all reports together' : `${objecting} of ${identities} identities`;
    return `${finding} according to ${source}, which is not enough for a rollback yet`;
  }
  if (identities === 0)
    return 'no caller has reported; callers need the SDK or xDS, and the report permission';
  return `${responses} of the required ${RESPONSES_MIN} responses of the new version have been counted`;
}

const REGRESSION_TEXTS: Readonly<Record<Metric, string>> = {
  failures: 'fails more often',
  clientErrors: 'returns more 4xx',
  latency: 'is slower',
};

function describeRegressions(worse: readonly Metric[]): string {
  return worse.map((metric) => REGRESSION_TEXTS[metric]).join(' and ');
}

function describeRollback(
  { baseline }: Rollout,
  { worse }: Evaluation,
  reports: readonly SplitReport[],
): string {
  const totals = sumReports(reports);
  const oldVersionText =
    totals.old.requests >= Math.min(RESPONSES_MIN, baseline.shared.requests)
      ? `old version: ${describeResults(totals.old)}`
      : `old version before this step: ${describeResults(baseline.shared)}`;
  return `it ${describeRegressions(worse)}: ${describeResults(totals.new)}; ${oldVersionText}`;
}

/** Formats call results, such as "12 of 240 calls failed (5 %), 0 % 4xx, median 3.2 ms". */
function describeResults(summary: CallSummary): string {
  const { requests, failures, medianMs } = summary;
  if (requests === 0) return 'no calls';
  const round = (value: number) => (value < 10 ? Number(value.toPrecision(2)) : Math.round(value));
  const percent = (share: number) => `${round(100 * share)} %`;
  const failureText = `${failures} of ${requests} calls failed (${percent(failures / requests)})`;
  if (medianMs === undefined) return failureText;
  return `${failureText}, ${percent(clientErrorShare(summary))} 4xx, median ${round(medianMs)} ms`;
}
