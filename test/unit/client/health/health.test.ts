/**
 * Tests the health tracker of one view: how call results, list updates and time decide which
 * instances are usable.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { getMaxEjected } from '../../../../src/client/health/outlier-detection.js';
import { asRevision } from '../../../../src/model/ids.js';
import type { Instance } from '../../../../src/model/instance.js';
import { instance } from '../../../support/instance.js';
import {
  BREAKER,
  call,
  EJECTION,
  fail,
  instances,
  LIMITS,
  openBook,
  successor,
} from './fixtures.js';

const OPENS_AT_ONCE = { ...BREAKER, consecutiveFailures: 1, minCalls: 1_000_000 };

describe('an ejected instance', () => {
  test('an ejected instance is unusable until its ejection time ends, and both changes are reported', () => {
    const { health, told } = openBook({ ejection: EJECTION }, instances(10));
    const before = health.version;
    fail(health, 'i3', { at: 1_000 });
    expect([health.isUsable('i3'), health.isUsable('i4')]).toEqual([false, true]);
    expect(health.getState('i3', 2_000)).toEqual({
      breaker: 'CLOSED',
      ejectedForMs: 29_000,
      slowStartFactor: 1,
    });
    expect(health.version).toBeGreaterThan(before);
    // A success-rate sweep runs in the meantime and finds no outlier.
    expect(health.nextDueMs()).toBe(11_000);
    health.tick(11_000);
    expect(health.nextDueMs()).toBe(31_000);
    const out = health.version;
    health.tick(30_999);
    expect([health.isUsable('i3'), health.version]).toEqual([false, out]);
    health.tick(31_000);
    expect(health.isUsable('i3')).toBe(true);
    expect(health.version).toBeGreaterThan(out);
    expect(told.map(({ id, type }) => [id, type])).toEqual([
      ['i3', 'ejected'],
      ['i3', 'readmitted'],
    ]);
    expect(told.map(({ reason }) => reason)).toMatchInlineSnapshot(`
      [
        "5 consecutive errors",
        "the ejection period has ended",
      ]
    `);
    expect(health.nextDueMs()).toBe(Infinity);
  });

  test('a readmitted instance is not ejected again by calls that began before its readmission', () => {
    const { health } = openBook({ ejection: EJECTION }, instances(10));
    for (let i = 0; i < 9; i++) health.begin('i0', 0, 0);
    fail(health, 'i0', { at: 0 });
    health.tick(30_000);
    for (let i = 0; i < 9; i++) health.end('i0', 'error', 30_001, 30_001);
    expect(health.isUsable('i0')).toBe(true);
  });

  test('failed calls to an instance that is already ejected do not eject it again', () => {
    const { health, types } = openBook({ ejection: EJECTION }, instances(10));
    fail(health, 'i0', { at: 0, times: 50 });
    expect(types()).toEqual(['i0 ejected']);
  });

  test('an ejected instance is readmitted when the list shrinks and too many would be ejected', () => {
    const list = instances(20);
    const { health, told } = openBook({ ejection: EJECTION }, list);
    fail(health, 'i0', { at: 0 });
    fail(health, 'i1', { at: 1 });
    health.setInstances(list.slice(0, 10), 2);
    expect([health.isUsable('i0'), health.isUsable('i1')]).toEqual([true, false]);
    health.setInstances(list.slice(1, 2), 3);
    expect(health.isUsable('i1')).toBe(true);
    expect(told.slice(2).map(({ reason }) => reason)).toMatchInlineSnapshot(`
      [
        "too few instances remain",
        "too few instances remain",
      ]
    `);
  });

  test('the only instance of a service is never ejected', () => {
    const { health } = openBook({ ejection: EJECTION }, instances(1));
    fail(health, 'i0', { at: 0 });
    expect(health.isUsable('i0')).toBe(true);
  });

  test('the periodic sweep ejects an instance with an outlying success rate', () => {
    const { health, told } = openBook({ ejection: EJECTION }, instances(10));
    for (let i = 0; i < 10; i++) {
      for (let n = 0; n < 100; n++) {
        call(health, `i${i}`, { at: 50, result: i === 7 && n % 2 === 0 ? 'error' : 'ok' });
      }
    }
    expect(health.nextDueMs()).toBe(10_050);
    health.tick(10_050);
    expect(told[0]).toMatchObject({ id: 'i7', type: 'ejected' });
    expect(told[0]!.reason).toMatchInlineSnapshot(
      `"50% of 100 calls succeeded, below the threshold of 66.5%"`,
    );
  });
});

test('readmissions that are due in quick succession are batched into one timer', () => {
  const { health } = openBook({ ejection: { ...EJECTION, deviations: 0 } }, instances(30));
  for (let i = 0; i < 3; i++) fail(health, `i${i}`, { at: i * 8 });
  health.tick(30_000);
  expect([health.isUsable('i0'), health.isUsable('i1')]).toEqual([true, false]);
  expect(health.nextDueMs()).toBe(30_020);
  health.tick(30_020);
  expect([health.isUsable('i1'), health.isUsable('i2')]).toEqual([true, true]);
});

describe('health state across list changes', () => {
  const terms = { ejection: EJECTION, breaker: { ...BREAKER, minCalls: 8 } };

  test('an instance that left and returned starts with a clean health state', () => {
    const list = instances(10);
    const { health } = openBook(terms, list);
    fail(health, 'i0', { at: 0 });
    health.setInstances(list.slice(1), 1);
    health.setInstances(list, 2);
    expect([health.isUsable('i0'), health.getState('i0', 2).ejectedForMs]).toEqual([true, 0]);
  });

  test('a removed instance produces no more health events and frees its ejection slot', () => {
    const list = instances(10);
    const { health, types } = openBook({ ejection: { ...EJECTION, deviations: 0 } }, list);
    health.begin('i0', 0, 0);
    fail(health, 'i0', { at: 0 });
    expect(health.nextDueMs()).toBe(30_000);
    health.setInstances(list.slice(1), 1);
    fail(health, 'i1', { at: 5_000 });
    expect(types()).toEqual(['i0 ejected', 'i1 ejected']);
    health.tick(30_000);
    expect([types().length, health.nextDueMs()]).toEqual([2, 35_000]);
  });

  test('an instance that left and returned is not penalized for calls that began before its return', () => {
    const list = instances(10);
    const { health } = openBook(terms, list);
    for (let i = 0; i < 200; i++) call(health, 'i1', { at: 0 });
    for (let i = 0; i < 9; i++) health.begin('i0', i, 0);
    health.setInstances(list.slice(1), 100);
    health.end('i0', 'error', 200, 200);
    health.setInstances(list, 300);
    for (let i = 0; i < 7; i++) health.end('i0', 'error', 400, 400);
    expect(health.isUsable('i0')).toBe(true);
    fail(health, 'i0', { at: 400 });
    expect(health.isUsable('i0')).toBe(false);
  });

  test.each([
    ['is replaced by a new registration with the same ID', successor(instance({ id: 'i0' }))],
    ['is taken over by another process', { ...instance({ id: 'i0' }), incarnation: asRevision(7) }],
  ])('an instance that %s gets a clean health state, unaffected by calls to its predecessor', (_, next) => {
    const list = instances(10);
    const { health, types } = openBook(terms, list);
    for (let i = 0; i < 200; i++) call(health, 'i1', { at: 0 });
    for (let i = 0; i < 30; i++) health.begin('i0', i, 0);
    fail(health, 'i0', { at: 0, times: 8 });
    expect(types()).toEqual(['i0 ejected', 'i0 opened']);
    health.setInstances([next, ...list.slice(1)], 100);
    expect(types().slice(2)).toEqual(['i0 readmitted', 'i0 closed']);
    call(health, 'i0', { at: 120 });
    for (let i = 0; i < 30; i++) health.end('i0', 'error', 150, 150);
    expect(health.getState('i0', 150)).toMatchObject({ breaker: 'CLOSED', ejectedForMs: 0 });
    fail(health, 'i0', { at: 200 });
    expect(health.isUsable('i0')).toBe(false);
  });

  test('an instance keeps its health state when only its fields change', () => {
    const list = instances(10);
    const { health } = openBook(terms, list);
    fail(health, 'i0', { at: 0 });
    health.setInstances([{ ...list[0]!, weight: 1, revision: asRevision(9) }, ...list.slice(1)], 1);
    expect(health.isUsable('i0')).toBe(false);
  });

  test('an unknown or never-called instance is usable', () => {
    const { health } = openBook(terms, []);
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
    const { health, types } = openBook({ ejection: EJECTION }, instances(20));
    fail(health, 'i0', { at: 0 });
    fail(health, 'i1', { at: 1 });
    const ejection = { ...EJECTION, maxPercent: 5 };
    const others = {
      breaker: undefined,
      serviceBreaker: undefined,
      limits: undefined,
      slowStartMs: 0,
    };
    health.reconfigure({ ...others, ejection }, 2);
    expect([health.isUsable('i0'), health.isUsable('i1')]).toEqual([true, false]);
    health.tick(health.nextDueMs());
    expect(types().at(-1)).toBe('i1 readmitted');
  });

  test('disabling ejection and breakers makes every instance usable and reports the changes', () => {
    const breaker = { ...OPENS_AT_ONCE, consecutiveFailures: 5 };
    const terms = { ejection: EJECTION, breaker, serviceBreaker: breaker };
    const { health, types } = openBook(terms, instances(10));
    fail(health, 'i0', { at: 0 });
    expect(types()).toEqual(['service opened', 'i0 opened', 'i0 ejected']);
    const off = {
      ejection: undefined,
      breaker: undefined,
      serviceBreaker: undefined,
      limits: undefined,
      slowStartMs: 0,
    };
    const before = health.version;
    health.reconfigure(off, 1);
    expect(types().slice(3).sort()).toEqual(['i0 closed', 'i0 readmitted', 'service closed']);
    expect([health.isUsable('i0'), health.nextDueMs()]).toEqual([true, Infinity]);
    expect(health.version).toBeGreaterThan(before);
    health.reconfigure({ ...off, ...terms }, 2);
    fail(health, 'i0', { at: 2, times: 4 });
    expect(health.isUsable('i0')).toBe(true);
  });
});

describe('health tracker overhead and edge cases', () => {
  test('a health tracker with only successful calls needs no timer and keeps its version', () => {
    const list = instances(10);
    const terms = { ejection: { ...EJECTION, deviations: 0 }, breaker: BREAKER, limits: LIMITS };
    const { health, told } = openBook({ ...terms, slowStartMs: 1_000 }, list);
    const { version } = health;
    for (let i = 0; i < 100; i++) call(health, `i${i % 10}`, { at: i, tookMs: 1 });
    health.tick(1_000);
    expect([health.version, health.nextDueMs(), told]).toEqual([version, Infinity, []]);
  });

  test('the health tracker handles 20,000 instances', () => {
    const list = instances(20_000);
    // Breakers are enabled but never open, because an open service-wide breaker would reject the
    // remaining calls.
    const breaker = { ...BREAKER, minCalls: 1_000_000 };
    const { health } = openBook({ ejection: EJECTION, breaker, slowStartMs: 1_000 }, list);
    for (let i = 0; i < 20_000; i++) fail(health, `i${i}`, { at: i / 10 });
    const out = list.filter(({ id }) => !health.isUsable(id)).length;
    expect(out).toBe(2_000);
    health.setInstances([...list, instance({ id: 'new' })], 3_000);
    expect(health.slowStartFactor('new', 3_000)).toBe(0.1);
    health.tick(1e9);
    expect(list.every(({ id }) => health.isUsable(id))).toBe(true);
  });

  test('the health tracker tolerates a duplicate instance ID in a list', () => {
    const [a] = instances(1) as [Instance];
    const { health } = openBook({ ejection: EJECTION, slowStartMs: 1_000 }, [a, a]);
    fail(health, 'i0', { at: 0, times: 50 });
    health.setInstances([a], 1);
    expect(health.isUsable('i0')).toBe(true);
  });
});

const anyAct = fc.record({
  passes: fc.nat(9_000),
  act: fc.constantFrom('fail', 'fail', 'succeed', 'begin', 'end', 'list', 'renew' as const),
  which: fc.nat(11),
  many: fc.nat(12),
  listed: fc.array(fc.boolean(), { minLength: 12, maxLength: 12 }),
});

test('under random operations, ejections never exceed maxPercent and due work is done on time', () => {
  const percents = fc.constantFrom(0, 10, 30, 100);
  fc.assert(
    fc.property(percents, fc.array(anyAct, { maxLength: 80 }), (maxPercent, acts) => {
      let list = instances(12);
      const { health, told } = openBook(
        { ejection: { ...EJECTION, maxPercent }, breaker: { ...BREAKER, minCalls: 9 } },
        list,
      );
      const began: { id: string; atMs: number }[] = [];
      let nowMs = 0;
      for (const { passes, act, which, many, listed } of acts) {
        nowMs += passes;
        health.tick(nowMs);
        expect(health.nextDueMs()).toBeGreaterThan(nowMs);
        const id = `i${which}`;
        if (act === 'fail') fail(health, id, { at: nowMs, times: many });
        else if (act === 'succeed') call(health, id, { at: nowMs });
        else if (act === 'begin' && health.begin(id, 0, nowMs) === 'go') {
          began.push({ id, atMs: nowMs });
        } else if (act === 'end' && began.length > 0) {
          const [ended] = began.splice(which % began.length, 1);
          health.end(ended!.id, many > 6 ? 'error' : 'ok', nowMs - ended!.atMs, nowMs);
        } else if (act === 'list') {
          list = instances(12).filter((_, i) => listed[i] && (i === 0 || i % (many + 1) !== 0));
          health.setInstances(list, nowMs);
        } else if (act === 'renew') {
          list = list.map((each) => (each.id === id ? successor(each) : each));
          health.setInstances(list, nowMs);
        }
        const out = list.filter((each) => health.getState(each.id, nowMs).ejectedForMs > 0);
        expect(out.length).toBeLessThanOrEqual(getMaxEjected(list.length, maxPercent));
        for (const each of list) {
          const { breaker, ejectedForMs } = health.getState(each.id, nowMs);
          expect(health.isUsable(each.id)).toBe(breaker !== 'OPEN' && ejectedForMs === 0);
          expect(health.isHalfOpen(each.id)).toBe(breaker === 'HALF_OPEN');
        }
      }
      for (const { id, atMs } of began) health.end(id, 'cancelled', nowMs - atMs, nowMs);
      const turns = told.filter(({ type }) => type === 'ejected' || type === 'readmitted');
      for (const { id } of list) {
        const own = turns.filter((each) => each.id === id).map(({ type }) => type);
        expect(own.some((type, i) => i > 0 && type === 'readmitted' && own[i - 1] === type)).toBe(
          false,
        );
      }
    }),
  );
});
