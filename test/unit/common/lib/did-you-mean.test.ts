/**
 * Tests "did you mean" suggestions: a typo finds the intended name, distant names are not
 * suggested, and the search is bounded.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  editDistance,
  findSimilarNames,
  formatDidYouMean,
} from '../../../../src/common/lib/did-you-mean.js';

describe('name suggestions', () => {
  it.each([
    ['wbe', ['web', 'api', 'db'], ['web'], 'two adjacent letters swapped'],
    ['wb', ['web'], ['web'], 'one letter missing'],
    ['weeb', ['web'], ['web'], 'one extra letter'],
    ['wen', ['web', 'worker'], ['web'], 'one wrong letter'],
    ['WEB', ['web'], ['web'], 'different case'],
    ['pay', ['payments', 'pax'], ['pax', 'payments'], 'a prefix match ranks after a closer name'],
    ['payment-gatway', ['payment-gateway'], ['payment-gateway'], 'a long name'],
    ['database', ['api'], [], 'no similar name'],
    ['x', ['a', 'b'], [], 'no suggestions for a single character'],
    ['web', ['web'], [], 'an exact match is not suggested'],
  ])('the suggestions for %s among %j are %j (%s)', (input, names, suggestions) => {
    expect(findSimilarNames(input, names)).toEqual(suggestions);
  });

  it('suggests at most the three closest names', () => {
    const names = ['abcdez', 'abcdxf', 'abcdef1', 'abcdfe', 'abcxyz'];
    const suggestions = findSimilarNames('abcdef', names);
    expect(suggestions).toHaveLength(3);
    expect(suggestions).not.toContain('abcxyz');
  });

  it('formats suggestions as a "did you mean" question', () => {
    expect(formatDidYouMean([])).toBe('');
    expect(formatDidYouMean(['web'])).toMatchInlineSnapshot(`"; did you mean web?"`);
    expect(formatDidYouMean(['a', 'b', 'c'])).toMatchInlineSnapshot(`"; did you mean a, b or c?"`);
  });
});

/**
 * Reference implementation of the edit distance with transpositions, using the full textbook
 * matrix.
 */
function referenceDistance(a: string, b: string): number {
  const d = Array.from({ length: a.length + 1 }, (_, i) =>
    Array.from({ length: b.length + 1 }, (_, j) => (i === 0 ? j : j === 0 ? i : 0)),
  );
  for (let i = 1; i <= a.length; i++) {
    for (let j = 1; j <= b.length; j++) {
      const cost = a[i - 1] === b[j - 1] ? 0 : 1;
      const candidateCosts = [d[i - 1]![j]! + 1, d[i]![j - 1]! + 1, d[i - 1]![j - 1]! + cost];
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (isSwap) candidateCosts.push(d[i - 2]![j - 2]! + 1);
      d[i]![j] = Math.min(...candidateCosts);
    }
  }
  return d[a.length]![b.length]!;
}

describe('edit distance', () => {
  it('the bounded edit distance matches the reference implementation when within the limit', async () => {
    const word = fc.string({ unit: fc.constantFrom('a', 'b', 'c'), maxLength: 8 });
    await fc.assert(
      fc.property(word, word, fc.integer({ min: 0, max: 4 }), (a, b, limit) => {
        const expectedDistance = referenceDistance(a, b);
        expect(editDistance(a, b, limit)).toBe(
          expectedDistance <= limit ? expectedDistance : undefined,
        );
      }),
    );
  });
});
