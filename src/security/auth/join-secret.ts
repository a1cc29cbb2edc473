/** The secret by which members know each other where they have no certificates. It never travels. */
import type { Secret } from '../../lib/secret.js';

export const SECRET_MODES = ['accept', 'require'] as const;
/** accept: whoever has another or none is let in as well, until all members have it. */
export type SecretMode = (typeof SECRET_MODES)[number];

export interface JoinSecret {
  readonly value: Secret<Uint8Array>;
  readonly mode: SecretMode;
}
