/** Session details as reported to operators. */
import type { MemberId, Revision, SessionId } from './id-types.js';

export interface SessionInfo {
  readonly id: SessionId;
  readonly timeoutMs: number;
  /** The grace period after a disconnect, in milliseconds. 0 means none. */
  readonly graceMs: number;
  readonly epoch: number;
  /** True if the client closed its connection. The session then expires after its grace period. */
  readonly detached: boolean;
  readonly lastSeq: number;
  /** The revision of the session's latest attach or write. */
  readonly lastRevision: Revision;
  readonly ephemeralCount: number;
  /** The human-readable label that the client supplied when it opened the session. */
  readonly label: string;
  /** When the session was opened, in Unix milliseconds by the leader's clock. */
  readonly openedTime: number;
  /** The member that the session last attached to. */
  readonly member: MemberId;
  /**
   * True for a placeholder session, which has no client and owns the nodes of timed-out (suspect)
   * instances.
   */
  readonly isPlaceholder: boolean;
  /** Set only for a lock session (`model/key-locks.ts`), whose `timeoutMs` is 0 for none. */
  readonly lockCount?: number;
}

/**
 * Length of the 0xff prefix that marks the session of a TTL registration. Such a session stores a
 * name (`api/ttl-ownership.ts`) in place of a secret's hash. Only one in 2^64 hashes has this prefix,
 * so no client can attach to the session.
 */
export const TTL_SESSION_PREFIX_BYTES = 8;

export function isTtlSessionName(secretHash: Uint8Array): boolean {
  return secretHash.subarray(0, TTL_SESSION_PREFIX_BYTES).every((byte) => byte === 0xff);
}

export interface TtlSession extends Pick<SessionInfo, 'id' | 'timeoutMs' | 'lastSeq'> {
  readonly name: Uint8Array;
  /** The identities of the last request that changed the registration. */
  readonly identities: readonly string[];
}

/**
 * The expired token for which an agent keeps instances registered with its own credentials. The
 * agent declares it when it opens the session. It grants nothing, so members need not verify it:
 * they only remove the instances when that token is revoked too.
 */
export interface Delegator {
  /**
   * The name of an API token, or the groups of a JWT and then its subject. The group that grants
   * the registration is the last group, because cluster version 14 may drop the first ones.
   */
  readonly identities: readonly string[];
  /** A revision at which the token was valid. */
  readonly revision: number;
}
