/** Tests when writes to subscribers are batched, and that a batch is sent within the interval. */
import { expect, test } from 'vitest';
import {
  WRITE_BATCH_INTERVAL_MS,
  WRITE_BATCH_SUBSCRIBERS_MIN,
} from '../../../../src/protocols/grpc/limits.js';
import { WriteBatcher } from '../../../../src/protocols/grpc/write-batcher.js';
import { TestTime } from '../../../support/client/test-time.js';

/** Records the changes in each socket write. Like a Node.js stream, it counts calls of `cork`. */
class FakeStream {
  readonly writes: number[][] = [];
  #buffered: number[] = [];
  #corkCount = 0;

  cork(): void {
    this.#corkCount++;
  }

  uncork(): void {
    if (--this.#corkCount === 0) this.writes.push(this.#buffered.splice(0));
  }

  write(change: number): void {
    if (this.#corkCount > 0) this.#buffered.push(change);
    else this.writes.push([change]);
  }
}

function setUp(subscriberCount: number) {
  const time = new TestTime();
  const batcher = new WriteBatcher(time);
  const streams = Array.from({ length: subscriberCount }, () => new FakeStream());
  const send = (changes: readonly number[], recipients = streams) => {
    for (const change of changes) {
      for (const stream of recipients) {
        batcher.beforeChanges(stream);
        stream.write(change);
      }
    }
  };
  return { time, batcher, streams, send };
}

test('with many subscribers, the first change is written at once and later ones once per interval', async () => {
  const { time, streams, send } = setUp(WRITE_BATCH_SUBSCRIBERS_MIN);
  send([1, 2, 3]);
  for (const { writes } of streams) expect(writes).toEqual([[1]]);
  await time.advance(WRITE_BATCH_INTERVAL_MS);
  send([4, 5]);
  await time.advance(WRITE_BATCH_INTERVAL_MS);
  for (const { writes } of streams) expect(writes).toEqual([[1], [2, 3], [4, 5]]);
});

test('after an interval without changes, a change is written at once again', async () => {
  const { time, streams, send } = setUp(WRITE_BATCH_SUBSCRIBERS_MIN);
  send([1, 2]);
  await time.advance(2 * WRITE_BATCH_INTERVAL_MS);
  send([3]);
  for (const { writes } of streams) expect(writes).toEqual([[1], [2], [3]]);
});

test('with few subscribers, every change is written at once', () => {
  const { streams, send } = setUp(WRITE_BATCH_SUBSCRIBERS_MIN - 1);
  send([1, 2, 3]);
  for (const { writes } of streams) expect(writes).toEqual([[1], [2], [3]]);
});

test("a subscriber of a quiet service is not delayed by another service's changes", () => {
  const { send } = setUp(WRITE_BATCH_SUBSCRIBERS_MIN);
  const quiet = new FakeStream();
  send([1, 2]);
  send([3], [quiet]);
  expect(quiet.writes).toEqual([[3]]);
});

test('removing a subscriber does not affect the batches of the others', async () => {
  const { time, batcher, streams, send } = setUp(WRITE_BATCH_SUBSCRIBERS_MIN);
  send([1, 2]);
  batcher.remove(streams[0]!);
  await time.advance(WRITE_BATCH_INTERVAL_MS);
  expect(streams[0]!.writes).toEqual([[1]]);
  expect(streams[1]!.writes).toEqual([[1], [2]]);
});
