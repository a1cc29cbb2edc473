/**
 * Tests the leader's session expiry timers (guarantees, section 5 and 6): a session never expires
 * early, a silent session always expires, and a mass disconnect does not end sessions by mistake.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { asRevision, asSessionId } from '../../../../src/common/model/id-types.js';
import {
  type DueSession,
  SessionExpiryWheel,
} from '../../../../src/server/member/leader/expiry-timers.js';

const TICK_MS = 100;

const sid = (n: number) => asSessionId(n);

interface SessionOptions {
  readonly timeoutMs?: number;
  readonly graceMs?: number;
  readonly epoch?: number;
  readonly detached?: boolean;
}

function sessionView(id: number, options: SessionOptions = {}) {
  const { timeoutMs = 2_000, graceMs = 0, epoch = 1, detached = false } = options;
  return { id: sid(id), timeoutMs, graceMs, epoch, detached, lastRevision: asRevision(id) };
}

function clocksWithSessions(count: number, options: SessionOptions = {}): SessionExpiryWheel {
  const clocks = new SessionExpiryWheel(TICK_MS);
  for (let id = 1; id <= count; id++) clocks.start(sessionView(id, options));
  return clocks;
}

/** Advances time tick by tick and returns every session that became due for expiry. */
function advanceAndCollectDue(clocks: SessionExpiryWheel, ms: number): DueSession[] {
  const dueSessions: DueSession[] = [];
  for (let remainingMs = ms; remainingMs > 0; remainingMs -= TICK_MS) {
    clocks.advance(Math.min(remainingMs, TICK_MS));
    dueSessions.push(...clocks.findDue(1_000));
  }
  return dueSessions;
}

const dropConnection = (clocks: SessionExpiryWheel, id: number, epoch = 1) => {
  const isNew = clocks.onConnectionClosed(sid(id), epoch);
  if (isNew) clocks.detached(sid(id), epoch);
  return isNew;
};

describe('session timeout', () => {
  it('a session becomes due for expiry after its full timeout, and not one tick earlier', () => {
    const clocks = clocksWithSessions(1);
    expect(advanceAndCollectDue(clocks, 1_900)).toEqual([]);
    expect(advanceAndCollectDue(clocks, 100)).toEqual([{ session: 1, epoch: 1, cause: 'expiry' }]);
  });

  it("a heartbeat from the session's current connection restarts the session timeout", () => {
    const clocks = clocksWithSessions(1);
    advanceAndCollectDue(clocks, 1_900);
    expect(clocks.touch(sid(1), 1)).toBe(true);
    expect(advanceAndCollectDue(clocks, 1_900)).toEqual([]);
    expect(advanceAndCollectDue(clocks, 200)).toHaveLength(1);
  });

  it('attaching a new connection to a session restarts its timeout', () => {
    const clocks = clocksWithSessions(1);
    advanceAndCollectDue(clocks, 1_900);
    clocks.start(sessionView(1, { epoch: 2 }));
    expect(advanceAndCollectDue(clocks, 1_900)).toEqual([]);
    expect(advanceAndCollectDue(clocks, 100)).toEqual([{ session: 1, epoch: 2, cause: 'expiry' }]);
  });

  it("a heartbeat from a session's previous connection is rejected and does not restart the timeout", () => {
    const clocks = clocksWithSessions(1);
    advanceAndCollectDue(clocks, 1_000);
    clocks.start(sessionView(1, { epoch: 2 }));
    advanceAndCollectDue(clocks, 1_500);
    expect(clocks.touch(sid(1), 1)).toBe(false);
    expect(advanceAndCollectDue(clocks, 500)).toHaveLength(1);
  });

  it('a pause of the leader counts as at most two ticks against a session timeout', () => {
    const clocks = clocksWithSessions(1);
    for (let i = 0; i < 9; i++) {
      clocks.advance(60_000);
      expect(clocks.findDue(10)).toEqual([]);
    }
    clocks.advance(60_000);
    expect(clocks.findDue(10)).toHaveLength(1);
  });

  it('a clock that jumps backwards does not extend a session timeout', () => {
    const clocks = clocksWithSessions(1);
    advanceAndCollectDue(clocks, 1_900);
    clocks.advance(-60_000);
    expect(advanceAndCollectDue(clocks, 100)).toHaveLength(1);
  });

  it('an ended session never becomes due for expiry, and its heartbeats are rejected', () => {
    const clocks = clocksWithSessions(2);
    clocks.end(sid(1));
    expect(clocks.count).toBe(1);
    expect(advanceAndCollectDue(clocks, 2_000).map(({ session }) => session)).toEqual([2]);
    expect(clocks.touch(sid(1), 1)).toBe(false);
  });
});

describe('a session that is due for expiry', () => {
  it('a timed-out session is reported as due again every ten ticks until it is ended', () => {
    const clocks = clocksWithSessions(1);
    expect(advanceAndCollectDue(clocks, 2_000)).toHaveLength(1);
    expect(advanceAndCollectDue(clocks, 900)).toEqual([]);
    expect(advanceAndCollectDue(clocks, 300)).toHaveLength(1);
    expect(advanceAndCollectDue(clocks, 900)).toEqual([]);
    expect(advanceAndCollectDue(clocks, 300)).toHaveLength(1);
  });

  it('a session does not expire if it sends a heartbeat while the leader is confirming quorum for the expiry', () => {
    const clocks = clocksWithSessions(1);
    const [dueSession] = advanceAndCollectDue(clocks, 2_000);
    expect(clocks.touch(sid(1), 1)).toBe(true);
    expect(clocks.confirmExpiry(dueSession!)).toBe(false);
    expect(advanceAndCollectDue(clocks, 1_900)).toEqual([]);
  });

  it('a session does not expire if it reconnects while the leader is confirming quorum for the expiry', () => {
    const clocks = clocksWithSessions(1);
    const [dueSession] = advanceAndCollectDue(clocks, 2_000);
    clocks.start(sessionView(1, { epoch: 2 }));
    expect(clocks.confirmExpiry(dueSession!)).toBe(false);
  });

  it("an expiry is confirmed only once, and the session's later heartbeats are rejected", () => {
    const clocks = clocksWithSessions(1);
    const [dueSession] = advanceAndCollectDue(clocks, 2_000);
    expect(clocks.confirmExpiry(dueSession!)).toBe(true);
    expect(clocks.confirmExpiry(dueSession!)).toBe(false);
    expect(clocks.touch(sid(1), 1)).toBe(false);
  });

  it('a session gets a full new timeout when its proposed expiry had no effect', () => {
    const clocks = clocksWithSessions(1);
    const [dueSession] = advanceAndCollectDue(clocks, 2_000);
    clocks.confirmExpiry(dueSession!);
    clocks.start(sessionView(1));
    expect(clocks.touch(sid(1), 1)).toBe(true);
    expect(advanceAndCollectDue(clocks, 1_900)).toEqual([]);
  });

  it('due sessions beyond the per-tick limit are returned by the next call', () => {
    const clocks = clocksWithSessions(25);
    clocks.advance(100);
    for (let i = 0; i < 19; i++) clocks.advance(100);
    const dueSessions = [clocks.findDue(10), clocks.findDue(10), clocks.findDue(10)];
    expect(dueSessions.map((dueBatch) => dueBatch.length)).toEqual([10, 10, 5]);
    expect(new Set(dueSessions.flat().map(({ session }) => session)).size).toBe(25);
  });
});

describe('session grace period', () => {
  const GRACE = { graceMs: 500, timeoutMs: 10_000 };

  it('the grace period starts when a disconnect is applied and expires before the session timeout', () => {
    const clocks = clocksWithSessions(1, GRACE);
    expect(dropConnection(clocks, 1)).toBe(true);
    expect(advanceAndCollectDue(clocks, 400)).toEqual([]);
    expect(advanceAndCollectDue(clocks, 100)).toEqual([{ session: 1, epoch: 1, cause: 'grace' }]);
  });

  it('reattaching a session cancels its grace period', () => {
    const clocks = clocksWithSessions(1, GRACE);
    dropConnection(clocks, 1);
    advanceAndCollectDue(clocks, 400);
    clocks.start(sessionView(1, { ...GRACE, epoch: 2 }));
    expect(advanceAndCollectDue(clocks, 9_900)).toEqual([]);
    expect(advanceAndCollectDue(clocks, 100)).toEqual([{ session: 1, epoch: 2, cause: 'expiry' }]);
  });

  it('a disconnect starts no grace period if the connection was superseded, the disconnect is a duplicate, or the session has no grace period', () => {
    const clocks = clocksWithSessions(1, { ...GRACE, epoch: 2 });
    expect(dropConnection(clocks, 1, 1)).toBe(false);
    expect(dropConnection(clocks, 1, 2)).toBe(true);
    expect(dropConnection(clocks, 1, 2)).toBe(false);
    clocks.start(sessionView(9, { graceMs: 0 }));
    expect(dropConnection(clocks, 9)).toBe(false);
    expect(dropConnection(clocks, 77)).toBe(false);
  });

  it('a new leader restarts the grace period of a session that is already detached', () => {
    const clocks = clocksWithSessions(1, { ...GRACE, detached: true });
    expect(advanceAndCollectDue(clocks, 400)).toEqual([]);
    expect(advanceAndCollectDue(clocks, 100)).toEqual([{ session: 1, epoch: 1, cause: 'grace' }]);
  });
});

describe('a mass disconnect', () => {
  const GRACE = { graceMs: 500, timeoutMs: 10_000 };

  function clocksAfterDisconnects(sessions: number, disconnectCount: number): SessionExpiryWheel {
    const clocks = clocksWithSessions(sessions, GRACE);
    for (let id = 1; id <= disconnectCount; id++) dropConnection(clocks, id);
    return clocks;
  }

  it('a mass disconnect requires at least twenty disconnected sessions', () => {
    expect(clocksAfterDisconnects(20, 19).isGraceSuspended).toBe(false);
    expect(clocksAfterDisconnects(20, 20).isGraceSuspended).toBe(true);
  });

  it('a mass disconnect requires more than 30 percent of the sessions that have a grace period', () => {
    expect(clocksAfterDisconnects(100, 30).isGraceSuspended).toBe(false);
    expect(clocksAfterDisconnects(100, 31).isGraceSuspended).toBe(true);
  });

  it('mass disconnect detection ignores sessions without a grace period', () => {
    const clocks = clocksAfterDisconnects(60, 19);
    for (let id = 1_000; id < 2_000; id++) clocks.start(sessionView(id));
    dropConnection(clocks, 20);
    expect(clocks.isGraceSuspended).toBe(true);
  });

  it('a mass disconnect cancels all running grace periods, so no session ends before its timeout', () => {
    const clocks = clocksAfterDisconnects(20, 20);
    expect(advanceAndCollectDue(clocks, 9_900)).toEqual([]);
    const causes = advanceAndCollectDue(clocks, 100).map(({ cause }) => cause);
    expect(causes).toEqual(Array(20).fill('expiry'));
  });

  it('disconnects within one grace period add up to a mass disconnect', () => {
    const clocks = clocksWithSessions(40, GRACE);
    for (let id = 1; id <= 19; id++) dropConnection(clocks, id);
    advanceAndCollectDue(clocks, 400);
    dropConnection(clocks, 20);
    expect(clocks.isGraceSuspended).toBe(true);
  });

  it('disconnects more than one grace period apart do not add up to a mass disconnect', () => {
    const clocks = clocksWithSessions(40, GRACE);
    for (let id = 1; id <= 19; id++) dropConnection(clocks, id);
    advanceAndCollectDue(clocks, 600);
    dropConnection(clocks, 20);
    expect(clocks.isGraceSuspended).toBe(false);
  });

  it('a mass disconnect also cancels grace expiries that are due but not yet confirmed', () => {
    const clocks = clocksAfterDisconnects(40, 19);
    const dueBatch = advanceAndCollectDue(clocks, 500);
    expect(dueBatch.length).toBe(19);
    dropConnection(clocks, 20);
    expect(clocks.isGraceSuspended).toBe(true);
    expect(dueBatch.map((dueSession) => clocks.confirmExpiry(dueSession))).toEqual(
      Array(19).fill(false),
    );
  });

  it('after a mass disconnect, grace periods stay suspended for one session timeout, even for a session that reconnects and drops again', () => {
    const clocks = clocksAfterDisconnects(20, 20);
    advanceAndCollectDue(clocks, 5_000);
    clocks.start(sessionView(1, { ...GRACE, epoch: 2 }));
    dropConnection(clocks, 1, 2);
    expect(advanceAndCollectDue(clocks, 4_900)).toEqual([]);
  });

  it('grace periods apply again one session timeout after the last disconnect of a mass disconnect', () => {
    const clocks = clocksAfterDisconnects(20, 20);
    advanceAndCollectDue(clocks, 10_000);
    expect(clocks.isGraceSuspended).toBe(false);
    clocks.start(sessionView(1, { ...GRACE, epoch: 2 }));
    expect(dropConnection(clocks, 1, 2)).toBe(true);
    expect(advanceAndCollectDue(clocks, 500)).toContainEqual({
      session: 1,
      epoch: 2,
      cause: 'grace',
    });
  });

  it('a new leader detects a mass disconnect from the sessions that are already detached', () => {
    const clocks = new SessionExpiryWheel(TICK_MS);
    const sessions = Array.from({ length: 40 }, (_, i) =>
      sessionView(i + 1, { ...GRACE, detached: i < 20 }),
    );
    clocks.startAll(sessions);
    expect(clocks.isGraceSuspended).toBe(true);
    expect(advanceAndCollectDue(clocks, 9_900)).toEqual([]);
  });
});

// Types and reference model for the property test below, which applies random session operations to
// the expiry timers.

type Step =
  | { readonly type: 'pass'; readonly ms: number }
  | { readonly type: 'touch' | 'attach' | 'drop' | 'end' | 'confirm'; readonly id: number };

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ type: fc.constant('pass' as const), ms: elapsedMsArbitrary() }),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      type: fc.constantFrom('touch', 'attach', 'drop', 'end', 'confirm'),
      id: fc.integer({ min: 1, max: 5 }),
    }),
  },
);

function elapsedMsArbitrary(): fc.Arbitrary<number> {
  return fc.oneof(fc.integer({ min: 1, max: 250 }), fc.constantFrom(100, 1_000, 30_000, -50));
}

/**
 * The reference model's record of a session, with the real times of its last heartbeat and of the
 * start of its grace period.
 */
interface ModelSession {
  epoch: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  lastHeartbeatAtMs: number;
  graceStartedAtMs: number;
  isEnding: boolean;
}

class ReferenceModel {
  readonly clocks = new SessionExpiryWheel(TICK_MS);
  readonly sessions = new Map<number, ModelSession>();
  readonly #dueSessions = new Map<number, DueSession>();
  #nowMs = 0;

  constructor() {
    for (let id = 1; id <= 5; id++) this.#start(id, 1);
  }

  #start(id: number, epoch: number): void {
    const timeoutMs = 500 * id;
    const graceMs = id % 2 === 0 ? 150 * id : 0;
    const session = { epoch, timeoutMs, graceMs, lastHeartbeatAtMs: this.#nowMs };
    this.sessions.set(id, {
      ...session,
      graceStartedAtMs: Number.POSITIVE_INFINITY,
      isEnding: false,
    });
    this.clocks.start(sessionView(id, { timeoutMs, graceMs, epoch }));
  }

  applyStep(step: Step): void {
    if (step.type === 'pass') return this.#advance(step.ms);
    const { id } = step;
    const modelSession = this.sessions.get(id);
    if (step.type === 'attach') return this.#start(id, (modelSession?.epoch ?? 1) + 1);
    if (step.type === 'touch') return this.#touch(id, modelSession);
    if (step.type === 'confirm') return this.#confirm(id, modelSession);
    if (step.type === 'end') {
      this.sessions.delete(id);
      return this.clocks.end(sid(id));
    }
    if (modelSession !== undefined && dropConnection(this.clocks, id, modelSession.epoch))
      modelSession.graceStartedAtMs = this.#nowMs;
  }

  #advance(ms: number): void {
    this.#nowMs += Math.max(ms, 0);
    this.clocks.advance(ms);
    for (const dueSession of this.clocks.findDue(3)) {
      expect(this.sessions.get(dueSession.session)?.epoch).toBe(dueSession.epoch);
      this.#dueSessions.set(dueSession.session, dueSession);
      this.#expectExpired(dueSession);
    }
  }

  #touch(id: number, modelSession: ModelSession | undefined): void {
    const isCounted = this.clocks.touch(sid(id), modelSession?.epoch ?? 1);
    expect(isCounted).toBe(modelSession !== undefined && !modelSession.isEnding);
    if (isCounted) modelSession!.lastHeartbeatAtMs = this.#nowMs;
  }

  #confirm(id: number, modelSession: ModelSession | undefined): void {
    const dueSession = this.#dueSessions.get(id);
    if (dueSession === undefined || !this.clocks.confirmExpiry(dueSession)) return;
    this.#expectExpired(dueSession);
    modelSession!.isEnding = true;
  }

  #expectExpired({ session }: DueSession): void {
    const { lastHeartbeatAtMs, timeoutMs, graceStartedAtMs, graceMs } = this.sessions.get(session)!;
    const isExpired = this.#nowMs - lastHeartbeatAtMs >= timeoutMs;
    expect(isExpired || this.#nowMs - graceStartedAtMs >= graceMs).toBe(true);
  }

  /**
   * Asserts that, without heartbeats, every session becomes due within its timeout plus two ticks
   * plus the interval at which due sessions are reported again.
   */
  expectAllBecomeDue(): void {
    const dueSessions = new Set<number>();
    for (let i = 0; i < 2_500 / TICK_MS + 13; i++) {
      this.clocks.advance(TICK_MS);
      for (const { session } of this.clocks.findDue(5)) dueSessions.add(session);
    }
    expect([...dueSessions].sort()).toEqual([...this.sessions.keys()].sort());
  }
}

describe('expiry timers under random operations', () => {
  it('no session becomes due early, and every session without heartbeats eventually becomes due', async () => {
    const steps = fc.array(step, { maxLength: 80 });
    await fc.assert(
      fc.property(steps, (stepList) => {
        const model = new ReferenceModel();
        for (const nextStep of stepList) model.applyStep(nextStep);
        model.expectAllBecomeDue();
      }),
      { numRuns: 400 },
    );
  });
});
