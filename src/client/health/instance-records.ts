/** The health state of the instances that a client has called. */
import { isSameServer, type ListDiff } from '../../common/catalog/list-diff.js';
import type { Instance } from '../../common/model/instance.js';
import type { CircuitBreaker } from './circuit-breaker.js';
import { createOutlierState, type OutlierState } from './outlier-detection.js';
import { createErrorHistory, type ErrorHistory } from './shared-errors.js';

/**
 * Health state of one instance. A record is created on the first call rather than at registration,
 * and removed once the instance is gone and its last call has ended. Invariant: every record's
 * instance is listed or has in-flight calls.
 */
export interface InstanceRecord extends OutlierState, ErrorHistory {
  readonly id: string;
  /**
   * Time at which the current server took over the ID. Calls that started earlier went to its
   * predecessor.
   */
  sinceMs: number;
  inFlight: number;
  /** Created on the first call, if ejection or circuit breakers are enabled. */
  breaker: CircuitBreaker | undefined;
  /** True during an ejection and its early probes. Users then see the breaker as closed. */
  isTrippedByEjection: boolean;
  /** Number of times that probes have started early since the breaker was last closed. */
  earlyProbeCount: number;
  /**
   * True if the instance has been called in panic mode since its breaker last opened. It keeps its
   * share while it is probed, or the first instance to recover would receive the rest.
   */
  hasUnlimitedProbes: boolean;
}

export class InstanceRecords {
  readonly #byId = new Map<string, InstanceRecord>();

  get(id: string): InstanceRecord | undefined {
    return this.#byId.get(id);
  }

  values(): IterableIterator<InstanceRecord> {
    return this.#byId.values();
  }

  /**
   * Returns the instance's health record, creating it on the first call. A new record assumes that
   * the instance is UP, because the load balancer has just picked it.
   */
  getOrCreate(id: string, nowMs: number): InstanceRecord {
    return this.#byId.getOrInsertComputed(id, () =>
      Object.assign(createHealth(nowMs), {
        id,
        sinceMs: Number.NEGATIVE_INFINITY,
        inFlight: 0,
      }),
    );
  }

  /**
   * Ends an in-flight call, and deletes the health record if it was the last call to an instance
   * that has left the service.
   */
  release(record: InstanceRecord): void {
    record.inFlight--;
    if (record.inFlight === 0 && !record.isUp) this.#byId.delete(record.id);
  }

  /**
   * Applies a list change. Returns the records whose ID another server took over (`replaced`) and
   * those that left the list (`removed`).
   */
  setInstances(instances: readonly Instance[], diff: ListDiff<Instance>) {
    const departedById = indexById(diff.removed);
    const replaced: InstanceRecord[] = [];
    for (const instance of diff.added) {
      const previousInstance = departedById.get(instance.id);
      departedById.delete(instance.id);
      const record = this.#byId.get(instance.id);
      if (record === undefined) continue;
      record.isUp = true;
      if (previousInstance !== undefined && !isSameServer(instance, previousInstance))
        replaced.push(record);
    }
    const removed = this.#markUnlisted(departedById.keys());
    // A call may have created a record for an instance that had already left the list.
    if (this.#byId.size > instances.length)
      removed.push(...this.#markUnlisted(this.#findMissingIds(instances)));
    return { replaced, removed };
  }

  #markUnlisted(ids: Iterable<string>): InstanceRecord[] {
    const removed: InstanceRecord[] = [];
    for (const id of ids) {
      const record = this.#byId.get(id);
      if (record === undefined) continue;
      record.isUp = false;
      removed.push(record);
      if (record.inFlight === 0) this.#byId.delete(id);
    }
    return removed;
  }

  #findMissingIds(instances: readonly Instance[]): string[] {
    const instancesById = indexById(instances);
    const listedRecords = [...this.#byId.values()].filter(({ isUp }) => isUp);
    return listedRecords.map(({ id }) => id).filter((id) => !instancesById.has(id));
  }
}

/**
 * Resets an instance's health record when it leaves or another server takes over its ID, because
 * the old server's health does not apply to a new one.
 */
export function resetHealth(record: InstanceRecord, nowMs: number): void {
  const { isUp } = record;
  Object.assign(record, createHealth(nowMs), { isUp, sinceMs: nowMs });
}

function createHealth(nowMs: number) {
  return Object.assign(createOutlierState(nowMs), createErrorHistory(), {
    breaker: undefined,
    isTrippedByEjection: false,
    earlyProbeCount: 0,
    hasUnlimitedProbes: false,
  });
}

export function indexById(instances: readonly Instance[]): Map<string, Instance> {
  return new Map(instances.map((instance) => [instance.id, instance]));
}
