/**
 * Tests that each checker of the behavior between members detects its violation and reports none
 * for correct behavior.
 */
import { describe, expect, it } from 'vitest';
import { ByteWriter } from '../../../../../src/codec/byte-buffer.js';
import { encodeBody, encodeCommand } from '../../../../../src/codec/command.js';
import { asIndex, asMemberId, asSessionId, asTerm } from '../../../../../src/model/ids.js';
import type { LogBatch } from '../../../../../src/model/raft-log.js';
import type { RaftMessage } from '../../../../../src/model/raft-messages.js';
import type { Raft } from '../../../../../src/raft/raft.js';
import { SessionExpiryChecker } from '../../../../sim/checkers/inside/confirmed-ends.js';
import { Loyalty } from '../../../../sim/checkers/inside/loyalty.js';
import { Reign } from '../../../../sim/checkers/inside/reign.js';

const A = asMemberId('a');
const B = asMemberId('b');
const C = asMemberId('c');
const TERM = asTerm(5);

const beat = (round: number): RaftMessage => ({
  type: 'heartbeat',
  from: A,
  to: B,
  term: TERM,
  commitIndex: asIndex(0),
  round,
});
const answer = (round: number): RaftMessage => ({
  type: 'heartbeatResponse',
  from: B,
  to: A,
  term: TERM,
  round,
});
const request = (transfer = false): RaftMessage => ({
  type: 'voteRequest',
  from: C,
  to: B,
  term: asTerm(6),
  pre: true,
  transfer,
  lastIndex: asIndex(9),
  lastTerm: TERM,
});
const grant: RaftMessage = {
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
  function loyalty() {
    const problems: string[] = [];
    const now = { ms: 0 };
    const member = { name: 'b', raft: () => follower, nowMs: () => now.ms, loyalMs: 100 };
    return { problems, now, watch: new Loyalty(member, (text) => problems.push(text)) };
  }

  it('the leader stickiness checker reports a vote for another candidate right after a leader heartbeat', () => {
    const { problems, now, watch } = loyalty();
    watch.receiving(beat(1));
    now.ms = 50;
    watch.receiving(request());
    watch.sending(grant);
    expect(problems).toEqual(['R10: b would vote for c in term 6, and hears its leader']);
  });

  it.each([
    [
      'the leader stops sending heartbeats',
      ({ now }: ReturnType<typeof loyalty>) => {
        now.ms = 150;
      },
    ],
    ['the connection to the leader is lost', ({ watch }: ReturnType<typeof loyalty>) => watch.peerDown('a')],
  ])('the leader stickiness checker allows a vote for another candidate after %s', (_, end) => {
    const all = loyalty();
    all.watch.receiving(beat(1));
    end(all);
    all.watch.receiving(request());
    all.watch.sending(grant);
    expect(all.problems).toEqual([]);
  });

  it('leader stickiness is waived for a leadership transfer, but not when a non-leader peer goes down', () => {
    const { problems, watch } = loyalty();
    watch.receiving(beat(1));
    watch.receiving(request(true));
    watch.sending(grant);
    expect(problems).toEqual([]);
    const other = loyalty();
    other.watch.receiving(beat(1));
    other.watch.peerDown('c');
    other.watch.receiving(request());
    other.watch.sending(grant);
    expect(other.problems).toHaveLength(1);
  });
});

describe('leader behavior checker', () => {
  const limits = { beatsMax: 3, appendsMax: 2, others: () => [B, C] };
  const to = (message: RaftMessage, peer: typeof B) => ({ ...message, to: peer });

  it('the leader checker reports a leader that keeps leading without responses from a quorum', () => {
    const problems: string[] = [];
    const reign = new Reign('a', limits, (text) => problems.push(text));
    for (let round = 1; round <= 5; round++) {
      for (const peer of [B, C]) reign.sending(to(beat(round), peer));
      if (round < 3) reign.receiving(answer(round));
    }
    expect(problems).toEqual([]);
    for (const peer of [B, C]) reign.sending(to(beat(6), peer));
    expect(problems).toEqual(['P1: a leads in term 5, and no quorum answers it']);
  });

  it('the leader checker reports more unacknowledged appends than the in-flight window allows', () => {
    const problems: string[] = [];
    const reign = new Reign('a', limits, (text) => problems.push(text));
    const append = {
      ...beat(1),
      type: 'append',
      prevIndex: asIndex(0),
      prevTerm: TERM,
      runs: [{}],
    } as unknown as RaftMessage;
    for (let count = 0; count < 2; count++) reign.sending(append);
    reign.receiving(answer(1));
    for (let count = 0; count < 2; count++) reign.sending(append);
    expect(problems).toEqual([]);
    reign.sending(append);
    expect(problems).toEqual(['R23: a has sent b without an answer: 3 appends, 2 at most']);
  });
});

describe("checker for the leader's replies to session reports", () => {
  const touched = [{ session: asSessionId(7), epoch: 1 }];
  const report = { type: 'sessionReport', number: 1, touched, closed: [] } as const;
  const said = { number: 1, term: TERM, committed: asIndex(0), refused: [] } as const;
  const reply = { type: 'sessionReportReply', ...said } as const;

  function ends() {
    const problems: string[] = [];
    const now = { ms: 0 };
    const member = {
      id: A,
      name: 'a',
      raft: () => leader,
      elapsedMs: () => now.ms,
      getTimeoutMs: () => 2_000,
    };
    return {
      problems,
      now,
      watch: new SessionExpiryChecker(member, (text) => problems.push(text)),
    };
  }

  it('a heartbeat acknowledgement is valid only after a quorum round that began after the heartbeat', () => {
    for (const begun of [10, 30]) {
      const { problems, now, watch } = ends();
      watch.onSend(beat(1));
      now.ms = begun;
      if (begun < 20) watch.onSend(beat(2));
      now.ms = 20;
      watch.onReport('c', report);
      now.ms = begun;
      watch.onSend(beat(2));
      watch.onReceive(answer(2));
      watch.onReply('c', reply);
      expect(problems).toHaveLength(begun < 20 ? 1 : 0);
    }
  });

  it('a session may expire despite heartbeats just before the expiry entry only if all are rejected', () => {
    for (const refused of [[asSessionId(7)], []]) {
      const { problems, now, watch } = ends();
      const round = (number: number) => {
        watch.onSend(beat(number));
        watch.onReceive(answer(number));
      };
      watch.onSend(beat(1));
      now.ms = 2_100;
      round(2);
      now.ms = 2_200;
      for (const number of [1, 2]) watch.onReport('c', { ...report, number });
      watch.onWrite([expiry]);
      round(3);
      expect(problems).toEqual([]);
      for (const number of [1, 2]) watch.onReply('c', { ...reply, number, refused });
      expect(problems).toHaveLength(refused.length === 0 ? 2 : 0);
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
