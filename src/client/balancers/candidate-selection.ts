/**
 * The client's own layers over the endpoints that `route` has selected: first the active failover
 * group, then its usable endpoints (all of them in panic mode), then those of the local zone. No
 * layer looks at an instance's state. One pass over the list for each layer; pure.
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
  /** With weights that make the shares of the zones. */
  readonly picks: readonly Choice[];
  /** Fit, but far: for a retry that may have none of the picks. */
  readonly spare: readonly Choice[];
  /** For what is tried again: those of the picks that are known to be well, and of the spare, too, when some are not. */
  readonly well: readonly Choice[];
  /** Whom calls go to while nothing fails: the picks, and with those that are tried out the ones that take the rest. */
  readonly called: readonly Choice[];
  /** So few are fit that others are used as well. */
  readonly isPanic: boolean;
  /** The id or the role in force; empty: no group is. */
  readonly tier: string;
}

/**
 * `candidates` are endpoints in registration order; a duplicate counts twice. The result has picks
 * whenever there are candidates.
 */
export function choose(candidates: readonly Candidate[], terms: LayerTerms): Layered {
  const { members, tier, trials } = groupInForce(clean(candidates), terms.failover);
  const { chosen, isPanic } = resort(members, terms.panicPercent);
  const { picks, spare } = withoutNext(spread(chosen, members, terms));
  const well = wellOf(picks, spare);
  return withTrials(trials, { picks, spare, well, called: picks, isPanic, tier });
}

/** Those first, each for as long as its breaker lets calls through. */
function withTrials(trials: readonly Choice[], layered: Layered): Layered {
  if (trials.length === 0) return layered;
  const { picks, spare } = layered;
  const others = isSubset(picks) ? picks : [...picks, ...spare];
  const called = [...trials, ...layered.called];
  return { ...layered, picks: trials, spare: others, called, isPanic: false };
}

/**
 * For the users of a new version: they go to the old one when no instance of the new one is well, or when a call may have none of them.
 * There is no panic among them: an ill version is ill as a whole.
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

/** Who is called is connected: a subset is left only when nobody of it is well. */
function wellOf(picks: readonly Candidate[], spare: readonly Candidate[]): readonly Candidate[] {
  if (picks.every(isWell)) return picks;
  const own = isSubset(picks) ? picks.filter(isWell) : [];
  return own.length > 0 ? own : [...picks, ...spare].filter(isWell);
}

function isSubset(picks: readonly (Choice & Pick<Candidate, 'isNext'>)[]): boolean {
  return picks[0]?.isNext !== undefined;
}

/** Whom a picker may be made of, with what is known of him. */
export interface Candidate {
  readonly instance: Instance;
  readonly load: Load;
  /** What the instance says, and less while it starts slowly; may be anything. */
  readonly weight: number;
  /** Neither ejected nor shut off by its breaker. */
  readonly isUsable: boolean;
  /** Its breaker lets some calls through to find out whether it is well. */
  readonly isOnTrial: boolean;
  /** Where a caller deals with some of the instances (`subset.ts`): for how many of them it speaks, in any unit. */
  readonly standsFor?: number;
  /** Not of the caller's subset, but next in order: for who may have none of that. */
  readonly isNext?: boolean;
}

/**
 * Ten thousand times the usual 100. Beyond it a weight says nothing but "all of it", and sums of twenty thousand
 * of them stay exact.
 */
const WEIGHT_MAX = 1_000_000;
/** And what is above 0 asks for some load, however little; less would drown in rounding. */
const WEIGHT_MIN = 1 / WEIGHT_MAX;

/** Brings every weight into WEIGHT_MIN..WEIGHT_MAX. Returns the same list if all are in range. */
function clean(candidates: readonly Candidate[]): readonly Candidate[] {
  if (candidates.every(({ weight }) => cleanWeight(weight) === weight)) return candidates;
  return candidates.map((candidate) => withWeight(candidate, cleanWeight(candidate.weight)));
}

function withWeight(candidate: Candidate, weight: number): Candidate {
  return candidate.weight === weight ? candidate : { ...candidate, weight };
}

/** Whether the client has found nothing wrong: not ejected, and its breaker is closed. */
export function isWell({ isUsable, isOnTrial }: Candidate): boolean {
  return isUsable && !isOnTrial;
}

/** Endpoints have weight 0 only if all of them do, which means equal shares. */
function cleanWeight(weight: number): number {
  return weight > 0 ? Math.min(Math.max(weight, WEIGHT_MIN), WEIGHT_MAX) : 1;
}

/**
 * Selects the usable endpoints, or all of them in panic mode. Panic mode applies when no endpoint
 * is well, or when fewer than `panicPercent` are. An endpoint with a half-open breaker is usable
 * but not well. Suspects are left out of the percentage, so they neither start nor end panic mode.
 */
function resort(candidates: readonly Candidate[], panicPercent: number) {
  if (candidates.every(isWell)) return { chosen: candidates, isPanic: false };
  if (!candidates.some(isWell)) return { chosen: candidates, isPanic: true };
  const counted = candidates.filter(({ instance }) => isHealthy(instance));
  const [total, well] = [count(counted), count(counted.filter(isWell))];
  if (well * 100 >= panicPercent * total)
    return { chosen: candidates.filter(({ isUsable }) => isUsable), isPanic: false };
  // The unhealthy endpoints share the load of those that are missing to reach the threshold.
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
  /** Left out for being far: for who may not have the near ones. */
  readonly spare: readonly Candidate[];
}

function withoutNext({ picks, spare }: Spread): Spread {
  if (!isSubset(picks)) return { picks, spare };
  const own = picks.filter(({ isNext }) => isNext !== true);
  if (own.length === picks.length || own.length === 0) return { picks, spare };
  return { picks: own, spare: [...picks.filter(({ isNext }) => isNext === true), ...spare] };
}

/**
 * Near instances first, and no more than they bear: the own zone takes its share of fit weight × overprovisioning, up
 * to all of the load, and what is beyond that goes to the other zones by their weight. Shares are put into weights;
 * whoever gets no load is left out, so that a policy that knows no weights does not choose it. `chosen`: of `members`, those to be
 * used, with weights above 0.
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
  // What is near keeps its weight; what is far gets what makes the sums stand as the shares do.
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
  /** Id or role; empty: all of them. */
  readonly tier: string;
  /** Of earlier groups: those that are tried out. */
  readonly trials: readonly Candidate[];
}

/** Tried one after the other before a call goes to the group in force. */
const TRIALS_MAX = 4;

/**
 * Selects the active failover group: the oldest endpoint that is well, or the first role that has
 * one. Usable endpoints of earlier groups get only their probes. Without such a group, all
 * endpoints that have one of the roles are considered, or all endpoints if none has.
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
