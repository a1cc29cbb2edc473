/**
 * Tests recovery from a corrupted byte in a stopped member's write-ahead log. The other members
 * keep serving. The damaged member becomes ready only after it has resynchronized from the leader;
 * it then has every acknowledged write and votes again.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import {
  exitMessage,
  logEvents,
  normalizeOutput,
} from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster, type TestMember } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { WriteLoad } from '../../support/load/write-load.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };

test('C10: a member with a corrupted log is quarantined and resynchronized while the others keep serving', async () => {
  const cluster = await ProcessCluster.start();
  const client = connectTo(cluster.endpoints);
  const load = await WriteLoad.start(client);
  await until(() => load.count > 200, 'writes are acknowledged');
  const damaged = await findFollower(cluster);
  await cluster.stop(damaged.name);
  corruptLog(damaged);
  const count = load.count;
  await until(() => load.count > count + 50, 'the others serve');

  cluster.start(damaged.name);
  await cluster.untilReady(damaged.name);
  expect(logEvents(cluster.member(damaged.name).log)).toContain('quarantine.started');
  expect(existsSync(join(damaged.dataDir, 'quarantine.json'))).toBe(false);
  expect(readdirSync(damaged.dataDir).some((file) => file.startsWith('damaged-log-'))).toBe(true);
  const role = () => fetchRole(client, damaged.name);
  await until(async () => (await role()) === 'follower', 'the other members see it as a follower');

  await cluster.kill(await cluster.untilLeader());
  const before = load.count;
  await until(() => load.count > before + 50, 'it makes a majority with the other');
  await load.stop();
  expect(load.failures).toEqual([]);
  expect(await load.compare(connectTo([damaged.clientAddress]))).toEqual(NO_DISCREPANCIES);
});

test('C12: a member whose log damage may have erased its Raft vote refuses to start and explains how to replace it', async () => {
  const cluster = await ProcessCluster.start();
  const client = connectTo(cluster.endpoints);
  await client.create('/a', '');
  const damaged = await findFollower(cluster);
  await cluster.stop(damaged.name);
  const path = findLogFile(damaged);
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.fill(0xff, 512, bytes.findLastIndex((byte) => byte !== 0) + 1));
  cluster.start(damaged.name);
  expect((await cluster.exited(damaged.name)).code).not.toBe(0);
  const { log } = cluster.member(damaged.name);
  expect(
    normalizeOutput(exitMessage(log), { damage: /(?<=CORRUPT: )[^;]*/g }),
  ).toMatchInlineSnapshot(`
    "error: CORRUPT: <damage>; a vote may have been lost: remove this member from the cluster, empty its data directory, and add it as a new one; if the other members have no quorum, keep the directory and see \`rollcall recover --help\`
      hint: a member detected corrupt data and does not serve it: see its log"
  `);
  await client.create('/b', '');
});

async function findFollower(cluster: ProcessCluster): Promise<TestMember> {
  const leader = await cluster.untilLeader();
  return cluster.members.find(({ name }) => name !== leader)!;
}

function connectTo(endpoints: readonly string[]): Client {
  const client = connect([...endpoints]);
  onTestFinished(() => client.close());
  return client;
}

function findLogFile({ dataDir }: TestMember): string {
  return join(dataDir, readdirSync(dataDir).find((file) => /^log-.*\.wal$/.test(file))!);
}

function corruptLog(member: TestMember): void {
  const path = findLogFile(member);
  const bytes = readFileSync(path);
  const usedBytes = bytes.findLastIndex((byte) => byte !== 0);
  // Flip a non-zero byte, because a frame's zero padding is not part of any record.
  const offset = bytes.findIndex((byte, i) => byte !== 0 && i >= usedBytes / 2);
  bytes[offset]! ^= 4;
  writeFileSync(path, bytes);
}

async function fetchRole(client: Client, name: string): Promise<string | undefined> {
  const members = await client.members();
  return members.find((member) => member.name === name)?.role;
}
