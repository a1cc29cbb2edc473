/**
 * Checks that every call still gets an instance when no instance is healthy (panic mode) or when
 * circuit breakers are half-open.
 */
import { describe, expect, test } from 'vitest';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import { runWithRetries } from '../../../src/client/discovery/retrying-call.js';
import type { AcquireOptions, BalancingOptions } from '../../../src/client/index.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import { excludeTried } from '../../support/client/retrying-call-deps.js';
import { TestTime } from '../../support/client/test-time.js';
import { seededRandom } from './balancers/support.js';
import { MAX_RANDOM, makeInstances } from './health/fixtures.js';

test('calls sent in panic mode to a half-open instance beyond its probe limit leave no in-flight count behind when cancelled', async () => {
  const time = new TestTime();
  const balancing = new LoadBalancer(
    {
      service: 's',
      time,
      random: MAX_RANDOM,
      getSubsetSeed: () => 0,
      onHealthEvent: () => {},
      trackCalls: () => {},
      onNewVersionFailure: () => {},
    },
    resolveBalancingConfig(
      { balancing: { ejection: false, breaker: { minCalls: 10 } } },
      UNSET_SETTINGS,
      '',
    ),
  );
  const list = makeInstances(5);
  balancing.setInstances(list);
  const acquire = (id: string) =>
    balancing.acquire({ exclude: list.map((entry) => entry.id).filter((entry) => entry !== id) })!;
  for (const id of ['i1', 'i2', 'i3', 'i4', 'i0']) {
    for (let i = 0; i < 10; i++) acquire(id).report('error', 0);
    await time.advance(200);
  }
  await time.advance(4_100);
  expect(balancing.summary.isPanic).toBe(true);
  const states = list.map(({ id }) => balancing.describe(id).breaker);
  expect(states).toEqual(['OPEN', 'HALF_OPEN', 'OPEN', 'OPEN', 'OPEN']);
  const inFlight = [1, 2, 3, 4, 5].map(() => acquire('i1'));
  for (const picked of inFlight) picked.report('cancelled');
  expect(balancing.describe('i1').active).toBe(0);
  balancing.close();
});

/**
 * Creates a balancer over `count` instances and opens the circuit breakers of `ids`. They stay open
 * for at least 2.5 s.
 */
function setUpWithOpenBreakers(
  count: number,
  ids: readonly string[],
  options: BalancingOptions = {},
) {
  const time = new TestTime();
  const eventTypes: string[] = [];
  const onHealthEvent = ({ type }: { readonly type: string }) => void eventTypes.push(type);
  const breaker = { minCalls: 10 };
  const balancing = new LoadBalancer(
    {
      service: 's',
      time,
      random: seededRandom(),
      getSubsetSeed: () => 0,
      onHealthEvent,
      trackCalls: () => {},
      onNewVersionFailure: () => {},
    },
    resolveBalancingConfig(
      { balancing: { ejection: false, breaker, ...options } },
      UNSET_SETTINGS,
      '',
    ),
  );
  const list = makeInstances(count);
  balancing.setInstances(list);
  for (const id of ids) {
    const exclude = list.map((entry) => entry.id).filter((entry) => entry !== id);
    for (let i = 0; i < 10; i++) balancing.acquire({ exclude })!.report('error', 0);
  }
  const acquireMany = (calls: number, attempt = 1) => {
    const picked = Array.from({ length: calls }, () => balancing.acquire({ attempt })!);
    return { picked, ids: picked.map(({ instance }) => instance.id) };
  };
  return { balancing, time, eventTypes, acquireMany };
}

describe.each([1, 2])('when the breakers of all %s instances are half-open', (count) => {
  test('panic mode admits all calls while every breaker is half-open, and ends once the probes succeed', async () => {
    const ids = ['i0', 'i1'].slice(0, count);
    const { balancing, time, eventTypes, acquireMany } = setUpWithOpenBreakers(count, ids);
    expect([acquireMany(50).picked.length, balancing.summary.isPanic]).toEqual([50, true]);
    await time.advance(5_100);
    const states = ids.map((id) => balancing.describe(id).breaker);
    expect(states).toEqual(ids.map(() => 'HALF_OPEN'));
    const { picked } = acquireMany(50);
    expect([picked.length, balancing.summary.isPanic]).toEqual([50, true]);
    for (const entry of picked) entry.report('ok');
    expect(balancing.summary.isPanic).toBe(false);
    expect(eventTypes.filter((type) => type === 'panic' || type === 'panic-ended')).toEqual([
      'panic',
      'panic-ended',
    ]);
    balancing.close();
  });
});

test('a half-open primary gets only its probe calls, and the failover instance gets the rest', async () => {
  const { balancing, time, acquireMany } = setUpWithOpenBreakers(3, ['i0'], { failover: 'oldest' });
  expect([new Set(acquireMany(20).ids), balancing.summary.tier]).toEqual([new Set(['i1']), 'i1']);
  await time.advance(5_100);
  const { picked, ids } = acquireMany(20);
  expect(ids).toEqual([...Array(3).fill('i0'), ...Array(17).fill('i1')]);
  for (const entry of picked) entry.report('ok');
  expect([new Set(acquireMany(20).ids), balancing.summary.tier]).toEqual([new Set(['i0']), 'i0']);
  balancing.close();
});

test('a retry goes to a healthy instance even while first attempts may go to half-open ones', async () => {
  const { balancing, time, acquireMany } = setUpWithOpenBreakers(3, ['i0', 'i1']);
  await time.advance(5_100);
  expect(new Set(acquireMany(50, 2).ids)).toEqual(new Set(['i2']));
  expect(new Set(acquireMany(50).ids).size).toBe(3);
  balancing.close();
});

test('when two of three instances hang, they get few calls and no idempotent call fails', async () => {
  const time = new TestTime();
  const balancing = new LoadBalancer(
    {
      service: 's',
      time,
      random: seededRandom(),
      getSubsetSeed: () => 0,
      onHealthEvent: () => {},
      trackCalls: () => {},
      onNewVersionFailure: () => {},
    },
    resolveBalancingConfig({}, UNSET_SETTINGS, ''),
  );
  balancing.setInstances(makeInstances(3));
  const acquire = (options: AcquireOptions, tried) =>
    balancing.acquire(excludeTried(options, tried))!;
  const hungAttempts: number[] = [];
  const send = ({ id }: { readonly id: string }, { attempt }: { readonly attempt: number }) => {
    if (id === 'i0') return new Promise((resolve) => time.after(10, () => resolve(id)));
    hungAttempts.push(attempt);
    return new Promise(() => {});
  };
  const options = { idempotent: true, attemptTimeoutMs: 500, timeoutMs: 2_000 };
  const call = () => runWithRetries({ time, acquire, maxAttempts: 3 }, send, options);
  const calls: Promise<unknown>[] = [];
  for (let i = 0; i < 1_000; i++) {
    // Do not count the first five seconds, in which the balancer discovers the hung instances.
    if (i === 500) hungAttempts.length = 0;
    if (i < 500) call().catch(() => undefined);
    else calls.push(call());
    await time.advance(10);
  }
  const completion = Promise.all(calls);
  await time.advance(2_500);
  expect(new Set(await completion)).toEqual(new Set(['i0']));
  expect(hungAttempts.length).toBeLessThan(75);
  expect(hungAttempts.filter((attempt) => attempt > 1)).toEqual([]);
  balancing.close();
});

test('with two of three instances hung, no call fails once their breakers are open', async () => {
  const { balancing, time } = setUpWithOpenBreakers(3, ['i1', 'i2'], {
    breaker: { minCalls: 10, openMs: 120_000 },
  });
  const acquire = (options: AcquireOptions, tried) =>
    balancing.acquire(excludeTried(options, tried))!;
  const send = ({ id }: { readonly id: string }) =>
    id === 'i0' ? Promise.resolve() : new Promise<void>(() => {});
  let failures = 0;
  for (let i = 0; i < 101; i++) {
    const call = runWithRetries({ time, acquire, maxAttempts: 3 }, send, { timeoutMs: 200 });
    const completion = call.catch(() => failures++);
    await time.advance(250);
    await completion;
  }
  balancing.close();
  expect(failures).toBe(0);
});

describe('a retry that has tried every healthy instance', () => {
  test.each<[string, BalancingOptions]>([
    ['has an open breaker', {}],
    ['is ejected', { breaker: false, ejection: { consecutiveErrors: 10 } }],
    ['is an unhealthy failover group', { failover: 'oldest' }],
  ])('goes to one that %s', (_, options) => {
    const { balancing, acquireMany } = setUpWithOpenBreakers(2, ['i0'], options);
    expect(new Set(acquireMany(20, 2).ids)).toEqual(new Set(['i1']));
    expect(balancing.acquire({ attempt: 2, exclude: ['i1'] })?.instance.id).toBe('i0');
    expect(balancing.acquire({ attempt: 3, exclude: ['i1', 'i0'] })).toBeUndefined();
    balancing.close();
  });

  test('goes to a half-open one whose probes are all in flight', async () => {
    const { balancing, time } = setUpWithOpenBreakers(2, ['i0']);
    await time.advance(5_100);
    for (let i = 0; i < 10; i++)
      expect(balancing.acquire({ attempt: 2, exclude: ['i1'] })?.instance.id).toBe('i0');
    balancing.close();
  });

  test('does not go to a later failover group', () => {
    const { balancing } = setUpWithOpenBreakers(2, [], { failover: 'oldest' });
    expect(balancing.acquire({ attempt: 2, exclude: ['i0'] })).toBeUndefined();
    balancing.close();
  });
});

test('a call reaches the one healthy instance however many are busy with probes', async () => {
  const ids = makeInstances(40).map(({ id }) => id);
  const { balancing, time, acquireMany } = setUpWithOpenBreakers(41, ids);
  await time.advance(5_100);
  expect(acquireMany(500).ids.filter((id) => id === 'i40')).toHaveLength(500 - 40 * 3);
  balancing.close();
});

test('when panic mode ends, every instance keeps its share of concurrent calls', async () => {
  const ids = ['i0', 'i1', 'i2'];
  const { balancing, time, acquireMany } = setUpWithOpenBreakers(3, ids);
  for (const handle of acquireMany(9).picked) handle.report('error');
  await time.advance(5_100);
  for (let i = 0; i < 3; i++) balancing.acquire({ exclude: ['i1', 'i2'] })!.report('ok');
  expect(balancing.summary.isPanic).toBe(false);
  expect(acquireMany(90).ids.filter((id) => id === 'i0').length).toBeLessThan(35);
  balancing.close();
});

test('a failed early probe continues an ejection without making it longer', async () => {
  const { balancing, time, eventTypes } = setUpWithOpenBreakers(2, [], { ejection: {} });
  const call = (other: string, result: 'ok' | 'error') =>
    balancing.acquire({ exclude: [other] })!.report(result);
  for (let i = 0; i < 5; i++) call('i1', 'error');
  await time.advance(10_000);
  call('i0', 'error');
  call('i0', 'ok');
  call('i1', 'error');
  expect(balancing.describe('i0')).toMatchObject({ breaker: 'CLOSED', ejectedForMs: 20_000 });
  await time.advance(20_000);
  for (let i = 0; i < 5; i++) call('i1', 'error');
  expect(balancing.describe('i0')).toMatchObject({ breaker: 'CLOSED', ejectedForMs: 60_000 });
  expect(eventTypes).toEqual(['ejected', 'readmitted', 'ejected', 'readmitted', 'ejected']);
  balancing.close();
});
