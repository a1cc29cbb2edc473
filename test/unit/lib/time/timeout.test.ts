/**
 * Tests the wait helpers: they return on time and leave no timer behind. Uses timers that the test
 * fires by hand.
 */
import { expect, test } from 'vitest';
import { sleep, withTimeout } from '../../../../src/lib/time/timeout.js';

class Timers {
  readonly rings = new Set<() => void>();

  every(_ms: number, ring: () => void): () => void {
    this.rings.add(ring);
    return () => void this.rings.delete(ring);
  }

  ring(): void {
    for (const ring of this.rings) ring();
  }
}

test('a pause ends on its timer or on abort, even with an already aborted signal, and leaks no timer', async () => {
  const timers = new Timers();
  const signal = new AbortController();
  const paused = [sleep(timers, 1), sleep(timers, 1, signal.signal)];
  timers.ring();
  await Promise.all(paused);
  const ended = sleep(timers, 1, signal.signal);
  signal.abort();
  await ended;
  await sleep(timers, 1, signal.signal);
  expect(timers.rings.size).toBe(0);
});

test('a bounded wait returns the result of the work, or undefined once the timeout fires', async () => {
  const timers = new Timers();
  expect(await withTimeout(timers, 1, Promise.resolve('done'))).toBe('done');
  await expect(withTimeout(timers, 1, Promise.reject(new Error('failed')))).rejects.toThrow(
    'failed',
  );
  const never = withTimeout(timers, 1, new Promise(() => {}));
  timers.ring();
  expect(await never).toBeUndefined();
  let fail = (_: Error): void => {};
  const work = new Promise((_, reject) => {
    fail = reject;
  });
  const late = withTimeout(timers, 1, work);
  timers.ring();
  fail(new Error('too late to matter'));
  expect(await late).toBeUndefined();
  expect(timers.rings.size).toBe(0);
});
