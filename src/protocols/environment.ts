/**
 * The clock and randomness that a protocol adapter depends on. Fakes in virtual time let a whole
 * cluster run in one thread. Sockets are not included.
 */
import { randomBytes } from 'node:crypto';
import type { Time } from '../lib/environment.js';

export interface ProtocolEnvironment extends Time {
  /** Returns cryptographically secure random bytes. */
  entropy(count: number): Uint8Array;
}

/** Creates the environment for an adapter that runs on the member's clock. */
export function createEnvironment(time: Time): ProtocolEnvironment {
  return {
    nowMs: time.nowMs.bind(time),
    wallMs: time.wallMs.bind(time),
    defer: time.defer.bind(time),
    after: time.after.bind(time),
    every: time.every.bind(time),
    entropy: randomBytes,
  };
}
