/**
 * Canary analysis: decides from the callers' reports whether the new version of a service is worse
 * than the old one. Weak evidence blocks the next traffic increase, and strong evidence triggers a
 * rollback. To resist forged reports, one caller identity cannot cancel out another's evidence
 * against the new version, and with three or more identities it cannot cause a rollback alone. The
 * rules are in docs/reference/rollouts.md. Pure.
 */
import { boundMs, type CallTimesRow } from '../lib/latency-histogram.js';
import type { CallResults, SplitReport } from '../model/call-stats.js';
import { CALL_REPORT_MS } from '../model/limits.js';
import type { CallSummary, Rollout, RolloutLimits } from '../model/rollout.js';
import {
  clientErrorShare,
  computeSharedResults,
  countTimed,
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
  loadRatio: 2,
};

/**
 * Minimum number of failed, 4xx or slow responses needed to block a rollout's next step. With a
 * lower threshold, a caller that saw one bad response and never called again would block it
 * forever.
 */
const SUSPICIOUS_COUNT_MIN = 3;
export const PROVEN_FAILURES_MIN = 5;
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
export const ALL_REPORTED_MS = 2 * CALL_REPORT_MS;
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
    METRICS.filter((metric) => isProven(sample, metric, isWarm));
  // Raise the significance threshold with the number of callers, because one of many is more likely
  // to see bad results by chance (Bonferroni correction).
  const thresholdCorrection = 2 * Math.log(Math.max(1, samples.length));
  const findSuspiciousMetrics = (sample: Sample, correction: number) =>
    METRICS.filter((metric) => isSuspicious(sample, metric, correction));

  const provenMetricsPerCaller = samples
    .map(findProvenMetrics)
    .filter((metrics) => metrics.length > 0);
  const provenMetrics = [
    ...(provenMetricsPerCaller.length >= (hasManyIdentities ? 2 : 1)
      ? provenMetricsPerCaller.flat()
      : []),
    ...METRICS.filter(
      (metric) => pools.length > 0 && pools.every((pool) => isProven(pool, metric, isWarm)),
    ),
  ];
  const objections = samples
    .map((sample) => findSuspiciousMetrics(sample, thresholdCorrection))
    .filter((metrics) => metrics.length > 0);
  const suspiciousMetrics = [
    ...objections,
    ...provenMetricsPerCaller,
    ...pools.map((pool) => findSuspiciousMetrics(pool, 0)),
  ].flat();
  const worseMetrics = METRICS.filter((metric) =>
    (provenMetrics.length > 0 ? provenMetrics : suspiciousMetrics).includes(metric),
  );
  const responses = countResponses(samples, hasManyIdentities);
  const isHealthy = worseMetrics.length === 0 && responses >= RESPONSES_MIN;
  const verdict = provenMetrics.length > 0 ? 'failing' : isHealthy ? 'healthy' : 'undecided';
  return { verdict, worse: worseMetrics, identities, objecting: objections.length, responses };
}

/**
 * Counts the new version's successes towards the minimum sample size. With three or more caller
 * identities, the busiest one counts for no more than all others together.
 */
function countResponses(samples: readonly Sample[], hasManyIdentities: boolean): number {
  const counts = samples.map(({ requests, failures }) => requests - failures);
  const total = sum(counts);
  return hasManyIdentities ? Math.min(total, 2 * (total - Math.max(0, ...counts))) : total;
}

/**
 * The call results observed for the new version, together with the values expected from the old
 * version's results. All fields can be summed across callers.
 */
interface Sample {
  readonly requests: number;
  /** The requests that are not untimed. Only they are evaluated for latency and 4xx responses. */
  readonly timed: number;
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
  const sharedResults = computeSharedResults(oldSummaries, baseline);
  const earlierResults = reports.map(({ identityHash }) =>
    baseline.byIdentity.find((entry) => entry.identityHash === identityHash),
  );
  const references = oldSummaries.map((old, i) =>
    selectReference(old, earlierResults[i], sharedResults),
  );
  const sharedReferenceCount = references.filter(({ counts }) => counts === sharedResults).length;
  const movedErrors = oldSummaries.map((old, i) =>
    movedClientErrors(old, earlierResults[i] ?? baseline.shared),
  );
  return reports.map((report, i) => {
    const reference = references[i]!;
    const { counts } = reference;
    const { requests, failures, clientErrors } = report.new;
    const timed = requests - (report.new.times.untimedCalls ?? 0);
    const { clientErrorShare: referenceShare } = reference;
    const points = limits.clientErrorPoints;
    const comparesClientErrors = points !== 'off' && referenceShare !== undefined;
    // With only one or two caller identities, use the estimates of all of them, because a user who
    // gets 4xx responses may reach the two versions through different callers.
    const sources = hasManyIdentities ? [movedErrors[i]!] : movedErrors;
    const minShiftedClientErrors = sum(sources.map((source) => source.certain));
    const maxShiftedClientErrors = sum(sources.map((source) => source.possible));
    return {
      requests,
      failures,
      timed,
      expectedFailures: computeExpectedFailures(requests, timed, counts),
      clientErrors: comparesClientErrors ? clientErrors : 0,
      clientErrorLimit: comparesClientErrors
        ? (timed * (100 * referenceShare + points)) / 100
        : timed,
      // If this caller sends no requests to the old version, it may be a single user who was moved
      // to the new one, so excuse as many of its 4xx responses as possible.
      movedClientErrors:
        countTimed(oldSummaries[i]!) === 0
          ? maxShiftedClientErrors
          : Math.min(maxShiftedClientErrors, minShiftedClientErrors + timed / 2),
      slow: countSlow(report.new, reference, limits),
      referenceRequests: counts.requests,
      referencePart:
        counts === sharedResults ? counts.requests / sharedReferenceCount : counts.requests,
    };
  });
}

/**
 * Returns the failures to expect at the old version's rates. Untimed requests count client errors as
 * failures, so these are added for the untimed requests beyond the reference's share of them.
 */
function computeExpectedFailures(requests: number, timed: number, reference: CallSummary): number {
  const referenceRequests = Math.max(1, reference.requests);
  const extraUntimed = Math.max(0, (requests * countTimed(reference)) / referenceRequests - timed);
  const failures = (requests * reference.failures) / referenceRequests;
  return failures + extraUntimed * clientErrorShare(reference);
}

/**
 * Estimates how many of the new version's 4xx responses come from users who already got 4xx from
 * the old version, based on how far the old version's 4xx count has dropped. Users stick to one
 * version, so one user who gets only 404s could otherwise make a small canary look broken.
 * `certain` is the statistically significant drop, and `possible` adds the sampling error.
 */
function movedClientErrors(oldResults: CallSummary, baselineResults: CallSummary) {
  const share = clientErrorShare(baselineResults);
  const timed = countTimed(oldResults);
  if (share === 0 || timed === 0) return { certain: 0, possible: 0 };
  const clientErrorDrop = share * timed - oldResults.clientErrors;
  const standardError =
    timed * Math.sqrt(share * (1 - share) * (1 / timed + 1 / countTimed(baselineResults)));
  const margin = Math.sqrt(SUSPICIOUS_DEVIANCE) * standardError;
  return {
    certain: clientErrorDrop >= margin ? clientErrorDrop : 0,
    possible: Math.max(0, clientErrorDrop + margin),
  };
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
  const requestCap = secondLargest(samples.map(({ requests }) => requests));
  const getWeight = ({ requests }: Sample): number =>
    requests > requestCap ? requestCap / requests : 1;
  const combinedSample = samples.reduce(
    (pool, sample) => addSample(pool, sample, getWeight(sample)),
    EMPTY_SAMPLE,
  );
  return samples.map((sample) => addSample(combinedSample, sample, -getWeight(sample)));
}

const EMPTY_SAMPLE: Sample = {
  requests: 0,
  timed: 0,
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
    timed: field('timed'),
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

function isSuspicious(sample: Sample, metric: Metric, thresholdCorrection: number): boolean {
  const { requests, timed, failures, clientErrors, clientErrorLimit, slow } = sample;
  if (metric === 'failures') {
    const isFrequent =
      failures >= SUSPICIOUS_COUNT_MIN && failures >= FEW_FAILURES_RATE_MIN * requests;
    if (!isFrequent && failures < PROVEN_FAILURES_MIN) return false;
    return failureEvidence(sample) >= SUSPICIOUS_DEVIANCE + thresholdCorrection;
  }
  const [count, limit] =
    metric === 'latency' ? [slow, timed / 2] : [clientErrors, clientErrorLimit];
  return (
    count >= SUSPICIOUS_COUNT_MIN &&
    count >= limit &&
    excessEvidence(sample, count, limit) >= thresholdCorrection
  );
}

function isProven(sample: Sample, metric: Metric, isWarm: boolean): boolean {
  const { timed, failures, clientErrors, clientErrorLimit, movedClientErrors, slow } = sample;
  if (metric === 'failures')
    return failures >= PROVEN_FAILURES_MIN && failureEvidence(sample) >= SIGNIFICANT_DEVIANCE;
  if (!isWarm || timed < PROVEN_RESPONSES_MIN) return false;
  const evidence =
    metric === 'latency'
      ? excessEvidence(sample, slow, timed / 2)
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
  { timed: requests, referenceRequests }: Sample,
  count: number,
  limit: number,
): number {
  if (count <= limit) return 0;
  const size = Math.max(referenceRequests, RESPONSES_MIN);
  const countsAtLimit = { requests: size, failures: (size * limit) / requests };
  return deviance({ requests, failures: count }, countsAtLimit);
}
