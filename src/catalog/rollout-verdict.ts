/**
 * Canary analysis: decides from the callers' reports whether the new version of a service is worse
 * than the old one. Weak evidence blocks a promotion, and strong evidence triggers a rollback.
 * Invariants: no report can outweigh another identity's evidence against a promotion, and with
 * three or more identities a rollback must hold without the reports of any single one. The rules
 * are in docs/guides/rollouts.md. Pure.
 */
import { boundMs, type CallTimesRow } from '../lib/latency-histogram.js';
import type { CallResults, SplitReport } from '../model/call-stats.js';
import { CALL_REPORT_MS } from '../model/limits.js';
import type { CallSummary, Rollout, RolloutLimits } from '../model/rollout.js';
import {
  clientErrorShare,
  computeSharedResults,
  deviance,
  failureDeviance,
  RESPONSES_MIN,
  type Reference,
  SIGNIFICANT_DEVIANCE,
  SUSPICIOUS_DEVIANCE,
  secondLargest,
  selectReference,
  sum,
  summarize,
} from './rollout-baseline.js';

export const DEFAULT_LIMITS: RolloutLimits = {
  latencyRatio: 2,
  latencyIncreaseMs: 100,
  clientErrorPoints: 20,
};

/**
 * Minimum number of bad responses that can block a promotion. The caller that saw fewer may never
 * call again to clear the suspicion.
 */
const SUSPICIOUS_COUNT_MIN = 3;
const PROVEN_FAILURES_MIN = 5;
/**
 * Fewer than `PROVEN_FAILURES_MIN` failures block a promotion only at this rate or above. Otherwise
 * they would block it forever.
 */
const FEW_FAILURES_RATE_MIN = 0.01;
/**
 * Minimum number of responses before latency or 4xx can trigger a rollback. The warm-up must also
 * be over, so that a cold start does not count.
 */
const PROVEN_RESPONSES_MIN = 300;
/** The warm-up period of a step is the step's duration, clamped to these bounds. */
const WARM_UP_MS_MIN = 30_000;
const WARM_UP_MS_MAX = 120_000;
/**
 * The time within which all identities are expected to report in a new step. Until then, the first
 * reporter is not treated as the only identity.
 */
const ALL_REPORTED_MS = 2 * CALL_REPORT_MS;
/** With at least this many identities, no single identity can trigger a rollback. */
const MANY_IDENTITIES = 3;

export type RolloutVerdict = 'healthy' | 'failing' | 'undecided';

const METRICS = ['failures', 'clientErrors', 'latency'] as const;
export type Metric = (typeof METRICS)[number];

export interface Evaluation {
  readonly verdict: RolloutVerdict;
  /**
   * The metrics in which the new version is worse. They are statistically significant if the
   * verdict is `failing`.
   */
  readonly worse: readonly Metric[];
  /** The number of identities that have reported or are still expected to. */
  readonly identities: number;
  /** The number of identities whose own reports show that the new version is worse. */
  readonly objecting: number;
  /** The number of responses of the new version that count towards the minimum sample size. */
  readonly responses: number;
}

type EvaluationOptions = Pick<Rollout, 'baseline' | 'limits' | 'everyMs'>;

/** Evaluates the reports of a rollout step that has been in force for `elapsedMs`. */
export function evaluateStep(
  reports: readonly SplitReport[],
  options: EvaluationOptions,
  elapsedMs: number,
): Evaluation {
  const identities = Math.max(
    reports.length,
    elapsedMs < ALL_REPORTED_MS ? options.baseline.identities : 0,
  );
  const hasManyIdentities = identities >= MANY_IDENTITIES;
  const isWarm = elapsedMs >= Math.min(Math.max(options.everyMs, WARM_UP_MS_MIN), WARM_UP_MS_MAX);
  const samples = buildSamples(reports, options, hasManyIdentities);
  const pools = buildPools(samples, hasManyIdentities);
  const findProvenMetrics = (sample: Sample) =>
    METRICS.filter((item) => isProven(sample, item, isWarm));
  // The more identities there are, the more likely one of them is unlucky (Bonferroni correction).
  const allowance = 2 * Math.log(Math.max(1, samples.length));
  const findSuspiciousMetrics = (sample: Sample, extra: number) =>
    METRICS.filter((item) => isSuspicious(sample, item, extra));

  const provenAlone = samples.map(findProvenMetrics).filter((metrics) => metrics.length > 0);
  const proven = [
    ...(provenAlone.length >= (hasManyIdentities ? 2 : 1) ? provenAlone.flat() : []),
    ...METRICS.filter(
      (item) => pools.length > 0 && pools.every((pool) => isProven(pool, item, isWarm)),
    ),
  ];
  const objections = samples
    .map((sample) => findSuspiciousMetrics(sample, allowance))
    .filter((metrics) => metrics.length > 0);
  const suspiciousMetrics = [
    ...objections,
    ...provenAlone,
    ...pools.map((pool) => findSuspiciousMetrics(pool, 0)),
  ].flat();
  const worse = METRICS.filter((item) =>
    (proven.length > 0 ? proven : suspiciousMetrics).includes(item),
  );
  const responses = countResponses(samples, hasManyIdentities);
  const isHealthy = worse.length === 0 && responses >= RESPONSES_MIN;
  const verdict = proven.length > 0 ? 'failing' : isHealthy ? 'healthy' : 'undecided';
  return { verdict, worse, identities, objecting: objections.length, responses };
}

/**
 * Counts the responses of the new version. With many identities, the largest counts for no more
 * than all others together.
 */
function countResponses(samples: readonly Sample[], hasManyIdentities: boolean): number {
  const counts = samples.map(({ requests }) => requests);
  const total = sum(counts);
  return hasManyIdentities ? Math.min(total, 2 * (total - Math.max(0, ...counts))) : total;
}

/**
 * Observed results of the new version, next to the values that the reference predicts. All fields
 * are additive.
 */
interface Sample {
  readonly requests: number;
  readonly failures: number;
  readonly expectedFailures: number;
  readonly clientErrors: number;
  /** The number of 4xx responses at which the limit is reached. */
  readonly clientErrorLimit: number;
  /**
   * The 4xx responses that are explained by users moving from the old version (see
   * `movedClientErrors`).
   */
  readonly movedClientErrors: number;
  /**
   * The number of requests at or above the latency limit. If they are more than half, the median
   * has reached the limit.
   */
  readonly slow: number;
  /**
   * The sample size of the reference. `referencePart` is this sample's portion of it if other
   * samples share the reference.
   */
  readonly referenceRequests: number;
  readonly referencePart: number;
}

function buildSamples(
  reports: readonly SplitReport[],
  options: EvaluationOptions,
  hasManyIdentities: boolean,
): Sample[] {
  const { baseline, limits } = options;
  const oldSummaries = reports.map(({ old }) => summarize(old));
  const shared = computeSharedResults(oldSummaries, baseline);
  const earlier = reports.map(({ identityHash }) =>
    baseline.byIdentity.find((entry) => entry.identityHash === identityHash),
  );
  const references = oldSummaries.map((old, i) => selectReference(old, earlier[i], shared));
  const sharedReferenceCount = references.filter(({ counts }) => counts === shared).length;
  const movedErrors = oldSummaries.map((old, i) =>
    movedClientErrors(old, earlier[i] ?? baseline.shared),
  );
  return reports.map((report, i) => {
    const reference = references[i]!;
    const { counts } = reference;
    const { requests, failures, clientErrors } = report.new;
    const points = limits.clientErrorPoints;
    // With only two identities, the user that moved to the new version may belong to the other
    // identity.
    const sources = hasManyIdentities ? [movedErrors[i]!] : movedErrors;
    const certain = sum(sources.map((source) => source.certain));
    const possible = sum(sources.map((source) => source.possible));
    return {
      requests,
      failures,
      expectedFailures: (requests * counts.failures) / Math.max(1, counts.requests),
      clientErrors: points === 'off' ? 0 : clientErrors,
      clientErrorLimit:
        points === 'off'
          ? requests
          : (requests * (100 * reference.clientErrorShare + points)) / 100,
      // An identity without requests to the old version may itself be the user that moved.
      movedClientErrors:
        report.old.requests === 0 ? possible : Math.min(possible, certain + requests / 2),
      slow: countSlow(report.new, reference, limits),
      referenceRequests: counts.requests,
      referencePart: counts === shared ? counts.requests / sharedReferenceCount : counts.requests,
    };
  });
}

/**
 * Estimates how many 4xx responses moved from the old version to the new one since the baseline. A
 * user sticks to one version, so a user who gets only 404s can account for most requests of a small
 * traffic share. Such responses are not evidence against the new version. `possible` includes what
 * sampling error can hide. It explains at most half of the requests, so a version that returns only
 * 404s is still detected.
 */
function movedClientErrors(old: CallSummary, before: CallSummary) {
  const share = clientErrorShare(before);
  if (share === 0 || old.requests === 0) return { certain: 0, possible: 0 };
  const missing = share * old.requests - old.clientErrors;
  const error =
    old.requests * Math.sqrt(share * (1 - share) * (1 / old.requests + 1 / before.requests));
  const margin = Math.sqrt(SUSPICIOUS_DEVIANCE) * error;
  return { certain: missing >= margin ? missing : 0, possible: Math.max(0, missing + margin) };
}

function countSlow({ times }: CallResults, { medianMs }: Reference, limits: RolloutLimits): number {
  if (limits.latencyRatio === 'off' || medianMs === undefined) return 0;
  const limitMs = Math.max(medianMs * limits.latencyRatio, medianMs + limits.latencyIncreaseMs);
  return limitMs === 0 ? 0 : countAtOrAbove(times, limitMs);
}

/**
 * Counts the requests with at least the given latency, using the value that `quantileMs` would
 * return for each histogram bucket.
 */
function countAtOrAbove({ steps, maxUs }: CallTimesRow, limitMs: number): number {
  let count = 0;
  for (let i = 0; i < steps.length; i += 2) {
    const ms = i + 2 === steps.length ? maxUs / 1_000 : boundMs(steps[i]!);
    // The baseline is stored in whole microseconds.
    if (ms >= limitMs * 0.9999) count += steps[i + 1]!;
  }
  return count;
}

/**
 * Pools the samples, because an identity may have too few requests to show anything alone. With
 * many identities, there is one leave-one-out pool per identity, and no identity weighs more than
 * the second largest.
 */
function buildPools(samples: readonly Sample[], hasManyIdentities: boolean): readonly Sample[] {
  if (samples.length < 2) return [];
  if (!hasManyIdentities) return [addSample(samples[0]!, samples[1]!, 1)];
  const cap = secondLargest(samples.map(({ requests }) => requests));
  const getWeight = ({ requests }: Sample): number => (requests > cap ? cap / requests : 1);
  const combined = samples.reduce(
    (pool, sample) => addSample(pool, sample, getWeight(sample)),
    EMPTY_SAMPLE,
  );
  return samples.map((sample) => addSample(combined, sample, -getWeight(sample)));
}

const EMPTY_SAMPLE: Sample = {
  requests: 0,
  failures: 0,
  expectedFailures: 0,
  clientErrors: 0,
  clientErrorLimit: 0,
  movedClientErrors: 0,
  slow: 0,
  referenceRequests: 0,
  referencePart: 0,
};

function addSample(pool: Sample, sample: Sample, weight: number): Sample {
  // Round away the floating-point residue that a subtraction leaves.
  const field = (name: keyof Sample): number =>
    Math.round((pool[name] + weight * sample[name]) * 1e6) / 1e6;
  const referencePart = field('referencePart');
  return {
    requests: field('requests'),
    failures: field('failures'),
    expectedFailures: field('expectedFailures'),
    clientErrors: field('clientErrors'),
    clientErrorLimit: field('clientErrorLimit'),
    movedClientErrors: field('movedClientErrors'),
    slow: field('slow'),
    referenceRequests: referencePart,
    referencePart,
  };
}

function isSuspicious(sample: Sample, metric: Metric, allowance: number): boolean {
  const { requests, failures, clientErrors, clientErrorLimit, slow } = sample;
  if (metric === 'failures') {
    const isFrequent =
      failures >= SUSPICIOUS_COUNT_MIN && failures >= FEW_FAILURES_RATE_MIN * requests;
    if (!isFrequent && failures < PROVEN_FAILURES_MIN) return false;
    return failureEvidence(sample) >= SUSPICIOUS_DEVIANCE + allowance;
  }
  const [count, limit] =
    metric === 'latency' ? [slow, requests / 2] : [clientErrors, clientErrorLimit];
  return (
    count >= SUSPICIOUS_COUNT_MIN &&
    count >= limit &&
    excessEvidence(sample, count, limit) >= allowance
  );
}

function isProven(sample: Sample, metric: Metric, isWarm: boolean): boolean {
  const { requests, failures, clientErrors, clientErrorLimit, movedClientErrors, slow } = sample;
  if (metric === 'failures')
    return failures >= PROVEN_FAILURES_MIN && failureEvidence(sample) >= SIGNIFICANT_DEVIANCE;
  if (!isWarm || requests < PROVEN_RESPONSES_MIN) return false;
  const evidence =
    metric === 'latency'
      ? excessEvidence(sample, slow, requests / 2)
      : excessEvidence(sample, clientErrors - movedClientErrors, clientErrorLimit);
  return evidence >= SIGNIFICANT_DEVIANCE;
}

function failureEvidence(sample: Sample): number {
  const { requests, expectedFailures, referenceRequests } = sample;
  const failures = (expectedFailures / requests) * referenceRequests;
  return failureDeviance(sample, { requests: referenceRequests, failures });
}

/**
 * Returns the statistical evidence that `count` exceeds `limit`, allowing for the sampling error of
 * the reference.
 */
function excessEvidence(
  { requests, referenceRequests }: Sample,
  count: number,
  limit: number,
): number {
  if (count <= limit) return 0;
  const size = Math.max(referenceRequests, RESPONSES_MIN);
  const atLimit = { requests: size, failures: (size * limit) / requests };
  return deviance({ requests, failures: count }, atLimit);
}
