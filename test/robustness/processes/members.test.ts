/**
 * Member crash and hang tests that are too slow for the default test run: all members at once in
 * random order, crash loops, kills at arbitrary system calls, several members at a time, and a
 * one-minute suspension.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Rig } from '../../support/rig.js';
import { lostSessions, runFaultScenario, startRig } from '../../support/rig-row.js';
import { injectFaultFromStart, straceSkipReason } from '../../support/strace.js';

function shuffled(rig: Rig): string[] {
  return rig.names
    .map((name) => ({ name, at: rig.random() }))
    .sort((a, b) => a.at - b.at)
    .map(({ name }) => name);
}

test('A2 client histories stay consistent when one, three and all five members are killed and restart in random order', async () => {
  const rig = await startRig({ members: 5 });
  await runFaultScenario(rig, async (run) => {
    for (const dead of [1, 3, 5]) {
      const names = shuffled(rig).slice(0, dead);
      await Promise.all(names.map((name) => rig.kill(name)));
      await sleep(1_000);
      for (const name of shuffled(rig).filter((one) => names.includes(one))) {
        rig.startMember(name);
        await sleep(300 * rig.random());
      }
      await rig.untilReady();
      await run.untilOperations(100);
    }
  });
}, 180_000);

const CALLS = 'fsync,fdatasync,pwrite64,rename,unlink,ftruncate';

test('A4 a member recovers when it is killed at its n-th file write, sync, rename or removal, for many n', async (context) => {
  if (straceSkipReason !== undefined) context.skip(straceSkipReason);
  const rig = await startRig();
  await runFaultScenario(rig, async (run) => {
    for (let round = 0; round < 12; round++) {
      const name = rig.names[round % 3]!;
      const call = CALLS.split(',')[round % 6]!;
      const at = 1 + Math.floor(rig.random() * (call === 'pwrite64' ? 60 : 12));
      await rig.kill(name);
      rig.logAction('killed at', `${name}, ${call} ${at}`);
      rig.expectExit(name);
      const tampering = { calls: call, inject: `signal=KILL:when=${at}` };
      rig.startMember(name, { prefix: injectFaultFromStart(tampering) });
      rig.expectExit(name);
      await Promise.race([rig.exited(name), sleep(3_000)]);
      await rig.kill(name);
      rig.startMember(name);
      await rig.untilReady([name]);
      await run.untilOperations(20);
    }
  });
}, 180_000);

test('A5 a follower that crashes every one to two seconds neither stops the others nor inflates the term', async () => {
  const rig = await startRig();
  const history = await runFaultScenario(rig, async (run) => {
    const [looping] = await rig.followers();
    const before = await rig.term();
    for (let i = 0; i < 10; i++) {
      await rig.kill(looping!);
      rig.startMember(looping!);
      await sleep(1_000 + 1_000 * rig.random());
    }
    await rig.untilReady();
    await run.untilOperations(100);
    expect((await rig.term()) - before).toBeLessThanOrEqual(1);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

test('A7 no session expires when one and then both followers hang, and they catch up after resuming', async () => {
  const rig = await startRig();
  const history = await runFaultScenario(rig, async (run) => {
    const followers = await rig.followers();
    rig.pause(followers[0]!);
    await run.untilOperations(100);
    rig.pause(followers[1]!);
    await sleep(4_000);
    for (const name of followers) rig.resume(name);
    await rig.untilReady();
    await run.untilOperations(100);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

/** How long all members are suspended. The sessions must survive it. */
const SLEEP_MS = 60_000;

test('D3 sessions with a longer timeout survive when all members are suspended for a minute', async () => {
  const rig = await startRig();
  const history = await runFaultScenario(
    rig,
    async (run) => {
      await run.untilOperations(100);
      for (const name of rig.names) rig.pause(name);
      await sleep(SLEEP_MS);
      for (const name of rig.names) rig.resume(name);
      await rig.untilReady();
      await run.untilOperations(100);
    },
    // The last touch before the suspension may already be a third of the session timeout old.
    { sessionTimeoutsMs: [95_000] },
  );
  expect(lostSessions(history)).toEqual([]);
}, 240_000);
