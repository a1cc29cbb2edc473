/**
 * Tests load shedding in a client that sends more than its cluster can handle. Responses arrive in
 * order, so sending a call that is already close to its deadline also makes the next one late.
 * Without shedding, no call would succeed for as long as the overload lasts.
 */
import { describe, expect, test } from 'vitest';
import { operationTimeoutError } from '../../../src/client/core/errors.js';
import { Operation } from '../../../src/client/core/operation.js';
import { Outbox } from '../../../src/client/core/outbox.js';

const SECONDS = 5;
const TIMEOUT_MS = 1_000;

interface Workload {
  readonly isWrite: boolean;
  readonly requestsPerMs: number;
  readonly responsesPerMs: number;
  readonly pausedMs?: number;
}

/**
 * Returns the number of on-time responses in the second half of the run, as a fraction of the
 * member's throughput.
 */
function measureGoodput({
  isWrite,
  requestsPerMs,
  responsesPerMs,
  pausedMs = 0,
}: Workload): number {
  const outbox = new Outbox();
  const pendingAtMember: number[] = [];
  let onTimeResponses = 0;
  let capacity = 0;
  const toTimeoutError = (operation: Operation) => operationTimeoutError(operation, undefined);
  for (let nowMs = 0; nowMs < SECONDS * 1_000; nowMs++) {
    for (let i = 0; i < requestsPerMs; i++) {
      const message = { id: 0, seq: 0, timeoutMs: 0 };
      const parseResponse = () => void (nowMs >= SECONDS * 500 && onTimeResponses++);
      const operation = new Operation<unknown>(
        { message, isWrite, bytes: 10, parseResponse },
        TIMEOUT_MS,
      );
      operation.createPromise().catch(() => undefined);
      if (!outbox.isFull) outbox.add(operation, nowMs);
    }
    outbox.expire(nowMs, toTimeoutError);
    capacity = nowMs < pausedMs ? 0 : Math.min(capacity + responsesPerMs, responsesPerMs + 1);
    for (; capacity >= 1 && pendingAtMember.length > 0; capacity--) {
      const operation = outbox.takeInFlight(pendingAtMember.shift()!, nowMs);
      if (operation !== undefined) outbox.settle(operation, {} as never);
    }
    outbox.shedLateOperations(nowMs, toTimeoutError);
    while (outbox.hasNext(true))
      for (const { id } of outbox.takeFrame({ nowMs, canWrite: true })) pendingAtMember.push(id);
  }
  return onTimeResponses / (SECONDS * 500 * responsesPerMs);
}

describe.each([true, false])('under overload (writes: %s)', (isWrite) => {
  test.each([
    ['slightly more than the member can handle', { requestsPerMs: 3, responsesPerMs: 2 }],
    ['ten times what the member can handle', { requestsPerMs: 10, responsesPerMs: 1 }],
    ['more slow requests than the member can handle', { requestsPerMs: 2, responsesPerMs: 0.2 }],
    [
      'nearly the full capacity after a long pause of the member',
      { requestsPerMs: 2, responsesPerMs: 2.2, pausedMs: 1_500 },
    ],
  ])('a client that sends %s still gets timely responses', (_name, load) => {
    expect(measureGoodput({ isWrite, ...load })).toBeGreaterThan(0.5);
  });
});

test('all calls of one burst get a response, even when each round trip uses much of their timeout', async () => {
  const outbox = new Outbox();
  const calls = Array.from({ length: 2_500 }, () => {
    const message = { id: 0, seq: 0, timeoutMs: 0 };
    const plan = { message, isWrite: true, bytes: 10, parseResponse: () => 'answered' };
    const operation = new Operation<unknown>(plan, TIMEOUT_MS);
    outbox.add(operation, 0);
    return operation.createPromise();
  });
  const toTimeoutError = (operation: Operation) => operationTimeoutError(operation, undefined);
  for (let nowMs = 0; !outbox.isEmpty; nowMs += 300) {
    outbox.expire(nowMs, toTimeoutError);
    outbox.shedLateOperations(nowMs, toTimeoutError);
    const sent: number[] = [];
    while (outbox.hasNext(true))
      for (const { id } of outbox.takeFrame({ nowMs, canWrite: true })) sent.push(id);
    for (const id of sent) outbox.settle(outbox.takeInFlight(id, nowMs + 300)!, {} as never);
  }
  expect(await Promise.all(calls)).toHaveLength(2_500);
});

/**
 * Returns how many calls time out against a member with unlimited concurrency that responds in
 * order.
 */
function countTimeouts(
  timeoutsAt: (nowMs: number) => readonly number[],
  getResponseTimeMs: (sentAtMs: number) => number,
): number {
  const outbox = new Outbox();
  const pendingAtMember: { readonly id: number; readonly dueMs: number }[] = [];
  let failures = 0;
  const toTimeoutError = (operation: Operation) => {
    failures++;
    return operationTimeoutError(operation, undefined);
  };
  for (let nowMs = 0; nowMs < SECONDS * 1_000; nowMs++) {
    for (const timeoutMs of timeoutsAt(nowMs)) {
      const message = { id: 0, seq: 0, timeoutMs: 0 };
      const plan = { message, isWrite: true, bytes: 10, parseResponse: () => undefined };
      const operation = new Operation<unknown>(plan, timeoutMs);
      operation.createPromise().catch(() => undefined);
      outbox.add(operation, nowMs);
    }
    while (pendingAtMember.length > 0 && pendingAtMember[0]!.dueMs <= nowMs)
      outbox.settle(outbox.takeInFlight(pendingAtMember.shift()!.id, nowMs)!, {} as never);
    outbox.expire(nowMs, toTimeoutError);
    outbox.shedLateOperations(nowMs, toTimeoutError);
    while (outbox.hasNext(true))
      for (const { id } of outbox.takeFrame({ nowMs, canWrite: true }))
        pendingAtMember.push({ id, dueMs: getResponseTimeMs(nowMs) });
  }
  return failures;
}

describe('load shedding spares calls that would complete in time', () => {
  const untilMs = SECONDS * 1_000 - TIMEOUT_MS;

  test('no call is shed because of a high round-trip time to the member', () => {
    const steadyTimeouts = (nowMs: number) => (nowMs < untilMs ? [TIMEOUT_MS, TIMEOUT_MS] : []);
    expect(countTimeouts(steadyTimeouts, (sentAtMs) => sentAtMs + 300)).toBe(0);
  });

  test('no call is shed because earlier calls were delayed by a leader election', () => {
    const steadyTimeouts = (nowMs: number) => (nowMs < untilMs ? Array(6).fill(TIMEOUT_MS) : []);
    const isDuringElection = (nowMs: number) => nowMs >= 1_000 && nowMs < 1_850;
    expect(
      countTimeouts(steadyTimeouts, (sentAtMs) =>
        isDuringElection(sentAtMs) ? 1_850 : sentAtMs + 2,
      ),
    ).toBe(0);
  });

  test('no call is shed because of one slow call that preceded an idle period', () => {
    const timeouts = new Map([
      [0, [5_000]],
      [3_000, [500, 5_000]],
    ]);
    const getResponseTimeMs = (sentAtMs: number) => Math.max(900, sentAtMs + 2);
    expect(countTimeouts((nowMs) => timeouts.get(nowMs) ?? [], getResponseTimeMs)).toBe(0);
  });
});
