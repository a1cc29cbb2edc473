/**
 * Selects the region that receives a service's traffic. The state machine runs it and annotates the
 * instances with the result, so every caller follows it whatever its filter. Pure.
 */
import type { FailoverPolicy } from '../codec/balancing-fields.js';
import { getCondition } from '../model/instance-status.js';
import type { VersionPolicy } from '../model/split.js';
import { countInstances, type Routable, route } from './routing.js';

export interface RegionPolicy extends FailoverPolicy {
  /** The name of the cluster's own region. If `regions` lacks it, it comes first. */
  readonly local: string;
  readonly versions: VersionPolicy | undefined;
}

export interface RegionCapacity {
  readonly region: string;
  /** The healthy, current endpoints of a version that is meant to receive traffic. */
  readonly healthy: number;
  /** All endpoints, which may be suspects, stale copies or unapproved versions. */
  readonly endpoints: number;
}

export interface RegionSelection {
  readonly region: string;
  /**
   * `minimum`: the first region with enough healthy endpoints. `healthy`: the first with any.
   * `last_resort`: the first with any endpoint, starting with the local one. `none`: no region has one.
   */
  readonly rule: 'minimum' | 'healthy' | 'last_resort' | 'none';
  /** In order of preference. */
  readonly capacities: readonly RegionCapacity[];
}

/** `instances` is the service's list for `ALL_REGIONS`. */
export function selectRegion(
  instances: readonly Routable[],
  policy: RegionPolicy,
): RegionSelection {
  const { regions, local, minimum, versions } = policy;
  const byRegion = Map.groupBy(instances, ({ region }) => region ?? local);
  // Otherwise a restore would fail every service over until its servers have registered again.
  const counts = (instance: Routable) =>
    getCondition(instance) === 'healthy' || instance.reasons?.[0] === 'restored';
  const capacities = (regions.includes(local) ? regions : [local, ...regions]).map((region) => {
    const { endpoints, isUnapproved } = route(byRegion.get(region) ?? [], versions);
    return {
      region,
      healthy: isUnapproved ? 0 : countInstances(endpoints.filter(counts)),
      endpoints: countInstances(endpoints),
    };
  });
  const rules: readonly [RegionSelection['rule'], (capacity: RegionCapacity) => boolean][] = [
    ['minimum', ({ healthy }) => healthy >= minimum],
    ['healthy', ({ healthy }) => healthy > 0],
    ['last_resort', ({ region, endpoints }) => region === local && endpoints > 0],
    ['last_resort', ({ endpoints }) => endpoints > 0],
  ];
  for (const [rule, matches] of rules) {
    const region = capacities.find(matches)?.region;
    if (region !== undefined) return { region, rule, capacities };
  }
  return { region: local, rule: 'none', capacities };
}
