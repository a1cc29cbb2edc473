/**
 * Tests the call events of a service view: listeners get one event per attempt, including attempts
 * that found no instance.
 */
import { expect, test } from 'vitest';
import { UNSET_SETTINGS } from '../../../src/catalog/service-view.js';
import { LoadBalancer } from '../../../src/client/discovery/balancing.js';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { runWithRetries } from '../../../src/client/discovery/retrying-call.js';
import type { AcquireOptions, CallEvent, PickHandle } from '../../../src/client/index.js';
import { RollcallError } from '../../../src/model/errors.js';
import { firstChoice, settle, TestTime } from '../../support/client/test-time.js';
import { instance } from '../../support/instance.js';
import { collectUncaught } from '../../support/uncaught.js';

function setUp(...ids: readonly string[]) {
  const time = new TestTime();
  const ears = {
    onHealthEvent: () => undefined,
    trackCalls: () => undefined,
    onNewVersionFailure: () => undefined,
  };
  const host = { service: 's', time, random: firstChoice, getSubsetSeed: () => 0, ...ears };
  const options = { balancer: 'round-robin', balancing: { limits: { maxRequests: 1 } } } as const;
  const balancing = new LoadBalancer(host, resolveBalancingConfig(options, UNSET_SETTINGS, ''));
  balancing.setInstances(ids.map((id) => instance({ id })));
  const calls: CallEvent[] = [];
  const watching = balancing.calls.watch((call) => calls.push(call));
  const acquire = (wanted: AcquireOptions): PickHandle => {
    const picked = balancing.acquire(wanted);
    if (picked === undefined) throw new RollcallError('NO_INSTANCE', 'nobody');
    return picked;
  };
  return { time, balancing, calls, watching, acquire };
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
  const ended = { service: 's', code: undefined };
  expect(calls).toEqual([
    { ...ended, id: 'a', result: 'error', latencyMs: 10, attempt: 1 },
    { ...ended, id: 'b', result: 'ok', latencyMs: 20, attempt: 2 },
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
  const refused = { id: undefined, result: 'refused', latencyMs: 0 };
  expect(calls).toMatchObject([
    { ...refused, code: 'NO_INSTANCE', attempt: 1 },
    { ...refused, code: 'OVERLOADED', attempt: 2 },
  ]);
});

test('emits no call events after the listener is disposed or the view is closed', () => {
  const { balancing, calls, watching, acquire } = setUp('a');
  const late = acquire({});
  watching[Symbol.dispose]();
  late.report('ok');
  balancing.calls.watch((call) => calls.push(call));
  const later = acquire({});
  balancing.close();
  later.report('ok');
  expect(calls).toEqual([]);
});

test('a call listener that throws affects neither the call nor the other listeners', async () => {
  const { balancing, calls, acquire } = setUp('a');
  const thrown = collectUncaught();
  const bad = new Error('bad listener');
  balancing.calls.watch(() => {
    throw bad;
  });
  balancing.calls.watch((call) => calls.push(call));
  acquire({}).report('ok');
  await settle();
  expect([calls.length, thrown]).toEqual([2, [bad]]);
});
