/**
 * What a door takes from outside of itself. Twins in virtual time let a whole cluster run in one thread. Sockets are no part
 * of it.
 */
import { randomBytes } from 'node:crypto';
import type { Time } from '../lib/environment.js';

export interface Ports extends Time {
  /** Bytes that nobody guesses. */
  entropy(count: number): Uint8Array;
}

/** The ports of an adapter that runs on the member's clock. */
export function portsOf(time: Time): Ports {
  return {
    nowMs: time.nowMs.bind(time),
    wallMs: time.wallMs.bind(time),
    defer: time.defer.bind(time),
    after: time.after.bind(time),
    every: time.every.bind(time),
    entropy: randomBytes,
  };
}
