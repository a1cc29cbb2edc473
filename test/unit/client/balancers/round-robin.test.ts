/**
 * Tests round robin: each instance is picked once per round, and a list change does not restart the
 * round.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createRoundRobin } from '../../../../src/client/balancers/round-robin.js';
import { countsOf, equals, idsOf, Lists, numbered, picksOf, terms } from './support.js';

const first = terms({ random: { below: () => 0 } });
const ids = numbered(8);

describe('round robin', () => {
  test('round robin cycles in list order and ignores weights', () => {
    const picker = createRoundRobin(first).createPicker(picksOf({ a: 300, b: 100, c: 1 }));
    expect(idsOf(picker, 7).join('')).toBe('abcabca');
  });

  test('round robin starts at a random position', () => {
    const last = terms({ random: { below: (bound) => bound - 1 } });
    expect(idsOf(createRoundRobin(last).createPicker(equals(3)), 2)).toEqual(['i2', 'i0']);
  });

  test('round robin skips excluded instances', () => {
    const picker = createRoundRobin(first).createPicker(picksOf({ a: 1, b: 1, c: 1 }));
    expect(idsOf(picker, 4, { exclude: ['b'] }).join('')).toBe('acac');
  });

  test('round robin keeps its position when instances are added or removed', () => {
    const view = new Lists();
    const policy = createRoundRobin(first);
    expect(idsOf(policy.createPicker(view.of({ a: 1, b: 1, c: 1, d: 1 })), 2).join('')).toBe('ab');
    expect(idsOf(policy.createPicker(view.of({ b: 1, c: 1, d: 1, e: 1 })), 2).join('')).toBe('cd');
    expect(idsOf(policy.createPicker(view.of({ b: 1, d: 1 })), 3).join('')).toBe('bdb');
  });

  test('round robin continues with the next remaining instance when the next one is removed', () => {
    const view = new Lists();
    const policy = createRoundRobin(first);
    idsOf(policy.createPicker(view.of({ a: 1, b: 1, c: 1, d: 1 })), 1);
    expect(idsOf(policy.createPicker(view.of({ a: 1, d: 1 })), 2).join('')).toBe('da');
    expect(idsOf(policy.createPicker(view.of({ x: 1, y: 1 })), 2).join('')).toBe('xy');
  });

  test('round robin picks every remaining instance between two picks of another, across any list changes', () => {
    const changes = fc.array(fc.tuple(fc.subarray(ids, { minLength: 1 }), fc.nat(5)));
    const property = fc.property(changes, (sequence) => {
      const view = new Lists();
      const policy = createRoundRobin(terms());
      const since = new Map<string, Set<string>>();
      let before: readonly string[] = [];
      for (const [list, turns] of sequence) {
        const picker = policy.createPicker(view.entries(list.map((id) => [id, 1])));
        // An instance that was absent or has just been added waits until the round reaches its
        // position.
        for (const seen of since.values()) {
          for (const id of ids) if (!list.includes(id) || !before.includes(id)) seen.add(id);
        }
        before = list;
        for (const id of idsOf(picker, turns)) {
          const missed = since.has(id) ? list.filter((each) => !since.get(id)!.has(each)) : [];
          expect(missed).toEqual([]);
          for (const seen of since.values()) seen.add(id);
          since.set(id, new Set([id]));
        }
        for (const id of ids) if (!list.includes(id)) since.delete(id);
      }
    });
    fc.assert(property, { numRuns: 300 });
  });

  test('round robin gives every instance exactly the same number of picks', () => {
    const counts = countsOf(createRoundRobin(terms()).createPicker(equals(7)), 700);
    expect([...counts.values()]).toEqual(new Array(7).fill(100));
  });
});
