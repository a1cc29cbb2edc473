/** Decides how long the mirror keeps the copy of an instance that its source no longer lists. */

import { MIRROR_MASS_LOSS_GRACE_MS } from '../../../common/model/client-limits.js';
import { isHealthy } from '../../../common/model/instance.js';
import {
  MASS_DISCONNECT_SESSIONS_MIN,
  MASS_DISCONNECT_SHARE,
} from '../../../common/model/limits.js';
import type { SourceInstance } from './source-interface.js';

/** Instance specs by catalog path. */
export type Specs = ReadonlyMap<string, SourceInstance>;

interface MissingInstance {
  /** When the instance is removed if it has not reappeared. */
  readonly removeAtMs: number;
  readonly isRetained: boolean;
}

interface UpdateContext {
  readonly nowMs: number;
  /** Whether this is the first list since the source was connected or reconnected. */
  readonly isFirst: boolean;
  /** How long a missing instance has to reappear before it is removed. */
  readonly graceMs: number;
}

/**
 * The desired state of the mirror: the source instances that should be registered. It performs no
 * I/O. A missing instance has no grace period while another of its service is UP, because it may be
 * about to stop. Otherwise it gets a short one, because servers re-register after a reconnect, and a
 * longer one if the loss is more likely a failure of the source. Until the first source update, the
 * existing copies are the desired state.
 */
export class DesiredInstances {
  #specs: Map<string, SourceInstance>;
  /** Instances that the source no longer lists but that are still within their grace period. */
  readonly #missing = new Map<string, MissingInstance>();

  constructor(existingSpecs: Specs) {
    this.#specs = new Map(existingSpecs);
  }

  get specs(): Specs {
    return this.#specs;
  }

  /**
   * Number of missing instances that have the longer grace period, because their loss may be a
   * failure of the source.
   */
  get retained(): number {
    return [...this.#missing.values()].filter(({ isRetained }) => isRetained).length;
  }

  /** Applies a list of the source. The instances that it lacks stay until `expireMissing`. */
  replace(sourceSpecs: Specs, { nowMs, isFirst, graceMs }: UpdateContext): void {
    const missingSpecs = [...this.#specs].filter(([path]) => !sourceSpecs.has(path));
    const newlyMissing = missingSpecs.filter(([path]) => !this.#missing.has(path));
    const isMassLoss =
      newlyMissing.length >= MASS_DISCONNECT_SESSIONS_MIN &&
      newlyMissing.length > this.#specs.size * MASS_DISCONNECT_SHARE;
    const isRetained = isFirst || isMassLoss;
    const removeAtMs = nowMs + (isRetained ? MIRROR_MASS_LOSS_GRACE_MS : graceMs);
    for (const [path] of newlyMissing) this.#missing.set(path, { removeAtMs, isRetained });
    const upSpecs = [...sourceSpecs.values()].filter(isHealthy);
    const availableServices = new Set(upSpecs.map(({ service }) => service));
    for (const [path, { service }] of missingSpecs)
      if (availableServices.has(service))
        this.#missing.set(path, { removeAtMs: nowMs, isRetained: false });
    for (const path of sourceSpecs.keys()) this.#missing.delete(path);
    this.#specs = new Map([...sourceSpecs, ...missingSpecs]);
  }

  /**
   * Removes the instances whose grace period has expired. Returns the time until the next one
   * expires.
   */
  expireMissing(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [path, { removeAtMs }] of this.#missing) {
      nextMs = removeAtMs > nowMs ? Math.min(nextMs, removeAtMs - nowMs) : nextMs;
      if (removeAtMs > nowMs) continue;
      this.#missing.delete(path);
      this.#specs.delete(path);
    }
    return nextMs;
  }
}
