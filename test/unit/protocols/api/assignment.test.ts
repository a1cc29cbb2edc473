/** Tests the assignment of a group's keys by carrying it out in random small steps. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Steps } from '../../../../src/common/lib/time/time-slicing.js';
import {
  classifyKeys,
  type Owner,
  planMoves,
} from '../../../../src/protocols/api/groups/rules/assignment.js';
import { createSeededRandom } from '../../../../src/testing/cluster.js';
import { KeyAssigner } from '../../../support/client/released-key-assigner.js';

const range = (count: number, prefix: string) =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);

function finish<T>(steps: Steps<T>): T {
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}

class Group {
  /** The list of each participant, in the order of joining. */
  readonly lists = new Map<string, string[]>();
  readonly owners = new Map<string, Owner>();
  /** How often each key has left an owner. */
  readonly stops = new Map<string, number>();
  #revision = 0;

  join(participants: string[], keys: string[]): this {
    const sorted = keys.toSorted();
    const known = [...this.lists.values()].find((list) => `${list}` === `${sorted}`);
    for (const participant of participants) this.lists.set(participant, known ?? sorted);
    return this;
  }

  leave(participant: string): this {
    this.lists.delete(participant);
    return this;
  }

  plan(preferred?: ReadonlySet<string>): Map<string, string> {
    const lists = [...new Set(this.lists.values())];
    const offers = [...this.lists].map(([participant, list]) => {
      return { participant, list: lists.indexOf(list) };
    });
    const classes = finish(classifyKeys(lists));
    return finish(planMoves({ classes, offers, owners: this.owners, preferred }));
  }

  release(key: string): void {
    if (this.owners.delete(key)) this.stops.set(key, (this.stops.get(key) ?? 0) + 1);
  }

  claim(key: string, participant: string): void {
    this.owners.set(key, { participant, createRevision: ++this.#revision });
  }

  /** Carries out the plan, and returns how many keys it has stopped. */
  settle(): number {
    const moves = this.plan();
    const stopCount = [...moves.keys()].filter((key) => this.owners.has(key)).length;
    for (const [key, participant] of moves) {
      this.release(key);
      this.claim(key, participant);
    }
    return stopCount;
  }

  keysOf(participant: string): string[] {
    return [...this.owners].flatMap(([key, it]) => (it.participant === participant ? key : []));
  }

  get counts(): number[] {
    return [...this.lists.keys()].map((participant) => this.keysOf(participant).length);
  }
}

/** Returns a group whose participants have joined one after the other. */
function grow(lists: string[][]): Group {
  const group = new Group();
  for (const [i, keys] of lists.entries()) group.join([`p${i}`], keys).settle();
  return group;
}

const growEqual = (count: number, keys: string[]) => grow(Array(count).fill(keys));
const SIZES = [fc.integer({ min: 2, max: 8 }), fc.nat(40), fc.nat()] as const;
const LISTS = fc.array(fc.subarray(range(16, 'k')), { minLength: 1, maxLength: 6 });

describe('with equal lists', () => {
  test('a join or leave stops only the keys that must move, and leaves the counts within one', async () => {
    await fc.assert(
      fc.property(...SIZES, (count, keyCount, seed) => {
        const keys = range(keyCount, 'k');
        const group = growEqual(count - 1, keys);
        const expectEven = () => {
          expect(Math.max(...group.counts) - Math.min(...group.counts)).toBeLessThanOrEqual(1);
          expect(group.counts.reduce((sum, n) => sum + n)).toBe(keyCount);
        };
        expect(group.join([`p${count - 1}`], keys).settle()).toBe(Math.floor(keyCount / count));
        expectEven();
        const leaverCount = group.keysOf(`p${seed % count}`).length;
        expect(group.leave(`p${seed % count}`).settle()).toBe(leaverCount);
        expectEven();
      }),
    );
  });

  test('carrying out any part of a plan leaves exactly the rest, so members agree', async () => {
    await fc.assert(
      fc.property(...SIZES, (count, keyCount, seed) => {
        const [random, keys] = [createSeededRandom(seed), range(keyCount, 'k')];
        const group = growEqual(count, keys).join(range(random.below(4), 'new'), keys);
        for (let i = random.below(count); i > 0; i--) group.leave(`p${random.below(count)}`);
        const moves = group.plan();
        while (moves.size > 0) {
          const [key, participant] = [...moves][random.below(moves.size)]!;
          if (group.owners.has(key)) group.release(key);
          else {
            group.claim(key, participant);
            moves.delete(key);
          }
          expect(group.plan()).toEqual(moves);
        }
      }),
    );
  });

  test('the keys that dead participants still hold count as the share of their successor', () => {
    const keys = range(36, 'k');
    const group = growEqual(3, keys).leave('p2');
    expect([...group.plan().keys()].sort()).toEqual(group.keysOf('p2').sort());
    const moves = group.join(['successor'], keys).plan();
    expect(moves).toEqual(new Map(group.keysOf('p2').map((key) => [key, 'successor'])));
  });

  test.each([
    [4, 4, 16],
    [3, 3, 12],
    [8, 8, 32],
    [20, 10, 100],
  ])('%i workers spread each of %i topics with %i partitions', (count, topicCount, size) => {
    const topics = range(topicCount, 'topic-');
    const group = growEqual(
      count,
      topics.flatMap((topic) => range(size, `${topic}/`)),
    );
    const loads = [...group.lists.keys()].flatMap((participant) =>
      topics.map((topic) => group.keysOf(participant).filter((it) => it.startsWith(`${topic}/`))),
    );
    expect(Math.max(...loads.map(({ length }) => length))).toBeLessThanOrEqual(
      (1.6 * size) / count,
    );
  });

  test.each([
    [4, 64, 0],
    [7, 100, 4],
    [20, 1_013, 13],
  ])(
    'a rolling deploy of %i workers moves each of %i keys twice at most, except %i for rounding',
    (count, keyCount, exceptions) => {
      for (const order of ['stop first', 'start first']) {
        const keys = range(keyCount, 'k');
        const group = growEqual(count, keys);
        group.stops.clear();
        for (let i = 0; i < count; i++) {
          if (order === 'start first') group.join([`new${i}`], keys).settle();
          group.leave(`p${i}`).settle();
          if (order === 'stop first') group.join([`new${i}`], keys).settle();
        }
        expect([...group.stops.values()].filter((n) => n > 2).length).toBeLessThanOrEqual(
          exceptions,
        );
      }
    },
  );
});

describe('with different lists', () => {
  test('each key goes to one who lists it, no move would even the counts, and none remains', async () => {
    await fc.assert(
      fc.property(LISTS, (lists) => {
        const group = grow(lists);
        expect(new Set(group.owners.keys())).toEqual(new Set(lists.flat()));
        const problems = [...group.owners].filter(([key, { participant: owner }]) => {
          const candidates = [...group.lists].filter(([, keys]) => keys.includes(key));
          const least = Math.min(...candidates.map(([it]) => group.keysOf(it).length));
          return !group.lists.get(owner)!.includes(key) || group.keysOf(owner).length > least + 1;
        });
        expect([problems, group.plan().size]).toEqual([[], 0]);
      }),
    );
  });

  test('in any state, each participant gets as many keys as a worker of 0.2.0 computes', async () => {
    const owners = fc.array(fc.integer({ min: -2, max: 6 }), { minLength: 16, maxLength: 16 });
    await fc.assert(
      fc.property(LISTS, owners, fc.nat(5), (lists, ownerIndexes, preferred) => {
        const group = new Group();
        for (const [i, keys] of lists.entries()) group.join([`p${i}`], keys);
        for (const [key, i] of ownerIndexes.entries()) if (i >= 0) group.claim(`k${key}`, `p${i}`);
        const offers = [...group.lists].map(([participant, keys]) => ({ participant, keys }));
        const getOwner = (key: string) => group.owners.get(key)?.participant;
        const moves = group.plan(new Set([`p${preferred}`]));
        for (const { participant, keys } of offers) {
          const assigned = keys.filter((key) => (moves.get(key) ?? getOwner(key)) === participant);
          expect(assigned.length).toBe(new KeyAssigner(offers).assign(participant, getOwner).size);
        }
      }),
    );
  });
});

test('a preferred participant receives the keys without an owner before those that are held', () => {
  const keys = range(6, 'k');
  const group = growEqual(1, keys).leave('p0').join(['a', 'b'], keys);
  for (const key of ['k0', 'k3', 'k4']) group.release(key);
  for (const participant of ['a', 'b']) {
    const moves = group.plan(new Set([participant]));
    expect(['k0', 'k3', 'k4'].map((key) => moves.get(key))).toEqual(Array(3).fill(participant));
  }
});
