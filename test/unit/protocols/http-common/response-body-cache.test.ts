import { expect, test, vi } from 'vitest';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import { HTTP_IMMEDIATE_RESPONSE_BYTES_MAX } from '../../../../src/common/model/limits.js';
import {
  HTTP_CACHED_BODIES_MAX,
  HTTP_CACHED_BODIES_SIZE_FACTOR,
  HTTP_RESPONSES_AT_ONCE_MAX,
} from '../../../../src/protocols/http-common/limits.js';
import { ResponseScheduler } from '../../../../src/protocols/http-common/request-limits.js';
import { ResponseBody } from '../../../../src/protocols/http-common/response-body.js';
import { BodyCache } from '../../../../src/protocols/http-common/response-body-cache.js';

/** Creates a fake event loop whose iterations the test runs by hand. */
function createManualLoop() {
  const deferred: (() => void)[] = [];
  const runIteration = async () => {
    for (const run of deferred.splice(0)) run();
    await new Promise(setImmediate);
  };
  return { defer: (run: () => void) => void deferred.push(run), runIteration };
}

test('the response body cache encodes a body once per instance list and cache key, even for concurrent requests', async () => {
  const [cache, list] = [new BodyCache(), {}];
  const encode = vi.fn(async () => ResponseBody.from('x'));
  await Promise.all([cache.get(list, 'a', encode), cache.get(list, 'a', encode)]);
  expect(encode).toHaveBeenCalledTimes(1);
  await Promise.all([cache.get(list, 'b', encode), cache.get({}, 'a', encode)]);
  expect(encode).toHaveBeenCalledTimes(3);
});

test.each([
  ['small', 1, HTTP_CACHED_BODIES_MAX],
  ['large', 2 * HTTP_IMMEDIATE_RESPONSE_BYTES_MAX, HTTP_CACHED_BODIES_SIZE_FACTOR],
])('BodyCache evicts the oldest of too many %s bodies', async (_, bytes, capacity) => {
  const [cache, list] = [new BodyCache(), {}];
  const encode = vi.fn(async () => ResponseBody.from(Buffer.alloc(bytes)));
  for (let key = 0; key <= capacity; key++) await cache.get(list, `${key}`, encode);
  encode.mockClear();
  await cache.get(list, '1', encode);
  expect(encode).not.toHaveBeenCalled();
  await cache.get(list, '0', encode);
  expect(encode).toHaveBeenCalledTimes(1);
});

test.each([
  ['small', 10, HTTP_RESPONSES_AT_ONCE_MAX],
  ['large', HTTP_IMMEDIATE_RESPONSE_BYTES_MAX, 1],
])(
  'the response scheduler resumes a bounded number of %s responses per event-loop iteration',
  async (_, bytes, perIteration) => {
    const loop = createManualLoop();
    const scheduler = new ResponseScheduler(
      { ...systemTime, ...loop },
      { share: Number.POSITIVE_INFINITY },
    );
    let resumed = 0;
    for (let i = 0; i < 100; i++) void scheduler.wait(bytes).then(() => resumed++);
    await loop.runIteration();
    expect(resumed).toBe(perIteration);
    await loop.runIteration();
    expect(resumed).toBe(2 * perIteration);
  },
);
