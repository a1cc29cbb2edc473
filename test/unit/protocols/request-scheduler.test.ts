/**
 * Checks that hundreds of calls that arrive in one event-loop iteration do not block the loop, and
 * that none is lost or reordered.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { beforeEach, expect, it, vi } from 'vitest';
import { CLIENT_WORK_SLICE_MS_MAX } from '../../../src/common/model/limits.js';
import { RequestScheduler } from '../../../src/protocols/request-scheduler.js';
import { useVirtualTimers, virtualTime } from '../../support/time/virtual-timers.js';

beforeEach(useVirtualTimers);

const CALLS = 100;

function simulateWork(ms: number): void {
  vi.advanceTimersByTime(ms);
}

it('the request scheduler starts calls in order, and spends only a few milliseconds on them per event-loop iteration', async () => {
  const scheduler = new RequestScheduler(virtualTime);
  const started: number[] = [];
  const submit = (call: number) =>
    scheduler.add('token:ann', () => {
      simulateWork(0.5);
      started.push(call);
    });
  for (let call = 0; call < CALLS; call++) submit(call);
  const startedImmediately = started.length;
  expect(startedImmediately).toBeGreaterThan(0);
  // A call that arrives later must wait behind the queued ones.
  submit(CALLS);
  let maxPerIteration = 0;
  while (started.length <= CALLS) {
    const startedBefore = started.length;
    await nextTurn();
    maxPerIteration = Math.max(maxPerIteration, started.length - startedBefore);
  }
  const perIterationLimit = CLIENT_WORK_SLICE_MS_MAX / 0.5;
  expect(Math.max(startedImmediately, maxPerIteration)).toBeLessThanOrEqual(perIterationLimit);
  expect(started).toEqual(Array.from({ length: CALLS + 1 }, (_, call) => call));
});

it('the request scheduler starts a single call immediately', async () => {
  const scheduler = new RequestScheduler(virtualTime);
  for (let iteration = 0; iteration < 3; iteration++) {
    let hasStarted = false;
    scheduler.add('token:ann', () => {
      hasStarted = true;
    });
    expect(hasStarted).toBe(true);
    await nextTurn();
  }
});

it('the request scheduler starts the only call of one client ahead of the 100-call backlog of another', async () => {
  const scheduler = new RequestScheduler(virtualTime);
  const started: string[] = [];
  const add = (quotaKey: string) =>
    scheduler.add(quotaKey, () => {
      simulateWork(0.5);
      started.push(quotaKey);
    });
  for (let call = 0; call < CALLS; call++) add('token:greedy');
  const startedImmediately = started.length;
  add('token:ann');
  while (!started.includes('token:ann')) await nextTurn();
  expect(started.indexOf('token:ann') - startedImmediately).toBeLessThanOrEqual(1);
  while (started.length <= CALLS) await nextTurn();
});
