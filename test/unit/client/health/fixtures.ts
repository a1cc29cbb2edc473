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
} from '../../../../src/client/health/health-tracker.js';
import type { Random } from '../../../../src/common/lib/environment.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { instance } from '../../../support/builders/instance.js';

export const BREAKER_OPTIONS: BreakerConfig = {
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
export const EJECTION_OPTIONS: EjectionConfig = {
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
export const LIMIT_OPTIONS: LimitConfig = { maxRequests: 2, maxServiceRequests: 3 };

/** Random sources that always return the lowest or the highest possible value. */
export const MIN_RANDOM: Random = { below: () => 0 };
export const MAX_RANDOM: Random = { below: (bound) => bound - 1 };

export function makeInstances(count: number): Instance[] {
  return Array.from({ length: count }, (_, i) => instance({ id: `i${i}` }));
}

/**
 * Returns a new registration with the same instance ID, as if another server had replaced the
 * original.
 */
export function makeReplacement(original: Instance): Instance {
  const revision = asRevision(original.createRevision + 1);
  return { ...original, revision, createRevision: revision, incarnation: revision };
}

/**
 * Creates a health tracker with an initial instance list, and records the changes that it reports.
 */
export function createHealthTracker(options: Partial<HealthConfig>, list: readonly Instance[]) {
  const resolvedOptions = {
    ejection: undefined,
    breaker: undefined,
    serviceBreaker: undefined,
    limits: undefined,
    slowStartMs: 0,
    ...options,
  };
  const healthChanges: HealthChange[] = [];
  const health = new HealthTracker(resolvedOptions, MIN_RANDOM, (change) =>
    healthChanges.push(change),
  );
  health.setInstances(list, 0);
  return {
    health,
    healthChanges,
    getChangeTypes: () => healthChanges.map(({ id, type }) => `${id ?? 'service'} ${type}`),
  };
}

/** Records one call that ends at `atMs`, if the tracker admits it. */
export function recordCall(
  health: HealthTracker,
  id: string,
  {
    atMs,
    result = 'ok',
    latencyMs = 0,
  }: { atMs: number; result?: 'ok' | 'error'; latencyMs?: number },
): void {
  if (health.begin(id, 0, atMs - latencyMs) === 'go') health.end(id, result, latencyMs, atMs);
}

/** Records failed calls. The default count is enough to eject the instance. */
export function recordFailures(
  health: HealthTracker,
  id: string,
  { atMs, times = 5 }: { atMs: number; times?: number },
): void {
  for (let i = 0; i < times; i++) recordCall(health, id, { atMs, result: 'error' });
}
