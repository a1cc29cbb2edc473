/**
 * Tests slabs, the shared buffers that hold node values, while values are added, changed and
 * removed: each value keeps its bytes, and each slab counts its live bytes correctly.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  bytesInSlab,
  RowStore,
  readRowData,
  type Slab,
} from '../../../../src/server/state/node-row-allocator.js';
import { FakeRowHolder, ROW_HEADER } from './fake-row-holder.js';

class FilledRowHolder extends FakeRowHolder {
  fill = 0;
}

function expectIntact(holders: readonly FilledRowHolder[]): void {
  const live = new Map<Slab, number>();
  for (const holder of holders) {
    expect(readRowData(holder).every((byte) => byte === holder.fill)).toBe(true);
    const { slab } = holder;
    live.set(slab, (live.get(slab) ?? 0) + bytesInSlab(holder));
  }
  for (const [slab, bytes] of live) expect(slab.live).toBe(bytes);
}

const step = fc.record({
  type: fc.constantFrom('add', 'set', 'set', 'set', 'remove'),
  index: fc.nat(),
  length: fc.constantFrom(0, 1, 500, 2_000, 2_048, 2_049),
});

it("after random puts and removals, every value is intact and every slab's live byte count is correct", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
      const store = new RowStore();
      const holders: FilledRowHolder[] = [];
      for (const { type, index, length } of steps) {
        const holder = type === 'add' ? new FilledRowHolder() : holders[index % holders.length];
        if (holder === undefined) continue;
        if (type === 'add') holders.push(holder);
        if (type === 'remove') {
          holder.isRemoved = true;
          store.release(holder);
          holders.splice(holders.indexOf(holder), 1);
          continue;
        }
        holder.fill = (holder.fill + 1) % 256;
        store.put(holder, ROW_HEADER, new Uint8Array(length).fill(holder.fill));
      }
      expectIntact(holders);
    }),
    { numRuns: 200 },
  );
});
