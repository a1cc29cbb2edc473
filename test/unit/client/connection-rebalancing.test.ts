/**
 * Checks that clients rebalance onto a restarted member, so that it carries load before the other
 * members fail.
 */
import { expect, test } from 'vitest';
import type { Channel } from '../../../src/client/core/channel.js';
import { shouldRebalance } from '../../../src/client/core/member-connections.js';

const channelWithClients = (clients: number | undefined) =>
  ({
    callUnary: async () => {
      if (clients === undefined) throw new Error('too busy');
      return { clients };
    },
  }) as unknown as Channel;

/** Returns how many of 100 clients decide to move from their current member to the other one. */
async function countMovingClients(
  currentClients: number | undefined,
  otherClients: number,
): Promise<number> {
  let count = 0;
  for (let i = 0; i < 100; i++) {
    const random = { below: (bound: number) => Math.floor((i / 100) * bound) };
    if (await shouldRebalance(channelWithClients(currentClients), otherClients, random)) count++;
  }
  return count;
}

test("just enough clients move to a less loaded member to even out the two members' connections", async () => {
  expect(await countMovingClients(1_000, 0)).toBe(50);
  expect(await countMovingClients(1_000, 400)).toBe(30);
});

test('no client moves when a member has only a few more clients, or only 50% more', async () => {
  expect(await countMovingClients(3, 0)).toBe(0);
  expect(await countMovingClients(1_500, 1_000)).toBe(0);
});

test('no client leaves a member whose status call fails or reports no client count', async () => {
  expect(await countMovingClients(undefined, 0)).toBe(0);
  expect(await countMovingClients(0, 0)).toBe(0);
});
