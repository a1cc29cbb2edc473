/**
 * Moves clients away from a member that has no leader. A gRPC client retries a failed stream on the
 * same connection, and tries the next address only if a new connection fails. So an isolated member
 * closes each connection, and refuses the next one from that address. It accepts all others for a
 * short time, so that a new client gets the last known lists even if no member has a leader.
 */
import { LruCache } from '../../common/lib/collections/lru-cache.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import { ISOLATED_CONNECTION_MS, REFUSAL_MS, REFUSED_ADDRESSES_MAX } from './limits.js';

const CHECK_INTERVAL_MS = 500;

export interface TrackedConnection {
  readonly address: string;
  abort(): void;
}

export class Failover {
  readonly #time: Time;
  readonly #isIsolated: () => boolean;
  readonly #acceptedAtMs = new Map<TrackedConnection, number>();
  /** For each address, the number of closed connections whose successor is yet to be refused. */
  #refusals: LruCache<string, { count: number; readonly untilMs: number }> | undefined;
  #stopChecking: Cancel | undefined;

  constructor(time: Time, isIsolated: () => boolean) {
    this.#time = time;
    this.#isIsolated = isIsolated;
  }

  /** Returns whether a new connection from the address may be served. */
  admit(address: string): boolean {
    if (!this.#isIsolated()) this.#refusals = undefined;
    const refusals = this.#getRefusals(address);
    if (refusals === undefined || refusals.count === 0) return true;
    refusals.count--;
    return false;
  }

  /** Tracks a connection, and returns the function to call when it has closed. */
  track(connection: TrackedConnection): Cancel {
    this.#acceptedAtMs.set(connection, this.#time.nowMs());
    this.#stopChecking ??= this.#time.every(CHECK_INTERVAL_MS, () => this.#check());
    return () => this.#untrack(connection);
  }

  #getRefusals(address: string) {
    const refusals = this.#refusals?.get(address);
    return refusals !== undefined && refusals.untilMs > this.#time.nowMs() ? refusals : undefined;
  }

  #untrack(connection: TrackedConnection): void {
    this.#acceptedAtMs.delete(connection);
    if (this.#acceptedAtMs.size > 0) return;
    this.#stopChecking?.();
    this.#stopChecking = undefined;
  }

  #check(): void {
    if (!this.#isIsolated()) return;
    this.#refusals ??= new LruCache(REFUSED_ADDRESSES_MAX);
    for (const [connection, acceptedAtMs] of this.#acceptedAtMs) {
      if (this.#time.nowMs() - acceptedAtMs < ISOLATED_CONNECTION_MS) continue;
      const count = (this.#getRefusals(connection.address)?.count ?? 0) + 1;
      this.#refusals.set(connection.address, { count, untilMs: this.#time.nowMs() + REFUSAL_MS });
      this.#untrack(connection);
      connection.abort();
    }
  }
}
