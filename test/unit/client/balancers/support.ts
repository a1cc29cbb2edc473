/** Helpers for balancer tests: pick lists, seeded randomness and pick statistics. */

import { LoadTracker } from '../../../../src/client/balancers/load-tracker.js';
import type {
  Picker,
  PickRequest,
  PolicyOptions,
  WeightedEndpoint,
} from '../../../../src/client/balancers/policy-interfaces.js';
import type { Random } from '../../../../src/common/lib/environment.js';
import { instance } from '../../../support/builders/instance.js';

/** Returns a seeded pseudo-random generator, so that test failures are reproducible. */
export function seededRandom(seed = 1): Random {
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

export function policyOptions(overrides: Partial<PolicyOptions> = {}): PolicyOptions {
  return {
    random: seededRandom(),
    nowMs: () => 0,
    boundedLoad: Number.POSITIVE_INFINITY,
    ...overrides,
  };
}

/**
 * Builds pick lists that share their load counters, like the successive lists of one service view.
 */
export class PickLists {
  readonly loads = new LoadTracker();

  fromWeights(weights: Readonly<Record<string, number>>): WeightedEndpoint[] {
    return this.fromEntries(Object.entries(weights));
  }

  /** Builds a pick list from ID and weight pairs. Duplicate IDs are allowed. */
  fromEntries(weights: readonly (readonly [string, number])[]): WeightedEndpoint[] {
    return weights.map(([id, weight]) => {
      return { instance: instance({ id, weight }), load: this.loads.getOrCreate(id), weight };
    });
  }

  withEqualWeights(count: number, prefix = 'i'): WeightedEndpoint[] {
    return this.fromEntries(numberedIds(count, prefix).map((id) => [id, 100]));
  }
}

export function numberedIds(count: number, prefix = 'i'): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`);
}

export function weightedPicks(weights: Readonly<Record<string, number>>): WeightedEndpoint[] {
  return new PickLists().fromWeights(weights);
}

export function equalWeightPicks(count: number): WeightedEndpoint[] {
  return new PickLists().withEqualWeights(count);
}

export function getPickedId(pick: WeightedEndpoint | undefined): string | undefined {
  return pick?.instance.id;
}

export function pickIds(picker: Picker, count: number, request?: PickRequest): string[] {
  return Array.from({ length: count }, () => picker.pick(request)!.instance.id);
}

export function countPicks(picker: Picker, count: number): Map<string, number> {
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
export function zScore(count: number, trials: number, share: number): number {
  return Math.abs(count - trials * share) / Math.sqrt(trials * share * (1 - share));
}

/** Returns the ID of the instance that the picker selects for each key. */
export function getKeyOwners(picker: Picker, keys: readonly string[]): Map<string, string> {
  return new Map(keys.map((key) => [key, picker.pick({ key })!.instance.id]));
}

export interface KeyMovement {
  /** Fraction of all keys that moved to another instance. */
  readonly share: number;
  /**
   * Number of keys that moved although neither their old nor their new owner is the changed
   * instance.
   */
  readonly needless: number;
}

export function measureKeyMovement(
  before: ReadonlyMap<string, string>,
  after: ReadonlyMap<string, string>,
  changedId: string,
): KeyMovement {
  const keys = [...before.keys()].filter((key) => before.get(key) !== after.get(key));
  const needless = keys.filter(
    (key) => before.get(key) !== changedId && after.get(key) !== changedId,
  );
  return { share: keys.length / before.size, needless: needless.length };
}
