/** Tests the request rates by caller: their value, their expiry and their limit. */
import { expect, test } from 'vitest';
import { NO_CALLS } from '../../../../src/common/lib/latency-histogram.js';
import { CallerRates } from '../../../../src/server/member/call-stats/caller-rates.js';
import { CALLER_RATES_MAX } from '../../../../src/server/member/limits.js';

const times = { ...NO_CALLS, untimedCalls: 40, connects: 10, failedConnects: 10 };
const REPORT = { service: 'web', instances: [{ id: 'a', times }] };
const ALL = { service: '', limit: 2 * CALLER_RATES_MAX };

test('a steady caller has its rate from the first report, and is dropped within two minutes of the last', () => {
  const rates = new CallerRates();
  for (let nowMs = 39_999; nowMs < 200_000; nowMs += 10_000) {
    rates.add('shop', REPORT, nowMs);
    expect(rates.list(ALL, nowMs)).toMatchObject([
      { caller: 'shop', perSecond: expect.closeTo(5), failuresPerSecond: expect.closeTo(1) },
    ]);
  }
  expect(rates.list(ALL, 320_000)).toEqual([]);
});

test('callers beyond the limit are summed in one row', () => {
  const rates = new CallerRates();
  for (let i = 0; i < CALLER_RATES_MAX + 3; i++) rates.add(`c${i}`, REPORT, 0);
  const rows = rates.list(ALL, 0);
  expect(rows.length).toBe(CALLER_RATES_MAX + 1);
  expect(rows[0]).toMatchObject({ caller: '', perSecond: 15 });
});
