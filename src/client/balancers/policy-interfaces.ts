/**
 * Interfaces for client-side load balancing. A policy takes a list of weighted endpoints and
 * returns an immutable picker. The policy holds any state that must outlive a picker; the picker
 * only selects. Zones, slow start, health and panic mode are applied earlier, so a policy sees only
 * endpoints and weights. Randomness and time are injected.
 */

import type { Random } from '../../common/lib/environment.js';
import type { Instance } from '../../common/model/instance.js';
import type { Load } from './load-tracker.js';

/**
 * An instance that a picker can select, with its load. `weight` is the finite effective weight,
 * which is positive unless all weights are 0.
 */
export interface WeightedEndpoint {
  readonly instance: Instance;
  readonly load: Load;
  readonly weight: number;
}

export interface PickRequest {
  /** IDs of instances to exclude from the pick. */
  readonly exclude?: readonly string[] | undefined;
  /**
   * Hash key for `ring-hash`, which sends equal keys to the same instance. Other
   * policies ignore it.
   */
  readonly key?: string | undefined;
}

export interface Picker {
  /** Selects an endpoint, or returns undefined if none is eligible. */
  pick(request?: PickRequest): WeightedEndpoint | undefined;
}

export interface Policy {
  /**
   * Builds a picker for the endpoints, which are in registration order. The previous picker must no
   * longer be used.
   */
  createPicker(endpoints: readonly WeightedEndpoint[]): Picker;
}

export interface PolicyOptions {
  readonly random: Random;
  /** Returns the current monotonic time in milliseconds. */
  readonly nowMs: () => number;
  /** Maximum load of an instance as a percentage of the mean load, or Infinity for no bound. */
  readonly boundedLoad: number;
  /** Returns whether the instance with this ID has a shared penalty in one comparison. */
  readonly hasSharedPenalty?: ((id: string) => boolean) | undefined;
}

export type PolicyFactory = (options: PolicyOptions) => Policy;
