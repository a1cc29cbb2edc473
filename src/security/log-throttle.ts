/**
 * Log throttle for rejected peers. A rejected peer usually retries immediately, often for days, and
 * must not flood the log.
 */
import { hostOf } from '../lib/net/address.js';

export interface Refused {
  /** The peer's HOST:PORT, or its member ID. */
  readonly peer: string;
  readonly reason: string;
}

/** Minimum interval between any two log lines. */
const GAP_MS = 1_000;
/** Minimum interval between two log lines with the same host and error. */
const REPEAT_MS = 60_000;

export class RefusalLog {
  /**
   * Time at which each message was logged, oldest first. The map stays small because at most one
   * entry is added per second.
   */
  readonly #told = new Map<string, number>();
  #toldAt = Number.NEGATIVE_INFINITY;

  isNews({ peer, reason }: Refused, now: number): boolean {
    for (const [key, at] of this.#told) {
      if (now - at < REPEAT_MS) break;
      this.#told.delete(key);
    }
    const key = `${hostOf(peer)} ${reason}`;
    if (now - this.#toldAt < GAP_MS || this.#told.has(key)) return false;
    this.#toldAt = now;
    this.#told.set(key, now);
    return true;
  }
}
