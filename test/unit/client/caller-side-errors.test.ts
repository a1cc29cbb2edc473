/**
 * Tests calls that fail for reasons on the caller's side, such as an abort or exhausted file
 * descriptors. They must not count against the instance.
 */
import { describe, expect, test } from 'vitest';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import { runWithRetries } from '../../../src/client/discovery/retrying-call.js';
import type { AcquireOptions } from '../../../src/client/index.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import { excludeTried } from '../../support/client/retrying-call-deps.js';
import { settle, TestTime } from '../../support/client/test-time.js';
import { MIN_RANDOM, makeInstances } from './health/fixtures.js';

function setUp(count = 5) {
  const time = new TestTime();
  const config = resolveBalancingConfig({ policy: 'round-robin' }, UNSET_SETTINGS, '');
  const noopCallbacks = {
    onHealthEvent: () => undefined,
    trackCalls: () => undefined,
    onNewVersionFailure: () => undefined,
  };
  const deps = { service: 's', time, random: MIN_RANDOM, getSubsetSeed: () => 0, ...noopCallbacks };
  const balancing = new LoadBalancer(deps, config);
  balancing.setInstances(makeInstances(count));
  const results: string[] = [];
  balancing.calls.watch(({ id, result }) => void results.push(`${id} ${result}`));
  const acquire = (options: AcquireOptions, tried) => {
    const picked = balancing.acquire(excludeTried(options, tried));
    if (picked === undefined) throw new Error('nobody');
    return picked;
  };
  return { deps: { time, acquire, maxAttempts: 3 }, time, results };
}

function createEmfileError(port?: number): Error {
  const [{ address, port: instancePort }] = makeInstances(1);
  const fields = { code: 'EMFILE', address, port: port ?? instancePort };
  const cause = Object.assign(new Error('connect EMFILE'), fields);
  return new TypeError('fetch failed', { cause });
}

describe('a call that fails because the caller is out of file descriptors', () => {
  test('a call that fails with EMFILE is retried elsewhere after at least 50 ms, without penalizing the instance', async () => {
    const { deps, time, results } = setUp();
    const beganMs: number[] = [];
    const startMs = time.nowMs();
    const call = runWithRetries(deps, async ({ id }, { attempt }) => {
      beganMs.push(time.nowMs() - startMs);
      if (attempt < 3) throw createEmfileError();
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
    const { deps, time } = setUp();
    const call = runWithRetries(deps, () => Promise.reject(createEmfileError()));
    const failureAssertion = expect(call).rejects.toThrow(/^fetch failed: .*ulimit -n/);
    await time.advance(500);
    await failureAssertion;
  });

  test('a call waiting to retry after running out of file descriptors fails with that error at its deadline, or with ABORTED on abort', async () => {
    const { deps, time, results } = setUp();
    const timedOutCall = runWithRetries(deps, () => Promise.reject(createEmfileError()), {
      timeoutMs: 30,
    });
    const timeoutAssertion = expect(timedOutCall).rejects.toThrow('ulimit -n');
    await time.advance(100);
    await timeoutAssertion;
    const controller = new AbortController();
    const { signal } = controller;
    const abortedCall = runWithRetries(deps, () => Promise.reject(createEmfileError()), { signal });
    const abortAssertion = expect(abortedCall).rejects.toMatchObject({ code: 'ABORTED' });
    await settle();
    controller.abort();
    await abortAssertion;
    await time.advance(500);
    expect(results).toEqual(['i0 cancelled', 'i1 cancelled']);
  });

  test('an EMFILE error for a connection to another service is retried only if the call is idempotent', async () => {
    const { deps, time, results } = setUp();
    const send = () => Promise.reject(createEmfileError(5432));
    await expect(runWithRetries(deps, send)).rejects.toThrow('ulimit -n');
    expect(results).toHaveLength(1);
    const idempotentAssertion = expect(
      runWithRetries(deps, send, { idempotent: true }),
    ).rejects.toThrow();
    await time.advance(500);
    await idempotentAssertion;
    expect(results).toHaveLength(4);
  });
});

test('a call that throws its own AbortError does not penalize the instance and is not retried', async () => {
  const { deps, results } = setUp();
  const send = () => Promise.reject(new DOMException('This operation was aborted', 'AbortError'));
  const call = runWithRetries(deps, send, { idempotent: true });
  await expect(call).rejects.toThrow('aborted');
  expect(results).toEqual(['i0 cancelled']);
});

test('a 404 thrown by an HTTP client counts as a client error and is not retried', async () => {
  const { deps, results } = setUp();
  const send = () => Promise.reject(Object.assign(new Error('no'), { response: { status: 404 } }));
  for (let i = 0; i < 5; i++) {
    await expect(runWithRetries(deps, send, { idempotent: true })).rejects.toThrow('no');
  }
  expect(results).toEqual([0, 1, 2, 3, 4].map((i) => `i${i} client_error`));
});

test.each([
  [500, 5],
  [404, 20],
])('an instance whose responses have status %i gets %i of 100 calls', async (status, expected) => {
  const { deps } = setUp();
  let calls = 0;
  for (let i = 0; i < 100; i++) {
    const response = await runWithRetries(deps, async ({ id }) => ({
      status: id === 'i0' ? status : 200,
    }));
    if (response.status === status) calls++;
  }
  expect(calls).toBe(expected);
});
