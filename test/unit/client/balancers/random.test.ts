/**
 * Tests the weighted random policy: when some instances are excluded, the rest share the picks by
 * weight.
 */
import { describe, expect, test } from 'vitest';
import { createRandom } from '../../../../src/client/balancers/policies.js';
import { deviations, idsOf, Lists, numbered, picksOf, terms } from './support.js';

describe('random', () => {
  test('the random policy distributes picks by weight among the instances that are not excluded', () => {
    const picker = createRandom(terms()).createPicker(picksOf({ a: 1, b: 3, c: 4 }));
    const ids = idsOf(picker, 20_000, { exclude: ['c'] });
    expect(deviations(ids.filter((id) => id === 'b').length, 20_000, 0.75)).toBeLessThan(4.5);
  });

  test('the random policy still follows the weights when nearly all instances are excluded', () => {
    const view = new Lists();
    const picks = view.entries([
      ...numbered(500).map((id) => [id, 9] as const),
      ['a', 1],
      ['b', 3],
    ]);
    const picker = createRandom(terms()).createPicker(picks);
    const ids = idsOf(picker, 4_000, { exclude: numbered(500) });
    expect(deviations(ids.filter((id) => id === 'b').length, 4_000, 0.75)).toBeLessThan(4.5);
  });
});
