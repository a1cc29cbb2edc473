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

it('nobody is sent away by a member that only stood still, however late a client is told so', () => {
  const { doubts, join, look, isLooking } = begin();
  const [quick, slow] = [join(), join()];
  look(true);
  doubts.delete(quick);
  look(true);
  expect([quick.ended, slow.ended]).toEqual([0, 0]);
  doubts.delete(slow);
  expect(isLooking()).toBe(false);
});

it('who has not been told that all is well goes when the leader is lost again', () => {
  const { doubts, join, look } = begin();
  const [quick, slow] = [join(), join()];
  look(true);
  doubts.delete(quick);
  look(false);
  expect([quick.ended, slow.ended]).toEqual([0, 1]);
});
