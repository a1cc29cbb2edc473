/**
 * Tests that one command restores a cluster to full strength after it loses a disk, and that a
 * removed member has no effect on it. Uses real processes under writes: one disk is wiped and
 * rejoins, two are wiped at once, and an old disk is brought back.
 */
import { cpSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { exitMessage, normalizeOutput } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { WriteLoad } from '../../support/load/write-load.js';
import { freePorts } from '../../support/network/ports.js';
import { Processes } from '../../support/system/processes.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };

async function startCluster(): Promise<{ cluster: ProcessCluster; client: Client }> {
  const cluster = await ProcessCluster.start({ logLevel: 'info' });
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  return { cluster, client };
}

function createCli(cluster: ProcessCluster): Processes {
  const processes = new Processes();
  processes.endpoints = cluster.endpoints;
  onTestFinished(() => processes.stopAll());
  return processes;
}

/**
 * Waits until the cluster has `count` voters. Polling is needed because the member that answers the
 * query may not have applied the latest membership change yet.
 */
function untilVoters(client: Client, count: number): Promise<string[]> {
  const readVoters = async () => {
    const found = await listVoters(client);
    return found.length === count && found;
  };
  return until(readVoters, `${count} voters`);
}

async function listVoters(client: Client): Promise<string[]> {
  const members = await client.members();
  return members.filter(({ voter }) => voter).map(({ name, id }) => `${name} ${id}`);
}

test('a wiped disk is replaced with one command, restoring three voters without losing a write or a session', async () => {
  const { cluster, client } = await startCluster();
  const session = await client.session({ timeoutMs: 3_000 });
  await session.create('/alive', '', { kind: 'ephemeral' });
  const load = await WriteLoad.start(client);
  onTestFinished(() => load.stop());
  await until(() => load.count > 20, 'writes are acknowledged');
  const before = await listVoters(client);
  await cluster.kill('r2');
  const oldDataCopy = `${cluster.dir}/old`;
  cpSync(cluster.member('r2').dataDir, oldDataCopy, { recursive: true });
  cluster.rejoinWithEmptyDisk('r2');
  await cluster.untilReady('r2', 30_000);

  // The replacement member has the same address as the dead member that it replaces. It must not
  // dial that address, or it would connect to itself.
  expect(cluster.member('r2').log).not.toContain('has the same member ID as this member');

  const after = await untilVoters(client, 3);
  expect(after.map((entry) => entry.split(' ')[0]).sort()).toEqual(['r1', 'r2', 'r3']);
  expect(after.filter((entry) => !before.includes(entry))).toHaveLength(1);
  await load.stop();
  expect(await load.compare()).toEqual(NO_DISCREPANCIES);
  expect(await client.get('/alive')).toBeDefined();

  // The replacement counts as a voter: together with one initial member it forms a quorum.
  const stoppedMember = (await cluster.untilLeader()) === 'r3' ? 'r3' : 'r1';
  await cluster.kill(stoppedMember);
  await client.put('/decided', 'by two');
  cluster.start(stoppedMember);
  await cluster.untilReady(stoppedMember);

  // Start the member on its old disk, as a supervisor might. It learns that it was removed, and
  // the membership does not change.
  await cluster.kill('r2');
  const { dataDir } = cluster.member('r2');
  const currentDataCopy = `${cluster.dir}/present`;
  cpSync(dataDir, currentDataCopy, { recursive: true });
  rmSync(dataDir, { recursive: true });
  cpSync(oldDataCopy, dataDir, { recursive: true });
  cluster.start('r2');
  expect((await cluster.exited('r2')).code).toBe(4);
  expect(normalizeOutput(exitMessage(cluster.member('r2').log))).toMatchInlineSnapshot(`
    "error: REMOVED: r2 was removed from the cluster, or replaced by another member
      hint: to rejoin the cluster: empty <tmp>/r2 and start the member with --join; if an operator removed it, first add its name with \`rollcall members add\`"
  `);
  expect((await listVoters(client)).sort()).toEqual([...after].sort());
  rmSync(dataDir, { recursive: true });
  cpSync(currentDataCopy, dataDir, { recursive: true });
  cluster.start('r2');
  await cluster.untilReady('r2');

  // A second process started on a copy of the replacement member's data directory must detect that
  // the member is already running, even though its address is not in any initial member list.
  rmSync(currentDataCopy, { recursive: true });
  cpSync(dataDir, currentDataCopy, { recursive: true, filter: (path) => !/lock/i.test(path) });
  const [clientPort, peer, http] = await freePorts(3);
  const ports = [
    '--client-port',
    `${clientPort}`,
    '--peer-port',
    `${peer}`,
    '--http-port',
    `${http}`,
  ];
  const joinAddress = `127.0.0.1:${cluster.member('r1').peerPort}`;
  const serve = [
    'serve',
    '--name',
    'r2',
    '--data-dir',
    currentDataCopy,
    '--join',
    joinAddress,
    ...ports,
  ];
  const duplicate = await createCli(cluster).run(...serve);
  expect(duplicate).toMatchObject({ code: 4 });
  expect(normalizeOutput(exitMessage(duplicate.err))).toMatchInlineSnapshot(`
    "error: WRONG_MEMBER: another process is already running as r2 at 127.0.0.1:<port>
      hint: if <tmp>/present is not its directory, name that with --data-dir"
  `);
}, 120_000);

test('when two of three disks are wiped at once, both members wait and suggest rollcall recover', async () => {
  const { cluster } = await startCluster();
  await Promise.all(['r2', 'r3'].map((name) => cluster.kill(name)));
  for (const name of ['r2', 'r3']) cluster.rejoinWithEmptyDisk(name);
  const hint = 'rollcall recover --help';
  for (const name of ['r2', 'r3'])
    await until(() => cluster.member(name).log.includes(hint), `${name} suggests recovery`);
  for (const name of ['r2', 'r3'])
    expect(cluster.member(name).log).toMatch(/r2, r3.*rollcall recover/);
  expect(cluster.member('r2').pid).toBeDefined();
});

test('a member that an operator removed cannot rejoin until it is added again', async () => {
  const { cluster, client } = await startCluster();
  const processes = createCli(cluster);
  const dryRun = await processes.run('members', 'remove', 'r3', '--dry-run');
  expect(normalizeOutput(dryRun.out)).toMatchInlineSnapshot(
    `"dry run, nothing was changed; the result would be: r3 is removed, and its name is barred until it is added again: 2 voters with a quorum of 2; one more failure stops writes"`,
  );
  expect(await listVoters(client)).toHaveLength(3);

  // Send the request to r3 itself, which must respond before it exits.
  const endpointFlags = ['--endpoints', cluster.member('r3').clientAddress];
  const removed = await processes.run(...endpointFlags, 'members', 'remove', 'r3');
  expect(removed).toMatchObject({ code: 0, err: '' });
  expect((await cluster.exited('r3')).code).toBe(4);
  expect(cluster.member('r3').log).not.toContain('    at ');
  cluster.start('r3');
  expect((await cluster.exited('r3')).code).toBe(4);
  await untilVoters(client, 2);

  cluster.rejoinWithEmptyDisk('r3');
  const addCommand = 'rollcall members add r3';
  await until(
    () => cluster.member('r3').log.includes(addCommand),
    'r3 waits, and names the command',
  );
  await sleep(300);
  expect(await listVoters(client)).toHaveLength(2);
  expect(await processes.run('members', 'add', 'r3')).toMatchObject({ code: 0 });
  await cluster.untilReady('r3');
  await untilVoters(client, 3);

  const transferResult = await processes.run('members', 'transfer-leader', 'r3', '--timeout', '9s');
  expect(transferResult).toMatchObject({ code: 0 });
  expect(await cluster.untilLeader()).toBe('r3');
  expect(await processes.run('members', 'remove', 'r3')).toMatchObject({ code: 0 });
  expect((await cluster.exited('r3')).code).toBe(4);
  await client.put('/after', 'the leader has left');
}, 120_000);
