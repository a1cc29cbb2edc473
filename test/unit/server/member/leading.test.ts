/**
 * Tests the leader-only work of expiring sessions. Each expiry requires a quorum round that began
 * after the session's deadline (contracts S4 and S5).
 */
import { describe, expect, it } from 'vitest';
import { decodeCommand } from '../../../../src/common/codec/command.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import {
  asIndex,
  asTerm,
  type MemberId,
  type SessionId,
} from '../../../../src/common/model/id-types.js';
import type { PeerMessage } from '../../../../src/common/model/peer-messages.js';
import type { EntryBatch } from '../../../../src/common/model/raft-log.js';
import { ReadIndexRounds } from '../../../../src/server/member/clients/read-scheduler.js';
import { LeaderDuties } from '../../../../src/server/member/leader/leader-duties.js';
import { create, Driver } from '../../../support/state/driver.js';
import { OTHER, SELF } from './support.js';

class LeaderFixture {
  nowMs = 0;
  stampMs = 1_000_000;
  hasQuorum = true;
  acceptsProposals = true;
  readonly driver = new Driver();
  readonly sent: (readonly [MemberId, PeerMessage])[] = [];
  readonly proposed: CommandBody[] = [];
  readonly leaderDuties: LeaderDuties;
  readonly readIndexRounds: ReadIndexRounds;
  #round = 0;

  constructor() {
    this.readIndexRounds = new ReadIndexRounds((id) => {
      this.#round = id;
    }, 150);
    const send = (to: MemberId, message: PeerMessage) => void this.sent.push([to, message]);
    const deps = {
      proposer: { self: SELF, boot: 1, name: 'r1' },
      state: this.driver,
      clock: { nowMs: () => this.nowMs, wallMs: () => 0 },
      log: {
        term: asTerm(1),
        stampMs: () => this.stampMs,
        propose: (batch: EntryBatch) => this.acceptsProposals && this.#propose(batch),
      },
      readIndexRounds: this.readIndexRounds,
      clocks: { elapsedSince: () => 0 },
      outgoing: { send },
    };
    this.leaderDuties = new LeaderDuties(deps, { sessionTickMs: 100, containerIdleMs: 1_000 });
  }

  runIteration(): void {
    this.readIndexRounds.startNext(this.nowMs);
    if (this.hasQuorum) this.readIndexRounds.onResponse(this.#round, asIndex(0), asIndex(0));
    this.leaderDuties.flushProposals();
  }

  advance(ms: number): void {
    for (const end = this.nowMs + ms; this.nowMs < end;) {
      this.nowMs += 100;
      this.leaderDuties.tick();
      this.runIteration();
    }
  }

  report(number: number, touched: readonly SessionId[], closed: readonly SessionId[] = []): void {
    const toAttachments = (sessions: readonly SessionId[]) =>
      sessions.map((session) => ({ session, epoch: 1 }));
    const report = {
      type: 'sessionReport',
      number,
      touched: toAttachments(touched),
      closed: toAttachments(closed),
    };
    this.leaderDuties.report(OTHER, report as PeerMessage & { type: 'sessionReport' });
  }

  #propose({ count, offsets, bytes }: EntryBatch): boolean {
    for (let i = 0; i < count; i++)
      this.proposed.push(decodeCommand(bytes.subarray(offsets[i], offsets[i + 1]))!.body);
    return true;
  }
}

const openSession = (fixture: LeaderFixture, graceMs = 0) =>
  fixture.driver.open({ timeoutMs: 2_000, graceMs });

describe('session expiry', () => {
  it('the leader proposes a session expiry once, with the epoch and revision that the session had at the decision', () => {
    const fixture = new LeaderFixture();
    const session = openSession(fixture);
    fixture.leaderDuties.open();
    fixture.advance(1_900);
    expect(fixture.proposed).toEqual([]);
    fixture.advance(5_000);
    const expectedFields = {
      epoch: 1,
      lastRevision: 1,
      term: 1,
      cause: 'expiry',
      suspects: 'unlisted',
    };
    expect(fixture.proposed).toEqual([{ kind: 'expireSession', session, ...expectedFields }]);
  });

  it('the leader never proposes a session expiry without a quorum', () => {
    const fixture = new LeaderFixture();
    openSession(fixture);
    fixture.leaderDuties.open();
    fixture.hasQuorum = false;
    fixture.advance(60_000);
    expect(fixture.proposed).toEqual([]);
  });

  it('the leader retries a session expiry that the log did not accept', () => {
    const fixture = new LeaderFixture();
    openSession(fixture);
    fixture.leaderDuties.open();
    fixture.acceptsProposals = false;
    fixture.advance(4_000);
    expect(fixture.proposed).toEqual([]);
    fixture.acceptsProposals = true;
    fixture.runIteration();
    fixture.runIteration();
    expect(fixture.proposed).toHaveLength(1);
  });

  it('a pending session expiry is dropped when the leadership ends', () => {
    const fixture = new LeaderFixture();
    openSession(fixture);
    fixture.leaderDuties.open();
    fixture.acceptsProposals = false;
    fixture.advance(4_000);
    fixture.leaderDuties.close();
    fixture.leaderDuties.open();
    fixture.acceptsProposals = true;
    fixture.advance(1_900);
    expect(fixture.proposed).toEqual([]);
  });

  it('a session whose proposed expiry was applied without effect gets a full timeout again', () => {
    const fixture = new LeaderFixture();
    const session = openSession(fixture);
    fixture.leaderDuties.open();
    fixture.advance(2_000);
    fixture.leaderDuties.sessionStarted(session);
    fixture.advance(1_900);
    expect(fixture.proposed).toHaveLength(1);
    fixture.advance(200);
    expect(fixture.proposed).toHaveLength(2);
  });
});

describe('reaping a TTL node', () => {
  it('only the leader proposes reaping a TTL node, and its timer restarts with each leadership', () => {
    const fixture = new LeaderFixture();
    fixture.driver.apply(create('/t', { nodeKind: 'ttl', ttlMs: 3_000 }));
    fixture.advance(10_000);
    expect(fixture.proposed).toEqual([]);
    fixture.leaderDuties.open();
    fixture.advance(2_900);
    fixture.leaderDuties.close();
    fixture.advance(10_000);
    fixture.leaderDuties.open();
    fixture.advance(2_900);
    expect(fixture.proposed).toEqual([]);
    fixture.advance(2_000);
    expect(fixture.proposed).toMatchObject([{ kind: 'reap', path: '/t', createRevision: 1 }]);
  });
});

describe('session reports', () => {
  it("the leader responds to a follower's batch of session heartbeats after confirming quorum, and lists the sessions that already expired", () => {
    const fixture = new LeaderFixture();
    const [expiredSession, liveSession] = [openSession(fixture), openSession(fixture)];
    fixture.leaderDuties.open();
    fixture.advance(1_900);
    fixture.report(1, [liveSession]);
    expect(fixture.sent).toEqual([]);
    fixture.advance(100);
    const replyFields = { number: 1, term: 1, committed: expect.any(Number), refused: [] };
    const reply = { type: 'sessionReportReply', ...replyFields };
    expect(fixture.sent).toEqual([[OTHER, reply]]);
    fixture.advance(100);
    expect(fixture.proposed).toHaveLength(1);
    fixture.report(2, [expiredSession, liveSession]);
    fixture.advance(100);
    expect(fixture.sent.at(-1)).toEqual([
      OTHER,
      { ...reply, number: 2, refused: [expiredSession] },
    ]);
  });

  it('the leader does not respond to a batch of session heartbeats if it loses leadership while confirming quorum', () => {
    const fixture = new LeaderFixture();
    openSession(fixture);
    fixture.leaderDuties.open();
    fixture.report(1, []);
    fixture.leaderDuties.tick();
    fixture.leaderDuties.close();
    fixture.leaderDuties.open();
    fixture.runIteration();
    fixture.advance(100);
    expect(fixture.sent).toEqual([]);
  });

  it('all session heartbeat batches that the leader receives in one tick share one quorum confirmation', () => {
    const fixture = new LeaderFixture();
    fixture.leaderDuties.open();
    const roundsBefore = fixture.readIndexRounds.startedCount;
    for (const number of [1, 2, 3]) {
      fixture.report(number, []);
      fixture.runIteration();
    }
    fixture.advance(100);
    expect(fixture.sent).toHaveLength(3);
    expect(fixture.readIndexRounds.startedCount).toBe(roundsBefore + 1);
  });

  it('the leader proposes detaching a session only once, however often its closed connection is reported', () => {
    const fixture = new LeaderFixture();
    const session = openSession(fixture, 500);
    fixture.leaderDuties.open();
    for (let number = 1; number <= 5; number++) fixture.report(number, [], [session]);
    fixture.runIteration();
    expect(fixture.proposed).toEqual([{ kind: 'detachSession', session, epoch: 1, term: 1 }]);
  });

  it('a member that is not the leader ignores session heartbeats reported by other members', () => {
    const fixture = new LeaderFixture();
    fixture.report(1, []);
    fixture.runIteration();
    expect(fixture.sent).toEqual([]);
  });
});
