/**
 * Reads and changes the version policy in a service's settings, and assigns instances to its tiers
 * (`model/split.ts`). Pure.
 */

import {
  decodeRetired,
  REQUIRE_ROLLOUT_FIELD,
  RETIRED_FIELD,
  ROLLOUT_FIELD,
} from '../codec/version-fields.js';
import { memoizeWeak } from '../lib/collections/group-by.js';
import { hash32 } from '../lib/murmur3.js';
import type { Instance } from '../model/instance.js';
import { getCopyRegion } from '../model/regions.js';
import { type ServiceSettings, withFields } from '../model/settings.js';
import type { Retirement, Split, Version, VersionPolicy, VersionTier } from '../model/split.js';
import {
  formatVersionTag,
  getNamedSide,
  getSide,
  hasVersion,
  isSameVersion,
  parseSplit,
  parseVersionTag,
  toSplitFields,
  withoutSplit,
} from './traffic-split.js';

export type VersionedInstance = Pick<Instance, 'id' | 'tags'>;

const parseFields = memoizeWeak((fields: ServiceSettings['fields']): VersionPolicy => {
  const approved = fields[REQUIRE_ROLLOUT_FIELD] ?? '';
  return {
    split: parseSplit({ fields }),
    retired: decodeRetired(fields[RETIRED_FIELD]),
    approved: approved.indexOf('=') > 0 ? parseVersionTag(approved) : undefined,
  };
});

/** Returns undefined if the service treats all versions alike. Malformed fields count as unset. */
export function parseVersionPolicy(
  settings?: Pick<ServiceSettings, 'fields'>,
): VersionPolicy | undefined {
  const policy = settings && parseFields(settings.fields);
  return policy?.split || policy?.retired || policy?.approved ? policy : undefined;
}

export function getTier(instance: VersionedInstance, policy?: VersionPolicy): VersionTier {
  if (policy === undefined || getCopyRegion(instance.id) !== undefined) return 'active';
  const { split, approved } = policy;
  const retirement = findRetirement(instance, policy);
  if (retirement !== undefined) return retirement.cause;
  const side = split && getNamedSide(instance, split);
  if (side === 'new') return split!.weight === 0 ? 'pending' : 'active';
  const isApproved = approved === undefined || hasVersion(instance, approved);
  // The old side of a split by another tag can include versions that await their rollout.
  if (side === 'old' && (isApproved || approved.tag === split!.tag))
    return split!.weight === 100 ? 'replaced' : 'active';
  return isApproved ? 'active' : 'pending';
}

/** Returns whether both versions of a split have a share of the traffic. */
export function isShared(split: Split | undefined): boolean {
  return split !== undefined && split.weight > 0 && split.weight < 100;
}

/** The instances of one pool are interchangeable for routing. */
export type Pool = VersionTier | 'canary';

/** Returns an instance's tier, or `canary` for the new version of a shared split. */
export function getPool(instance: VersionedInstance, policy?: VersionPolicy): Pool {
  const [tier, split] = [getTier(instance, policy), policy?.split];
  const isCanary = tier === 'active' && isShared(split) && getSide(instance, split!) === 'new';
  return isCanary ? 'canary' : tier;
}

/** Hashes an instance ID for a retirement, whose size matters because all callers receive it. */
export function hashId(id: string): string {
  return hash32(id).toString(36);
}

const toSet = memoizeWeak((hashes: readonly string[]) => new Set(hashes));

export function listsId({ idHashes }: Retirement, id: string): boolean {
  return idHashes !== undefined && toSet(idHashes).has(hashId(id));
}

export function findRetirement(
  instance: VersionedInstance,
  policy: VersionPolicy | undefined,
): Retirement | undefined {
  return policy?.retired?.find(
    (retirement) =>
      hasVersion(instance, retirement) &&
      (retirement.idHashes === undefined || listsId(retirement, instance.id)),
  );
}

export function listRetired(settings: ServiceSettings): readonly Retirement[] {
  return parseVersionPolicy(settings)?.retired ?? [];
}

export function withRetired(
  settings: ServiceSettings,
  retired: readonly Retirement[],
): ServiceSettings {
  const text = retired.length === 0 ? undefined : JSON.stringify(retired);
  return withFields(settings, { [RETIRED_FIELD]: text });
}

/** Returns the settings without the retirements of these versions. */
export function reinstate(
  settings: ServiceSettings,
  versions: readonly Version[],
): ServiceSettings {
  const remaining = listRetired(settings).filter(
    (retirement) => !versions.some((version) => isSameVersion(version, retirement)),
  );
  return withRetired(settings, remaining);
}

/** Returns the settings with more retirements, which replace those of the same versions. */
export function retire(settings: ServiceSettings, added: readonly Retirement[]): ServiceSettings {
  return withRetired(settings, [...listRetired(reinstate(settings, added)), ...added]);
}

/** Makes this the approved version, if the service requires rollouts. */
export function approve(settings: ServiceSettings, version: Version): ServiceSettings {
  if (parseVersionPolicy(settings)?.approved === undefined) return settings;
  return withFields(settings, { [REQUIRE_ROLLOUT_FIELD]: formatVersionTag(version) });
}

/**
 * Returns the settings with another split, or with none. This ends a rollout, and the retirement of
 * the split's new version. A split that ends at 100 % approves its new version.
 */
export function withSplit(settings: ServiceSettings, split: Split | undefined): ServiceSettings {
  const previous = parseSplit(settings);
  const isCompleted = previous?.weight === 100 && !(split && isSameVersion(split, previous));
  const unsplit = withoutSplit(isCompleted ? approve(settings, previous) : settings);
  return withFields(reinstate(unsplit, split ? [split] : []), {
    [ROLLOUT_FIELD]: undefined,
    ...(split && toSplitFields(split)),
  });
}
