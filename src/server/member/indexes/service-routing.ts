/** Tracks the instances of one service that are UP, but that routing gives no traffic. No I/O. */

import { isInSelectedRegion } from '../../../common/catalog/region-view.js';
import {
  effectiveEndpoints,
  isRoutable,
  needsRouting,
  type Routable,
} from '../../../common/catalog/routing.js';
import { type GroupKey, ServiceCounts } from '../../../common/catalog/service-counts.js';
import { hasTimeout } from '../../../common/model/instance-status.js';
import type { VersionPolicy } from '../../../common/model/split.js';

export class ServiceRouting {
  readonly #counts = new ServiceCounts();
  /** By group key, as of the last `update`. */
  #isGroupDisabled = new Map<GroupKey | undefined, boolean>();
  /** The IDs of the disabled instances, as of the last `update`. */
  readonly #disabled = new Set<string>();
  /** The IDs that may have changed since the last `update`. */
  readonly #dirtyIds = new Set<string>();

  /** Whether a change to one instance can disable or enable another. */
  get isNeeded(): boolean {
    return this.#counts.versions !== undefined || this.#counts.listGroups().some(needsRouting);
  }

  isDisabled(id: string): boolean {
    return this.#disabled.has(id);
  }

  setVersionPolicy(versions: VersionPolicy | undefined): void {
    this.#counts.setVersions(versions);
  }

  /** Records the instance with an ID, or undefined if the node was deleted or is not an instance. */
  set(id: string, instance: Routable | undefined): void {
    // ZooKeeper clients never list a timed-out instance.
    const isCandidate =
      instance && isRoutable(instance) && isInSelectedRegion(instance) && !hasTimeout(instance);
    this.#counts.set(id, isCandidate ? instance : undefined);
    this.#dirtyIds.add(id);
  }

  /** Applies routing, and returns the IDs of the instances that it has disabled or enabled. */
  update(): string[] {
    const groups = this.#counts.listGroups();
    const endpoints = effectiveEndpoints(groups, this.#counts.versions, { maxWeight: 'none' });
    const enabled = new Set(endpoints.map(({ key }) => key));
    const previous = this.#isGroupDisabled;
    this.#isGroupDisabled = new Map(groups.map(({ key }) => [key, !enabled.has(key)]));
    for (const { key, instances } of groups)
      if (previous.get(key) !== this.#isGroupDisabled.get(key))
        for (const id of instances.keys()) this.#dirtyIds.add(id);
    const changedIds: string[] = [];
    for (const id of this.#dirtyIds) {
      const key = this.#counts.getGroupKey(id);
      const isDisabled = this.#isGroupDisabled.get(key) === true;
      if (isDisabled === this.#disabled.has(id)) continue;
      if (isDisabled) this.#disabled.add(id);
      else this.#disabled.delete(id);
      changedIds.push(id);
    }
    this.#dirtyIds.clear();
    return changedIds;
  }
}
