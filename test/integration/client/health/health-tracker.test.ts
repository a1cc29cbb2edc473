/**
 * Tests the client's health tracker for one service: how call results, instance list updates and
 * time decide which instances are usable.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { getMaxEjected } from '../../../../src/client/health/outlier-detection.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { instance } from '../../../support/builders/instance.js';
import {
  BREAKER_OPTIONS,
  createHealthTracker,
  EJECTION_OPTIONS,
  LIMIT_OPTIONS,
  makeInstances,
  makeReplacement,
  recordCall,
  recordFailures,
} from '../../../unit/client/health/fixtures.js';

const OPENS_AT_ONCE = { ...BREAKER_OPTIONS, consecutiveFailures: 1, minCalls: 1_000_000 };

describe('an ejected instance', () => {
  test('an ejected instance is unusable until its ejection time ends, and both changes are reported', () => {
    const { health, healthChanges } = createHealthTracker(
      { ejection: EJECTION_OPTIONS },
      makeInstances(10),
    );
    const initialVersion = health.version;
    recordFailures(health, 'i3', { atMs: 1_000 });
    expect([health.isUsable('i3'), health.isUsable('i4')]).toEqual([false, true]);
    expect(health.getState('i3', 2_000)).toEqual({
      breaker: 'CLOSED',
      ejectedForMs: 29_000,
      slowStartFactor: 1,
    });
    expect(health.version).toBeGreaterThan(initialVersion);
    // The periodic success-rate check runs before the ejection ends and finds no outlier.
    expect(health.nextDueMs()).toBe(11_000);
    health.tick(11_000);
    expect(health.nextDueMs()).toBe(31_000);
    const versionWhileEjected = health.version;
    health.tick(30_999);
    expect([health.isUsable('i3'), health.version]).toEqual([false, versionWhileEjected]);
    health.tick(31_000);
    expect(health.isUsable('i3')).toBe(true);
    expect(health.version).toBeGreaterThan(versionWhileEjected);
    expect(healthChanges.map(({ id, type }) => [id, type])).toEqual([
      ['i3', 'ejected'],
      ['i3', 'readmitted'],
    ]);
    expect(healthChanges.map(({ reason }) => reason)).toMatchInlineSnapshot(`
      [
        "5 consecutive errors",
        "the ejection period has ended",
      ]
    `);
    expect(health.nextDueMs()).toBe(Infinity);
  });

  test('a readmitted instance is not ejected again by calls that began before its readmission', () => {
    const { health } = createHealthTracker({ ejection: EJECTION_OPTIONS }, makeInstances(10));
    for (let i = 0; i < 9; i++) health.begin('i0', 0, 0);
    recordFailures(health, 'i0', { atMs: 0 });
    health.tick(30_000);
    for (let i = 0; i < 9; i++) health.end('i0', 'error', 30_001, 30_001);
    expect(health.isUsable('i0')).toBe(true);
  });

  test('failed calls to an instance that is already ejected do not eject it again', () => {
    const { health, getChangeTypes } = createHealthTracker(
      { ejection: EJECTION_OPTIONS },
      makeInstances(10),
    );
    recordFailures(health, 'i0', { atMs: 0, times: 50 });
    expect(getChangeTypes()).toEqual(['i0 ejected']);
  });

  test('an ejected instance is readmitted when the list shrinks and too many would be ejected', () => {
    const list = makeInstances(20);
    const { health, healthChanges } = createHealthTracker({ ejection: EJECTION_OPTIONS }, list);
    recordFailures(health, 'i0', { atMs: 0 });
    recordFailures(health, 'i1', { atMs: 1 });
    health.setInstances(list.slice(0, 10), 2);
    expect([health.isUsable('i0'), health.isUsable('i1')]).toEqual([true, false]);
    health.setInstances(list.slice(1, 2), 3);
    expect(health.isUsable('i1')).toBe(true);
    expect(healthChanges.slice(2).map(({ reason }) => reason)).toMatchInlineSnapshot(`
      [
        "too few instances remain",
        "too few instances remain",
      ]
    `);
  });

  test('the only instance of a service is never ejected', () => {
    const { health } = createHealthTracker({ ejection: EJECTION_OPTIONS }, makeInstances(1));
    recordFailures(health, 'i0', { atMs: 0 });
    expect(health.isUsable('i0')).toBe(true);
  });

  test("the periodic outlier check ejects an instance whose success rate is far below the others'", () => {
    const { health, healthChanges } = createHealthTracker(
      { ejection: EJECTION_OPTIONS },
      makeInstances(10),
    );
    for (let i = 0; i < 10; i++) {
      for (let n = 0; n < 100; n++) {
        recordCall(health, `i${i}`, { atMs: 50, result: i === 7 && n % 2 === 0 ? 'error' : 'ok' });
      }
    }
    expect(health.nextDueMs()).toBe(10_050);
    health.tick(10_050);
    expect(healthChanges[0]).toMatchObject({ id: 'i7', type: 'ejected' });
    expect(healthChanges[0]!.reason).toMatchInlineSnapshot(
      `"50% of 100 calls succeeded, below the threshold of 66.5%"`,
    );
  });
});

test('ejected instances that are due back within milliseconds of each other are readmitted by one timer', () => {
  const { health } = createHealthTracker(
    { ejection: { ...EJECTION_OPTIONS, deviations: 0 } },
    makeInstances(30),
  );
  for (let i = 0; i < 3; i++) recordFailures(health, `i${i}`, { atMs: i * 8 });
  health.tick(30_000);
  expect([health.isUsable('i0'), health.isUsable('i1')]).toEqual([true, false]);
  expect(health.nextDueMs()).toBe(30_020);
  health.tick(30_020);
  expect([health.isUsable('i1'), health.isUsable('i2')]).toEqual([true, true]);
});

describe('health state across list changes', () => {
  const options = { ejection: EJECTION_OPTIONS, breaker: { ...BREAKER_OPTIONS, minCalls: 8 } };

  test('an instance that left and returned starts with a clean health state', () => {
    const list = makeInstances(10);
    const { health } = createHealthTracker(options, list);
    recordFailures(health, 'i0', { atMs: 0 });
    health.setInstances(list.slice(1), 1);
    health.setInstances(list, 2);
    expect([health.isUsable('i0'), health.getState('i0', 2).ejectedForMs]).toEqual([true, 0]);
  });

  test('a removed instance produces no more health events and no longer counts toward the ejection limit', () => {
    const list = makeInstances(10);
    const { health, getChangeTypes } = createHealthTracker(
      { ejection: { ...EJECTION_OPTIONS, deviations: 0 } },
      list,
    );
    health.begin('i0', 0, 0);
    recordFailures(health, 'i0', { atMs: 0 });
    expect(health.nextDueMs()).toBe(30_000);
    health.setInstances(list.slice(1), 1);
    recordFailures(health, 'i1', { atMs: 5_000 });
    expect(getChangeTypes()).toEqual(['i0 ejected', 'i1 ejected']);
    health.tick(30_000);
    expect([getChangeTypes().length, health.nextDueMs()]).toEqual([2, 35_000]);
  });

  test('an instance that left and returned is not penalized for calls that began before its return', () => {
    const list = makeInstances(10);
    const { health } = createHealthTracker(options, list);
    for (let i = 0; i < 200; i++) recordCall(health, 'i1', { atMs: 0 });
    for (let i = 0; i < 9; i++) health.begin('i0', i, 0);
    health.setInstances(list.slice(1), 100);
    health.end('i0', 'error', 200, 200);
    health.setInstances(list, 300);
    for (let i = 0; i < 7; i++) health.end('i0', 'error', 400, 400);
    expect(health.isUsable('i0')).toBe(true);
    recordFailures(health, 'i0', { atMs: 400 });
    expect(health.isUsable('i0')).toBe(false);
  });

  test.each([
    ['is replaced by a new registration with the same ID', makeReplacement(instance({ id: 'i0' }))],
    ['is taken over by another process', { ...instance({ id: 'i0' }), incarnation: asRevision(7) }],
  ])(
    'an instance that %s gets a clean health state, unaffected by calls to its predecessor',
    (_, replacement) => {
      const list = makeInstances(10);
      const { health, getChangeTypes } = createHealthTracker(options, list);
      for (let i = 0; i < 200; i++) recordCall(health, 'i1', { atMs: 0 });
      for (let i = 0; i < 30; i++) health.begin('i0', i, 0);
      recordFailures(health, 'i0', { atMs: 0, times: 8 });
      recordFailures(health, 'i2', { atMs: 0, times: 8 });
      expect(getChangeTypes()).toEqual(['i0 ejected', 'i2 opened']);
      health.setInstances(
        [replacement, list[1]!, makeReplacement(list[2]!), ...list.slice(3)],
        100,
      );
      expect(getChangeTypes().slice(2)).toEqual(['i0 readmitted', 'i2 closed']);
      recordCall(health, 'i0', { atMs: 120 });
      for (let i = 0; i < 30; i++) health.end('i0', 'error', 150, 150);
      expect(health.getState('i0', 150)).toMatchObject({ breaker: 'CLOSED', ejectedForMs: 0 });
      recordFailures(health, 'i0', { atMs: 200 });
      expect(health.isUsable('i0')).toBe(false);
    },
  );

  test('an instance keeps its health state when only its fields change', () => {
    const list = makeInstances(10);
    const { health } = createHealthTracker(options, list);
    recordFailures(health, 'i0', { atMs: 0 });
    health.setInstances([{ ...list[0]!, weight: 1, revision: asRevision(9) }, ...list.slice(1)], 1);
    expect(health.isUsable('i0')).toBe(false);
  });

  test('an unknown or never-called instance is usable', () => {
    const { health } = createHealthTracker(options, []);
    expect([health.isUsable('nobody'), health.slowStartFactor('nobody', 0)]).toEqual([true, 1]);
    expect(health.getState('nobody', 0)).toEqual({
      breaker: 'CLOSED',
      ejectedForMs: 0,
      slowStartFactor: 1,
    });
  });
});

describe('reconfiguring the health tracker', () => {
  test('reconfiguring keeps instances ejected, except those above a lowered maxPercent', () => {
    const { health, getChangeTypes } = createHealthTracker(
      { ejection: EJECTION_OPTIONS },
      makeInstances(20),
    );
    recordFailures(health, 'i0', { atMs: 0 });
    recordFailures(health, 'i1', { atMs: 1 });
    const ejection = { ...EJECTION_OPTIONS, maxPercent: 5 };
    const otherFeaturesOff = {
      breaker: undefined,
      serviceBreaker: undefined,
      limits: undefined,
      slowStartMs: 0,
    };
    health.reconfigure({ ...otherFeaturesOff, ejection }, 2);
    expect([health.isUsable('i0'), health.isUsable('i1')]).toEqual([true, false]);
    health.tick(health.nextDueMs());
    expect(getChangeTypes().at(-1)).toBe('i1 readmitted');
  });

  test('disabling ejection and breakers makes every instance usable and reports the changes', () => {
    const breaker = { ...OPENS_AT_ONCE, consecutiveFailures: 5 };
    const options = { ejection: EJECTION_OPTIONS, breaker, serviceBreaker: breaker };
    const { health, getChangeTypes } = createHealthTracker(options, makeInstances(10));
    for (let i = 0; i < 5; i++) health.begin('i1', i, 0);
    recordFailures(health, 'i0', { atMs: 0 });
    for (let i = 0; i < 5; i++) health.end('i1', 'error', 0, 0);
    expect(getChangeTypes()).toEqual(['service opened', 'i0 ejected', 'i1 opened']);
    const allFeaturesOff = {
      ejection: undefined,
      breaker: undefined,
      serviceBreaker: undefined,
      limits: undefined,
      slowStartMs: 0,
    };
    const initialVersion = health.version;
    health.reconfigure(allFeaturesOff, 1);
    expect(getChangeTypes().slice(3).sort()).toEqual([
      'i0 readmitted',
      'i1 closed',
      'service closed',
    ]);
    expect([health.isUsable('i0'), health.nextDueMs()]).toEqual([true, Infinity]);
    expect(health.version).toBeGreaterThan(initialVersion);
    health.reconfigure({ ...allFeaturesOff, ...options }, 2);
    recordFailures(health, 'i0', { atMs: 2, times: 4 });
    expect(health.isUsable('i0')).toBe(true);
  });
});

describe('health tracker overhead and edge cases', () => {
  test('a health tracker that sees only successful calls schedules no timer and reports no change', () => {
    const list = makeInstances(10);
    const options = {
      ejection: { ...EJECTION_OPTIONS, deviations: 0 },
      breaker: BREAKER_OPTIONS,
      limits: LIMIT_OPTIONS,
    };
    const { health, healthChanges } = createHealthTracker({ ...options, slowStartMs: 1_000 }, list);
    const { version } = health;
    for (let i = 0; i < 100; i++) recordCall(health, `i${i % 10}`, { atMs: i, latencyMs: 1 });
    health.tick(1_000);
    expect([health.version, health.nextDueMs(), healthChanges]).toEqual([version, Infinity, []]);
  });

  test('the health tracker handles 20,000 instances', () => {
    const list = makeInstances(20_000);
    // Breakers are enabled but never open, because an open service-wide breaker would reject the
    // remaining calls.
    const breaker = { ...BREAKER_OPTIONS, minCalls: 1_000_000 };
    const { health } = createHealthTracker(
      { ejection: EJECTION_OPTIONS, breaker, slowStartMs: 1_000 },
      list,
    );
    for (let i = 0; i < 20_000; i++) recordFailures(health, `i${i}`, { atMs: i / 10 });
    const ejectedCount = list.filter(({ id }) => !health.isUsable(id)).length;
    expect(ejectedCount).toBe(2_000);
    health.setInstances([...list, instance({ id: 'new' })], 3_000);
    expect(health.slowStartFactor('new', 3_000)).toBe(0.1);
    health.tick(1e9);
    expect(list.every(({ id }) => health.isUsable(id))).toBe(true);
  });

  test('the health tracker tolerates a duplicate instance ID in a list', () => {
    const [a] = makeInstances(1) as [Instance];
    const { health } = createHealthTracker({ ejection: EJECTION_OPTIONS, slowStartMs: 1_000 }, [
      a,
      a,
    ]);
    recordFailures(health, 'i0', { atMs: 0, times: 50 });
    health.setInstances([a], 1);
    expect(health.isUsable('i0')).toBe(true);
  });
});

const actionArbitrary = fc.record({
  elapsedMs: fc.nat(9_000),
  action: fc.constantFrom('fail', 'fail', 'succeed', 'begin', 'end', 'list', 'renew' as const),
  targetIndex: fc.nat(11),
  amount: fc.nat(12),
  listed: fc.array(fc.boolean(), { minLength: 12, maxLength: 12 }),
});

test('under random operations, ejections never exceed maxPercent and due work is done on time', async () => {
  const percents = fc.constantFrom(0, 10, 30, 100);
  await fc.assert(
    fc.property(percents, fc.array(actionArbitrary, { maxLength: 80 }), (maxPercent, actions) => {
      let list = makeInstances(12);
      const { health, healthChanges } = createHealthTracker(
        {
          ejection: { ...EJECTION_OPTIONS, maxPercent },
          breaker: { ...BREAKER_OPTIONS, minCalls: 9 },
        },
        list,
      );
      const inFlight: { id: string; atMs: number }[] = [];
      let nowMs = 0;
      for (const { elapsedMs, action, targetIndex, amount, listed } of actions) {
        nowMs += elapsedMs;
        health.tick(nowMs);
        expect(health.nextDueMs()).toBeGreaterThan(nowMs);
        const id = `i${targetIndex}`;
        if (action === 'fail') recordFailures(health, id, { atMs: nowMs, times: amount });
        else if (action === 'succeed') recordCall(health, id, { atMs: nowMs });
        else if (action === 'begin' && health.begin(id, 0, nowMs) === 'go') {
          inFlight.push({ id, atMs: nowMs });
        } else if (action === 'end' && inFlight.length > 0) {
          const [completedCall] = inFlight.splice(targetIndex % inFlight.length, 1);
          health.end(
            completedCall!.id,
            amount > 6 ? 'error' : 'ok',
            nowMs - completedCall!.atMs,
            nowMs,
          );
        } else if (action === 'list') {
          list = makeInstances(12).filter(
            (_, i) => listed[i] && (i === 0 || i % (amount + 1) !== 0),
          );
          health.setInstances(list, nowMs);
        } else if (action === 'renew') {
          list = list.map((entry) => (entry.id === id ? makeReplacement(entry) : entry));
          health.setInstances(list, nowMs);
        }
        const ejectedInstances = list.filter(
          (entry) => health.getState(entry.id, nowMs).ejectedForMs > 0,
        );
        expect(ejectedInstances.length).toBeLessThanOrEqual(getMaxEjected(list.length, maxPercent));
        for (const entry of list) {
          const { breaker, ejectedForMs } = health.getState(entry.id, nowMs);
          expect(health.isUsable(entry.id)).toBe(breaker !== 'OPEN' && ejectedForMs === 0);
          // The early probes of an ejection are not reported as a state of the breaker.
          const isProbed =
            breaker === 'HALF_OPEN' ||
            healthChanges.findLast(({ id }) => id === entry.id)?.type === 'readmitted';
          if (breaker === 'HALF_OPEN' || !isProbed)
            expect(health.isHalfOpen(entry.id)).toBe(isProbed);
        }
      }
      for (const { id, atMs } of inFlight) health.end(id, 'cancelled', nowMs - atMs, nowMs);
      const ejectionEvents = healthChanges.filter(
        ({ type }) => type === 'ejected' || type === 'readmitted',
      );
      for (const { id } of list) {
        const instanceEventTypes = ejectionEvents
          .filter((entry) => entry.id === id)
          .map(({ type }) => type);
        expect(
          instanceEventTypes.some(
            (type, i) => i > 0 && type === 'readmitted' && instanceEventTypes[i - 1] === type,
          ),
        ).toBe(false);
      }
    }),
  );
});
