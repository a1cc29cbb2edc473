/**
 * Tracks in-flight requests, latency and the failure penalty for each instance of a service, across
 * changes of the instance list and the load-balancing policy. Invariant: an instance's entry is
 * dropped only when it has no requests in flight.
 */

import { isSameServer, type ListDiff } from '../../common/catalog/list-diff.js';
import type { CallTimes } from '../../common/lib/latency-histogram.js';
import type { InstanceRequests } from '../../common/model/active-requests.js';
import type { Instance } from '../../common/model/instance.js';
import { FAILURE_PENALTY_COMPARISONS_MAX, FAILURE_PENALTY_MS_MAX } from './limits.js';

/** Load statistics of one instance. There is one object per instance ID, shared by all pickers. */
export class Load {
  readonly latency = new PeakEwma();
  /** Number of in-flight requests. */
  active = 0;
  /** Number of the in-flight requests whose response has begun. The limits omit them. */
  responding = 0;
  /** Set if the last call failed. */
  failurePenalty: FailurePenalty | undefined;
  /**
   * Statistics of the calls since the last report. Allocated lazily, because a client never calls
   * most instances of a large service.
   */
  times: CallTimes | undefined;
  /** The version of a traffic split for which `times` counts, if any. */
  side: 'old' | 'new' | undefined;
}

/**
 * The penalty for a failed call, which the P2C policies count as one in-flight request. It lets a
 * client avoid an instance long before it has seen enough failures to eject it. It must expire,
 * because an instance that loses every comparison gets no call that could succeed.
 */
export class FailurePenalty {
  readonly #instance: Instance;
  readonly #expiresAtMs: number;
  #comparisonsLeft = FAILURE_PENALTY_COMPARISONS_MAX;

  constructor(instance: Instance, nowMs: number) {
    this.#instance = instance;
    this.#expiresAtMs = nowMs + FAILURE_PENALTY_MS_MAX;
  }

  /**
   * Applies the penalty to one comparison. Returns false if it has expired, or if `instance` is
   * another server that has taken over the ID.
   */
  tryApply(instance: Instance, nowMs: number): boolean {
    if (this.#comparisonsLeft === 0 || nowMs >= this.#expiresAtMs) return false;
    this.#comparisonsLeft--;
    return isSameServer(instance, this.#instance);
  }
}

export class LoadTracker {
  readonly #byId = new Map<string, Load>();
  /** IDs of instances that were deregistered but still have in-flight requests. */
  readonly #departedIds = new Set<string>();

  get(id: string): Load | undefined {
    return this.#byId.get(id);
  }

  getOrCreate(id: string): Load {
    return this.#byId.getOrInsertComputed(id, () => new Load());
  }

  /** Lists the removed instances that still have in-flight requests. */
  listDepartedRequests(): readonly Omit<InstanceRequests, 'service'>[] {
    return [...this.#departedIds].flatMap((id) => {
      const load = this.#byId.get(id);
      return load?.active ? { id, requests: load.active, responding: load.responding } : [];
    });
  }

  resetCallStats(): void {
    for (const load of this.#byId.values()) load.times = undefined;
  }

  /**
   * Drops the load entries of removed instances once they have no in-flight requests.
   */
  pruneDeparted({ removed, added }: ListDiff<Pick<Instance, 'id'>>): void {
    for (const { id } of removed) this.#departedIds.add(id);
    for (const { id } of added) this.#departedIds.delete(id);
    for (const id of this.#departedIds) {
      const load = this.#byId.get(id);
      if (load !== undefined && load.active > 0) continue;
      this.#departedIds.delete(id);
      this.#byId.delete(id);
    }
  }
}

/**
 * Time constant of the latency average: a sample decays to 1/e of its weight in this time, so a
 * tenfold peak fades in about 12 seconds.
 */
const DECAY_MS = 5_000;

/**
 * Peak EWMA of latency, as in Finagle. A higher sample replaces the average immediately, a lower
 * one is blended in, and without new samples the average decays toward zero.
 */
export class PeakEwma {
  #latencyMs = Number.NaN;
  #lastSampleAtMs = 0;

  /** Adds a latency sample. Negative, NaN and infinite samples are ignored. */
  add(latencyMs: number, nowMs: number): void {
    if (!(latencyMs >= 0 && latencyMs < Number.POSITIVE_INFINITY)) return;
    const decayFactor = this.#getDecayFactor(nowMs);
    const decayedMs = this.#latencyMs * decayFactor;
    this.#latencyMs = decayedMs > latencyMs ? decayedMs + latencyMs * (1 - decayFactor) : latencyMs;
    this.#lastSampleAtMs = Math.max(this.#lastSampleAtMs, nowMs);
  }

  /** Returns the decayed average at `nowMs`, or NaN before the first sample. */
  valueAt(nowMs: number): number {
    return this.#latencyMs * this.#getDecayFactor(nowMs);
  }

  #getDecayFactor(nowMs: number): number {
    const age = nowMs - this.#lastSampleAtMs;
    return age > 0 ? Math.exp(-age / DECAY_MS) : 1;
  }
}
