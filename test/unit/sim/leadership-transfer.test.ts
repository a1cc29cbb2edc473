/**
 * Tests that a departing leader transfers leadership to a responsive follower. Runs a complete
 * cluster in virtual time and pauses each of the two followers in turn.
 */
import { expect, test } from 'vitest';
import { DamagedCluster } from '../../sim/damage.js';

/**
 * Maximum time allowed for the leadership transfer. It is far less than a failed transfer followed
 * by an election would take.
 */
const TRANSFER_MS_MAX = 200;

test('a departing leader transfers leadership to the follower that is not paused', async () => {
  for (const pausedIndex of [0, 1]) {
    const cluster = await DamagedCluster.bootstrap(11);
    await cluster.write(5);
    const leader = cluster.leader!;
    const followers = cluster.members.filter((member) => member !== leader);
    followers[pausedIndex]!.pause(60_000);
    await cluster.advance(400);
    const leftAtMs = cluster.world.nowMs();
    void leader.member!.leave(1_000);
    await cluster.until(
      'the other follower is the leader',
      () => cluster.leader === followers[1 - pausedIndex],
    );
    expect(cluster.world.nowMs() - leftAtMs).toBeLessThan(TRANSFER_MS_MAX);
  }
});
