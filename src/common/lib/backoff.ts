/**
 * Exponential backoff with full jitter, so that many clients that lost the same member or leader do
 * not retry at the same time. The caller supplies the random source.
 */
import type { Random } from './environment.js';

export interface Backoff {
  readonly baseMs: number;
  readonly maxMs: number;
}

/** Returns `baseMs` · 2^failures, capped at `maxMs`, without jitter. `failures` counts from 0. */
export function exponentialDelayMs(backoff: Backoff, failures: number): number {
  return Math.min(backoff.maxMs, backoff.baseMs * 2 ** Math.min(failures, 30));
}

/** Equal jitter: returns a delay between half of the exponential delay and all of it. */
export function equalJitterDelayMs(backoff: Backoff, failures: number, random: Random): number {
  const halfMs = exponentialDelayMs(backoff, failures) / 2;
  return halfMs + random.below(Math.floor(halfMs) + 1);
}

/**
 * Returns a delay that is uniform in [1, min(maxMs, baseMs · 2^failures)]. `failures` counts from
 * 0.
 */
export function backoffDelayMs(backoff: Backoff, failures: number, random: Random): number {
  const ceiling = exponentialDelayMs(backoff, failures);
  return 1 + random.below(Math.max(1, Math.floor(ceiling)));
}

/**
 * Returns the backoff for re-registering after a session was lost. It is capped at a third of the
 * session timeout, so that the instance re-registers before a new leader expires its old session,
 * and retries are no more frequent than normal heartbeats.
 */
export function registrationBackoff(sessionTimeoutMs: number): Backoff {
  return { baseMs: 200, maxMs: Math.min(5_000, sessionTimeoutMs / 3) };
}
