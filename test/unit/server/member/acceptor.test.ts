/**
 * Checks that the leader accepts the write requests forwarded by each member exactly once, in the
 * order of their per-member sequence numbers.
 */
import { describe, expect, it } from 'vitest';
import type { Forward } from '../../../../src/common/model/peer-messages.js';
import type { EntryBatch } from '../../../../src/common/model/raft-log.js';
import { EARLY_FORWARDS_BYTES_MAX } from '../../../../src/server/member/limits.js';
import { ForwardAcceptor } from '../../../../src/server/member/writes/write-forwarding.js';
import { OTHER } from './support.js';

/** Builds a forward message whose entries are single bytes equal to their request numbers. */
function makeForward(first: number, count: number, boot = 1): Forward {
  const offsets = Uint32Array.from({ length: count + 1 }, (_, i) => i);
  const bytes = Uint8Array.from({ length: count }, (_, i) => first + i);
  const deadlines = {
    sentAt: { boot: 1, ms: 0 },
    timeoutsMs: Array(count).fill(5_000),
    usesSeq: [],
  };
  return { type: 'forward', boot, first, ...deadlines, batch: { count, offsets, bytes } };
}

class AcceptorFixture {
  readonly batches: Uint8Array[] = [];
  applied = { boot: 1, number: 0 };
  isFull = false;
  proposalCount = 0;
  readonly acceptor = new ForwardAcceptor({
    clocks: { elapsedSince: () => 0 },
    appliedNumber: (_, boot) => (this.applied.boot === boot ? this.applied.number : 0),
    propose: (batch) => this.#propose(batch),
  });

  static open(): AcceptorFixture {
    const fixture = new AcceptorFixture();
    fixture.acceptor.open();
    return fixture;
  }

  get acceptedNumbers(): number[] {
    return this.batches.flatMap((bytes) => [...bytes]);
  }

  accept(message: Forward) {
    return this.acceptor.accept(OTHER, message);
  }

  #propose(batch: EntryBatch): boolean {
    this.proposalCount++;
    if (!this.isFull) this.batches.push(batch.bytes.slice());
    return !this.isFull;
  }
}

describe('forwarded requests of one member', () => {
  it('the leader accepts forwarded requests in order', () => {
    const fixture = AcceptorFixture.open();
    expect(fixture.accept(makeForward(1, 3))).toBeUndefined();
    expect(fixture.accept(makeForward(4, 2))).toBeUndefined();
    expect(fixture.acceptedNumbers).toEqual([1, 2, 3, 4, 5]);
  });

  it('a probe proposes nothing, and gets a reply only if requests are missing or were rejected', () => {
    const fixture = AcceptorFixture.open();
    fixture.accept(makeForward(1, 3));
    expect(fixture.accept(makeForward(4, 0))).toBeUndefined();
    expect(fixture.accept(makeForward(6, 0))).toMatchObject({ next: 4, accepting: true });
    expect(fixture.proposalCount).toBe(1);
    fixture.isFull = true;
    fixture.accept(makeForward(4, 2));
    expect(fixture.accept(makeForward(6, 0))).toMatchObject({ next: 4, accepting: false });
  });

  it('resent requests are accepted once, and only the new part of an overlapping batch is accepted', () => {
    const fixture = AcceptorFixture.open();
    fixture.accept(makeForward(1, 3));
    expect(fixture.accept(makeForward(1, 3))).toBeUndefined();
    expect(fixture.accept(makeForward(2, 4))).toBeUndefined();
    expect(fixture.acceptedNumbers).toEqual([1, 2, 3, 4, 5]);
  });

  it('after rejecting a forwarded batch, the leader asks for a resend once, not again for each later batch', () => {
    const fixture = AcceptorFixture.open();
    fixture.isFull = true;
    const reply = fixture.accept(makeForward(1, 2));
    expect(reply).toEqual({ type: 'forwardReply', boot: 1, next: 1, accepting: false });
    expect(fixture.accept(makeForward(3, 2))).toBeUndefined();
    fixture.isFull = false;
    expect(fixture.accept(makeForward(1, 2))).toBeUndefined();
    expect(fixture.accept(makeForward(3, 2))).toBeUndefined();
    expect(fixture.acceptedNumbers).toEqual([1, 2, 3, 4]);
    expect(fixture.accept(makeForward(6, 1))).toMatchObject({ next: 5, accepting: true });
  });

  it('the leader rejects forwarded requests that skip a sequence number, and replies with the number it expects', () => {
    const fixture = AcceptorFixture.open();
    fixture.accept(makeForward(1, 2));
    const reply = fixture.accept(makeForward(4, 2));
    expect(reply).toEqual({ type: 'forwardReply', boot: 1, next: 3, accepting: true });
    fixture.accept(makeForward(3, 3));
    expect(fixture.acceptedNumbers).toEqual([1, 2, 3, 4, 5]);
  });

  it('when the log is full, the leader asks for a resend from the same request number', () => {
    const fixture = AcceptorFixture.open();
    fixture.isFull = true;
    const reply = fixture.accept(makeForward(1, 2));
    expect(reply).toEqual({ type: 'forwardReply', boot: 1, next: 1, accepting: false });
    fixture.isFull = false;
    fixture.accept(makeForward(1, 2));
    expect(fixture.acceptedNumbers).toEqual([1, 2]);
  });

  it('the leader skips forwarded requests that the state machine has already applied', () => {
    const fixture = AcceptorFixture.open();
    fixture.applied = { boot: 1, number: 7 };
    expect(fixture.accept(makeForward(6, 4))).toBeUndefined();
    expect(fixture.acceptedNumbers).toEqual([8, 9]);
  });

  it('after a member restarts, its request numbers start again at 1, and the leader ignores requests from before the restart', () => {
    const fixture = AcceptorFixture.open();
    fixture.accept(makeForward(1, 2, 1));
    fixture.accept(makeForward(1, 1, 2));
    expect(fixture.accept(makeForward(3, 5, 1))).toBeUndefined();
    fixture.accept(makeForward(2, 1, 2));
    expect(fixture.acceptedNumbers).toEqual([1, 2, 1, 2]);
  });

  it('request numbers are tracked separately for each member', () => {
    const fixture = AcceptorFixture.open();
    fixture.accept(makeForward(1, 2));
    const otherMember = 'b'.repeat(16) as typeof OTHER;
    expect(fixture.acceptor.accept(otherMember, makeForward(2, 1))).toMatchObject({ next: 1 });
  });
});

describe('before the leader is ready', () => {
  it('requests forwarded before the leader is ready are buffered and accepted once it is', () => {
    const fixture = new AcceptorFixture();
    fixture.accept(makeForward(1, 2));
    fixture.accept(makeForward(3, 1));
    expect(fixture.acceptedNumbers).toEqual([]);
    fixture.applied = { boot: 1, number: 1 };
    expect(fixture.acceptor.open()).toEqual([]);
    expect(fixture.acceptedNumbers).toEqual([2, 3]);
  });

  it('a request that is resent many times before the leader is ready is buffered only once', () => {
    const fixture = new AcceptorFixture();
    for (let round = 0; round < 1_000; round++) {
      fixture.accept(makeForward(1, 2));
      fixture.accept(makeForward(3, 1));
      fixture.accept(makeForward(4, 2));
    }
    fixture.acceptor.open();
    expect(fixture.proposalCount).toBe(3);
    expect(fixture.acceptedNumbers).toEqual([1, 2, 3, 4, 5]);
  });

  it('a leader that is not ready yet asks for a resend of requests that overflow its buffer, and drops those from before the sender restarted', () => {
    const fixture = new AcceptorFixture();
    const makeLargeForward = (first: number): Forward => {
      const bytes = new Uint8Array(EARLY_FORWARDS_BYTES_MAX / 2);
      const batch = { count: 1, offsets: Uint32Array.from([0, bytes.length]), bytes };
      return { ...makeForward(first, 1, 2), batch };
    };
    for (const first of [1, 2, 3]) fixture.accept(makeLargeForward(first));
    fixture.accept(makeForward(1, 1, 1));
    fixture.acceptor.open();
    expect(fixture.proposalCount).toBe(2);
    expect(fixture.accept(makeForward(4, 1, 2))).toMatchObject({ next: 3, accepting: true });
  });

  it('a new leader reports a gap in the sequence numbers of its buffered requests as soon as it is ready', () => {
    const fixture = new AcceptorFixture();
    fixture.accept(makeForward(5, 2));
    const reply = { type: 'forwardReply', boot: 1, next: 1, accepting: true };
    expect(fixture.acceptor.open()).toEqual([[OTHER, reply]]);
  });

  it('buffered requests are discarded when the leadership ends', () => {
    const fixture = new AcceptorFixture();
    fixture.accept(makeForward(1, 2));
    fixture.acceptor.close();
    fixture.acceptor.open();
    expect(fixture.acceptedNumbers).toEqual([]);
  });

  it('a re-elected leader takes the next expected request number from the applied state, not from its previous term', () => {
    const fixture = AcceptorFixture.open();
    fixture.accept(makeForward(1, 5));
    fixture.acceptor.close();
    fixture.batches.length = 0;
    fixture.applied = { boot: 1, number: 2 };
    fixture.acceptor.open();
    fixture.accept(makeForward(1, 5));
    expect(fixture.acceptedNumbers).toEqual([3, 4, 5]);
  });
});
