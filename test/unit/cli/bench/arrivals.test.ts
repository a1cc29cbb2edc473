/**
 * Tests the open-loop load generator: each request starts on schedule, regardless of earlier
 * requests.
 */
import { beforeEach, expect, test, vi } from 'vitest';
import { scheduleRequests } from '../../../../src/cli/commands/bench/scenario.js';
import {
  advanceUntilSettled,
  useVirtualTimers,
  virtualTime,
} from '../../../support/time/virtual-timers.js';

beforeEach(useVirtualTimers);

test('schedules requests at a fixed rate and loses none when the load generator stalls', async () => {
  const dueTimesMs: number[] = [];
  const startMs = virtualTime.nowMs();
  const startRequest = (dueMs: number): void => {
    dueTimesMs.push(dueMs);
    if (dueTimesMs.length === 10) vi.advanceTimersByTime(30);
  };
  await advanceUntilSettled(
    scheduleRequests({
      perSecond: 1_000,
      durationMs: 100,
      startRequest,
      signal: new AbortController().signal,
    }),
  );
  expect(dueTimesMs).toHaveLength(100);
  for (const [i, dueMs] of dueTimesMs.entries()) expect(dueMs - dueTimesMs[0]!).toBeCloseTo(i, 6);
  // No request starts before its scheduled time.
  expect(virtualTime.nowMs() - startMs).toBeGreaterThanOrEqual(99);
});

test('the load generator starts no more requests after its abort signal fires', async () => {
  const abortController = new AbortController();
  let startedCount = 0;
  const startRequest = (): void => {
    if (++startedCount === 3) abortController.abort();
  };
  await advanceUntilSettled(
    scheduleRequests({
      perSecond: 100,
      durationMs: 60_000,
      startRequest,
      signal: abortController.signal,
    }),
  );
  expect(startedCount).toBe(3);
});
