/**
 * Tests the outbox: which operations are sent, in which order and with which sequence numbers,
 * however often the stream is lost.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { abortedError, Operation } from '../../../src/client/core/operation.js';
import { Outbox } from '../../../src/client/core/outbox.js';
import { SESSION_WINDOW_SEQS_MAX } from '../../../src/model/limits.js';

function operation(isWrite: boolean, bytes = 10): Operation {
  const message = { id: 0, seq: 0, timeoutMs: 0 };
  return new Operation<unknown>({ message, isWrite, bytes, parseResponse: () => undefined }, 1_000);
}

const MAY_WRITE = { nowMs: 0, canWrite: true };

describe('an outbox', () => {
  test('the outbox assigns a sequence number to a write when it is first sent, and none to a read', () => {
    const outbox = new Outbox();
    const all = [operation(true), operation(false), operation(true)];
    for (const each of all) outbox.push(each);
    expect(all.map(({ message }) => message.seq)).toEqual([0, 0, 0]);
    outbox.takeFrame(MAY_WRITE);
    expect(all.map(({ message }) => message.seq)).toEqual([1, 0, 2]);
  });

  test('the outbox holds back all operations behind a write that cannot be sent yet', () => {
    const outbox = new Outbox();
    for (const isWrite of [false, true, false]) outbox.push(operation(isWrite));
    expect(outbox.takeFrame({ nowMs: 0, canWrite: false }).length).toBe(1);
    expect(outbox.nextIsWrite).toBe(true);
    expect(outbox.takeFrame(MAY_WRITE).length).toBe(2);
  });

  test('the timeout sent to the member exceeds the time left to the caller, so that late operations are not resent', () => {
    const outbox = new Outbox();
    const all = [operation(true), operation(false)];
    for (const each of all) outbox.push(each);
    for (const each of all) each.dueMs = 1_000;
    const sent = outbox.takeFrame({ nowMs: 990, canWrite: true });
    expect(sent.map(({ timeoutMs }) => timeoutMs > 500)).toEqual([true, true]);
  });

  test('hasNext is true exactly when the next frame would not be empty', () => {
    const outbox = new Outbox();
    expect(outbox.hasNext(true)).toBe(false);
    for (let i = 0; i < SESSION_WINDOW_SEQS_MAX + 1; i++) outbox.push(operation(true));
    expect([outbox.hasNext(false), outbox.hasNext(true)]).toEqual([false, true]);
    const first = outbox.takeFrame(MAY_WRITE)[0]!;
    while (outbox.hasNext(true)) expect(outbox.takeFrame(MAY_WRITE)).not.toEqual([]);
    expect([outbox.hasUnsent, outbox.takeFrame(MAY_WRITE)]).toEqual([true, []]);
    outbox.finish(outbox.takeInFlight(first.id, 0)!);
    expect(outbox.hasNext(true)).toBe(true);
  });

  test('after a rewind, unresolved writes are resent with the same sequence numbers and new request IDs', () => {
    const outbox = new Outbox();
    const all = [operation(true), operation(true), operation(true)];
    for (const each of all) outbox.push(each);
    const ids = outbox.takeFrame(MAY_WRITE).map(({ id }) => id);
    outbox.finish(outbox.takeInFlight(ids[0]!, 0)!);
    outbox.rewind();
    const again = outbox.takeFrame(MAY_WRITE);
    expect(again.map(({ seq }) => seq)).toEqual([2, 3]);
    expect(again.some(({ id }) => ids.includes(id))).toBe(false);
    expect(outbox.takeInFlight(ids[1]!, 0)).toBeUndefined();
  });

  test('after a broken stream, abandoned operations do not force later ones to be sent one at a time', () => {
    const outbox = new Outbox();
    const given = Array.from({ length: 500 }, () => operation(false));
    for (const each of given) outbox.push(each);
    outbox.takeFrame(MAY_WRITE);
    for (const each of given) outbox.giveUp(each, abortedError(AbortSignal.abort()));
    expect(outbox.isolatePoisonOperation()).toBeUndefined();
    outbox.rewind();
    for (let i = 0; i < 10; i++) outbox.push(operation(false));
    expect(outbox.takeFrame(MAY_WRITE)).toHaveLength(10);
  });

  test('the acknowledged sequence number stops at the first write without a result', () => {
    const outbox = new Outbox();
    const all = [operation(true), operation(true), operation(true)];
    for (const each of all) outbox.push(each);
    outbox.takeFrame(MAY_WRITE);
    outbox.finish(all[1]!);
    expect(outbox.ackedSeq).toBe(1);
    outbox.finish(all[0]!);
    expect(outbox.ackedSeq).toBe(3);
  });

  test('an outbox blocked by its first write does not retain the operations that finished behind it', () => {
    const outbox = new Outbox();
    outbox.push(operation(true));
    outbox.takeFrame(MAY_WRITE);
    outbox.rewind();
    for (let i = 0; i < 150_000; i++) {
      const late = operation(i % 2 === 0, 1_000);
      outbox.push(late);
      outbox.finish(late);
    }
    expect(outbox.isFull).toBe(false);
    expect(outbox.takeFrame(MAY_WRITE).map(({ seq }) => seq)).toEqual([1]);
  });

  test('writes that finished behind a blocked write are acknowledged once that write finishes', () => {
    const outbox = new Outbox();
    const changes = Array.from({ length: 1_024 }, () => operation(true));
    for (const each of changes) outbox.push(each);
    while (outbox.takeFrame(MAY_WRITE).length > 0);
    for (const each of changes.slice(1)) outbox.finish(each);
    for (let i = 0; i < 10_000; i++) {
      const read = operation(false);
      outbox.push(read);
      outbox.finish(read);
    }
    outbox.finish(changes[0]!);
    expect(outbox.ackedSeq).toBe(1_025);
    expect(outbox.isEmpty).toBe(true);
  });

  test('the count of queued bytes stays correct across repeated rewinds', () => {
    const outbox = new Outbox();
    const [first, second] = [operation(true), operation(false, 40 * 1024 * 1024)];
    outbox.push(first);
    outbox.takeFrame(MAY_WRITE);
    outbox.push(second);
    outbox.finish(second);
    for (let i = 0; i < 10; i++) {
      expect(outbox.hasUnsent).toBe(false);
      outbox.rewind();
      outbox.takeFrame(MAY_WRITE);
    }
    outbox.push(operation(false, 50 * 1024 * 1024));
    expect(outbox.isFull).toBe(false);
    outbox.push(operation(false, 20 * 1024 * 1024));
    expect(outbox.isFull).toBe(true);
  });

  test('after a session loss, sequence numbers restart at 1 and writes that were never sent stay queued', () => {
    const outbox = new Outbox();
    const [sent, waiting] = [operation(true), operation(true)];
    outbox.push(sent);
    outbox.takeFrame(MAY_WRITE);
    outbox.push(waiting);
    expect(outbox.takeSequencedWrites()).toEqual([sent]);
    expect(outbox.takeFrame(MAY_WRITE).map(({ seq }) => seq)).toEqual([1]);
    outbox.finish(waiting);
    expect(outbox.ackedSeq).toBe(2);
  });

  test('the outbox limits the frame size, but sends an oversized operation in a frame of its own', () => {
    const outbox = new Outbox();
    for (const bytes of [100_000, 500_000, 1_000_000, 10]) outbox.push(operation(true, bytes));
    const counts = Array.from({ length: 5 }, () => outbox.takeFrame(MAY_WRITE).length);
    expect(counts).toEqual([1, 1, 1, 1, 0]);
  });

  test('the outbox is full when its queued bytes exceed the limit, and has capacity again after sending', () => {
    const outbox = new Outbox();
    for (let i = 0; i < 70; i++) outbox.push(operation(false, 1_000_000));
    expect(outbox.isFull).toBe(true);
    for (let i = 0; i < 10; i++) outbox.takeFrame(MAY_WRITE);
    expect(outbox.isFull).toBe(false);
  });
});

/**
 * Generates one step of a simulated session. The member accepts sequence numbers only in order,
 * responds to or rejects operations, and can lose the stream at any time.
 */
const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ type: fc.constant('call' as const), isWrite: fc.boolean() }),
  },
  { weight: 4, arbitrary: fc.record({ type: fc.constant('send' as const) }) },
  { weight: 6, arbitrary: fc.record({ type: fc.constant('answer' as const) }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('lose' as const) }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('turnAway' as const) }) },
);

test('sequence numbers arrive without gaps on every stream, despite lost streams and rejections', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const outbox = new Outbox();
      let queue: number[] = [];
      let nextSeq = 0;
      for (const { type, ...rest } of steps) {
        if (type === 'call') outbox.push(operation('isWrite' in rest && rest.isWrite));
        if (type === 'send') {
          for (const { id, seq } of outbox.takeFrame(MAY_WRITE)) {
            queue.push(id);
            if (seq === 0) continue;
            if (nextSeq > 0) expect(seq).toBe(nextSeq);
            else expect(seq).toBeLessThanOrEqual(Math.max(1, outbox.ackedSeq));
            nextSeq = seq + 1;
          }
        }
        if (type === 'answer') {
          const found = outbox.takeInFlight(queue.shift() ?? -1, 0);
          if (found !== undefined) outbox.finish(found);
        }
        if (type === 'lose') {
          outbox.rewind();
          queue = [];
          nextSeq = 0;
        }
        if (type === 'turnAway') {
          const found = outbox.takeInFlight(queue.shift() ?? -1, 0);
          if (found === undefined) continue;
          outbox.rewindTo(found);
          queue = [];
          if (found.message.seq > 0) nextSeq = found.message.seq;
          else nextSeq = 0;
        }
      }
    }),
  );
});
