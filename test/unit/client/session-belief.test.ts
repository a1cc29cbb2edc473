/** Tests how a client derives the state of its session from its own clock (S13). */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SessionStateTracker, type SessionTiming } from '../../../src/client/core/session.js';

const TERMS = { timeoutMs: 10_000, graceMs: 0, expiresLocally: true };

/** Creates a tracker whose attach request was sent and acknowledged at time 0. */
function opened(terms: SessionTiming): SessionStateTracker {
  const belief = new SessionStateTracker(terms, 0);
  belief.onAttached(0, 0);
  return belief;
}

describe('a session without a grace period', () => {
  test('a session is touched three times per timeout', () => {
    const belief = opened(TERMS);
    expect(belief.touchDueMs).toBeCloseTo(10_000 / 3);
    belief.sendTouch(4_000);
    expect(belief.touchDueMs).toBeCloseTo(4_000 + 10_000 / 3);
  });

  test('a session stays CONNECTED as long as its touches are acknowledged', () => {
    const belief = opened(TERMS);
    for (let nowMs = 3_000; nowMs < 60_000; nowMs += 3_000) {
      belief.onTouchAcked(belief.sendTouch(nowMs), nowMs);
      expect(belief.tick(nowMs + 2_000)).toBe('CONNECTED');
    }
  });

  test('a session is LOST at 95% of its timeout, counted from when the last acknowledged touch was sent', () => {
    const belief = opened(TERMS);
    const touch = belief.sendTouch(3_000);
    belief.onTouchAcked(touch, 3_000);
    belief.sendTouch(6_000);
    expect(belief.tick(12_499)).toBe('CONNECTED');
    expect(belief.tick(12_500)).toBe('LOST');
  });

  test('a LOST session stays LOST even if a touch or attach is acknowledged later', () => {
    const belief = opened(TERMS);
    const touch = belief.sendTouch(9_000);
    belief.tick(9_500);
    belief.onTouchAcked(touch, 9_500);
    belief.onAttached(9_600, 9_600);
    expect(belief.state).toBe('LOST');
  });

  test('an acknowledged touch is not superseded by the late acknowledgement of an earlier one', () => {
    const belief = opened(TERMS);
    const first = belief.sendTouch(1_000);
    const second = belief.sendTouch(2_000);
    belief.onTouchAcked(second, 2_000);
    belief.onTouchAcked(first, 2_000);
    expect(belief.lastAckedTouchAtMs).toBe(2_000);
  });

  test('acknowledgements of touches sent on a previous attachment are ignored', () => {
    const belief = opened(TERMS);
    const touch = belief.sendTouch(5_000);
    belief.onAttached(4_000, 5_000);
    belief.onTouchAcked(touch, 5_000);
    expect(belief.lastAckedTouchAtMs).toBe(4_000);
  });
});

describe('a session with a grace period', () => {
  const terms = { ...TERMS, graceMs: 2_000 };

  test('a session with a grace period is touched three times per grace period', () => {
    expect(opened(terms).touchIntervalMs).toBeCloseTo(2_000 / 3);
  });

  test('a session is SUSPENDED after its grace period and LOST only after its timeout', () => {
    const belief = opened(terms);
    expect(belief.tick(1_899)).toBe('CONNECTED');
    expect(belief.nextDueMs(1_899)).toBe(1_900);
    expect(belief.tick(1_900)).toBe('SUSPENDED');
    expect(belief.nextDueMs(1_900)).toBe(9_500);
    expect(belief.tick(9_499)).toBe('SUSPENDED');
    expect(belief.tick(9_500)).toBe('LOST');
  });

  test('a SUSPENDED session becomes CONNECTED after an acknowledged touch or attach', () => {
    const belief = opened(terms);
    belief.tick(3_000);
    belief.onTouchAcked(belief.sendTouch(3_000), 3_000);
    expect(belief.state).toBe('CONNECTED');
    belief.tick(6_000);
    belief.onAttached(6_000, 6_000);
    expect(belief.state).toBe('CONNECTED');
  });
});

test('an acknowledgement that arrives after its validity period leaves the session SUSPENDED', () => {
  const touched = opened({ ...TERMS, graceMs: 2_000 });
  const touch = touched.sendTouch(600);
  touched.tick(1_900);
  touched.onTouchAcked(touch, 2_500);
  expect(touched.state).toBe('SUSPENDED');
  touched.onTouchAcked(touched.sendTouch(2_500), 2_600);
  expect(touched.state).toBe('CONNECTED');
  const greeted = new SessionStateTracker(TERMS, 0);
  greeted.onAttached(0, 12_000);
  expect(greeted.state).toBe('SUSPENDED');
  expect(greeted.isUsable).toBe(false);
});

describe('a session whose opening waited for a leader', () => {
  function openedAfter(waitMs: number): SessionStateTracker {
    const belief = new SessionStateTracker(TERMS, 0);
    belief.onAttached(0, waitMs);
    return belief;
  }

  test.each([5_000, 9_000, 60_000])(
    'a session whose open took %i ms is neither usable nor LOST, and is touched immediately',
    (waitMs) => {
      const belief = openedAfter(waitMs);
      expect(belief.isUsable).toBe(false);
      expect(belief.touchDueMs).toBeLessThan(waitMs);
      expect(belief.tick(waitMs)).toBe('SUSPENDED');
      expect(belief.tick(waitMs + 60_000)).toBe('SUSPENDED');
    },
  );

  test('a slowly opened session becomes usable after a touch, and from then on expires by the clock as usual', () => {
    const belief = openedAfter(12_000);
    belief.onTouchAcked(belief.sendTouch(12_000), 12_100);
    expect(belief).toMatchObject({ isUsable: true, state: 'CONNECTED' });
    expect(belief.tick(21_499)).toBe('CONNECTED');
    expect(belief.tick(21_500)).toBe('LOST');
    belief.onAttached(21_600, 21_600);
    expect(belief.state).toBe('LOST');
  });

  test('a late attach response does not rescue a session that was already usable and has timed out', () => {
    const belief = openedAfter(0);
    belief.onAttached(1_000, 12_000);
    expect(belief.tick(12_000)).toBe('LOST');
  });
});

test('a session that owns no ephemeral nodes becomes LOST only when the cluster says so', () => {
  const belief = opened({ ...TERMS, expiresLocally: false });
  expect(belief.tick(1_000_000)).toBe('SUSPENDED');
  expect(belief.nextDueMs(1_000_000)).toBe(Number.POSITIVE_INFINITY);
  belief.markLost();
  expect(belief.state).toBe('LOST');
});

test('a tick at nextDueMs always triggers the state change, despite floating-point rounding', () => {
  const uneven = fc.double({ min: 1, max: 1e7, noNaN: true });
  const check = fc.property(uneven, uneven, uneven, (sentAtMs, timeoutMs, graceMs) => {
    const belief = new SessionStateTracker({ timeoutMs, graceMs, expiresLocally: true }, sentAtMs);
    belief.onAttached(sentAtMs, sentAtMs);
    expect(belief.tick(belief.nextDueMs(sentAtMs))).not.toBe('CONNECTED');
    expect(belief.tick(belief.nextDueMs(sentAtMs + timeoutMs))).toBe('LOST');
  });
  fc.assert(check);
});
