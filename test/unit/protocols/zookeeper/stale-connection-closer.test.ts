/**
 * Tests the periodic check that disconnects ZooKeeper clients when their member has lost contact
 * with the leader.
 */
import { expect, it } from 'vitest';
import { StaleConnectionCloser } from '../../../../src/protocols/zookeeper/adapter-context.js';

function setUp() {
  let hasLeader = false;
  let pendingCheck: (() => void) | undefined;
  const after = (_: number, callback: () => void) => {
    pendingCheck = callback;
    return () => {
      pendingCheck = undefined;
    };
  };
  const closer = new StaleConnectionCloser(() => hasLeader, { after });
  const addClient = () => {
    const client = { ended: 0, end: () => void client.ended++ };
    closer.add(client);
    return client;
  };
  const runCheck = (leaderPresent: boolean) => {
    hasLeader = leaderPresent;
    pendingCheck!();
  };
  return { closer, addClient, runCheck, isCheckScheduled: () => pendingCheck !== undefined };
}

it('a member that stalled but still has a leader disconnects no ZooKeeper client, even one that learns of the recovery late', () => {
  const { closer, addClient, runCheck, isCheckScheduled } = setUp();
  const [quick, slow] = [addClient(), addClient()];
  runCheck(true);
  closer.delete(quick);
  runCheck(true);
  expect([quick.ended, slow.ended]).toEqual([0, 0]);
  closer.delete(slow);
  expect(isCheckScheduled()).toBe(false);
});

it('a ZooKeeper client is disconnected if its member loses the leader again before the client learns of the recovery', () => {
  const { closer, addClient, runCheck } = setUp();
  const [quick, slow] = [addClient(), addClient()];
  runCheck(true);
  closer.delete(quick);
  runCheck(false);
  expect([quick.ended, slow.ended]).toEqual([0, 1]);
});
