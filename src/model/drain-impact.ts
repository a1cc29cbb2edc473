/** The impact on a service of taking some of its instances out of rotation. */
import { type Instance, isHealthy } from './instance.js';

export interface DrainImpact {
  readonly service: string;
  /** Number of healthy instances before the action. */
  readonly up: number;
  /** Number of healthy instances after the action. */
  readonly remaining: number;
}

/** `instances` are those of the service. `names` may include instances of other services. */
export function computeDrainImpact(
  service: string,
  instances: readonly Instance[],
  names: readonly Pick<Instance, 'service' | 'id'>[],
): DrainImpact {
  const removedIds = new Set(names.filter((name) => name.service === service).map(({ id }) => id));
  const healthyInstances = instances.filter(isHealthy);
  const remaining = healthyInstances.filter(({ id }) => !removedIds.has(id)).length;
  return { service, up: healthyInstances.length, remaining };
}

/** Returns whether the action removes the last UP instance, which the operator must confirm. */
export function leavesNoneUp({ up, remaining }: DrainImpact): boolean {
  return up > 0 && remaining === 0;
}
