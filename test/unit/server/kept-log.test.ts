import { expect, test } from 'vitest';
import { asIndex, asTerm } from '../../../src/model/ids.js';
import type { SnapshotMeta } from '../../../src/model/raft-log.js';
import { LogRetention } from '../../../src/server/replica/checkpointer.js';

const KEPT_BYTES = 1_000;

function setting() {
  const log = { writtenBytes: 0 };
  const metaAt = (index: number) => ({ index: asIndex(index), term: asTerm(1) }) as SnapshotMeta;
  const kept = new LogRetention(log, KEPT_BYTES, metaAt(0));
  /** Records a checkpoint at `index`, after `bytes` more bytes of log were written. */
  const take = (index: number, bytes: number): void => {
    log.writtenBytes += bytes;
    kept.recordCheckpoint(kept.currentPosition(metaAt(index)));
  };
  const point = (indexMax = Number.POSITIVE_INFINITY) => kept.takeTrimPoint(indexMax)?.index;
  return { log, kept, take, point, metaAt };
}

test('the log retains the configured number of bytes, however often checkpoints are taken', () => {
  const { take, point } = setting();
  for (let i = 1; i <= 9; i++) take(i, 100);
  expect(point()).toBe(undefined);
  take(10, 100);
  expect(point()).toBe(0);
  for (let i = 11; i <= 15; i++) take(i, 200);
  expect(point()).toBe(10);
});

test('a mostly idle member with frequent checkpoints tracks only a few of them as trim points', () => {
  const { take, point } = setting();
  for (let i = 1; i <= 1_000; i++) take(i, 1);
  expect(point()).toBe(0);
  take(1_001, 400);
  // Only checkpoints that are at least one eighth of the retained bytes apart are trim points.
  expect(point()).toBe(375);
});

test('the log is not trimmed past a checkpoint that another member is still fetching', () => {
  const { take, point } = setting();
  for (const index of [1, 2, 3, 4]) take(index, KEPT_BYTES);
  expect(point(2)).toBe(2);
  expect(point(2)).toBe(undefined);
  expect(point()).toBe(3);
});

test('installing a snapshot resets the log retention accounting', () => {
  const { kept, log, take, point, metaAt } = setting();
  take(1, KEPT_BYTES);
  log.writtenBytes += 300;
  kept.restart(metaAt(50));
  expect(kept.bytesSinceLast).toBe(0);
  take(51, KEPT_BYTES);
  expect(point()).toBe(50);
});
