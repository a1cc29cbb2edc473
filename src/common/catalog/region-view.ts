/**
 * Decides which instances a lookup lists, from the region that it names and the annotation
 * `failover`. It runs before the caller's other filters. Pure.
 */
import { memoizeWeak } from '../lib/collections/memoize.js';
import { withAnnotation } from '../model/annotations.js';
import type { Instance, InstanceFilter } from '../model/instance.js';
import { ALL_REGIONS, LOCAL_REGION } from '../model/regions.js';

type RegionFields = Pick<Instance, 'region' | 'annotations'>;

/** Returns whether the instance is in the region that receives its service's traffic. */
export function isInSelectedRegion({ region, annotations }: RegionFields): boolean {
  return region === annotations?.failover;
}

/**
 * Returns the instance as a lookup of `region` lists it, or undefined if it does not. The cluster's
 * own name must have been resolved to `LOCAL_REGION`. Without a region, local instances stay listed
 * during a failover, because the primary is among them; `route` gives them no traffic.
 */
export function viewInRegion(instance: Instance, region: string | undefined): Instance | undefined {
  if (!region)
    return instance.region === undefined || isInSelectedRegion(instance) ? instance : undefined;
  if (region !== ALL_REGIONS && region !== (instance.region ?? LOCAL_REGION)) return undefined;
  return withFailover(instance, undefined);
}

/** Memoized, because streams detect a changed instance by its identity. */
const toLocalInstances = memoizeWeak(
  (instance: Instance) => viewInRegion(instance, LOCAL_REGION) ?? [],
);

/**
 * Returns a list as it would be without failover: the local instances, or the region that the
 * lookup named. Primaries and everything that counts local capacity use it.
 */
export const withoutFailover = memoizeWeak((instances: readonly Instance[]): readonly Instance[] =>
  instances.some(({ annotations }) => annotations?.failover)
    ? instances.flatMap(toLocalInstances)
    : instances,
);

export function withFailover(instance: Instance, region: string | undefined): Instance {
  if (instance.annotations?.failover === region) return instance;
  const { annotations: previous, ...fields } = instance;
  const annotations = withAnnotation(previous, 'failover', region);
  return annotations ? { ...fields, annotations } : fields;
}

/**
 * Returns the filter for a list from which a member has already selected the named region. Only a
 * member knows whether that name is its own.
 */
export function toPreselectedFilter(
  filter: InstanceFilter | undefined,
): InstanceFilter | undefined {
  return filter?.region ? { ...filter, region: ALL_REGIONS } : filter;
}
