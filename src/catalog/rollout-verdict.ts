/**
 * Canary analysis: decides from the callers' reports whether the new version of a service is worse
 * than the old one. Weak evidence blocks the next traffic increase, and strong evidence triggers a
 * rollback. To resist forged reports, one caller identity cannot cancel out another's evidence
 * against the new version, and with three or more identities it cannot cause a rollback alone. The
 * rules are in docs/guides/rollouts.md. Pure.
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
 * Minimum number of failed, 4xx or slow responses needed to block a rollout's next step. With a
 * lower threshold, a caller that saw one bad response and never called again would block it
 * forever.
 */
const SUSPICIOUS_COUNT_MIN = 3;
const PROVEN_FAILURES_MIN = 5;
/**
 * Minimum failure rate at which a small number of failures (fewer than `PROVEN_FAILURES_MIN`)
 * blocks a rollout's next step. Without it, a few early failures would block the rollout forever.
 */
const FEW_FAILURES_RATE_MIN = 0.01;
/**
 * Minimum number of responses from the new version before high latency or 4xx rates can trigger a
 * rollback.
 */
const PROVEN_RESPONSES_MIN = 300;
/**
 * Bounds of a rollout step's warm-up period, during which latency and 4xx responses cannot trigger
 * a rollback. The period is the step's duration, clamped to these bounds.
 */
const WARM_UP_MS_MIN = 30_000;
const WARM_UP_MS_MAX = 120_000;
/**
 * The time within which all callers are expected to send their first report after a rollout step
 * begins. Until then, the number of caller identities from the previous step is assumed.
 */
const ALL_REPORTED_MS = 2 * CALL_REPORT_MS;
/**
 * Number of reporting caller identities from which a rollback needs evidence from more than one of
 * them.
 */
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
  /**
   * The number of caller identities that have reported on this rollout step, or are still expected
   * to.
   */
  readonly identities: number;
  /** The number of caller identities whose own reports suggest that the new version is worse. */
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
  // Raise the significance threshold with the number of callers, because one of many is more likely
  // to see bad results by chance (Bonferroni correction).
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
 * Counts the new version's responses towards the minimum sample size. With three or more caller
 * identities, the busiest one counts for no more than all others together.
 */
function countResponses(samples: readonly Sample[], hasManyIdentities: boolean): number {
  const counts = samples.map(({ requests }) => requests);
  const total = sum(counts);
  return hasManyIdentities ? Math.min(total, 2 * (total - Math.max(0, ...counts))) : total;
}

/**
 * The call results observed for the new version, together with the values expected from the old
 * version's results. All fields can be summed across callers.
 */
interface Sample {
  readonly requests: number;
  readonly failures: number;
  readonly expectedFailures: number;
  readonly clientErrors: number;
  /**
   * The number of 4xx responses at which the new version exceeds the rollout's configured 4xx
   * threshold.
   */
  readonly clientErrorLimit: number;
  /**
   * The estimated number of 4xx responses caused by users who already got 4xx from the old version
   * and were moved to the new one. They do not count against the new version.
   */
  readonly movedClientErrors: number;
  /**
   * The number of requests to the new version that took at least the rollout's latency limit. If
   * they are more than half of all requests, the median latency has reached the limit.
   */
  readonly slow: number;
  /** The number of old-version requests that this sample is compared with. */
  readonly referenceRequests: number;
  /**
   * This sample's share of `referenceRequests` if several callers are compared with the same
   * old-version results, so that summing samples does not count those requests twice.
   */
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
    // With only one or two caller identities, use the estimates of all of them, because a user who
    // gets 4xx responses may reach the two versions through different callers.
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
      // If this caller sends no requests to the old version, it may be a single user who was moved
      // to the new one, so excuse as many of its 4xx responses as possible.
      movedClientErrors:
        report.old.requests === 0 ? possible : Math.min(possible, certain + requests / 2),
      slow: countSlow(report.new, reference, limits),
      referenceRequests: counts.requests,
      referencePart: counts === shared ? counts.requests / sharedReferenceCount : counts.requests,
    };
  });
}

/**
 * Estimates how many of the new version's 4xx responses come from users who already got 4xx from
 * the old version, based on how far the old version's 4xx count has dropped. Users stick to one
 * version, so one user who gets only 404s could otherwise make a small canary look broken.
 * `certain` is the statistically significant drop, and `possible` adds the sampling error.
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
    // Compare with a small tolerance, because the baseline latency behind the limit was rounded to
    // whole microseconds.
    if (ms >= limitMs * 0.9999) count += steps[i + 1]!;
  }
  return count;
}

/**
 * Combines the callers' samples, because one caller may have too few requests for a significant
 * result. With three or more caller identities, it returns one leave-one-out pool per caller, and
 * no caller weighs more than the second largest.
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
 * Returns the G-test statistic for `count` (slow or 4xx responses) exceeding `limit`, or 0 if it
 * does not. It allows for the sampling error in the old version's results, from which the limit is
 * derived.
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
