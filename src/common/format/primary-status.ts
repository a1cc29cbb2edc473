/** Formats the cluster's decisions about claims to the primary role, for the CLI and the UI. */
import type { PrimaryStatus } from '../model/primary.js';

const DESCRIPTIONS: Readonly<Record<PrimaryStatus, string>> = {
  current: 'is the primary',
  standby: 'has the primary tag, but another instance with the tag takes precedence',
  superseded: 'has the primary tag, but the record of `rollcall promote` does not name it',
};

/** Returns the predicate of a sentence about an instance, such as "is the primary". */
export function describePrimaryStatus(status: PrimaryStatus): string {
  return DESCRIPTIONS[status];
}
