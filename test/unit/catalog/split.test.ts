/** Which version a user gets. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { fieldsOf, isInShare, splitOf } from '../../../src/catalog/split.js';
import { settingsProblem } from '../../../src/codec/settings.js';
import { NO_SETTINGS } from '../../../src/model/settings.js';
import type { Split } from '../../../src/model/split.js';

const split: Split = { tag: 'version', value: '8', weight: 5, seed: 'monday' };
const weights = fc.integer({ min: 0, max: 10_000 }).map((hundredths) => hundredths / 100);

describe('the fields of a split', () => {
  test('come back equal, and may stand in the settings', () => {
    fc.assert(
      fc.property(weights, fc.string({ minLength: 1 }), (weight, seed) => {
        const one = { ...split, value: 'a=b', weight, seed };
        const settings = { ...NO_SETTINGS, fields: fieldsOf(one) };
        expect(splitOf(settings)).toEqual(one);
        expect(settingsProblem(settings)).toBeUndefined();
      }),
    );
  });

  test.each([
    ['split.weight', '100.01'],
    ['split.weight', '0.001'],
    ['split.tag', 'version'],
    ['split.seed', ''],
    ['split.seed', 's'.repeat(65)],
  ])('%s may not be "%s"', (name, value) => {
    const settings = { ...NO_SETTINGS, fields: { ...fieldsOf(split), [name]: value } };
    expect(settingsProblem(settings)).toContain(name);
    expect(settingsProblem(settings)).toMatchSnapshot();
    expect(splitOf(settings)).toBeUndefined();
  });

  test('are all there, or none', () => {
    const { 'split.seed': _, ...fields } = fieldsOf(split);
    expect(settingsProblem({ ...NO_SETTINGS, fields })).toMatchInlineSnapshot(
      `"a split has the fields split.tag, split.weight, split.seed, and split.seed is missing"`,
    );
    expect(splitOf({ fields })).toBeUndefined();
    expect(splitOf(NO_SETTINGS)).toBeUndefined();
  });
});

describe('a user', () => {
  test('who is in the share stays there while it grows', () => {
    fc.assert(
      fc.property(fc.string(), fc.string(), weights, weights, (key, seed, a, b) => {
        const [less, more] = [Math.min(a, b), Math.max(a, b)];
        const isIn = isInShare({ ...split, seed, weight: less }, key);
        if (isIn) expect(isInShare({ ...split, seed, weight: more }, key)).toBe(true);
        expect(isInShare({ ...split, seed, weight: 0 }, key)).toBe(false);
        expect(isInShare({ ...split, seed, weight: 100 }, key)).toBe(true);
      }),
    );
  });

  test('is not among the first each time: shares are as large as they say, and of others with each seed', () => {
    const keys = Array.from({ length: 20_000 }, (_, place) => `user-${place}`);
    const isIn = (seed: string) => (key: string) => isInShare({ ...split, seed }, key);
    const monday = keys.filter(isIn('monday'));
    expect(monday.length / keys.length).toBeCloseTo(0.05, 2);
    expect(monday.filter(isIn('tuesday')).length / monday.length).toBeLessThan(0.1);
  });
});
