/**
 * Names of the contenders, in a separate module so that they can be used without loading the
 * contenders.
 */
export const POLICIES = [
  'p2c',
  'p2c-ewma',
  'round-robin',
  'weighted-round-robin',
  'random',
  'ring-hash',
];

export const HOP = 'haproxy';

export const NAMES = [
  ...POLICIES,
  'dispatcher',
  'grpc-rollcall',
  'grpc-round-robin',
  'undici-balanced',
  'undici-round-robin',
  HOP,
];

/** Timeout for all attempts together, and for each attempt where the contender supports that. */
export const TIMEOUT_MS = 3_000;
export const ATTEMPT_MS = 500;
/** Maximum attempts per request: the first plus two retries. */
export const ATTEMPTS_MAX = 3;
