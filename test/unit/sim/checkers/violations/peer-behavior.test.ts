/**
 * Tests the simulator's checkers of peer messages (leader stickiness, quorum checks, session
 * expiry): each one detects its violation and accepts correct behavior.
 */
import { describe, expect, it } from 'vitest';
import { ByteWriter } from '../../../../../src/common/codec/byte-buffer.js';
import { encodeBody, encodeCommand } from '../../../../../src/common/codec/command.js';
import {
  asIndex,
  asMemberId,
  asSessionId,
  asTerm,
} from '../../../../../src/common/model/id-types.js';
import type { LogBatch } from '../../../../../src/common/model/raft-log.js';
import type { RaftMessage } from '../../../../../src/common/model/raft-messages.js';
import type { Raft } from '../../../../../src/server/raft/raft.js';
import { CheckQuorumChecker } from '../../../../sim/checkers/inside/check-quorum.js';
import { SessionExpiryChecker } from '../../../../sim/checkers/inside/confirmed-ends.js';
import { LeaderStickinessChecker } from '../../../../sim/checkers/inside/leader-stickiness.js';

const A = asMemberId('a');
const B = asMemberId('b');
const C = asMemberId('c');
const TERM = asTerm(5);

const heartbeat = (round: number): RaftMessage => ({
  type: 'heartbeat',
  termStartIndex: asIndex(0),
  excessIndex: asIndex(0),
  from: A,
  to: B,
  term: TERM,
  commitIndex: asIndex(0),
  round,
});
const heartbeatResponse = (round: number): RaftMessage => ({
  type: 'heartbeatResponse',
  from: B,
  to: A,
  term: TERM,
  round,
});
const voteRequest = (transfer = false): RaftMessage => ({
  type: 'voteRequest',
  from: C,
  to: B,
  term: asTerm(6),
  pre: true,
  transfer,
  lastIndex: asIndex(9),
  lastTerm: TERM,
});
const voteGranted: RaftMessage = {
  type: 'voteResponse',
  from: B,
  to: C,
  term: asTerm(6),
  pre: true,
  granted: true,
};

const follower = {
  role: 'follower',
  term: TERM,
  leader: A,
  committedConfiguration: { voters: [], learners: [] },
} as unknown as Raft;
const leader = {
  role: 'leader',
  term: TERM,
  leader: A,
  configuration: { voters: [{ id: A }, { id: B }, { id: C }], learners: [] },
} as unknown as Raft;

describe('leader stickiness checker', () => {
  function createStickinessFixture() {
    const violations: string[] = [];
    const now = { ms: 0 };
    const member = { name: 'b', raft: () => follower, nowMs: () => now.ms, stickyMs: 100 };
    return {
      violations,
      now,
      checker: new LeaderStickinessChecker(member, (text) => violations.push(text)),
    };
  }

  it('the leader stickiness checker reports a vote for another candidate right after a leader heartbeat', () => {
    const { violations, now, checker } = createStickinessFixture();
    checker.receiving(heartbeat(1));
    now.ms = 50;
    checker.receiving(voteRequest());
    checker.sending(voteGranted);
    expect(violations).toEqual(['R10: b would vote for c in term 6 despite recent leader contact']);
  });

  it.each([
    [
      'the leader stops sending heartbeats',
      ({ now }: ReturnType<typeof createStickinessFixture>) => {
        now.ms = 150;
      },
    ],
    [
      'the connection to the leader is lost',
      ({ checker }: ReturnType<typeof createStickinessFixture>) => checker.peerDown('a'),
    ],
  ])('the leader stickiness checker allows a vote for another candidate after %s', (_, end) => {
    const fixture = createStickinessFixture();
    fixture.checker.receiving(heartbeat(1));
    end(fixture);
    fixture.checker.receiving(voteRequest());
    fixture.checker.sending(voteGranted);
    expect(fixture.violations).toEqual([]);
  });

  it('the leader stickiness checker allows only the pre-vote that began before the heartbeat', () => {
    const violations: string[] = [];
    let nowMs = 0;
    const raft = { ...leader, ...follower, role: 'preCandidate' } as Raft;
    const member = { name: 'b', raft: () => raft, nowMs: () => nowMs, stickyMs: 100 };
    const checker = new LeaderStickinessChecker(member, (text) => violations.push(text));
    checker.receiving(heartbeat(1));
    nowMs = 50;
    checker.sending(voteRequest());
    expect(violations).toEqual([]);
    checker.sending(voteRequest());
    expect(violations).toHaveLength(1);
  });

  it('leader stickiness is waived for a leadership transfer, but not when a non-leader peer goes down', () => {
    const { violations, checker } = createStickinessFixture();
    checker.receiving(heartbeat(1));
    checker.receiving(voteRequest(true));
    checker.sending(voteGranted);
    expect(violations).toEqual([]);
    const other = createStickinessFixture();
    other.checker.receiving(heartbeat(1));
    other.checker.peerDown('c');
    other.checker.receiving(voteRequest());
    other.checker.sending(voteGranted);
    expect(other.violations).toHaveLength(1);
  });
});

describe('leader behavior checker', () => {
  const limits = { heartbeatsMax: 3, appendsMax: 2, otherVoters: () => [B, C] };
  const addressedTo = (message: RaftMessage, peer: typeof B) => ({ ...message, to: peer });

  it('the leader checker reports a leader that keeps leading without responses from a quorum', () => {
    const violations: string[] = [];
    const leaderChecker = new CheckQuorumChecker('a', limits, (text) => violations.push(text));
    for (let round = 1; round <= 5; round++) {
      for (const peer of [B, C]) leaderChecker.sending(addressedTo(heartbeat(round), peer));
      if (round < 3) leaderChecker.receiving(heartbeatResponse(round));
    }
    expect(violations).toEqual([]);
    for (const peer of [B, C]) leaderChecker.sending(addressedTo(heartbeat(6), peer));
    expect(violations).toEqual(['P1: a leads in term 5, without responses from a quorum']);
  });

  it('the leader checker reports more unacknowledged appends than the in-flight window allows', () => {
    const violations: string[] = [];
    const leaderChecker = new CheckQuorumChecker('a', limits, (text) => violations.push(text));
    const append = {
      ...heartbeat(1),
      type: 'append',
      prevIndex: asIndex(0),
      prevTerm: TERM,
      runs: [{}],
    } as unknown as RaftMessage;
    for (let count = 0; count < 2; count++) leaderChecker.sending(append);
    leaderChecker.receiving(heartbeatResponse(1));
    for (let count = 0; count < 2; count++) leaderChecker.sending(append);
    expect(violations).toEqual([]);
    leaderChecker.sending(append);
    expect(violations).toEqual(['R23: a has sent b without a response: 3 appends, 2 at most']);
  });
});

describe("checker for the leader's replies to session reports", () => {
  const touched = [{ session: asSessionId(7), epoch: 1 }];
  const report = { type: 'sessionReport', number: 1, touched, closed: [] } as const;
  const replyFields = { number: 1, term: TERM, committed: asIndex(0), refused: [] } as const;
  const reply = { type: 'sessionReportReply', ...replyFields } as const;

  function createExpiryFixture() {
    const violations: string[] = [];
    const now = { ms: 0 };
    const member = {
      id: A,
      name: 'a',
      raft: () => leader,
      elapsedMs: () => now.ms,
      getTimeoutMs: () => 2_000,
    };
    return {
      violations,
      now,
      checker: new SessionExpiryChecker(member, (text) => violations.push(text)),
    };
  }

  it('the session expiry checker accepts a heartbeat acknowledgement only if quorum was confirmed after the heartbeat arrived', () => {
    for (const roundStartMs of [10, 30]) {
      const { violations, now, checker } = createExpiryFixture();
      checker.onSend(heartbeat(1));
      now.ms = roundStartMs;
      if (roundStartMs < 20) checker.onSend(heartbeat(2));
      now.ms = 20;
      checker.onReport('c', report);
      now.ms = roundStartMs;
      checker.onSend(heartbeat(2));
      checker.onReceive(heartbeatResponse(2));
      checker.onReply('c', reply);
      expect(violations).toHaveLength(roundStartMs < 20 ? 1 : 0);
    }
  });

  it("the session expiry checker allows heartbeats just before a session's expiry only if the leader rejects all of them", () => {
    for (const refused of [[asSessionId(7)], []]) {
      const { violations, now, checker } = createExpiryFixture();
      const round = (number: number) => {
        checker.onSend(heartbeat(number));
        checker.onReceive(heartbeatResponse(number));
      };
      checker.onSend(heartbeat(1));
      now.ms = 2_100;
      round(2);
      now.ms = 2_200;
      for (const number of [1, 2]) checker.onReport('c', { ...report, number });
      checker.onWrite([expiry]);
      round(3);
      expect(violations).toEqual([]);
      for (const number of [1, 2]) checker.onReply('c', { ...reply, number, refused });
      expect(violations).toHaveLength(refused.length === 0 ? 2 : 0);
    }
  });
});

/** The log batch that expires session 7, as the leader writes it. */
const expiry = ((): LogBatch => {
  const end = { kind: 'expireSession', session: asSessionId(7), epoch: 1, term: TERM } as const;
  const origin = { member: asMemberId('1'.repeat(16)), boot: 1, number: 0 };
  const sender = { kind: end.kind, session: asSessionId(0), epoch: 0, seq: 0, ackedSeq: 0 };
  const writer = new ByteWriter();
  const body = encodeBody({
    ...end,
    lastRevision: asIndex(0),
    cause: 'expiry',
    suspects: 'none',
  });
  encodeCommand({ ...sender, origin, identities: [] }, body, writer);
  const bytes = writer.finish();
  const offsets = Uint32Array.of(0, bytes.length);
  return { kind: 'command', term: TERM, first: asIndex(1), count: 1, offsets, bytes } as LogBatch;
})();
