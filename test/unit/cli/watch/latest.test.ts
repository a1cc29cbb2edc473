import { beforeEach, expect, it, vi } from 'vitest';
import { coalesceLatest, type LatestValue } from '../../../../src/cli/commands/watch/hooks.js';
import {
  advanceUntilSettled,
  useVirtualTimers,
  virtualTime,
} from '../../../support/time/virtual-timers.js';

beforeEach(useVirtualTimers);

/**
 * An async iterable whose values the test pushes. `undefined` ends it, and an Error makes it throw.
 */
class ManualSource implements AsyncIterable<number> {
  readonly #values: (number | Error | undefined)[] = [];
  #wake: () => void = () => {};

  push(...values: (number | Error | undefined)[]): void {
    this.#values.push(...values);
    this.#wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<number> {
    for (;;) {
      while (this.#values.length === 0) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
      const value = this.#values.shift();
      if (value === undefined) return;
      if (value instanceof Error) throw value;
      yield value;
    }
  }
}

const yieldToEventLoop = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

it('a coalescing stream yields each value separately when the consumer keeps up', async () => {
  const source = new ManualSource();
  const latest = coalesceLatest([source], 0);
  source.push(1);
  expect((await advanceUntilSettled(latest.next())).value).toEqual({ value: 1, isMerged: false });
  source.push(2);
  expect((await advanceUntilSettled(latest.next())).value).toEqual({ value: 2, isMerged: false });
});

it('a coalescing stream yields only the newest of the values that arrive while the consumer is busy', async () => {
  const source = new ManualSource();
  const latest = coalesceLatest([source], 0);
  source.push(1);
  await advanceUntilSettled(latest.next());
  source.push(2, 3, 4);
  await yieldToEventLoop();
  expect((await advanceUntilSettled(latest.next())).value).toEqual({ value: 4, isMerged: true });
  source.push(5);
  expect((await advanceUntilSettled(latest.next())).value).toEqual({ value: 5, isMerged: false });
});

it('a coalescing stream debounces every value except the first', async () => {
  const source = new ManualSource();
  const latest = coalesceLatest([source], 40);
  source.push(1);
  expect((await advanceUntilSettled(latest.next())).value).toEqual({ value: 1, isMerged: false });
  const next = latest.next();
  for (let i = 2; i <= 5; i++) {
    source.push(i);
    await vi.advanceTimersByTimeAsync(5);
  }
  expect((await advanceUntilSettled(next)).value).toEqual({ value: 5, isMerged: true });
});

it('a coalescing stream limits the debounce delay when values arrive continuously', async () => {
  const source = new ManualSource();
  const latest = coalesceLatest([source], 20);
  source.push(0);
  await advanceUntilSettled(latest.next());
  let count = 0;
  const stop = virtualTime.every(5, () => source.push(++count));
  const { value } = await advanceUntilSettled(latest.next()).finally(stop);
  expect((value as LatestValue<number>).value).toBeGreaterThan(1);
});

it('a coalescing stream yields its pending value when its source ends, and then ends', async () => {
  const source = new ManualSource();
  source.push(1, 2, undefined);
  const updates: LatestValue<number>[] = [];
  const read = async () => {
    for await (const update of coalesceLatest([source], 0)) updates.push(update);
  };
  await advanceUntilSettled(read());
  expect(updates.at(-1)?.value).toBe(2);
});

it('a coalescing stream rejects when its source throws', async () => {
  const source = new ManualSource();
  const latest = coalesceLatest([source], 0);
  source.push(1);
  await advanceUntilSettled(latest.next());
  source.push(new Error('gone'));
  await expect(advanceUntilSettled(latest.next())).rejects.toThrow('gone');
});

it('a coalescing stream holds back a partly applied change, and yields only the completed state', async () => {
  const source = new ManualSource();
  const latest = coalesceLatest([source], 0, (value) => value % 10 === 0);
  source.push(8, 9, 10);
  expect((await advanceUntilSettled(latest.next())).value).toEqual({ value: 10, isMerged: true });
  const next = latest.next();
  source.push(19);
  await yieldToEventLoop();
  source.push(20, undefined);
  expect((await advanceUntilSettled(next)).value).toEqual({ value: 20, isMerged: true });
  expect((await advanceUntilSettled(latest.next())).done).toBe(true);
});
