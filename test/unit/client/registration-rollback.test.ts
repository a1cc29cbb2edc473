/** Tests that the rollback of a registration with an unknown outcome removes the right instance. */
import { expect, test } from 'vitest';
import { RollcallClient } from '../../../src/client/client.js';
import { Endpoints } from '../../../src/client/core/endpoints.js';
import { systemEntropy } from '../../../src/client/core/entropy.js';
import { resolveClientConfig } from '../../../src/client/options.js';
import { initialEpoch } from '../../../src/common/model/cluster-epoch.js';
import { asClusterId } from '../../../src/common/model/id-types.js';
import { A, captureError } from '../../support/client/connection-setup.js';
import { FakeCluster } from '../../support/client/fake-cluster.js';
import { firstChoice, TestTime } from '../../support/client/test-time.js';
import { MAX_RANDOM } from './health/fixtures.js';

const TARGET = { address: '10.0.0.1', port: 80 };

function setUp(options: Parameters<typeof resolveClientConfig>[0] = {}) {
  const cluster = new FakeCluster([A]);
  cluster.history = initialEpoch(asClusterId('ours'));
  const time = new TestTime();
  const deps = {
    open: cluster.open,
    endpoints: new Endpoints([A], firstChoice),
    time,
    random: MAX_RANDOM,
    entropy: systemEntropy,
    machine: { addresses: () => [], findRoutesTo: async () => [] },
  };
  const client = new RollcallClient(deps, resolveClientConfig(options));
  return { cluster, time, client, member: cluster.member(A) };
}

test.each([
  ['succeeds', 5_000, 0],
  ['times out too', 120, 1],
])(
  'a rollback is left to a second registration of the ID that %s',
  async (_, timeoutMs, rollbacks) => {
    const { time, client, member } = setUp();
    await Promise.all([client.register('s', TARGET, { id: 'other' }), time.advance(10)]);
    member.isHung = true;
    const first = captureError(client.register('s', TARGET, { id: 'i', timeoutMs: 100 }));
    await time.advance(10);
    const second = client.register('s', TARGET, { id: 'i', timeoutMs }).catch(() => undefined);
    await time.advance(150);
    member.isHung = false;
    await time.advance(100);
    expect(await first).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
    expect((await second)?.state).toBe(rollbacks === 0 ? 'REGISTERED' : undefined);
    const operations = member.frames.flatMap((frame) => frame.operations ?? []);
    expect(operations.filter(({ transact }) => transact !== undefined)).toHaveLength(rollbacks);
  },
);

test.each([[{ failFast: true }], [{ timeoutMs: 1_000 }]])(
  'close removes an instance that an earlier attempt to register again has created, with %o',
  async (options) => {
    for (let waitMs = 500; waitMs < 5_000; waitMs += 700) {
      const { cluster, time, client, member } = setUp(options);
      const starting = Promise.all(['i', 'j'].map((id) => client.register('s', TARGET, { id })));
      const [registrations] = await Promise.all([starting, time.advance(10)]);
      // The member applies the first registration of the new session, and crashes without a response.
      const { catalog } = cluster;
      const set = catalog.set.bind(catalog);
      let path = '';
      catalog.set = (key, value) => {
        [path, catalog.set, member.isHung] = [key, set, true];
        return set(key, value);
      };
      cluster.expireSessions();
      for (const stream of [...member.streams]) stream.deliver([{ ended: { cause: 'expired' } }]);
      for (let i = 0; i < 500 && !member.isHung; i++) await time.advance(10);
      member.resumeCallbacks.length = 0;
      member.isHung = false;
      member.crash();
      await time.advance(waitMs);
      const closing = registrations.find(({ id }) => path.endsWith(`/${id}`))!.close();
      await time.advance(10);
      member.isDown = false;
      await Promise.all([closing, time.advance(30_000)]);
      expect(registrations.map(({ state }) => state).sort()).toEqual(['CLOSED', 'REGISTERED']);
      expect([waitMs, catalog.has(path)]).toEqual([waitMs, false]);
    }
  },
);
