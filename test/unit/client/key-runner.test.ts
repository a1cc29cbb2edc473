/** Tests how the SDK restarts, stops and reports the functions of a group's keys. */
import { expect, test } from 'vitest';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import type { GroupKey, OwnedKey } from '../../../src/client/index.js';
import { Holders } from '../../../src/client/recipes/holders.js';
import { KeyRunner } from '../../../src/client/recipes/key-runner.js';
import { TestTime } from '../../support/client/test-time.js';

const MOVED = new Error('moved');
const ignore = (): void => {};

function setUp(fn: (owned: OwnedKey<GroupKey>) => unknown) {
  const time = new TestTime();
  const warnings: string[] = [];
  const log = { ...NOOP_LOGGER, warn: (_: object, text: string) => void warnings.push(text) };
  const random = { below: (bound: number) => bound - 1 };
  const runner = new KeyRunner({ time, log, random, holders: new Holders(time) }, '/g', fn);
  return { time, warnings, runner };
}

test('the delay after a failure doubles, and starts over once a call has lasted', async () => {
  const callsMs: number[] = [];
  const { time, runner } = setUp(async () => {
    callsMs.push(time.nowMs());
    if (callsMs.length === 4) await new Promise<void>((resolve) => time.after(31_000, resolve));
    throw new Error('a bad record');
  });
  const run = runner.start('a', 1, ignore);
  await time.advance(31_000);
  expect(runner.failing).toEqual([{ key: 'a', error: 'a bad record' }]);
  await time.advance(1_000);
  expect(runner.failing).toEqual([]);
  await time.advance(700);
  expect(callsMs.slice(1).map((ms, i) => ms - callsMs[i]!)).toEqual([200, 400, 800, 31_200]);
  run.abort(MOVED);
  await run.ended;
  expect(runner.failing).toEqual([]);
});

test('one warning names the keys that have not returned 10 s after their abort', async () => {
  const { time, warnings, runner } = setUp(({ key, stopped }) =>
    key === 'prompt' ? stopped : new Promise(ignore),
  );
  const runs = ['prompt', 'a', 'b', 'running'].map((key) => runner.start(key, 1, ignore));
  await time.advance(0);
  for (const run of runs.slice(0, 3)) run.abort(MOVED);
  await time.advance(9_999);
  expect(warnings).toEqual([]);
  await time.advance(60_000);
  expect(warnings).toEqual([expect.stringContaining('the function of a, b has not returned')]);
});

test('a key starts again only when its earlier function has returned', async () => {
  const tokens: number[] = [];
  const first = Promise.withResolvers<void>();
  const { time, runner } = setUp(({ fencingToken }) => tokens.push(fencingToken) && first.promise);
  const lost = runner.start(7, 1, ignore);
  await time.advance(0);
  lost.abort(MOVED);
  const skipped = runner.start('7', 2, ignore);
  skipped.abort(MOVED);
  await skipped.ended;
  runner.start(7, 3, ignore);
  await time.advance(1_000);
  expect(tokens).toEqual([1]);
  first.resolve();
  await time.advance(0);
  expect(tokens).toEqual([1, 3]);
});

test('a session that has expired by the clock shows in the signal, and prevents a restart', async () => {
  let isExpired = false;
  const calls: OwnedKey<GroupKey>[] = [];
  const { time, runner } = setUp((owned) => {
    calls.push(owned);
    return owned.key === 'fails' ? Promise.reject(new Error('once')) : owned.stopped;
  });
  for (const key of ['runs', 'fails']) {
    const run = runner.start(key, 1, () => isExpired && run.abort(MOVED));
  }
  await time.advance(0);
  isExpired = true;
  expect(calls[0]!.signal.reason).toBe(MOVED);
  await time.advance(1_000);
  expect(calls).toHaveLength(2);
});
