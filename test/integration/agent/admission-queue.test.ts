/** Tests the order in which an overloaded proxy serves its callers, on the real event loop. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { AdmissionQueue } from '../../../src/agent/proxy/admission-queue.js';
import * as limits from '../../../src/agent/proxy/limits.js';
import { settle } from '../../support/client/test-time.js';

function createQueue() {
  let nowMs = 0;
  const queue = new AdmissionQueue({ nowMs: () => nowMs, wallMs: () => nowMs }, () => {});
  const started: string[] = [];
  return {
    started,
    add(name: string, isNewConnection = true) {
      queue.add({
        isNewConnection,
        isAbandoned: () => false,
        start: (error) => started.push(error?.reason ?? name),
      });
    },
    async keepAccepting(iterations: number, elapsedMs = 0) {
      for (let i = 0; i < iterations; i++) {
        queue.onAccepted();
        await nextIteration();
      }
      nowMs += elapsedMs;
    },
  };
}

test.each([
  [0, ['a', 'b']],
  [limits.QUEUE_LIFO_MS, ['b', 'a']],
  [limits.QUEUE_TIMEOUT_MS, ['overloaded', 'overloaded']],
])('only new connections wait for accepts, and after %i ms start as %j', async (ms, expected) => {
  const { add, keepAccepting, started } = createQueue();
  add('a');
  add('b');
  add('reused', false);
  await keepAccepting(5, ms);
  expect(started.splice(0)).toEqual(['reused']);
  await settle();
  expect(started).toEqual(expected);
});

test('newer connections do not starve those whose callers keep waiting', async () => {
  const { add, keepAccepting, started } = createQueue();
  for (let i = 0; i < limits.BATCH_SIZE; i++) add('old');
  await keepAccepting(5, limits.QUEUE_TIMEOUT_MS / 2);
  for (let i = 0; i < limits.BATCH_SIZE; i++) add('new');
  await keepAccepting(5);
  while (started.length < 2 * limits.BATCH_SIZE) await nextIteration();
  expect(started.slice(0, 4)).toEqual(['old', 'new', 'old', 'new']);
});

test.each([
  [100, limits.ACCEPTS_PER_BATCH_MAX],
  [limits.QUEUE_LENGTH_MAX, 2],
])('with %i connections waiting, a batch starts within %i accepts', async (count, accepts) => {
  const { add, keepAccepting, started } = createQueue();
  for (let i = 0; i < count; i++) add(`${i}`);
  await keepAccepting(accepts);
  expect(started).toHaveLength(limits.BATCH_SIZE);
  while (started.length < count) await nextIteration();
});
