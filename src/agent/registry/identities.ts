/** Maps the tokens of local clients to identities. */
import { createHash } from 'node:crypto';
import type { LocalIdentities } from '../local-instances.js';

/** The number of recently identified tokens that are kept. */
const RECENT_TOKENS_MAX = 1_024;

export function toIdentity(token: string): string {
  return `token:${createHash('sha256').update(token).digest('hex')}`;
}

export class RecentIdentities implements LocalIdentities {
  /** By identity, from the least to the most recently identified. */
  readonly #tokens = new Map<string, string>();

  identify(token: string): string {
    const identity = toIdentity(token);
    this.#tokens.delete(identity);
    this.#tokens.set(identity, token);
    if (this.#tokens.size > RECENT_TOKENS_MAX)
      this.#tokens.delete(this.#tokens.keys().next().value!);
    return identity;
  }

  getToken(identity: string): string | undefined {
    return this.#tokens.get(identity);
  }
}
