/**
 * Tests calls that fail for reasons on the caller's side, such as an abort or exhausted file
 * descriptors. They must not count against the instance.
 */
import { describe, expect, test } from 'vitest';
import { UNSET_SETTINGS } from '../../../src/catalog/service-view.js';
import { LoadBalancer } from '../../../src/client/discovery/balancing.js';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { runWithRetries } from '../../../src/client/discovery/retrying-call.js';
import type { AcquireOptions } from '../../../src/client/index.js';
import { settle, TestTime } from '../../support/client/test-time.js';
import { instances, LEAST } from './health/fixtures.js';

function setUp(count = 5) {
  const time = new TestTime();
  const terms = resolveBalancingConfig({ balancer: 'round-robin' }, UNSET_SETTINGS, '');
  const ears = {
    onHealthEvent: () => undefined,
    trackCalls: () => undefined,
    onNewVersionFailure: () => undefined,
  };
  const host = { service: 's', time, random: LEAST, getSubsetSeed: () => 0, ...ears };
  const balancing = new LoadBalancer(host, terms);
  balancing.setInstances(instances(count));
  const results: string[] = [];
  balancing.calls.watch(({ id, result }) => void results.push(`${id} ${result}`));
  const acquire = (options: AcquireOptions) => {
    const picked = balancing.acquire(options);
    if (picked === undefined) throw new Error('nobody');
    return picked;
  };
  return { host: { time, acquire, maxAttempts: 3 }, time, results };
}

function emfile(): Error {
  const cause = Object.assign(new Error('connect EMFILE 127.0.0.1:80'), { code: 'EMFILE' });
  return new TypeError('fetch failed', { cause });
}

describe('a call that fails because the caller is out of file descriptors', () => {
  test('a call that fails with EMFILE is retried elsewhere after at least 50 ms, without penalizing the instance', async () => {
    const { host, time, results } = setUp();
    const beganMs: number[] = [];
    const startMs = time.nowMs();
    const call = runWithRetries(host, async ({ id }, { attempt }) => {
      beganMs.push(time.nowMs() - startMs);
      if (attempt < 3) throw emfile();
      return id;
    });
    await time.advance(49);
    expect(beganMs).toEqual([0]);
    await time.advance(500);
    expect(await call).toBe('i2');
    expect(beganMs).toEqual([0, 50, 150]);
    expect(results).toEqual(['i0 cancelled', 'i1 cancelled', 'i2 ok']);
  });

  test('a call that keeps failing with EMFILE suggests raising ulimit -n', async () => {
    const { host, time } = setUp();
    const call = runWithRetries(host, () => Promise.reject(emfile()));
    const failed = expect(call).rejects.toThrow(/^fetch failed: .*ulimit -n/);
    await time.advance(500);
    await failed;
  });

  test('the EMFILE backoff ends at the deadline with the EMFILE error, or on abort with ABORTED', async () => {
    const { host, time, results } = setUp();
    const late = runWithRetries(host, () => Promise.reject(emfile()), { timeoutMs: 30 });
    const isLate = expect(late).rejects.toThrow('ulimit -n');
    await time.advance(100);
    await isLate;
    const controller = new AbortController();
    const { signal } = controller;
    const left = runWithRetries(host, () => Promise.reject(emfile()), { signal });
    const isLeft = expect(left).rejects.toMatchObject({ code: 'ABORTED' });
    await settle();
    controller.abort();
    await isLeft;
    await time.advance(500);
    expect(results).toEqual(['i0 cancelled', 'i1 cancelled']);
  });

  test('an EMFILE error for a connection to another service is retried only if the call is idempotent', async () => {
    const { host, time, results } = setUp();
    const ask = () => Promise.reject(Object.assign(emfile(), { port: 5432 }));
    await expect(runWithRetries(host, ask)).rejects.toThrow('ulimit -n');
    expect(results).toHaveLength(1);
    const twice = expect(runWithRetries(host, ask, { idempotent: true })).rejects.toThrow();
    await time.advance(500);
    await twice;
    expect(results).toHaveLength(4);
  });
});

test('a call that throws its own AbortError does not penalize the instance and is not retried', async () => {
  const { host, results } = setUp();
  const ask = () => Promise.reject(new DOMException('This operation was aborted', 'AbortError'));
  const call = runWithRetries(host, ask, { idempotent: true });
  await expect(call).rejects.toThrow('aborted');
  expect(results).toEqual(['i0 cancelled']);
});

test('a 404 thrown by an HTTP client counts as a client error and is not retried', async () => {
  const { host, results } = setUp();
  const ask = () => Promise.reject(Object.assign(new Error('no'), { response: { status: 404 } }));
  for (let i = 0; i < 5; i++) {
    await expect(runWithRetries(host, ask, { idempotent: true })).rejects.toThrow('no');
  }
  expect(results).toEqual([0, 1, 2, 3, 4].map((i) => `i${i} client_error`));
});

test.each([
  [500, 5],
  [404, 20],
])('an instance whose responses have status %i gets %i of 100 calls', async (status, expected) => {
  const { host } = setUp();
  let calls = 0;
  for (let i = 0; i < 100; i++) {
    const response = await runWithRetries(host, async ({ id }) => ({
      status: id === 'i0' ? status : 200,
    }));
    if (response.status === status) calls++;
  }
  expect(calls).toBe(expected);
});
