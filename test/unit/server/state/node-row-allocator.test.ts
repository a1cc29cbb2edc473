/**
 * Tests the row store, which packs node values into shared buffers (slabs): each value keeps its
 * bytes, and deleted rows do not keep mostly empty slabs in memory.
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

const ROW_BYTES_WITH_100_DATA = 8 + ROW_HEADER.length + 100;

function filled(length: number, seed: number): Uint8Array {
  return new Uint8Array(length).fill(seed);
}

const bytesEqual = (a: Uint8Array, b: Uint8Array) => Buffer.compare(a, b) === 0;

/**
 * Returns the total size of the slabs (shared buffers) that the given row owners keep reachable,
 * and the bytes that their rows actually need.
 */
function measureMemory(holders: Iterable<FakeRowHolder>): { retained: number; needed: number } {
  const slabs = new Set<Slab>();
  let needed = 0;
  for (const holder of holders) {
    slabs.add(holder.slab);
    needed += bytesInSlab(holder);
  }
  let retained = 0;
  for (const slab of slabs) retained += slab.bytes.length;
  return { retained, needed };
}

const lengths = fc.oneof(fc.nat(200), fc.nat(200), fc.nat(5000));
const action = fc.record({
  holder: fc.nat(300),
  length: lengths,
  type: fc.constantFrom('put', 'put', 'put', 'remove'),
});

it('the row store returns the latest value of each row, and buffers returned earlier are never modified', async () => {
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 1500, size: 'max' }), (actions) => {
      const store = new RowStore();
      const holders = new Map<number, FakeRowHolder>();
      const expected = new Map<number, Uint8Array>();
      const views: [Uint8Array, Uint8Array][] = [];
      actions.forEach(({ holder: key, length, type }, i) => {
        const holder = holders.get(key) ?? new FakeRowHolder();
        if (type === 'put') {
          const data = filled(length, i % 256);
          store.put(holder, ROW_HEADER, data);
          holders.set(key, holder);
          expected.set(key, data);
          if (i % 10 === 0) views.push([readRowData(holder), data]);
        } else if (holders.delete(key)) {
          holder.isRemoved = true;
          store.release(holder);
          expected.delete(key);
        }
      });
      for (const [key, holder] of holders)
        expect(bytesEqual(readRowData(holder), expected.get(key)!)).toBe(true);
      for (const [view, data] of views) expect(bytesEqual(view, data)).toBe(true);
    }),
    { numRuns: 30 },
  );
});

it('a few live rows among many deleted ones do not keep their mostly empty shared buffers in memory', () => {
  const store = new RowStore();
  const survivors: FakeRowHolder[] = [];
  for (let i = 0; i < 100_000; i++) {
    const holder = new FakeRowHolder();
    store.put(holder, ROW_HEADER, filled(100, 1));
    if (i % 100 === 0) survivors.push(holder);
    else {
      holder.isRemoved = true;
      store.release(holder);
    }
  }
  const { retained, needed } = measureMemory(survivors);
  expect(needed).toBe(1000 * ROW_BYTES_WITH_100_DATA);
  expect(retained).toBeLessThan(needed * 4 + 32 * 1024);
});

it('repeatedly overwritten values retain at most four times the memory they need', () => {
  const store = new RowStore();
  const holders = Array.from({ length: 1000 }, () => new FakeRowHolder());
  for (let i = 0; i < 50_000; i++)
    store.put(holders[(i * 7919) % 1000]!, ROW_HEADER, filled(90, i % 256));
  const { retained, needed } = measureMemory(holders);
  expect(retained).toBeLessThan(needed * 4 + 32 * 1024);
});

it('undoing the removal of a row brings back its data and the live byte count of its shared buffer', () => {
  const store = new RowStore();
  const holder = new FakeRowHolder();
  store.put(holder, ROW_HEADER, filled(50, 7));
  holder.isRemoved = true;
  store.release(holder);
  holder.isRemoved = false;
  store.restore(holder);
  expect(readRowData(holder)).toEqual(filled(50, 7));
  expect(holder.slab.live).toBe(bytesInSlab(holder));
});
