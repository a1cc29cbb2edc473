/**
 * Checks that hundreds of calls that arrive in one event-loop iteration do not block the loop, and
 * that none is lost or reordered.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { beforeEach, expect, it, vi } from 'vitest';
import { CLIENT_WORK_SLICE_MS_MAX } from '../../../src/model/limits.js';
import { RequestScheduler } from '../../../src/protocols/request-scheduler.js';
import { useVirtualTimers, virtualTime } from '../../support/virtual-timers.js';

beforeEach(useVirtualTimers);

const CALLS = 100;

function work(ms: number): void {
  vi.advanceTimersByTime(ms);
}

it('the request scheduler starts only a few milliseconds of calls per event-loop iteration, all in order', async () => {
  const beginnings = new RequestScheduler(virtualTime);
  const begun: number[] = [];
  const begin = (call: number) =>
    beginnings.add('token:ann', () => {
      work(0.5);
      begun.push(call);
    });
  for (let call = 0; call < CALLS; call++) begin(call);
  const atOnce = begun.length;
  expect(atOnce).toBeGreaterThan(0);
  // A call that arrives later must wait behind the queued ones.
  begin(CALLS);
  let most = 0;
  while (begun.length <= CALLS) {
    const before = begun.length;
    await nextTurn();
    most = Math.max(most, begun.length - before);
  }
  const perTurnMax = CLIENT_WORK_SLICE_MS_MAX / 0.5;
  expect(Math.max(atOnce, most)).toBeLessThanOrEqual(perTurnMax);
  expect(begun).toEqual(Array.from({ length: CALLS + 1 }, (_, call) => call));
});

it('the request scheduler starts a single call immediately', async () => {
  const beginnings = new RequestScheduler(virtualTime);
  for (let turn = 0; turn < 3; turn++) {
    let hasBegun = false;
    beginnings.add('token:ann', () => {
      hasBegun = true;
    });
    expect(hasBegun).toBe(true);
    await nextTurn();
  }
});

it('the request scheduler starts the only call of one client ahead of the 100-call backlog of another', async () => {
  const beginnings = new RequestScheduler(virtualTime);
  const begun: string[] = [];
  const add = (holder: string) =>
    beginnings.add(holder, () => {
      work(0.5);
      begun.push(holder);
    });
  for (let call = 0; call < CALLS; call++) add('token:greedy');
  const atOnce = begun.length;
  add('token:ann');
  while (!begun.includes('token:ann')) await nextTurn();
  expect(begun.indexOf('token:ann') - atOnce).toBeLessThanOrEqual(1);
  while (begun.length <= CALLS) await nextTurn();
});
