/**
 * Who is behind a connection, as access lists know it: an address, and whatever the client has proven since.
 * Every user and password is somebody, as in ZooKeeper: it is the lists that say who matters.
 */
import { createHash } from 'node:crypto';
import { identitiesProblem } from '../../codec/command.js';
import { CONTROL } from '../../codec/fields.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import { FAILURES_KNOWN_MAX } from '../../model/limits.js';
import { Patience } from '../../security/auth/failure-backoff.js';
import type { ZooKeeperRequest } from './jute/messages.js';

type AuthRequest = Extract<ZooKeeperRequest, { readonly type: 'auth' }>;

/** No identity: those have a scheme. */
export const REFUSED = 'refused';

export class Identity {
  readonly address: string;
  #names: readonly string[];

  /** `proven`: by a certificate. */
  constructor({
    address,
    proven,
  }: { readonly address: string; readonly proven: readonly string[] }) {
    this.address = address;
    this.#names = [`ip:${address}`, ...proven];
  }

  /** "scheme:id" each. */
  get names(): readonly string[] {
    return this.#names;
  }

  /** The identity that is his from now on, or 'refused'. Undefined: nothing is new. */
  prove({ scheme, credential }: AuthRequest): string | undefined {
    if (scheme === 'ip') return undefined;
    if (scheme !== 'digest' || credential === undefined) return REFUSED;
    const proven = `digest:${digestOf(credential)}`;
    const names = [...new Set([...this.#names, proven])];
    if (CONTROL.test(proven) || identitiesProblem(names) !== undefined) return REFUSED;
    this.#names = names;
    return proven;
  }

  /** As clients are told: without what would do for a password. */
  shown(): readonly { readonly scheme: string; readonly user: string }[] {
    return this.#names.map((name) => {
      const [scheme, ...id] = name.split(':');
      return { scheme: scheme!, user: scheme === 'digest' ? id[0]! : id.join(':') };
    });
  }
}

/** "user:password" → the id in lists. */
function digestOf(credential: Uint8Array): string {
  const text = Buffer.from(credential).toString();
  const user = text.split(':', 1)[0]!;
  return `${user}:${createHash('sha1').update(text).digest('base64')}`;
}

/**
 * Everybody may call himself by a user and a password, and finds out by what he may do then whether it was the right
 * one. So whoever tries one password after the other for the same user waits longer and longer. Who keeps to his own
 * never waits.
 */
export class Passwords {
  /** Of each user, by the address that he comes from: the identity that follows from his latest password. */
  readonly #latest = new Recent<string, string>(FAILURES_KNOWN_MAX);
  readonly #patience = new Patience();

  /** `identity`: "digest:USER:HASH". Answers the milliseconds until he may go on. */
  shown(identity: string, address: string, nowMs: number): number {
    const user = identity.slice(0, identity.lastIndexOf(':'));
    const place = `${address} ${user}`;
    const latest = this.#latest.get(place);
    this.#latest.set(place, identity);
    if (latest === undefined || latest === identity) return 0;
    return this.#patience.failed([place, user], nowMs);
  }
}
