/**
 * Tests state divergence that checksums cannot detect: one row of a member's stored state is
 * changed, and the stored digest (hash of the state) is updated to match. Soon after the member
 * starts, comparing digests with the other members reveals the difference. The member stops serving
 * and resynchronizes without a process restart, while the cluster keeps serving.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { logEvents } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { divergeMember } from '../../support/fault-injection/diverge-member.js';
import { formatSeconds, recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { WriteLoad } from '../../support/load/write-load.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };

test("C11: a member whose stored data differs from its peers' despite valid checksums stops serving and resynchronizes", async () => {
  const cluster = await ProcessCluster.start();
  const client = connectTo(cluster.endpoints);
  await client.create('/node', 'data');
  const leader = await cluster.untilLeader();
  const member = cluster.members.find(({ name }) => name !== leader)!;
  await cluster.stop(member.name);
  const path = await divergeMember(cluster, member);
  const load = await WriteLoad.start(client);
  onTestFinished(() => load.stop());
  await until(() => load.count > 50, 'the others serve');

  const startMs = performance.now();
  cluster.start(member.name);
  const { pid } = cluster.member(member.name);
  const log = () => cluster.member(member.name).log;
  await until(() => logEvents(log()).includes('member.fenced'), 'it is found');
  const detectedMs = performance.now() - startMs;
  await until(() => logEvents(log()).includes('member.restarted'), 'the member restarts');
  await cluster.untilReady(member.name);
  const readyMs = performance.now() - startMs;
  recordMeasurement(
    'a state that differs: from the start of the process to being fenced',
    formatSeconds(detectedMs),
  );
  recordMeasurement(
    'a state that differs: from the start of the process to serving',
    formatSeconds(readyMs),
  );

  const count = load.count;
  await until(() => load.count > count + 50, 'writes continue');
  await load.stop();
  expect(load.failures).toEqual([]);
  expect(cluster.member(member.name).pid).toBe(pid);
  expect(logEvents(log())).toContain('quarantine.started');
  expect(existsSync(join(member.dataDir, 'quarantine.json'))).toBe(false);
  expect(
    readdirSync(member.dataDir).filter((file) => file.startsWith('damaged-state-')),
  ).toHaveLength(1);
  const memberClient = connectTo([member.clientAddress]);
  expect(await load.compare(memberClient)).toEqual(NO_DISCREPANCIES);
  expect(await readData(memberClient, path)).toEqual(await readData(client, path));
}, 90_000);

async function readData(client: Client, path: string): Promise<unknown> {
  return (await client.get(path))?.data;
}

function connectTo(endpoints: readonly string[]): Client {
  const client = connect([...endpoints], { learnMembers: endpoints.length > 1 });
  onTestFinished(() => client.close());
  return client;
}
