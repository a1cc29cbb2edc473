/** Whether ZooKeeper's child lists omit an instance, because it must receive no traffic. */
import type { Revision, SessionId } from './id-types.js';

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

/** The changes of one service in one revision, except for the nodes that it created or deleted. */
export interface OmissionBatch {
  readonly servicePath: string;
  /** By instance ID. */
  readonly changes: ReadonlyMap<string, OmissionChange>;
  /** Whether the revision also adds an instance to the lists: a new one, or one that returns. */
  readonly hasAddition: boolean;
  readonly revision: Revision;
}
