/**
 * Tests the call events of a service view: listeners get one event per attempt, including attempts
 * that found no instance.
 */
import { expect, test } from 'vitest';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import { runWithRetries } from '../../../src/client/discovery/retrying-call.js';
import type { AcquireOptions, CallEvent, PickHandle } from '../../../src/client/index.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { collectUncaught } from '../../support/assertions/uncaught.js';
import { instance } from '../../support/builders/instance.js';
import { excludeTried } from '../../support/client/retrying-call-deps.js';
import { firstChoice, settle, TestTime } from '../../support/client/test-time.js';

function setUp(...ids: readonly string[]) {
  const time = new TestTime();
  const noopCallbacks = {
    onHealthEvent: () => undefined,
    trackCalls: () => undefined,
    onNewVersionFailure: () => undefined,
  };
  const deps = {
    service: 's',
    time,
    random: firstChoice,
    getSubsetSeed: () => 0,
    ...noopCallbacks,
  };
  const options = { policy: 'round-robin', balancing: { limits: { maxRequests: 1 } } } as const;
  const balancing = new LoadBalancer(deps, resolveBalancingConfig(options, UNSET_SETTINGS, ''));
  balancing.setInstances(ids.map((id) => instance({ id })));
  const calls: CallEvent[] = [];
  const subscription = balancing.calls.watch((call) => calls.push(call));
  const acquire = (acquireOptions: AcquireOptions, tried?): PickHandle => {
    const picked = balancing.acquire(excludeTried(acquireOptions, tried));
    if (picked === undefined) throw new RollcallError('NO_INSTANCE', 'nobody');
    return picked;
  };
  return { time, balancing, calls, subscription, acquire };
}

test('emits one call event per attempt, with the attempt number, instance and latency', async () => {
  const { time, balancing, calls, acquire } = setUp('a', 'b');
  const { maxAttempts } = balancing;
  const run = runWithRetries(
    { time, maxAttempts, acquire },
    async (_, { attempt }) => {
      await time.advance(attempt * 10);
      if (attempt === 1) throw new Error('broken');
    },
    { idempotent: true },
  );
  await run;
  const commonFields = { service: 's', code: undefined };
  expect(calls).toEqual([
    { ...commonFields, id: 'a', result: 'error', latencyMs: 10, attempt: 1 },
    { ...commonFields, id: 'b', result: 'ok', latencyMs: 20, attempt: 2 },
  ]);
});

test('a manually acquired call emits one event with its first reported result, or "cancelled" if disposed', () => {
  const { calls, acquire } = setUp('a');
  const picked = acquire({ attempt: 3 });
  picked.report('error', 7);
  picked.report('ok');
  acquire({})[Symbol.dispose]();
  expect(calls).toMatchObject([
    { id: 'a', result: 'error', latencyMs: 7, attempt: 3 },
    { id: 'a', result: 'cancelled', latencyMs: 0, attempt: 1 },
  ]);
});

test('a call that gets no instance emits an event with the error code', () => {
  const { calls, acquire } = setUp('a');
  expect(() => acquire({ exclude: ['a'] })).toThrow('nobody');
  using _ = acquire({});
  expect(() => acquire({ attempt: 2 })).toThrowErrorMatchingInlineSnapshot(
    `[RollcallError: OVERLOADED: s: all instances are at their request limit or have a half-open circuit breaker]`,
  );
  const rejectedFields = { id: undefined, result: 'rejected', latencyMs: 0 };
  expect(calls).toMatchObject([
    { ...rejectedFields, code: 'NO_INSTANCE', attempt: 1 },
    { ...rejectedFields, code: 'OVERLOADED', attempt: 2 },
  ]);
});

test('no call events are emitted after the listener is disposed or the load balancer is closed', () => {
  const { balancing, calls, subscription, acquire } = setUp('a');
  const pickBeforeDispose = acquire({});
  subscription[Symbol.dispose]();
  pickBeforeDispose.report('ok');
  balancing.calls.watch((call) => calls.push(call));
  const pickBeforeClose = acquire({});
  balancing.close();
  pickBeforeClose.report('ok');
  expect(calls).toEqual([]);
});

test('a call listener that throws affects neither the call nor the other listeners', async () => {
  const { balancing, calls, acquire } = setUp('a');
  const uncaughtErrors = collectUncaught();
  const listenerError = new Error('bad listener');
  balancing.calls.watch(() => {
    throw listenerError;
  });
  balancing.calls.watch((call) => calls.push(call));
  acquire({}).report('ok');
  await settle();
  expect([calls.length, uncaughtErrors]).toEqual([2, [listenerError]]);
});
