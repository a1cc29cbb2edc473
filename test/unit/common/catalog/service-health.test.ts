/**
 * Tests the single function that decides whether a service is healthy, degraded or down, and why.
 */
import { expect, test } from 'vitest';
import {
  DEPARTURE_WINDOW_MS,
  evaluateHealth,
  type HealthInput,
} from '../../../../src/common/catalog/service-health.js';
import { makeServiceHealth } from '../../../support/builders/summary.js';

const calls = (requests: number, failures: number, windowMs = 60_000) => ({
  calls: { requests, failures, windowMs },
});
const departedAgo = (ageMs: number, isLoss: boolean) => ({ lastDeparture: { ageMs, isLoss } });

const CASES: readonly (readonly [string, string, Partial<HealthInput>])[] = [
  ['all expected instances UP', 'healthy ok', { up: 6, expected: 6 }],
  ['a starting and a draining instance', 'healthy ok', { up: 1, starting: 1, draining: 1 }],
  ['losses but as many UP as expected', 'healthy ok', { up: 2, expected: 2, lost: 5 }],
  ['a handful of calls that all fail', 'healthy ok', { up: 1, ...calls(29, 29) }],
  ['59 failed calls in two minutes', 'healthy ok', { up: 1, ...calls(59, 59, 120_000) }],
  ['exactly 5 % failed calls', 'healthy ok', { up: 1, ...calls(100, 5) }],
  ['only settings', 'healthy idle', {}],
  ['a scale-down to zero a while ago', 'healthy idle', departedAgo(DEPARTURE_WINDOW_MS, false)],
  ['6 % failed calls', 'degraded calls_failing', { up: 1, ...calls(100, 6) }],
  ['failed calls and 5 of 6', 'degraded calls_failing', { up: 5, expected: 6, ...calls(30, 9) }],
  ['5 of 6 UP', 'degraded below_expected', { up: 5, expected: 6 }],
  ['3 of 6 UP', 'degraded below_expected', { up: 3, expected: 6 }],
  ['2 of 6 UP', 'degraded most_missing', { up: 2, expected: 6 }],
  ['2 of 6 UP and 4 suspects', 'degraded most_missing', { up: 2, suspect: 4, expected: 6 }],
  ['2 UP and 3 lost', 'degraded most_missing', { up: 2, lost: 3 }],
  ['3 UP and 3 lost', 'degraded instances_lost', { up: 3, lost: 3 }],
  ['1 UP and 2 lost', 'degraded instances_lost', { up: 1, lost: 2 }],
  ['a suspect beside healthy instances', 'degraded suspects', { up: 3, suspect: 1 }],
  ['replicas without a primary', 'down no_primary', { up: 2, lacksPrimary: true }],
  ['no primary and no instance UP', 'down none_up', { down: 1, lacksPrimary: true }],
  ['a second claim', 'degraded primary_conflict', { up: 2, down: 1, conflictingClaims: 1 }],
  ['one instance DOWN', 'degraded instances_down', { up: 3, down: 1 }],
  ['0 of 1 UP', 'down none_up', { expected: 1 }],
  ['only a DOWN instance', 'down none_up', { down: 1 }],
  ['its only instance lost', 'down none_up', { lost: 1, ...departedAgo(0, true) }],
  ['no instance and failing calls', 'down none_up', calls(100, 100)],
  ['only suspects', 'down only_suspects', { suspect: 3, expected: 3 }],
  ['only a starting instance', 'down not_ready', { starting: 1 }],
  ['a start after a crash', 'down none_up', { starting: 1, ...departedAgo(0, true) }],
  ['a start after a stop', 'down not_ready', { starting: 1, ...departedAgo(0, false) }],
  [
    'a start long after a crash',
    'down not_ready',
    { starting: 1, ...departedAgo(DEPARTURE_WINDOW_MS, true) },
  ],
  ['only a draining instance', 'down not_ready', { draining: 1 }],
  ['its last instance just deregistered', 'down empty', departedAgo(0, false)],
  ['its last instance lost a while ago', 'down empty', departedAgo(DEPARTURE_WINDOW_MS, true)],
  [
    'an old loss and one failed call',
    'down none_up',
    { ...departedAgo(DEPARTURE_WINDOW_MS, true), ...calls(1, 1) },
  ],
];

test.each(CASES)('a service with %s is %s', (_, expected, input) => {
  const { health, reason } = makeServiceHealth(input);
  expect(`${health} ${reason}`).toBe(expected);
});

test.each([
  ['calls_failing', 5, 3],
  ['ok', 5, 2],
  ['ok', 100, 3],
])('one avoided instance gives %s with %i UP and %i failed calls', (reason, up, failures) => {
  const input = { up, starting: 0, draining: 0, down: 0, suspect: 0, expected: 0, lost: 0 };
  const health = evaluateHealth({ ...input, ...calls(1_000, failures) } as HealthInput, 1);
  expect(health).toMatchObject({ reason, failedShare: failures / 1_000 });
});
