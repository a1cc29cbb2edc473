/**
 * Tests round robin: each instance is picked once per round, and a list change does not restart the
 * round.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createRoundRobin } from '../../../../src/client/balancers/round-robin.js';
import {
  countPicks,
  equalWeightPicks,
  numberedIds,
  PickLists,
  pickIds,
  policyOptions,
  weightedPicks,
} from './support.js';

const startAtFirst = policyOptions({ random: { below: () => 0 } });
const ids = numberedIds(8);

describe('round robin', () => {
  test('round robin cycles in list order and ignores weights', () => {
    const picker = createRoundRobin(startAtFirst).createPicker(
      weightedPicks({ a: 300, b: 100, c: 1 }),
    );
    expect(pickIds(picker, 7).join('')).toBe('abcabca');
  });

  test('round robin starts at a random position', () => {
    const startAtLast = policyOptions({ random: { below: (bound) => bound - 1 } });
    expect(pickIds(createRoundRobin(startAtLast).createPicker(equalWeightPicks(3)), 2)).toEqual([
      'i2',
      'i0',
    ]);
  });

  test('round robin skips excluded instances', () => {
    const picker = createRoundRobin(startAtFirst).createPicker(weightedPicks({ a: 1, b: 1, c: 1 }));
    expect(pickIds(picker, 4, { exclude: ['b'] }).join('')).toBe('acac');
  });

  test('round robin keeps its position when instances are added or removed', () => {
    const lists = new PickLists();
    const policy = createRoundRobin(startAtFirst);
    expect(
      pickIds(policy.createPicker(lists.fromWeights({ a: 1, b: 1, c: 1, d: 1 })), 2).join(''),
    ).toBe('ab');
    expect(
      pickIds(policy.createPicker(lists.fromWeights({ b: 1, c: 1, d: 1, e: 1 })), 2).join(''),
    ).toBe('cd');
    expect(pickIds(policy.createPicker(lists.fromWeights({ b: 1, d: 1 })), 3).join('')).toBe('bdb');
  });

  test('round robin continues with the next remaining instance when the next one is removed', () => {
    const lists = new PickLists();
    const policy = createRoundRobin(startAtFirst);
    pickIds(policy.createPicker(lists.fromWeights({ a: 1, b: 1, c: 1, d: 1 })), 1);
    expect(pickIds(policy.createPicker(lists.fromWeights({ a: 1, d: 1 })), 2).join('')).toBe('da');
    expect(pickIds(policy.createPicker(lists.fromWeights({ x: 1, y: 1 })), 2).join('')).toBe('xy');
  });

  test('round robin picks no instance twice before it has picked all the others, even while the instance list changes', async () => {
    const changes = fc.array(fc.tuple(fc.subarray(ids, { minLength: 1 }), fc.nat(5)));
    const property = fc.property(changes, (sequence) => {
      const lists = new PickLists();
      const policy = createRoundRobin(policyOptions());
      const pickedSinceLastTurn = new Map<string, Set<string>>();
      let previousList: readonly string[] = [];
      for (const [list, pickCount] of sequence) {
        const picker = policy.createPicker(lists.fromEntries(list.map((id) => [id, 1])));
        // Do not expect a pick in this round for an instance that is absent or has just been added.
        for (const pickedIds of pickedSinceLastTurn.values()) {
          for (const id of ids)
            if (!list.includes(id) || !previousList.includes(id)) pickedIds.add(id);
        }
        previousList = list;
        for (const id of pickIds(picker, pickCount)) {
          const missed = pickedSinceLastTurn.has(id)
            ? list.filter((otherId) => !pickedSinceLastTurn.get(id)!.has(otherId))
            : [];
          expect(missed).toEqual([]);
          for (const pickedIds of pickedSinceLastTurn.values()) pickedIds.add(id);
          pickedSinceLastTurn.set(id, new Set([id]));
        }
        for (const id of ids) if (!list.includes(id)) pickedSinceLastTurn.delete(id);
      }
    });
    await fc.assert(property, { numRuns: 300 });
  });

  test('round robin gives every instance exactly the same number of picks', () => {
    const counts = countPicks(
      createRoundRobin(policyOptions()).createPicker(equalWeightPicks(7)),
      700,
    );
    expect([...counts.values()]).toEqual(new Array(7).fill(100));
  });
});
