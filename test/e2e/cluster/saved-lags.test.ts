/** Tests that real members keep the drain wait when all of them are killed at once. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { InternalClient } from '../../../src/client/api/internal.js';
import { SAVED_LAGS_FILE } from '../../../src/server/member/clients/saved-lags.js';
import { createLag } from '../../support/builders/lag.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';

test('the lags survive a crash of all members, also if the one that got them stays down', async () => {
  const cluster = await ProcessCluster.start();
  const [first, ...others] = cluster.members;
  {
    await using poller = connect(cluster.endpoints[0]!) as InternalClient;
    await poller.register('web', { address: '10.0.0.1', port: 1 }, { id: 'a', static: true });
    poller.reportLag(createLag({ lagMs: 67_000, isCaching: true }));
    const haveSaved = () =>
      [first!, ...others].every(({ dataDir }) => existsSync(join(dataDir, SAVED_LAGS_FILE)));
    await until(haveSaved, 'every member has saved the lag');
  }
  await cluster.killAll();
  for (const { name } of others) cluster.start(name);
  for (const { name } of others) await cluster.untilReady(name);
  for (const endpoint of cluster.endpoints.slice(1)) {
    await using client = connect(endpoint, { timeoutMs: 30_000 });
    expect((await client.admin.service('web')).drainWaitMs).toBe(67_000);
  }
}, 90_000);
