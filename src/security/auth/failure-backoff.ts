/** How long somebody waits who has failed again and again, by where he comes from and by whom he says he is. Pure. */

import { exponentialDelayMs } from '../../lib/backoff.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import { FAILURES_KNOWN_MAX } from '../../model/limits.js';

/** Wrong tokens that are answered at once: a typing error, or the servers of a service whose token was revoked. */
export const FAILURES_FREE = 10;
/** Then one is forgotten: who comes every minute with an old token never waits. */
export const FAILURE_FORGOTTEN_MS = 5_000;
/** Of who changes his password. */
export const FAILURE_WAIT_MS_MAX = 2_000;
const FIRST_WAIT_MS = 50;

interface Failures {
  readonly count: number;
  readonly atMs: number;
}

export class Patience {
  readonly #waitMsMax: number;
  /** Who is forgotten for others only waits less. */
  readonly #known = new Recent<string, Failures>(FAILURES_KNOWN_MAX);

  constructor(waitMsMax = FAILURE_WAIT_MS_MAX) {
    this.#waitMsMax = waitMsMax;
  }

  /** Once more, by all that he is known by. Answers how long he waits for it, in milliseconds: 0 for the first ones. */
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
