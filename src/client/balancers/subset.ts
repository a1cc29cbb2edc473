/**
 * Random subsetting: limits which instances of a large service one client uses. Each client ranks
 * the instances by a seeded hash of their IDs and takes the first ones. Clients therefore get
 * different subsets, a join or leave changes at most one slot, and an unhealthy instance is
 * replaced by the next in rank.
 */
import { hash32 } from '../../lib/murmur3.js';
import { type Candidate, isWell } from './candidate-selection.js';
import type { BalancingTerms } from './config.js';

export type SubsetTerms = Pick<BalancingTerms, 'subset' | 'panicPercent' | 'zone' | 'failover'>;

/**
 * Minimum number of instances to track. With fewer, a client could not tell one failing instance
 * from a failing service.
 */
const KNOWN_MIN = 10;
/** Bounds the search for healthy endpoints when `panicPercent` is 0: twice the subset. */
const SEARCH_PERCENT_DEFAULT = 50;
/**
 * A 32-bit hash and a 21-bit index are packed into one double, so that they can be sorted as plain
 * numbers.
 */
const PLACES = 2 ** 21;
const HASHES = 2 ** 32;
/** Fixed-point scale for `representedCount`, so that its sums are exact integers. */
const SCALE = 1_000;

/**
 * Returns, in registration order, the first `subset` healthy endpoints of each partition and the
 * unhealthy ones ranked before them. The search is bounded, so that a client does not try every
 * instance when the whole service fails. `seed` is the client's hash seed, from 0 to 2 ** 32.
 */
export function subsetOf(
  candidates: readonly Candidate[],
  terms: SubsetTerms,
  caller: number,
): readonly Candidate[] {
  const { subset, panicPercent, failover } = terms;
  // With `'place'` failover, all clients use the same single instance, so subsetting does not
  // apply.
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

/**
 * Returns the length of the shortest prefix of `rankedIndexes` that has `wanted` healthy endpoints,
 * or its full length if there is none.
 */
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

/**
 * Returns the `count` lowest keys in ascending order. Hashes are uniform, so it filters by the
 * expected cutoff first to avoid sorting the whole list.
 */
function lowestOf(orders: readonly number[], count: number): readonly number[] {
  const limit = (2 * count * HASHES * PLACES) / orders.length;
  const low = orders.filter((order) => order < limit);
  return (low.length < count ? [...orders] : low).sort((a, b) => a - b).slice(0, count);
}
