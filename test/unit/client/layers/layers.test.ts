/**
 * Tests which candidates reach the picker: failover tiers, panic mode, zones and unusual weights.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type Candidate,
  type SelectionConfig,
  selectCandidates,
} from '../../../../src/client/balancers/candidate-selection.js';
import { LoadTracker } from '../../../../src/client/balancers/loads.js';
import type { Instance } from '../../../../src/model/instance.js';
import { instance } from '../../../support/instance.js';

const TERMS: SelectionConfig = {
  failover: undefined,
  panicPercent: 50,
  zone: '',
  overprovisioning: 140,
};
const loads = new LoadTracker();

type Told = Partial<Omit<Candidate, 'instance' | 'load'>> & Partial<Instance> & { role?: string };

function candidate(
  id: string,
  { role, isUsable = true, isHalfOpen = false, ...told }: Told = {},
): Candidate {
  const tags: Record<string, string> = role === undefined ? {} : { role };
  const found = instance({ id, tags, ...told });
  return {
    instance: found,
    load: loads.getOrCreate(id),
    weight: found.weight,
    isUsable,
    isHalfOpen,
  };
}

/**
 * Builds candidates from shorthand names: "a!" is unhealthy, "a?" is a suspect, and "a?!" is both.
 */
function list(...names: string[]): Candidate[] {
  return names.map((name) => {
    const suspicion = name.includes('?') ? { suspect: true as const } : {};
    return candidate(name[0]!, { isUsable: !name.includes('!'), ...suspicion });
  });
}

function chosen(candidates: readonly Candidate[], changes: Partial<SelectionConfig> = {}) {
  const { endpoints, isPanic, tier, fallbacks } = selectCandidates(candidates, {
    ...TERMS,
    ...changes,
  });
  const names = (some: typeof endpoints): string => some.map((pick) => pick.instance.id).join(' ');
  return { ids: names(endpoints), spare: names(fallbacks), isPanic, tier, picks: endpoints };
}

describe('panic', () => {
  test('in panic mode, healthy instances carry the load they had at the threshold and unhealthy ones share the rest', () => {
    const weights = (candidates: Candidate[], panicPercent = 50) =>
      chosen(candidates, { panicPercent }).picks.map(({ weight }) => weight);
    expect(weights(list('a', 'b!', 'c!'))).toEqual([100, 25, 25]);
    expect(weights(list('a', 'b!', 'c!'), 100)).toEqual([100, 100, 100]);
    expect(weights(list('a!', 'b!', 'c!'))).toEqual([100, 100, 100]);
  });

  test('a half-open instance alone does not end panic mode', () => {
    const tried = candidate('a', { isHalfOpen: true });
    expect(chosen([tried])).toMatchObject({ ids: 'a', isPanic: true });
    expect(chosen([tried, ...list('b')])).toMatchObject({ ids: 'a b', isPanic: false });
  });

  test.each([
    ['nothing from an empty list', [], 50, '', false],
    ['the only instance', ['a'], 50, 'a', false],
    ['only healthy instances when enough are healthy', ['a', 'b!', 'c', 'd!'], 50, 'a c', false],
    ['all instances when too few are healthy', ['a', 'b!', 'c!'], 50, 'a b c', true],
    ['all instances when none is healthy', ['a!', 'b!'], 50, 'a b', true],
    ['the last healthy instance when the panic threshold is 0', ['a', 'b!', 'c!', 'd!'], 0, 'a', false],
    ['all instances when none is healthy, even with a panic threshold of 0', ['a!', 'b!'], 0, 'a b', true],
    ['all instances when one is unhealthy and the panic threshold is 100', ['a', 'b', 'c!'], 100, 'a b c', true],
    ['a suspect like any other endpoint', ['a?', 'b', 'c'], 100, 'a b c', false],
    ['no failing suspect beside a healthy one', ['a', 'b?!', 'c?!', 'd?!'], 50, 'a', false],
    ['all, if only suspects reach the threshold', ['a?', 'b?', 'c?', 'd!'], 50, 'a b c d', true],
    ['a working suspect before an ejected instance', ['a?', 'b!'], 0, 'a', false],
    ['the working suspects, when all are suspects', ['a?', 'b?!', 'c?!'], 50, 'a', false],
    ['all suspects, when all of them fail', ['a?!', 'b?!'], 0, 'a b', true],
  ])('candidate selection chooses %s', (_, names, panicPercent, ids, isPanic) => {
    expect(chosen(list(...names), { panicPercent })).toMatchObject({ ids, isPanic });
  });
});

describe('failover by registration order', () => {
  const failover = 'place';

  test.each([
    ['only the first healthy instance', ['a', 'b'], 'a', 'a'],
    ['the first instance even if it is a suspect, since a missed heartbeat does not move the primary', ['a?', 'b'], 'a', 'a'],
    ['the next healthy instance when earlier ones are unhealthy', ['a!', 'b!', 'c', 'd'], 'c', 'c'],
    ['all instances when none is healthy', ['a!', 'b!'], 'a b', ''],
    ['nothing from an empty list', [], '', ''],
  ])('failover by registration order chooses %s', (_, names, ids, tier) => {
    expect(chosen(list(...names), { failover })).toMatchObject({ ids, tier });
  });
});

describe('failover by role', () => {
  const failover = ['primary', 'replica'];
  const primary = candidate('p', { role: 'primary' });
  const [r, s] = [candidate('r', { role: 'replica' }), candidate('s', { role: 'replica' })];
  const other = candidate('o', { role: 'canary' });
  const unfit = (each: Candidate): Candidate => ({ ...each, isUsable: false });

  test.each([
    ['the first role that has a healthy instance', [r, primary, s, other], 'p', 'primary'],
    ['the second role when the first has no healthy instance', [unfit(primary), r, unfit(s)], 'r', 'replica'],
    ['all instances with a listed role when none is healthy', [unfit(primary), unfit(r), other], 'p r', ''],
    ['all instances when none has a listed role', [other, candidate('x')], 'o x', ''],
  ])('failover by role chooses %s', (_, candidates, ids, tier) => {
    expect(chosen(candidates, { failover })).toMatchObject({ ids, tier });
  });

  test('panic mode applies only within the active failover role', () => {
    const replicas = [r, unfit(s), unfit(candidate('t', { role: 'replica' }))];
    const found = chosen([unfit(primary), ...replicas], { failover });
    expect(found).toMatchObject({ ids: 'r s t', tier: 'replica', isPanic: true });
  });

  test('failover by role uses an unhealthy endpoint without a listed role when no other is left', () => {
    expect(chosen([unfit(other)], { failover, panicPercent: 0 }).ids).toBe('o');
  });
});

describe('weights', () => {
  const weights = (...given: number[]): (readonly [string, number])[] =>
    chosen(given.map((weight, i) => candidate(`i${i}`, { weight }))).picks.map(
      ({ instance: { id }, weight }) => [id, weight] as const,
    );

  test('weights are clamped to the range from 1e-6 to 1e6', () => {
    const found = weights(1e9, Number.POSITIVE_INFINITY, Number.MIN_VALUE, 1);
    expect(found.map(([, weight]) => weight)).toEqual([1e6, 1e6, 1e-6, 1]);
  });

  test('instances are weighted equally when all weights are 0 or NaN', () => {
    expect(weights(0, Number.NaN).map(([, weight]) => weight)).toEqual([1, 1]);
    const unfit = candidate('b', { isUsable: false });
    expect(chosen([candidate('a', { weight: 0 }), unfit]).picks).toMatchObject([{ weight: 1 }]);
  });

  test('both entries of a duplicate instance ID keep their own weight', () => {
    const twice = [candidate('a', { weight: 3 }), candidate('a', { weight: 9 }), candidate('b')];
    expect(chosen(twice).picks.map(({ weight }) => weight)).toEqual([3, 9, 100]);
  });
});

const anyCandidates = fc
  .array(
    fc.record({
      isUsable: fc.boolean(),
      weight: fc.oneof(fc.double(), fc.nat(200), fc.constant(0)),
      zone: fc.constantFrom('', 'here', 'there', 'else'),
      role: fc.constantFrom('primary', 'replica', 'canary'),
    }),
    { maxLength: 30 },
  )
  .map((told) => told.map((each, i) => candidate(`i${i}`, each)));
const anyTerms: fc.Arbitrary<SelectionConfig> = fc.record({
  failover: fc.constantFrom(undefined, 'place' as const, ['primary', 'replica'], ['nobody']),
  panicPercent: fc.constantFrom(0, 30, 50, 100),
  zone: fc.constantFrom('', 'here', 'nowhere'),
  overprovisioning: fc.constantFrom(100, 140, 1_000),
});

test('any non-empty candidate list yields a non-empty selection without duplicates and with valid weights', () => {
  fc.assert(
    fc.property(anyCandidates, anyTerms, (candidates, terms) => {
      const { endpoints, fallbacks, isPanic } = selectCandidates(candidates, terms);
      expect(endpoints.length > 0).toBe(candidates.length > 0);
      const all = [...endpoints, ...fallbacks];
      expect(new Set(all.map(({ instance: { id } }) => id)).size).toBe(all.length);
      for (const { instance: found, load, weight } of all) {
        expect(weight > 0 && Number.isFinite(weight)).toBe(true);
        expect(load).toBe(loads.getOrCreate(found.id));
        const isFit = candidates.find((each) => each.instance === found)!.isUsable;
        if (!isPanic) expect(isFit).toBe(true);
      }
    }),
  );
});
