/** The same key on the same instance, by points on a ring or by scores. Pure. */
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
 * Consistent hashing: a key's instance is the next on the ring, and a change of the list moves about its share
 * of the keys. An instance that has more than its bounded load passes requests on to those after it, so that
 * a dead one's keys do not fall on one neighbour; so does an excluded one. Pure.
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

/** Points of an instance of the usual weight: shares differ by some 4 %. */
const POINTS_EACH = 512;
/** Fewer of them would share unevenly; more would make a change of the list cost more than 10 ms. */
const POINTS_MIN = 1024;
const POINTS_MAX = 32_768;
/**
 * What weight is usual, in steps so coarse that hardly any change of the list reaches the next: with it,
 * everybody's points change.
 */
const USUAL_WEIGHT = 100;
const USUAL_STEP = 16;
const SECOND_SEED = 0x9747b28c;
const HASH_SPACE = 2 ** 32;
/** More instances than a list ever has: a point and its owner fit into a double, to be sorted as one. */
const OWNER_SPACE = 2 ** 21;

/**
 * Points in 32 bits, each with its owner's place in the list. Who has how many points depends on the list alone, never on what it
 * was before: all clients see the same ring. A change merges what is new into what stays; only new points are hashed and sorted.
 */
export interface Ring {
  /** Ascending. */
  readonly points: Uint32Array;
  readonly owners: Int32Array;
}

/** The first point at or after `hash`, around the end. */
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

/** An instance, across rings. */
interface Owner {
  readonly hash: number;
  /** Decides between equal points, and on the rest of a share. */
  readonly tie: number;
  points: number;
  place: number;
  ring: number;
}

/** Makes one ring after the other. */
export class Rings {
  readonly #owners = new WeakMap<Load, Owner>();
  #latest: Ring = { points: new Uint32Array(), owners: new Int32Array() };
  /** Numbers the rings. */
  #ring = 0;
  /** Places in the latest. */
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
      if (owner.ring === this.#ring) continue; // The same id twice.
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

/** Points that each is to have; their fractions are settled by chance, the same for everyone. */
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

/** Of those at `places`: point × OWNER_SPACE + owner, sorted. */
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
  /** By old place: the new one, or -1. */
  readonly stay: Int32Array;
  readonly added: Float64Array;
  /** Points afterwards. */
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

/** Equal points in an order that depends on the ids alone. */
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

/** Of an id. 32 bits are not enough: of two ids that share them one would never have the higher score. */
interface IdHash {
  readonly low: number;
  readonly high: number;
}

/**
 * Rendezvous hashing: each key has a score for each instance, and the highest takes it. A change of the list
 * moves the least that is possible: the leaver's keys, or the joiner's share. By weight (−w / ln h), with
 * bounded load; costs a mix of two hashes per instance and pick. Pure.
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

/** Low and high of each in turn. Ids are hashed once. */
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
  /** The highest score of those with room; else of all that may be picked. */
  const find = (key: number, exclusion: Exclusion | undefined): number => {
    let best = -1;
    let bestScore = Number.NEGATIVE_INFINITY;
    let full = -1;
    let fullScore = Number.NEGATIVE_INFINITY;
    for (let place = 0; place < picks.length; place++) {
      const score = scoreOf(key, place);
      if (score < bestScore) continue;
      // Among equal scores the id decides, so that the order of the list does not.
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

/** The sum is at most this share of the instances, in requests, behind. */
const STALE_SHARE = 1 / 16;

/**
 * Bounded load (consistent hashing with bounded loads): an instance takes no more than a set share above the
 * mean of requests under way by weight, rounded up; then the next in line does. Pure. The sum of requests
 * under way is counted anew once in so many picks that the count is cheap and the mean off by little.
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

  /** At each pick, first. */
  begin(): void {
    this.#picksSinceCount++;
  }

  /** For one more request. Whoever has none has room: the bound is rounded up. */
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
