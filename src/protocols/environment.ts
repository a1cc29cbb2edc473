/**
 * The clock and source of randomness that a protocol adapter depends on. They are injected so that
 * tests can run a whole cluster in virtual time. Sockets are not part of this interface.
 */
import { randomBytes } from 'node:crypto';
import type { Random, Time } from '../common/lib/environment.js';

export interface ProtocolEnvironment extends Time {
  /** See `SliceTime.base`. */
  readonly base?: Time;
  /** Returns cryptographically secure random bytes. */
  entropy(count: number): Uint8Array;
  /** Much faster than `entropy`, but predictable. */
  readonly random: Random;
}

/** Creates the environment for an adapter that runs on the member's clock. */
export function createEnvironment(time: Time): ProtocolEnvironment {
  return {
    base: time,
    nowMs: time.nowMs.bind(time),
    wallMs: time.wallMs.bind(time),
    defer: time.defer.bind(time),
    after: time.after.bind(time),
    every: time.every.bind(time),
    entropy: randomBytes,
    random: { below: (bound) => Math.floor(Math.random() * bound) },
  };
}
