/** Checks that a client process with event loop lag still fails over, but only when it must. */
import { expect, test } from 'vitest';
import { A, B, setUp } from '../../support/client/connection-setup.js';
import type { FakeMember } from '../../support/client/fake-cluster.js';
import type { TestTime } from '../../support/client/test-time.js';

const SESSION = { timeoutMs: 10_000, graceMs: 0, isLazy: false };
/** Duration of each event-loop iteration in the simulated busy process. */
const STALL_MS = 300;

async function simulateEventLoopLag(time: TestTime, ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += STALL_MS) await time.stall(STALL_MS);
}

async function setUpSession() {
  const fixture = setUp({ session: SESSION });
  await fixture.time.advance(11_000);
  expect(fixture.cluster.activeMember?.endpoint).toBe(A);
  return fixture;
}

test('a client with constant event loop lag still switches away from a member that has no leader', async () => {
  const { cluster, time, links, tree } = await setUpSession();
  cluster.member(A).hasNoLeader = true;
  const read = tree.get('/');
  await simulateEventLoopLag(time, 4_500);
  expect(links.describe().find(({ use }) => use === 'current')?.endpoint).toBe(B);
  await read;
});

/**
 * Simulates a member that is partitioned from the leader: it reports once that its data is stale
 * and stops confirming session keepalives (touches), but still responds to reads.
 */
function partitionFromLeader({ streams }: FakeMember): void {
  for (const stream of streams) {
    const deliver = stream.deliver.bind(stream);
    stream.deliver = (items) => deliver(items.filter(({ touched }) => touched === undefined));
    stream.deliver([{ stale: { ageMs: 1_500 } }]);
  }
}

test('an idle client with a session and event loop lag switches away from a partitioned member', async () => {
  const { cluster, time, connection } = await setUpSession();
  await simulateEventLoopLag(time, 15_000);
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

test('after an event loop stall, a client reads pending bookmarks before it dials another member', async () => {
  const { cluster, time, tree } = setUp();
  tree.watch('/');
  await time.advance(100);
  const initialCount = cluster.member(B).connections;
  await time.stall(10_000);
  expect(cluster.member(B).connections).toBe(initialCount);
});
