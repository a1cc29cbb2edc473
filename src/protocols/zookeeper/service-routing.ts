/** Tracks the instances of one service that are UP, but that routing gives no traffic. No I/O. */

import { isInSelectedRegion } from '../../common/catalog/region-view.js';
import {
  effectiveEndpoints,
  isRoutable,
  needsRouting,
  type Routable,
} from '../../common/catalog/routing.js';
import { ServiceCounts } from '../../common/catalog/service-counts.js';
import { hasTimeout } from '../../common/model/instance-status.js';
import type { VersionPolicy } from '../../common/model/split.js';

export class ServiceRouting {
  #counts = new ServiceCounts();
  /** By group key, as of the last `update`. */
  #isGroupDisabled = new Map<string | undefined, boolean>();
  /** The paths of the disabled instances, as of the last `update`. */
  readonly #disabled = new Set<string>();
  /** The paths that may have changed since the last `update`. */
  readonly #dirtyPaths = new Set<string>();

  /** Whether a change to one instance can disable or enable another. */
  get isNeeded(): boolean {
    return this.#counts.versions !== undefined || this.#counts.listGroups().some(needsRouting);
  }

  isDisabled(path: string): boolean {
    return this.#disabled.has(path);
  }

  setVersionPolicy(versions: VersionPolicy | undefined): void {
    if (this.#counts.setVersions(versions)) this.#isGroupDisabled.clear();
  }

  /** Records the instance at a path, or undefined if the node was deleted or is not an instance. */
  set(path: string, instance: Routable | undefined): void {
    // ZooKeeper clients see the node of a timed-out instance as missing or disabled.
    const isCandidate =
      instance && isRoutable(instance) && isInSelectedRegion(instance) && !hasTimeout(instance);
    this.#counts.set(path, isCandidate ? instance : undefined);
    this.#dirtyPaths.add(path);
  }

  /** Removes all instances. `isDisabled` keeps its results until the next `update`. */
  clear(): void {
    this.#counts = new ServiceCounts(this.#counts.versions);
    for (const path of this.#disabled) this.#dirtyPaths.add(path);
  }

  /** Applies routing, and returns the paths of the instances that it has disabled or enabled. */
  update(): string[] {
    const groups = this.#counts.listGroups();
    const endpoints = effectiveEndpoints(groups, this.#counts.versions, { maxWeight: 'none' });
    const enabled = new Set(endpoints.map(({ key }) => key));
    const previous = this.#isGroupDisabled;
    this.#isGroupDisabled = new Map(groups.map(({ key }) => [key, !enabled.has(key)]));
    for (const { key, instances } of groups)
      if (previous.get(key) !== this.#isGroupDisabled.get(key))
        for (const path of instances.keys()) this.#dirtyPaths.add(path);
    const changedPaths: string[] = [];
    for (const path of this.#dirtyPaths) {
      const key = this.#counts.getGroupKey(path);
      const isDisabled = this.#isGroupDisabled.get(key) === true;
      if (isDisabled === this.#disabled.has(path)) continue;
      if (isDisabled) this.#disabled.add(path);
      else this.#disabled.delete(path);
      // An instance that has left or failed already triggers its own watch event.
      if (key !== undefined) changedPaths.push(path);
    }
    this.#dirtyPaths.clear();
    return changedPaths;
  }
}
