import { expect, test } from 'vitest';
import { ShuffledRounds } from '../../../../src/client/balancers/shuffled-rounds.js';
import { seededRandom } from './support.js';

const draw = (rounds: ShuffledRounds, length: number) =>
  Array.from({ length }, () => rounds.next());

test('each round returns every index once, in any order', () => {
  const rounds = new ShuffledRounds(4, seededRandom());
  const orders = Array.from({ length: 500 }, () => draw(rounds, 4));
  for (const order of orders) expect(order.toSorted()).toEqual([0, 1, 2, 3]);
  expect(new Set(orders.map(String)).size).toBe(24);
});

test('at least n - 4 other indexes come between two turns of an index', () => {
  const indexes = draw(new ShuffledRounds(10, seededRandom()), 1_000);
  for (let i = 0; i + 7 <= indexes.length; i++)
    expect(new Set(indexes.slice(i, i + 7)).size).toBe(7);
});

test('the first round can start with any index', () => {
  const random = seededRandom();
  const firstIndexes = Array.from({ length: 200 }, () => new ShuffledRounds(10, random).next());
  expect(new Set(firstIndexes).size).toBe(10);
});

test('a skipped index misses six rounds', () => {
  const rounds = new ShuffledRounds(3, seededRandom());
  rounds.skip(1);
  expect(draw(rounds, 12)).not.toContain(1);
  expect(draw(rounds, 3)).toContain(1);
});

test('an index is returned even if all are skipped', () => {
  const rounds = new ShuffledRounds(2, seededRandom());
  for (const index of [0, 1]) rounds.skip(index);
  expect(draw(rounds, 2).toSorted()).toEqual([0, 1]);
});
