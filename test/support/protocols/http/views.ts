/** Test helpers that expire a member's web UI view cache in virtual time. */
import { afterAll, beforeAll, vi } from 'vitest';
import { PAGE_PAUSE_MS } from '../../../../src/model/limits.js';
import { PATIENCE_MS } from '../../patience.js';
import type { Harness } from '../grpc/harness.js';

/**
 * Fixes the view refresh interval at `PAGE_PAUSE_MS` for the current test file. Otherwise it grows
 * with CPU time.
 */
export function useFixedRefreshInterval(): void {
  beforeAll(() => {
    vi.spyOn(process, 'cpuUsage').mockReturnValue({ user: 0, system: 0 });
  });
  afterAll(() => vi.mocked(process.cpuUsage).mockRestore());
}

/** Advances the clock by one refresh interval at a time until the assertion passes. */
export function refreshUntil(harness: Harness, assertion: () => Promise<void>): Promise<void> {
  const attempt = () => harness.time.advance(PAGE_PAUSE_MS).then(assertion);
  return vi.waitFor(attempt, { timeout: PATIENCE_MS, interval: 1 });
}
