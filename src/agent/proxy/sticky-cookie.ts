/**
 * Session affinity by cookie. The cookie holds a random key, which keeps the user on one side of a
 * traffic split, and a hash of the instance's ID. The agent stores nothing, so it may restart.
 */
import { createHash, randomBytes } from 'node:crypto';
import type { Instance } from '../../client/index.js';

const hashes = new WeakMap<Instance, string>();

export class StickyCookie {
  readonly key: string;
  readonly #name: string;
  readonly #instanceHash: string | undefined;

  /** A missing or malformed cookie starts a new session. */
  constructor(service: string, cookieHeader = '') {
    // Cookies ignore ports, so the services of all fixed ports would share a single name.
    this.#name = `rollcall-${service.replace(/[^\w.-]/g, '_')}`;
    const cookie = cookieHeader.split(/; */).find((pair) => pair.startsWith(`${this.#name}=`));
    const [, key, instanceHash] = /=(\w{16})\.(\w{16})$/.exec(cookie ?? '') ?? [];
    this.key = key ?? randomBytes(8).toString('hex');
    this.#instanceHash = instanceHash;
  }

  names(instance: Instance): boolean {
    return getHash(instance) === this.#instanceHash;
  }

  /** Returns the response header that binds the user to the instance, unless the cookie does. */
  getHeader(instance: Instance): string[] {
    if (this.names(instance)) return [];
    return ['Set-Cookie', `${this.#name}=${this.key}.${getHash(instance)}; Path=/; HttpOnly`];
  }
}

function getHash(instance: Instance): string {
  if (!hashes.has(instance))
    hashes.set(instance, createHash('sha256').update(instance.id).digest('hex').slice(0, 16));
  return hashes.get(instance)!;
}
