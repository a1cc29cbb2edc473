import { expect, test, vi } from 'vitest';
import { SharedBudget } from '../../../../src/common/admission/fair-share.js';
import { getMemoryBudgets } from '../../../../src/common/lib/memory/process-memory.js';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import {
  HTTP_IMMEDIATE_RESPONSE_BYTES_MAX,
  HTTP_STALL_TIMEOUT_MS,
} from '../../../../src/common/model/limits.js';
import { HTTP_RESPONSES_AT_ONCE_MAX } from '../../../../src/protocols/http-common/limits.js';
import { ResponseScheduler } from '../../../../src/protocols/http-common/request-limits.js';
import { ResponseBody } from '../../../../src/protocols/http-common/response-body.js';
import {
  findBody,
  getSharedBody,
  internBody,
} from '../../../../src/protocols/http-common/response-body-cache.js';
import type { ResponseLease } from '../../../../src/protocols/http-common/response-lease.js';
import { TestTime } from '../../../support/client/test-time.js';
import { createLease } from '../../../support/protocols/response-lease.js';

const get = (list: object, key: string, encode: () => Promise<ResponseBody>) =>
  getSharedBody(list, key, createLease(), encode);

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
  const list = {};
  const encode = vi.fn(async () => ResponseBody.from('x'));
  await Promise.all([get(list, 'a', encode), get(list, 'a', encode)]);
  expect(encode).toHaveBeenCalledTimes(1);
  await Promise.all([get(list, 'b', encode), get({}, 'a', encode)]);
  expect(encode).toHaveBeenCalledTimes(3);
});

test('the bodies of all lists together stay within the budget of the process', async () => {
  const body = ResponseBody.from(Buffer.alloc(2 ** 20));
  const length = Math.ceil(getMemoryBudgets().responseCache / body.length);
  const lists = Array.from({ length }, () => ({}));
  for (const list of lists) await get(list, 'a', async () => body);
  expect([lists[0]!, lists.at(-1)!].map((list) => findBody(list, 'a') === body)).toEqual([
    false,
    true,
  ]);
});

test.each([1, 2])(
  'a shared encoding ends only with its last request: %i of 2 leave',
  async (count) => {
    const [list, leases] = [{}, [createLease(), createLease()]];
    const encode = vi.fn(async (lease: ResponseLease) => {
      await Promise.resolve();
      lease.throwIfAbandoned();
      return ResponseBody.from('x');
    });
    const bodies = leases.map((lease) => getSharedBody(list, 'a', lease, encode));
    for (const lease of leases.slice(0, count)) lease.close();
    await Promise.allSettled(bodies);
    expect(encode.mock.settledResults).toMatchObject([
      { type: count === 1 ? 'fulfilled' : 'rejected' },
    ]);
  },
);

test('a request is served although it joined the encoding of a client over its share', async () => {
  const [list, budget] = [{}, new SharedBudget(2 ** 20)];
  budget.add('heavy', 0.8 * budget.limit);
  const encode = async (lease: ResponseLease) => {
    lease.reserve(100_000);
    return ResponseBody.from('x');
  };
  const clock = new TestTime();
  const bodies = ['heavy', 'light'].map((key) =>
    getSharedBody(list, 'a', createLease(budget, key, clock), encode),
  );
  const results = Promise.allSettled(bodies);
  await bodies[1];
  await clock.advance(HTTP_STALL_TIMEOUT_MS + 1_000);
  expect(await results).toMatchObject([
    { reason: { code: 'OVERLOADED' } },
    { status: 'fulfilled' },
  ]);
});

test('large contents share a body only if they are equal, even if their checksums are', () => {
  const [a, b] = ['plumless', 'buckeroo'].map((text) => text.padEnd(100_000)) as [string, string];
  expect(internBody(a)).toBe(internBody(Buffer.from(a)));
  expect(String(internBody(b))).toBe(b);
});

test.each([
  ['small', 10, HTTP_RESPONSES_AT_ONCE_MAX],
  ['large', HTTP_IMMEDIATE_RESPONSE_BYTES_MAX, 1],
])(
  'the response scheduler resumes a bounded number of %s responses per event-loop iteration',
  async (_, bytes, perIteration) => {
    const loop = createManualLoop();
    const scheduler = new ResponseScheduler({ ...systemTime, ...loop }, new SharedBudget(0));
    let resumed = 0;
    for (let i = 0; i < 100; i++) void scheduler.wait(bytes).then(() => resumed++);
    await loop.runIteration();
    expect(resumed).toBe(perIteration);
    await loop.runIteration();
    expect(resumed).toBe(2 * perIteration);
  },
);
