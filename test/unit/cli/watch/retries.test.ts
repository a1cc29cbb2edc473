import { expect, test } from 'vitest';
import { runWithRetries } from '../../../../src/cli/commands/watch/retries.js';
import { settle, TestTime } from '../../../support/client/test-time.js';

/** Starts the loop with the value "a". A run fails while `isFailing` is set. */
async function start() {
  const [time, abort] = [new TestTime(), new AbortController()];
  const state = { runs: [] as string[], isFailing: true };
  let deliver = (_: IteratorResult<string>): void => {};
  const values = {
    next: () => new Promise<IteratorResult<string>>((resolve) => (deliver = resolve)),
  };
  const done = runWithRetries(values, { time, signal: abort.signal }, async (value) => {
    state.runs.push(value);
    return state.isFailing ? 'failed' : 'succeeded';
  });
  const send = (value: string) => {
    deliver({ value });
    return settle();
  };
  const stop = () => {
    abort.abort();
    deliver({ done: true, value: undefined });
    return done;
  };
  await send('a');
  return { time, state, send, stop };
}

test('a failed run is repeated after doubling delays of up to a minute', async () => {
  const { time, state } = await start();
  for (const [i, seconds] of [1, 2, 4, 8, 16, 32, 60, 60].entries()) {
    await time.advance(seconds * 1_000 - 1);
    expect(state.runs).toHaveLength(i + 1);
    await time.advance(1);
    expect(state.runs).toHaveLength(i + 2);
  }
});

test('a success ends the retries, and no later value is lost', async () => {
  const { time, state, send } = await start();
  state.isFailing = false;
  await time.advance(600_000);
  await send('b');
  expect(state.runs).toEqual(['a', 'a', 'b']);
});

test('the next value replaces a failed one at once', async () => {
  const { time, state, send } = await start();
  state.isFailing = false;
  await send('b');
  await time.advance(600_000);
  expect(state.runs).toEqual(['a', 'b']);
});

test('a stop does not wait for the next retry', async () => {
  const { state, stop } = await start();
  await stop();
  expect(state.runs).toEqual(['a']);
});
