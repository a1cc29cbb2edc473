/** Builds the lag of a reader. */
import { POLLER_IDLE_TIMEOUT_MS } from '../../../src/common/model/limits.js';
import { ROOT } from '../../../src/common/model/path.js';
import type { Lag } from '../../../src/common/model/reader-lag.js';

export function createLag(fields: Partial<Lag> = {}): Lag {
  const defaults = { root: ROOT, service: 'web', scope: 'default', lagMs: 5_000 } as const;
  return { ...defaults, ttlMs: POLLER_IDLE_TIMEOUT_MS, reader: 'a test', ...fields };
}
