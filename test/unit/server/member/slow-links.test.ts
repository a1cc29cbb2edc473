/** Tests a cluster in which the messages of a member take longer than its timeouts. */
import { expect, test } from 'vitest';
import type { Core } from '../../../../src/server/member/member-core.js';
import { ThreeMemberCluster } from './three-member-cluster.js';

const CREATE = {
  kind: 'create',
  path: '/a',
  nodeKind: 'persistent',
  sequential: false,
  data: new Uint8Array(10),
  ttlMs: 0,
  acl: [],
} as const;

/** Advances the time while `to` receives the bytes of a slow message of `from`. */
function receiveSlowly(cluster: ThreeMemberCluster, from: Core, to: readonly Core[]): void {
  for (let i = 0; i < 30; i++) {
    for (const core of to) core.receiving(cluster.idOf(from));
    cluster.advance(105);
  }
}

test.for(['to', 'from'])('a write is forwarded once if the link %s the leader is slow', (end) => {
  const cluster = new ThreeMemberCluster();
  const [follower] = cluster.followers as [Core];
  const { forwarding, originQueue } = follower.parts;
  // Without heartbeats, the follower also loses its leader and finds it again.
  const stalled = end === 'to' ? cluster.delayed : cluster.inboundBlocked;
  stalled.add(cluster.idOf(follower));
  cluster.connect(follower).write(CREATE);
  cluster.advance(2_000);
  expect(originQueue.count).toBe(1);
  stalled.clear();
  cluster.advance(500);
  expect([originQueue.count, forwarding.forwarded]).toEqual([0, 1]);
});

test.for([15, 14])('a lost write is forwarded again to a leader of version %i', (version) => {
  const cluster = new ThreeMemberCluster({ maxSupportedVersion: version });
  const [follower] = cluster.followers as [Core];
  const { forwarding, originQueue } = follower.parts;
  cluster.partitioned.add(cluster.idOf(follower));
  cluster.connect(follower).write(CREATE);
  cluster.advance(30);
  cluster.partitioned.clear();
  cluster.advance(600);
  expect([originQueue.count, forwarding.forwarded]).toEqual([0, 2]);
});

test('a leader whose heartbeats wait behind a slow message keeps leading until the bytes stop', () => {
  const cluster = new ThreeMemberCluster();
  const { leader, followers } = cluster;
  const { term } = leader.raft;
  cluster.delayed.add(cluster.idOf(leader));
  receiveSlowly(cluster, leader, followers);
  expect(cluster.cores.map(({ raft }) => [raft.leader, raft.term])).toEqual(
    cluster.cores.map(() => [cluster.idOf(leader), term]),
  );
  expect(followers[0]!.members().map(({ reachable }) => reachable)).toEqual([true, true, true]);
  cluster.advance(800);
  expect(followers).toContain(cluster.leader);
});

test('a leader keeps leading while the responses of its quorum wait behind a slow message', () => {
  const cluster = new ThreeMemberCluster();
  const { leader, followers } = cluster;
  for (const follower of followers) cluster.delayed.add(cluster.idOf(follower));
  receiveSlowly(cluster, followers[0]!, [leader]);
  expect(leader.raft.role).toBe('leader');
  cluster.advance(950);
  expect(leader.raft.role).not.toBe('leader');
});

test('the bytes of a slow message do not confirm a read', () => {
  const cluster = new ThreeMemberCluster();
  const { leader, followers } = cluster;
  cluster.delayed.add(cluster.idOf(leader));
  let isConfirmed = false;
  leader.parts.readIndexRounds.enqueue(() => {
    isConfirmed = true;
  });
  receiveSlowly(cluster, leader, followers);
  expect(isConfirmed).toBe(false);
  cluster.delayed.clear();
  cluster.advance(200);
  expect(isConfirmed).toBe(true);
});
