/** Tests the leader's timers for managed health checks against the real state machine (HC1 to HC5). */
import { describe, expect, it } from 'vitest';
import { SUSPECT_TIMEOUT_FIELD } from '../../../../src/common/codec/balancing-fields.js';
import { decodeCommand } from '../../../../src/common/codec/command.js';
import { encodeSettings } from '../../../../src/common/codec/service-settings.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import type { CheckStatus, Probe } from '../../../../src/common/model/health-check.js';
import { asIndex, asRevision, asTerm } from '../../../../src/common/model/id-types.js';
import { SUSPECT_TIMEOUT_MS_DEFAULT } from '../../../../src/common/model/limits.js';
import type { PeerMessage } from '../../../../src/common/model/peer-messages.js';
import type { EntryBatch } from '../../../../src/common/model/raft-log.js';
import { ReadIndexRounds } from '../../../../src/server/member/clients/read-scheduler.js';
import { LeaderDuties } from '../../../../src/server/member/leader/leader-duties.js';
import { TimerWheel } from '../../../../src/server/member/leader/timer-wheel.js';
import { EXPIRIES_PER_TICK_MAX } from '../../../../src/server/member/limits.js';
import { Driver, register } from '../../../support/state/driver.js';
import {
  CHECK_ID,
  describeChecks,
  listServed,
  OWNER,
  registerManaged,
  reportCheck,
  TTL_MS,
} from '../../../support/state/managed-instances.js';
import { OTHER, SELF } from './support.js';

const TICK_MS = 100;
const DEREGISTER_MS = 5_000;
/** A check that has timed out has the suspect timeout in addition (HC6). */
const EXTENDED_MS = DEREGISTER_MS + SUSPECT_TIMEOUT_MS_DEFAULT;

/** A leader whose quorum rounds and commits the test can delay. */
class Leader {
  nowMs = 0;
  hasQuorum = true;
  isCommitting = true;
  readonly uncommitted: CommandBody[] = [];
  readonly driver: Driver;
  readonly duties: LeaderDuties;
  readonly #replies: PeerMessage[] = [];
  readonly #rounds: ReadIndexRounds;
  #round = 0;

  constructor(driver = new Driver()) {
    this.driver = driver;
    this.#rounds = new ReadIndexRounds((id) => {
      this.#round = id;
    }, 150);
    const propose = ({ count, offsets, bytes }: EntryBatch): boolean => {
      for (let i = 0; i < count; i++)
        this.uncommitted.push(decodeCommand(bytes.subarray(offsets[i], offsets[i + 1]))!.body);
      return true;
    };
    const deps = {
      proposer: { self: SELF, boot: 1, name: 'r1' },
      state: driver,
      clock: { nowMs: () => this.nowMs, wallMs: () => 0 },
      log: { term: asTerm(driver.term), stampMs: () => driver.time, propose },
      readIndexRounds: this.#rounds,
      clocks: { elapsedSince: () => 0 },
      outgoing: { send: (_: unknown, message: PeerMessage) => void this.#replies.push(message) },
    };
    this.duties = new LeaderDuties(deps, { sessionTickMs: TICK_MS, containerIdleMs: 1_000 });
    this.duties.open();
  }

  write(...bodies: readonly CommandBody[]): void {
    for (const body of bodies) {
      const { events, applied } = this.driver.apply(body, { identities: OWNER });
      expect(applied?.outcome).not.toMatchObject({ type: 'refused' });
      this.duties.eventsApplied(events);
    }
  }

  commit(): void {
    for (const body of this.uncommitted.splice(0)) {
      this.duties.eventsApplied(this.driver.apply(body).events);
      this.duties.onLeaderCommandApplied(body);
    }
  }

  advance(ms: number, stepMs = TICK_MS): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += stepMs;
      this.duties.tick();
      this.flush();
    }
  }

  /** Runs a quorum round and its proposals, without a tick. */
  flush(): void {
    this.#rounds.startNext(this.nowMs);
    if (this.hasQuorum) this.#rounds.onResponse(this.#round, asIndex(0), asIndex(0));
    this.duties.flushProposals();
    if (this.isCommitting) this.commit();
  }

  heartbeat(id: string, status: CheckStatus = 'passing', timedOut = false): void {
    const heartbeats = [{ path: `/services/web/${id}`, checkId: CHECK_ID, status, timedOut }];
    this.duties.recordCheckHeartbeats(OTHER, { type: 'checkHeartbeats', number: 1, heartbeats });
  }

  takeReplies(): readonly string[] {
    return this.#replies.splice(0).map((reply) => {
      if (reply.type !== 'checkHeartbeatsReply') return reply.type;
      return reply.refused.length > 0 ? 'refused' : 'accepted';
    });
  }

  describe(id: string): string {
    return describeChecks(this.driver.tree, id);
  }

  /** Expects that the instance keeps its state until the last tick of `ms`, and then changes. */
  expectAfter(ms: number, id: string, expected: string): void {
    const before = this.describe(id);
    this.advance(ms - TICK_MS);
    expect(this.describe(id)).toBe(before);
    this.advance(TICK_MS);
    expect(this.describe(id)).toBe(expected);
  }
}

function leaderWith(...commands: readonly CommandBody[]): Leader {
  const leader = new Leader();
  leader.write(...commands);
  return leader;
}

describe('the TTL of a check', () => {
  it('a check without reports times out exactly after its TTL, with one proposal (HC4)', () => {
    const leader = leaderWith(registerManaged('a'));
    leader.expectAfter(TTL_MS, 'a', 'timed out');
    const [check] = leader.driver.tree.extensions.get('/services/web/a')!.health.checks;
    expect(check).toMatchObject({
      status: 'critical',
      output: expect.stringMatching(/TTL.*expired/),
    });
    leader.advance(60_000);
    expect(leader.duties.checkExpiries).toEqual({ timeout: 1, deregister: 0 });
  });

  it('a heartbeat restarts the TTL of its own check only (HC1)', () => {
    const leader = leaderWith(registerManaged('a', {}, [CHECK_ID, 'other']));
    leader.advance(1_500);
    leader.heartbeat('a');
    leader.expectAfter(500, 'a', 'passing, timed out');
    leader.expectAfter(1_500, 'a', 'timed out, timed out');
    expect(leader.takeReplies()).toEqual(['accepted']);
  });

  it('a written result restarts the TTL of a check that had timed out', () => {
    const leader = leaderWith(registerManaged('a'));
    leader.advance(10_000);
    leader.write(reportCheck('a', { status: 'warning' }));
    leader.expectAfter(TTL_MS, 'a', 'timed out');
  });

  it('a check with a TTL of 0 never times out', () => {
    const leader = leaderWith(registerManaged('a', { ttlMs: 0 }));
    leader.advance(60_000);
    expect(leader.describe('a')).toBe('passing');
  });

  it('a heartbeat is refused for an unknown check and for a result other than the stored one', () => {
    const leader = leaderWith(registerManaged('a'), reportCheck('a', { status: 'critical' }));
    leader.heartbeat('b');
    leader.heartbeat('a', 'passing');
    leader.heartbeat('a', 'critical', true);
    leader.heartbeat('a', 'critical');
    leader.advance(TICK_MS);
    expect(leader.takeReplies()).toEqual(['refused', 'refused', 'refused', 'accepted']);
  });

  it('the checks that expire together are proposed in batches of limited size', () => {
    const leader = new Leader();
    leader.driver.checksInvariants = false;
    for (let i = 0; i < EXPIRIES_PER_TICK_MAX + 50; i++) leader.write(registerManaged(`i${i}`));
    leader.advance(TTL_MS);
    expect(leader.duties.checkExpiries.timeout).toBe(EXPIRIES_PER_TICK_MAX);
    leader.advance(TICK_MS);
    expect(leader.duties.checkExpiries.timeout).toBe(EXPIRIES_PER_TICK_MAX + 50);
  });

  it('the timer wheel visits no timer in a tick in which none is due', () => {
    let visits = 0;
    const wheel = new TimerWheel(TICK_MS, () => {
      visits++;
      return 60_000;
    });
    for (let i = 0; i < 1_000; i++) wheel.schedule({ slot: 0 });
    visits = 0;
    while (wheel.now < 60_000) {
      expect([wheel.findDue(Infinity), visits]).toEqual([[], 0]);
      wheel.advance(TICK_MS);
    }
    expect(wheel.findDue(Infinity)).toHaveLength(1_000);
  });
});

describe('a report that races with the expiry (HC1)', () => {
  it('a heartbeat that arrives during the quorum round prevents the expiry', () => {
    const leader = leaderWith(registerManaged('a'));
    leader.hasQuorum = false;
    leader.advance(TTL_MS + 300);
    leader.heartbeat('a');
    leader.hasQuorum = true;
    leader.expectAfter(TTL_MS, 'a', 'timed out');
    expect(leader.takeReplies()).toEqual(['accepted']);
  });

  it('a heartbeat is refused once the expiry is proposed', () => {
    const leader = leaderWith(registerManaged('a'));
    leader.isCommitting = false;
    leader.advance(TTL_MS);
    leader.heartbeat('a');
    leader.advance(5_000);
    expect(leader.takeReplies()).toEqual(['refused']);
    expect(leader.uncommitted).toMatchObject([{ kind: 'expireCheck', action: 'timeout' }]);
  });

  it('an unchanged result that is written before the proposed expiry cancels it', () => {
    const passing = reportCheck('a', { status: 'passing' });
    const leader = leaderWith(registerManaged('a'), passing);
    leader.isCommitting = false;
    leader.advance(TTL_MS);
    leader.write(passing);
    leader.isCommitting = true;
    leader.expectAfter(TTL_MS, 'a', 'timed out');
  });
});

describe('faults of the leader', () => {
  it('without a quorum, nothing expires and no heartbeat is acknowledged (HC3)', () => {
    const leader = leaderWith(
      registerManaged('a'),
      registerManaged('b', { deregisterAfterMs: DEREGISTER_MS }),
      reportCheck('b', { status: 'critical' }),
    );
    leader.hasQuorum = false;
    leader.heartbeat('a');
    leader.advance(60_000);
    expect([leader.describe('a'), leader.describe('b')]).toEqual(['passing', 'critical']);
    expect(leader.takeReplies()).toEqual([]);
  });

  it('a stall counts as two ticks against the TTL and the deregistration timeout (HC3)', () => {
    const leader = leaderWith(registerManaged('a', { deregisterAfterMs: DEREGISTER_MS }));
    leader.advance(60_000, 60_000);
    leader.expectAfter(TTL_MS - 2 * TICK_MS, 'a', 'timed out');
    leader.advance(60_000, 60_000);
    leader.expectAfter(EXTENDED_MS - 2 * TICK_MS, 'a', 'gone');
  });

  it('a member that becomes the leader again restarts its timers (HC2)', () => {
    const leader = leaderWith(registerManaged('a'));
    leader.advance(TTL_MS - TICK_MS);
    leader.duties.close();
    leader.duties.open();
    leader.expectAfter(TTL_MS, 'a', 'timed out');
  });

  it('an expiry that is applied in another term has no effect (HC3)', () => {
    const leader = leaderWith(registerManaged('a'));
    leader.isCommitting = false;
    leader.advance(TTL_MS);
    expect(leader.uncommitted).toHaveLength(1);
    leader.driver.term++;
    leader.commit();
    expect(leader.describe('a')).toBe('passing');
  });

  it.each(['restart', 'restore'])(
    'a %s an hour later restarts all timers in full (HC2)',
    (kind) => {
      const before = leaderWith(
        registerManaged('a'),
        registerManaged('b', { ttlMs: 0, deregisterAfterMs: DEREGISTER_MS }),
        reportCheck('b', { status: 'critical' }),
      );
      before.advance(TTL_MS - TICK_MS);
      const driver = new Driver(before.driver.tree);
      driver.term = 2;
      driver.time = before.driver.time + 3_600_000;
      if (kind === 'restore')
        driver.tree.applyRestore({
          revision: asRevision(2 ** 40),
          term: asTerm(2),
          time: driver.time,
        });
      const leader = new Leader(driver);
      leader.expectAfter(TTL_MS, 'a', 'timed out');
      leader.expectAfter(DEREGISTER_MS - TTL_MS, 'b', 'gone');
    },
  );
});

describe('deregistration of a critical instance (HC5)', () => {
  const registration = registerManaged('a', { deregisterAfterMs: DEREGISTER_MS });
  const critical = reportCheck('a', { status: 'critical' });

  it('further critical results and a timeout do not restart the count', () => {
    const leader = leaderWith(registration, critical);
    leader.advance(1_000);
    leader.write(critical);
    leader.heartbeat('a', 'critical');
    leader.expectAfter(TTL_MS, 'a', 'timed out');
    leader.expectAfter(EXTENDED_MS - TTL_MS - 1_000, 'a', 'gone');
    expect(leader.duties.checkExpiries).toEqual({ timeout: 1, deregister: 1 });
  });

  it('a result that is not critical restarts the count', () => {
    const leader = leaderWith(registration);
    leader.advance(TTL_MS + EXTENDED_MS - TICK_MS);
    leader.write(reportCheck('a', { status: 'warning' }));
    leader.advance(TTL_MS);
    leader.expectAfter(EXTENDED_MS, 'a', 'gone');
  });

  it('a new registration restarts the count', () => {
    const leader = leaderWith(registration);
    leader.advance(TTL_MS + EXTENDED_MS - TICK_MS);
    leader.write(registration);
    leader.expectAfter(EXTENDED_MS, 'a', 'gone');
  });

  it('instances that are served as suspects are deregistered only after the suspects have ended', () => {
    const ids = ['a', 'b', 'c'];
    const fields = { [SUSPECT_TIMEOUT_FIELD]: '20000' };
    const data = encodeSettings({ policy: '', minimumHealthy: 0, fields });
    const leader = leaderWith(
      ...ids.map((id) => registerManaged(id, { deregisterAfterMs: DEREGISTER_MS })),
      { kind: 'setSettings', service: 'web', data, version: -1, actor: '', reason: '' },
    );
    leader.advance(TTL_MS + 20_000 - TICK_MS);
    expect(listServed(leader.driver.tree, ids)).toEqual(ids);
    expect(leader.duties.checkExpiries.deregister).toBe(0);
    leader.advance(DEREGISTER_MS + 4 * TICK_MS);
    expect(ids.map((id) => leader.describe(id))).toEqual(['gone', 'gone', 'gone']);
  });
});

describe('a registration at the endpoint of a check that has timed out (HC6)', () => {
  const orders = registerManaged('a', { deregisterAfterMs: DEREGISTER_MS });
  const billing = register('billing', 'b', { port: orders.port, isStatic: true });

  it.each([
    ['is a suspect', DEREGISTER_MS],
    ['is no longer a suspect', EXTENDED_MS - 2 * TICK_MS],
  ])('deregisters an overdue instance that %s without waiting for a tick', (_, criticalMs) => {
    const leader = leaderWith(orders);
    leader.advance(TTL_MS + criticalMs);
    expect(leader.describe('a')).toBe('timed out');
    leader.write(billing);
    leader.flush();
    expect(leader.describe('a')).toBe('gone');
  });

  it('leaves the instance its own deregistration timeout, whatever failures follow', () => {
    const leader = leaderWith(orders);
    leader.advance(TTL_MS + 1_000);
    leader.write(billing, reportCheck('a', { status: 'critical' }));
    leader.advance(TTL_MS);
    expect(leader.describe('a')).toBe('timed out');
    leader.expectAfter(DEREGISTER_MS - 1_000 - TTL_MS, 'a', 'gone');
  });

  it('does not count once the check has passed again', () => {
    const leader = leaderWith(orders);
    leader.advance(TTL_MS + 1_000);
    leader.write(billing, reportCheck('a', { status: 'passing' }));
    leader.advance(TTL_MS);
    leader.expectAfter(EXTENDED_MS, 'a', 'gone');
  });

  it('does not count if it precedes the timeout, or has another port', () => {
    const leader = leaderWith(orders, billing);
    leader.advance(TTL_MS);
    leader.write(register('billing', 'c', { port: orders.port + 1, isStatic: true }));
    leader.expectAfter(EXTENDED_MS, 'a', 'gone');
  });

  it("does not include the recovery of the server's second name", () => {
    const { extension } = orders;
    const secondName = register('web', 'b', { port: orders.port, isStatic: true, extension });
    const leader = leaderWith(orders, secondName);
    leader.advance(TTL_MS + 2 * DEREGISTER_MS);
    leader.write(reportCheck('b', { status: 'passing' }));
    leader.advance(1_000);
    expect([leader.describe('a'), leader.describe('b')]).toEqual(['timed out', 'passing']);
  });
});

describe('managed instances as suspects', () => {
  const ids = ['a', 'b', 'c', 'd'];
  const probe: Probe = {
    target: { kind: 'tcp', host: '10.0.0.1', port: 80 },
    intervalMs: 3_000,
    timeoutMs: 1_000,
    successesBeforePassing: 1,
    failuresBeforeCritical: 1,
  };

  it('an instance whose TTL runs out is unlisted within two ticks if the others send heartbeats', () => {
    const leader = leaderWith(...ids.map((id) => registerManaged(id)));
    leader.advance(1_500);
    for (const id of ids.slice(1)) leader.heartbeat(id);
    leader.advance(500 + 2 * TICK_MS);
    expect(listServed(leader.driver.tree, ids)).toEqual(ids.slice(1));
  });

  it('the list does not shrink while all TTLs run out one after another, across a leader change (M4)', () => {
    let leader = leaderWith(...ids.map((id) => registerManaged(id)));
    for (const id of ids) {
      leader.heartbeat(id);
      leader.advance(300);
    }
    for (let tick = 0; tick < 80; tick++) {
      if (tick === 10) leader = new Leader(leader.driver);
      leader.advance(TICK_MS);
      expect([tick, listServed(leader.driver.tree, ids)]).toEqual([tick, ids]);
    }
    expect(ids.map((id) => leader.describe(id))).toEqual(ids.map(() => 'timed out'));
  });

  it('an instance whose probe times out stays listed until another probe succeeds (M4)', () => {
    const leader = leaderWith(...ids.map((id) => registerManaged(id, { ttlMs: 30_000, probe })));
    leader.advance(1_000);
    leader.write(reportCheck('a', { status: 'critical', timedOut: true }));
    leader.advance(2_000);
    expect(listServed(leader.driver.tree, ids)).toEqual(ids);
    leader.heartbeat('b');
    leader.advance(2 * TICK_MS);
    expect(listServed(leader.driver.tree, ids)).toEqual(ids.slice(1));
  });
});
