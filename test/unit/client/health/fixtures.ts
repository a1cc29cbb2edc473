/**
 * Fixtures for the health and candidate selection tests: instances, options and deterministic
 * random sources.
 */
import type {
  BreakerConfig,
  EjectionConfig,
  LimitConfig,
} from '../../../../src/client/balancers/config.js';
import {
  type HealthChange,
  type HealthConfig,
  HealthTracker,
} from '../../../../src/client/health/health.js';
import type { Random } from '../../../../src/lib/environment.js';
import { asRevision } from '../../../../src/model/ids.js';
import type { Instance } from '../../../../src/model/instance.js';
import { instance } from '../../../support/instance.js';

export const BREAKER: BreakerConfig = {
  consecutiveFailures: 0,
  windowMs: 10_000,
  minCalls: 20,
  failurePercent: 50,
  slowMs: Number.POSITIVE_INFINITY,
  slowPercent: 100,
  openMs: 5_000,
  maxOpenMs: 300_000,
  probes: 3,
};
export const EJECTION: EjectionConfig = {
  consecutiveErrors: 5,
  sweepMs: 10_000,
  baseMs: 30_000,
  maxMs: 300_000,
  maxPercent: 10,
  minInstances: 5,
  deviations: 1.9,
  minRequests: 100,
  failurePercent: 0,
};
export const LIMITS: LimitConfig = { maxRequests: 2, maxServiceRequests: 3 };

/** Random sources that always return the lowest or the highest possible value. */
export const LEAST: Random = { below: () => 0 };
export const MOST: Random = { below: (bound) => bound - 1 };

export function instances(count: number): Instance[] {
  return Array.from({ length: count }, (_, i) => instance({ id: `i${i}` }));
}

/**
 * Returns a new registration with the same instance ID, as if another server had replaced the
 * original.
 */
export function successor(of: Instance): Instance {
  const revision = asRevision(of.createRevision + 1);
  return { ...of, revision, createRevision: revision, incarnation: revision };
}

/**
 * Creates a health tracker with an initial instance list, and records the changes that it reports.
 */
export function openBook(terms: Partial<HealthConfig>, list: readonly Instance[]) {
  const all = {
    ejection: undefined,
    breaker: undefined,
    serviceBreaker: undefined,
    limits: undefined,
    slowStartMs: 0,
    ...terms,
  };
  const told: HealthChange[] = [];
  const health = new HealthTracker(all, LEAST, (change) => told.push(change));
  health.setInstances(list, 0);
  return { health, told, types: () => told.map(({ id, type }) => `${id ?? 'service'} ${type}`) };
}

/** Records one call that ends at `atMs`, if the tracker admits it. */
export function call(
  health: HealthTracker,
  id: string,
  { at, result = 'ok', tookMs = 0 }: { at: number; result?: 'ok' | 'error'; tookMs?: number },
): void {
  if (health.begin(id, 0, at - tookMs) === 'go') health.end(id, result, tookMs, at);
}

/** Records failed calls. The default count is enough to eject the instance. */
export function fail(
  health: HealthTracker,
  id: string,
  { at, times = 5 }: { at: number; times?: number },
): void {
  for (let i = 0; i < times; i++) call(health, id, { at, result: 'error' });
}
