/**
 * Whom one caller of a large service deals with. Each caller has an order of its own, by a hash of the ids, and takes
 * those in front: so callers differ, an instance that joins or leaves changes one place, and one that cannot serve
 * leaves its place to the next in order. Pure.
 */
import { hash32 } from '../../lib/murmur3.js';
import { type Candidate, isWell } from './candidate-selection.js';
import type { BalancingTerms } from './config.js';

export type SubsetTerms = Pick<BalancingTerms, 'subset' | 'panicPercent' | 'zone' | 'failover'>;

/** Of fewer nobody could tell whether one instance is ill, or the service. */
const KNOWN_MIN = 10;
/** Bounds the search for healthy endpoints when `panicPercent` is 0: twice the subset. */
const SEARCH_PERCENT_DEFAULT = 50;
/** Hash and place share one number, so that numbers are sorted: 32 bits and 21 are what a double holds. */
const PLACES = 2 ** 21;
const HASHES = 2 ** 32;
/** Parts of one: whole numbers add up exactly. */
const SCALE = 1_000;

/**
 * Returns, in registration order, the first `subset` healthy endpoints of each part and the
 * unhealthy ones ranked before them. The search is bounded, so that a client does not try every
 * instance when the whole service fails. `caller` is the client's seed, from 0 to 2 ** 32.
 */
export function subsetOf(
  candidates: readonly Candidate[],
  terms: SubsetTerms,
  caller: number,
): readonly Candidate[] {
  const { subset, panicPercent, failover } = terms;
  // With `place` one instance serves, the same for all callers.
  if (subset === 0 || candidates.length <= subset || failover === 'place') return candidates;
  const searchPercent = panicPercent || SEARCH_PERCENT_DEFAULT;
  const knownMax = Math.max(KNOWN_MIN, Math.ceil((subset * 100) / searchPercent));
  const taken: Taken[] = [];
  for (const part of partsOf(candidates, terms, caller)) {
    const known = lowestOf(part, knownMax).map((order) => order % PLACES);
    const used = lengthWith(subset, known, candidates);
    const length = Math.min(known.length, Math.max(used, KNOWN_MIN));
    const standsFor = Math.round((part.length * SCALE) / length);
    for (let i = 0; i < length; i++) {
      taken.push({ place: known[i]!, standsFor, isNext: i >= used });
    }
  }
  taken.sort((a, b) => a.place - b.place);
  return taken.map(({ place, ...rest }) => ({ ...candidates[place]!, ...rest }));
}

interface Taken extends Required<Pick<Candidate, 'standsFor' | 'isNext'>> {
  readonly place: number;
}

/** The length of the shortest prefix of `known` with `wanted` healthy endpoints, or all of it. */
function lengthWith(
  wanted: number,
  known: readonly number[],
  candidates: readonly Candidate[],
): number {
  let found = 0;
  for (let i = 0; i < known.length; i++) {
    if (isWell(candidates[known[i]!]!)) found++;
    if (found >= wanted) return i + 1;
  }
  return known.length;
}

/**
 * Partitions the endpoints by failover group and by local or remote zone, because later layers
 * choose between those. Each element is a hash, with the endpoint's index in the lower bits.
 */
function partsOf(
  candidates: readonly Candidate[],
  { zone, failover = [] }: SubsetTerms,
  caller: number,
): readonly (readonly number[])[] {
  const parts: number[][] = [];
  for (let place = 0; place < candidates.length; place++) {
    const { id, tags, zone: own } = candidates[place]!.instance;
    const isNear = zone !== '' && own === zone;
    const group = failover.length === 0 ? 0 : failover.indexOf(tags.role ?? '') + 1;
    const part = group * 2 + (isNear ? 1 : 0);
    parts[part] ??= [];
    parts[part]!.push(hash32(id, caller) * PLACES + place);
  }
  return parts.filter((part) => part !== undefined);
}

/** In their order. Of hashes the lowest are where one expects them, so that a thousand need not be sorted for twenty. */
function lowestOf(orders: readonly number[], count: number): readonly number[] {
  const limit = (2 * count * HASHES * PLACES) / orders.length;
  const low = orders.filter((order) => order < limit);
  return (low.length < count ? [...orders] : low).sort((a, b) => a - b).slice(0, count);
}
