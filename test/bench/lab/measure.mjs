/**
 * Computes the lab's statistics from the recorded requests: failure rate, latency measured from
 * each request's due time, evenness of the load, and how quickly traffic left an unhealthy server
 * and returned to it.
 */
import { createHistogram } from 'node:perf_hooks';
import { WARM_SHARE } from './run.mjs';
import { getFaultWindow } from './scenarios.mjs';
import { buildTimeline } from './timeline.mjs';

const BUCKET_MS = 100;
/** Number of consecutive buckets per window. Fewer are too noisy at a low request rate. */
const BUCKETS = 5;
const AVOIDED_SHARE = 0.1;
const RECOVERED_SHARE = 0.5;
/** Scheduling lag above which the latencies measure the load process rather than the servers. */
const LAG_MS_MAX = 10;

/**
 * The columns of the recorded requests. A table of attempts has only `atMs` and `slot`.
 *
 * @typedef {Record<'atMs' | 'latencyMs' | 'lagMs' | 'slot' | 'isOk', number[]>} Table
 */

export function measure({ seen, marks, slots }, { scenario, contender, seconds }) {
  const requests = concatColumns(seen.map(({ requests }) => requests));
  const attempts = concatColumns(seen.map(({ attempts }) => attempts));
  const window = getFaultWindow(scenario, seconds);
  const warmMs = WARM_SHARE * seconds * 1000;
  const fault = { fromMs: Math.max(window.fromMs, warmMs), toMs: window.toMs };
  const isSteady = scenario.acts.length === 0;
  const before = latencies(requests, {
    fromMs: warmMs,
    toMs: isSteady ? fault.toMs : fault.fromMs,
  });
  const during = latencies(requests, fault);
  const lag = percentiles(requests.lagMs);
  const healthyServers = slots.filter((slot) => slot !== scenario.faultySlot);
  return {
    scenario: scenario.name,
    contender,
    ...successRate(requests, warmMs),
    ...during,
    p99Before: before.p99,
    p99Times: during.p99 / before.p99,
    spread: loadImbalance(attempts, fault, healthyServers),
    attemptsEach: attempts.atMs.length / requests.atMs.length,
    ...reactionTimes({ attempts, marks, scenario, seconds, slots }),
    lagP99: lag.p99,
    isCallerBusy: lag.p99 > LAG_MS_MAX,
    reasons: sumByName(seen.flatMap(({ reasons }) => Object.entries(reasons ?? {}))),
    notes: seen.flatMap(({ notes }) => notes ?? []).slice(0, 100),
    marks,
    timeline: buildTimeline({ requests, attempts, seconds }),
  };
}

/**
 * Concatenates the columns of several tables.
 *
 * @returns {Table}
 */
function concatColumns(tables) {
  const present = tables.filter((table) => table !== undefined);
  const names = Object.keys(present[0] ?? {});
  const concat = (name) => [name, present.flatMap((table) => Array.from(table[name]))];
  return Object.fromEntries(names.map(concat));
}

/** Returns the request count, failure count and success rate, excluding the warm-up. */
function successRate({ atMs, isOk }, warmMs) {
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

/**
 * Returns p50, p99 and p99.9 in milliseconds. Values are recorded in microseconds, because the
 * histogram only takes integers.
 */
function percentiles(valuesMs) {
  const histogram = createHistogram();
  for (const ms of valuesMs) histogram.record(Math.max(1, Math.round(ms * 1000)));
  const percentileMs = (percent) =>
    valuesMs.length === 0 ? Number.NaN : histogram.percentile(percent) / 1000;
  return { p50: percentileMs(50), p99: percentileMs(99), p999: percentileMs(99.9) };
}

/**
 * Returns the attempts of the busiest server divided by the mean. A value of 1 means perfectly even
 * load.
 */
function loadImbalance({ atMs, slot }, { fromMs, toMs }, slots) {
  const counts = new Map(slots.map((serverIndex) => [serverIndex, 0]));
  for (const [i, serverIndex] of slot.entries()) {
    const isInWindow = atMs[i] >= fromMs && atMs[i] < toMs && counts.has(serverIndex);
    if (isInWindow) counts.set(serverIndex, counts.get(serverIndex) + 1);
  }
  const attemptCounts = [...counts.values()];
  const sum = attemptCounts.reduce((a, b) => a + b, 0);
  return sum === 0 ? Number.NaN : (Math.max(...attemptCounts) * attemptCounts.length) / sum;
}

/**
 * Returns how long traffic took to leave the affected server and to return to it. A time is
 * Infinity if it did not happen within the run, and undefined if the scenario affects no server.
 */
function reactionTimes({ attempts, marks, scenario, seconds, slots }) {
  const { faultySlot, addsServer } = scenario;
  const slot = addsServer ? slots.length : faultySlot;
  if (slot === undefined) return {};
  const counts = new Array(Math.ceil((seconds * 1000) / BUCKET_MS)).fill(0);
  const all = [...counts];
  for (const [i, serverIndex] of attempts.slot.entries()) {
    const bucket = Math.floor(attempts.atMs[i] / BUCKET_MS);
    if (bucket >= counts.length) continue;
    all[bucket]++;
    if (serverIndex === slot) counts[bucket]++;
  }
  const servers = slots.length + (addsServer ? 1 : 0);
  const find = (fromMs, matches) => timeUntilShare({ counts, all, servers, fromMs, matches });
  const returnMs = find(marks.ended, (share) => share >= RECOVERED_SHARE);
  if (addsServer) return { returnMs };
  return { leaveMs: find(marks.started, (share) => share < AVOIDED_SHARE), returnMs };
}

/**
 * Returns the time from `fromMs` until the first window in which the server's load, relative to its
 * fair share, satisfies `matches`.
 */
function timeUntilShare({ counts, all, servers, fromMs, matches }) {
  const sum = (values, from) => values.slice(from, from + BUCKETS).reduce((a, b) => a + b, 0);
  for (let i = Math.ceil(fromMs / BUCKET_MS); i + BUCKETS <= counts.length; i++) {
    const total = sum(all, i);
    if (total > 0 && matches((sum(counts, i) * servers) / total)) return i * BUCKET_MS - fromMs;
  }
  return Number.POSITIVE_INFINITY;
}

function sumByName(entries) {
  const sums = {};
  for (const [name, count] of entries) sums[name] = (sums[name] ?? 0) + count;
  return sums;
}
