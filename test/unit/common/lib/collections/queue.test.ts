/**
 * Tests the two small containers on the hot path: the FIFO queue and batches of encoded entries.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Fifo } from '../../../../../src/common/lib/collections/queue.js';
import type { EntryBatch } from '../../../../../src/common/model/raft-log.js';
import {
  BatchBuilder,
  dropFirst,
} from '../../../../../src/server/member/writes/write-forwarding.js';

test('the FIFO queue matches an array model under random operations', async () => {
  const step = fc.constantFrom('push', 'push', 'shift', 'clear', 'many', 'drain');
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const queue = new Fifo<number>();
      let model: number[] = [];
      let nextValue = 0;
      const push = () => {
        queue.push(nextValue);
        model.push(nextValue++);
      };
      const drain = () => {
        for (let i = 0; i < 1_300; i++) {
          const [actual, expected] = [queue.shift(), model.shift()];
          if (actual !== expected) expect.fail(`shifted ${actual}, expected ${expected}`);
        }
      };
      for (const operation of steps) {
        if (operation === 'push') push();
        if (operation === 'many') for (let i = 0; i < 1_500; i++) push();
        if (operation === 'shift') expect(queue.shift()).toBe(model.shift());
        if (operation === 'drain') drain();
        if (operation === 'clear') {
          queue.clear();
          model = [];
        }
        expect(queue.length).toBe(model.length);
        expect(queue.peek()).toBe(model[0]);
      }
      expect([...queue]).toEqual(model);
    }),
    { numRuns: 100 },
  );
});

function decodeEntries(batch: EntryBatch): string[] {
  const decoder = new TextDecoder();
  return Array.from({ length: batch.count }, (_, i) =>
    decoder.decode(batch.bytes.subarray(batch.offsets[i], batch.offsets[i + 1])),
  );
}

function buildBatch(texts: readonly string[]): EntryBatch {
  const builder = new BatchBuilder();
  for (const text of texts) {
    builder.writer.raw(new TextEncoder().encode(text));
    builder.endEntry();
  }
  return builder.take();
}

test('dropping the first entries of a batch keeps the rest and rebases its offsets to zero', async () => {
  const textsArbitrary = fc.array(fc.stringMatching(/^[a-z]{0,5}$/), {
    minLength: 1,
    maxLength: 8,
  });
  await fc.assert(
    fc.property(textsArbitrary, fc.nat(), (texts, n) => {
      const batch = buildBatch(texts);
      expect(decodeEntries(batch)).toEqual(texts);
      const skip = n % texts.length;
      const rest = dropFirst(batch, skip);
      expect(decodeEntries(rest)).toEqual(texts.slice(skip));
      expect(rest.offsets[0]).toBe(0);
      expect(rest.offsets[rest.count]).toBe(rest.bytes.length);
    }),
  );
});

test('dropping all entries of a batch fails an assertion', () => {
  expect(() => dropFirst(buildBatch(['a']), 1)).toThrowErrorMatchingInlineSnapshot(
    `[AssertionError: slice outside the batch]`,
  );
});

test('a batch builder resets after take() and does not modify the batch that it returned', () => {
  const builder = new BatchBuilder();
  builder.writer.raw(Uint8Array.of(97));
  builder.endEntry();
  const first = builder.take();
  expect([builder.count, builder.bytes]).toEqual([0, 0]);
  builder.writer.raw(Uint8Array.of(98));
  builder.endEntry();
  expect(decodeEntries(builder.take())).toEqual(['b']);
  expect(decodeEntries(first)).toEqual(['a']);
});
