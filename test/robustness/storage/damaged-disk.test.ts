/**
 * Tests that a real member detects damage to its files (the log, or the state in LevelDB) at
 * startup, is resynced by the other members, and then rejoins as a full member. Uses three members
 * on real disks, one of which is stopped and damaged.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { type MemberConfig, type RunningMember, startMember } from '../../../src/server/main.js';
import type { ProtocolServerFactory } from '../../../src/server/protocol.js';
import { createLevelDatabases } from '../../../src/storage/level-state-database.js';
import { divergeState } from '../../support/diverge.js';
import { redact } from '../../support/redact.js';
import {
  type Cluster,
  countLogged,
  getCore,
  startCluster,
  stopFollower,
  until,
  write,
} from '../../support/server/real-members.js';

const cleanups: (() => Promise<unknown>)[] = [];

const onEnd = (close: () => Promise<unknown>) => void cleanups.push(close);

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

test('a member recovers from a flipped bit in the middle of its log', async () => {
  const cluster = await startCluster({ onEnd });
  const { config } = await stopFollower(cluster);
  const name = readdirSync(config.dataDir).find((file) => file.endsWith('.wal'))!;
  flip(join(config.dataDir, name), 0.5);
  await comesBack(cluster, config);
});

test('a member recovers from flipped bits throughout its LevelDB tables', async () => {
  const cluster = await startCluster({ onEnd });
  const { config } = await stopFollower(cluster);
  // LevelDB moves the contents of its own log into sorted tables when it is opened.
  await (await startMember(config)).close();
  const state = join(config.dataDir, stateOf(config));
  const tables = readdirSync(state).filter((file) => file.endsWith('.ldb'));
  expect(tables.length).toBeGreaterThan(0);
  for (const table of tables)
    for (let share = 0.02; share < 1; share += 0.02) flip(join(state, table), share);
  await comesBack(cluster, config);
});

test('a member recovers from a LevelDB CURRENT file that names no manifest', async () => {
  const cluster = await startCluster({ onEnd });
  const { config } = await stopFollower(cluster);
  writeFileSync(join(config.dataDir, stateOf(config), 'CURRENT'), 'nothing that LevelDB wrote');
  await comesBack(cluster, config);
});

test('a member recovers from a missing state directory', async () => {
  const cluster = await startCluster({ onEnd });
  const { config } = await stopFollower(cluster);
  await rm(join(config.dataDir, stateOf(config)), { recursive: true });
  await comesBack(cluster, config);
});

test('a member whose state row and digest were changed together is fenced and resynced', async () => {
  const listens: string[] = [];
  const open: ProtocolServerFactory = async ({ listen }) => {
    listens.push(listen);
    return { address: '127.0.0.1:1', close: async () => {} };
  };
  const cluster = await startCluster({ onEnd, protocols: [{ listen: '127.0.0.1:0', open }] });
  const { config } = await stopFollower(cluster);
  const name = stateOf(config);
  const path = await diverge(config);
  listens.length = 0;
  const member = await startMember(config);
  cluster.running.set(config.name, member);
  const damaged = getCore(member);
  const ownData = () => getCore(member).tree.get(path)?.data;
  const other = [...cluster.running.values()].find((one) => one !== member)!;
  expect(ownData()).not.toEqual(getCore(other).tree.get(path)!.data);

  await until(() => countLogged(cluster, config.name, 'member.fenced') > 0);
  const fenced = cluster.logLines.find(({ event }) => event === 'member.fenced')!;
  expect(redact(fenced.text, { revision: /\d+/g })).toMatchInlineSnapshot(
    `"fenced: the state differs from the majority's at revision <revision>"`,
  );
  // The member exposes the damaged core until its replacement is serving.
  const hasSuccessor = () => getCore(member) !== damaged;
  await until(() => hasSuccessor() && !member.service.status().isQuarantined);
  expect(countLogged(cluster, config.name, 'quarantine.started')).toBeGreaterThan(0);
  expect(ownData()).toEqual(getCore(other).tree.get(path)!.data);
  expect(listens).toEqual(['127.0.0.1:0', '127.0.0.1:1']);
  expect(readdirSync(config.dataDir).filter((file) => file === `damaged-${name}`)).toHaveLength(1);
  await write(member, '/after');
  await until(() => getCore(other).tree.digest() === getCore(member).tree.digest());
});

test('a member that is stopped while it restarts after fencing recovers at its next start', async () => {
  const cluster = await startCluster({ onEnd });
  const { config } = await stopFollower(cluster);
  await diverge(config);
  const member = await startMember(config);
  await until(() => countLogged(cluster, config.name, 'member.fenced') > 0);
  await Promise.all([member.close(), member.close()]);
  const again = await startMember(config);
  cluster.running.set(config.name, again);
  const [other] = cluster.running.values();
  await until(() => !again.service.status().isQuarantined);
  await until(() => getCore(other!).tree.digest() === getCore(again).tree.digest());
});

async function diverge(config: MemberConfig): Promise<string> {
  const databases = createLevelDatabases(config.dataDir);
  const database = await databases.open(stateOf(config), 'existing');
  try {
    return await divergeState(database);
  } finally {
    await database.close();
  }
}

async function comesBack(cluster: Cluster, config: MemberConfig): Promise<void> {
  const { running } = cluster;
  const others = [...running.values()];
  await write(others[0]!, '/meanwhile');
  const again = await startMember(config);
  running.set(config.name, again);
  expect(countLogged(cluster, config.name, 'quarantine.started')).toBe(1);
  await until(() => !again.service.status().isQuarantined);
  expect(existsSync(join(config.dataDir, 'quarantine.json'))).toBe(false);
  expect(readdirSync(config.dataDir).some((file) => file.startsWith('damaged-'))).toBe(true);
  // Stop the leader, so that the recovered member must vote and acknowledge to form a majority with
  // the third.
  const leader =
    others.find(({ service }) => service.status().self.role === 'leader') ?? others[0]!;
  await leader.close();
  await write(again, '/after');
  const both = [again, ...others.filter((one) => one !== leader)];
  const digestOf = (member: RunningMember) => getCore(member).tree.digest();
  await until(() => new Set(both.map(digestOf)).size === 1);
  for (const path of ['/before-0', '/before-79', '/meanwhile', '/after'])
    expect([path, getCore(again).tree.get(path)?.path]).toEqual([path, path]);
}

function flip(path: string, share: number): void {
  const bytes = readFileSync(path);
  const used = bytes.findLastIndex((byte) => byte !== 0);
  // Skip zero bytes, because frame padding is not covered by any checksum.
  const at = bytes.findIndex((byte, i) => byte !== 0 && i >= used * share);
  bytes[at]! ^= 4;
  writeFileSync(path, bytes);
}

function stateOf({ dataDir }: MemberConfig): string {
  return readdirSync(dataDir).find((name) => /^state-\d+$/.test(name))!;
}
