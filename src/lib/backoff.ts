/**
 * How long to wait before trying again: exponential with full jitter, so that a thousand that lost the same
 * member, or the same leader, do not come back at the same moment. Randomness is passed in.
 */
import type { Random } from './environment.js';

export interface Backoff {
  readonly baseMs: number;
  readonly maxMs: number;
}

/** Uniform in [1, base · 2^failures], capped; `failures` counts from 0. */
export function delayMs(backoff: Backoff, failures: number, random: Random): number {
  const ceiling = Math.min(backoff.maxMs, backoff.baseMs * 2 ** Math.min(failures, 30));
  return 1 + random.below(Math.max(1, Math.floor(ceiling)));
}

/**
 * The backoff for registering again after a session was lost. A new leader keeps the old session
 * for one more timeout, and the instance must be taken over within that time. The cap limits each
 * server to about the rate of the touches that it sends anyway.
 */
export function registrationBackoff(sessionTimeoutMs: number): Backoff {
  return { baseMs: 200, maxMs: Math.min(5_000, sessionTimeoutMs / 3) };
}
