import { expect, test } from 'vitest';
import { FastForwardClock } from '../../support/time/fast-forward-clock.js';

const HOUR_MS = 3_600_000;

test('FastForwardClock.advance fires due timers in order, and skips cancelled and later ones', async () => {
  const time = new FastForwardClock();
  const fired: string[] = [];
  time.after(5 * HOUR_MS, () => fired.push('later'));
  time.after(3 * HOUR_MS, () => fired.push('once'));
  time.after(HOUR_MS, () => fired.push('cancelled'))();
  const cancel = time.every(2 * HOUR_MS, () => fired.push('repeating'));
  await time.advance(4.5 * HOUR_MS);
  cancel();
  expect(fired).toEqual(['repeating', 'once', 'repeating']);
});

test('FastForwardClock.advance moves both monotonic and wall-clock time', async () => {
  const time = new FastForwardClock();
  const [nowMs, wallMs] = [time.nowMs(), time.wallMs()];
  await time.advance(HOUR_MS);
  expect(time.nowMs()).toBeGreaterThanOrEqual(nowMs + HOUR_MS);
  expect(time.wallMs()).toBeGreaterThanOrEqual(wallMs + HOUR_MS);
});

test('FastForwardClock timers still fire in real time after an advance', async () => {
  const time = new FastForwardClock();
  let hasFired = false;
  time.after(HOUR_MS, () => {
    hasFired = true;
  });
  await time.advance(HOUR_MS - 1);
  await expect.poll(() => hasFired).toBe(true);
});
