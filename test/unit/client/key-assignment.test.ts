/** Tests the assignment of keys by letting participants carry it out in random small steps. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { KeyAssigner, type Offer } from '../../../src/client/recipes/key-assignment.js';
import { createSeededRandom } from '../../../src/testing/cluster.js';

const range = (count: number, prefix: string) =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const offerAll = (participants: string[], keys: string[]) =>
  participants.map((participant) => ({ participant, keys }));

/** Runs until no participant has anything to do. Returns how many keys were stopped. */
function settle(owners: Map<string, string>, offers: Offer[], seed: number): number {
  const random = createSeededRandom(seed);
  const assigner = new KeyAssigner(offers);
  const actors = [...new Set([...offers.map((it) => it.participant), ...owners.values()])];
  const stopping = new Set<string>();
  let stopCount = 0;
  for (let round = 0; round < 10_000; round++) {
    let isSettled = true;
    for (const actor of actors) {
      const wanted = assigner.assign(actor, (key) => owners.get(key));
      for (const [key, owner] of owners) {
        if (owner !== actor || (wanted.has(key) && !stopping.has(key))) continue;
        isSettled = false;
        if (!stopping.has(key)) stopCount++;
        stopping.add(key);
        if (random.below(2) === 0) continue;
        owners.delete(key);
        stopping.delete(key);
      }
      for (const key of wanted) {
        if (owners.has(key)) continue;
        isSettled = false;
        if (random.below(2) === 0) owners.set(key, actor);
      }
    }
    if (isSettled) return stopCount;
  }
  throw new Error('the assignment does not settle');
}

const countKeys = (owners: Map<string, string>, participant: string) =>
  [...owners.values()].filter((owner) => owner === participant).length;

test('a join or leave stops only the keys that must move, and leaves the counts within one', async () => {
  const sizes = [fc.integer({ min: 2, max: 8 }), fc.nat(40), fc.nat()] as const;
  await fc.assert(
    fc.property(...sizes, (count, keyCount, seed) => {
      const [participants, keys] = [range(count, 'p'), range(keyCount, 'k')];
      const owners = new Map<string, string>();
      const expectEven = (current: string[]) => {
        const counts = current.map((participant) => countKeys(owners, participant));
        expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
        expect(owners.size).toBe(keyCount);
      };
      settle(owners, offerAll(participants.slice(0, -1), keys), seed);
      expect(settle(owners, offerAll(participants, keys), seed)).toBe(Math.floor(keyCount / count));
      expectEven(participants);
      const [leaver] = participants.splice(seed % count, 1);
      const leaverCount = countKeys(owners, leaver!);
      expect(settle(owners, offerAll(participants, keys), seed)).toBe(leaverCount);
      expectEven(participants);
    }),
  );
});

test('with different lists, each key goes to one who lists it, and no move would even the counts', async () => {
  const lists = fc.array(fc.subarray(range(16, 'k')), { minLength: 1, maxLength: 6 });
  await fc.assert(
    fc.property(lists, fc.nat(), (keyLists, seed) => {
      const offers = keyLists.map((keys, i) => ({ participant: `p${i}`, keys }));
      const owners = new Map<string, string>();
      for (let count = 1; count <= offers.length; count++)
        settle(owners, offers.slice(0, count), seed);
      expect(new Set(owners.keys())).toEqual(new Set(keyLists.flat()));
      const problems = [...owners].filter(([key, owner]) => {
        const candidates = offers.filter(({ keys }) => keys.includes(key));
        const least = Math.min(...candidates.map((it) => countKeys(owners, it.participant)));
        const isListed = candidates.some(({ participant }) => participant === owner);
        return !isListed || countKeys(owners, owner) > least + 1;
      });
      expect(problems).toEqual([]);
    }),
  );
});
