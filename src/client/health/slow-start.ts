/** Slow start, which gives a new instance time to warm up. */
import { isSameServer, type ListDiff } from '../../common/catalog/list-diff.js';
import type { Instance } from '../../common/model/instance.js';
import { indexById } from './instance-records.js';

/** Minimum slow-start weight factor, the same as in Envoy. */
const SLOW_START_FACTOR_MIN = 0.1;
/**
 * Interval between weight updates during slow start. Twenty steps in ten seconds give a smooth
 * ramp.
 */
const STEP_MS = 500;

/**
 * Slow start: ramps a new instance from 10% to 100% of its weight. An instance is new when it
 * becomes UP or when another server takes over its ID. Invariant: only UP instances are ramping,
 * and none if slow start is disabled.
 */
export class SlowStart {
  #slowStartMs: number;
  /** Start time of the ramp for each instance in slow start, by ID. */
  readonly #rampStartById = new Map<string, number>();
  /** Number of instances in the latest list. */
  #upCount = 0;
  #nextStepMs = Number.POSITIVE_INFINITY;

  constructor(slowStartMs: number) {
    this.#slowStartMs = slowStartMs;
  }

  get rampingIds(): Iterable<string> {
    return this.#rampStartById.keys();
  }

  /**
   * Sets the slow-start window. Instances that already exist when it is enabled keep their full
   * weight.
   */
  reconfigure(slowStartMs: number): void {
    this.#slowStartMs = slowStartMs;
    if (slowStartMs > 0) return;
    this.#rampStartById.clear();
    this.#arm(Number.POSITIVE_INFINITY);
  }

  /** Applies a list change. `upCount` is the new total number of instances. */
  setInstances(diff: ListDiff<Instance>, upCount: number, nowMs: number): void {
    this.#upCount = upCount;
    if (this.#slowStartMs === 0) return;
    const departedById = indexById(diff.removed);
    for (const instance of diff.added) {
      const previousInstance = departedById.get(instance.id);
      departedById.delete(instance.id);
      if (!isSameServer(instance, previousInstance)) this.#rampStartById.set(instance.id, nowMs);
    }
    for (const id of departedById.keys()) this.#rampStartById.delete(id);
    this.#arm(Math.min(this.#nextStepMs, nowMs + STEP_MS));
  }

  /**
   * Returns the instance's weight factor, from 0.1 to 1. If all instances are new, none is
   * throttled and the factor is 1.
   */
  getFactor(id: string, nowMs: number): number {
    if (this.#rampStartById.size === 0 || this.#rampStartById.size >= this.#upCount) return 1;
    const sinceMs = this.#rampStartById.get(id);
    if (sinceMs === undefined) return 1;
    return Math.min(1, Math.max(SLOW_START_FACTOR_MIN, (nowMs - sinceMs) / this.#slowStartMs));
  }

  /** Advances the ramp if a step is due. Returns true if weights have changed. */
  tick(nowMs: number): boolean {
    if (nowMs < this.#nextStepMs) return false;
    for (const [id, sinceMs] of this.#rampStartById) {
      if (nowMs - sinceMs >= this.#slowStartMs) this.#rampStartById.delete(id);
    }
    this.#arm(nowMs + STEP_MS);
    return true;
  }

  nextDueMs(): number {
    return this.#nextStepMs;
  }

  #arm(stepMs: number): void {
    this.#nextStepMs = this.#rampStartById.size > 0 ? stepMs : Number.POSITIVE_INFINITY;
  }
}
