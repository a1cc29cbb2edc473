/**
 * Decides which instances have a role, for the SDK, DNS and the agent. The `role` tag decides every
 * role but `primary`, for which the cluster's annotation must agree. Pure.
 */
import { memoizeWeak } from '../lib/collections/memoize.js';
import { withAnnotation } from '../model/annotations.js';
import type { Instance } from '../model/instance.js';
import { hasPrimaryTag, PRIMARY_ROLE } from '../model/primary.js';

type RoleFields = Pick<Instance, 'tags' | 'annotations'>;

/** Returns the role in which callers may use an instance, or an empty string if it has none. */
export function getRole(instance: RoleFields): string {
  if (!hasPrimaryTag(instance.tags)) return instance.tags.role ?? '';
  return isExcludedClaimant(instance) ? '' : PRIMARY_ROLE;
}

/** Returns whether the cluster has made the instance the primary of its service. */
export function isCurrentPrimary({ annotations }: RoleFields): boolean {
  return annotations?.primary === 'current';
}

/** Returns whether a record or a failover excludes the claimant, even where `primary` is a tag. */
export function isSuperseded({ annotations }: RoleFields): boolean {
  return annotations?.primary === 'superseded';
}

/** Returns the instances that have a role, or all of them if `role` is undefined. */
export function selectByRole<T extends RoleFields>(
  instances: readonly T[],
  role: string | undefined,
): readonly T[] {
  if (role === undefined) return instances;
  const matching = instances.filter((instance) => getRole(instance) === role);
  return role === PRIMARY_ROLE ? withoutExcludedClaimants(matching) : matching;
}

/**
 * Removes the instances that have the primary tag without being the primary. After a restore, a
 * caller's list can have a primary from each cluster epoch, and then neither counts.
 */
export function withoutExcludedClaimants<T extends RoleFields>(
  instances: readonly T[],
): readonly T[] {
  const isAmbiguous = instances.filter(isCurrentPrimary).length > 1;
  return instances.filter((instance) =>
    isCurrentPrimary(instance) ? !isAmbiguous : !isExcludedClaimant(instance),
  );
}

/** Returns whether an instance is the primary and has gained the tag, so that no standby succeeds it. */
export function isPinnedPrimary(instance: RoleFields): boolean {
  return isCurrentPrimary(instance) && instance.annotations?.primaryGained !== undefined;
}

/** Returns the primary that has gained the tag, if a standby has the tag too. */
export function findPinnedPrimary<T extends RoleFields>(instances: readonly T[]): T | undefined {
  const hasStandby = instances.some(({ annotations }) => annotations?.primary === 'standby');
  return hasStandby ? instances.find(isPinnedPrimary) : undefined;
}

/**
 * Returns a list that no leader has confirmed, with every claim to the primary role superseded
 * unless the confirmed list has the same one. The list may predate any number of failovers. Returns
 * the same array if it has no such claim.
 */
export function withoutUnconfirmedClaims(
  instances: readonly Instance[],
  confirmed: readonly Instance[],
): readonly Instance[] {
  const confirmedClaims = new Set(confirmed.filter(isClaimant).map(toClaimKey));
  const isUnconfirmed = (it: Instance) => isClaimant(it) && !confirmedClaims.has(toClaimKey(it));
  if (!instances.some(isUnconfirmed)) return instances;
  return instances.map((instance) => (isUnconfirmed(instance) ? toSuperseded(instance) : instance));
}

/** Returns whether an instance has the primary tag, and is the primary or a standby. */
export function isClaimant(instance: RoleFields): boolean {
  return hasPrimaryTag(instance.tags) && !isSuperseded(instance);
}

function toClaimKey({ id, url, annotations }: Instance): string {
  return JSON.stringify([id, url, annotations?.primary]);
}

/** It is memoized, because lists are compared by the identity of their instances. */
const toSuperseded = memoizeWeak((instance: Instance): Instance => {
  return {
    ...instance,
    annotations: withAnnotation(instance.annotations, 'primary', 'superseded')!,
  };
});

/** Returns whether an instance has the primary tag without being the primary. */
function isExcludedClaimant({ annotations, tags }: RoleFields): boolean {
  return (annotations?.primary ?? 'current') !== 'current' && hasPrimaryTag(tags);
}
