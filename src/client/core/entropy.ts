/** The cryptographically secure source of randomness, for secrets and unique names. */
import { randomBytes } from 'node:crypto';

/** Returns `count` cryptographically secure random bytes. */
export type Entropy = (count: number) => Buffer;

export const systemEntropy: Entropy = (count) => randomBytes(count);
