/**
 * Tests, check by check, when ZooKeeper clients are disconnected because their member has no
 * confirmed leader.
 */
import { expect, it } from 'vitest';
import { StaleConnectionCloser } from '../../../../src/protocols/zookeeper/context.js';

function begin() {
  let isLed = false;
  let due: (() => void) | undefined;
  const after = (_: number, act: () => void) => {
    due = act;
    return () => {
      due = undefined;
    };
  };
  const doubts = new StaleConnectionCloser(() => isLed, { after });
  const join = () => {
    const client = { ended: 0, end: () => void client.ended++ };
    doubts.add(client);
    return client;
  };
  const look = (led: boolean) => {
    isLed = led;
    due!();
  };
  return { doubts, join, look, isLooking: () => due !== undefined };
}

it('a member that only stalled disconnects no client, however late a client is notified that it is live again', () => {
  const { doubts, join, look, isLooking } = begin();
  const [quick, slow] = [join(), join()];
  look(true);
  doubts.delete(quick);
  look(true);
  expect([quick.ended, slow.ended]).toEqual([0, 0]);
  doubts.delete(slow);
  expect(isLooking()).toBe(false);
});

it('a client that was not yet notified of recovery is disconnected when the leader is lost again', () => {
  const { doubts, join, look } = begin();
  const [quick, slow] = [join(), join()];
  look(true);
  doubts.delete(quick);
  look(false);
  expect([quick.ended, slow.ended]).toEqual([0, 1]);
});
