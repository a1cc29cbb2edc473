/** The policy `ring-hash`: consistent hashing, which sends the same key to the same instance. */
import { hash32, mix } from '../../common/lib/murmur3.js';
import type { Load } from './load-tracker.js';
import type { Picker, Policy, PolicyOptions, WeightedEndpoint } from './policy-interfaces.js';
import {
  filterPositiveWeight,
  getExclusion,
  getMaxWeight,
  isExcluded,
  normalizeWeights,
} from './weighted-sampling.js';

/**
 * Creates the ring hash policy. A key maps to the next instance on the ring, so adding or removing
 * an instance remaps only about its share of the keys. An instance that is excluded or above its
 * load bound passes requests to its successors, so that the keys of a dead instance do not overload
 * one neighbor.
 */
export function createRingHash(options: PolicyOptions): Policy {
  const ringBuilder = new RingBuilder();
  return {
    createPicker(endpoints) {
      const usableEndpoints = filterPositiveWeight(endpoints);
      return createRingHashPicker(usableEndpoints, ringBuilder.build(usableEndpoints), options);
    },
  };
}

function createRingHashPicker(
  endpoints: readonly WeightedEndpoint[],
  ring: Ring,
  { random, boundedLoad }: PolicyOptions,
): Picker {
  const { owners } = ring;
  const { length } = owners;
  const loadBound = new LoadBound(endpoints, normalizeWeights(endpoints), boundedLoad);
  return {
    pick(request) {
      const key = request?.key;
      const exclusion = getExclusion(request);
      let overloadedFallback: WeightedEndpoint | undefined;
      loadBound.countPick();
      const randomStart = key === undefined && length > 0 ? random.below(length) : 0;
      let position = key === undefined ? randomStart : findRingPosition(ring, hash32(key));
      for (let steps = 0; steps < length; steps++) {
        const index = owners[position]!;
        const endpoint = endpoints[index]!;
        position = position + 1 === length ? 0 : position + 1;
        if (exclusion !== undefined && isExcluded(endpoint, exclusion)) continue;
        if (loadBound.hasCapacity(index)) return endpoint;
        overloadedFallback ??= endpoint;
      }
      return overloadedFallback;
    },
  };
}

/**
 * Number of ring points (virtual nodes) for an instance of typical weight. This keeps shares within
 * about 4% of each other.
 */
const POINTS_PER_INSTANCE = 512;
/**
 * Bounds on the ring size. Fewer points would distribute keys unevenly, and more would make a
 * rebuild take over 10 ms.
 */
const POINTS_MIN = 1024;
const POINTS_MAX = 32_768;
/**
 * The number of ring points per unit of weight depends on the mean weight, rounded to
 * TYPICAL_WEIGHT times a power of TYPICAL_WEIGHT_STEP. The rounding is coarse so that adding or
 * removing an instance rarely changes the other instances' point counts.
 */
const TYPICAL_WEIGHT = 100;
const TYPICAL_WEIGHT_STEP = 16;
const SECOND_SEED = 0x9747b28c;
const HASH_SPACE = 2 ** 32;
/**
 * Upper bound on the number of instances. A 32-bit point and a 21-bit owner index fit into one
 * double, so they can be sorted together.
 */
const OWNER_SPACE = 2 ** 21;

/**
 * A consistent-hash ring: sorted 32-bit points, each with the index of the endpoint that owns it.
 * The ring depends only on the current endpoint list, so all clients build the same ring.
 */
export interface Ring {
  /** The hash points, in ascending order. */
  readonly points: Uint32Array;
  readonly owners: Int32Array;
}

/**
 * Returns the index of the first point at or after `hash`, wrapping around at the end of the ring.
 */
export function findRingPosition({ points }: Ring, hash: number): number {
  let low = 0;
  let high = points.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (points[middle]! < hash) low = middle + 1;
    else high = middle;
  }
  return low === points.length ? 0 : low;
}

/** Per-instance ring state that is retained across rebuilds. */
interface RingOwner {
  readonly hash: number;
  /**
   * Second hash of the instance ID, used to order equal ring points and to round the instance's
   * point count deterministically.
   */
  readonly tieBreaker: number;
  points: number;
  index: number;
  generation: number;
}

/** Builds each hash ring incrementally from the previous one. */
export class RingBuilder {
  readonly #owners = new WeakMap<Load, RingOwner>();
  #latestRing: Ring = { points: new Uint32Array(), owners: new Int32Array() };
  /** Sequence number of the latest ring. */
  #generation = 0;
  /** Number of endpoints in the latest ring. */
  #endpointCount = 0;

  build(endpoints: readonly WeightedEndpoint[]): Ring {
    const owners = endpoints.map((endpoint) => this.#getOrCreateOwner(endpoint));
    const pointCounts = computePointCounts(endpoints);
    const indexMapping = new Int32Array(this.#endpointCount).fill(-1);
    const changedIndexes: number[] = [];
    let total = 0;
    this.#generation++;
    for (let index = 0; index < owners.length; index++) {
      const owner = owners[index]!;
      if (owner.generation === this.#generation) continue; // Skip a duplicate instance ID.
      const points = Math.max(1, Math.floor(pointCounts[index]! + owner.tieBreaker / HASH_SPACE));
      if (owner.generation === this.#generation - 1 && owner.points === points)
        indexMapping[owner.index] = index;
      else changedIndexes.push(index);
      owner.points = points;
      owner.index = index;
      owner.generation = this.#generation;
      total += points;
    }
    const ring = mergeRing({
      ring: this.#latestRing,
      indexMapping,
      added: generatePoints(owners, changedIndexes),
      total,
    });
    breakTies(ring, owners);
    this.#endpointCount = endpoints.length;
    this.#latestRing = ring;
    return ring;
  }

  #getOrCreateOwner({ instance: { id }, load }: WeightedEndpoint): RingOwner {
    return this.#owners.getOrInsertComputed(load, () => ({
      hash: hash32(id),
      tieBreaker: hash32(id, SECOND_SEED),
      points: 0,
      index: 0,
      generation: -1,
    }));
  }
}

/**
 * Returns the fractional number of ring points for each endpoint. The caller rounds them by ID
 * hash, so all clients get the same result.
 */
function computePointCounts(endpoints: readonly WeightedEndpoint[]): Float64Array {
  const weights = normalizeWeights(endpoints);
  const maxWeight = getMaxWeight(endpoints) || TYPICAL_WEIGHT;
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  const mean = (maxWeight * total) / weights.length;
  const scale = Math.max(
    Math.min((POINTS_PER_INSTANCE * maxWeight) / roundToTypicalWeight(mean), POINTS_MAX / total),
    POINTS_MIN / total,
  );
  return weights.map((weight) => weight * scale);
}

function roundToTypicalWeight(mean: number): number {
  const steps = Math.round(Math.log2(mean / TYPICAL_WEIGHT) / Math.log2(TYPICAL_WEIGHT_STEP));
  return TYPICAL_WEIGHT * TYPICAL_WEIGHT_STEP ** steps;
}

/**
 * Generates the sorted hash ring points of the instances at `indexes`. Each is packed into one
 * number as point * OWNER_SPACE + instance index.
 */
function generatePoints(owners: readonly RingOwner[], indexes: readonly number[]): Float64Array {
  const count = indexes.reduce((sum, index) => sum + owners[index]!.points, 0);
  const packedPoints = new Float64Array(count);
  let position = 0;
  for (const index of indexes) {
    const { hash, tieBreaker, points } = owners[index]!;
    for (let pointNumber = 0; pointNumber < points; pointNumber++) {
      packedPoints[position++] =
        mix(hash ^ Math.imul(pointNumber, 0x9e3779b1), tieBreaker) * OWNER_SPACE + index;
    }
  }
  return packedPoints.sort();
}

interface RingUpdate {
  readonly ring: Ring;
  /** Maps each old endpoint index to its new index, or to -1 if its points are dropped. */
  readonly indexMapping: Int32Array;
  readonly added: Float64Array;
  /** Total number of points after the change. */
  readonly total: number;
}

function mergeRing({ ring, indexMapping, added, total }: RingUpdate): Ring {
  const points = new Uint32Array(total);
  const owners = new Int32Array(total);
  let position = 0;
  let addedPosition = 0;
  const copyAddedPoints = (upperBound: number): void => {
    for (; addedPosition < added.length && added[addedPosition]! < upperBound; addedPosition++) {
      points[position] = Math.floor(added[addedPosition]! / OWNER_SPACE);
      owners[position++] = added[addedPosition]! % OWNER_SPACE;
    }
  };
  for (let oldPosition = 0; oldPosition < ring.points.length; oldPosition++) {
    const owner = indexMapping[ring.owners[oldPosition]!]!;
    if (owner < 0) continue;
    copyAddedPoints(ring.points[oldPosition]! * OWNER_SPACE);
    points[position] = ring.points[oldPosition]!;
    owners[position++] = owner;
  }
  copyAddedPoints(Number.POSITIVE_INFINITY);
  return { points, owners };
}

/**
 * Orders equal points by their owners' ID hashes, so that the ring does not depend on list order.
 */
function breakTies({ points, owners }: Ring, ringOwners: readonly RingOwner[]): void {
  const getTieBreaker = (position: number): number => ringOwners[owners[position]!]!.tieBreaker;
  for (let sortedCount = 1; sortedCount < points.length; sortedCount++) {
    for (
      let position = sortedCount;
      position > 0 && points[position] === points[position - 1];
      position--
    ) {
      if (getTieBreaker(position - 1) <= getTieBreaker(position)) break;
      const owner = owners[position]!;
      owners[position] = owners[position - 1]!;
      owners[position - 1] = owner;
    }
  }
}

/**
 * The total in-flight count is recomputed after this many picks per instance, which bounds how
 * stale it can be.
 */
const RECOUNT_PICKS_PER_INSTANCE = 1 / 16;

/**
 * Implements consistent hashing with bounded loads. An instance accepts at most a configured
 * percentage of the weighted mean of in-flight requests, rounded up; further requests go to the
 * next instance. The total is recomputed only periodically, which is cheap and keeps the error in
 * the mean small.
 */
class LoadBound {
  readonly #endpoints: readonly WeightedEndpoint[];
  readonly #weights: Float64Array;
  readonly #percent: number;
  readonly #totalWeight: number;
  #active = 0;
  #picksSinceCount = Number.POSITIVE_INFINITY;

  constructor(endpoints: readonly WeightedEndpoint[], weights: Float64Array, percent: number) {
    this.#endpoints = endpoints;
    this.#weights = weights;
    this.#percent = percent;
    this.#totalWeight = weights.reduce((sum, weight) => sum + weight, 0);
  }

  /**
   * Counts a pick, so that the total of in-flight requests is recomputed periodically. Must be
   * called at the start of every pick.
   */
  countPick(): void {
    this.#picksSinceCount++;
  }

  /**
   * Returns true if the endpoint's in-flight requests are below its load bound, so that it can take
   * one more. Always true for an idle endpoint.
   */
  hasCapacity(index: number): boolean {
    const { active } = this.#endpoints[index]!.load;
    if (active <= 0 || this.#percent === Number.POSITIVE_INFINITY) return true;
    if (this.#picksSinceCount > this.#endpoints.length * RECOUNT_PICKS_PER_INSTANCE)
      this.#recountActive();
    const mean = ((this.#active + 1) * this.#weights[index]!) / this.#totalWeight;
    return active < Math.ceil((mean * this.#percent) / 100);
  }

  #recountActive(): void {
    let active = 0;
    for (const { load } of this.#endpoints) active += load.active;
    this.#active = active;
    this.#picksSinceCount = 0;
  }
}
