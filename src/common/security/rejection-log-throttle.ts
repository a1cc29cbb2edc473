/**
 * Log throttle for rejected peers. A rejected peer usually retries immediately, often for days, and
 * must not flood the log.
 */
import { extractHost } from '../lib/net/address.js';

export interface RejectedPeer {
  /** The peer's HOST:PORT, or its member ID. */
  readonly peer: string;
  readonly reason: string;
}

/** Minimum interval between any two log lines. */
const MIN_LOG_INTERVAL_MS = 1_000;
/** Minimum interval between two log lines with the same host and error. */
const DUPLICATE_INTERVAL_MS = 60_000;

export class RejectionLogThrottle {
  /**
   * Time at which each message was logged, oldest first. The map stays small because at most one
   * entry is added per second.
   */
  readonly #loggedAtByKey = new Map<string, number>();
  #lastLoggedAt = Number.NEGATIVE_INFINITY;

  shouldLog({ peer, reason }: RejectedPeer, now: number): boolean {
    for (const [key, loggedAt] of this.#loggedAtByKey) {
      if (now - loggedAt < DUPLICATE_INTERVAL_MS) break;
      this.#loggedAtByKey.delete(key);
    }
    const key = `${extractHost(peer)} ${reason}`;
    if (now - this.#lastLoggedAt < MIN_LOG_INTERVAL_MS || this.#loggedAtByKey.has(key))
      return false;
    this.#lastLoggedAt = now;
    this.#loggedAtByKey.set(key, now);
    return true;
  }
}
