import { expect, test } from 'vitest';
import {
  FAILURE_FORGOTTEN_MS,
  FAILURE_WAIT_MS_MAX,
  FAILURES_FREE,
  Patience,
} from '../../../src/security/auth/failure-backoff.js';

const fail = (patience: Patience, times: number, names: string[], nowMs = 0) =>
  Array.from({ length: times }, () => patience.failed(names, nowMs));

test('the first failures cost no time, later ones more and more, up to a bound', () => {
  const waits = fail(new Patience(), FAILURES_FREE + 20, ['a']);
  expect(waits.slice(0, FAILURES_FREE)).toEqual(Array(FAILURES_FREE).fill(0));
  const later = waits.slice(FAILURES_FREE);
  expect(later[0]).toBeGreaterThan(0);
  expect(later).toEqual([...later].sort((a, b) => a - b));
  expect(later.at(-1)).toBe(FAILURE_WAIT_MS_MAX);
});

test('who fails by one name from many places waits as well, and others do not', () => {
  const patience = new Patience();
  for (let i = 0; i < 20; i++) patience.failed([`place ${i}`, 'token web'], 0);
  expect(patience.failed(['place 21', 'token web'], 0)).toBeGreaterThan(0);
  expect(patience.failed(['place 21', 'token shop'], 0)).toBe(0);
});

test('who failed long ago begins anew, and who fails now and then never waits', () => {
  const patience = new Patience();
  fail(patience, 100, ['a']);
  expect(patience.failed(['a'], 200 * FAILURE_FORGOTTEN_MS)).toBe(0);
  for (let i = 0; i < 100; i++) expect(patience.failed(['b'], i * FAILURE_FORGOTTEN_MS)).toBe(0);
});
