/**
 * The baseline of a rollout: the results of the old version, against which the new one is compared.
 * Identities differ (one is far away, another requests only missing pages), so each is compared
 * with its own earlier results if it has any. Pure.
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
 * Minimum sample size. Fewer responses cannot detect a version that fails one request in a hundred.
 */
export const RESPONSES_MIN = 500;
/**
 * Maximum number of identities in a baseline. It is stored in the service's settings, which every
 * subscriber receives.
 */
const BASELINE_IDENTITIES_MAX = 64;
/**
 * Minimum number of requests before an identity's own results can show that it differs from the
 * others.
 */
const IDENTITY_REQUESTS_MIN = 5;
/**
 * A failure rate up to this multiple of the old one is tolerated, however statistically significant
 * it is.
 */
const FAILURE_RATIO_MAX = 1.5;
/** The deviance at which a difference is suspicious: two standard deviations, squared. */
export const SUSPICIOUS_DEVIANCE = 2 ** 2;
/**
 * The deviance at which a difference counts as proven: 4.5 standard deviations, squared. A version
 * is evaluated every second, and each evaluation can be a false positive. With 4 standard
 * deviations, up to 20 of 5000 healthy versions would be rolled back.
 */
export const SIGNIFICANT_DEVIANCE = 4.5 ** 2;

const NO_RESULTS: CallSummary = { requests: 0, failures: 0, clientErrors: 0, medianMs: 0 };

interface OldReport {
  readonly identityHash: number;
  readonly old: CallResults;
}

export function summarize({ requests, failures, clientErrors, times }: CallResults): CallSummary {
  const histogram = new CallTimes();
  histogram.merge(times);
  return { requests, failures, clientErrors, medianMs: histogram.quantileMs(0.5) };
}

/** Sums the reports of all identities, for display. */
export function sumReports(
  reports: readonly VersionCallResults[],
): Record<keyof VersionCallResults, CallSummary> {
  const total = (side: keyof VersionCallResults) =>
    summarize(sumCallResults(...reports.map((report) => report[side].times)));
  return { old: total('old'), new: total('new') };
}

/**
 * Returns the baseline of the first step, from the service's recent calls and the reports under its
 * current split. `callers` counts connections, which is an upper bound for the identities.
 */
export function initialBaseline(
  recent: (CallSummary & { readonly callers: number }) | undefined,
  reports: readonly OldReport[],
): Baseline {
  const { requests, failures, clientErrors, medianMs } = recent ?? NO_RESULTS;
  const shared = { requests, failures, clientErrors, medianMs };
  const identities = Math.max(recent?.callers ?? 0, reports.length);
  return updateBaseline({ shared, byIdentity: [], identities }, reports, identities);
}

/**
 * Returns the baseline for the next step. It retains the identities that differ most from the
 * shared results.
 */
export function updateBaseline(
  previous: Baseline,
  reports: readonly OldReport[],
  identities: number,
): Baseline {
  const oldSummaries = reports.map(({ old }) => summarize(old));
  const shared = accumulate(computeSharedResults(oldSummaries, previous), previous.shared);
  const latest = new Map(
    previous.byIdentity.map((identityResults) => [identityResults.identityHash, identityResults]),
  );
  for (const [i, { identityHash }] of reports.entries()) {
    const earlier = latest.get(identityHash) ?? NO_RESULTS;
    latest.set(identityHash, {
      ...accumulate(preferCurrent(oldSummaries[i]!, earlier), earlier),
      identityHash,
    });
  }
  const distance = (identityResults: CallSummary): number =>
    Number(failsMore(identityResults, shared)) +
    Number(identityResults.medianMs > 1.5 * shared.medianMs) +
    Number(clientErrorShare(identityResults) > clientErrorShare(shared) + 0.1);
  const byIdentity = [...latest.values()]
    .filter(({ requests }) => requests >= IDENTITY_REQUESTS_MIN)
    .sort((a, b) => distance(b) - distance(a) || b.requests - a.requests)
    .slice(0, BASELINE_IDENTITIES_MAX);
  return { shared, byIdentity, identities };
}

/**
 * Adds the earlier results to the current ones, unless the old version's behavior has changed. The
 * last step has no other reference, so a single small, unusually good sample would otherwise block
 * it forever.
 */
function accumulate(current: CallSummary, earlier: CallSummary): CallSummary {
  if (current === earlier || earlier.requests === 0) return current;
  const hasChanged =
    failsMore(current, earlier) ||
    Math.max(deviance(current, earlier), clientErrorDeviance(current, earlier)) >=
      SIGNIFICANT_DEVIANCE;
  if (hasChanged) return current;
  return {
    requests: current.requests + earlier.requests,
    failures: current.failures + earlier.failures,
    clientErrors: current.clientErrors + earlier.clientErrors,
    medianMs: current.medianMs,
  };
}

function preferCurrent(current: CallSummary, earlier: CallSummary): CallSummary {
  return current.requests >= Math.min(RESPONSES_MIN, earlier.requests) ? current : earlier;
}

/**
 * Returns the old version's results for identities that have too few requests of their own. No
 * single identity can move them beyond the results of the others: for each metric the worst
 * identity is left out, from three on also the best, and none outweighs the second largest.
 */
export function computeSharedResults(
  oldSummaries: readonly CallSummary[],
  previous: Baseline,
): CallSummary {
  const active = oldSummaries.filter(({ requests }) => requests > 0);
  // At 100% rollout, only a forged report contains requests to the old version.
  if (active.length < Math.min(oldSummaries.length, 3)) return previous.shared;
  if (active.length <= 1) return preferCurrent(active[0] ?? NO_RESULTS, previous.shared);
  const cap = secondLargest(active.map(({ requests }) => requests));
  const trimmed = (metric: (old: CallSummary) => number) => {
    const all = active.map((old) => ({ value: metric(old), weight: Math.min(old.requests, cap) }));
    const trimmedSamples = all.sort((a, b) => a.value - b.value).slice(all.length > 2 ? 1 : 0, -1);
    const weight = sum(trimmedSamples.map((sample) => sample.weight));
    return {
      trimmedSamples,
      weight,
      mean: sum(trimmedSamples.map((sample) => sample.value * sample.weight)) / weight,
    };
  };
  const { weight: requests, mean: failureRate } = trimmed((old) => old.failures / old.requests);
  const medians = trimmed((old) => old.medianMs);
  let cumulativeWeight = 0;
  const middle = medians.trimmedSamples.find(({ weight }) => {
    cumulativeWeight += weight;
    return cumulativeWeight >= medians.weight / 2;
  });
  const current = {
    requests,
    failures: Math.round(failureRate * requests),
    clientErrors: Math.round(trimmed(clientErrorShare).mean * requests),
    medianMs: middle!.value,
  };
  return preferCurrent(current, previous.shared);
}

/** The values that one identity's requests to the new version are compared with. */
export interface Reference {
  /** The counts that provide the reference failure rate and sample size. */
  readonly counts: CallCounts;
  readonly clientErrorShare: number;
  /** The reference median latency. Undefined if no request to the old version is known. */
  readonly medianMs: number | undefined;
}

export function selectReference(
  current: CallSummary,
  earlier: CallSummary | undefined,
  shared: CallSummary,
): Reference {
  const candidates =
    current.requests >= RESPONSES_MIN ? [current] : [current, earlier ?? NO_RESULTS];
  const identityResults = candidates.filter(({ requests }) => requests >= IDENTITY_REQUESTS_MIN);
  const main = identityResults.find(({ requests }) => requests >= RESPONSES_MIN) ?? shared;
  // An identity's own small sample can only make the comparison more lenient.
  const references = [main, ...identityResults].filter(({ requests }) => requests > 0);
  return {
    counts: identityResults.find((sample) => failsMore(sample, main)) ?? main,
    clientErrorShare: Math.max(0, ...references.map(clientErrorShare)),
    medianMs:
      references.length === 0
        ? undefined
        : Math.max(...references.map((sample) => sample.medianMs)),
  };
}

export function clientErrorShare({ requests, clientErrors }: CallSummary): number {
  return requests === 0 ? 0 : clientErrors / requests;
}

function clientErrorDeviance(a: CallSummary, b: CallSummary): number {
  const counts = ({ requests, clientErrors }: CallSummary) => ({
    requests,
    failures: clientErrors,
  });
  return deviance(counts(a), counts(b));
}

function failsMore(a: CallCounts, b: CallCounts): boolean {
  return failureDeviance(a, b) >= SUSPICIOUS_DEVIANCE;
}

/**
 * Returns the evidence that `newCounts` has a higher failure rate than `old`, or 0 within the
 * tolerated ratio. An old version without a known failure is assumed to have succeeded at least
 * `RESPONSES_MIN` times.
 */
export function failureDeviance(newCounts: CallCounts, old: CallCounts): number {
  const { failures } = old;
  const requests = failures === 0 ? Math.max(old.requests, RESPONSES_MIN) : old.requests;
  const isMore = newCounts.failures * requests > FAILURE_RATIO_MAX * failures * newCounts.requests;
  return isMore ? deviance(newCounts, { requests, failures }) : 0;
}

/**
 * The likelihood-ratio statistic (G-test) for two samples having the same rate, in squared standard
 * deviations. A z-test would accept three failures in a row as proof where few are expected.
 */
export function deviance(a: CallCounts, b: CallCounts): number {
  const rate = (a.failures + b.failures) / (a.requests + b.requests);
  const term = (observed: number, expected: number): number =>
    observed <= 0 || expected <= 0 ? 0 : 2 * observed * Math.log(observed / expected);
  const part = ({ requests, failures }: CallCounts): number =>
    term(failures, requests * rate) + term(requests - failures, requests * (1 - rate));
  return part(a) + part(b);
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

export function secondLargest(values: readonly number[]): number {
  return [...values].sort((a, b) => b - a)[1] ?? 0;
}

/** Encodes a baseline as the value of the field `rollout.baseline`. */
export function encodeBaseline({ identities, shared, byIdentity }: Baseline): string {
  const encode = ({ requests, failures, clientErrors, medianMs }: CallSummary): string =>
    [requests, failures, clientErrors, Math.round(medianMs * 1_000)]
      .map((value) => Math.min(value, FIELD_NUMBER_MAX))
      .join('/');
  const entries = byIdentity.map(
    (identityResults) => `${identityResults.identityHash}:${encode(identityResults)}`,
  );
  return [identities, encode(shared), ...entries].join(' ');
}

/**
 * The largest number that fits the baseline field. A reporter can claim any latency, and a value
 * that fails validation would stop the command that drives the rollout.
 */
const FIELD_NUMBER_MAX = 10 ** 15 - 1;

/** Decodes a `rollout.baseline` value that has passed settings validation. */
export function decodeBaseline(text: string): Baseline {
  const decode = (summary: string): CallSummary => {
    const [requests = 0, failures = 0, clientErrors = 0, us = 0] = summary.split('/').map(Number);
    return { requests, failures, clientErrors, medianMs: us / 1_000 };
  };
  const [identities, shared, ...entries] = text.split(' ');
  const byIdentity = entries.map((entry) => {
    const [identityHash, summary] = entry.split(':');
    return { identityHash: Number(identityHash), ...decode(summary!) };
  });
  return { shared: decode(shared!), byIdentity, identities: Number(identities) };
}
