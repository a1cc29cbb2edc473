/** Tests the three states of the circuit breaker, with examples and against a reference model. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { BreakerConfig } from '../../../../src/client/balancers/config.js';
import { CircuitBreaker } from '../../../../src/client/health/circuit-breaker.js';
import { BreakerModel, type ModelCall } from './breaker-model.js';
import { BREAKER_OPTIONS, MAX_RANDOM, MIN_RANDOM } from './fixtures.js';

function createBreaker(
  overrides: Partial<BreakerConfig> = {},
  random = MAX_RANDOM,
): CircuitBreaker {
  return new CircuitBreaker({ ...BREAKER_OPTIONS, ...overrides }, random);
}

function fail(target: CircuitBreaker, times: number, atMs: number): void {
  for (let i = 0; i < times; i++) if (target.begin(atMs)) target.end('error', 0, atMs);
}

/** Reports failures until the breaker opens, then advances time until it is half-open. */
function tripAndAwaitHalfOpen(
  target: CircuitBreaker,
  nowMs: number,
): { openMs: number; untilMs: number } {
  for (let i = 0; i < 9 && target.state !== 'OPEN'; i++) fail(target, 1, nowMs);
  expect(target.state).toBe('OPEN');
  const untilMs = target.nextDueMs();
  expect(target.tick(untilMs - 0.5)).toBeUndefined();
  expect(target.tick(untilMs)?.state).toBe('HALF_OPEN');
  return { openMs: untilMs - nowMs, untilMs };
}

describe('a closed breaker', () => {
  test('a breaker opens after consecutive failures, and a success resets the count', () => {
    const target = createBreaker({ consecutiveFailures: 3, minCalls: 1_000 });
    fail(target, 2, 0);
    target.end('ok', 0, 0);
    fail(target, 2, 0);
    expect(target.state).toBe('CLOSED');
    const change = target.end('error', 0, 0);
    expect(change?.state).toBe('OPEN');
    expect(change?.reason).toMatchInlineSnapshot(`"3 consecutive failures"`);
    expect(target.begin(0)).toBe(false);
  });

  test('a breaker opens at the failure rate threshold once it has seen the minimum number of calls', () => {
    const target = createBreaker();
    for (let i = 0; i < 10; i++) target.end('ok', 0, i);
    for (let i = 0; i < 9; i++) expect(target.end('error', 0, i)).toBeUndefined();
    const change = target.end('error', 0, 20);
    expect(change?.state).toBe('OPEN');
    expect(change?.reason).toMatchInlineSnapshot(`"50% of 20 calls failed"`);
  });

  test('a breaker ignores failures that are older than its sliding window', () => {
    const target = createBreaker();
    fail(target, 19, 0);
    fail(target, 1, 10_000);
    expect(target.state).toBe('CLOSED');
  });

  test('a breaker opens at the slow-call rate threshold only if slowMs is set', () => {
    const target = createBreaker({ slowMs: 100, slowPercent: 80, minCalls: 10 });
    for (let i = 0; i < 2; i++) target.end('ok', 99, 200);
    for (let i = 0; i < 7; i++) expect(target.end('ok', 100, 200)).toBeUndefined();
    expect(target.end('ok', 100, 200)?.reason).toMatchInlineSnapshot(`"80% of 10 calls were slow"`);
    const breakerWithoutSlowLimit = createBreaker({ minCalls: 1 });
    expect(breakerWithoutSlowLimit.end('ok', 1e9, 1e9)).toBeUndefined();
  });
});

describe('an open breaker', () => {
  test('a breaker stays open for a jittered 50% to 100% of openMs', () => {
    for (const [random, openMs] of [
      [MIN_RANDOM, 2_500],
      [MAX_RANDOM, 5_000],
    ] as const) {
      const target = createBreaker({ consecutiveFailures: 1 }, random);
      expect(tripAndAwaitHalfOpen(target, 1_000).openMs).toBe(openMs);
    }
  });

  test('a breaker doubles its open duration each time it reopens, up to the maximum', () => {
    const target = createBreaker({ consecutiveFailures: 1, maxOpenMs: 18_000 });
    let nowMs = 0;
    const times: number[] = [];
    for (let i = 0; i < 5; i++) {
      const { openMs, untilMs } = tripAndAwaitHalfOpen(target, nowMs);
      times.push(openMs);
      nowMs = untilMs;
    }
    expect(times).toEqual([5_000, 10_000, 18_000, 18_000, 18_000]);
  });

  test('a breaker resets its backoff only after it has been closed for the maximum open duration', () => {
    const target = createBreaker({ consecutiveFailures: 1, probes: 1, maxOpenMs: 60_000 });
    const close = (atMs: number): void => {
      target.begin(atMs);
      expect(target.end('ok', 0, atMs)?.state).toBe('CLOSED');
    };
    const first = tripAndAwaitHalfOpen(target, 0);
    close(first.untilMs);
    const second = tripAndAwaitHalfOpen(target, first.untilMs + 59_999);
    expect(second.openMs).toBe(10_000);
    close(second.untilMs);
    expect(tripAndAwaitHalfOpen(target, second.untilMs + 60_000).openMs).toBe(5_000);
  });

  test('an open breaker ignores the results of calls that end while it is open', () => {
    const target = createBreaker({ consecutiveFailures: 1 });
    fail(target, 1, 0);
    const dueMs = target.nextDueMs();
    expect(target.end('error', 5, 10)).toBeUndefined();
    expect(target.end('ok', 5, 10)).toBeUndefined();
    expect([target.state, target.nextDueMs()]).toEqual(['OPEN', dueMs]);
  });
});

describe('a half-open breaker', () => {
  function createHalfOpenBreaker(overrides: Partial<BreakerConfig> = {}): {
    target: CircuitBreaker;
    nowMs: number;
  } {
    const target = createBreaker({ consecutiveFailures: 1, ...overrides });
    return { target, nowMs: tripAndAwaitHalfOpen(target, 0).untilMs };
  }

  test('a half-open breaker admits a limited number of probes, and closes after that many successes', () => {
    const { target, nowMs } = createHalfOpenBreaker();
    expect([1, 2, 3, 4].map(() => target.begin(nowMs))).toEqual([true, true, true, false]);
    expect(target.end('ok', 10, nowMs + 10)).toBeUndefined();
    expect(target.begin(nowMs + 10)).toBe(true);
    expect(target.end('ok', 20, nowMs + 20)).toBeUndefined();
    expect(target.end('ok', 30, nowMs + 30)?.state).toBe('CLOSED');
    expect(target.nextDueMs()).toBe(Number.POSITIVE_INFINITY);
  });

  test('a breaker resets its count of successful probes each time it becomes half-open', () => {
    const { target, nowMs } = createHalfOpenBreaker({ probes: 2 });
    target.begin(nowMs);
    target.end('ok', 0, nowMs);
    const reopened = tripAndAwaitHalfOpen(target, nowMs);
    target.begin(reopened.untilMs);
    expect(target.end('ok', 0, reopened.untilMs)).toBeUndefined();
  });

  test('a half-open breaker reopens after one failed probe, or one slow probe if slowMs is set', () => {
    const failed = createHalfOpenBreaker();
    failed.target.begin(failed.nowMs);
    expect(failed.target.end('error', 1, failed.nowMs + 1)?.state).toBe('OPEN');
    const slow = createHalfOpenBreaker({ slowMs: 50 });
    slow.target.begin(slow.nowMs);
    expect(slow.target.end('ok', 50, slow.nowMs + 50)?.state).toBe('OPEN');
  });

  test('a half-open breaker frees the slot of a cancelled probe', () => {
    const { target, nowMs } = createHalfOpenBreaker({ probes: 1 });
    target.begin(nowMs);
    expect(target.begin(nowMs)).toBe(false);
    target.cancel(5, nowMs + 5);
    expect(target.begin(nowMs + 5)).toBe(true);
  });

  test('a half-open breaker allows another trial call once a pending one has run for openMs', () => {
    const { target, nowMs } = createHalfOpenBreaker({ probes: 1 });
    target.begin(nowMs);
    expect(target.begin(nowMs + 4_999)).toBe(false);
    expect(target.begin(nowMs + 5_000)).toBe(true);
    expect(target.begin(nowMs + 5_001)).toBe(false);
  });

  test('a half-open breaker ignores results and cancellations of calls that began before it opened', () => {
    const { target, nowMs } = createHalfOpenBreaker({ probes: 1 });
    expect(target.begin(nowMs)).toBe(true);
    const beganMs = -1;
    for (const result of ['ok', 'error'] as const) {
      expect(target.end(result, nowMs + 5 - beganMs, nowMs + 5)).toBeUndefined();
    }
    target.cancel(nowMs + 5 - beganMs, nowMs + 5);
    expect([target.state, target.begin(nowMs + 5)]).toEqual(['HALF_OPEN', false]);
  });

  test('a breaker that has just closed ignores failures of calls that began before it opened', () => {
    const { target, nowMs } = createHalfOpenBreaker({ probes: 1 });
    target.begin(nowMs);
    target.end('ok', 1, nowMs + 1);
    expect(target.end('error', nowMs + 2, nowMs + 2)).toBeUndefined();
    expect(target.end('error', 1, nowMs + 3)?.state).toBe('OPEN');
  });

  test('a breaker resets its failure counts when it closes', () => {
    const { target, nowMs } = createHalfOpenBreaker({
      consecutiveFailures: 3,
      minCalls: 4,
      probes: 1,
    });
    target.begin(nowMs);
    expect(target.end('ok', 0, nowMs)?.state).toBe('CLOSED');
    fail(target, 2, nowMs);
    expect(target.state).toBe('CLOSED');
    fail(target, 1, nowMs);
    expect(target.state).toBe('OPEN');
    const rateBased = createHalfOpenBreaker({ minCalls: 4, probes: 1 });
    rateBased.target.reconfigure({ ...BREAKER_OPTIONS, minCalls: 4, probes: 1 });
    rateBased.target.begin(rateBased.nowMs);
    rateBased.target.end('ok', 0, rateBased.nowMs);
    fail(rateBased.target, 3, rateBased.nowMs);
    expect(rateBased.target.state).toBe('CLOSED');
    fail(rateBased.target, 1, rateBased.nowMs);
    expect(rateBased.target.state).toBe('OPEN');
  });

  test('a half-open breaker recognizes its probes despite floating-point rounding of timestamps', () => {
    const { target, nowMs } = createHalfOpenBreaker({ probes: 1 });
    const beganMs = nowMs + 0.1 + 0.2;
    target.begin(beganMs);
    const endMs = beganMs + 1 / 3;
    expect(target.end('ok', endMs - beganMs, endMs)?.state).toBe('CLOSED');
  });
});

test('a breaker keeps its state when it is reconfigured', () => {
  const target = createBreaker({ consecutiveFailures: 1 });
  fail(target, 1, 0);
  target.reconfigure({ ...BREAKER_OPTIONS, windowMs: 500, probes: 1 });
  expect(target.state).toBe('OPEN');
  target.tick(target.nextDueMs());
  expect([target.begin(6_000), target.begin(6_000)]).toEqual([true, false]);
});

/** All times are multiples of this tick, so that the model needs no rounding. */
const TICK_MS = 5;
const stepArbitrary = fc.record({
  elapsedTicks: fc.oneof({ weight: 6, arbitrary: fc.nat(4) }, fc.nat(40)),
  action: fc.constantFrom('begin', 'begin', 'end', 'end', 'cancel' as const),
  callIndex: fc.nat(20),
  fails: fc.constantFrom(true, false, false),
});
const optionsArbitrary = fc.record({
  consecutiveFailures: fc.constantFrom(0, 2, 4),
  windowMs: fc.constantFrom(100, 400),
  minCalls: fc.integer({ min: 1, max: 6 }),
  failurePercent: fc.constantFrom(1, 50, 100),
  slowMs: fc.constantFrom(20, Number.POSITIVE_INFINITY),
  slowPercent: fc.constantFrom(30, 100),
  openMs: fc.constantFrom(20, 50),
  maxOpenMs: fc.constantFrom(60, 500),
  probes: fc.integer({ min: 1, max: 3 }),
});

test('the circuit breaker matches its reference model under random operations', async () => {
  await fc.assert(
    fc.property(
      optionsArbitrary,
      fc.array(stepArbitrary, { minLength: 100, maxLength: 200 }),
      (options, steps) => {
        const target = new CircuitBreaker(options, MIN_RANDOM);
        const model = new BreakerModel(options);
        const inFlight: ModelCall[] = [];
        let nowMs = 0;
        for (const { elapsedTicks, action, callIndex, fails } of steps) {
          nowMs += elapsedTicks * TICK_MS;
          expect(target.tick(nowMs)?.state).toBe(model.advanceTo(nowMs));
          if (action === 'begin') {
            const call = model.begin(nowMs);
            expect(target.begin(nowMs)).toBe(call !== undefined);
            if (call !== undefined) inFlight.push(call);
          } else if (inFlight.length > 0) {
            const [call] = inFlight.splice(callIndex % inFlight.length, 1);
            const latencyMs = nowMs - call!.beganMs;
            if (action === 'cancel') {
              target.cancel(latencyMs, nowMs);
              model.cancel(call!);
            } else {
              const change = target.end(fails ? 'error' : 'ok', latencyMs, nowMs);
              expect(change?.state).toBe(model.end(call!, fails, nowMs));
            }
          }
          expect(target.state).toBe(model.state);
        }
      },
    ),
  );
});
