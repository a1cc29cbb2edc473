/**
 * Shared secret with which members authenticate each other when they have no certificates. The
 * secret itself is never sent over the network.
 */
import type { Secret } from '../../lib/secret.js';

export const SECRET_MODES = ['accept', 'require'] as const;
/**
 * In `accept` mode, peers with a different secret or none are also admitted. Use it until every
 * member has the secret.
 */
export type SecretMode = (typeof SECRET_MODES)[number];

export interface JoinSecret {
  readonly value: Secret<Uint8Array>;
  readonly mode: SecretMode;
}
