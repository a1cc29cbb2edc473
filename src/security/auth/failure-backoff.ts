/**
 * Exponential backoff for failed logins, tracked per source address and per claimed identity.
 * Performs no I/O; the caller passes the time in.
 */

import { exponentialDelayMs } from '../../lib/backoff.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import { FAILURES_KNOWN_MAX } from '../../model/limits.js';

/**
 * Number of failed logins that are rejected without delay. This allows for typos, and for the
 * servers of a service whose token was revoked.
 */
export const FAILURES_FREE = 10;
/**
 * The failure count decays by one per this interval, so a client that retries an old token once a
 * minute is never delayed.
 */
export const FAILURE_FORGOTTEN_MS = 5_000;
/**
 * Default maximum delay for a failed login. It is short enough for a user who is changing a
 * password.
 */
export const FAILURE_WAIT_MS_MAX = 2_000;
const FIRST_WAIT_MS = 50;

interface Failures {
  readonly count: number;
  readonly atMs: number;
}

export class Patience {
  readonly #waitMsMax: number;
  /**
   * Failure counts in an LRU cache. Eviction is harmless: the evicted client is only delayed less.
   */
  readonly #known = new Recent<string, Failures>(FAILURES_KNOWN_MAX);

  constructor(waitMsMax = FAILURE_WAIT_MS_MAX) {
    this.#waitMsMax = waitMsMax;
  }

  /**
   * Records a failed login under every key that identifies the client. Returns the delay for the
   * response in milliseconds, which is 0 for the first few failures.
   */
  failed(names: readonly string[], nowMs: number): number {
    return Math.max(...names.map((name) => this.#failed(name, nowMs)));
  }

  #failed(who: string, nowMs: number): number {
    const { count, atMs } = this.#known.get(who) ?? { count: 0, atMs: nowMs };
    const left = Math.max(0, count - (nowMs - atMs) / FAILURE_FORGOTTEN_MS);
    this.#known.set(who, { count: left + 1, atMs: nowMs });
    if (left < FAILURES_FREE) return 0;
    return exponentialDelayMs(
      { baseMs: FIRST_WAIT_MS, maxMs: this.#waitMsMax },
      left - FAILURES_FREE,
    );
  }
}
