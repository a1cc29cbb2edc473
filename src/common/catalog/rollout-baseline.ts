/**
 * The baseline of a canary rollout: the call results of the old version, against which the new
 * version is compared. Callers can differ in latency and error rate for their own reasons, so each
 * caller identity is compared with its own earlier results if it has any. Pure.
 */
import { CallTimes } from '../lib/latency-histogram.js';
import {
  type CallCounts,
  type CallResults,
  sumCallResults,
  type VersionCallResults,
} from '../model/call-stats.js';
import type { Baseline, CallSummary } from '../model/rollout.js';

/**
 * Minimum number of responses needed to judge a version in a rollout. A smaller sample cannot
 * detect a 1% failure rate.
 */
export const RESPONSES_MIN = 500;
/**
 * Maximum number of caller identities whose results a rollout's baseline stores individually. The
 * baseline must stay small, because it is part of the service's release state, which every subscriber
 * receives.
 */
const BASELINE_IDENTITIES_MAX = 64;
/**
 * Minimum number of requests that a caller identity must have made before its own results are used
 * in addition to the results shared by all callers.
 */
const IDENTITY_REQUESTS_MIN = 5;
/**
 * The new version's odds of failure may be up to this multiple of the old version's without
 * counting as worse. Unlike rates, odds still distinguish the versions when most calls fail.
 */
export const FAILURE_RATIO_MAX = 1.5;
/**
 * The G-test statistic (deviance) at which a difference between two versions is suspicious, which
 * blocks a rollout's next step. It corresponds to two standard deviations.
 */
export const SUSPICIOUS_DEVIANCE = 2 ** 2;
/**
 * The G-test statistic (deviance) at which a difference between two versions is significant enough
 * for a rollback. It corresponds to 4.5 standard deviations. The threshold is high because the test
 * is repeated every second: at 4, up to 20 of 5000 healthy versions would be rolled back.
 */
export const SIGNIFICANT_DEVIANCE = 4.5 ** 2;

const NO_RESULTS: CallSummary = { requests: 0, failures: 0, clientErrors: 0, medianMs: 0 };

export const NO_BASELINE: Baseline = { shared: NO_RESULTS, byIdentity: [], identities: 0 };

interface OldReport {
  readonly identityHash: number;
  readonly old: CallResults;
}

export function summarize({ requests, failures, clientErrors, times }: CallResults): CallSummary {
  const histogram = new CallTimes();
  histogram.merge(times);
  const counts = { requests, failures, clientErrors };
  return withUntimed({ ...counts, medianMs: histogram.quantileMs(0.5) }, histogram.untimedCalls);
}

/** Sets a summary's number of untimed requests. It has no median if there are no others. */
function withUntimed(summary: CallSummary, untimed = 0): CallSummary {
  if (untimed === 0) return summary;
  const medianMs = untimed < summary.requests ? summary.medianMs : undefined;
  return { ...summary, medianMs, untimed };
}

/** Returns the number of requests whose latency is known, and whether they were client errors. */
export function countTimed({ requests, untimed = 0 }: CallSummary): number {
  return Math.max(0, requests - untimed);
}

/**
 * Sums the call results that all callers reported, separately for the old and the new version, for
 * display.
 */
export function sumReports(
  reports: readonly VersionCallResults[],
): Record<keyof VersionCallResults, CallSummary> {
  const sumForVersion = (side: keyof VersionCallResults) =>
    summarize(sumCallResults(...reports.map((report) => report[side].times)));
  return { old: sumForVersion('old'), new: sumForVersion('new') };
}

/**
 * Returns the baseline (the old version's call results) for the first step of a rollout. It is
 * built from the service's recent calls and any reports under its current traffic split. `callers`
 * is a connection count, used as an upper bound on the number of caller identities.
 */
export function initialBaseline(
  recentCalls: (CallSummary & { readonly callers: number }) | undefined,
  reports: readonly OldReport[],
): Baseline {
  const { requests, failures, clientErrors, medianMs, untimed } = recentCalls ?? NO_RESULTS;
  const sharedResults = withUntimed({ requests, failures, clientErrors, medianMs }, untimed);
  const identities = Math.max(recentCalls?.callers ?? 0, reports.length);
  return updateBaseline({ shared: sharedResults, byIdentity: [], identities }, reports, identities);
}

/**
 * Returns the baseline (the old version's call results) for the next step of a rollout. It keeps
 * individual results for the caller identities that differ most from the typical caller.
 */
export function updateBaseline(
  previousBaseline: Baseline,
  reports: readonly OldReport[],
  identities: number,
): Baseline {
  const oldSummaries = reports.map(({ old }) => summarize(old));
  const sharedResults = accumulate(
    computeSharedResults(oldSummaries, previousBaseline),
    previousBaseline.shared,
  );
  const resultsByIdentity = new Map(
    previousBaseline.byIdentity.map((identityResults) => [
      identityResults.identityHash,
      identityResults,
    ]),
  );
  for (const [i, { identityHash }] of reports.entries()) {
    const earlierResults = resultsByIdentity.get(identityHash) ?? NO_RESULTS;
    resultsByIdentity.set(identityHash, {
      ...accumulate(preferCurrent(oldSummaries[i]!, earlierResults), earlierResults),
      identityHash,
    });
  }
  const outlierScore = (identityResults: CallSummary): number =>
    Number(failsMore(identityResults, sharedResults)) +
    Number((identityResults.medianMs ?? 0) > 1.5 * (sharedResults.medianMs ?? 0)) +
    Number(clientErrorShare(identityResults) > clientErrorShare(sharedResults) + 0.1);
  const byIdentity = [...resultsByIdentity.values()]
    .filter(({ requests }) => requests >= IDENTITY_REQUESTS_MIN)
    .sort((a, b) => outlierScore(b) - outlierScore(a) || b.requests - a.requests)
    .slice(0, BASELINE_IDENTITIES_MAX);
  return { shared: sharedResults, byIdentity, identities };
}

/**
 * Merges the old version's call results from earlier rollout steps into the current ones, unless
 * its error rates have changed significantly. Merging enlarges the sample: the final step sends no
 * traffic to the old version, so one small, unusually good sample could otherwise block it forever.
 */
function accumulate(currentResults: CallSummary, earlierResults: CallSummary): CallSummary {
  if (currentResults === earlierResults || earlierResults.requests === 0) return currentResults;
  const hasChanged =
    failsMore(currentResults, earlierResults) ||
    Math.max(
      deviance(currentResults, earlierResults),
      clientErrorDeviance(currentResults, earlierResults),
    ) >= SIGNIFICANT_DEVIANCE;
  if (hasChanged) return currentResults;
  const merged = {
    requests: currentResults.requests + earlierResults.requests,
    failures: currentResults.failures + earlierResults.failures,
    clientErrors: currentResults.clientErrors + earlierResults.clientErrors,
    medianMs: currentResults.medianMs ?? earlierResults.medianMs,
  };
  return withUntimed(merged, (currentResults.untimed ?? 0) + (earlierResults.untimed ?? 0));
}

function preferCurrent(currentResults: CallSummary, earlierResults: CallSummary): CallSummary {
  // An outage that has ended must not excuse the failures of the new version.
  const hasRecovered =
    failsMore(earlierResults, currentResults) &&
    deviance(earlierResults, currentResults) >= SIGNIFICANT_DEVIANCE;
  return hasRecovered || currentResults.requests >= Math.min(RESPONSES_MIN, earlierResults.requests)
    ? currentResults
    : earlierResults;
}

/**
 * Returns the old version's typical call results across all callers, used as the reference for
 * callers with too few requests of their own. It is a trimmed estimate that no single caller can
 * skew: each metric drops the worst caller (and the best, if there are three or more), and no
 * caller weighs more than the second largest.
 */
export function computeSharedResults(
  oldSummaries: readonly CallSummary[],
  previousBaseline: Baseline,
): CallSummary {
  const activeSummaries = oldSummaries.filter(({ requests }) => requests > 0);
  // Keep the previous results if too few callers report requests to the old version. At 100%
  // rollout, such a report can only be forged.
  if (activeSummaries.length < Math.min(oldSummaries.length, 3)) return previousBaseline.shared;
  if (activeSummaries.length <= 1)
    return preferCurrent(activeSummaries[0] ?? NO_RESULTS, previousBaseline.shared);
  const failureRates = computeTrimmedMean(activeSummaries, (old) => old.failures / old.requests);
  const requests = failureRates.weight;
  // Count the untimed requests of the same callers as the failures, which depend on them.
  const untimed = Math.round(
    sum(
      failureRates.samples.map(({ old, weight }) => (weight * (old.untimed ?? 0)) / old.requests),
    ),
  );
  const timedSummaries = activeSummaries.filter((old) => countTimed(old) > 0);
  const medians = computeTrimmedMean(timedSummaries, (old) => old.medianMs ?? 0);
  let cumulativeWeight = 0;
  const medianSample = medians.samples.find(({ weight }) => {
    cumulativeWeight += weight;
    return cumulativeWeight >= medians.weight / 2;
  });
  const clientErrorRate = computeTrimmedMean(timedSummaries, clientErrorShare).mean;
  const currentResults = {
    requests,
    failures: Math.round(failureRates.mean * requests),
    clientErrors: Math.round(clientErrorRate * (requests - untimed)),
    medianMs: medianSample?.value,
  };
  return preferCurrent(withUntimed(currentResults, untimed), previousBaseline.shared);
}

/** Returns the trimmed, weighted mean of a metric. A single caller is not trimmed. */
function computeTrimmedMean(
  summaries: readonly CallSummary[],
  metric: (old: CallSummary) => number,
) {
  const weightCap = secondLargest(summaries.map(({ requests }) => requests)) || Infinity;
  const sorted = summaries
    .map((old) => ({ old, value: metric(old), weight: Math.min(old.requests, weightCap) }))
    .sort((a, b) => a.value - b.value);
  const samples = sorted.length < 2 ? sorted : sorted.slice(sorted.length > 2 ? 1 : 0, -1);
  const weight = sum(samples.map((sample) => sample.weight));
  const total = sum(samples.map((sample) => sample.value * sample.weight));
  return { samples, weight, mean: weight === 0 ? 0 : total / weight };
}

/**
 * The old version's failure rate, 4xx rate and latency, against which one caller's requests to the
 * new version are compared.
 */
export interface Reference {
  /** The counts that provide the reference failure rate and sample size. */
  readonly counts: CallSummary;
  /** Undefined if only untimed requests to the old version are known. */
  readonly clientErrorShare: number | undefined;
  /** The reference median latency. Undefined if no timed request to the old version is known. */
  readonly medianMs: number | undefined;
}

export function selectReference(
  currentResults: CallSummary,
  earlierResults: CallSummary | undefined,
  sharedResults: CallSummary,
): Reference {
  const candidates =
    currentResults.requests >= RESPONSES_MIN
      ? [currentResults]
      : [currentResults, earlierResults ?? NO_RESULTS];
  const identityResults = candidates.filter(({ requests }) => requests >= IDENTITY_REQUESTS_MIN);
  const primaryReference =
    identityResults.find(({ requests }) => requests >= RESPONSES_MIN) ?? sharedResults;
  // Use the worst of these results as the reference, so that a caller's own small sample can relax
  // the comparison but never tighten it.
  const references = [primaryReference, ...identityResults].filter(({ requests }) => requests > 0);
  const medians = references.flatMap(({ medianMs }) => medianMs ?? []);
  const isUntimed = references.length > 0 && medians.length === 0;
  return {
    // Even one failed call counts here, or an outage would be blamed on the new version.
    counts: candidates.find((sample) => failsMore(sample, primaryReference)) ?? primaryReference,
    clientErrorShare: isUntimed ? undefined : Math.max(0, ...references.map(clientErrorShare)),
    medianMs: medians.length === 0 ? undefined : Math.max(...medians),
  };
}

/** Returns the share of client errors among the timed requests. */
export function clientErrorShare(summary: CallSummary): number {
  const timed = countTimed(summary);
  return timed === 0 ? 0 : summary.clientErrors / timed;
}

function clientErrorDeviance(a: CallSummary, b: CallSummary): number {
  const counts = (summary: CallSummary) => ({
    requests: countTimed(summary),
    failures: summary.clientErrors,
  });
  return deviance(counts(a), counts(b));
}

export function failsMore(a: CallCounts, b: CallCounts): boolean {
  return failureDeviance(a, b) >= SUSPICIOUS_DEVIANCE;
}

/**
 * Returns the G-test statistic for the new version having a higher failure rate than the old one,
 * or 0 if the increase is within `FAILURE_RATIO_MAX`. If the old version has no failures, its
 * sample is assumed to have at least `RESPONSES_MIN` requests.
 */
export function failureDeviance(newCounts: CallCounts, oldCounts: CallCounts): number {
  const { failures } = oldCounts;
  const requests =
    failures === 0 ? Math.max(oldCounts.requests, RESPONSES_MIN) : oldCounts.requests;
  const isMore =
    newCounts.failures * (requests - failures) >
    FAILURE_RATIO_MAX * failures * (newCounts.requests - newCounts.failures);
  return isMore ? deviance(newCounts, { requests, failures }) : 0;
}

/**
 * Returns the G-test (likelihood-ratio) statistic for the hypothesis that two samples have the same
 * failure rate; larger values mean stronger evidence of a difference. It is used instead of a
 * z-test, which overstates significance when very few failures are expected.
 */
export function deviance(a: CallCounts, b: CallCounts): number {
  const rate = (a.failures + b.failures) / (a.requests + b.requests);
  const logLikelihoodTerm = (observed: number, expected: number): number =>
    observed <= 0 || expected <= 0 ? 0 : 2 * observed * Math.log(observed / expected);
  const sampleDeviance = ({ requests, failures }: CallCounts): number =>
    logLikelihoodTerm(failures, requests * rate) +
    logLikelihoodTerm(requests - failures, requests * (1 - rate));
  return sampleDeviance(a) + sampleDeviance(b);
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

export function secondLargest(values: readonly number[]): number {
  return [...values].sort((a, b) => b - a)[1] ?? 0;
}
