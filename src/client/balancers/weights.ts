/**
 * Weighted random sampling in constant time, using the alias method. Each column holds at most two
 * candidates, so a sample takes one column lookup and one comparison. Endpoints with a zero,
 * negative or NaN weight are never chosen, unless all endpoints have such weights.
 */
import type { Random } from '../../lib/environment.js';
import type { Pick, PickRequest } from './balancer.js';

/** Resolution of the random numbers used for alias thresholds and cumulative weight searches. */
const SCALE = 2 ** 30;
/** Maximum ratio between two weights, so that sums stay finite and no weight rounds to zero. */
const RATIO_MAX = 2 ** 30;
/** Exclusion lists up to this length are searched linearly. Longer ones are converted to a Set. */
const SEARCHED_MAX = 8;

/** Returns the endpoints with a positive weight, or all endpoints if none has one. */
export function usableOf(picks: readonly Pick[]): readonly Pick[] {
  if (picks.every(({ weight }) => weight > 0)) return picks;
  const usable = picks.filter(({ weight }) => weight > 0);
  return usable.length > 0 ? usable : picks;
}

/**
 * Returns the weights scaled so that all are positive and the largest is 1. The input must come
 * from `filterPositiveWeight`.
 */
export function weightsOf(usable: readonly Pick[]): Float64Array {
  const weights = new Float64Array(usable.length).fill(1);
  const largest = largestOf(usable);
  if (largest === 0) return weights;
  for (let i = 0; i < usable.length; i++) {
    weights[i] = Math.min(1, Math.max(usable[i]!.weight / largest, 1 / RATIO_MAX));
  }
  return weights;
}

/** Returns the largest weight, capped to a finite value, or 0 if no weight is positive. */
export function largestOf(picks: readonly Pick[]): number {
  let largest = 0;
  for (const { weight } of picks) if (weight > largest) largest = weight;
  return Math.min(largest, Number.MAX_SAFE_INTEGER);
}

export function areEqual(weights: Float64Array): boolean {
  return weights.every((weight) => weight === weights[0]);
}

/**
 * Returns a function that samples an index by weight. `weights` must be non-empty and come from
 * `normalizeWeights`.
 */
export function choiceBy(weights: Float64Array, random: Random): () => number {
  const count = weights.length;
  if (areEqual(weights)) return () => random.below(count);
  const { thresholds, aliases } = buildColumns(weights);
  return () => {
    const column = random.below(count);
    return random.below(SCALE) < thresholds[column]! ? column : aliases[column]!;
  };
}

/**
 * Builds the alias table. A random number below a column's threshold (out of SCALE) selects the
 * column's own index; any other selects its alias.
 */
function buildColumns(weights: Float64Array) {
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  const shares = weights.map((weight) => (weight * weights.length) / total);
  const thresholds = new Uint32Array(weights.length).fill(SCALE);
  const aliases = Int32Array.from(weights, (_, i) => i);
  const small: number[] = [];
  const large: number[] = [];
  for (let i = 0; i < shares.length; i++) (shares[i]! < 1 ? small : large).push(i);
  while (small.length > 0 && large.length > 0) {
    const poor = small.pop()!;
    const rich = large.pop()!;
    thresholds[poor] = Math.max(1, Math.round(shares[poor]! * SCALE));
    aliases[poor] = rich;
    shares[rich] = shares[rich]! + shares[poor]! - 1;
    (shares[rich]! < 1 ? small : large).push(rich);
  }
  return { thresholds, aliases };
}

/** IDs of instances to exclude from a pick: an array if there are few, otherwise a Set. */
export type Exclusion = readonly string[] | ReadonlySet<string>;

export function isExcluded({ instance }: Pick, exclusion: Exclusion): boolean {
  return exclusion instanceof Set
    ? exclusion.has(instance.id)
    : (exclusion as readonly string[]).includes(instance.id);
}

/**
 * Number of random samples to try before falling back to a linear search for an endpoint that is
 * not excluded.
 */
const DRAWS_MAX = 4;

/**
 * Samples endpoints from a fixed list by weight, skipping excluded ones. This takes constant time
 * if few are excluded. Otherwise it falls back to a linear search, which always finds a remaining
 * endpoint.
 */
export class Draws {
  readonly picks: readonly Pick[];
  /** Normalized weight of each endpoint, by index. All are positive and the largest is 1. */
  readonly weights: Float64Array;
  readonly #random: Random;
  /** Samples an index by weight. Undefined if there are fewer than two endpoints. */
  readonly #choose: (() => number) | undefined;

  constructor(picks: readonly Pick[], random: Random) {
    this.picks = usableOf(picks);
    this.weights = weightsOf(this.picks);
    this.#random = random;
    this.#choose = this.picks.length > 1 ? choiceBy(this.weights, random) : undefined;
  }

  /** Returns the index of a sampled endpoint, or -1 if none is eligible. */
  draw(exclusion?: Exclusion): number {
    if (exclusion !== undefined) return this.#drawExcept(exclusion);
    return this.#choose === undefined ? this.picks.length - 1 : this.#choose();
  }

  /**
   * Returns a uniformly random index other than `index`. Returns `index` itself if there is no
   * other endpoint or the sampled one is excluded.
   */
  other(place: number, exclusion: Exclusion | undefined): number {
    const { length } = this.picks;
    if (length < 2) return place;
    const drawn = this.#random.below(length - 1);
    const other = drawn < place ? drawn : drawn + 1;
    return exclusion !== undefined && isExcluded(this.picks[other]!, exclusion) ? place : other;
  }

  #drawExcept(exclusion: Exclusion): number {
    for (let draws = 0; draws < DRAWS_MAX && this.picks.length > 0; draws++) {
      const place = this.draw();
      if (!isExcluded(this.picks[place]!, exclusion)) return place;
    }
    return this.#searchExcept(exclusion);
  }

  #searchExcept(exclusion: Exclusion): number {
    const { picks, weights } = this;
    let total = 0;
    for (let i = 0; i < picks.length; i++) {
      if (!isExcluded(picks[i]!, exclusion)) total += weights[i]!;
    }
    let rest = total * (this.#random.below(SCALE) / SCALE);
    let found = -1;
    for (let i = 0; i < picks.length && rest >= 0; i++) {
      if (isExcluded(picks[i]!, exclusion)) continue;
      rest -= weights[i]!;
      found = i;
    }
    return found;
  }
}

export function exclusionIn(request: PickRequest | undefined): Exclusion | undefined {
  const exclude = request?.exclude;
  if (exclude === undefined || exclude.length === 0) return undefined;
  return exclude.length > SEARCHED_MAX ? new Set(exclude) : exclude;
}
