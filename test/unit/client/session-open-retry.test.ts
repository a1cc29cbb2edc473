/**
 * Checks that a client that retries opening sessions does not leak them: it creates no more
 * sessions than it requested concurrently. An attempt that timed out may still be applied later,
 * and its session would then live until it times out.
 */
import { expect, onTestFinished, test } from 'vitest';
import { RollcallClient } from '../../../src/client/client.js';
import { Endpoints } from '../../../src/client/core/endpoints.js';
import { systemEntropy } from '../../../src/client/core/entropy.js';
import { resolveClientConfig } from '../../../src/client/options.js';
import { A, captureError } from '../../support/client/connection-setup.js';
import { FakeCluster, type FakeMember } from '../../support/client/fake-cluster.js';
import { firstChoice, TestTime } from '../../support/client/test-time.js';

function setUp() {
  const cluster = new FakeCluster([A]);
  const time = new TestTime();
  const machine = { addresses: () => [], findRoutesTo: async () => [] };
  const deps = {
    open: cluster.open,
    time,
    entropy: systemEntropy,
    machine,
  };
  const client = new RollcallClient(
    { ...deps, endpoints: new Endpoints([A], firstChoice), random: firstChoice },
    resolveClientConfig({ timeoutMs: 1_000 }),
  );
  onTestFinished(async () => {
    await Promise.all([client.close(), time.advance(5_000)]);
  });
  return { cluster, time, client };
}

/**
 * Returns the distinct secrets of the open requests that the member received. Each of them could
 * become a session.
 */
function getRequestedSecrets({ frames }: FakeMember): Set<string> {
  const operations = frames.flatMap((frame) => frame.operations ?? []);
  const opens = operations.flatMap(({ open }) => open ?? []);
  return new Set(opens.map(({ secret }) => Buffer.from(secret).toString('hex')));
}

test.each([1, 3])(
  'retrying %i concurrent session opens while there is no leader reuses the session secrets, so no session is leaked',
  async (count) => {
    const { cluster, time, client } = setUp();
    cluster.member(A).hasNoLeader = true;
    for (let attempt = 0; attempt < 20; attempt++) {
      const attempts = Array.from({ length: count }, () => captureError(client.session()));
      await time.advance(1_100);
      expect((await Promise.all(attempts)).map(({ code }) => code)).toEqual(
        Array(count).fill('TIMEOUT'),
      );
    }
    cluster.member(A).hasNoLeader = false;
    const sessionsPromise = Promise.all(Array.from({ length: count }, () => client.session()));
    await time.advance(900);
    expect(new Set((await sessionsPromise).map(({ id }) => id)).size).toBe(count);
    expect(getRequestedSecrets(cluster.member(A)).size).toBe(count);
  },
);
