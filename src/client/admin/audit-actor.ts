/**
 * Determines the actor for audit log entries. Kept separate from the RPC code so that CLI help does
 * not have to load protobuf.
 */
import { hostname, userInfo } from 'node:os';
import type { AuditInfo } from '../types.js';

/** The audit log fields that every operator action includes. */
export interface AuditFields {
  readonly actor: string;
  readonly reason: string;
}

/** Cached default actor name, computed on first use. */
let cachedActorName: string | undefined;

/**
 * Returns the audit fields for a request. The actor defaults to the user and host of this process.
 */
export function auditInfo({ actor, reason = '' }: AuditInfo): AuditFields {
  return { actor: actor ?? getDefaultActor(), reason };
}

function getDefaultActor(): string {
  cachedActorName ??= `${getUserName()}@${hostname()}`;
  return cachedActorName;
}

/** Returns the OS user name, or the UID if the user has no name, as is common in containers. */
function getUserName(): string {
  try {
    return userInfo().username;
  } catch {
    return `uid ${process.getuid?.() ?? 'unknown'}`;
  }
}
