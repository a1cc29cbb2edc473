/** Helpers for balancer tests: pick lists, seeded randomness and pick statistics. */
import type {
  Picker,
  PickRequest,
  PolicyOptions,
  WeightedEndpoint,
} from '../../../../src/client/balancers/balancer.js';
import { LoadTracker } from '../../../../src/client/balancers/loads.js';
import type { Random } from '../../../../src/lib/environment.js';
import { instance } from '../../../support/instance.js';

/** Returns a seeded pseudo-random generator, so that test failures are reproducible. */
export function seeded(seed = 1): Random {
  let state = seed;
  return {
    below(bound) {
      state = (state + 0x6d2b79f5) | 0;
      let mixed = Math.imul(state ^ (state >>> 15), state | 1);
      mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
      return Math.floor((((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32) * bound);
    },
  };
}

export function terms(changed: Partial<PolicyOptions> = {}): PolicyOptions {
  return { random: seeded(), nowMs: () => 0, boundedLoad: Number.POSITIVE_INFINITY, ...changed };
}

/**
 * Builds pick lists that share their load counters, like the successive lists of one service view.
 */
export class Lists {
  readonly loads = new LoadTracker();

  of(weights: Readonly<Record<string, number>>): WeightedEndpoint[] {
    return this.entries(Object.entries(weights));
  }

  /** Builds a pick list from ID and weight pairs. Duplicate IDs are allowed. */
  entries(weights: readonly (readonly [string, number])[]): WeightedEndpoint[] {
    return weights.map(([id, weight]) => {
      return { instance: instance({ id, weight }), load: this.loads.getOrCreate(id), weight };
    });
  }

  equal(count: number, prefix = 'i'): WeightedEndpoint[] {
    return this.entries(numbered(count, prefix).map((id) => [id, 100]));
  }
}

export function numbered(count: number, prefix = 'i'): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`);
}

export function picksOf(weights: Readonly<Record<string, number>>): WeightedEndpoint[] {
  return new Lists().of(weights);
}

export function equals(count: number): WeightedEndpoint[] {
  return new Lists().equal(count);
}

export function idOf(pick: WeightedEndpoint | undefined): string | undefined {
  return pick?.instance.id;
}

export function idsOf(picker: Picker, count: number, request?: PickRequest): string[] {
  return Array.from({ length: count }, () => picker.pick(request)!.instance.id);
}

export function countsOf(picker: Picker, count: number): Map<string, number> {
  const counts = new Map<string, number>();
  for (let i = 0; i < count; i++) {
    const { id } = picker.pick()!.instance;
    counts.set(id, (counts.get(id) ?? 0) + 1);
  }
  return counts;
}

/**
 * Returns how many standard deviations `count` is from the expected value for `trials` random picks
 * with probability `share`.
 */
export function deviations(count: number, trials: number, share: number): number {
  return Math.abs(count - trials * share) / Math.sqrt(trials * share * (1 - share));
}

/** Returns the ID of the instance that the picker selects for each key. */
export function ownersOf(picker: Picker, keys: readonly string[]): Map<string, string> {
  return new Map(keys.map((key) => [key, picker.pick({ key })!.instance.id]));
}

export interface Moved {
  /** Fraction of all keys that moved to another instance. */
  readonly share: number;
  /**
   * Number of keys that moved although neither their old nor their new owner is the changed
   * instance.
   */
  readonly needless: number;
}

export function moved(
  before: ReadonlyMap<string, string>,
  after: ReadonlyMap<string, string>,
  changed: string,
): Moved {
  const keys = [...before.keys()].filter((key) => before.get(key) !== after.get(key));
  const needless = keys.filter((key) => before.get(key) !== changed && after.get(key) !== changed);
  return { share: keys.length / before.size, needless: needless.length };
}
