/** Formats the cluster's decisions about claims to the primary role, for the CLI and the UI. */
import type { PrimaryStatus } from '../model/primary.js';

const DESCRIPTIONS: Readonly<Record<PrimaryStatus, string>> = {
  current: 'is the primary',
  unconfirmed:
    'was the primary in the backup, and is not used as one until it and the other restored instances have registered again; a static or Consul primary does not register again, and needs `rollcall promote`',
  superseded: 'has the primary tag, but was superseded by another primary',
  refused: 'has the primary tag, but its claim was refused because it competed with another',
};

/** Returns the predicate of a sentence about an instance, such as "is the primary". */
export function describePrimaryStatus(status: PrimaryStatus): string {
  return DESCRIPTIONS[status];
}
