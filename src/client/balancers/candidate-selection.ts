/**
 * Candidate selection: narrows the endpoints returned by `route` before the balancing policy sees
 * them. It selects the active failover group, then that group's usable endpoints (all of them in
 * panic mode), then those in the local zone. No stage looks at an instance's state. Each stage is a
 * pure, single pass over the list.
 */
import { type Instance, isHealthy } from '../../model/instance.js';
import type { Pick as Choice } from './balancer.js';
import type { BalancingTerms } from './config.js';
import type { Load } from './loads.js';

export type LayerTerms = Pick<
  BalancingTerms,
  'failover' | 'panicPercent' | 'zone' | 'overprovisioning'
>;

export interface Layered {
  /** The selected endpoints, with weights scaled to give each zone its share of traffic. */
  readonly picks: readonly Choice[];
  /**
   * Usable fallback endpoints, such as those in remote zones, for retries that exclude all selected
   * endpoints.
   */
  readonly spare: readonly Choice[];
  /**
   * Endpoints for retries: the healthy selected endpoints, plus the healthy fallbacks if some
   * selected ones are unhealthy.
   */
  readonly well: readonly Choice[];
  /**
   * Endpoints that receive traffic in normal operation. While half-open endpoints are probed, this
   * includes both them and the endpoints that take the remaining calls.
   */
  readonly called: readonly Choice[];
  /** True in panic mode: so few endpoints are healthy that unhealthy ones are used too. */
  readonly isPanic: boolean;
  /** The instance ID or role of the active failover group, or empty if there is none. */
  readonly tier: string;
}

/**
 * Runs all selection stages. `candidates` are in registration order, and a duplicate counts twice.
 * The result has at least one endpoint unless `candidates` is empty.
 */
export function choose(candidates: readonly Candidate[], terms: LayerTerms): Layered {
  const { members, tier, trials } = groupInForce(clean(candidates), terms.failover);
  const { chosen, isPanic } = resort(members, terms.panicPercent);
  const { picks, spare } = withoutNext(spread(chosen, members, terms));
  const well = wellOf(picks, spare);
  return withTrials(trials, { picks, spare, well, called: picks, isPanic, tier });
}

/**
 * Puts half-open endpoints ahead of the selection. Each receives calls only while its circuit
 * breaker allows probes.
 */
function withTrials(trials: readonly Choice[], layered: Layered): Layered {
  if (trials.length === 0) return layered;
  const { picks, spare } = layered;
  const others = isSubset(picks) ? picks : [...picks, ...spare];
  const called = [...trials, ...layered.called];
  return { ...layered, picks: trials, spare: others, called, isPanic: false };
}

/**
 * Selects endpoints for calls routed to the new version of a traffic split. Calls fall back to the
 * old version if no new instance is healthy or the call excludes them all. Panic mode is disabled
 * for the new version, because a broken version fails on all of its instances.
 */
export function chooseNew(
  fresh: readonly Candidate[],
  old: readonly Candidate[],
  terms: LayerTerms,
): Layered {
  const others = choose(old, terms);
  if (!fresh.some(isWell)) return withTrials(trialsOf(fresh), others);
  const own = choose(fresh, { ...terms, panicPercent: 0 });
  return { ...own, spare: [...own.spare, ...others.picks, ...others.spare] };
}

/**
 * Returns the healthy endpoints for retries. With subsetting, it leaves the subset only if none of
 * it is healthy, because each extra endpoint needs a new connection.
 */
function wellOf(picks: readonly Candidate[], spare: readonly Candidate[]): readonly Candidate[] {
  if (picks.every(isWell)) return picks;
  const own = isSubset(picks) ? picks.filter(isWell) : [];
  return own.length > 0 ? own : [...picks, ...spare].filter(isWell);
}

function isSubset(picks: readonly (Choice & Pick<Candidate, 'isNext'>)[]): boolean {
  return picks[0]?.isNext !== undefined;
}

/** An endpoint that may be given to a picker, with its client-side health. */
export interface Candidate {
  readonly instance: Instance;
  readonly load: Load;
  /**
   * The instance's weight, reduced during slow start. It is not validated and may be any number.
   */
  readonly weight: number;
  /** True if the endpoint is neither ejected nor blocked by its circuit breaker. */
  readonly isUsable: boolean;
  /** True if the endpoint's circuit breaker is half-open and lets probe calls through. */
  readonly isOnTrial: boolean;
  /**
   * With subsetting (`subset.ts`): how many instances of the full service this candidate
   * represents, in an arbitrary unit.
   */
  readonly standsFor?: number;
  /**
   * True if the candidate is just outside the client's subset. It is a fallback for calls that
   * exclude the whole subset.
   */
  readonly isNext?: boolean;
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
function clean(candidates: readonly Candidate[]): readonly Candidate[] {
  if (candidates.every(({ weight }) => cleanWeight(weight) === weight)) return candidates;
  return candidates.map((candidate) => withWeight(candidate, cleanWeight(candidate.weight)));
}

function withWeight(candidate: Candidate, weight: number): Candidate {
  return candidate.weight === weight ? candidate : { ...candidate, weight };
}

/**
 * Returns true if the client considers the endpoint healthy: it is not ejected and its circuit
 * breaker is closed.
 */
export function isWell({ isUsable, isOnTrial }: Candidate): boolean {
  return isUsable && !isOnTrial;
}

/**
 * Clamps a weight. Endpoints have weight 0 only if all of them do, so 0 becomes 1 to give them
 * equal shares.
 */
function cleanWeight(weight: number): number {
  return weight > 0 ? Math.min(Math.max(weight, WEIGHT_MIN), WEIGHT_MAX) : 1;
}

/**
 * Selects the usable endpoints, or all of them in panic mode. Panic mode applies if no endpoint is
 * healthy, or fewer than `panicPercent` percent are. An endpoint with a half-open breaker is usable
 * but not healthy. Suspects are excluded from the percentage, so they neither start nor end panic
 * mode.
 */
function resort(candidates: readonly Candidate[], panicPercent: number) {
  if (candidates.every(isWell)) return { chosen: candidates, isPanic: false };
  if (!candidates.some(isWell)) return { chosen: candidates, isPanic: true };
  const counted = candidates.filter(({ instance }) => isHealthy(instance));
  const [total, well] = [count(counted), count(counted.filter(isWell))];
  if (well * 100 >= panicPercent * total)
    return { chosen: candidates.filter(({ isUsable }) => isUsable), isPanic: false };
  // The unhealthy endpoints share just enough load to bring the total up to the panic threshold.
  const part = ((panicPercent / 100) * total - well) / (total - well);
  const chosen = candidates.map((each) =>
    isWell(each) ? each : withWeight(each, each.weight * part),
  );
  return { chosen, isPanic: true };
}

function count(candidates: readonly Candidate[]): number {
  let found = 0;
  for (const candidate of candidates) found += candidate.standsFor ?? 1;
  return found;
}

interface Spread {
  readonly picks: readonly Candidate[];
  /**
   * Fallback endpoints, such as those in remote zones, for calls that exclude all selected ones.
   */
  readonly spare: readonly Candidate[];
}

function withoutNext({ picks, spare }: Spread): Spread {
  if (!isSubset(picks)) return { picks, spare };
  const own = picks.filter(({ isNext }) => isNext !== true);
  if (own.length === picks.length || own.length === 0) return { picks, spare };
  return { picks: own, spare: [...picks.filter(({ isNext }) => isNext === true), ...spare] };
}

/**
 * Zone-aware routing. The local zone gets a traffic share equal to its healthy weight fraction
 * times the overprovisioning factor, up to 100%. The rest spills over to other zones by weight.
 * Shares are encoded in the weights, and endpoints with no share are removed so that policies that
 * ignore weights do not pick them. `selected` is the part of `members` to use; its weights must be
 * positive.
 */
function spread(
  chosen: readonly Candidate[],
  members: readonly Candidate[],
  { zone, overprovisioning }: LayerTerms,
): Spread {
  const all = { picks: chosen, spare: [] };
  if (zone === '') return all;
  const isNear = ({ instance }: Candidate): boolean => instance.zone === zone;
  const near = chosen.filter(isNear);
  const far = chosen.filter((each) => !isNear(each));
  if (near.length === 0 || far.length === 0) return all;
  const nearWeight = weightOf(near);
  const wholeWeight = weightOf(members.filter(isNear));
  const share = Math.min(1, (overprovisioning / 100) * (nearWeight / wholeWeight));
  if (share === 1) return { picks: near, spare: far };
  // Local endpoints keep their weights. Remote weights are scaled so that the two totals match the
  // zone shares.
  const factor = (((1 - share) / share) * nearWeight) / weightOf(far);
  const picks = chosen.map((each) =>
    isNear(each) ? each : withWeight(each, each.weight * factor),
  );
  return { picks, spare: [] };
}

function weightOf(candidates: readonly Candidate[]): number {
  let sum = 0;
  for (const { weight } of candidates) sum += weight;
  return sum;
}

interface Group {
  readonly members: readonly Candidate[];
  /** The instance ID or role of the group, or empty if no failover group is active. */
  readonly tier: string;
  /** Half-open endpoints of higher-priority groups, which receive only probe calls. */
  readonly trials: readonly Candidate[];
}

/** Maximum number of half-open endpoints to try before a call goes to the active failover group. */
const TRIALS_MAX = 4;

/**
 * Selects the active failover group: the oldest healthy endpoint, or the first role that has one.
 * Usable endpoints of higher-priority groups receive only probe calls. If no group qualifies,
 * returns all endpoints that have one of the roles, or all endpoints if none has.
 */
function groupInForce(
  candidates: readonly Candidate[],
  failover: BalancingTerms['failover'],
): Group {
  if (failover === undefined) return { members: candidates, tier: '', trials: [] };
  if (failover !== 'place') return roleInForce(candidates, failover);
  const place = candidates.findIndex(isWell);
  const first = candidates[place];
  if (first === undefined) return { members: candidates, tier: '', trials: [] };
  const trials = trialsOf(candidates.slice(0, place));
  return { members: [first], tier: first.instance.id, trials };
}

function roleInForce(candidates: readonly Candidate[], roles: readonly string[]): Group {
  const byRole = new Map<string, Candidate[]>(roles.map((role) => [role, []]));
  const listed = candidates.filter((candidate) => {
    const group = byRole.get(candidate.instance.tags.role ?? '');
    group?.push(candidate);
    return group !== undefined;
  });
  const earlier: Candidate[] = [];
  for (const [tier, members] of byRole) {
    if (members.some(isWell)) return { members, tier, trials: trialsOf(earlier) };
    earlier.push(...members);
  }
  return { members: listed.length > 0 ? listed : candidates, tier: '', trials: [] };
}

function trialsOf(earlier: readonly Candidate[]): readonly Candidate[] {
  return earlier.filter(({ isUsable }) => isUsable).slice(0, TRIALS_MAX);
}
