/** Tests that the handover of roles and the close of the client share one timeout. */
import { expect, test } from 'vitest';
import { Holders } from '../../../src/client/recipes/holders.js';
import { DRAIN_WAIT_MS_MIN } from '../../../src/common/model/limits.js';
import { TestTime } from '../../support/client/test-time.js';

const TIMEOUT_MS = 7_000;

test.each([
  { roleMs: 1_000, portMs: 1_000 },
  { roleMs: 60_000, portMs: TIMEOUT_MS / 2 },
])('a role that stops in $roleMs ms does not prolong a shutdown', async ({ roleMs, portMs }) => {
  const time = new TestTime();
  const holders = new Holders(time);
  const runFor = (ms: number) =>
    holders.run({ abort() {} }, () => new Promise<void>((resolve) => time.after(ms, resolve)));
  holders.handovers.track(runFor(roleMs));
  void runFor(60_000);
  const startedAtMs = time.nowMs();
  const stepsMs: number[] = [];
  const shutDown = async (): Promise<void> => {
    holders.handovers.begin();
    await holders.handovers.waitUntilDone(TIMEOUT_MS);
    stepsMs.push(time.nowMs() - startedAtMs - DRAIN_WAIT_MS_MIN);
    await holders.stop(TIMEOUT_MS, true);
    stepsMs.push(time.nowMs() - startedAtMs - DRAIN_WAIT_MS_MIN);
  };
  await Promise.all([shutDown(), time.advance(3 * TIMEOUT_MS)]);
  expect(stepsMs).toEqual([portMs, TIMEOUT_MS]);
});
