/**
 * Checks that clients avoid a thundering herd: they do not abandon members that are merely busy,
 * and do not all reconnect at once.
 */
import { describe, expect, test } from 'vitest';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { A, B, setUp } from '../../support/client/connection-setup.js';
import type { FakeCluster } from '../../support/client/fake-cluster.js';

const C = 'c:1';

function getConnectionCounts(cluster: FakeCluster): number[] {
  return [...cluster.members.values()].map((member) => member.connections);
}

function reportStale(cluster: FakeCluster, clusterWide: boolean): void {
  for (const { streams } of cluster.members.values())
    for (const stream of streams) stream.deliver([{ stale: { ageMs: 1_600, clusterWide } }]);
}

describe('staying with a busy member', () => {
  test('a client stays with a slow member while the other member is equally slow', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    for (const member of cluster.members.values()) member.isHung = true;
    const pendingWrite = tree.set('/x', 'second');
    await time.advance(2_000);
    expect([getConnectionCounts(cluster), cluster.activeMember!.endpoint]).toEqual([[1, 2], A]);
    for (const member of cluster.members.values()) member.isHung = false;
    await time.advance(10);
    await pendingWrite;
    expect(cluster.activeMember!.endpoint).toBe(A);
  });

  test('a client does not switch members when its own stalls for about as long as the other member takes to respond', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    cluster.member(B).isHung = true;
    cluster.member(A).isHung = true;
    const pendingWrite = tree.set('/x', 'second');
    await time.advance(1_100);
    cluster.member(B).isHung = false;
    cluster.member(A).isHung = false;
    await time.advance(10);
    await pendingWrite;
    expect([cluster.member(B).channels.size, cluster.activeMember!.endpoint]).toEqual([0, A]);
  });

  test('a client stays with a member that repeatedly stalls for a short time', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    for (const ms of [400, 600, 800]) {
      cluster.member(A).isHung = true;
      const pendingWrite = tree.set('/x', String(ms));
      await time.advance(ms);
      cluster.member(A).isHung = false;
      await time.advance(10);
      await pendingWrite;
    }
    expect([getConnectionCounts(cluster), cluster.activeMember!.endpoint]).toEqual([[1, 1], A]);
  });

  test('a client stays with a leaderless member until the other member has a leader', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    for (const member of cluster.members.values()) member.hasNoLeader = true;
    reportStale(cluster, true);
    const pendingRead = tree.get('/x', { timeoutMs: 60_000 });
    for (let i = 0; i < 40; i++) {
      reportStale(cluster, true);
      await time.advance(250);
    }
    expect([getConnectionCounts(cluster), cluster.activeMember!.endpoint]).toEqual([[1, 1], A]);
    cluster.member(B).hasNoLeader = false;
    reportStale(cluster, false);
    await time.advance(1_000);
    await pendingRead;
    expect(cluster.activeMember!.endpoint).toBe(B);
  });
});

test('a client does not switch members when its own regains its leader before the other member has responded', async () => {
  const { cluster, time, tree } = setUp();
  await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
  const status = { hasQuorum: true, disk: 'ok', corrupt: false };
  const respondLate = () => new Promise((resolve) => time.after(800, () => resolve(status)));
  cluster.member(B).unaryHandlers.set(services.Cluster.Status.path, respondLate);
  const [stream] = cluster.member(A).streams;
  stream!.deliver([{ stale: { ageMs: 1_600 } }]);
  await time.advance(1_200);
  stream!.deliver([{ live: 20 }]);
  await time.advance(3_000);
  expect([getConnectionCounts(cluster), cluster.activeMember!.endpoint]).toEqual([[1, 2], A]);
});

describe('after a member has crashed', () => {
  test('a client opens exactly one new connection', async () => {
    const { cluster, time, tree } = setUp({ endpoints: [A, B, C] });
    tree.watch('/');
    await time.advance(10);
    expect(getConnectionCounts(cluster)).toEqual([1, 1, 0]);
    cluster.member(A).crash();
    await time.advance(4_000);
    expect([getConnectionCounts(cluster), cluster.activeMember!.endpoint]).toEqual([[1, 2, 0], B]);
  });

  test('a client moves again promptly when its next member stops responding', async () => {
    const { cluster, time, tree } = setUp({ endpoints: [A, B, C] });
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    cluster.member(A).crash();
    await time.advance(10);
    cluster.member(B).isHung = true;
    const pendingWrite = tree.set('/x', 'second');
    await time.advance(2_500);
    await pendingWrite;
    expect(cluster.activeMember!.endpoint).toBe(C);
  });
});

test('a watching client fails over from a hung member even if the next member is hung too', async () => {
  const { cluster, time, tree } = setUp({ endpoints: [A, B, C] });
  cluster.member(B).isHung = true;
  const watch = tree.watch('/');
  await time.advance(10);
  expect(cluster.activeMember!.endpoint).toBe(A);
  cluster.member(A).isHung = true;
  await time.advance(8_000);
  expect(cluster.member(C).streams.size).toBe(1);
  await watch.close();
});
