/** Whom a picker is made of: groups, panic, zones, and odd weights. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type Candidate,
  choose,
  type LayerTerms,
} from '../../../../src/client/balancers/layers.js';
import { Loads } from '../../../../src/client/balancers/loads.js';
import type { Instance } from '../../../../src/types/instance.js';
import { instance } from '../../../support/instance.js';
import { anyState } from '../health/fixtures.js';

const TERMS: LayerTerms = {
  failover: undefined,
  panicPercent: 50,
  zone: '',
  overprovisioning: 140,
};
const loads = new Loads();

type Told = Partial<Omit<Candidate, 'instance' | 'load'>> & Partial<Instance> & { role?: string };

function candidate(
  id: string,
  { role, isUsable = true, isOnTrial = false, ...told }: Told = {},
): Candidate {
  const tags: Record<string, string> = role === undefined ? {} : { role };
  const found = instance({ id, tags, ...told });
  return { instance: found, load: loads.loadOf(id), weight: found.weight, isUsable, isOnTrial };
}

/** "a!": found unfit. "a?": a suspect. "a:DOWN": its state. */
function list(...names: string[]): Candidate[] {
  return names.map((name) => {
    const [, id = '', mark, state = 'UP'] = /^(\w+)([!?]?)(?::(\w+))?$/.exec(name)!;
    const suspicion = mark === '?' ? { suspect: true as const } : {};
    return candidate(id, {
      ...{ isUsable: mark !== '!', state: state as Instance['state'] },
      ...suspicion,
    });
  });
}

function chosen(candidates: readonly Candidate[], changes: Partial<LayerTerms> = {}) {
  const { picks, isPanic, tier, spare } = choose(candidates, { ...TERMS, ...changes });
  const names = (some: typeof picks): string => some.map((pick) => pick.instance.id).join(' ');
  return { ids: names(picks), spare: names(spare), isPanic, tier, picks };
}

describe('panic', () => {
  test('leaves to the well what they bear at its edge, and the rest to the others', () => {
    const weights = (candidates: Candidate[], panicPercent = 50) =>
      chosen(candidates, { panicPercent }).picks.map(({ weight }) => weight);
    expect(weights(list('a', 'b!', 'c!'))).toEqual([100, 25, 25]);
    expect(weights(list('a', 'b!', 'c!'), 100)).toEqual([100, 100, 100]);
    expect(weights(list('a!', 'b!', 'c!'))).toEqual([100, 100, 100]);
  });

  test('does not end for somebody who is only tried out', () => {
    const tried = candidate('a', { isOnTrial: true });
    expect(chosen([tried])).toMatchObject({ ids: 'a', isPanic: true });
    expect(chosen([tried, ...list('b')])).toMatchObject({ ids: 'a b', isPanic: false });
  });

  test.each([
    ['nobody from nobody', [], 50, '', false],
    ['the only one', ['a'], 50, 'a', false],
    ['the fit, when they are enough', ['a', 'b!', 'c', 'd!'], 50, 'a c', false],
    [
      'all that are UP, when the fit are too few',
      ['a', 'b!', 'c!', 'd:DRAINING'],
      50,
      'a b c',
      true,
    ],
    ['all that are UP, when none is fit', ['a!', 'b!', 'c:DOWN'], 50, 'a b', true],
    ['none that is DOWN, while enough are UP', ['a', 'b!', 'c!', 'd:DOWN'], 50, 'a b c', true],
    ['those that are DOWN too, when too few are UP', ['a', 'b:DOWN', 'c:DOWN'], 50, 'a b c', true],
    ['the DOWN, when nobody is UP', ['a:DOWN', 'b:DRAINING', 'c:STARTING'], 50, 'a', true],
    ['anybody, when all start or drain', ['a:DRAINING', 'b:STARTING'], 50, 'a b', true],
    ['the fit, however many start or drain', ['a', 'b:STARTING', 'c:DRAINING'], 50, 'a', false],
    ['the last fit one, where there is no panic', ['a', 'b!', 'c!', 'd!'], 0, 'a', false],
    ['all that are UP even there, when none is fit', ['a!', 'b!', 'c:DOWN'], 0, 'a b', true],
    ['nobody there, when nobody is UP', ['a:DOWN', 'b:DRAINING'], 0, '', false],
    ['all, when all must be fit', ['a', 'b', 'c!'], 100, 'a b c', true],
    ['those who claimed their places, when they are enough', ['a?', 'b', 'c'], 50, 'b c', false],
    ['suspects too, when those are too few', ['a?', 'b', 'c?', 'd!'], 50, 'a b c', false],
    ['suspects alone, when there is nobody else', ['a?', 'b!', 'c:DOWN'], 0, 'a', false],
    ['nobody that drains, whatever else is found', ['a', 'b', 'c:DRAINING'], 100, 'a b', false],
  ])('chooses %s', (_, names, panicPercent, ids, isPanic) => {
    expect(chosen(list(...names), { panicPercent })).toMatchObject({ ids, isPanic });
  });
});

describe('failover by place', () => {
  const failover = 'place';

  test.each([
    ['the first that is fit, alone', ['a', 'b'], 'a', 'a'],
    ['a suspect in its place: a claim by others moves no primary', ['a?', 'b'], 'a', 'a'],
    ['the next one otherwise', ['a!', 'b:DRAINING', 'c', 'd'], 'c', 'c'],
    ['all that are UP when none is fit', ['a!', 'b!', 'c:DOWN'], 'a b', ''],
    ['nobody from nobody', [], '', ''],
  ])('chooses %s', (_, names, ids, tier) => {
    expect(chosen(list(...names), { failover })).toMatchObject({ ids, tier });
  });

  test('passes over one of weight 0, unless all are', () => {
    const [a, b] = [candidate('a', { weight: 0 }), candidate('b')];
    expect(chosen([a, b], { failover }).ids).toBe('b');
    expect(chosen([a, candidate('c', { weight: 0 })], { failover }).ids).toBe('a');
  });
});

describe('failover by role', () => {
  const failover = ['primary', 'replica'];
  const primary = candidate('p', { role: 'primary' });
  const [r, s] = [candidate('r', { role: 'replica' }), candidate('s', { role: 'replica' })];
  const other = candidate('o', { role: 'canary' });
  const unfit = (each: Candidate): Candidate => ({ ...each, isUsable: false });

  test.each([
    ['the first role that has somebody fit', [r, primary, s, other], 'p', 'primary'],
    ['the second when the first has nobody fit', [unfit(primary), r, unfit(s)], 'r', 'replica'],
    ['those with any of the roles when none is fit', [unfit(primary), unfit(r), other], 'p r', ''],
    ['anybody when none has a role', [other, candidate('x')], 'o x', ''],
  ])('chooses %s', (_, candidates, ids, tier) => {
    expect(chosen(candidates, { failover })).toMatchObject({ ids, tier });
  });

  test('panics within the role in force', () => {
    const replicas = [r, unfit(s), unfit(candidate('t', { role: 'replica' }))];
    const found = chosen([unfit(primary), ...replicas], { failover });
    expect(found).toMatchObject({ ids: 'r s t', tier: 'replica', isPanic: true });
  });

  test('is not left without anybody where panic is off and nobody with a role is UP', () => {
    const down = { ...primary, instance: { ...primary.instance, state: 'DOWN' as const } };
    expect(chosen([down, unfit(other)], { failover, panicPercent: 0 }).ids).toBe('o');
  });
});

describe('weights', () => {
  const weights = (...given: number[]): (readonly [string, number])[] =>
    chosen(given.map((weight, i) => candidate(`i${i}`, { weight }))).picks.map(
      ({ instance: { id }, weight }) => [id, weight] as const,
    );

  test('that are no weights count as 0, and 0 is not picked', () => {
    expect(weights(Number.NaN, -1, 0, Number.NEGATIVE_INFINITY, 7)).toEqual([['i4', 7]]);
  });

  test('without bound are bounded, and the smallest is not nothing', () => {
    const found = weights(1e9, Number.POSITIVE_INFINITY, Number.MIN_VALUE, 1);
    expect(found.map(([, weight]) => weight)).toEqual([1e6, 1e6, 1e-6, 1]);
  });

  test('that are all 0 make all equal', () => {
    expect(weights(0, Number.NaN).map(([, weight]) => weight)).toEqual([1, 1]);
    const unfit = candidate('b', { isUsable: false });
    expect(chosen([candidate('a', { weight: 0 }), unfit]).picks).toMatchObject([{ weight: 1 }]);
  });

  test('of an id that is there twice count twice', () => {
    const twice = [candidate('a', { weight: 3 }), candidate('a', { weight: 9 }), candidate('b')];
    expect(chosen(twice).picks.map(({ weight }) => weight)).toEqual([3, 9, 100]);
  });
});

const anyCandidates = fc
  .array(
    fc.record({
      state: anyState,
      isUsable: fc.boolean(),
      weight: fc.oneof(fc.double(), fc.nat(200), fc.constant(0)),
      zone: fc.constantFrom('', 'here', 'there', 'else'),
      role: fc.constantFrom('primary', 'replica', 'canary'),
    }),
    { maxLength: 30 },
  )
  .map((told) => told.map((each, i) => candidate(`i${i}`, each)));
const anyTerms: fc.Arbitrary<LayerTerms> = fc.record({
  failover: fc.constantFrom(undefined, 'place' as const, ['primary', 'replica'], ['nobody']),
  panicPercent: fc.constantFrom(0, 30, 50, 100),
  zone: fc.constantFrom('', 'here', 'nowhere'),
  overprovisioning: fc.constantFrom(100, 140, 1_000),
});

test('somebody is picked while anybody is UP, each once, and with a weight that can be used', () => {
  fc.assert(
    fc.property(anyCandidates, anyTerms, (candidates, terms) => {
      const { picks, spare, isPanic } = choose(candidates, terms);
      const isAnyUp = candidates.some(({ instance: { state } }) => state === 'UP');
      if (isAnyUp || (candidates.length > 0 && terms.panicPercent > 0)) {
        expect(picks.length).toBeGreaterThan(0);
      }
      const all = [...picks, ...spare];
      expect(new Set(all.map(({ instance: { id } }) => id)).size).toBe(all.length);
      for (const { instance: found, load, weight } of all) {
        expect(weight > 0 && Number.isFinite(weight)).toBe(true);
        expect(load).toBe(loads.loadOf(found.id));
        const isFit = candidates.find((each) => each.instance === found)!.isUsable;
        if (!isPanic) expect(isFit && found.state === 'UP').toBe(true);
      }
    }),
  );
});

test('who is not UP is picked only when too few are', () => {
  fc.assert(
    fc.property(anyCandidates, anyTerms, (candidates, { panicPercent, ...terms }) => {
      const { picks } = choose(candidates, { ...terms, failover: undefined, panicPercent });
      const count = (state: Instance['state']): number =>
        candidates.filter((each) => each.instance.state === state).length;
      const [up, down] = [count('UP'), count('DOWN')];
      const states = new Set(picks.map(({ instance: { state } }) => state));
      if (states.has('DOWN')) expect(up * 100).toBeLessThan(panicPercent * (up + down));
      if (states.has('DRAINING') || states.has('STARTING')) expect(up + down).toBe(0);
    }),
  );
});
