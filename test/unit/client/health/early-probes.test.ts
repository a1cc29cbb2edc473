/** Tests what follows a probe that starts before an ejection has ended. */
import { expect, test } from 'vitest';
import {
  BREAKER_OPTIONS,
  createHealthTracker,
  EJECTION_OPTIONS,
  makeInstances,
  recordFailures,
} from './fixtures.js';

test('a breaker that opens in place of an ejection stays open for its own period only', () => {
  const { health, getChangeTypes } = createHealthTracker(
    { breaker: BREAKER_OPTIONS, ejection: EJECTION_OPTIONS },
    makeInstances(3),
  );
  recordFailures(health, 'i0', { atMs: 0 });
  recordFailures(health, 'i1', { atMs: 0, times: 11 });
  recordFailures(health, 'i0', { atMs: 0, times: 1 });
  expect(getChangeTypes()).toEqual(['i0 ejected', 'i0 readmitted', 'i1 ejected', 'i0 opened']);
  health.tick(BREAKER_OPTIONS.openMs);
  expect(health.isHalfOpen('i0')).toBe(true);
});
