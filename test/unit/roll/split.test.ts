/** Which version a user gets, and what callers without keys are told instead. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { settingsProblem } from '../../../src/codec/settings.js';
import {
  fieldsOf,
  isInShare,
  isOfNew,
  splitOf,
  unweighted,
  weighted,
} from '../../../src/roll/split.js';
import type { Instance } from '../../../src/types/instance.js';
import { NO_SETTINGS } from '../../../src/types/settings.js';
import type { Split } from '../../../src/types/split.js';
import { instance } from '../../support/instance.js';

const split: Split = { tag: 'version', value: '8', weight: 5, seed: 'monday' };
const weights = fc.integer({ min: 0, max: 10_000 }).map((hundredths) => hundredths / 100);

/** So many of version 7, then so many of version 8. */
function servers(old: number, fresh: number, fields: Partial<Instance> = {}): Instance[] {
  return Array.from({ length: old + fresh }, (_, place) =>
    instance({ id: `s${place}`, tags: { version: place < old ? '7' : '8' }, ...fields }),
  );
}

function shareOfNew(instances: readonly Instance[]): number {
  const sum = (some: readonly Instance[]) => some.reduce((total, { weight }) => total + weight, 0);
  return (sum(instances.filter((each) => isOfNew(each, split))) / sum(instances)) * 100;
}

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

describe('callers without keys', () => {
  test('have weights that make the same share, whatever the servers weigh', () => {
    const own = fc.array(fc.integer({ min: 0, max: 1_000 }), { minLength: 2, maxLength: 2 });
    const some = fc.integer({ min: 1, max: 30 });
    const between = weights.filter((weight) => weight > 0 && weight < 100);
    fc.assert(
      fc.property(between, some, some, own, (weight, old, fresh, [first, last]) => {
        const all = servers(old, fresh).map((each) => ({
          ...each,
          weight: isOfNew(each, split) ? first! : last!,
        }));
        const shown = shareOfNew(weighted(all, { ...split, weight }));
        // They are whole numbers.
        expect(Math.abs(shown - weight)).toBeLessThan(0.05);
      }),
    );
  });

  test('have the same share while a heavy server drains or starts', () => {
    const shown = (state: 'DRAINING' | 'STARTING') => {
      const heavy = { ...servers(1, 0)[0]!, id: 'heavy', state, weight: 1_000_000 };
      const all = weighted([...servers(1, 1), heavy], { ...split, weight: 1 });
      expect(Math.max(...all.map(({ weight }) => weight))).toBe(65_535);
      return shareOfNew(all.filter(({ id }) => id !== 'heavy'));
    };
    expect(shown('DRAINING')).toBeCloseTo(1, 1);
    expect(shown('STARTING')).toBeCloseTo(1, 1);
  });

  test('that heed no weights meet the new version when its share is as large as its part', () => {
    const all = servers(18, 2);
    const shown = (weight: number) =>
      unweighted(all, { ...split, weight }).map(({ tags }) => tags.version);
    const [seven, eight] = [Array(18).fill('7'), Array(2).fill('8')];
    expect(shown(9.99)).toEqual(seven);
    expect(shown(10)).toEqual([...seven, ...eight]);
    expect(shown(99.99)).toEqual([...seven, ...eight]);
    expect(shown(100)).toEqual(eight);
  });

  test.each([weighted, unweighted])('see one version alone at 0 and at 100: %o', (shownTo) => {
    const all = servers(3, 2);
    expect(shownTo(all, { ...split, weight: 0 }).map(({ id }) => id)).toEqual(['s0', 's1', 's2']);
    expect(shownTo(all, { ...split, weight: 100 }).map(({ id }) => id)).toEqual(['s3', 's4']);
  });

  test.each([weighted, unweighted])('see all where one version has nobody UP: %o', (shownTo) => {
    const down = servers(2, 0, { state: 'DOWN' });
    const all = [...down, ...servers(0, 2)];
    expect(shownTo(all, { ...split, weight: 0 })).toBe(all);
    const old = servers(3, 0);
    expect(shownTo(old, { ...split, weight: 100 })).toBe(old);
  });
});
