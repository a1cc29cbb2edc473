/** Tests which messages prove that the log has forked, and which do not. */
import { expect, test } from 'vitest';
import { Cluster } from './support/cluster.js';
import { send, takeMessagesFrom } from './support/thesis.js';

test.each([
  ['append term=3 prev=1@2 commit=2 2@3:X', 'fork'],
  ['append term=3 prev=2@3 commit=2', 'fork'],
  ['append term=3 prev=9@1 commit=9', 'fork'],
  ['heartbeat term=3 commit=0 start=3', 'fork'],
  ['installSnapshot term=3 snapshot=2@3', 'fork'],
  ['installSnapshot term=3 snapshot=9@3 start=2', 'fork'],
  ['append term=3 prev=1@2 commit=1 2@3:X', 'dropped'],
  ['heartbeat term=2 commit=0 start=1', 'dropped'],
  ['append term=1 prev=0@0 commit=0 1@1:X', 'answered'],
  ['append term=3 prev=0@0 commit=1 1@2:x', 'answered'],
  ['heartbeat term=3 commit=0 start=4', 'answered'],
])('with three entries of term 2 committed, "%s" from another leader is: %s', (text, result) => {
  const cluster = new Cluster(['a', 'b', 'c']);
  send(cluster, 'a→b append term=2 prev=0@0 commit=3 1@2:x,y,z');
  takeMessagesFrom(cluster, 'b');
  send(cluster, `c→b ${text}`);
  const { raft } = cluster.get('b');
  expect(raft.forkReason !== undefined).toBe(result === 'fork');
  expect(takeMessagesFrom(cluster, 'b').length > 0).toBe(result === 'answered');
  expect([raft.lastIndex, raft.termAt(3)]).toEqual([3, 2]);
});

test('a leader reports a fork when another member leads the same term', () => {
  const cluster = new Cluster(['a']);
  cluster.tick('a', 100);
  const { raft } = cluster.get('a');
  send(cluster, `b→a heartbeat term=${raft.term} commit=0`);
  expect(raft.forkReason).toBeDefined();
});
