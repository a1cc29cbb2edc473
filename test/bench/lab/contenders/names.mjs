/** The contenders' names, for whoever must not load them. */
export const POLICIES = [
  'p2c',
  'p2c-ewma',
  'round-robin',
  'weighted-round-robin',
  'random',
  'ring-hash',
  'rendezvous',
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

/** All attempts together, and each of them where that can be said. */
export const TIMEOUT_MS = 3_000;
export const ATTEMPT_MS = 500;
/** The first and two more. */
export const ATTEMPTS_MAX = 3;
