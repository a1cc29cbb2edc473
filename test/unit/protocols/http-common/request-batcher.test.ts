/** Tests request coalescing. */
import { expect, test } from 'vitest';
import { RequestBatcher } from '../../../../src/protocols/http-common/request-batcher.js';

test('requests wait for all running ones, even if those fail, and then start together', async () => {
  const batcher = new RequestBatcher();
  const started: (() => void)[] = [];
  const run = () =>
    batcher.run(() => new Promise((_, reject) => started.push(reject))).catch(() => {});
  const requests = [run(), run(), run()];
  const finish = async (i: number) => {
    started[i]!();
    await requests[i];
    return started.length;
  };
  expect([started.length, await finish(0)]).toEqual([1, 3]);
  requests.push(run());
  expect([await finish(1), await finish(2), await finish(3)]).toEqual([3, 4, 4]);
  void run();
  expect(started).toHaveLength(5);
});
