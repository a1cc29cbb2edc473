/** The primary of a service: the tag that claims the role, and the status of a claim. */

/** The role that only one instance of a service has at a time. */
export const PRIMARY_ROLE = 'primary';

/**
 * The cluster's decision about an instance that has the primary tag.
 *
 * - `current`: it is the primary.
 * - `standby`: another claimant takes precedence. It gets the role when that ends.
 * - `superseded`: the record of `rollcall promote` names another instance, or none after a restore.
 *   Without a record, it had the role when another instance gained the tag.
 *   A caller also gives this status to a claim that no leader has confirmed (`catalog/roles.ts`).
 */
export type PrimaryStatus = 'current' | 'standby' | 'superseded';

/** Consul's tags and DNS names are case-insensitive. */
const PRIMARY_PATTERN = /^primary$/i;

/**
 * Returns whether the tags claim the primary role: with `role=primary`, or, if there is no role,
 * with the valueless tag `primary` that Consul clients such as Patroni set.
 */
export function hasPrimaryTag(tags: Readonly<Record<string, string>>): boolean {
  return tags.role === undefined ? hasValuelessPrimaryTag(tags) : PRIMARY_PATTERN.test(tags.role);
}

export function hasValuelessPrimaryTag(tags: Readonly<Record<string, string>>): boolean {
  for (const name in tags) if (tags[name] === '' && PRIMARY_PATTERN.test(name)) return true;
  return false;
}
