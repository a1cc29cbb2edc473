/** Whether ZooKeeper's child lists omit an instance, because it must receive no traffic. */
import type { SessionId } from './id-types.js';

/**
 * Undefined for a node that every session lists. For an omitted instance, the only session that still
 * lists it: its owner, which may be NO_SESSION.
 */
export type Omission = SessionId | undefined;

export interface OmissionChange {
  readonly before: Omission;
  readonly after: Omission;
}

export function isOmittedFor(omission: Omission, session: SessionId): boolean {
  return omission !== undefined && omission !== session;
}
