/**
 * Candidate selection: narrows a service's routable endpoints before the load-balancing policy
 * picks one. It selects the active failover group, then that group's usable endpoints (all of them
 * in panic mode, when none is healthy), then those in the local zone. Instances that are not UP
 * were filtered out earlier, by `route`. Each stage is a pure, single pass over the list.
 */
import { getRole } from '../../common/catalog/roles.js';
import type { BalancingConfig } from './config.js';
import type { WeightedEndpoint } from './policy-interfaces.js';

export type SelectionConfig = Pick<BalancingConfig, 'failover' | 'zone' | 'overprovisioning'>;

export interface Selection {
  /** The selected endpoints, with weights scaled to give each zone its share of traffic. */
  readonly endpoints: readonly WeightedEndpoint[];
  /**
   * Usable fallback endpoints, such as those in remote zones, for retries that exclude all selected
   * endpoints.
   */
  readonly fallbacks: readonly WeightedEndpoint[];
  /**
   * Endpoints to which a retry may go: the healthy selected endpoints, plus the healthy fallback
   * endpoints if some selected ones are unhealthy.
   */
  readonly healthy: readonly WeightedEndpoint[];
  /**
   * Endpoints that receive traffic in normal operation. This includes endpoints that get only probe
   * calls because their circuit breaker is half-open.
   */
  readonly inUse: readonly WeightedEndpoint[];
  /** True in panic mode: no endpoint is healthy, so all are used. */
  readonly isPanic: boolean;
  /** The instance ID or role of the active failover group, or empty if there is none. */
  readonly tier: string;
}

/**
 * Narrows the candidates by failover group, health and zone. `candidates` must be in registration
 * order, and a duplicate counts twice. The result has at least one endpoint unless `candidates` is
 * empty.
 */
export function selectCandidates(
  candidates: readonly Candidate[],
  config: SelectionConfig,
): Selection {
  const areRegular = areHealthyAndInRange(candidates);
  const { members, tier, probeTargets } = selectFailoverGroup(
    areRegular ? candidates : clampWeights(candidates),
    config.failover,
  );
  const isPanic = members.length > 0 && !members.some(isLocallyHealthy);
  const usesAll = areRegular || isPanic || members.every(isLocallyHealthy);
  const selected = usesAll ? members : members.filter(({ isUsable }) => isUsable);
  const { endpoints, fallbacks } = moveStandbysToFallbacks(
    applyZonePreference(selected, members, config),
  );
  const healthy = areRegular ? endpoints : selectHealthy(endpoints, fallbacks);
  return withProbeTargets(probeTargets, {
    endpoints,
    fallbacks,
    healthy,
    inUse: endpoints,
    isPanic,
    tier,
  });
}

/** Detects the usual case in one pass, which saves three. */
function areHealthyAndInRange(candidates: readonly Candidate[]): boolean {
  for (let i = 0; i < candidates.length; i++) {
    const candidate = candidates[i]!;
    if (
      !(
        isLocallyHealthy(candidate) &&
        candidate.weight >= WEIGHT_MIN &&
        candidate.weight <= WEIGHT_MAX
      )
    )
      return false;
  }
  return true;
}

/**
 * Gives priority to endpoints whose circuit breaker is half-open, so that they receive probe calls.
 * The previously selected endpoints become fallbacks and take all other calls.
 */
function withProbeTargets(
  probeTargets: readonly WeightedEndpoint[],
  selection: Selection,
): Selection {
  if (probeTargets.length === 0) return selection;
  const { endpoints, fallbacks } = selection;
  const fallbackEndpoints = isSubset(endpoints) ? endpoints : [...endpoints, ...fallbacks];
  const inUse = [...probeTargets, ...selection.inUse];
  return {
    ...selection,
    endpoints: probeTargets,
    fallbacks: fallbackEndpoints,
    inUse,
    isPanic: false,
  };
}

/**
 * Selects endpoints for calls routed to the new version of a traffic split. Calls fall back to the
 * old version if no new instance is healthy or the call excludes them all. Panic mode is disabled
 * for the new version, because a broken version fails on all of its instances.
 */
export function selectForNewVersion(
  newCandidates: readonly Candidate[],
  oldCandidates: readonly Candidate[],
  config: SelectionConfig,
): Selection {
  const oldSelection = selectCandidates(oldCandidates, config);
  if (!newCandidates.some(isLocallyHealthy))
    return withProbeTargets(selectProbeTargets(newCandidates), oldSelection);
  const newSelection = selectCandidates(newCandidates, config);
  return {
    ...newSelection,
    fallbacks: [...newSelection.fallbacks, ...oldSelection.endpoints, ...oldSelection.fallbacks],
  };
}

/**
 * Returns the healthy endpoints to which a retry may go. If the client calls only a subset of the
 * instances, endpoints outside it are used only when none inside is healthy, because each extra
 * endpoint needs a new connection.
 */
function selectHealthy(
  endpoints: readonly Candidate[],
  fallbacks: readonly Candidate[],
): readonly Candidate[] {
  if (endpoints.every(isLocallyHealthy)) return endpoints;
  const healthyInSubset = isSubset(endpoints) ? endpoints.filter(isLocallyHealthy) : [];
  return healthyInSubset.length > 0
    ? healthyInSubset
    : [...endpoints, ...fallbacks].filter(isLocallyHealthy);
}

function isSubset(
  endpoints: readonly (WeightedEndpoint & Pick<Candidate, 'isStandby'>)[],
): boolean {
  return endpoints[0]?.isStandby !== undefined;
}

/** An endpoint that may be given to a picker, with its client-side health. */
export interface Candidate extends WeightedEndpoint {
  /**
   * The instance's weight, reduced during slow start. It is not validated and may be any number.
   */
  readonly weight: number;
  /** True if the endpoint is neither ejected nor blocked by its circuit breaker. */
  readonly isUsable: boolean;
  /** True if the endpoint's circuit breaker is half-open and lets probe calls through. */
  readonly isHalfOpen: boolean;
  /**
   * True if the endpoint is a spare outside the subset of instances that this client normally
   * calls. It is used only for calls that exclude the whole subset.
   */
  readonly isStandby?: boolean;
}

/**
 * Maximum effective weight: 10,000 times the default of 100. A larger weight would only mean "all
 * traffic", and this cap keeps the sum of 20,000 weights exact.
 */
const WEIGHT_MAX = 1_000_000;
/**
 * Minimum positive weight. Any positive weight must get some traffic, and a smaller one would be
 * lost to rounding.
 */
const WEIGHT_MIN = 1 / WEIGHT_MAX;

/**
 * Clamps every weight to WEIGHT_MIN..WEIGHT_MAX. Returns the same array if all weights are in
 * range.
 */
function clampWeights(candidates: readonly Candidate[]): readonly Candidate[] {
  if (candidates.every(({ weight }) => clampWeight(weight) === weight)) return candidates;
  return candidates.map((candidate) => withWeight(candidate, clampWeight(candidate.weight)));
}

function withWeight(candidate: Candidate, weight: number): Candidate {
  return candidate.weight === weight ? candidate : { ...candidate, weight };
}

/**
 * Returns true if the client considers the endpoint healthy: it is not ejected and its circuit
 * breaker is closed.
 */
export function isLocallyHealthy({ isUsable, isHalfOpen }: Candidate): boolean {
  return isUsable && !isHalfOpen;
}

/**
 * Clamps a positive weight to WEIGHT_MIN..WEIGHT_MAX. A weight of 0 occurs only when all endpoints
 * have it, so it becomes 1 to give them equal shares.
 */
function clampWeight(weight: number): number {
  return weight > 0 ? Math.min(Math.max(weight, WEIGHT_MIN), WEIGHT_MAX) : 1;
}

interface ZoneSelection {
  readonly endpoints: readonly Candidate[];
  /**
   * Fallback endpoints, such as those in remote zones, for calls that exclude all selected ones.
   */
  readonly fallbacks: readonly Candidate[];
}

function moveStandbysToFallbacks({ endpoints, fallbacks }: ZoneSelection): ZoneSelection {
  if (!isSubset(endpoints)) return { endpoints, fallbacks };
  const subsetEndpoints = endpoints.filter(({ isStandby }) => isStandby !== true);
  if (subsetEndpoints.length === endpoints.length || subsetEndpoints.length === 0)
    return { endpoints, fallbacks };
  return {
    endpoints: subsetEndpoints,
    fallbacks: [...endpoints.filter(({ isStandby }) => isStandby === true), ...fallbacks],
  };
}

/**
 * Zone-aware routing. The local zone gets a traffic share equal to its healthy weight fraction
 * times the overprovisioning factor, up to 100%. The rest spills over to other zones by weight.
 * Shares are encoded in the weights, and endpoints with no share are removed so that policies that
 * ignore weights do not pick them. `selected` is the part of `members` to use; its weights must be
 * positive.
 */
function applyZonePreference(
  selected: readonly Candidate[],
  members: readonly Candidate[],
  { zone, overprovisioning }: SelectionConfig,
): ZoneSelection {
  const unchangedSelection = { endpoints: selected, fallbacks: [] };
  if (zone === '') return unchangedSelection;
  const isLocal = ({ instance }: Candidate): boolean => instance.zone === zone;
  const localEndpoints = selected.filter(isLocal);
  const remoteEndpoints = selected.filter((candidate) => !isLocal(candidate));
  if (localEndpoints.length === 0 || remoteEndpoints.length === 0) return unchangedSelection;
  const localWeight = sumWeights(localEndpoints);
  const totalLocalWeight = sumWeights(members.filter(isLocal));
  const localShare = Math.min(1, (overprovisioning / 100) * (localWeight / totalLocalWeight));
  if (localShare === 1) return { endpoints: localEndpoints, fallbacks: remoteEndpoints };
  // Local endpoints keep their weights. Remote weights are scaled so that the two totals match the
  // zone shares.
  const remoteWeightFactor =
    (((1 - localShare) / localShare) * localWeight) / sumWeights(remoteEndpoints);
  const endpoints = selected.map((candidate) =>
    isLocal(candidate) ? candidate : withWeight(candidate, candidate.weight * remoteWeightFactor),
  );
  return { endpoints, fallbacks: [] };
}

function sumWeights(candidates: readonly Candidate[]): number {
  let sum = 0;
  for (const { weight } of candidates) sum += weight;
  return sum;
}

interface FailoverGroup {
  readonly members: readonly Candidate[];
  /** The instance ID or role of the group, or empty if no failover group is active. */
  readonly tier: string;
  /** Half-open endpoints of higher-priority groups, which receive only probe calls. */
  readonly probeTargets: readonly Candidate[];
}

/** Maximum number of half-open endpoints to try before a call goes to the active failover group. */
const PROBE_TARGETS_MAX = 4;

/**
 * Selects the active failover group: the oldest healthy endpoint, or the first role that has one.
 * Usable endpoints of higher-priority groups receive only probe calls. If no group qualifies,
 * returns all endpoints that have one of the roles, or all endpoints if none has.
 */
function selectFailoverGroup(
  candidates: readonly Candidate[],
  failover: BalancingConfig['failover'],
): FailoverGroup {
  if (failover === undefined) return { members: candidates, tier: '', probeTargets: [] };
  if (failover !== 'oldest') return selectRoleGroup(candidates, failover);
  const firstHealthyIndex = candidates.findIndex(isLocallyHealthy);
  const oldestHealthy = candidates[firstHealthyIndex];
  if (oldestHealthy === undefined) return { members: candidates, tier: '', probeTargets: [] };
  const probeTargets = selectProbeTargets(candidates.slice(0, firstHealthyIndex));
  return { members: [oldestHealthy], tier: oldestHealthy.instance.id, probeTargets };
}

function selectRoleGroup(
  candidates: readonly Candidate[],
  roles: readonly string[],
): FailoverGroup {
  const byRole = new Map<string, Candidate[]>(roles.map((role) => [role, []]));
  const candidatesWithListedRole = candidates.filter((candidate) => {
    const group = byRole.get(getRole(candidate.instance));
    group?.push(candidate);
    return group !== undefined;
  });
  const higherPriorityCandidates: Candidate[] = [];
  for (const [tier, members] of byRole) {
    if (members.some(isLocallyHealthy))
      return { members, tier, probeTargets: selectProbeTargets(higherPriorityCandidates) };
    higherPriorityCandidates.push(...members);
  }
  return {
    members: candidatesWithListedRole.length > 0 ? candidatesWithListedRole : candidates,
    tier: '',
    probeTargets: [],
  };
}

function selectProbeTargets(higherPriorityCandidates: readonly Candidate[]): readonly Candidate[] {
  return higherPriorityCandidates.filter(({ isUsable }) => isUsable).slice(0, PROBE_TARGETS_MAX);
}
