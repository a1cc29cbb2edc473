/**
 * The rule for when a new view may use a stale list, whether from the disk cache or from a member
 * without a leader: once the client has had no confirmation from a leader for STALE_LIST_DELAY_MS.
 * The addresses in such a list may belong to other services by now. The SDK and the agent's proxy,
 * fixed ports and lookups have no other rule.
 */
import type { Cancel, Time } from '../../common/lib/environment.js';
import { STALE_LIST_DELAY_MS } from '../../common/model/client-limits.js';

export interface StaleListDelayDeps {
  readonly time: Time;
  /** Returns how long the client's watches have been without a confirmation from a leader. */
  getUnconfirmedMs(): number;
}

export class StaleListDelay {
  readonly #deps: StaleListDelayDeps;
  readonly #onExpired: () => void;
  #cancelTimer: Cancel | undefined;

  constructor(deps: StaleListDelayDeps, onExpired: () => void) {
    this.#deps = deps;
    this.#onExpired = onExpired;
    this.#cancelTimer = deps.time.after(STALE_LIST_DELAY_MS, () => this.expire());
  }

  /** True while the view must withhold a stale list. */
  get isActive(): boolean {
    return this.#cancelTimer !== undefined;
  }

  /**
   * Ends the delay if the outage has already lasted as long. The age that a member reports is not
   * enough, because that member may be about to catch up, or another may have a leader.
   */
  onStale(ageMs: number): void {
    if (Math.min(ageMs, this.#deps.getUnconfirmedMs()) >= STALE_LIST_DELAY_MS) this.expire();
  }

  expire(): void {
    if (!this.isActive) return;
    this.stop();
    this.#onExpired();
  }

  /** Ends the delay without a notification, because the view is current or closed. */
  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }
}
