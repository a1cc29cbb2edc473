/**
 * Tests the outbox, the client's queue of outgoing operations: which are sent, in which order and
 * with which sequence numbers, however often the stream is lost.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { abortedError } from '../../../src/client/core/errors.js';
import { Operation } from '../../../src/client/core/operation.js';
import { Outbox } from '../../../src/client/core/outbox.js';
import { SESSION_WINDOW_SEQS_MAX } from '../../../src/common/model/limits.js';

function makeOperation(isWrite: boolean, bytes = 10): Operation {
  const message = { id: 0, seq: 0, timeoutMs: 0 };
  return new Operation<unknown>({ message, isWrite, bytes, parseResponse: () => undefined }, 1_000);
}

const WRITES_ALLOWED = { nowMs: 0, canWrite: true };

describe('an outbox', () => {
  test('the outbox assigns a sequence number to a write when it is first sent, and none to a read', () => {
    const outbox = new Outbox();
    const operations = [makeOperation(true), makeOperation(false), makeOperation(true)];
    for (const item of operations) outbox.push(item);
    expect(operations.map(({ message }) => message.seq)).toEqual([0, 0, 0]);
    outbox.takeFrame(WRITES_ALLOWED);
    expect(operations.map(({ message }) => message.seq)).toEqual([1, 0, 2]);
  });

  test('the outbox holds back all operations behind a write that cannot be sent yet', () => {
    const outbox = new Outbox();
    for (const isWrite of [false, true, false]) outbox.push(makeOperation(isWrite));
    expect(outbox.takeFrame({ nowMs: 0, canWrite: false }).length).toBe(1);
    expect(outbox.nextIsWrite).toBe(true);
    expect(outbox.takeFrame(WRITES_ALLOWED).length).toBe(2);
  });

  test('the timeout sent to the member exceeds the time left to the caller, so that late operations are not resent', () => {
    const outbox = new Outbox();
    const operations = [makeOperation(true), makeOperation(false)];
    for (const item of operations) outbox.push(item);
    for (const item of operations) item.dueMs = 1_000;
    const sent = outbox.takeFrame({ nowMs: 990, canWrite: true });
    expect(sent.map(({ timeoutMs }) => timeoutMs > 500)).toEqual([true, true]);
  });

  test('hasNext is true exactly when the next frame would not be empty', () => {
    const outbox = new Outbox();
    expect(outbox.hasNext(true)).toBe(false);
    for (let i = 0; i < SESSION_WINDOW_SEQS_MAX + 1; i++) outbox.push(makeOperation(true));
    expect([outbox.hasNext(false), outbox.hasNext(true)]).toEqual([false, true]);
    const first = outbox.takeFrame(WRITES_ALLOWED)[0]!;
    while (outbox.hasNext(true)) expect(outbox.takeFrame(WRITES_ALLOWED)).not.toEqual([]);
    expect([outbox.hasUnsent, outbox.takeFrame(WRITES_ALLOWED)]).toEqual([true, []]);
    outbox.finish(outbox.takeInFlight(first.id, 0)!);
    expect(outbox.hasNext(true)).toBe(true);
  });

  test('after a stream is lost, unanswered writes are resent with the same sequence numbers and new request IDs', () => {
    const outbox = new Outbox();
    const operations = [makeOperation(true), makeOperation(true), makeOperation(true)];
    for (const item of operations) outbox.push(item);
    const ids = outbox.takeFrame(WRITES_ALLOWED).map(({ id }) => id);
    outbox.finish(outbox.takeInFlight(ids[0]!, 0)!);
    outbox.rewind();
    const resent = outbox.takeFrame(WRITES_ALLOWED);
    expect(resent.map(({ seq }) => seq)).toEqual([2, 3]);
    expect(resent.some(({ id }) => ids.includes(id))).toBe(false);
    expect(outbox.takeInFlight(ids[1]!, 0)).toBeUndefined();
  });

  test('after a broken stream, abandoned operations do not force later ones to be sent one at a time', () => {
    const outbox = new Outbox();
    const abandoned = Array.from({ length: 500 }, () => makeOperation(false));
    for (const item of abandoned) outbox.push(item);
    outbox.takeFrame(WRITES_ALLOWED);
    for (const item of abandoned) outbox.giveUp(item, abortedError(AbortSignal.abort()));
    expect(outbox.isolatePoisonOperation()).toBeUndefined();
    outbox.rewind();
    for (let i = 0; i < 10; i++) outbox.push(makeOperation(false));
    expect(outbox.takeFrame(WRITES_ALLOWED)).toHaveLength(10);
  });

  test('the acknowledged sequence number stops at the first write without a result', () => {
    const outbox = new Outbox();
    const operations = [makeOperation(true), makeOperation(true), makeOperation(true)];
    for (const item of operations) outbox.push(item);
    outbox.takeFrame(WRITES_ALLOWED);
    outbox.finish(operations[1]!);
    expect(outbox.ackedSeq).toBe(1);
    outbox.finish(operations[0]!);
    expect(outbox.ackedSeq).toBe(3);
  });

  test('an outbox blocked by its first write does not retain the operations that finished behind it', () => {
    const outbox = new Outbox();
    outbox.push(makeOperation(true));
    outbox.takeFrame(WRITES_ALLOWED);
    outbox.rewind();
    for (let i = 0; i < 150_000; i++) {
      const finishedOperation = makeOperation(i % 2 === 0, 1_000);
      outbox.push(finishedOperation);
      outbox.finish(finishedOperation);
    }
    expect(outbox.isFull).toBe(false);
    expect(outbox.takeFrame(WRITES_ALLOWED).map(({ seq }) => seq)).toEqual([1]);
  });

  test('writes that finished behind a blocked write are acknowledged once that write finishes', () => {
    const outbox = new Outbox();
    const writes = Array.from({ length: 1_024 }, () => makeOperation(true));
    for (const item of writes) outbox.push(item);
    while (outbox.takeFrame(WRITES_ALLOWED).length > 0);
    for (const item of writes.slice(1)) outbox.finish(item);
    for (let i = 0; i < 10_000; i++) {
      const read = makeOperation(false);
      outbox.push(read);
      outbox.finish(read);
    }
    outbox.finish(writes[0]!);
    expect(outbox.ackedSeq).toBe(1_025);
    expect(outbox.isEmpty).toBe(true);
  });

  test("the outbox's count of queued bytes stays correct when operations are resent repeatedly", () => {
    const outbox = new Outbox();
    const [first, second] = [makeOperation(true), makeOperation(false, 40 * 1024 * 1024)];
    outbox.push(first);
    outbox.takeFrame(WRITES_ALLOWED);
    outbox.push(second);
    outbox.finish(second);
    for (let i = 0; i < 10; i++) {
      expect(outbox.hasUnsent).toBe(false);
      outbox.rewind();
      outbox.takeFrame(WRITES_ALLOWED);
    }
    outbox.push(makeOperation(false, 50 * 1024 * 1024));
    expect(outbox.isFull).toBe(false);
    outbox.push(makeOperation(false, 20 * 1024 * 1024));
    expect(outbox.isFull).toBe(true);
  });

  test('after a session loss, sequence numbers restart at 1 and writes that were never sent stay queued', () => {
    const outbox = new Outbox();
    const [sent, waiting] = [makeOperation(true), makeOperation(true)];
    outbox.push(sent);
    outbox.takeFrame(WRITES_ALLOWED);
    outbox.push(waiting);
    expect(outbox.takeSequencedWrites()).toEqual([sent]);
    expect(outbox.takeFrame(WRITES_ALLOWED).map(({ seq }) => seq)).toEqual([1]);
    outbox.finish(waiting);
    expect(outbox.ackedSeq).toBe(2);
  });

  test('the outbox limits the frame size, but sends an oversized operation in a frame of its own', () => {
    const outbox = new Outbox();
    for (const bytes of [100_000, 500_000, 1_000_000, 10]) outbox.push(makeOperation(true, bytes));
    const counts = Array.from({ length: 5 }, () => outbox.takeFrame(WRITES_ALLOWED).length);
    expect(counts).toEqual([1, 1, 1, 1, 0]);
  });

  test('the outbox is full when its queued bytes exceed the limit, and has capacity again after sending', () => {
    const outbox = new Outbox();
    for (let i = 0; i < 70; i++) outbox.push(makeOperation(false, 1_000_000));
    expect(outbox.isFull).toBe(true);
    for (let i = 0; i < 10; i++) outbox.takeFrame(WRITES_ALLOWED);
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

test('sequence numbers arrive without gaps on every stream, despite lost streams and rejections', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const outbox = new Outbox();
      let queue: number[] = [];
      let nextSeq = 0;
      for (const { type, ...rest } of steps) {
        if (type === 'call') outbox.push(makeOperation('isWrite' in rest && rest.isWrite));
        if (type === 'send') {
          for (const { id, seq } of outbox.takeFrame(WRITES_ALLOWED)) {
            queue.push(id);
            if (seq === 0) continue;
            if (nextSeq > 0) expect(seq).toBe(nextSeq);
            else expect(seq).toBeLessThanOrEqual(Math.max(1, outbox.ackedSeq));
            nextSeq = seq + 1;
          }
        }
        if (type === 'answer') {
          const answeredOperation = outbox.takeInFlight(queue.shift() ?? -1, 0);
          if (answeredOperation !== undefined) outbox.finish(answeredOperation);
        }
        if (type === 'lose') {
          outbox.rewind();
          queue = [];
          nextSeq = 0;
        }
        if (type === 'turnAway') {
          const answeredOperation = outbox.takeInFlight(queue.shift() ?? -1, 0);
          if (answeredOperation === undefined) continue;
          outbox.rewindTo(answeredOperation);
          queue = [];
          if (answeredOperation.message.seq > 0) nextSeq = answeredOperation.message.seq;
          else nextSeq = 0;
        }
      }
    }),
  );
});
