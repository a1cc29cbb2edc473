/**
 * Tests which calls a client's health tracker allows for one service, based on per-instance circuit
 * breakers, the service-wide breaker and concurrency limits.
 */
import { describe, expect, test } from 'vitest';
import {
  BREAKER_OPTIONS,
  createHealthTracker,
  LIMIT_OPTIONS,
  makeInstances,
  recordCall,
  recordFailures,
} from './fixtures.js';

const OPENS_AT_ONCE = { ...BREAKER_OPTIONS, consecutiveFailures: 1, minCalls: 1_000_000 };

describe('circuit breakers in the health tracker', () => {
  const options = { breaker: OPENS_AT_ONCE, serviceBreaker: OPENS_AT_ONCE };
  const rateBasedOptions = { breaker: { ...BREAKER_OPTIONS, minCalls: 4 } };

  test('an open circuit breaker makes its instance unusable until it is half-open', () => {
    const { health, getChangeTypes } = createHealthTracker(rateBasedOptions, makeInstances(10));
    for (let i = 0; i < 10; i++) recordCall(health, 'i1', { atMs: 0 });
    recordFailures(health, 'i0', { atMs: 0, times: 4 });
    expect(health.isUsable('i0')).toBe(false);
    expect(health.nextDueMs()).toBe(2_500);
    health.tick(2_500);
    expect([health.isUsable('i0'), health.getState('i0', 0).breaker]).toEqual([true, 'HALF_OPEN']);
    const decisions = [1, 2, 3, 4].map((active) => health.begin('i0', active, 2_600));
    expect(decisions).toEqual(['go', 'go', 'go', 'open']);
    for (let i = 0; i < 3; i++) health.end('i0', 'ok', 10, 2_610);
    expect(getChangeTypes()).toEqual(['i0 opened', 'i0 half-opened', 'i0 closed']);
    expect(health.nextDueMs()).toBe(Infinity);
  });

  test('an open instance breaker allows a call when no other instance is usable, and ignores its result', () => {
    const { health } = createHealthTracker(rateBasedOptions, makeInstances(10));
    for (let i = 0; i < 10; i++) recordCall(health, 'i1', { atMs: 0 });
    recordFailures(health, 'i0', { atMs: 0, times: 4 });
    expect(health.begin('i0', 0, 1_000)).toBe('go');
    health.tick(2_500);
    health.end('i0', 'error', 2_000, 3_000);
    expect(health.getState('i0', 3_000).breaker).toBe('HALF_OPEN');
  });

  test('a half-open breaker exceeds its limit of trial calls when no other instance is usable, and counts those results', () => {
    const { health } = createHealthTracker(rateBasedOptions, makeInstances(10));
    for (let i = 0; i < 10; i++) recordCall(health, 'i1', { atMs: 0 });
    recordFailures(health, 'i0', { atMs: 0, times: 4 });
    health.tick(2_500);
    for (let i = 0; i < 3; i++) health.begin('i0', i, 2_500);
    expect([health.begin('i0', 3, 2_600), health.begin('i0', 3, 2_600, true)]).toEqual([
      'open',
      'go',
    ]);
    for (let i = 0; i < 3; i++) health.end('i0', 'cancelled', 200, 2_700);
    health.end('i0', 'error', 100, 2_700);
    expect(health.getState('i0', 2_700).breaker).toBe('OPEN');
  });

  test('an open service-wide breaker rejects calls even when no other instance is usable', () => {
    const { health } = createHealthTracker(options, makeInstances(3));
    recordFailures(health, 'i0', { atMs: 0, times: 1 });
    expect(health.begin('i1', 0, 1_000, true)).toBe('open');
    for (let i = 0; i < 3; i++) expect(health.begin('i1', i, 2_500, true)).toBe('go');
    expect(health.begin('i1', 3, 2_500, true)).toBe('open');
  });

  test('a half-open breaker frees the probe slot of a cancelled call', () => {
    const { health } = createHealthTracker(rateBasedOptions, makeInstances(10));
    for (let i = 0; i < 10; i++) recordCall(health, 'i1', { atMs: 0 });
    recordFailures(health, 'i0', { atMs: 0, times: 4 });
    health.tick(2_500);
    for (let i = 0; i < 20; i++) {
      expect(health.begin('i0', 0, 2_600)).toBe('go');
      health.end('i0', 'cancelled', 0, 2_600);
    }
  });

  test('an open service-wide breaker rejects calls to all instances, and half-opens after its timeout', () => {
    const { health, getChangeTypes } = createHealthTracker(options, makeInstances(3));
    recordFailures(health, 'i0', { atMs: 0, times: 1 });
    expect(health.serviceBreaker).toBe('OPEN');
    expect(getChangeTypes()).toEqual(['service opened', 'i0 opened']);
    expect(health.begin('i1', 0, 1_000)).toBe('open');
    const decisions = ['i1', 'i2', 'i1', 'i2'].map((id) => health.begin(id, 0, 2_500));
    expect(decisions).toEqual(['go', 'go', 'go', 'open']);
    expect(health.serviceBreaker).toBe('HALF_OPEN');
    for (const id of ['i1', 'i2', 'i1']) health.end(id, 'ok', 1, 2_501);
    expect(health.serviceBreaker).toBe('CLOSED');
  });

  test('a call rejected by an instance breaker does not use a probe slot of the service-wide breaker', () => {
    const bothBreakers = { ...rateBasedOptions, serviceBreaker: rateBasedOptions.breaker };
    const { health, getChangeTypes } = createHealthTracker(bothBreakers, makeInstances(10));
    for (let i = 0; i < 10; i++) recordCall(health, 'i1', { atMs: 0 });
    recordFailures(health, 'i0', { atMs: 0, times: 4 });
    health.tick(2_500);
    for (let i = 0; i < 3; i++) expect(health.begin('i0', i, 2_500)).toBe('go');
    recordFailures(health, 'i2', { atMs: 2_500, times: 20 });
    expect(getChangeTypes().slice(2)).toEqual(['i2 opened', 'service opened']);
    for (let i = 0; i < 9; i++) expect(health.begin('i0', 3, 5_000)).toBe('open');
    const decisions = [0, 1, 2, 3].map((active) => health.begin('i1', active, 5_000));
    expect(decisions).toEqual(['go', 'go', 'go', 'open']);
  });
});

test('a service has no service-wide breaker unless one is configured', () => {
  const { health, getChangeTypes } = createHealthTracker(
    { breaker: OPENS_AT_ONCE },
    makeInstances(3),
  );
  for (const id of ['i0', 'i1', 'i2']) recordFailures(health, id, { atMs: 0, times: 1 });
  expect(getChangeTypes()).toEqual(['i0 opened', 'i1 opened', 'i2 opened']);
  expect([health.serviceBreaker, health.begin('i0', 0, 10, true)]).toEqual(['CLOSED', 'go']);
});

describe('concurrency limits', () => {
  test('rejects calls above the per-instance or the per-service concurrency limit', () => {
    const { health } = createHealthTracker({ limits: LIMIT_OPTIONS }, makeInstances(3));
    expect([health.begin('i0', 0, 0), health.begin('i0', 1, 0)]).toEqual(['go', 'go']);
    expect(health.begin('i0', 2, 0)).toBe('busy');
    expect(health.begin('i1', 0, 0)).toBe('go');
    expect(health.begin('i2', 0, 0)).toBe('busy');
    health.end('i0', 'cancelled', 0, 0);
    expect(health.begin('i2', 0, 0)).toBe('go');
  });

  test('a call to a removed instance counts toward the service limit until it ends', () => {
    const { health } = createHealthTracker({ limits: LIMIT_OPTIONS }, makeInstances(2));
    for (let i = 0; i < 3; i++) health.begin('i0', 0, 0);
    health.setInstances(makeInstances(2).slice(1), 1);
    expect(health.begin('i1', 0, 1)).toBe('busy');
    health.end('i0', 'ok', 1, 1);
    expect(health.begin('i1', 0, 1)).toBe('go');
  });
});
