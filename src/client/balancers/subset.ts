/**
 * Random subsetting: limits which instances of a large service one client uses. Each client ranks
 * the instances by a seeded hash of their IDs and takes the first ones. Clients therefore get
 * different subsets, a join or leave changes at most one slot, and an unhealthy instance is
 * replaced by the next in rank.
 */
import { getRole } from '../../common/catalog/roles.js';
import { hash32 } from '../../common/lib/murmur3.js';
import { type Candidate, isLocallyHealthy } from './candidate-selection.js';
import type { BalancingConfig } from './config.js';

export type SubsetConfig = Pick<BalancingConfig, 'subset' | 'zone' | 'failover'>;

/**
 * Minimum number of instances whose health a client tracks, even with a smaller subset. With fewer,
 * it could not tell one failing instance from a failing service.
 */
const TRACKED_MIN = 10;
/** The search for a healthy subset examines up to this many times the subset size. */
const SEARCH_FACTOR = 2;
/**
 * A 32-bit hash and a 21-bit index are packed into one double, so that they can be sorted as plain
 * numbers.
 */
const INDEX_SPACE = 2 ** 21;
const HASH_SPACE = 2 ** 32;

/**
 * Selects the subset of instances that this client calls. Within each zone and failover group, it
 * ranks the instances by hash and takes them until `subset` healthy ones are included. The search
 * is bounded, so that a client does not try every instance when the whole service fails. The result
 * is in registration order. `seed` is the client's hash seed, from 0 to 2 ** 32.
 */
export function selectSubset(
  candidates: readonly Candidate[],
  config: SubsetConfig,
  seed: number,
): readonly Candidate[] {
  const { subset, failover } = config;
  // With `'oldest'` failover, all clients use the same single instance, so subsetting does not
  // apply.
  if (subset === 0 || candidates.length <= subset || failover === 'oldest') return candidates;
  const trackedMax = Math.max(TRACKED_MIN, subset * SEARCH_FACTOR);
  const entries: { index: number; isStandby: boolean }[] = [];
  for (const partition of partitionCandidates(candidates, config, seed)) {
    const rankedIndexes = selectLowest(partition, trackedMax).map(
      (sortKey) => sortKey % INDEX_SPACE,
    );
    const usedCount = findHealthyPrefixLength(subset, rankedIndexes, candidates);
    const length = Math.min(rankedIndexes.length, Math.max(usedCount, TRACKED_MIN));
    for (let i = 0; i < length; i++) {
      entries.push({ index: rankedIndexes[i]!, isStandby: i >= usedCount });
    }
  }
  entries.sort((a, b) => a.index - b.index);
  return entries.map(({ index, isStandby }) => ({ ...candidates[index]!, isStandby }));
}

/**
 * Returns how many entries from the start of `rankedIndexes` are needed to include `requiredCount`
 * healthy endpoints, or the full length if too few are healthy.
 */
function findHealthyPrefixLength(
  requiredCount: number,
  rankedIndexes: readonly number[],
  candidates: readonly Candidate[],
): number {
  let healthyCount = 0;
  for (let i = 0; i < rankedIndexes.length; i++) {
    if (isLocallyHealthy(candidates[rankedIndexes[i]!]!)) healthyCount++;
    if (healthyCount >= requiredCount) return i + 1;
  }
  return rankedIndexes.length;
}

/**
 * Groups the endpoints by failover group and by local or remote zone, so that each group gets its
 * own subset. Each endpoint is represented by a sort key: its ID hash, with its index in the lower
 * bits.
 */
function partitionCandidates(
  candidates: readonly Candidate[],
  { zone, failover = [] }: SubsetConfig,
  seed: number,
): readonly (readonly number[])[] {
  const partitions: number[][] = [];
  for (let index = 0; index < candidates.length; index++) {
    const { instance } = candidates[index]!;
    const isLocal = zone !== '' && instance.zone === zone;
    const group = failover.length === 0 ? 0 : failover.indexOf(getRole(instance)) + 1;
    const partition = group * 2 + (isLocal ? 1 : 0);
    partitions[partition] ??= [];
    partitions[partition]!.push(hash32(instance.id, seed) * INDEX_SPACE + index);
  }
  return partitions.filter((partition) => partition !== undefined);
}

/**
 * Returns the `count` lowest keys in ascending order. Hashes are uniform, so it filters by the
 * expected cutoff first to avoid sorting the whole list.
 */
function selectLowest(sortKeys: readonly number[], count: number): readonly number[] {
  const cutoff = (2 * count * HASH_SPACE * INDEX_SPACE) / sortKeys.length;
  const keysBelowCutoff = sortKeys.filter((sortKey) => sortKey < cutoff);
  return (keysBelowCutoff.length < count ? [...sortKeys] : keysBelowCutoff)
    .sort((a, b) => a - b)
    .slice(0, count);
}
