/**
 * Weighted random sampling in constant time, using the alias method. Each column holds at most two
 * candidates, so a sample takes one column lookup and one comparison. Endpoints with a zero,
 * negative or NaN weight are never chosen, unless all endpoints have such weights.
 */
import type { Random } from '../../common/lib/environment.js';
import type { PickRequest, WeightedEndpoint } from './policy-interfaces.js';
import { ShuffledRounds } from './shuffled-rounds.js';

/** Resolution of the random numbers used for alias thresholds and cumulative weight searches. */
const SCALE = 2 ** 30;
/** Maximum ratio between two weights, so that sums stay finite and no weight rounds to zero. */
const RATIO_MAX = 2 ** 30;
/** Exclusion lists up to this length are searched linearly. Longer ones are converted to a Set. */
const LINEAR_SEARCH_MAX = 8;

/** Returns the endpoints with a positive weight, or all endpoints if none has one. */
export function filterPositiveWeight(
  endpoints: readonly WeightedEndpoint[],
): readonly WeightedEndpoint[] {
  if (endpoints.every(({ weight }) => weight > 0)) return endpoints;
  const usableEndpoints = endpoints.filter(({ weight }) => weight > 0);
  return usableEndpoints.length > 0 ? usableEndpoints : endpoints;
}

/**
 * Returns the weights scaled so that all are positive and the largest is 1. The input must come
 * from `filterPositiveWeight`.
 */
export function normalizeWeights(usableEndpoints: readonly WeightedEndpoint[]): Float64Array {
  const weights = new Float64Array(usableEndpoints.length).fill(1);
  const maxWeight = getMaxWeight(usableEndpoints);
  if (maxWeight === 0) return weights;
  for (let i = 0; i < usableEndpoints.length; i++) {
    weights[i] = Math.min(1, Math.max(usableEndpoints[i]!.weight / maxWeight, 1 / RATIO_MAX));
  }
  return weights;
}

/** Returns the largest weight, capped to a finite value, or 0 if no weight is positive. */
export function getMaxWeight(endpoints: readonly WeightedEndpoint[]): number {
  let maxWeight = 0;
  for (const { weight } of endpoints) if (weight > maxWeight) maxWeight = weight;
  return Math.min(maxWeight, Number.MAX_SAFE_INTEGER);
}

function haveEqualWeights(endpoints: readonly WeightedEndpoint[]): boolean {
  for (let i = 1; i < endpoints.length; i++)
    if (endpoints[i]!.weight !== endpoints[0]!.weight) return false;
  return true;
}

function areEqual(weights: Float64Array): boolean {
  return weights.every((weight) => weight === weights[0]);
}

/**
 * Returns a function that samples an index by weight. `weights` must be non-empty and come from
 * `normalizeWeights`.
 */
export function createAliasSampler(weights: Float64Array, random: Random): () => number {
  const count = weights.length;
  if (areEqual(weights)) return () => random.below(count);
  const { thresholds, aliases } = buildAliasTable(weights);
  return () => {
    const column = random.below(count);
    return random.below(SCALE) < thresholds[column]! ? column : aliases[column]!;
  };
}

/**
 * Builds the alias table. A random number below a column's threshold (out of SCALE) selects the
 * column's own index; any other selects its alias.
 */
function buildAliasTable(weights: Float64Array) {
  const total = weights.reduce((sum, weight) => sum + weight, 0);
  const shares = weights.map((weight) => (weight * weights.length) / total);
  const thresholds = new Uint32Array(weights.length).fill(SCALE);
  const aliases = Int32Array.from(weights, (_, i) => i);
  const underfullColumns: number[] = [];
  const overfullColumns: number[] = [];
  for (let i = 0; i < shares.length; i++)
    (shares[i]! < 1 ? underfullColumns : overfullColumns).push(i);
  while (underfullColumns.length > 0 && overfullColumns.length > 0) {
    const smallIndex = underfullColumns.pop()!;
    const largeIndex = overfullColumns.pop()!;
    thresholds[smallIndex] = Math.max(1, Math.round(shares[smallIndex]! * SCALE));
    aliases[smallIndex] = largeIndex;
    shares[largeIndex] = shares[largeIndex]! + shares[smallIndex]! - 1;
    (shares[largeIndex]! < 1 ? underfullColumns : overfullColumns).push(largeIndex);
  }
  return { thresholds, aliases };
}

/** IDs of instances to exclude from a pick: an array if there are few, otherwise a Set. */
export type Exclusion = readonly string[] | ReadonlySet<string>;

export function isExcluded({ instance }: WeightedEndpoint, exclusion: Exclusion): boolean {
  return exclusion instanceof Set
    ? exclusion.has(instance.id)
    : (exclusion as readonly string[]).includes(instance.id);
}

/**
 * Number of random samples to try before falling back to a linear search for an endpoint that is
 * not excluded.
 */
const SAMPLE_ATTEMPTS_MAX = 4;

/**
 * Samples endpoints from a fixed list by weight, skipping excluded ones. This takes constant time
 * if few are excluded. Otherwise it falls back to a linear search, which always finds a remaining
 * endpoint.
 */
export class WeightedSampler {
  readonly endpoints: readonly WeightedEndpoint[];
  /** Undefined if all weights are equal. */
  readonly #weights: Float64Array | undefined;
  readonly #random: Random;
  /** Samples an index by weight. Undefined if there are fewer than two endpoints. */
  readonly #sampleIndex: (() => number) | undefined;
  #rounds: ShuffledRounds | undefined;

  constructor(endpoints: readonly WeightedEndpoint[], random: Random) {
    const isUniform = haveEqualWeights(endpoints);
    this.endpoints = isUniform ? endpoints : filterPositiveWeight(endpoints);
    const { length } = this.endpoints;
    this.#weights = isUniform ? undefined : normalizeWeights(this.endpoints);
    this.#random = random;
    if (length < 2) return;
    this.#sampleIndex = this.#weights
      ? createAliasSampler(this.#weights, random)
      : () => random.below(length);
  }

  /** Returns the normalized weight of an endpoint. All are positive and the largest is 1. */
  weightAt(index: number): number {
    return this.#weights?.[index] ?? 1;
  }

  /** Returns the index of a sampled endpoint, or -1 if none is eligible. */
  sample(exclusion?: Exclusion): number {
    if (exclusion !== undefined) return this.#sampleExcluding(exclusion);
    return this.#sampleIndex === undefined ? this.endpoints.length - 1 : this.#sampleIndex();
  }

  /** Like `sample`, but samples endpoints of equal weight in rounds, without replacement. */
  sampleInRounds(exclusion?: Exclusion): number {
    const { length } = this.endpoints;
    if (exclusion !== undefined || this.#weights !== undefined || length < 2)
      return this.sample(exclusion);
    this.#rounds ??= new ShuffledRounds(length, this.#random);
    return this.#rounds.next();
  }

  /** Leaves an endpoint out of its next rounds. */
  skip(index: number): void {
    this.#rounds?.skip(index);
  }

  /**
   * Returns a uniformly random index other than `index`. Returns `index` itself if there is no
   * other endpoint or the sampled one is excluded.
   */
  sampleOther(index: number, exclusion: Exclusion | undefined): number {
    const { length } = this.endpoints;
    if (length < 2) return index;
    const randomIndex = this.#random.below(length - 1);
    const otherIndex = randomIndex < index ? randomIndex : randomIndex + 1;
    return exclusion !== undefined && isExcluded(this.endpoints[otherIndex]!, exclusion)
      ? index
      : otherIndex;
  }

  #sampleExcluding(exclusion: Exclusion): number {
    for (
      let attempts = 0;
      attempts < SAMPLE_ATTEMPTS_MAX && this.endpoints.length > 0;
      attempts++
    ) {
      const index = this.sample();
      if (!isExcluded(this.endpoints[index]!, exclusion)) return index;
    }
    return this.#searchExcluding(exclusion);
  }

  #searchExcluding(exclusion: Exclusion): number {
    const { endpoints } = this;
    let total = 0;
    for (let i = 0; i < endpoints.length; i++) {
      if (!isExcluded(endpoints[i]!, exclusion)) total += this.weightAt(i);
    }
    let remainingWeight = total * (this.#random.below(SCALE) / SCALE);
    let foundIndex = -1;
    for (let i = 0; i < endpoints.length && remainingWeight >= 0; i++) {
      if (isExcluded(endpoints[i]!, exclusion)) continue;
      remainingWeight -= this.weightAt(i);
      foundIndex = i;
    }
    return foundIndex;
  }
}

export function getExclusion(request: PickRequest | undefined): Exclusion | undefined {
  const exclude = request?.exclude;
  if (exclude === undefined || exclude.length === 0) return undefined;
  return exclude.length > LINEAR_SEARCH_MAX ? new Set(exclude) : exclude;
}
