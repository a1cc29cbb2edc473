/** Test helpers that expire a member's web UI view cache in virtual time. */
import { afterAll, beforeAll, vi } from 'vitest';
import { UI_REFRESH_INTERVAL_MS } from '../../../../src/protocols/http/limits.js';
import { WAIT_TIMEOUT_MS } from '../../runner/timeouts.js';
import type { Harness } from '../grpc/harness.js';

/**
 * Fixes the view refresh interval at `UI_REFRESH_INTERVAL_MS` for the current test file. Otherwise it grows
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
  const attempt = () => harness.time.advance(UI_REFRESH_INTERVAL_MS).then(assertion);
  return vi.waitFor(attempt, { timeout: WAIT_TIMEOUT_MS, interval: 1 });
}
