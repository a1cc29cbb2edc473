/** Tests slow start: which instances count as new, and how their weight ramps up. */
import { describe, expect, test } from 'vitest';
import type { HealthTracker } from '../../../../src/client/health/health-tracker.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { instance } from '../../../support/builders/instance.js';
import { createHealthTracker, makeInstances, makeReplacement } from './fixtures.js';

const SLOW_START_MS = 10_000;
const a = instance({ id: 'a' });
const b = instance({ id: 'b' });
const c = instance({ id: 'c' });

function createSlowStartTracker(...list: Instance[]): HealthTracker {
  return createHealthTracker({ slowStartMs: SLOW_START_MS }, list).health;
}

describe('slow start', () => {
  test('slow start does not apply to the instances in the first list that a client receives', () => {
    const health = createSlowStartTracker(a, b);
    expect([
      health.slowStartFactor('a', 0),
      health.slowStartFactor('b', 0),
      health.nextDueMs(),
    ]).toEqual([1, 1, Infinity]);
  });

  test('slow start ramps a new instance from 10% to full weight and leaves the others unchanged', () => {
    const health = createSlowStartTracker(a);
    health.setInstances([a, b], 1_000);
    const factors = [1_000, 1_999, 3_000, 6_000, 11_000, 99_000].map((ms) =>
      health.slowStartFactor('b', ms),
    );
    expect(factors).toEqual([0.1, 0.1, 0.2, 0.5, 1, 1]);
    expect(health.slowStartFactor('a', 1_000)).toBe(1);
  });

  test('slow start restarts when another server takes over an instance ID', () => {
    const health = createSlowStartTracker(a, b, c);
    health.setInstances([a, makeReplacement(b), { ...c, incarnation: asRevision(9) }], 0);
    expect(['a', 'b', 'c'].map((id) => health.slowStartFactor(id, 5_000))).toEqual([1, 0.5, 0.5]);
  });

  test('slow start does not restart when the weight or tags of an instance change', () => {
    const health = createSlowStartTracker(a, b);
    health.setInstances([a, { ...b, weight: 5, revision: asRevision(9) }], 0);
    expect(health.slowStartFactor('b', 0)).toBe(1);
  });

  test('slow start does not reduce any weight while all instances are new', () => {
    const health = createSlowStartTracker();
    health.setInstances([a, b], 0);
    expect([health.slowStartFactor('a', 0), health.slowStartFactor('b', 0)]).toEqual([1, 1]);
    health.setInstances([a, b, c], 5_000);
    expect(health.slowStartFactor('c', 5_000)).toBe(1);
    health.tick(10_000);
    expect([health.slowStartFactor('a', 10_000), health.slowStartFactor('c', 10_000)]).toEqual([
      1, 0.5,
    ]);
  });

  test('slow start schedules periodic weight updates only while an instance is ramping up', () => {
    const health = createSlowStartTracker(a);
    health.setInstances([a, b], 0);
    const steps: number[] = [];
    for (let dueMs = health.nextDueMs(); dueMs < Infinity; dueMs = health.nextDueMs()) {
      const { version } = health;
      health.tick(dueMs - 1);
      expect(health.version).toBe(version);
      health.tick(dueMs);
      expect(health.version).toBeGreaterThan(version);
      steps.push(dueMs);
    }
    expect([steps.length, steps.at(-1)]).toEqual([20, SLOW_START_MS]);
  });

  test('slow start ends when the instance is removed', () => {
    const health = createSlowStartTracker(a);
    health.setInstances([a, b], 0);
    health.setInstances([a], 100);
    expect([health.slowStartFactor('b', 100), health.nextDueMs()]).toEqual([1, Infinity]);
  });

  test('slow start can be toggled at run time, and instances already listed when it is enabled keep their full weight', () => {
    const { health } = createHealthTracker({}, [a]);
    const otherFeaturesOff = {
      ejection: undefined,
      breaker: undefined,
      serviceBreaker: undefined,
      limits: undefined,
    };
    health.setInstances([a, b], 0);
    expect(health.slowStartFactor('b', 0)).toBe(1);
    health.reconfigure({ ...otherFeaturesOff, slowStartMs: SLOW_START_MS }, 0);
    health.setInstances([a, b, c], 0);
    expect([health.slowStartFactor('b', 0), health.slowStartFactor('c', 0)]).toEqual([1, 0.1]);
    health.reconfigure({ ...otherFeaturesOff, slowStartMs: 0 }, 0);
    expect([health.slowStartFactor('c', 0), health.nextDueMs()]).toEqual([1, Infinity]);
  });

  test('slow start handles a list of 20,000 instances', () => {
    const largeList = makeInstances(20_000);
    const health = createSlowStartTracker(...largeList);
    health.setInstances([...largeList, a], 0);
    expect([health.slowStartFactor('a', 0), health.slowStartFactor('i7', 0)]).toEqual([0.1, 1]);
  });
});
