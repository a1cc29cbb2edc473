/** Tests the names and the rules of wait queues. */
import { expect, test } from 'vitest';
import {
  countHolders,
  findRankToRejoin,
  formatName,
  formatQueuePrefix,
  parseQueueRole,
  parseSequence,
  type QueueRole,
} from '../../../../src/common/model/wait-queue.js';

const LOCK = { kind: 'lock', limit: 1 } as const;

test.each<[QueueRole, string]>([
  [LOCK, 'lock-0000000000__lock__0000000007'],
  [{ kind: 'election', limit: 1 }, 'candidate-lock-0000000000__lock__0000000007'],
  [{ kind: 'semaphore', limit: 30 }, 'permit-of-30-seq-0000000007'],
  [{ kind: 'group', limit: Number.POSITIVE_INFINITY }, 'participant-seq-0000000007'],
])('a node with the role %j is named %s', (role, name) => {
  const prefix = formatQueuePrefix(role);
  expect(formatName(prefix, 7)).toBe(name);
  expect([parseQueueRole(`/a/${name}`), parseSequence(`/a/${name}`, prefix)]).toEqual([role, 7]);
});

test.each([
  [[], 0],
  [[1, 1], 1],
  [[3, 3, 3, 3], 3],
  [[2, 5, 5, 5], 2],
  [[5, 5, 5, 2, 5], 3],
  [[5, 2, 5], 2],
  [[1, 5], 1],
  [[5, 1, 5], 1],
  [[0, 2, 2], 2],
  [[0, 1], 1],
])('of nodes with the limits %j, where 0 is another program, %i hold', (limits, count) => {
  const toPrefix = (limit: number) =>
    limit === 0 ? 'other-' : formatQueuePrefix(limit === 1 ? LOCK : { kind: 'semaphore', limit });
  expect(countHolders(limits.map((limit, i) => formatName(toPrefix(limit), i)))).toBe(count);
});

test.each([
  [0, [], undefined],
  [0, [0], undefined],
  [0, [9], undefined],
  [0, [3, 9], 9],
  [3, [3, 9], undefined],
  [3, [4], 4],
])("node 7 with rank %i beside Curator's nodes %j rejoins with rank %s", (rank, numbers, next) => {
  const others = numbers.map((number) => formatName('_c_1f0e-lock-', number));
  const path = formatName(formatQueuePrefix(LOCK, rank), 7);
  expect(findRankToRejoin(path, [...others, '1f0e__lock__0000000005'])).toBe(next);
});
