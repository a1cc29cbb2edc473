/** Tests what an xDS client receives from a member that was restored from a backup. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { TYPE_URLS } from '../../../src/protocols/xds/schema.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { AdsClient } from '../../support/protocols/xds/ads-client.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { Processes } from '../../support/system/processes.js';

test('after a restore, a client gets no instances of the backup, and then those that register', async () => {
  const cluster = await ProcessCluster.start({ members: 1, xds: true });
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = cluster.endpoints;
  const { dataDir, xdsPort } = cluster.member('r1');
  const watch = (versionInfo = '') =>
    new AdsClient(`127.0.0.1:${xdsPort}`).request('assignment', ['web'], { versionInfo });
  const file = join(cluster.dir, 'cluster.backup');
  {
    await using owner = connect(cluster.endpoints, { timeoutMs: WAIT_TIMEOUT_MS });
    await owner.register('web', { address: '10.0.0.1', port: 80 }, { id: 'gone' });
    expect(await processes.run('backup', 'save', file)).toMatchObject({ code: 0 });
  }
  const { versionInfo } = await watch().nextAssignment();

  await cluster.killAll();
  rmSync(dataDir, { recursive: true });
  const restored = await processes.run('backup', 'restore', file, '--to', dataDir, '--name', 'r1');
  expect(restored).toMatchObject({ code: 0 });
  await cluster.startAll();

  expect((await watch().nextAssignment()).ids).toEqual(['gone']);
  // The listener is requested later, so it arrives first only if the assignment is withheld.
  const client = watch(versionInfo).request('listener', ['web'], { versionInfo });
  expect((await client.responses.next()).typeUrl).toBe(TYPE_URLS.listener);
  await using owner = connect(cluster.endpoints, { timeoutMs: WAIT_TIMEOUT_MS });
  await owner.register('web', { address: '10.0.0.2', port: 80 }, { id: 'a' });
  expect((await client.nextAssignment()).ids).toEqual(['a']);
}, 120_000);
