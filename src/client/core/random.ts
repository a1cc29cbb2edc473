/**
 * Chance, of two kinds: for jitter and balancing it is good enough and fast; for secrets and for names that
 * nobody else may choose it cannot be guessed.
 */
import { randomBytes } from 'node:crypto';
import type { Random } from '../../lib/environment.js';

/** So many bytes that nobody guesses. */
export type Entropy = (count: number) => Buffer;

export const systemEntropy: Entropy = (count) => randomBytes(count);

export const systemRandom: Random = { below: (bound) => Math.floor(Math.random() * bound) };
