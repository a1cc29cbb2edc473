/**
 * Tests that the leader's timestamps never go backwards and never stall, however the wall clock is
 * changed.
 */
import { expect, it } from 'vitest';
import { MonotonicTimestamps } from '../../../src/server/leader/leading.js';

function begin(applied = 0) {
  const clock = { now: 5_000, wall: 1_000_000, nowMs: () => clock.now, wallMs: () => clock.wall };
  const state = { applied };
  const stamps = new MonotonicTimestamps(clock, () => state.applied);
  const pass = (ms: number) => {
    clock.now += ms;
    clock.wall += ms;
    state.applied = stamps.next();
    return state.applied;
  };
  return { clock, state, pass };
}

it('leader timestamps follow the wall clock', () => {
  const { pass } = begin();
  expect([pass(0), pass(10), pass(5_000)]).toEqual([1_000_000, 1_000_010, 1_005_010]);
});

it('after the wall clock is set back, timestamps advance at half speed until it catches up', () => {
  const { clock, pass } = begin();
  pass(0);
  clock.wall -= 60_000;
  expect([pass(0), pass(10_000), pass(10_000)]).toEqual([1_000_000, 1_005_000, 1_010_000]);
  expect(pass(100_000)).toBe(1_060_000);
  expect(pass(10_000)).toBe(1_070_000);
});

it('timestamps are whole milliseconds and still advance when requested every millisecond', () => {
  const { clock, pass } = begin();
  pass(0);
  clock.wall -= 60_000;
  expect([pass(1), pass(1), pass(1), pass(1)]).toEqual([
    1_000_000, 1_000_001, 1_000_001, 1_000_002,
  ]);
});

it('timestamps continue from those of a previous leader whose clock was ahead', () => {
  const { state, pass } = begin(1_030_000);
  expect([pass(0), pass(1_000), pass(1_000)]).toEqual([1_030_000, 1_030_500, 1_031_000]);
  state.applied = 1_050_000;
  expect(pass(10_000)).toBe(1_050_000);
});
