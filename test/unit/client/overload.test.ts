/**
 * Tests load shedding in a client that sends more than its cluster can handle. Responses arrive in
 * order, so sending a call that is already close to its deadline also makes the next one late.
 * Without shedding, no call would succeed for as long as the overload lasts.
 */
import { describe, expect, test } from 'vitest';
import { Operation, operationTimeoutError } from '../../../src/client/core/operation.js';
import { Outbox } from '../../../src/client/core/outbox.js';

const SECONDS = 5;
const TIMEOUT_MS = 1_000;

interface Load {
  readonly isWrite: boolean;
  readonly askedInMs: number;
  readonly answeredInMs: number;
  readonly pausedMs?: number;
}

/**
 * Returns the number of on-time responses in the second half of the run, as a fraction of the
 * member's throughput.
 */
function shareInTime({ isWrite, askedInMs, answeredInMs, pausedMs = 0 }: Load): number {
  const outbox = new Outbox();
  const atMember: number[] = [];
  let answered = 0;
  let room = 0;
  const late = (operation: Operation) => operationTimeoutError(operation, undefined);
  for (let nowMs = 0; nowMs < SECONDS * 1_000; nowMs++) {
    for (let i = 0; i < askedInMs; i++) {
      const message = { id: 0, seq: 0, timeoutMs: 0 };
      const parseResponse = () => void (nowMs >= SECONDS * 500 && answered++);
      const operation = new Operation<unknown>(
        { message, isWrite, bytes: 10, parseResponse },
        TIMEOUT_MS,
      );
      operation.createPromise().catch(() => undefined);
      if (!outbox.isFull) outbox.add(operation, nowMs);
    }
    outbox.expire(nowMs, late);
    room = nowMs < pausedMs ? 0 : Math.min(room + answeredInMs, answeredInMs + 1);
    for (; room >= 1 && atMember.length > 0; room--) {
      const operation = outbox.takeInFlight(atMember.shift()!, nowMs);
      if (operation !== undefined) outbox.settle(operation, {} as never);
    }
    outbox.shedLateOperations(nowMs, late);
    while (outbox.hasNext(true))
      for (const { id } of outbox.takeFrame({ nowMs, canWrite: true })) atMember.push(id);
  }
  return answered / (SECONDS * 500 * answeredInMs);
}

describe.each([true, false])('under overload (writes: %s)', (isWrite) => {
  test.each([
    ['slightly more than the member can handle', { askedInMs: 3, answeredInMs: 2 }],
    ['ten times what the member can handle', { askedInMs: 10, answeredInMs: 1 }],
    ['more slow requests than the member can handle', { askedInMs: 2, answeredInMs: 0.2 }],
    ['nearly the full capacity after a long pause of the member', { askedInMs: 2, answeredInMs: 2.2, pausedMs: 1_500 }],
  ])('a client that sends %s still gets timely responses', (_name, load) => {
    expect(shareInTime({ isWrite, ...load })).toBeGreaterThan(0.5);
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
  const late = (operation: Operation) => operationTimeoutError(operation, undefined);
  for (let nowMs = 0; !outbox.isEmpty; nowMs += 300) {
    outbox.expire(nowMs, late);
    outbox.shedLateOperations(nowMs, late);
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
function failuresOf(
  timeoutsAt: (nowMs: number) => readonly number[],
  answeredAtMs: (sentAtMs: number) => number,
): number {
  const outbox = new Outbox();
  const atMember: { readonly id: number; readonly dueMs: number }[] = [];
  let failures = 0;
  const late = (operation: Operation) => {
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
    while (atMember.length > 0 && atMember[0]!.dueMs <= nowMs)
      outbox.settle(outbox.takeInFlight(atMember.shift()!.id, nowMs)!, {} as never);
    outbox.expire(nowMs, late);
    outbox.shedLateOperations(nowMs, late);
    while (outbox.hasNext(true))
      for (const { id } of outbox.takeFrame({ nowMs, canWrite: true }))
        atMember.push({ id, dueMs: answeredAtMs(nowMs) });
  }
  return failures;
}

describe('load shedding spares calls that would complete in time', () => {
  const untilMs = SECONDS * 1_000 - TIMEOUT_MS;

  test('no call is shed because of a high round-trip time to the member', () => {
    const often = (nowMs: number) => (nowMs < untilMs ? [TIMEOUT_MS, TIMEOUT_MS] : []);
    expect(failuresOf(often, (sentAtMs) => sentAtMs + 300)).toBe(0);
  });

  test('no call is shed because earlier calls were delayed by a leader election', () => {
    const often = (nowMs: number) => (nowMs < untilMs ? Array(6).fill(TIMEOUT_MS) : []);
    const isOut = (nowMs: number) => nowMs >= 1_000 && nowMs < 1_850;
    expect(failuresOf(often, (sentAtMs) => (isOut(sentAtMs) ? 1_850 : sentAtMs + 2))).toBe(0);
  });

  test('no call is shed because of one slow call that preceded an idle period', () => {
    const timeouts = new Map([
      [0, [5_000]],
      [3_000, [500, 5_000]],
    ]);
    const answeredAtMs = (sentAtMs: number) => Math.max(900, sentAtMs + 2);
    expect(failuresOf((nowMs) => timeouts.get(nowMs) ?? [], answeredAtMs)).toBe(0);
  });
});
