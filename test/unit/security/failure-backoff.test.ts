import { expect, test } from 'vitest';
import {
  AuthFailureBackoff,
  FAILURE_DECAY_MS,
  FAILURE_WAIT_MS_MAX,
  FAILURES_BEFORE_BACKOFF,
} from '../../../src/security/auth/failure-backoff.js';

const fail = (patience: AuthFailureBackoff, times: number, names: string[], nowMs = 0) =>
  Array.from({ length: times }, () => patience.recordFailure(names, nowMs));

test('the first login failures are not delayed, and later ones wait increasingly long up to a maximum', () => {
  const waits = fail(new AuthFailureBackoff(), FAILURES_BEFORE_BACKOFF + 20, ['a']);
  expect(waits.slice(0, FAILURES_BEFORE_BACKOFF)).toEqual(Array(FAILURES_BEFORE_BACKOFF).fill(0));
  const later = waits.slice(FAILURES_BEFORE_BACKOFF);
  expect(later[0]).toBeGreaterThan(0);
  expect(later).toEqual([...later].sort((a, b) => a - b));
  expect(later.at(-1)).toBe(FAILURE_WAIT_MS_MAX);
});

test('login failures for one identity from many addresses are delayed, but other identities are not', () => {
  const patience = new AuthFailureBackoff();
  for (let i = 0; i < 20; i++) patience.recordFailure([`place ${i}`, 'token web'], 0);
  expect(patience.recordFailure(['place 21', 'token web'], 0)).toBeGreaterThan(0);
  expect(patience.recordFailure(['place 21', 'token shop'], 0)).toBe(0);
});

test('the login backoff resets after a long time, and occasional failures are never delayed', () => {
  const patience = new AuthFailureBackoff();
  fail(patience, 100, ['a']);
  expect(patience.recordFailure(['a'], 200 * FAILURE_DECAY_MS)).toBe(0);
  for (let i = 0; i < 100; i++) expect(patience.recordFailure(['b'], i * FAILURE_DECAY_MS)).toBe(0);
});
