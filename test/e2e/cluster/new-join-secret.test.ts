/**
 * Tests adding a join secret to a running cluster, one member at a time, without any failed write.
 * Afterwards peers without the secret are rejected, and only then can RBAC be enforced without an
 * extra confirmation.
 */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { probeMember } from '../../../src/server/transport/bootstrap.js';
import { mentioning } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  formatSeconds,
  recordMeasurement,
  scaled,
  until,
} from '../../support/fault-injection/drill.js';
import { WriteLoad } from '../../support/load/write-load.js';
import { Processes } from '../../support/system/processes.js';

const PER_SECOND = scaled(100, 500);
const START_MS = 60_000;

test('a join secret can be added to a running cluster by rolling restarts, first optional and then required, without losing a write', async () => {
  const cluster = await ProcessCluster.start();
  const file = join(cluster.dir, 'join-secret');
  writeFileSync(file, randomBytes(32).toString('hex'), { mode: 0o600 });
  const processes = new Processes();
  processes.endpoints = cluster.endpoints;
  const enforce = () => processes.run('access', 'mode', 'enforce');
  await processes.run('access', 'grant', 'anonymous', 'admin');
  const prematureEnforce = await enforce();
  expect([prematureEnforce.code, prematureEnforce.err]).toEqual([1, mentioning('r1, r2, r3')]);
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  const load = await WriteLoad.start(client, { parent: '/meanwhile', perSecond: PER_SECOND });
  onTestFinished(() => load.stop());
  const startMs = performance.now();
  for (const mode of ['accept', 'require']) {
    for (const { name } of cluster.members) {
      await cluster.stop(name);
      const env = { ROLLCALL_JOIN_SECRET_FILE: file, ROLLCALL_JOIN_SECRET_MODE: mode };
      cluster.start(name, { env });
      await cluster.untilReady(name, START_MS);
    }
  }
  const { count } = load;
  await until(() => load.count > count, 'writes continue');
  const gapMs = load.longestGapMs(startMs, performance.now());
  await load.stop();
  expect(load.failures).toEqual([]);
  expect(await load.compare()).toEqual({ lost: [], twice: [], unwanted: [] });
  recordMeasurement('writes per second, with no failures', PER_SECOND);
  recordMeasurement('writes acknowledged during the rollout', load.count);
  recordMeasurement('longest gap between acknowledged writes', formatSeconds(gapMs));
  for (const { name, peerPort } of cluster.members) {
    expect(await probeMember({ name, peerAddress: `127.0.0.1:${peerPort}` })).toBe('closed');
  }
  expect((await enforce()).code).toBe(0);
}, 300_000);
