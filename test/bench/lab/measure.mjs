/**
 * Figures out of what callers saw: how many requests failed, how long they took from when they were due, how evenly
 * they were spread, how soon a sick server was left and used again.
 */
import { createHistogram } from 'node:perf_hooks';
import { WARM_SHARE } from './run.mjs';
import { windowOf } from './scenarios.mjs';
import { timelineOf } from './timeline.mjs';

const BUCKET_MS = 100;
/** Fewer in a row prove nothing at a low rate. */
const BUCKETS = 5;
const LEFT_SHARE = 0.1;
const BACK_SHARE = 0.5;
/** From here on it is the caller's own process that latencies are about. */
const LAG_MS_MAX = 10;

export function measure({ seen, marks, places }, { scenario, contender, seconds }) {
  const requests = joined(seen.map(({ requests }) => requests));
  const attempts = joined(seen.map(({ attempts }) => attempts));
  const window = windowOf(scenario, seconds);
  const warmMs = WARM_SHARE * seconds * 1000;
  const fault = { fromMs: Math.max(window.fromMs, warmMs), toMs: window.toMs };
  const isSteady = scenario.acts.length === 0;
  const before = latencies(requests, {
    fromMs: warmMs,
    toMs: isSteady ? fault.toMs : fault.fromMs,
  });
  const during = latencies(requests, fault);
  const lag = percentiles(requests.lagMs);
  const well = places.filter((place) => place !== scenario.sick);
  return {
    scenario: scenario.name,
    contender,
    ...outcome(requests, warmMs),
    ...during,
    p99Before: before.p99,
    p99Times: during.p99 / before.p99,
    spread: spreadOf(attempts, fault, well),
    attemptsEach: attempts.atMs.length / requests.atMs.length,
    ...stays({ attempts, marks, scenario, seconds, places }),
    lagP99: lag.p99,
    isCallerBusy: lag.p99 > LAG_MS_MAX,
    reasons: sumOf(seen.flatMap(({ reasons }) => Object.entries(reasons ?? {}))),
    notes: seen.flatMap(({ notes }) => notes ?? []).slice(0, 100),
    marks,
    timeline: timelineOf({ requests, attempts, seconds }),
  };
}

/** Columns end to end. */
function joined(tables) {
  const there = tables.filter((table) => table !== undefined);
  const names = Object.keys(there[0] ?? {});
  return Object.fromEntries(
    names.map((name) => [name, there.flatMap((table) => Array.from(table[name]))]),
  );
}

/** Of all, the warming up left out. */
function outcome({ atMs, isOk }, warmMs) {
  const counted = isOk.filter((_, i) => atMs[i] >= warmMs);
  const failed = counted.filter((ok) => ok === 0).length;
  const successPercent = 100 * (1 - failed / counted.length);
  return { requests: counted.length, failed, successPercent };
}

function latencies({ atMs, latencyMs, isOk }, { fromMs, toMs }) {
  return percentiles(
    latencyMs.filter((_, i) => isOk[i] === 1 && atMs[i] >= fromMs && atMs[i] < toMs),
  );
}

/** In microseconds inside: histograms take whole numbers. */
function percentiles(valuesMs) {
  const histogram = createHistogram();
  for (const ms of valuesMs) histogram.record(Math.max(1, Math.round(ms * 1000)));
  const at = (percent) =>
    valuesMs.length === 0 ? Number.NaN : histogram.percentile(percent) / 1000;
  return { p50: at(50), p99: at(99), p999: at(99.9) };
}

/** The most that one has, over the mean: 1 is even. */
function spreadOf({ atMs, place }, { fromMs, toMs }, places) {
  const counts = new Map(places.map((each) => [each, 0]));
  for (const [i, each] of place.entries()) {
    const isIn = atMs[i] >= fromMs && atMs[i] < toMs && counts.has(each);
    if (isIn) counts.set(each, counts.get(each) + 1);
  }
  const all = [...counts.values()];
  const sum = all.reduce((a, b) => a + b, 0);
  return sum === 0 ? Number.NaN : (Math.max(...all) * all.length) / sum;
}

/** Infinity: not within the run. undefined: there was nobody to leave. */
function stays({ attempts, marks, scenario, seconds, places }) {
  const { sick, newcomer } = scenario;
  const place = newcomer ? places.length : sick;
  if (place === undefined) return {};
  const counts = new Array(Math.ceil((seconds * 1000) / BUCKET_MS)).fill(0);
  const all = [...counts];
  for (const [i, each] of attempts.place.entries()) {
    const bucket = Math.floor(attempts.atMs[i] / BUCKET_MS);
    if (bucket >= counts.length) continue;
    all[bucket]++;
    if (each === place) counts[bucket]++;
  }
  const servers = places.length + (newcomer ? 1 : 0);
  const find = (fromMs, isFit) => firstMs({ counts, all, servers, fromMs, isFit });
  const returnMs = find(marks.ended, (share) => share >= BACK_SHARE);
  if (newcomer) return { returnMs };
  return { leaveMs: find(marks.began, (share) => share < LEFT_SHARE), returnMs };
}

/** From then until the first of so many buckets whose share of the fair share is fit. */
function firstMs({ counts, all, servers, fromMs, isFit }) {
  const sum = (values, from) => values.slice(from, from + BUCKETS).reduce((a, b) => a + b, 0);
  for (let i = Math.ceil(fromMs / BUCKET_MS); i + BUCKETS <= counts.length; i++) {
    const total = sum(all, i);
    if (total > 0 && isFit((sum(counts, i) * servers) / total)) return i * BUCKET_MS - fromMs;
  }
  return Number.POSITIVE_INFINITY;
}

function sumOf(entries) {
  const sums = {};
  for (const [name, count] of entries) sums[name] = (sums[name] ?? 0) + count;
  return sums;
}
