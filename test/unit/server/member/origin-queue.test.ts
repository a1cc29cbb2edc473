/**
 * Tests `OriginQueue`, the queue of writes that a member forwards to the leader. Every numbered
 * write must arrive exactly once and in order, however often sending restarts.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeCommand, encodeBody } from '../../../../src/common/codec/command.js';
import { FIRST_VERSION } from '../../../../src/common/model/cluster-version.js';
import { NO_SESSION } from '../../../../src/common/model/id-types.js';
import {
  type NumberedBatch,
  OriginQueue,
} from '../../../../src/server/member/writes/write-forwarding.js';
import { create } from '../../../support/state/driver.js';
import { createStandaloneConnection, SELF } from './support.js';

const UNLIMITED_WINDOW = Number.POSITIVE_INFINITY;

class Fixture {
  readonly queue = new OriginQueue(SELF, 3, () => FIRST_VERSION);
  readonly #connection = createStandaloneConnection().connection;

  add(count: number, dataBytes = 0): void {
    const anonymousEnvelope = {
      session: NO_SESSION,
      epoch: 0,
      seq: 0,
      ackedSeq: 0,
      identities: [],
    };
    const body = encodeBody(create('/a', { data: new Uint8Array(dataBytes) }));
    for (let i = 0; i < count; i++)
      this.queue.add({ ...anonymousEnvelope, kind: 'create' }, body, this.#connection.open(i, 0));
  }

  settle(through: number): void {
    while (this.queue.applied < through) this.queue.markApplied(this.queue.applied + 1);
  }

  take(windowBytes = UNLIMITED_WINDOW): number[] {
    return this.queue.takeUnsent(windowBytes).flatMap(requestNumbers);
  }
}

function requestNumbers({ first, batch }: NumberedBatch): number[] {
  const numbers: number[] = [];
  for (let i = 0; i < batch.count; i++) {
    const entry = batch.bytes.subarray(batch.offsets[i], batch.offsets[i + 1]);
    const { origin } = decodeCommand(entry)!.envelope;
    expect(origin).toEqual({ member: SELF, boot: 3, number: first + i });
    numbers.push(origin.number);
  }
  return numbers;
}

describe('OriginQueue', () => {
  it('the queue of writes to forward to the leader yields each write once, in order', () => {
    const fixture = new Fixture();
    fixture.add(2);
    expect(fixture.take()).toEqual([1, 2]);
    expect(fixture.take()).toEqual([]);
    fixture.add(1);
    expect(fixture.queue.hasUnsent).toBe(true);
    expect(fixture.take()).toEqual([3]);
    expect(fixture.queue.hasUnsent).toBe(false);
  });

  it('a member resends its forwarded writes starting from the sequence number that the leader requests', () => {
    const fixture = new Fixture();
    fixture.add(3);
    fixture.take();
    fixture.add(2);
    fixture.take();
    fixture.queue.rewind(2);
    expect(fixture.take()).toEqual([2, 3, 4, 5]);
  });

  it('rewinding the write forwarding queue resends every write that is not yet applied', () => {
    const fixture = new Fixture();
    fixture.add(3);
    fixture.take();
    fixture.settle(2);
    fixture.queue.rewind();
    expect(fixture.take()).toEqual([3]);
    fixture.queue.rewind(1);
    expect(fixture.take()).toEqual([3]);
  });

  it('rewinding the write forwarding queue to a position past its end does not mark unsent writes as sent', () => {
    const fixture = new Fixture();
    fixture.add(2);
    fixture.queue.rewind(99);
    expect(fixture.take()).toEqual([1, 2]);
  });

  it('a member limits the bytes of forwarded but not yet applied writes to its send window', () => {
    const fixture = new Fixture();
    for (let i = 0; i < 3; i++) {
      fixture.add(1, 1_000);
      if (i < 2) expect(fixture.take(1_500)).toEqual(i === 0 ? [1] : []);
    }
    fixture.settle(1);
    expect(fixture.take(1_500)).toEqual([2]);
    fixture.settle(2);
    expect(fixture.take(1_500)).toEqual([3]);
  });

  it('writes that accumulate while the send window is full go out as one batch', () => {
    const fixture = new Fixture();
    for (let turn = 1; turn <= 9; turn++) {
      fixture.add(1, 1_000);
      expect(fixture.take(1_500)).toEqual(turn === 1 ? [1] : []);
    }
    fixture.settle(1);
    expect(fixture.take(1_500)).toEqual([2]);
    fixture.settle(2);
    expect(fixture.take(1_500)).toEqual([3, 4, 5, 6, 7, 8, 9]);
  });

  it('a member forwards a single batch of writes even if it is larger than the whole send window', () => {
    const fixture = new Fixture();
    fixture.add(1, 5_000);
    expect(fixture.take(10)).toEqual([1]);
  });

  it('the write forwarding queue counts a write and its bytes as pending until the write is applied', () => {
    const fixture = new Fixture();
    fixture.add(2, 100);
    expect(fixture.queue.count).toBe(2);
    expect(fixture.queue.bytes).toBeGreaterThan(200);
    fixture.take();
    expect(fixture.queue.bytes).toBeGreaterThan(200);
    fixture.settle(2);
    expect([fixture.queue.count, fixture.queue.bytes]).toEqual([0, 0]);
  });

  it('the write forwarding queue throws when writes are applied out of order', () => {
    const fixture = new Fixture();
    fixture.add(2);
    fixture.take();
    expect(() => fixture.queue.markApplied(2)).toThrowErrorMatchingInlineSnapshot(
      `[AssertionError: this member's requests must be applied in order]`,
    );
  });
});

describe('OriginQueue under random sequences of add, send, apply and rewind', () => {
  const step = fc.oneof(
    fc.record({ type: fc.constant('add' as const), n: fc.integer({ min: 1, max: 4 }) }),
    fc.record({ type: fc.constant('take' as const), n: fc.constantFrom(1, 300, UNLIMITED_WINDOW) }),
    fc.record({ type: fc.constant('apply' as const), n: fc.integer({ min: 1, max: 3 }) }),
    fc.record({ type: fc.constant('rewind' as const), n: fc.integer({ min: 0, max: 12 }) }),
  );

  it('a leader that accepts forwarded writes only in sequence eventually receives every write, despite random resends', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const fixture = new Fixture();
        let next = 1;
        let last = 0;
        const receive = (windowBytes: number) => {
          for (const number of fixture.take(windowBytes)) {
            if (number === next) next++;
            else if (number > next) return fixture.queue.rewind(next);
          }
        };
        for (const { type, n } of steps) {
          if (type === 'add') fixture.add(n);
          if (type === 'add') last += n;
          if (type === 'take') receive(n);
          if (type === 'apply') fixture.settle(Math.min(next - 1, fixture.queue.applied + n));
          if (type === 'rewind') fixture.queue.rewind(n);
        }
        fixture.queue.rewind();
        receive(UNLIMITED_WINDOW);
        expect(next).toBe(last + 1);
      }),
      { numRuns: 300 },
    );
  });
});
