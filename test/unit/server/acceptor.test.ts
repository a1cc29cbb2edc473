/**
 * Checks that the leader accepts the forwarded requests of each member exactly once, in the order
 * of their numbers.
 */
import { describe, expect, it } from 'vitest';
import { EARLY_FORWARDS_BYTES_MAX } from '../../../src/model/limits.js';
import type { Forward } from '../../../src/model/peer-messages.js';
import type { EntryBatch } from '../../../src/model/raft-log.js';
import { ForwardAcceptor } from '../../../src/server/writes/forwarding.js';
import { OTHER } from './support.js';

/** Builds a forward message whose entries are single bytes equal to their request numbers. */
function forward(first: number, count: number, boot = 1): Forward {
  const offsets = Uint32Array.from({ length: count + 1 }, (_, i) => i);
  const bytes = Uint8Array.from({ length: count }, (_, i) => first + i);
  return { type: 'forward', boot, first, batch: { count, offsets, bytes } };
}

class Setting {
  readonly batches: Uint8Array[] = [];
  applied = { boot: 1, number: 0 };
  isFull = false;
  offered = 0;
  readonly acceptor = new ForwardAcceptor({
    appliedNumber: (_, boot) => (this.applied.boot === boot ? this.applied.number : 0),
    propose: (batch) => this.#propose(batch),
  });

  static open(): Setting {
    const setting = new Setting();
    setting.acceptor.open();
    return setting;
  }

  get taken(): number[] {
    return this.batches.flatMap((bytes) => [...bytes]);
  }

  accept(one: Forward) {
    return this.acceptor.accept(OTHER, one);
  }

  #propose(batch: EntryBatch): boolean {
    this.offered++;
    if (!this.isFull) this.batches.push(batch.bytes.slice());
    return !this.isFull;
  }
}

describe('forwarded requests of one member', () => {
  it('the leader accepts forwarded requests in order', () => {
    const setting = Setting.open();
    expect(setting.accept(forward(1, 3))).toBeUndefined();
    expect(setting.accept(forward(4, 2))).toBeUndefined();
    expect(setting.taken).toEqual([1, 2, 3, 4, 5]);
  });

  it('resent requests are accepted once, and only the new part of an overlapping batch is accepted', () => {
    const setting = Setting.open();
    setting.accept(forward(1, 3));
    expect(setting.accept(forward(1, 3))).toBeUndefined();
    expect(setting.accept(forward(2, 4))).toBeUndefined();
    expect(setting.taken).toEqual([1, 2, 3, 4, 5]);
  });

  it('the leader asks for a resend once, not for every batch that follows a rejected one', () => {
    const setting = Setting.open();
    setting.isFull = true;
    const reply = setting.accept(forward(1, 2));
    expect(reply).toEqual({ type: 'forwardReply', boot: 1, next: 1, accepting: false });
    expect(setting.accept(forward(3, 2))).toBeUndefined();
    setting.isFull = false;
    expect(setting.accept(forward(1, 2))).toBeUndefined();
    expect(setting.accept(forward(3, 2))).toBeUndefined();
    expect(setting.taken).toEqual([1, 2, 3, 4]);
    expect(setting.accept(forward(6, 1))).toMatchObject({ next: 5, accepting: true });
  });

  it('requests after a gap are not accepted, and the sender is told which number is next', () => {
    const setting = Setting.open();
    setting.accept(forward(1, 2));
    const reply = setting.accept(forward(4, 2));
    expect(reply).toEqual({ type: 'forwardReply', boot: 1, next: 3, accepting: true });
    setting.accept(forward(3, 3));
    expect(setting.taken).toEqual([1, 2, 3, 4, 5]);
  });

  it('when the log is full, the leader asks for a resend from the same request number', () => {
    const setting = Setting.open();
    setting.isFull = true;
    const reply = setting.accept(forward(1, 2));
    expect(reply).toEqual({ type: 'forwardReply', boot: 1, next: 1, accepting: false });
    setting.isFull = false;
    setting.accept(forward(1, 2));
    expect(setting.taken).toEqual([1, 2]);
  });

  it('the leader continues after the last request number that the state has applied', () => {
    const setting = Setting.open();
    setting.applied = { boot: 1, number: 7 };
    expect(setting.accept(forward(6, 4))).toBeUndefined();
    expect(setting.taken).toEqual([8, 9]);
  });

  it('request numbers restart at 1 with a newer boot, and requests of an older boot are then ignored', () => {
    const setting = Setting.open();
    setting.accept(forward(1, 2, 1));
    setting.accept(forward(1, 1, 2));
    expect(setting.accept(forward(3, 5, 1))).toBeUndefined();
    setting.accept(forward(2, 1, 2));
    expect(setting.taken).toEqual([1, 2, 1, 2]);
  });

  it('request numbers are tracked separately for each member', () => {
    const setting = Setting.open();
    setting.accept(forward(1, 2));
    const other = 'b'.repeat(16) as typeof OTHER;
    expect(setting.acceptor.accept(other, forward(2, 1))).toMatchObject({ next: 1 });
  });
});

describe('before the leader is ready', () => {
  it('requests forwarded before the leader is ready are buffered and accepted once it is', () => {
    const setting = new Setting();
    setting.accept(forward(1, 2));
    setting.accept(forward(3, 1));
    expect(setting.taken).toEqual([]);
    setting.applied = { boot: 1, number: 1 };
    expect(setting.acceptor.open()).toEqual([]);
    expect(setting.taken).toEqual([2, 3]);
  });

  it('a request that is resent many times before the leader is ready is buffered only once', () => {
    const setting = new Setting();
    for (let round = 0; round < 1_000; round++) {
      setting.accept(forward(1, 2));
      setting.accept(forward(3, 1));
      setting.accept(forward(4, 2));
    }
    setting.acceptor.open();
    expect(setting.offered).toBe(3);
    expect(setting.taken).toEqual([1, 2, 3, 4, 5]);
  });

  it('early requests beyond the buffer limit are requested again, and those of an older boot are dropped', () => {
    const setting = new Setting();
    const large = (first: number): Forward => {
      const bytes = new Uint8Array(EARLY_FORWARDS_BYTES_MAX / 2);
      const batch = { count: 1, offsets: Uint32Array.from([0, bytes.length]), bytes };
      return { type: 'forward', boot: 2, first, batch };
    };
    for (const first of [1, 2, 3]) setting.accept(large(first));
    setting.accept(forward(1, 1, 1));
    setting.acceptor.open();
    expect(setting.offered).toBe(2);
    expect(setting.accept(forward(4, 1, 2))).toMatchObject({ next: 3, accepting: true });
  });

  it('a gap in the buffered requests is reported when the leader becomes ready', () => {
    const setting = new Setting();
    setting.accept(forward(5, 2));
    const reply = { type: 'forwardReply', boot: 1, next: 1, accepting: true };
    expect(setting.acceptor.open()).toEqual([[OTHER, reply]]);
  });

  it('buffered requests are discarded when the leadership ends', () => {
    const setting = new Setting();
    setting.accept(forward(1, 2));
    setting.acceptor.close();
    setting.acceptor.open();
    expect(setting.taken).toEqual([]);
  });

  it('each new leadership resumes counting from the applied state', () => {
    const setting = Setting.open();
    setting.accept(forward(1, 5));
    setting.acceptor.close();
    setting.batches.length = 0;
    setting.applied = { boot: 1, number: 2 };
    setting.acceptor.open();
    setting.accept(forward(1, 5));
    expect(setting.taken).toEqual([3, 4, 5]);
  });
});
