/**
 * Tests the weighted random policy: when some instances are excluded, the rest share the picks by
 * weight.
 */
import { describe, expect, test } from 'vitest';
import { createRandom } from '../../../../src/client/balancers/policies.js';
import {
  numberedIds,
  PickLists,
  pickIds,
  policyOptions,
  weightedPicks,
  zScore,
} from './support.js';

describe('random', () => {
  test('the random policy distributes picks by weight among the instances that are not excluded', () => {
    const picker = createRandom(policyOptions()).createPicker(weightedPicks({ a: 1, b: 3, c: 4 }));
    const ids = pickIds(picker, 20_000, { exclude: ['c'] });
    expect(zScore(ids.filter((id) => id === 'b').length, 20_000, 0.75)).toBeLessThan(4.5);
  });

  test('the random policy still follows the weights when nearly all instances are excluded', () => {
    const view = new PickLists();
    const picks = view.fromEntries([
      ...numberedIds(500).map((id) => [id, 9] as const),
      ['a', 1],
      ['b', 3],
    ]);
    const picker = createRandom(policyOptions()).createPicker(picks);
    const ids = pickIds(picker, 4_000, { exclude: numberedIds(500) });
    expect(zScore(ids.filter((id) => id === 'b').length, 4_000, 0.75)).toBeLessThan(4.5);
  });
});
