/** Which refusals are worth a line in the log: whoever is refused comes again at once, often for days, and must not fill it. */
import { hostOf } from '../lib/net/address.js';

export interface Refused {
  /** HOST:PORT, or the id of a member. */
  readonly peer: string;
  readonly reason: string;
}

/** Between any two lines. */
const GAP_MS = 1_000;
/** Between two that say the same. */
const REPEAT_MS = 60_000;

export class RefusalLog {
  /** When each was told, the oldest first; one a second at most, so that they are never many. */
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
