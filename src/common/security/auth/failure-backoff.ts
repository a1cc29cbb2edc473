/**
 * Exponential backoff for failed logins, tracked per source address and per claimed identity.
 * Performs no I/O; the caller passes the time in.
 */

import { exponentialDelayMs } from '../../lib/backoff.js';
import { LruCache } from '../../lib/collections/lru-cache.js';
import { AUTH_FAILURES_TRACKED_MAX } from '../../model/limits.js';

/**
 * Number of failed logins that are rejected without a backoff delay. It allows for a few typos, or
 * for several servers that still present a revoked token.
 */
export const FAILURES_BEFORE_BACKOFF = 10;
/**
 * The failure count decays by one per this interval, so a client that retries an old token once a
 * minute is never delayed.
 */
export const FAILURE_DECAY_MS = 5_000;
/**
 * Default maximum delay before a failed login is rejected. It is kept short, so that a user who
 * retries with an outdated password does not wait long.
 */
export const FAILURE_WAIT_MS_MAX = 2_000;
const FIRST_WAIT_MS = 50;

interface FailureCount {
  readonly count: number;
  readonly atMs: number;
}

export class AuthFailureBackoff {
  readonly #waitMsMax: number;
  /**
   * Failure counts in an LRU cache. Eviction is harmless: the evicted client is only delayed less.
   */
  readonly #failuresByKey = new LruCache<string, FailureCount>(AUTH_FAILURES_TRACKED_MAX);

  constructor(waitMsMax = FAILURE_WAIT_MS_MAX) {
    this.#waitMsMax = waitMsMax;
  }

  /**
   * Records a failed login under every key that identifies the client. Returns the delay for the
   * response in milliseconds, which is 0 for the first few failures.
   */
  recordFailure(keys: readonly string[], nowMs: number): number {
    return Math.max(...keys.map((clientKey) => this.#recordFailureForKey(clientKey, nowMs)));
  }

  #recordFailureForKey(key: string, nowMs: number): number {
    const { count, atMs } = this.#failuresByKey.get(key) ?? { count: 0, atMs: nowMs };
    const decayedCount = Math.max(0, count - (nowMs - atMs) / FAILURE_DECAY_MS);
    this.#failuresByKey.set(key, { count: decayedCount + 1, atMs: nowMs });
    if (decayedCount < FAILURES_BEFORE_BACKOFF) return 0;
    return exponentialDelayMs(
      { baseMs: FIRST_WAIT_MS, maxMs: this.#waitMsMax },
      decayedCount - FAILURES_BEFORE_BACKOFF,
    );
  }
}
