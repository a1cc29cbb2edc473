/** A session as operators see it. */
import type { MemberId, Revision, SessionId } from './ids.js';

export interface SessionInfo {
  readonly id: SessionId;
  readonly timeoutMs: number;
  /** 0: none. */
  readonly graceMs: number;
  readonly epoch: number;
  /** Its connection was closed by its side; it ends after its grace. */
  readonly detached: boolean;
  readonly lastSeq: number;
  /** Of its latest attach or change. */
  readonly lastRevision: Revision;
  readonly ephemeralCount: number;
  /** What the client said of itself when it opened; for people. */
  readonly label: string;
  /** Milliseconds since 1970, the leader's stamp. */
  readonly openedTime: number;
  /** The member through which it attached last. */
  readonly member: MemberId;
  /** Nobody speaks for it: it keeps suspects. */
  readonly isKeeper: boolean;
}

/**
 * The session of a TTL registration has a name (`api/ttl-holder.ts`) in place of the hash of a
 * secret. The name begins with this many bytes of 0xff, as only one in 2^64 hashes does, so no
 * client can attach to the session.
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
