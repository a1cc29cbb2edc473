/** Formats the cluster's decisions about claims to the primary role, for the CLI and the UI. */
import { inlineCommand } from '../lib/shell-quote.js';
import type { Instance } from '../model/instance.js';
import type { PrimaryStatus } from '../model/primary.js';

const DESCRIPTIONS: Readonly<Record<PrimaryStatus, string>> = {
  current: 'is the primary',
  standby: 'has the primary tag, but another instance with the tag takes precedence',
  superseded:
    'has the primary tag, but is a former primary, or the primary record does not name it',
};

/** Returns the predicate of a sentence about an instance, such as "is the primary". */
export function describePrimaryStatus(status: PrimaryStatus): string {
  return DESCRIPTIONS[status] ?? `has the primary status ${status}`;
}

/**
 * Says what to do about a claimant that is not the primary. The cluster cannot tell who decides the
 * primary, and a record is wrong where a check does, because it moves only with the tag.
 */
export function describeClaimHint(
  { service, id }: Pick<Instance, 'service' | 'id'>,
  status: Exclude<PrimaryStatus, 'current'>,
): string {
  const action =
    status === 'standby' ? 'leave it' : `run ${inlineCommand`rollcall promote ${service} --reset`}`;
  return `if a check decides the primary, ${action}; otherwise run ${inlineCommand`rollcall promote ${service}/${id}`} if it has the latest data, or remove its tag`;
}

/** Says why no standby succeeds a primary that has gained the tag, and what to do about it. */
export function describePinnedPrimary({ service, id }: Pick<Instance, 'service' | 'id'>): string {
  return `${service}/${id} gained the primary tag last, and keeps the role even while it is DOWN: if a check decides the primary, run ${inlineCommand`rollcall promote ${service} --reset`}; otherwise remove the tag from the others`;
}
