/**
 * Determines the actor for audit log entries. Kept separate from the RPC code so that CLI help does
 * not have to load protobuf.
 */
import { hostname, userInfo } from 'node:os';
import type { AuditInfo } from '../types.js';

/** The audit log fields that every operator action includes. */
export interface Signed {
  readonly actor: string;
  readonly reason: string;
}

/** Cached default actor name, computed on first use. */
let known: string | undefined;

/**
 * Returns the audit fields for a request. The actor defaults to the user and host of this process.
 */
export function byline({ actor, reason = '' }: AuditInfo): Signed {
  return { actor: actor ?? ownName(), reason };
}

function ownName(): string {
  known ??= `${userName()}@${hostname()}`;
  return known;
}

/** Returns the OS user name, or the UID if the user has no name, as is common in containers. */
function userName(): string {
  try {
    return userInfo().username;
  } catch {
    return `uid ${process.getuid?.() ?? 'unknown'}`;
  }
}
