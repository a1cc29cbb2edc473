/**
 * Sources of randomness: a fast one for jitter and load balancing, and a cryptographically secure
 * one for secrets and unique names.
 */
import { randomBytes } from 'node:crypto';
import type { Random } from '../../lib/environment.js';

/** Returns `count` cryptographically secure random bytes. */
export type Entropy = (count: number) => Buffer;

export const systemEntropy: Entropy = (count) => randomBytes(count);

export const systemRandom: Random = { below: (bound) => Math.floor(Math.random() * bound) };
