/** The primary of a service: the tag that claims the role, and the record that decides the claims. */
import type { Revision } from './id-types.js';

/** The role that only one instance of a service has at a time. */
export const PRIMARY_ROLE = 'primary';

/**
 * The cluster's decision about an instance that has the primary tag.
 *
 * - `current`: it is the primary.
 * - `unconfirmed`: it was the primary in a restored backup. It becomes `current` when no instance
 *   of the service is still waiting to register again.
 * - `superseded`: it was the primary, and another instance has replaced it.
 * - `refused`: its claim competed with another one.
 */
export type PrimaryStatus = 'current' | 'unconfirmed' | 'superseded' | 'refused';

/** Identifies the server behind a claim, also after its registration has ended. */
export interface Claimant {
  readonly id: string;
  readonly address: string;
  readonly port: number;
}

/** A server that cannot become the primary by registering with the tag. */
export interface ExcludedClaimant extends Claimant {
  readonly status: 'superseded' | 'refused';
}

export interface PrimaryRecord {
  /** The primary, whether or not it is registered or UP. */
  readonly primary?: Claimant | undefined;
  /** The superseded and the refused servers, oldest first. */
  readonly excluded: readonly ExcludedClaimant[];
  /** True if `excluded` has overflowed. Any server that registers may then be an old primary. */
  readonly isIncomplete: boolean;
  /** True after claims competed whose order is unknown, until the next promotion. */
  readonly isContested: boolean;
  /** True while the primary has the status `unconfirmed`. */
  readonly isUnconfirmed: boolean;
  /** The revision of the last promotion, by an operator or by gaining the tag. 0 if none. */
  readonly promotionRevision: Revision;
}

/** Consul's tags and DNS names are case-insensitive. */
const PRIMARY_PATTERN = /^primary$/i;

/**
 * Returns whether the tags claim the primary role: with `role=primary`, or, if there is no role,
 * with the valueless tag `primary` that Consul clients such as Patroni set.
 */
export function hasPrimaryTag(tags: Readonly<Record<string, string>>): boolean {
  if (tags.role !== undefined) return PRIMARY_PATTERN.test(tags.role);
  for (const name in tags) if (tags[name] === '' && PRIMARY_PATTERN.test(name)) return true;
  return false;
}
