/**
 * Tests the min-heap of pending reads against a sorted list: it always yields the read with the
 * lowest log index, and loses no item.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Slot } from '../../../../src/server/member/clients/connection.js';
import { ReadIndexHeap } from '../../../../src/server/member/clients/read-scheduler.js';

const slot = (index: number) => ({ index }) as Slot;

test('the heap of pending reads, ordered by log index, matches a sorted list under random operations', async () => {
  const step = fc.oneof(
    fc.record({ type: fc.constant('push' as const), index: fc.nat(50) }),
    fc.record({ type: fc.constant('take' as const), index: fc.nat(50) }),
    fc.record({ type: fc.constant('keep' as const), index: fc.nat(50) }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const queue = new ReadIndexHeap();
      let model: number[] = [];
      for (const { type, index } of steps) {
        if (type === 'push') {
          queue.push(slot(index));
          model = [...model, index].sort((a, b) => a - b);
        } else if (type === 'take') {
          const expected = model[0] !== undefined && model[0] <= index ? model.shift() : undefined;
          expect(queue.take(index)?.index).toBe(expected);
        } else {
          queue.retain((queuedSlot) => queuedSlot.index % 3 !== index % 3);
          model = model.filter((modelIndex) => modelIndex % 3 !== index % 3);
        }
        expect(queue.length).toBe(model.length);
      }
    }),
    { numRuns: 300 },
  );
});
