/** Leader election while members of the cluster fail. */
import { expect, test } from 'vitest';
import { createElection } from '../../../src/client/recipes/election.js';
import { createRecipeDeps } from '../../support/client/recipes-setup.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

test('election observers see leaders in fencing token order while a cluster member is killed and restarted', async () => {
  await using cluster = await startTestCluster();
  const [observerClient, ...candidates] = [cluster.connect(), cluster.connect(), cluster.connect()];
  const path = '/elections/failover';
  const stop = new AbortController();
  const observedTokens: number[] = [];
  const observerTask = (async () => {
    for await (const leader of observerClient!.election(path).observe(stop))
      if (leader !== undefined) observedTokens.push(leader.fencingToken);
  })();
  const grantedTokens: number[] = [];
  const campaigns = candidates.map(async (candidate) => {
    const election = createElection(createRecipeDeps(candidate), path);
    for (let i = 0; i < 20; i++) {
      const leadership = await election.campaign(`${i}`);
      grantedTokens.push(leadership.fencingToken);
      await leadership.resign();
      if (i === 8 && candidate === candidates[0]) {
        const killedMember = await cluster.leader();
        await cluster.kill(killedMember);
        await cluster.leader();
        await cluster.restart(killedMember);
      }
    }
  });
  await Promise.all(campaigns);
  stop.abort();
  await observerTask;
  expect(grantedTokens).toEqual([...grantedTokens].sort((a, b) => a - b));
  expect(new Set(grantedTokens).size).toBe(40);
  expect(observedTokens).toEqual([...observedTokens].sort((a, b) => a - b));
  expect(observedTokens.length).toBeGreaterThan(5);
});
