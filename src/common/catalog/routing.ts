/**
 * The routing rule: which instances of a service receive traffic, and with which weights. Every
 * protocol, the SDK and the CLI call `route`, directly or through `effectiveInstances`, and only
 * format its result. Pure.
 *
 * The input is the instance list at one revision, with operator drains applied. It includes a
 * timed-out instance only while the leader has decided to keep serving it (`fallback.ts`).
 */

import { memoizeWeak } from '../lib/collections/memoize.js';
import { hasPort, type Instance, type InstanceFilter, isHealthy } from '../model/instance.js';
import type { InstanceStatus, StatusReason } from '../model/instance-status.js';
import type { PenaltyCause } from '../model/shared-penalty.js';
import type { Split, VersionPolicy } from '../model/split.js';
import type { ServiceState } from './catalog-reader.js';
import { matchesFilter, toFilterKey } from './instance-filter.js';
import { getNamedSide, getSide, isAssignedToNewVersion, type Side } from './traffic-split.js';
import {
  ALL_VERSIONS,
  getVersionPolicy,
  hasActiveVersion,
  isShared,
  selectVersions,
  type VersionSelection,
} from './version-policy.js';

const PERCENT = 100;
/** The largest weight of an SRV record. */
export const WEIGHT_MAX = 65_535;
/** Maximum number of filters whose results are cached per revision of a service. */
export const CACHED_FILTERS_MAX = 64;

/** The fields of an instance that routing reads. */
export interface Routable
  extends InstanceStatus,
    Pick<Instance, 'id' | 'port' | 'weight' | 'tags' | 'region' | 'annotations'> {
  /**
   * The number of equivalent instances that this entry represents; default 1. Only valid with
   * `maxWeight: 'none'`.
   */
  readonly multiplicity?: number;
}

export interface Route<T> extends VersionSelection {
  /**
   * The instances that receive traffic, in the order of the input. Within each version of a traffic
   * split, either all have a positive weight, or all have weight 0 and get equal shares.
   */
  readonly endpoints: readonly T[];
  /**
   * The endpoints grouped by old and new version. Set only while both sides of a split receive
   * traffic.
   */
  readonly sides?: Readonly<Record<Side, readonly T[]>>;
}

/**
 * Selects the instances of a service that receive traffic.
 *
 * 1. Only instances in state UP that have a port qualify, and no local one during a failover.
 * 2. Idle versions are left out (`selectVersions`).
 * 3. Instances with weight 0 are left out, unless all have weight 0.
 *
 * Apply the caller's filter before this function, so that a caller that filters by a version's tag
 * gets that version regardless of the policy.
 */
export function route<T extends Routable>(
  instances: readonly T[],
  versions?: VersionPolicy,
): Route<T> {
  if (versions === undefined && allReceiveTraffic(instances))
    return { endpoints: instances, ...ALL_VERSIONS };
  const usableInstances = availableInstances(instances);
  // The version policy of a copy's own region was applied when it was imported.
  if (versions === undefined || usableInstances[0]?.region !== undefined)
    return { ...ALL_VERSIONS, endpoints: withoutZeroWeights(usableInstances) };
  const selected = selectVersions(usableInstances, versions);
  const endpoints = withoutZeroWeights(
    usableInstances.some(selected.isIdle)
      ? usableInstances.filter((instance) => !selected.isIdle(instance))
      : usableInstances,
  );
  const selection = { ...selected, endpoints };
  // A third version shares the users of the old one, but does not inherit them.
  const isOld = (instance: T) => getNamedSide(instance, versions.split!) === 'old';
  if (!isShared(versions.split) || !usableInstances.some(isOld)) return selection;
  const sides = Map.groupBy(endpoints, (instance) => getSide(instance, versions.split!));
  if (sides.size < 2) return selection;
  return { ...selection, sides: { old: sides.get('old')!, new: sides.get('new')! } };
}

/**
 * Why an instance receives no traffic although its status would allow it. Only members of version
 * 0.1 report `restored_not_needed`.
 */
export type RouteReason = 'standby_region' | 'restored_not_needed' | 'idle_version' | 'zero_weight';

/** A reason of the instance's own status, or one that depends on the other instances. */
export type TrafficReason = StatusReason | RouteReason;

/** Whether callers without a filter select an instance. */
export interface TrafficExplanation {
  readonly receivesTraffic: boolean;
  /**
   * Without traffic: all causes, the decisive one first. With traffic: the status reasons in spite
   * of which the instance is served.
   */
  readonly reasons: readonly TrafficReason[];
}

/** A `TrafficExplanation` with its text. */
export interface InstanceExplanation extends TrafficExplanation {
  readonly id: string;
  /** "receives traffic", "receives traffic, although …" or "receives no traffic, because …". */
  readonly explanation: string;
  /** The steps that together give it traffic, with commands in backticks. Empty if it has traffic. */
  readonly hints: readonly string[];
  /** The cause for which callers avoid an instance that receives traffic, if they do. */
  readonly penalty?: PenaltyCause;
}

/**
 * Explains the result of `route` for the same arguments. The returned function accepts any instance
 * of the service, including a suspect that is not served and a copy from a region that is not selected.
 */
export function explainRoute(
  instances: readonly Routable[],
  versions?: VersionPolicy,
): (instance: Routable) => TrafficExplanation {
  const { endpoints, isIdle } = route(instances, versions);
  const toIds = (list: readonly Routable[]) => new Set(list.map(({ id }) => id));
  const [selected, available] = [toIds(endpoints), toIds(availableInstances(instances))];
  const [listed, routable] = [toIds(instances), toIds(instances.filter(isRoutable))];
  const hasWeightedEndpoint = endpoints.some(hasWeight);
  return (instance) => {
    const { id, region, reasons: own = [] } = instance;
    if (selected.has(id)) return { receivesTraffic: true, reasons: own };
    const isUnselectedCopy = region !== undefined && !listed.has(id);
    const others: RouteReason[] = [];
    if (isStandby(instance) || isUnselectedCopy) others.push('standby_region');
    if (available.size > 0 && isIdle(instance)) others.push('idle_version');
    if (hasWeightedEndpoint && !hasWeight(instance)) others.push('zero_weight');
    const isEligible = isUnselectedCopy ? isRoutable(instance) : routable.has(id);
    return {
      receivesTraffic: false,
      reasons: isEligible ? [...others, ...own] : [...own, ...others],
    };
  };
}

/**
 * Returns whether `route` can select the instance under some filter. A client keeps connections and
 * health records for such instances.
 */
export function isRoutable(instance: Pick<Instance, 'state' | 'port'>): boolean {
  return instance.state === 'UP' && hasPort(instance);
}

/** Returns whether an instance counts as capacity: it is healthy, and callers can reach it. */
export function isCapacity(instance: Pick<Instance, 'state' | 'port' | 'suspect'>): boolean {
  return isHealthy(instance) && hasPort(instance);
}

/** Returns whether this is a local instance of a service that has failed over to another region. */
export function isStandby({
  region,
  annotations,
}: Pick<Instance, 'region' | 'annotations'>): boolean {
  return annotations?.failover !== undefined && region === undefined;
}

/** Returns true only if `route` selects the instance whatever the other instances are. */
export function alwaysReceivesTraffic(instance: Routable, versions?: VersionPolicy): boolean {
  return (
    isCapacity(instance) &&
    !isStandby(instance) &&
    hasWeight(instance) &&
    hasActiveVersion(instance, versions)
  );
}

/** This runs once per change, so V8 optimizes a loop much sooner than a callback of `every`. */
function allReceiveTraffic(instances: readonly Routable[]): boolean {
  for (let i = 0; i < instances.length; i++) {
    const instance = instances[i]!;
    if (!isCapacity(instance) || isStandby(instance) || !hasWeight(instance)) return false;
  }
  return true;
}

function availableInstances<T extends Routable>(instances: readonly T[]): readonly T[] {
  if (instances.every((instance) => isCapacity(instance) && !isStandby(instance))) return instances;
  return instances.filter((instance) => isRoutable(instance) && !isStandby(instance));
}

export function countInstances(instances: readonly Pick<Routable, 'multiplicity'>[]): number {
  return instances.reduce((sum, { multiplicity = 1 }) => sum + multiplicity, 0);
}

function withoutZeroWeights<T extends Routable>(instances: readonly T[]): readonly T[] {
  if (instances.every(hasWeight)) return instances;
  return instances.some(hasWeight) ? instances.filter(hasWeight) : instances;
}

function hasWeight({ weight }: Routable): boolean {
  return weight > 0;
}

/**
 * Returns the endpoints for the user identified by `key`. Under a traffic split, these are only the
 * endpoints of the version (old or new) that the key hashes to.
 */
export function endpointsForKey<T extends Routable>(
  instances: readonly T[],
  versions: VersionPolicy | undefined,
  key: string,
): readonly T[] {
  const { endpoints, sides } = route(instances, versions);
  return sides === undefined
    ? endpoints
    : sides[isAssignedToNewVersion(versions!.split!, key) ? 'new' : 'old'];
}

export interface WeightFormat {
  /**
   * The largest weight that a traffic split may produce; default 65,535. Use `'none'` if the
   * protocol has no weights. Clients then balance evenly, so the new version may be omitted
   * (`omitsCanary`).
   */
  readonly maxWeight?: number | 'none';
  /** If true, the new version is omitted as for `'none'`, because some clients ignore the weights. */
  readonly hasUnweightedClients?: boolean;
  /**
   * If true, the instances of a version that the policy gives no traffic are also listed,
   * with weight 0.
   */
  readonly includeIdle?: boolean;
  /**
   * If true, a list in which no instance has a port is returned unchanged, for clients that ask which
   * workers are healthy. Beside an instance with a port, those without one always get weight 0.
   */
  readonly listsWorkers?: boolean;
}

/**
 * Returns the instance list with routing applied to its weights, for clients that only do weighted
 * load balancing. Each UP instance should get traffic in proportion to its returned weight. A
 * version that the policy gives no traffic is left out. Unchanged instances are returned as
 * the same objects, so that their encodings can be cached.
 */
export function effectiveInstances<T extends Routable>(
  instances: readonly T[],
  versions: VersionPolicy | undefined,
  format: WeightFormat = {},
): readonly T[] {
  const { maxWeight = WEIGHT_MAX, includeIdle = false, listsWorkers = false } = format;
  const { hasUnweightedClients = maxWeight === 'none' } = format;
  if (listsWorkers && !instances.some(hasPort)) return instances;
  const { endpoints, sides, isIdle } = route(instances, versions);
  const split = versions?.split;
  if (endpoints === instances && sides === undefined && instances.every(hasWeight))
    return instances;
  const omitsNew = hasUnweightedClients && sides !== undefined && omitsCanary(sides, split!);
  const getWeight =
    sides === undefined || maxWeight === 'none'
      ? ({ weight }: T) => weight || 1
      : splitWeights(sides, split!, maxWeight);
  // A version that is only starting or failing stays listed, so that its checks can be seen.
  const omitsIdle = instances.some((instance) => isRoutable(instance) && isIdle(instance));
  const isActive = (instance: T) =>
    !isStandby(instance) &&
    !(omitsIdle && isIdle(instance)) &&
    !(omitsNew && getSide(instance, split!) === 'new');
  const selectedEndpoints = new Set(endpoints.filter(isActive));
  return instances
    .filter((instance) => includeIdle || isActive(instance))
    .map((instance) => {
      if (instance.state !== 'UP') return instance;
      const weight = selectedEndpoints.has(instance) ? getWeight(instance) : 0;
      return weight === instance.weight ? instance : { ...instance, weight };
    });
}

/**
 * Memoizes a function of a service's instances and version policy, so that its result keeps its
 * identity until the service changes.
 */
export function memoizeByService<Result>(
  compute: (instances: readonly Instance[], versions: VersionPolicy | undefined) => Result,
): typeof compute {
  const results = new WeakMap<object, { versions: VersionPolicy | undefined; result: Result }>();
  return (instances, versions) => {
    const cached = results.get(instances);
    if (cached !== undefined && cached.versions === versions) return cached.result;
    const result = compute(instances, versions);
    results.set(instances, { versions, result });
    return result;
  };
}

/**
 * Returns whether routing may change this instance's weight even without a traffic split: it has
 * weight 0, no port, or its service has failed over. If no instance needs routing, changes can be
 * forwarded to subscribers unmodified.
 */
export function needsRouting(instance: Routable): boolean {
  return instance.weight === 0 || !hasPort(instance) || isStandby(instance);
}

/** Returns whether an instance from `effectiveInstances` receives traffic, even as a suspect. */
export function receivesTraffic({ state, weight }: Pick<Instance, 'state' | 'weight'>): boolean {
  return state === 'UP' && weight > 0;
}

/** Explains an instance from `effectiveInstances`, which omits idle versions and standby regions. */
export function explainEffective(instance: Routable): TrafficExplanation {
  const { reasons = [] } = instance;
  if (receivesTraffic(instance) || !isRoutable(instance))
    return { receivesTraffic: receivesTraffic(instance), reasons };
  return { receivesTraffic: false, reasons: ['zero_weight', ...reasons] };
}

/** Like `effectiveInstances`, but only the instances that receive traffic. */
export function effectiveEndpoints<T extends Routable>(
  instances: readonly T[],
  versions: VersionPolicy | undefined,
  format?: WeightFormat,
): readonly T[] {
  return effectiveInstances(instances, versions, format).filter(receivesTraffic);
}

type Sides<T> = NonNullable<Route<T>['sides']>;

/**
 * Returns whether a list without weights omits the new version, which would exceed its share. The
 * version with the larger share is never omitted, so the old one gets at most twice its own.
 */
export function omitsCanary(sides: Sides<Routable>, { weight }: Split): boolean {
  const fraction =
    countInstances(sides.new) / (countInstances(sides.old) + countInstances(sides.new));
  return fraction > weight / PERCENT && weight <= PERCENT / 2;
}

/**
 * Returns a function that assigns integer weights from 1 to `maxWeight`, so that each side of the
 * split gets its traffic share.
 */
function splitWeights<T extends Routable>(sides: Sides<T>, split: Split, maxWeight: number) {
  const scale = (side: readonly T[], percent: number) => {
    let [sum, largestWeight] = [0, 0];
    for (const { weight } of side) {
      sum += weight || 1;
      largestWeight = Math.max(largestWeight, weight || 1);
    }
    // Dividing the weight first keeps the result finite for tiny weights.
    const computeShare = (weight: number) => (weight / sum) * percent;
    return { computeShare, largest: computeShare(largestWeight) };
  };
  const scales = {
    old: scale(sides.old, PERCENT - split.weight),
    new: scale(sides.new, split.weight),
  };
  const largestShare = Math.max(scales.old.largest, scales.new.largest);
  return (instance: T): number => {
    const share = scales[getSide(instance, split)].computeShare(instance.weight || 1);
    return Math.max(1, Math.round((share / largestShare) * maxWeight));
  };
}

const getFilterCache = memoizeWeak(
  (_: readonly Instance[]) => new Map<string, readonly Instance[]>(),
);

/** `effectiveInstances` of a service, computed once for each revision and filter. */
export function getEffectiveInstances(
  { instances, settings }: Pick<ServiceState, 'instances' | 'settings'>,
  filter: InstanceFilter | undefined,
): readonly Instance[] {
  const cache = getFilterCache(instances);
  const key = toFilterKey(filter);
  const cachedInstances = cache.get(key);
  if (cachedInstances !== undefined) return cachedInstances;
  const matchingInstances =
    key === '' ? instances : instances.filter((instance) => matchesFilter(instance, filter));
  const routedInstances = effectiveInstances(matchingInstances, getVersionPolicy(settings.release));
  if (cache.size >= CACHED_FILTERS_MAX) cache.clear();
  cache.set(key, routedInstances);
  return routedInstances;
}
