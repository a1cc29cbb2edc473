/**
 * Consistent hashing policies (ring hash and rendezvous hashing), which send the same key to the
 * same instance.
 */
import { hash32, mix } from '../../lib/murmur3.js';
import type { Pick, Picker, Policy, PolicyTerms } from './balancer.js';
import type { Load } from './loads.js';
import {
  areEqual,
  type Exclusion,
  exclusionIn,
  isExcluded,
  largestOf,
  usableOf,
  weightsOf,
} from './weights.js';

/**
 * Creates the ring hash policy. A key maps to the next instance on the ring, so adding or removing
 * an instance remaps only about its share of the keys. An instance that is excluded or above its
 * load bound passes requests to its successors, so that the keys of a dead instance do not overload
 * one neighbor.
 */
export function createRingHash(terms: PolicyTerms): Policy {
  const rings = new Rings();
  return {
    picker(picks) {
      const usable = usableOf(picks);
      return ringHashPicker(usable, rings.next(usable), terms);
    },
  };
}

function ringHashPicker(
  picks: readonly Pick[],
  ring: Ring,
  { random, boundedLoad }: PolicyTerms,
): Picker {
  const { owners } = ring;
  const { length } = owners;
  const bound = new LoadBound(picks, weightsOf(picks), boundedLoad);
  return {
    pick(request) {
      const key = request?.key;
      const exclusion = exclusionIn(request);
      let full: Pick | undefined;
      bound.begin();
      const anywhere = key === undefined && length > 0 ? random.below(length) : 0;
      let at = key === undefined ? anywhere : placeOn(ring, hash32(key));
      for (let steps = 0; steps < length; steps++) {
        const place = owners[at]!;
        const pick = picks[place]!;
        at = at + 1 === length ? 0 : at + 1;
        if (exclusion !== undefined && isExcluded(pick, exclusion)) continue;
        if (bound.hasRoom(place)) return pick;
        full ??= pick;
      }
      return full;
    },
  };
}

/**
 * Number of ring points (virtual nodes) for an instance of typical weight. This keeps shares within
 * about 4% of each other.
 */
const POINTS_EACH = 512;
/**
 * Bounds on the ring size. Fewer points would distribute keys unevenly, and more would make a
 * rebuild take over 10 ms.
 */
const POINTS_MIN = 1024;
const POINTS_MAX = 32_768;
/**
 * The typical weight is rounded to TYPICAL_WEIGHT times a power of TYPICAL_WEIGHT_STEP. The steps
 * are coarse so that list changes rarely cross one, which would change every instance's point
 * count.
 */
const USUAL_WEIGHT = 100;
const USUAL_STEP = 16;
const SECOND_SEED = 0x9747b28c;
const HASH_SPACE = 2 ** 32;
/**
 * Upper bound on the number of instances. A 32-bit point and a 21-bit owner index fit into one
 * double, so they can be sorted together.
 */
const OWNER_SPACE = 2 ** 21;

/**
 * A hash ring: 32-bit points, each with the list index of its owner. Point counts depend only on
 * the current list, never on earlier ones, so all clients build the same ring. On a change, only
 * the new points are hashed and sorted, then merged with the retained ones.
 */
export interface Ring {
  /** The hash points, in ascending order. */
  readonly points: Uint32Array;
  readonly owners: Int32Array;
}

/**
 * Returns the index of the first point at or after `hash`, wrapping around at the end of the ring.
 */
export function placeOn({ points }: Ring, hash: number): number {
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
interface Owner {
  readonly hash: number;
  /**
   * Second hash of the ID. It breaks ties between equal points and rounds fractional point counts.
   */
  readonly tie: number;
  points: number;
  place: number;
  ring: number;
}

/** Builds each hash ring incrementally from the previous one. */
export class Rings {
  readonly #owners = new WeakMap<Load, Owner>();
  #latest: Ring = { points: new Uint32Array(), owners: new Int32Array() };
  /** Sequence number of the latest ring. */
  #ring = 0;
  /** Number of endpoints in the latest ring. */
  #places = 0;

  next(picks: readonly Pick[]): Ring {
    const owners = picks.map((pick) => this.#ownerOf(pick));
    const shares = sharesOf(picks);
    const stay = new Int32Array(this.#places).fill(-1);
    const changed: number[] = [];
    let total = 0;
    this.#ring++;
    for (let place = 0; place < owners.length; place++) {
      const owner = owners[place]!;
      if (owner.ring === this.#ring) continue; // Skip a duplicate instance ID.
      const points = Math.max(1, Math.floor(shares[place]! + owner.tie / HASH_SPACE));
      if (owner.ring === this.#ring - 1 && owner.points === points) stay[owner.place] = place;
      else changed.push(place);
      owner.points = points;
      owner.place = place;
      owner.ring = this.#ring;
      total += points;
    }
    const ring = merge({ ring: this.#latest, stay, added: pointsOf(owners, changed), total });
    settleTies(ring, owners);
    this.#places = picks.length;
    this.#latest = ring;
    return ring;
  }

  #ownerOf({ instance: { id }, load }: Pick): Owner {
    let owner = this.#owners.get(load);
    if (owner === undefined) {
      owner = { hash: hash32(id), tie: hash32(id, SECOND_SEED), points: 0, place: 0, ring: -1 };
      this.#owners.set(load, owner);
    }
    return owner;
  }
}

/**
 * Returns the fractional number of ring points for each endpoint. The caller rounds them by ID
 * hash, so all clients get the same result.
 */
function sharesOf(picks: readonly Pick[]): Float64Array {
  const weights = weightsOf(picks);
  const largest = largestOf(picks) || USUAL_WEIGHT;
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  const mean = (largest * total) / weights.length;
  const scale = Math.max(
    Math.min((POINTS_EACH * largest) / usualWeight(mean), POINTS_MAX / total),
    POINTS_MIN / total,
  );
  return weights.map((weight) => weight * scale);
}

function usualWeight(mean: number): number {
  const steps = Math.round(Math.log2(mean / USUAL_WEIGHT) / Math.log2(USUAL_STEP));
  return USUAL_WEIGHT * USUAL_STEP ** steps;
}

/**
 * Generates the points of the owners at `indexes`, each packed as point * OWNER_SPACE + owner
 * index, in ascending order.
 */
function pointsOf(owners: readonly Owner[], places: readonly number[]): Float64Array {
  const count = places.reduce((sum, place) => sum + owners[place]!.points, 0);
  const sorted = new Float64Array(count);
  let at = 0;
  for (const place of places) {
    const { hash, tie, points } = owners[place]!;
    for (let number = 0; number < points; number++) {
      sorted[at++] = mix(hash ^ Math.imul(number, 0x9e3779b1), tie) * OWNER_SPACE + place;
    }
  }
  return sorted.sort();
}

interface Change {
  readonly ring: Ring;
  /** Maps each old endpoint index to its new index, or to -1 if its points are dropped. */
  readonly stay: Int32Array;
  readonly added: Float64Array;
  /** Total number of points after the change. */
  readonly total: number;
}

function merge({ ring, stay, added, total }: Change): Ring {
  const points = new Uint32Array(total);
  const owners = new Int32Array(total);
  let at = 0;
  let next = 0;
  const add = (before: number): void => {
    for (; next < added.length && added[next]! < before; next++) {
      points[at] = Math.floor(added[next]! / OWNER_SPACE);
      owners[at++] = added[next]! % OWNER_SPACE;
    }
  };
  for (let old = 0; old < ring.points.length; old++) {
    const owner = stay[ring.owners[old]!]!;
    if (owner < 0) continue;
    add(ring.points[old]! * OWNER_SPACE);
    points[at] = ring.points[old]!;
    owners[at++] = owner;
  }
  add(Number.POSITIVE_INFINITY);
  return { points, owners };
}

/**
 * Orders equal points by their owners' ID hashes, so that the ring does not depend on list order.
 */
function settleTies({ points, owners }: Ring, all: readonly Owner[]): void {
  const tieAt = (at: number): number => all[owners[at]!]!.tie;
  for (let end = 1; end < points.length; end++) {
    for (let at = end; at > 0 && points[at] === points[at - 1]; at--) {
      if (tieAt(at - 1) <= tieAt(at)) break;
      const owner = owners[at]!;
      owners[at] = owners[at - 1]!;
      owners[at - 1] = owner;
    }
  }
}

/**
 * A 64-bit hash of an instance ID. With only 32 bits, one of two colliding IDs would never get the
 * higher score.
 */
interface IdHash {
  readonly low: number;
  readonly high: number;
}

/**
 * Creates the rendezvous (highest random weight) policy. Each key has a score for each instance,
 * and the highest score wins. A list change remaps the minimum number of keys: those of a removed
 * instance, or the share of a new one. Scores are weighted (-w / ln h) and load is bounded. Each
 * pick costs one hash mix per instance.
 */
export function createRendezvous(terms: PolicyTerms): Policy {
  const hashes = new WeakMap<Load, IdHash>();
  return {
    picker(picks) {
      const usable = usableOf(picks);
      return rendezvousPicker(usable, hashesOf(usable, hashes), terms);
    },
  };
}

/**
 * Returns the ID hashes as interleaved (low, high) pairs. Hashes are cached, so each ID is hashed
 * only once.
 */
function hashesOf(picks: readonly Pick[], known: WeakMap<Load, IdHash>): Int32Array {
  const hashes = new Int32Array(picks.length * 2);
  for (let i = 0; i < picks.length; i++) {
    const { instance, load } = picks[i]!;
    let hash = known.get(load);
    if (hash === undefined) {
      hash = { low: hash32(instance.id), high: hash32(instance.id, SECOND_SEED) };
      known.set(load, hash);
    }
    hashes[i * 2] = hash.low;
    hashes[i * 2 + 1] = hash.high;
  }
  return hashes;
}

function rendezvousPicker(
  picks: readonly Pick[],
  hashes: Int32Array,
  { random, boundedLoad }: PolicyTerms,
): Picker {
  const weights = weightsOf(picks);
  const isEven = areEqual(weights);
  const bound = new LoadBound(picks, weights, boundedLoad);
  const scoreOf = (key: number, place: number): number => {
    const hash = mix(key ^ hashes[2 * place]!, hashes[2 * place + 1]!);
    return isEven ? hash : -weights[place]! / Math.log((hash + 0.5) / HASH_SPACE);
  };
  /**
   * Returns the index of the highest-scoring endpoint below its load bound or, if all are full, of
   * the highest-scoring eligible one.
   */
  const find = (key: number, exclusion: Exclusion | undefined): number => {
    let best = -1;
    let bestScore = Number.NEGATIVE_INFINITY;
    let full = -1;
    let fullScore = Number.NEGATIVE_INFINITY;
    for (let place = 0; place < picks.length; place++) {
      const score = scoreOf(key, place);
      if (score < bestScore) continue;
      // Break ties by instance ID, so that the result does not depend on list order.
      if (score === bestScore && picks[place]!.instance.id > picks[best]!.instance.id) continue;
      if (exclusion !== undefined && isExcluded(picks[place]!, exclusion)) continue;
      if (bound.hasRoom(place)) {
        best = place;
        bestScore = score;
      } else if (score > fullScore) {
        full = place;
        fullScore = score;
      }
    }
    return best < 0 ? full : best;
  };
  return {
    pick(request) {
      const key = request?.key;
      bound.begin();
      const hash = key === undefined ? random.below(HASH_SPACE) : hash32(key);
      return picks[find(hash, exclusionIn(request))];
    },
  };
}

/**
 * The total in-flight count is recomputed after this many picks per instance, which bounds how
 * stale it can be.
 */
const STALE_SHARE = 1 / 16;

/**
 * Implements consistent hashing with bounded loads. An instance accepts at most a configured
 * percentage of the weighted mean of in-flight requests, rounded up; further requests go to the
 * next instance. The total is recomputed only periodically, which is cheap and keeps the error in
 * the mean small.
 */
class LoadBound {
  readonly #picks: readonly Pick[];
  readonly #weights: Float64Array;
  readonly #percent: number;
  readonly #totalWeight: number;
  #active = 0;
  #picksSinceCount = Number.POSITIVE_INFINITY;

  constructor(picks: readonly Pick[], weights: Float64Array, percent: number) {
    this.#picks = picks;
    this.#weights = weights;
    this.#percent = percent;
    this.#totalWeight = weights.reduce((sum, weight) => sum + weight, 0);
  }

  /** Counts a pick. Must be called at the start of every pick. */
  begin(): void {
    this.#picksSinceCount++;
  }

  /**
   * Returns true if the endpoint can take one more request. An idle endpoint always can, because
   * the bound is rounded up.
   */
  hasRoom(place: number): boolean {
    const { active } = this.#picks[place]!.load;
    if (active <= 0 || this.#percent === Number.POSITIVE_INFINITY) return true;
    if (this.#picksSinceCount > this.#picks.length * STALE_SHARE) this.#count();
    const mean = ((this.#active + 1) * this.#weights[place]!) / this.#totalWeight;
    return active < Math.ceil((mean * this.#percent) / 100);
  }

  #count(): void {
    let active = 0;
    for (const { load } of this.#picks) active += load.active;
    this.#active = active;
    this.#picksSinceCount = 0;
  }
}
