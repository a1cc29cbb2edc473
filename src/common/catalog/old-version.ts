/** Determines the old version of a traffic split, for the CLI and the web UI alike. Pure. */

import type { Instance, RememberedSuspect } from '../model/instance.js';
import type { SettingsWithRelease } from '../model/release.js';
import type { Split, Version } from '../model/split.js';
import { isRoutable, route } from './routing.js';
import { getNamedSide, getTagValue } from './traffic-split.js';
import { getVersionPolicy, hasActiveVersion } from './version-policy.js';

export interface ServiceVersions {
  readonly settings: SettingsWithRelease;
  readonly instances: readonly Instance[];
  /** The instances that timed out, whether or not they are also listed in `instances`. */
  readonly suspects: readonly RememberedSuspect[];
}

/** Returns the tag's other values on the instances meant to have traffic, most frequent first. */
export function listOtherValuesInUse(
  { instances, suspects, settings }: ServiceVersions,
  { tag, value }: Version,
): string[] {
  const policy = getVersionPolicy(settings.release);
  const routed = new Set(route(instances, policy).endpoints);
  const inUse = [...instances, ...suspects.map(({ instance }) => instance)].filter(
    (it) => hasActiveVersion(it, policy) || routed.has(it),
  );
  const groups = [...Map.groupBy(inUse, (instance) => getTagValue(instance, tag))];
  return groups
    .sort(([, a], [, b]) => b.length - a.length)
    .flatMap(([other]) => (other === value ? [] : other));
}

/**
 * Returns the `oldValues` of a split after a change of its weight. Until the new version has users,
 * and once the old one is gone, whatever else serves them is the old version.
 */
export function getNextOldValues(service: ServiceVersions, split: Split): readonly string[] {
  const hasOld = service.instances.some(
    (it) => isRoutable(it) && getNamedSide(it, split) === 'old',
  );
  const inUse = split.weight === 0 || !hasOld ? listOtherValuesInUse(service, split) : [];
  return inUse.length > 0 ? inUse : split.oldValues;
}
