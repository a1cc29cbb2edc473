/**
 * Reads and changes the version policy in a service's release state, and selects the versions that
 * receive traffic. Invariant: the selection depends only on the policy and on the instances that are
 * available now, and it includes at least one of them. Pure.
 */

import { memoizeWeak } from '../lib/collections/memoize.js';
import type { Instance } from '../model/instance.js';
import { getCopyRegion } from '../model/regions.js';
import type { Release, ReleaseStatus } from '../model/release.js';
import type { Split, Version, VersionPolicy } from '../model/split.js';
import { getNamedSide, getSide, hasVersion, isSameVersion, type Side } from './traffic-split.js';

export type VersionedInstance = Pick<Instance, 'id' | 'tags'>;

const pickPolicy = memoizeWeak(
  ({ split, approved }: VersionPolicy): VersionPolicy => ({ split, approved }),
);

/** Returns the part of the release state that routes, or undefined if all versions are alike. */
export function getVersionPolicy(release: ReleaseStatus | undefined): VersionPolicy | undefined {
  return release?.split || release?.approved ? pickPolicy(release) : undefined;
}

/**
 * Returns whether the policy gives this instance's version traffic whatever the other instances are.
 * A version is inactive if a split gives it 0 %, or if it awaits its required rollout.
 */
export function hasActiveVersion(instance: VersionedInstance, policy?: VersionPolicy): boolean {
  if (policy === undefined || getCopyRegion(instance.id) !== undefined) return true;
  const { split, approved } = policy;
  const side = split && getNamedSide(instance, split);
  if (side === 'new') return split!.weight > 0;
  const isApproved = approved === undefined || hasVersion(instance, approved);
  if (side === undefined) return isApproved;
  // The old side of a split by another tag can include versions that await their rollout.
  return split!.weight < 100 && (isApproved || approved.tag === split!.tag);
}

export interface VersionSelection {
  /** Returns whether an instance receives no traffic because of its version. */
  readonly isIdle: (instance: VersionedInstance) => boolean;
  /** True if the service requires rollouts, and all versions serve for lack of an approved one. */
  readonly isUnapproved?: true;
}

export const ALL_VERSIONS: VersionSelection = { isIdle: () => false };

/**
 * Selects the versions that receive traffic. `available` are the healthy instances and the served
 * suspects. An inactive version is idle, with two exceptions:
 *
 * - Without an approved version, a split idles one version only while the other one is available.
 * - With one, and no active version available, the approved one serves, or else all of them.
 */
export function selectVersions(
  available: readonly VersionedInstance[],
  policy: VersionPolicy,
): VersionSelection {
  const { split, approved } = policy;
  const isInactive = (instance: VersionedInstance) => !hasActiveVersion(instance, policy);
  if (approved === undefined) {
    const applies = split && available.some((it) => getNamedSide(it, split) && !isInactive(it));
    return applies ? { isIdle: isInactive } : ALL_VERSIONS;
  }
  if (available.length === 0 || !available.every(isInactive)) return { isIdle: isInactive };
  if (!available.some((it) => hasVersion(it, approved)))
    return { ...ALL_VERSIONS, isUnapproved: true };
  return { isIdle: (instance) => isInactive(instance) && !hasVersion(instance, approved) };
}

/** Returns whether both versions of a split have a share of the traffic. */
export function isShared(split: Split | undefined): boolean {
  return split !== undefined && split.weight > 0 && split.weight < 100;
}

/** Returns the side that has all the traffic of a split at 0 or 100 %. */
export function getWinningSide({ weight }: Split): Side {
  return weight === 0 ? 'old' : 'new';
}

/** `canary` is the new version of a shared split, and `active` every other active version. */
export type Pool = 'active' | 'canary' | 'inactive';

export function getPool(instance: VersionedInstance, policy?: VersionPolicy): Pool {
  if (!hasActiveVersion(instance, policy)) return 'inactive';
  const split = policy?.split;
  return isShared(split) && getSide(instance, split!) === 'new' ? 'canary' : 'active';
}

/** Makes this the approved version, if the service requires rollouts. */
export function approve<R extends ReleaseStatus>(release: R, { tag, value }: Version): R {
  return release.approved === undefined ? release : { ...release, approved: { tag, value } };
}

/**
 * Requires rollouts, with this version approved. It ends a manual split that gives the version 0 %,
 * because that would overrule the approval.
 */
export function withApproved(release: Release, { tag, value }: Version): Release {
  const split = getManualSplit(release);
  const isIdled =
    split?.tag === tag && !hasActiveVersion({ id: '', tags: { [tag]: value } }, { split });
  return { ...release, approved: { tag, value }, ...(isIdled && { split: undefined }) };
}

/**
 * Returns the release state with another split, or with none. This ends a rollout. A manual split
 * that ends at 100 % approves its new version, as a promotion does.
 */
export function withSplit<R extends ReleaseStatus>(release: R, split: Split | undefined): R {
  const previous = getManualSplit(release);
  const isCompleted = previous?.weight === 100 && !(split && isSameVersion(split, previous));
  return { ...(isCompleted ? approve(release, previous) : release), split, rollout: undefined };
}

function getManualSplit({ split, rollout }: ReleaseStatus): Split | undefined {
  return rollout === undefined ? split : undefined;
}
