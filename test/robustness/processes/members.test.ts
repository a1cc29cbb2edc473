/**
 * Member crash and hang tests that are too slow for the default test run: all members at once in
 * random order, crash loops, kills at arbitrary system calls, several members at a time, and a
 * one-minute suspension.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { FaultCluster } from '../../support/fault-injection/cluster.js';
import {
  lostSessions,
  runFaultScenario,
  startFaultCluster,
} from '../../support/fault-injection/scenario.js';
import { injectFaultFromStart, straceSkipReason } from '../../support/fault-injection/strace.js';

function shuffledNames(fixture: FaultCluster): string[] {
  return fixture.names
    .map((name) => ({ name, sortKey: fixture.random() }))
    .sort((a, b) => a.sortKey - b.sortKey)
    .map(({ name }) => name);
}

test('A2 client histories stay consistent when one, three and all five members are killed and restart in random order', async () => {
  const fixture = await startFaultCluster({ members: 5 });
  await runFaultScenario(fixture, async (run) => {
    for (const killCount of [1, 3, 5]) {
      const names = shuffledNames(fixture).slice(0, killCount);
      await Promise.all(names.map((name) => fixture.kill(name)));
      await sleep(1_000);
      for (const name of shuffledNames(fixture).filter((candidate) => names.includes(candidate))) {
        fixture.startMember(name);
        await sleep(300 * fixture.random());
      }
      await fixture.untilReady();
      await run.untilOperations(100);
    }
  });
}, 180_000);

const FILE_SYSCALLS = 'fsync,fdatasync,pwrite64,rename,unlink,ftruncate';

test('A4 a member recovers when it is killed at its n-th file write, sync, rename or removal, for many n', async (context) => {
  if (straceSkipReason !== undefined) context.skip(straceSkipReason);
  const fixture = await startFaultCluster();
  await runFaultScenario(fixture, async (run) => {
    for (let round = 0; round < 12; round++) {
      const name = fixture.names[round % 3]!;
      const syscall = FILE_SYSCALLS.split(',')[round % 6]!;
      const nth = 1 + Math.floor(fixture.random() * (syscall === 'pwrite64' ? 60 : 12));
      await fixture.kill(name);
      fixture.logAction('killed at', `${name}, ${syscall} ${nth}`);
      fixture.expectExit(name);
      const tampering = { calls: syscall, inject: `signal=KILL:when=${nth}` };
      fixture.startMember(name, { prefix: injectFaultFromStart(tampering) });
      fixture.expectExit(name);
      await Promise.race([fixture.exited(name), sleep(3_000)]);
      await fixture.kill(name);
      fixture.startMember(name);
      await fixture.untilReady([name]);
      await run.untilOperations(20);
    }
  });
}, 180_000);

test('A5 a follower that crashes every one to two seconds neither stops the others nor inflates the term', async () => {
  const fixture = await startFaultCluster();
  const history = await runFaultScenario(fixture, async (run) => {
    const [crashingMember] = await fixture.followers();
    const before = await fixture.term();
    for (let i = 0; i < 10; i++) {
      await fixture.kill(crashingMember!);
      fixture.startMember(crashingMember!);
      await sleep(1_000 + 1_000 * fixture.random());
    }
    await fixture.untilReady();
    await run.untilOperations(100);
    expect((await fixture.term()) - before).toBeLessThanOrEqual(1);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

test('A7 no session expires when one and then both followers hang, and they catch up after resuming', async () => {
  const fixture = await startFaultCluster();
  const history = await runFaultScenario(fixture, async (run) => {
    const followers = await fixture.followers();
    fixture.pause(followers[0]!);
    await run.untilOperations(100);
    fixture.pause(followers[1]!);
    await sleep(4_000);
    for (const name of followers) fixture.resume(name);
    await fixture.untilReady();
    await run.untilOperations(100);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

/** How long all members are suspended. The sessions must survive it. */
const SUSPEND_MS = 60_000;

test('D3 sessions with a 95 s timeout survive when all members are paused for a minute', async () => {
  const fixture = await startFaultCluster();
  const history = await runFaultScenario(
    fixture,
    async (run) => {
      await run.untilOperations(100);
      for (const name of fixture.names) fixture.pause(name);
      await sleep(SUSPEND_MS);
      for (const name of fixture.names) fixture.resume(name);
      await fixture.untilReady();
      await run.untilOperations(100);
    },
    // Use a timeout well above the 60 s pause, because a client's last heartbeat before the pause
    // may already be a third of the session timeout old.
    { sessionTimeoutsMs: [95_000] },
  );
  expect(lostSessions(history)).toEqual([]);
}, 240_000);
