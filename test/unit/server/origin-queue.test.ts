/**
 * Tests the origin queue, which holds writes on their way to the leader. Every request number must
 * arrive exactly once and in order, however often sending restarts.
 */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeCommand, encodeBody } from '../../../src/codec/command.js';
import { FIRST_VERSION } from '../../../src/model/cluster-version.js';
import { NO_SESSION } from '../../../src/model/ids.js';
import { type NumberedBatch, OriginQueue } from '../../../src/server/writes/forwarding.js';
import { create } from '../../support/state/driver.js';
import { loneConnection, SELF } from './support.js';

const ALL = Number.POSITIVE_INFINITY;

class Setting {
  readonly queue = new OriginQueue(SELF, 3, () => FIRST_VERSION);
  readonly #connection = loneConnection().connection;

  add(count: number, dataBytes = 0): void {
    const nobody = { session: NO_SESSION, epoch: 0, seq: 0, ackedSeq: 0, identities: [] };
    const body = encodeBody(create('/a', { data: new Uint8Array(dataBytes) }));
    for (let i = 0; i < count; i++)
      this.queue.add({ ...nobody, kind: 'create' }, body, this.#connection.open(i, 0));
  }

  settle(through: number): void {
    while (this.queue.applied < through) this.queue.markApplied(this.queue.applied + 1);
  }

  take(windowBytes = ALL): number[] {
    return this.queue.takeUnsent(windowBytes).flatMap(numbersOf);
  }
}

function numbersOf({ first, batch }: NumberedBatch): number[] {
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
  it('the origin queue hands out each queued write once, in order', () => {
    const setting = new Setting();
    setting.add(2);
    expect(setting.take()).toEqual([1, 2]);
    expect(setting.take()).toEqual([]);
    setting.add(1);
    expect(setting.queue.hasUnsent).toBe(true);
    expect(setting.take()).toEqual([3]);
    expect(setting.queue.hasUnsent).toBe(false);
  });

  it('the origin queue resends writes from the number that the leader requests', () => {
    const setting = new Setting();
    setting.add(3);
    setting.take();
    setting.add(2);
    setting.take();
    setting.queue.rewind(2);
    expect(setting.take()).toEqual([2, 3, 4, 5]);
  });

  it('a rewind of the origin queue resends every write that is not yet applied', () => {
    const setting = new Setting();
    setting.add(3);
    setting.take();
    setting.settle(2);
    setting.queue.rewind();
    expect(setting.take()).toEqual([3]);
    setting.queue.rewind(1);
    expect(setting.take()).toEqual([3]);
  });

  it('a rewind past the end of the origin queue does not mark unsent writes as sent', () => {
    const setting = new Setting();
    setting.add(2);
    setting.queue.rewind(99);
    expect(setting.take()).toEqual([1, 2]);
  });

  it('the origin queue keeps the bytes that are sent but not applied within the window', () => {
    const setting = new Setting();
    for (let i = 0; i < 3; i++) {
      setting.add(1, 1_000);
      if (i < 2) expect(setting.take(1_500)).toEqual(i === 0 ? [1] : []);
    }
    setting.settle(1);
    expect(setting.take(1_500)).toEqual([2]);
    setting.settle(2);
    expect(setting.take(1_500)).toEqual([3]);
  });

  it('writes that accumulate while the send window is full go out as one batch', () => {
    const setting = new Setting();
    for (let turn = 1; turn <= 9; turn++) {
      setting.add(1, 1_000);
      expect(setting.take(1_500)).toEqual(turn === 1 ? [1] : []);
    }
    setting.settle(1);
    expect(setting.take(1_500)).toEqual([2]);
    setting.settle(2);
    expect(setting.take(1_500)).toEqual([3, 4, 5, 6, 7, 8, 9]);
  });

  it('the origin queue sends a single batch that is larger than the whole window', () => {
    const setting = new Setting();
    setting.add(1, 5_000);
    expect(setting.take(10)).toEqual([1]);
  });

  it('the origin queue counts a write and its bytes until the write is applied', () => {
    const setting = new Setting();
    setting.add(2, 100);
    expect(setting.queue.count).toBe(2);
    expect(setting.queue.bytes).toBeGreaterThan(200);
    setting.take();
    expect(setting.queue.bytes).toBeGreaterThan(200);
    setting.settle(2);
    expect([setting.queue.count, setting.queue.bytes]).toEqual([0, 0]);
  });

  it('the origin queue throws when writes are applied out of order', () => {
    const setting = new Setting();
    setting.add(2);
    setting.take();
    expect(() => setting.queue.markApplied(2)).toThrowErrorMatchingInlineSnapshot(
      `[AssertionError: this member's requests must be applied in order]`,
    );
  });
});

describe('OriginQueue under random sequences of add, send, apply and rewind', () => {
  const step = fc.oneof(
    fc.record({ type: fc.constant('add' as const), n: fc.integer({ min: 1, max: 4 }) }),
    fc.record({ type: fc.constant('take' as const), n: fc.constantFrom(1, 300, ALL) }),
    fc.record({ type: fc.constant('apply' as const), n: fc.integer({ min: 1, max: 3 }) }),
    fc.record({ type: fc.constant('rewind' as const), n: fc.integer({ min: 0, max: 12 }) }),
  );

  it('a leader that accepts only the next request number eventually receives every write', () => {
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const setting = new Setting();
        let next = 1;
        let last = 0;
        const receive = (windowBytes: number) => {
          for (const number of setting.take(windowBytes)) {
            if (number === next) next++;
            else if (number > next) return setting.queue.rewind(next);
          }
        };
        for (const { type, n } of steps) {
          if (type === 'add') setting.add(n);
          if (type === 'add') last += n;
          if (type === 'take') receive(n);
          if (type === 'apply') setting.settle(Math.min(next - 1, setting.queue.applied + n));
          if (type === 'rewind') setting.queue.rewind(n);
        }
        setting.queue.rewind();
        receive(ALL);
        expect(next).toBe(last + 1);
      }),
      { numRuns: 300 },
    );
  });
});
