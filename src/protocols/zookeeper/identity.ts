/**
 * The identities of a ZooKeeper connection for ACL checks: its address, plus any credentials the
 * client has presented. As in ZooKeeper, any user and password form a valid identity; the ACLs
 * decide whether it grants anything.
 */
import { createHash } from 'node:crypto';
import { CONTROL_CHARACTER, validateIdentities } from '../../common/codec/command-field-codecs.js';
import { LruCache } from '../../common/lib/collections/lru-cache.js';
import { AUTH_FAILURES_TRACKED_MAX } from '../../common/model/limits.js';
import { AuthFailureBackoff } from '../../common/security/auth/failure-backoff.js';
import type { ZooKeeperRequest } from './jute/messages.js';

type AuthRequest = Extract<ZooKeeperRequest, { readonly type: 'auth' }>;

/**
 * Sentinel that `authenticate` returns for a rejected auth request. It cannot be confused with an
 * identity, which always has the form "scheme:id".
 */
export const REFUSED = 'refused';

export class Identity {
  readonly address: string;
  #names: readonly string[];

  /** `certificateIdentities` are the identities from the client's TLS certificate. */
  constructor({
    address,
    authenticatedIdentities: certificateIdentities,
  }: { readonly address: string; readonly authenticatedIdentities: readonly string[] }) {
    this.address = address;
    this.#names = [`ip:${address}`, ...certificateIdentities];
  }

  /** The connection's identities, each in the form "scheme:id". */
  get names(): readonly string[] {
    return this.#names;
  }

  /**
   * Handles an auth request. Returns the added identity, `REFUSED`, or undefined if the request
   * adds nothing.
   */
  authenticate({ scheme, credential }: AuthRequest): string | undefined {
    if (scheme === 'ip') return undefined;
    if (scheme !== 'digest' || credential === undefined) return REFUSED;
    const digestIdentity = `digest:${toDigestId(credential)}`;
    const names = [...new Set([...this.#names, digestIdentity])];
    if (CONTROL_CHARACTER.test(digestIdentity) || validateIdentities(names) !== undefined)
      return REFUSED;
    this.#names = names;
    return digestIdentity;
  }

  /** Returns the identities for a whoAmI response, without password hashes. */
  toWhoAmI(): readonly { readonly scheme: string; readonly user: string }[] {
    return this.#names.map((name) => {
      const [scheme, ...id] = name.split(':');
      return { scheme: scheme!, user: scheme === 'digest' ? id[0]! : id.join(':') };
    });
  }
}

/** Converts "user:password" to the ID that ZooKeeper's digest scheme uses in ACLs. */
function toDigestId(credential: Uint8Array): string {
  const text = Buffer.from(credential).toString();
  const user = text.split(':', 1)[0]!;
  return `${user}:${createHash('sha1').update(text).digest('base64')}`;
}

/**
 * Backoff against password guessing. ZooKeeper's digest authentication accepts any user and
 * password, and a client learns whether they were right from what it is then allowed to do. A
 * client that tries different passwords for the same user therefore waits longer each time, while
 * one that keeps using the same password never waits.
 */
export class PasswordThrottle {
  /** The identity derived from the most recent password, keyed by source address and user. */
  readonly #latest = new LruCache<string, string>(AUTH_FAILURES_TRACKED_MAX);
  readonly #backoff = new AuthFailureBackoff();

  /**
   * Records the use of `identity` ("digest:USER:HASH"), and returns how many milliseconds the
   * client must wait.
   */
  recordAttempt(identity: string, address: string, nowMs: number): number {
    const user = identity.slice(0, identity.lastIndexOf(':'));
    const sourceKey = `${address} ${user}`;
    const previousIdentity = this.#latest.get(sourceKey);
    this.#latest.set(sourceKey, identity);
    if (previousIdentity === undefined || previousIdentity === identity) return 0;
    return this.#backoff.recordFailure([sourceKey, user], nowMs);
  }
}
