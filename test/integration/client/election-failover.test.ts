/** Leader election while members of the cluster fail. */
import { expect, test } from 'vitest';
import { createElection } from '../../../src/client/recipes/election.js';
import { startTestCluster } from '../../../src/testing/index.js';
import { createRecipeDeps } from '../../support/client/recipes-setup.js';

test('election observers see leaders in fencing token order while a cluster member is killed and restarted', async () => {
  await using cluster = await startTestCluster();
  const [watching, ...candidates] = [cluster.connect(), cluster.connect(), cluster.connect()];
  const path = '/elections/failover';
  const stop = new AbortController();
  const seen: number[] = [];
  const observing = (async () => {
    for await (const leader of watching!.election(path).observe(stop))
      if (leader !== undefined) seen.push(leader.fencingToken);
  })();
  const won: number[] = [];
  const campaigning = candidates.map(async (candidate) => {
    const election = createElection(createRecipeDeps(candidate), path);
    for (let i = 0; i < 20; i++) {
      const leadership = await election.campaign(`${i}`);
      won.push(leadership.fencingToken);
      await leadership.resign();
      if (i === 8 && candidate === candidates[0]) {
        const killed = await cluster.leader();
        await cluster.kill(killed);
        await cluster.leader();
        await cluster.restart(killed);
      }
    }
  });
  await Promise.all(campaigning);
  stop.abort();
  await observing;
  expect(won).toEqual([...won].sort((a, b) => a - b));
  expect(new Set(won).size).toBe(40);
  expect(seen).toEqual([...seen].sort((a, b) => a - b));
  expect(seen.length).toBeGreaterThan(5);
});
