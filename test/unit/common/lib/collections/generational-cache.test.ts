import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { GenerationalCache } from '../../../../../src/common/lib/collections/generational-cache.js';

const LIMIT = 100_000;

test('the cache returns only the latest values, and no more of them than fit its limit', async () => {
  const step = fc.record({ slot: fc.nat(19), bytes: fc.option(fc.nat(0.6 * LIMIT), { freq: 2 }) });
  const property = fc.property(fc.array(step, { minLength: 50 }), (steps) => {
    const [cache, sources] = [new GenerationalCache(() => LIMIT), [{}, {}]];
    const latest = new Map<number, number>();
    const read = (slot: number) => {
      const value = cache.get<number>(sources[slot & 1]!, `${slot >> 1}`);
      expect([undefined, latest.get(slot)]).toContain(value);
      return value ?? 0;
    };
    for (const { slot, bytes } of steps) {
      if (bytes !== null) {
        cache.set(sources[slot & 1]!, `${slot >> 1}`, bytes, bytes);
        latest.set(slot, bytes);
      }
      read(slot);
    }
    expect([...latest.keys()].reduce((sum, slot) => sum + read(slot), 0)).toBeLessThan(LIMIT);
  });
  await fc.assert(property, { numRuns: 30 });
});

test('values in use survive any number of others', () => {
  const cache = new GenerationalCache(() => LIMIT);
  const sources = Array.from({ length: 10 }, () => ({}));
  for (const source of sources) cache.set(source, 'used', true, LIMIT / 16);
  for (let i = 0; i < 200; i++) {
    cache.set({}, `${i}`, true, LIMIT / 20);
    expect(sources.every((source) => cache.get(source, 'used'))).toBe(true);
  }
});
