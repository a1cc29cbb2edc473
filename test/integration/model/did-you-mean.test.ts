import { describe, expect, it } from 'vitest';
import { findSimilarNames } from '../../../src/lib/did-you-mean.js';

describe('near names', () => {
  it('cost little, however many and however long the names', () => {
    const long = 'n'.repeat(255);
    const names = Array.from({ length: 100_000 }, (_, i) => `${long.slice(0, 245)}${i}`);
    const start = performance.now();
    findSimilarNames(long, names);
    expect(performance.now() - start).toBeLessThan(5_000);
  });
});
