/**
 * Decides which of a service's shared penalties are in force (`model/shared-penalty.ts`).
 *
 * If half of the instances have one, the cause is shared, or the others could not carry the load.
 * The same may hold for two in one zone, because callers can prefer their zone. Those penalties are
 * void until they end, so that the last server to recover is not kept idle.
 */
import { RateLimiter } from '../../../common/lib/rate-limiter.js';
import {
  PENALTY_BURST,
  PENALTY_INTERVAL_MS,
  type PenaltyCause,
  type PenaltyState,
} from '../../../common/model/shared-penalty.js';

const LIFETIME_MS = PENALTY_BURST * PENALTY_INTERVAL_MS;

interface Entry {
  readonly state: Exclude<PenaltyState, 'none'>;
  readonly expiresAtMs: number;
  readonly zone: string;
  isVoid: boolean;
}

export class ServicePenalties {
  readonly #entries = new Map<string, Entry>();
  /** Limits the additions to `inForce`, each of which costs a message for every caller. */
  readonly #additions = new RateLimiter(PENALTY_INTERVAL_MS, PENALTY_BURST);
  #inForce: ReadonlySet<string> = new Set();
  #failingCount = 0;
  #updatedAtMs = 0;

  /** The IDs as of the last `select`. The set is replaced when they change. */
  get inForce(): ReadonlySet<string> {
    return this.#inForce;
  }

  /** The instances that callers avoid for failing requests, or that await a trial request. */
  get failingCount(): number {
    return this.#failingCount;
  }

  /** Returns the cause of a penalty that is in force. */
  getCause(id: string): PenaltyCause | undefined {
    const state = this.#inForce.has(id) ? this.#entries.get(id)?.state : undefined;
    return state === 'half-open' ? undefined : state;
  }

  has(id: string): boolean {
    return this.#entries.has(id);
  }

  /** Returns whether a new object would behave like this one. */
  isUnused(nowMs: number): boolean {
    return this.#inForce.size === 0 && nowMs >= this.#updatedAtMs + LIFETIME_MS;
  }

  /** Returns false for a mere renewal. The instance's zone is needed only to raise a penalty. */
  update(id: string, state: PenaltyState, nowMs: number, newZone = ''): boolean {
    this.#updatedAtMs = nowMs;
    const { state: previous, isVoid = false, zone = newZone } = this.#entries.get(id) ?? {};
    if (state === 'none') this.#entries.delete(id);
    else this.#entries.set(id, { state, expiresAtMs: nowMs + LIFETIME_MS, zone, isVoid });
    return state !== previous;
  }

  select(nowMs: number, upCount: number, isExempt: (id: string) => boolean): void {
    const [entries, previous] = [this.#entries, this.#inForce];
    for (const [id, { expiresAtMs }] of entries) if (expiresAtMs <= nowMs) entries.delete(id);
    if (2 * entries.size >= upCount) for (const entry of entries.values()) entry.isVoid = true;
    for (const [zone, group] of Map.groupBy(entries.values(), (entry) => entry.zone))
      if (zone !== '' && group.length > 1) for (const entry of group) entry.isVoid = true;
    const valid = [...entries].filter(([id, { isVoid }]) => !isVoid && !isExempt(id));
    this.#failingCount = valid.filter(([, { state }]) => state !== 'unresponsive').length;
    const wanted = valid.filter(([, { state }]) => state !== 'half-open').map(([id]) => id);
    const kept = wanted.filter((id) => previous.has(id));
    if (kept.length < wanted.length && this.#additions.tryAcquire(nowMs))
      this.#inForce = new Set(wanted);
    else if (kept.length < previous.size) this.#inForce = new Set(kept);
  }
}
