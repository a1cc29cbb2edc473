/** Maps the tokens of local clients to identities. */
import { createHash } from 'node:crypto';
import { LruCache } from '../../common/lib/collections/lru-cache.js';
import type { LocalIdentities } from '../local-instances.js';
import { RECENT_TOKENS_MAX } from './limits.js';

export function toIdentity(token: string): string {
  return `token:${createHash('sha256').update(token).digest('hex')}`;
}

export class RecentIdentities implements LocalIdentities {
  readonly #tokens = new LruCache<string, string>(RECENT_TOKENS_MAX);

  identify(token: string): string {
    const identity = toIdentity(token);
    this.#tokens.set(identity, token);
    return identity;
  }

  getToken(identity: string): string | undefined {
    return this.#tokens.peek(identity);
  }
}
