/** Tests the rule that decides whether a periodic job is due, over long schedules. */
import { expect, inject, test } from 'vitest';
import {
  parseRunRecord,
  planRun,
  type RunRecord,
} from '../../../../src/common/model/periodic-run.js';
import { createSeededRandom } from '../../../../src/testing/cluster.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const START = Date.UTC(2027, 0, 1);

const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

function toRecord(scheduledAt: number, requestedAt: number): RunRecord {
  return { scheduledAt, requestedAt, fencingToken: 1, client: '', result: 'succeeded' };
}

/** Returns the times of the calls that run the job. */
function listRuns(calls: readonly number[], getPeriodMs: (index: number) => number): number[] {
  let last: RunRecord | undefined;
  return calls
    .toSorted((a, b) => a - b)
    .filter((requestedAt, index) => {
      const request = { requestedAt, periodMs: getPeriodMs(index), retryFailed: false };
      const scheduledAt = planRun(last, request);
      if (scheduledAt !== undefined) last = toRecord(scheduledAt, requestedAt);
      return scheduledAt !== undefined;
    });
}

const summerOffset = (day: number): number => (day % 365 > 85 && day % 365 < 300 ? -HOUR : 0);

test.each([
  ['every minute', MINUTE, range(2_000).map((i) => START + i * MINUTE), 5_000],
  ['hourly for a year', HOUR, range(8_760).map((i) => START + i * HOUR), 5 * MINUTE],
  ['daily with summer time', DAY, range(1_000).map((i) => START + i * DAY + summerOffset(i)), HOUR],
  ['on weekdays', DAY, range(365).flatMap((i) => (i % 7 < 5 ? START + i * DAY : [])), HOUR],
  ['monthly', 30 * DAY, range(240).map((i) => Date.UTC(2027, i, 1)), HOUR],
])(
  'a job that cron starts %s on up to three machines runs once each time',
  (_, ms, ticks, skew) => {
    const random = createSeededRandom(inject('seed'));
    const calls = ticks.flatMap((at) =>
      range(1 + random.below(3)).map(() => at + random.below(skew)),
    );
    const runs = listRuns(calls, () => ms);
    expect(runs).toHaveLength(ticks.length);
    expect(runs.filter((at, i) => at < ticks[i]! || at >= ticks[i]! + skew)).toEqual([]);
  },
);

test.each([
  ['hourly', HOUR, range(200).map((i) => START + i * HOUR), 5 * MINUTE],
  ['daily with summer time', DAY, range(400).map((i) => START + i * DAY + summerOffset(i)), MINUTE],
  ['monthly', 30 * DAY, range(240).map((i) => Date.UTC(2027, i + 1, 1)), HOUR],
])('a first run by hand makes a job that runs %s skip no later time', (_, ms, ticks, skew) => {
  const random = createSeededRandom(inject('seed'));
  for (const step of range(200)) {
    const byHand = ticks[0]! - Math.round(((step + 1) / 200) * ms);
    const calls = ticks.flatMap((at) => range(3).map(() => at + random.below(skew)));
    const runs = listRuns([byHand, ...calls], () => ms).filter((at) => at >= ticks[1]!);
    expect(runs, `step ${step}`).toHaveLength(ticks.length - 1);
  }
});

test('a machine that comes late runs only the periods that the others have missed', () => {
  const punctual = [0, 1, 3, 4].map((i) => START + i * HOUR);
  const late = range(5).map((i) => START + i * HOUR + 45 * MINUTE);
  const runs = listRuns([...punctual, ...late], () => HOUR);
  expect(runs.map((at) => (at - START) / MINUTE)).toEqual([0, 60, 165, 180, 240]);
});

test('a job that is tried every minute runs once per hour, without drift', () => {
  const calls = range(30 * 24 * 60).map((i) => START + i * (MINUTE + 7));
  const expected = Math.floor((calls.at(-1)! - START + 12 * MINUTE) / HOUR) + 1;
  expect(listRuns(calls, () => HOUR)).toHaveLength(expected);
});

test('a cron line that moves to any minute runs at most once each time, and misses at most two', () => {
  const random = createSeededRandom(inject('seed'));
  for (const minute of range(60)) {
    const ticks = range(50).map((i) => START + (i + 1) * HOUR + minute * MINUTE);
    const calls = ticks.flatMap((at) => range(2).map(() => at - 1_000 + random.below(2_000)));
    const runs = listRuns([START, ...calls], () => HOUR);
    expect(runs.filter((at, i) => at - runs[i - 1]! < 6 * MINUTE)).toEqual([]);
    expect(runs.length - 1).toBeGreaterThanOrEqual(ticks.length - 2);
  }
});

test('while the period changes, each caller applies its own', () => {
  const calls = range(16).map((i) => START + i * HOUR);
  const runs = listRuns(calls, (i) => (i < 3 || i > 12 ? HOUR : 4 * HOUR));
  expect(runs.map((at) => (at - START) / HOUR)).toEqual([0, 1, 2, 6, 10, 13, 14, 15]);
});

test('a record from a clock that was far ahead does not stop the job', () => {
  const request = { requestedAt: START, periodMs: HOUR, retryFailed: false };
  expect(planRun(toRecord(START + 365 * DAY, START + 365 * DAY), request)).toBe(START);
  expect(planRun(toRecord(START + MINUTE, START + MINUTE), request)).toBeUndefined();
});

test.each(['', 'null', '[]', '{"scheduledAt":"1"}', '{"scheduledAt":1e99,"requestedAt":1}'])(
  'the data %j is no record',
  (text) => expect(parseRunRecord(Buffer.from(text))).toBeUndefined(),
);
