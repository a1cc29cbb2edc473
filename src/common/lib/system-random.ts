/** The system's fast, non-cryptographic source of randomness, for jitter and load balancing. */
import type { Random } from './environment.js';

export const systemRandom: Random = { below: (bound) => Math.floor(Math.random() * bound) };
