import { expect, test } from 'vitest';
import {
  AuthFailureBackoff,
  FAILURE_DECAY_MS,
  FAILURE_WAIT_MS_MAX,
  FAILURES_BEFORE_BACKOFF,
} from '../../../src/security/auth/failure-backoff.js';

const fail = (patience: AuthFailureBackoff, times: number, names: string[], nowMs = 0) =>
  Array.from({ length: times }, () => patience.recordFailure(names, nowMs));

test('the first failures cost no time, later ones more and more, up to a bound', () => {
  const waits = fail(new AuthFailureBackoff(), FAILURES_BEFORE_BACKOFF + 20, ['a']);
  expect(waits.slice(0, FAILURES_BEFORE_BACKOFF)).toEqual(Array(FAILURES_BEFORE_BACKOFF).fill(0));
  const later = waits.slice(FAILURES_BEFORE_BACKOFF);
  expect(later[0]).toBeGreaterThan(0);
  expect(later).toEqual([...later].sort((a, b) => a - b));
  expect(later.at(-1)).toBe(FAILURE_WAIT_MS_MAX);
});

test('who fails by one name from many places waits as well, and others do not', () => {
  const patience = new AuthFailureBackoff();
  for (let i = 0; i < 20; i++) patience.recordFailure([`place ${i}`, 'token web'], 0);
  expect(patience.recordFailure(['place 21', 'token web'], 0)).toBeGreaterThan(0);
  expect(patience.recordFailure(['place 21', 'token shop'], 0)).toBe(0);
});

test('who failed long ago begins anew, and who fails now and then never waits', () => {
  const patience = new AuthFailureBackoff();
  fail(patience, 100, ['a']);
  expect(patience.recordFailure(['a'], 200 * FAILURE_DECAY_MS)).toBe(0);
  for (let i = 0; i < 100; i++) expect(patience.recordFailure(['b'], i * FAILURE_DECAY_MS)).toBe(0);
});
