/**
 * The interfaces of client-side balancing: what may be picked goes in, an immutable picker comes out. A
 * policy keeps what must survive from one picker to the next; a picker only chooses. Zones, slow start,
 * health and panic are decided before: a policy sees no more than picks and their weights. Pure: randomness
 * and time are passed in.
 */

import type { Random } from '../../lib/environment.js';
import type { Instance } from '../../model/instance.js';
import type { Load } from './loads.js';

/** What may be picked. `weight`: effective and finite, > 0 unless all are 0. */
export interface Pick {
  readonly instance: Instance;
  readonly load: Load;
  readonly weight: number;
}

export interface PickRequest {
  /** Ids not to pick. */
  readonly exclude?: readonly string[] | undefined;
  /** Only `ring-hash` and `rendezvous` use it: equal keys go to the same instance. */
  readonly key?: string | undefined;
}

export interface Picker {
  /** undefined when nothing is left to pick. */
  pick(request?: PickRequest): Pick | undefined;
}

export interface Policy {
  /** `picks`: in the order of joining. The picker before it is not used any more. */
  picker(picks: readonly Pick[]): Picker;
}

export interface PolicyTerms {
  readonly random: Random;
  /** Monotonic. */
  readonly nowMs: () => number;
  /** Per cent of the mean load; Infinity: not bounded. */
  readonly boundedLoad: number;
}

export type PolicyFactory = (terms: PolicyTerms) => Policy;
