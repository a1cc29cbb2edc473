/**
 * Tracks the instances of one service that routing (such as a traffic split) excludes from traffic
 * although they are healthy. Instances with the same routing attributes form a group, and routing
 * is computed per group, so the cost of a change does not depend on the size of the service, except
 * when the oldest instance of an unapproved version changes. Performs no I/O.
 */

import { isInSelectedRegion } from '../../catalog/region-view.js';
import {
  effectiveInstances,
  type Routable,
  receivesTraffic,
  route,
} from '../../catalog/routing.js';
import {
  findLongestRunning,
  getVersionKey,
  hasActiveVersion,
} from '../../catalog/version-policy.js';
import type { VersionPolicy } from '../../model/split.js';

interface Group {
  readonly key: string;
  /** The instance that represents the group. It may have left. */
  readonly sample: Routable;
  readonly instances: Map<string, Routable>;
  /** The longest-running instance. Undefined until it is needed, and again once it has changed. */
  oldest?: Routable | undefined;
  isDisabled: boolean;
}

/**
 * Returns whether this instance receives traffic only as a fallback, when no better instance
 * exists: it has weight 0 or was restored from a backup.
 */
export function isConditional({ weight, restored }: Routable): boolean {
  return weight === 0 || restored === true;
}

export class ServiceRouting {
  #versions: VersionPolicy | undefined;
  readonly #groups = new Map<string, Group>();
  readonly #groupByPath = new Map<string, Group>();
  /** The paths of the disabled instances, as of the last `update`. */
  readonly #disabled = new Set<string>();
  /** The paths that may have changed since the last `update`. */
  readonly #dirtyPaths = new Set<string>();

  /**
   * Whether routing must be tracked for this service, because a change to one instance can disable
   * or enable another.
   */
  get isNeeded(): boolean {
    if (this.#versions !== undefined) return true;
    return [...this.#groups.values()].some(({ sample }) => isConditional(sample));
  }

  isDisabled(path: string): boolean {
    return this.#disabled.has(path);
  }

  setVersionPolicy(versions: VersionPolicy | undefined): void {
    if (JSON.stringify(versions) === JSON.stringify(this.#versions)) return;
    this.#versions = versions;
    const entries = [...this.#groups.values()].flatMap(({ instances }) => [...instances]);
    this.clear();
    for (const [path, instance] of entries) this.set(path, instance);
  }

  /**
   * Records the instance at a path. `instance` is undefined if the node was deleted or does not
   * contain an instance.
   */
  set(path: string, instance: Routable | undefined): void {
    const previousGroup = this.#groupByPath.get(path);
    if (previousGroup && previousGroup.oldest === previousGroup.instances.get(path))
      previousGroup.oldest = undefined;
    previousGroup?.instances.delete(path);
    if (previousGroup?.instances.size === 0) this.#groups.delete(previousGroup.key);
    this.#groupByPath.delete(path);
    this.#dirtyPaths.add(path);
    if (instance === undefined || !isCandidate(instance)) return;
    const {
      id,
      port,
      state,
      weight,
      tags,
      suspect,
      restored,
      region,
      createRevision,
      incarnation,
    } = instance;
    const routable = {
      id,
      port,
      state,
      weight,
      tags,
      createRevision,
      incarnation,
      ...(region && { region }),
      ...(suspect && restored && { suspect, restored }),
    };
    const group = this.#groupFor(routable);
    group.instances.set(path, routable);
    group.oldest &&= findLongestRunning([group.oldest, routable]);
    this.#groupByPath.set(path, group);
  }

  /** Removes all instances. `isDisabled` keeps its results until the next `update`. */
  clear(): void {
    this.#groups.clear();
    this.#groupByPath.clear();
    for (const path of this.#disabled) this.#dirtyPaths.add(path);
  }

  /** Applies routing, and returns the paths of the instances that it has disabled or enabled. */
  update(): string[] {
    const groups = [...this.#groups.values()];
    const versions = this.#versions;
    const selectsByAge =
      versions?.approved !== undefined &&
      groups.length > 1 &&
      groups.every(({ sample }) => sample.restored || !hasActiveVersion(sample, versions));
    const samples = groups.map((group) => {
      if (selectsByAge) group.oldest ??= findLongestRunning([...group.instances.values()]);
      return { ...(group.oldest ?? group.sample), multiplicity: group.instances.size, group };
    });
    const routedSamples = effectiveInstances(samples, versions, { maxWeight: 'none' });
    const enabledGroups = new Set(routedSamples.filter(receivesTraffic).map(({ group }) => group));
    for (const group of groups) {
      if (group.isDisabled !== enabledGroups.has(group)) continue;
      group.isDisabled = !group.isDisabled;
      for (const path of group.instances.keys()) this.#dirtyPaths.add(path);
    }
    const changedPaths: string[] = [];
    for (const path of this.#dirtyPaths) {
      const group = this.#groupByPath.get(path);
      const isDisabled = group?.isDisabled === true;
      if (isDisabled === this.#disabled.has(path)) continue;
      if (isDisabled) this.#disabled.add(path);
      else this.#disabled.delete(path);
      // Report only instances that are still candidates for traffic. One that has left or failed
      // already triggers its own watch event.
      if (group !== undefined) changedPaths.push(path);
    }
    this.#dirtyPaths.clear();
    return changedPaths;
  }

  #groupFor(sample: Routable): Group {
    const version = getVersionKey(sample, this.#versions);
    const key = `${version} ${sample.weight > 0} ${sample.restored} ${sample.region}`;
    const group = this.#groups.get(key) ?? { key, sample, instances: new Map(), isDisabled: false };
    this.#groups.set(key, group);
    return group;
  }
}

/**
 * Returns whether ZooKeeper clients would send traffic to the instance if it were the only one. A
 * timed-out instance never qualifies, because they see its node as missing or disabled.
 */
function isCandidate(instance: Routable): boolean {
  const isVisible = instance.restored === true || instance.annotations?.staleSince !== undefined;
  if (instance.suspect === true && !isVisible) return false;
  return isInSelectedRegion(instance) && route([instance]).endpoints.length > 0;
}
