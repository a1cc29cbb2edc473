/**
 * Tests which instances the load balancer may choose from, given failover tiers, panic mode (no
 * instance is healthy, so all are used), zones and unusual weights.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type Candidate,
  type SelectionConfig,
  selectCandidates,
} from '../../../../src/client/balancers/candidate-selection.js';
import { LoadTracker } from '../../../../src/client/balancers/load-tracker.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { instance } from '../../../support/builders/instance.js';

const BASE_CONFIG: SelectionConfig = {
  failover: undefined,
  zone: '',
  overprovisioning: 140,
};
const loads = new LoadTracker();

type CandidateFields = Partial<Omit<Candidate, 'instance' | 'load'>> &
  Partial<Instance> & { role?: string };

function candidate(
  id: string,
  { role, isUsable = true, isHalfOpen = false, ...fields }: CandidateFields = {},
): Candidate {
  const tags: Record<string, string> = role === undefined ? {} : { role };
  const candidateInstance = instance({ id, tags, ...fields });
  return {
    instance: candidateInstance,
    load: loads.getOrCreate(id),
    weight: candidateInstance.weight,
    isUsable,
    isHalfOpen,
  };
}

/**
 * Builds candidates from shorthand names: "a!" is unhealthy, "a?" is suspect (it has missed its
 * heartbeats), and "a?!" is both.
 */
function parseCandidates(...names: string[]): Candidate[] {
  return names.map((name) => {
    const suspectFields = name.includes('?') ? { suspect: true as const } : {};
    return candidate(name[0]!, { isUsable: !name.includes('!'), ...suspectFields });
  });
}

function chosen(candidates: readonly Candidate[], overrides: Partial<SelectionConfig> = {}) {
  const { endpoints, isPanic, tier, fallbacks } = selectCandidates(candidates, {
    ...BASE_CONFIG,
    ...overrides,
  });
  const names = (selected: typeof endpoints): string =>
    selected.map((pick) => pick.instance.id).join(' ');
  return { ids: names(endpoints), spare: names(fallbacks), isPanic, tier, picks: endpoints };
}

describe('panic', () => {
  test('instances keep their weights in panic mode', () => {
    const { picks } = chosen(parseCandidates('a!', 'b!', 'c!'));
    expect(picks.map(({ weight }) => weight)).toEqual([100, 100, 100]);
  });

  test('an instance with a half-open circuit breaker is not enough to end panic mode (routing to unhealthy instances)', () => {
    const halfOpenCandidate = candidate('a', { isHalfOpen: true });
    expect(chosen([halfOpenCandidate])).toMatchObject({ ids: 'a', isPanic: true });
    expect(chosen([halfOpenCandidate, ...parseCandidates('b')])).toMatchObject({
      ids: 'a b',
      isPanic: false,
    });
  });

  test.each([
    ['nothing from an empty list', [], '', false],
    ['the only instance', ['a'], 'a', false],
    ['only healthy instances when enough are healthy', ['a', 'b!', 'c', 'd!'], 'a c', false],
    ['all instances when none is healthy', ['a!', 'b!'], 'a b', true],
    ['the last healthy instance', ['a', 'b!', 'c!', 'd!'], 'a', false],
    ['a suspect like any other endpoint', ['a?', 'b', 'c'], 'a b c', false],
    ['no failing suspect beside a healthy one', ['a', 'b?!', 'c?!', 'd?!'], 'a', false],
    ['a working suspect before an ejected instance', ['a?', 'b!'], 'a', false],
    ['the working suspects, when all are suspects', ['a?', 'b?!', 'c?!'], 'a', false],
    ['all suspects, when all of them fail', ['a?!', 'b?!'], 'a b', true],
  ])('candidate selection chooses %s', (_, names, ids, isPanic) => {
    expect(chosen(parseCandidates(...names))).toMatchObject({ ids, isPanic });
  });
});

describe('failover by registration order', () => {
  const failover = 'oldest';

  test.each([
    ['only the first healthy instance', ['a', 'b'], 'a', 'a'],
    [
      'the first instance even if it is a suspect, since a missed heartbeat does not move the primary',
      ['a?', 'b'],
      'a',
      'a',
    ],
    ['the next healthy instance when earlier ones are unhealthy', ['a!', 'b!', 'c', 'd'], 'c', 'c'],
    ['all instances when none is healthy', ['a!', 'b!'], 'a b', ''],
    ['nothing from an empty list', [], '', ''],
  ])('failover by registration order chooses %s', (_, names, ids, tier) => {
    expect(chosen(parseCandidates(...names), { failover })).toMatchObject({ ids, tier });
  });
});

describe('failover by role', () => {
  const failover = ['primary', 'replica'];
  const primary = candidate('p', { role: 'primary' });
  const [r, s] = [candidate('r', { role: 'replica' }), candidate('s', { role: 'replica' })];
  const canary = candidate('o', { role: 'canary' });
  const markUnhealthy = (entry: Candidate): Candidate => ({ ...entry, isUsable: false });

  test.each([
    ['the first role that has a healthy instance', [r, primary, s, canary], 'p', 'primary'],
    [
      'the second role when the first has no healthy instance',
      [markUnhealthy(primary), r, markUnhealthy(s)],
      'r',
      'replica',
    ],
    [
      'all instances with a listed role when none is healthy',
      [markUnhealthy(primary), markUnhealthy(r), canary],
      'p r',
      '',
    ],
    ['all instances when none has a listed role', [canary, candidate('x')], 'o x', ''],
  ])('failover by role chooses %s', (_, candidates, ids, tier) => {
    expect(chosen(candidates, { failover })).toMatchObject({ ids, tier });
  });

  test('one healthy instance of the active failover role prevents panic mode', () => {
    const replicas = [r, markUnhealthy(s), markUnhealthy(candidate('t', { role: 'replica' }))];
    const selection = chosen([markUnhealthy(primary), ...replicas], { failover });
    expect(selection).toMatchObject({ ids: 'r', tier: 'replica', isPanic: false });
  });

  test('failover by role uses an unhealthy endpoint without a listed role when no other is left', () => {
    expect(chosen([markUnhealthy(canary)], { failover }).ids).toBe('o');
  });
});

describe('weights', () => {
  const weights = (...inputWeights: number[]): (readonly [string, number])[] =>
    chosen(inputWeights.map((weight, i) => candidate(`i${i}`, { weight }))).picks.map(
      ({ instance: { id }, weight }) => [id, weight] as const,
    );

  test('weights are clamped to the range from 1e-6 to 1e6', () => {
    const clampedWeights = weights(1e9, Number.POSITIVE_INFINITY, Number.MIN_VALUE, 1);
    expect(clampedWeights.map(([, weight]) => weight)).toEqual([1e6, 1e6, 1e-6, 1]);
  });

  test('instances are weighted equally when all weights are 0 or NaN', () => {
    expect(weights(0, Number.NaN).map(([, weight]) => weight)).toEqual([1, 1]);
    const unhealthyCandidate = candidate('b', { isUsable: false });
    expect(chosen([candidate('a', { weight: 0 }), unhealthyCandidate]).picks).toMatchObject([
      { weight: 1 },
    ]);
  });

  test('both entries of a duplicate instance ID keep their own weight', () => {
    const withDuplicateId = [
      candidate('a', { weight: 3 }),
      candidate('a', { weight: 9 }),
      candidate('b'),
    ];
    expect(chosen(withDuplicateId).picks.map(({ weight }) => weight)).toEqual([3, 9, 100]);
  });
});

const candidatesArbitrary = fc
  .array(
    fc.record({
      isUsable: fc.boolean(),
      weight: fc.oneof(fc.double(), fc.nat(200), fc.constant(0)),
      zone: fc.constantFrom('', 'here', 'there', 'else'),
      role: fc.constantFrom('primary', 'replica', 'canary'),
    }),
    { maxLength: 30 },
  )
  .map((fieldsList) => fieldsList.map((entry, i) => candidate(`i${i}`, entry)));
const configArbitrary: fc.Arbitrary<SelectionConfig> = fc.record({
  failover: fc.constantFrom(undefined, 'oldest' as const, ['primary', 'replica'], ['nobody']),
  zone: fc.constantFrom('', 'here', 'nowhere'),
  overprovisioning: fc.constantFrom(100, 140, 1_000),
});

test('any non-empty candidate list yields a non-empty selection without duplicates and with valid weights', async () => {
  await fc.assert(
    fc.property(candidatesArbitrary, configArbitrary, (candidates, config) => {
      const { endpoints, fallbacks, isPanic } = selectCandidates(candidates, config);
      expect(endpoints.length > 0).toBe(candidates.length > 0);
      const all = [...endpoints, ...fallbacks];
      expect(new Set(all.map(({ instance: { id } }) => id)).size).toBe(all.length);
      for (const { instance: pickedInstance, load, weight } of all) {
        expect(weight > 0 && Number.isFinite(weight)).toBe(true);
        expect(load).toBe(loads.getOrCreate(pickedInstance.id));
        const isHealthy = candidates.find((entry) => entry.instance === pickedInstance)!.isUsable;
        if (!isPanic) expect(isHealthy).toBe(true);
      }
    }),
  );
});
