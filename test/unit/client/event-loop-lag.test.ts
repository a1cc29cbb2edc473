/**
 * Checks that a client process with event loop lag prioritizes its sessions and defers work that
 * can wait.
 */
import { expect, test } from 'vitest';
import type { Channel } from '../../../src/client/core/channel.js';
import { connectionLostError } from '../../../src/client/core/operation.js';
import { A, B, setUp } from '../../support/client/connection-setup.js';
import type { FakeMember } from '../../support/client/fake-cluster.js';
import type { TestTime } from '../../support/client/test-time.js';

const SESSION = { timeoutMs: 10_000, graceMs: 0, isLazy: false };
/** Duration of each event-loop iteration in the simulated busy process. */
const STALL_MS = 300;

async function simulateEventLoopLag(time: TestTime, ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += STALL_MS) await time.stall(STALL_MS);
}

/**
 * Creates a client that has a session and has just lost its spare connection (a second connection,
 * to another member, kept for failover).
 */
async function setUpWithoutSpare() {
  const fixture = setUp({ session: SESSION });
  await fixture.time.advance(11_000);
  expect([fixture.cluster.activeMember?.endpoint, fixture.links.standby?.endpoint]).toEqual([A, B]);
  fixture.links.discardStandby('is gone');
  return fixture;
}

test('a client defers opening a spare connection while its event loop lags, and opens it afterwards', async () => {
  const { time, links, connection } = await setUpWithoutSpare();
  await simulateEventLoopLag(time, 30_000);
  expect([links.standby, connection.sessionManager.state.value]).toEqual([undefined, 'CONNECTED']);
  await time.advance(10_000);
  expect(links.standby?.endpoint).toBe(B);
});

test('a client with event loop lag defers opening a backup connection, even if one became due while it switched members', async () => {
  const { cluster, time, links } = setUp();
  const first = links.getActiveChannel() as Channel;
  await time.advance(11_000);
  links.abandon(first, connectionLostError(A, 'is gone'));
  const second = links.getActiveChannel() as Channel;
  expect(second.endpoint).toBe(B);
  const initialCount = cluster.member(A).connections;
  // The new member's first response is processed late, before any timer fires.
  const stalled = time.stall(6_000);
  links.recordResponse(second);
  await time.stall(STALL_MS);
  await stalled;
  expect(cluster.member(A).connections).toBe(initialCount);
});

test('a client with constant event loop lag still switches away from a member that has no leader', async () => {
  const { cluster, time, links, tree } = await setUpWithoutSpare();
  cluster.member(A).hasNoLeader = true;
  const read = tree.get('/');
  await simulateEventLoopLag(time, 4_500);
  expect(links.describe().find(({ use }) => use === 'current')?.endpoint).toBe(B);
  await read;
});

/**
 * Simulates a member that is partitioned from the leader: it reports once that its data is stale
 * and stops confirming session keepalives (touches), but still responds to liveness probes.
 */
function partitionFromLeader({ streams }: FakeMember): void {
  for (const stream of streams) {
    const deliver = stream.deliver.bind(stream);
    stream.deliver = (items) => deliver(items.filter(({ touched }) => touched === undefined));
    stream.deliver([{ stale: { ageMs: 1_500 } }]);
  }
}

test('an idle client with a session and no spare connection switches away from a partitioned member', async () => {
  const { cluster, time, links, connection } = await setUpWithoutSpare();
  await simulateEventLoopLag(time, 15_000);
  expect(links.standby).toBeUndefined();
  partitionFromLeader(cluster.member(A));
  await simulateEventLoopLag(time, 12_000);
  expect([cluster.activeMember?.endpoint, connection.sessionManager.state.value]).toEqual([
    B,
    'CONNECTED',
  ]);
});

test('an idle client with a session switches away from a partitioned member once the other member has a leader', async () => {
  const { cluster, time, connection } = setUp({ session: SESSION });
  await time.advance(11_000);
  cluster.member(B).hasNoLeader = true;
  partitionFromLeader(cluster.member(A));
  await time.advance(1_500);
  cluster.member(B).hasNoLeader = false;
  await time.advance(12_000);
  expect([cluster.activeMember?.endpoint, connection.sessionManager.state.value]).toEqual([
    B,
    'CONNECTED',
  ]);
});

test('a client with constant event loop lag eventually opens its spare connection', async () => {
  const { time, links } = await setUpWithoutSpare();
  await simulateEventLoopLag(time, 130_000);
  expect(links.standby?.endpoint).toBe(B);
});

test('after an event loop stall, a client reads pending responses before it probes its member', async () => {
  const { cluster, time, tree } = setUp({ endpoints: [A] });
  const member = cluster.member(A);
  tree.watch('/');
  await time.advance(100);
  const initialCount = member.frames.length;
  await time.stall(1_500);
  expect(member.frames.length).toBe(initialCount);
  await time.advance(100);
  expect(member.frames.length).toBe(initialCount + 1);
});
