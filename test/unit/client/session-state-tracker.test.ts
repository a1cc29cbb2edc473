/** Tests how a client derives the state of its session from its own clock (S13). */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SessionStateTracker, type SessionTiming } from '../../../src/client/core/session.js';

const SESSION_OPTIONS = { timeoutMs: 10_000, graceMs: 0, expiresLocally: true };

/** Creates a tracker whose attach request was sent and acknowledged at time 0. */
function createAttachedTracker(options: SessionTiming): SessionStateTracker {
  const tracker = new SessionStateTracker(options, 0);
  tracker.onAttached(0, 0);
  return tracker;
}

describe('a session without a grace period', () => {
  test('the client sends three session heartbeats per session timeout', () => {
    const tracker = createAttachedTracker(SESSION_OPTIONS);
    expect(tracker.touchDueMs).toBeCloseTo(10_000 / 3);
    tracker.sendTouch(4_000);
    expect(tracker.touchDueMs).toBeCloseTo(4_000 + 10_000 / 3);
  });

  test('a resumable session has ten heartbeats per timeout, to leave time for a restart', () => {
    const tracker = createAttachedTracker({ ...SESSION_OPTIONS, isResumable: true });
    expect([tracker.touchDueMs, tracker.busyTouchDueMs]).toEqual([1_000, 1_000]);
  });

  test('a session stays CONNECTED as long as its heartbeats are acknowledged', () => {
    const tracker = createAttachedTracker(SESSION_OPTIONS);
    for (let nowMs = 3_000; nowMs < 60_000; nowMs += 3_000) {
      tracker.onTouchAcked(tracker.sendTouch(nowMs), nowMs);
      expect(tracker.tick(nowMs + 2_000)).toBe('CONNECTED');
    }
  });

  test('a session is LOST at 95% of its timeout, counted from when the last acknowledged heartbeat was sent', () => {
    const tracker = createAttachedTracker(SESSION_OPTIONS);
    const touch = tracker.sendTouch(3_000);
    tracker.onTouchAcked(touch, 3_000);
    tracker.sendTouch(6_000);
    expect(tracker.tick(12_499)).toBe('CONNECTED');
    expect(tracker.tick(12_500)).toBe('LOST');
  });

  test('a LOST session stays LOST even if a heartbeat or reconnect is acknowledged later', () => {
    const tracker = createAttachedTracker(SESSION_OPTIONS);
    const touch = tracker.sendTouch(9_000);
    tracker.tick(9_500);
    tracker.onTouchAcked(touch, 9_500);
    tracker.onAttached(9_600, 9_600);
    expect(tracker.state).toBe('LOST');
  });

  test('a late acknowledgement of an older heartbeat does not move the last acknowledged heartbeat time backwards', () => {
    const tracker = createAttachedTracker(SESSION_OPTIONS);
    const first = tracker.sendTouch(1_000);
    const second = tracker.sendTouch(2_000);
    tracker.onTouchAcked(second, 2_000);
    tracker.onTouchAcked(first, 2_000);
    expect(tracker.lastAckedTouchAtMs).toBe(2_000);
  });

  test('acknowledgements of heartbeats sent on a previous connection of the session are ignored', () => {
    const tracker = createAttachedTracker(SESSION_OPTIONS);
    const touch = tracker.sendTouch(5_000);
    tracker.onAttached(4_000, 5_000);
    tracker.onTouchAcked(touch, 5_000);
    expect(tracker.lastAckedTouchAtMs).toBe(4_000);
  });
});

describe('a session with a grace period', () => {
  const options = { ...SESSION_OPTIONS, graceMs: 2_000 };

  test('the client sends three session heartbeats per grace period if the session has one', () => {
    expect(createAttachedTracker(options).touchIntervalMs).toBeCloseTo(2_000 / 3);
  });

  test('a session is SUSPENDED after its grace period and LOST only after its timeout', () => {
    const tracker = createAttachedTracker(options);
    expect(tracker.tick(1_899)).toBe('CONNECTED');
    expect(tracker.nextDueMs(1_899)).toBe(1_900);
    expect(tracker.tick(1_900)).toBe('SUSPENDED');
    expect(tracker.nextDueMs(1_900)).toBe(9_500);
    expect(tracker.tick(9_499)).toBe('SUSPENDED');
    expect(tracker.tick(9_500)).toBe('LOST');
  });

  test('a SUSPENDED session becomes CONNECTED after an acknowledged heartbeat or reconnect', () => {
    const tracker = createAttachedTracker(options);
    tracker.tick(3_000);
    tracker.onTouchAcked(tracker.sendTouch(3_000), 3_000);
    expect(tracker.state).toBe('CONNECTED');
    tracker.tick(6_000);
    tracker.onAttached(6_000, 6_000);
    expect(tracker.state).toBe('CONNECTED');
  });
});

test('a session stays SUSPENDED if a heartbeat or reconnect is acknowledged too late to prove that it is still alive', () => {
  const lateTouchTracker = createAttachedTracker({ ...SESSION_OPTIONS, graceMs: 2_000 });
  const touch = lateTouchTracker.sendTouch(600);
  lateTouchTracker.tick(1_900);
  lateTouchTracker.onTouchAcked(touch, 2_500);
  expect(lateTouchTracker.state).toBe('SUSPENDED');
  lateTouchTracker.onTouchAcked(lateTouchTracker.sendTouch(2_500), 2_600);
  expect(lateTouchTracker.state).toBe('CONNECTED');
  const lateAttachTracker = new SessionStateTracker(SESSION_OPTIONS, 0);
  lateAttachTracker.onAttached(0, 12_000);
  expect(lateAttachTracker.state).toBe('SUSPENDED');
  expect(lateAttachTracker.isUsable).toBe(false);
});

describe('a session whose opening waited for a leader', () => {
  function createTrackerAttachedAfter(waitMs: number): SessionStateTracker {
    const tracker = new SessionStateTracker(SESSION_OPTIONS, 0);
    tracker.onAttached(0, waitMs);
    return tracker;
  }

  test.each([5_000, 9_000, 60_000])(
    'a session that took %i ms to open is neither usable nor LOST, and sends a heartbeat immediately',
    (waitMs) => {
      const tracker = createTrackerAttachedAfter(waitMs);
      expect(tracker.isUsable).toBe(false);
      expect(tracker.touchDueMs).toBeLessThan(waitMs);
      expect(tracker.tick(waitMs)).toBe('SUSPENDED');
      expect(tracker.tick(waitMs + 60_000)).toBe('SUSPENDED');
    },
  );

  test('a session that was slow to open becomes usable after an acknowledged heartbeat, and then times out as usual', () => {
    const tracker = createTrackerAttachedAfter(12_000);
    tracker.onTouchAcked(tracker.sendTouch(12_000), 12_100);
    expect(tracker).toMatchObject({ isUsable: true, state: 'CONNECTED' });
    expect(tracker.tick(21_499)).toBe('CONNECTED');
    expect(tracker.tick(21_500)).toBe('LOST');
    tracker.onAttached(21_600, 21_600);
    expect(tracker.state).toBe('LOST');
  });

  test('a late response to a reconnect does not revive an established session that has timed out', () => {
    const tracker = createTrackerAttachedAfter(0);
    tracker.onAttached(1_000, 12_000);
    expect(tracker.tick(12_000)).toBe('LOST');
  });
});

test('a session that owns no ephemeral nodes becomes LOST only when the cluster says so', () => {
  const tracker = createAttachedTracker({ ...SESSION_OPTIONS, expiresLocally: false });
  expect(tracker.tick(1_000_000)).toBe('SUSPENDED');
  expect(tracker.nextDueMs(1_000_000)).toBe(Number.POSITIVE_INFINITY);
  tracker.markLost();
  expect(tracker.state).toBe('LOST');
});

test('the session state always changes exactly at the due time that the tracker reports, despite floating-point rounding', async () => {
  const fractionalMs = fc.double({ min: 1, max: 1e7, noNaN: true });
  const property = fc.property(
    fractionalMs,
    fractionalMs,
    fractionalMs,
    (sentAtMs, timeoutMs, graceMs) => {
      const tracker = new SessionStateTracker(
        { timeoutMs, graceMs, expiresLocally: true },
        sentAtMs,
      );
      tracker.onAttached(sentAtMs, sentAtMs);
      expect(tracker.tick(tracker.nextDueMs(sentAtMs))).not.toBe('CONNECTED');
      expect(tracker.tick(tracker.nextDueMs(sentAtMs + timeoutMs))).toBe('LOST');
    },
  );
  await fc.assert(property);
});
