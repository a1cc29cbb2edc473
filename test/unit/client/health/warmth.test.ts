/** Tests slow start: which instances count as new, and how their weight ramps up. */
import { describe, expect, test } from 'vitest';
import type { HealthTracker } from '../../../../src/client/health/health.js';
import { asRevision } from '../../../../src/model/ids.js';
import type { Instance } from '../../../../src/model/instance.js';
import { instance } from '../../../support/instance.js';
import { instances, openBook, successor } from './fixtures.js';

const SLOW_START_MS = 10_000;
const a = instance({ id: 'a' });
const b = instance({ id: 'b' });
const c = instance({ id: 'c' });

function opened(...list: Instance[]): HealthTracker {
  return openBook({ slowStartMs: SLOW_START_MS }, list).health;
}

describe('slow start', () => {
  test('spares nobody that was there when the view began', () => {
    const health = opened(a, b);
    expect([
      health.slowStartFactor('a', 0),
      health.slowStartFactor('b', 0),
      health.nextDueMs(),
    ]).toEqual([1, 1, Infinity]);
  });

  test('raises a newcomer from a tenth to all, and leaves the others alone', () => {
    const health = opened(a);
    health.setInstances([a, b], 1_000);
    const at = [1_000, 1_999, 3_000, 6_000, 11_000, 99_000].map((ms) =>
      health.slowStartFactor('b', ms),
    );
    expect(at).toEqual([0.1, 0.1, 0.2, 0.5, 1, 1]);
    expect(health.slowStartFactor('a', 1_000)).toBe(1);
  });

  test('begins again for another server under the same id', () => {
    const health = opened(a, b, c);
    health.setInstances([a, successor(b), { ...c, incarnation: asRevision(9) }], 0);
    expect(['a', 'b', 'c'].map((id) => health.slowStartFactor(id, 5_000))).toEqual([1, 0.5, 0.5]);
  });

  test('does not begin again for a change of weight or tags', () => {
    const health = opened(a, b);
    health.setInstances([a, { ...b, weight: 5, revision: asRevision(9) }], 0);
    expect(health.slowStartFactor('b', 0)).toBe(1);
  });

  test('holds nobody back where all are new', () => {
    const health = opened();
    health.setInstances([a, b], 0);
    expect([health.slowStartFactor('a', 0), health.slowStartFactor('b', 0)]).toEqual([1, 1]);
    health.setInstances([a, b, c], 5_000);
    expect(health.slowStartFactor('c', 5_000)).toBe(1);
    health.tick(10_000);
    expect([health.slowStartFactor('a', 10_000), health.slowStartFactor('c', 10_000)]).toEqual([
      1, 0.5,
    ]);
  });

  test('asks for a step at times while somebody warms up, and for none after', () => {
    const health = opened(a);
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

  test('ends with the instance', () => {
    const health = opened(a);
    health.setInstances([a, b], 0);
    health.setInstances([a], 100);
    expect([health.slowStartFactor('b', 100), health.nextDueMs()]).toEqual([1, Infinity]);
  });

  test('can be turned on and off: those that are there then are warm', () => {
    const { health } = openBook({}, [a]);
    const others = {
      ejection: undefined,
      breaker: undefined,
      serviceBreaker: undefined,
      limits: undefined,
    };
    health.setInstances([a, b], 0);
    expect(health.slowStartFactor('b', 0)).toBe(1);
    health.reconfigure({ ...others, slowStartMs: SLOW_START_MS }, 0);
    health.setInstances([a, b, c], 0);
    expect([health.slowStartFactor('b', 0), health.slowStartFactor('c', 0)]).toEqual([1, 0.1]);
    health.reconfigure({ ...others, slowStartMs: 0 }, 0);
    expect([health.slowStartFactor('c', 0), health.nextDueMs()]).toEqual([1, Infinity]);
  });

  test('takes twenty thousand', () => {
    const many = instances(20_000);
    const health = opened(...many);
    health.setInstances([...many, a], 0);
    expect([health.slowStartFactor('a', 0), health.slowStartFactor('i7', 0)]).toEqual([0.1, 1]);
  });
});
