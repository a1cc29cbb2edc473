/**
 * What is chosen by weight, and how: in constant time by the alias method. Each column holds at most two
 * candidates, so a choice is one column and one comparison. Weights that are no shares (0, negative, NaN)
 * are never chosen, unless all are. Pure.
 */
import type { Random } from '../../lib/environment.js';
import type { Pick, PickRequest } from './balancer.js';

/** Fineness of a comparison within a column, and of a place in the sum of weights. */
const SCALE = 2 ** 30;
/** One instance outweighs another by no more: sums stay finite, and nobody is rounded away. */
const RATIO_MAX = 2 ** 30;
/** An exclusion of more ids is looked up, not searched. */
const SEARCHED_MAX = 8;

/** Those that have a share; all of them when nobody has. */
export function usableOf(picks: readonly Pick[]): readonly Pick[] {
  if (picks.every(({ weight }) => weight > 0)) return picks;
  const usable = picks.filter(({ weight }) => weight > 0);
  return usable.length > 0 ? usable : picks;
}

/** Of `usableOf`: all > 0, the largest 1. */
export function weightsOf(usable: readonly Pick[]): Float64Array {
  const weights = new Float64Array(usable.length).fill(1);
  const largest = largestOf(usable);
  if (largest === 0) return weights;
  for (let i = 0; i < usable.length; i++) {
    weights[i] = Math.min(1, Math.max(usable[i]!.weight / largest, 1 / RATIO_MAX));
  }
  return weights;
}

/** Finite; 0 when nobody has a share. */
export function largestOf(picks: readonly Pick[]): number {
  let largest = 0;
  for (const { weight } of picks) if (weight > largest) largest = weight;
  return Math.min(largest, Number.MAX_SAFE_INTEGER);
}

export function areEqual(weights: Float64Array): boolean {
  return weights.every((weight) => weight === weights[0]);
}

/** Answers how to choose a place, again and again. `weights`: at least one, by `weightsOf`. */
export function choiceBy(weights: Float64Array, random: Random): () => number {
  const count = weights.length;
  if (areEqual(weights)) return () => random.below(count);
  const { thresholds, aliases } = buildColumns(weights);
  return () => {
    const column = random.below(count);
    return random.below(SCALE) < thresholds[column]! ? column : aliases[column]!;
  };
}

/** Below its threshold, out of SCALE, a column has its own candidate; otherwise its alias. */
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

/** Ids not to pick, in the form that is quick to ask. */
export type Exclusion = readonly string[] | ReadonlySet<string>;

export function isExcluded({ instance }: Pick, exclusion: Exclusion): boolean {
  return exclusion instanceof Set
    ? exclusion.has(instance.id)
    : (exclusion as readonly string[]).includes(instance.id);
}

/** Draws before the list is searched. */
const DRAWS_MAX = 4;

/**
 * Drawing from a fixed list by weight, with some left out: in constant time as long as those are few, and by
 * a search of the list otherwise, which finds whoever is left. Pure.
 */
export class Draws {
  readonly picks: readonly Pick[];
  /** By place in `picks`; > 0, the largest 1. */
  readonly weights: Float64Array;
  readonly #random: Random;
  /** Unset: there is no choice. */
  readonly #choose: (() => number) | undefined;

  constructor(picks: readonly Pick[], random: Random) {
    this.picks = usableOf(picks);
    this.weights = weightsOf(this.picks);
    this.#random = random;
    this.#choose = this.picks.length > 1 ? choiceBy(this.weights, random) : undefined;
  }

  /** A place in `picks`; -1 when nobody is left. */
  draw(exclusion?: Exclusion): number {
    if (exclusion !== undefined) return this.#drawExcept(exclusion);
    return this.#choose === undefined ? this.picks.length - 1 : this.#choose();
  }

  /** Any other place than `place`, whatever the weights; `place` when there is none, or it is excluded. */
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
