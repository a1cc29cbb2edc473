/**
 * Tests that a member with the wrong identity, or one that the others cannot work with, is rejected
 * or reported with a helpful hint. Uses real processes with copied data directories, changed
 * addresses and outdated builds.
 */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { MAX_SUPPORTED_VERSION } from '../../../src/common/model/cluster-version.js';
import {
  exitMessage,
  logEvents,
  MEMBER_NAME,
  normalizeOutput,
} from '../../support/assertions/process-output.js';
import { newerBuildPatches } from '../../support/clusters/patched-build.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { Process, type ProcessResult } from '../../support/system/processes.js';

const ENVIRONMENT = { ...process.env, NO_COLOR: '1' };

function run(...args: string[]): Process {
  const child = new Process(args, ENVIRONMENT);
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await child.ended;
  });
  return child;
}

const runStatus = (cluster: ProcessCluster): Promise<ProcessResult> =>
  run('status', '--endpoints', cluster.endpoints.join()).ended;

const quorumLine = ({ out }: ProcessResult): string =>
  normalizeOutput(out.split('\n')[0], { member: MEMBER_NAME });

async function createServeFlags(
  cluster: ProcessCluster,
  name: string,
  data: string,
  peerPort?: number,
) {
  const [client, peer, http] = await freePorts(3);
  const members = cluster.members.map((member) => `${member.name}=127.0.0.1:${member.peerPort}`);
  const selfEntry = `${name}=127.0.0.1:${peerPort ?? peer}`;
  const others = members.filter((member) => !member.startsWith(`${name}=`));
  const ports = ['--client-port', `${client}`, '--http-port', `${http}`];
  return [
    '--name',
    name,
    '--data-dir',
    data,
    '--initial-members',
    [selfEntry, ...others].join(),
    ...ports,
  ];
}

test("a member refuses to start on a copy of another member's data directory, and the original keeps serving", async () => {
  const cluster = await ProcessCluster.start();
  const copy = join(cluster.dir, 'copy');
  cpSync(cluster.member('r1').dataDir, copy, {
    recursive: true,
    filter: (path) => !/lock/i.test(path),
  });
  const flags = await createServeFlags(cluster, 'r2', copy);
  for (const command of [['serve'], ['config', 'check']]) {
    const { code, err } = await run(...command, ...flags).ended;
    expect(code, err).toBe(4);
    expect(normalizeOutput(exitMessage(err))).toMatchSnapshot(command.join(' '));
    expect(err).toContain('--data-dir');
  }
  const duplicate = await run('serve', ...(await createServeFlags(cluster, 'r1', copy))).ended;
  expect(duplicate.code, duplicate.err).toBe(4);
  expect(normalizeOutput(exitMessage(duplicate.err))).toMatchInlineSnapshot(`
    "error: WRONG_MEMBER: another process is already running as r1 at 127.0.0.1:<port>
      hint: if <tmp>/copy is not its directory, name that with --data-dir"
  `);
  expect((await runStatus(cluster)).code).toBe(0);
});

test('a member rejoins the quorum after its peer address changes', async () => {
  const cluster = await ProcessCluster.start();
  const healthyStatus = await runStatus(cluster);
  expect(quorumLine(healthyStatus)).toMatchInlineSnapshot(
    `"quorum      yes, 3 of 3 members follow <member>"`,
  );
  await cluster.stop('r3');
  const flags = await createServeFlags(cluster, 'r3', cluster.member('r3').dataDir);
  const check = await run('config', 'check', ...flags).ended;
  expect(check.code, check.err).toBe(0);
  expect(normalizeOutput(check.err)).toMatchInlineSnapshot(`""`);
  run('serve', ...flags);
  const hasAllMembers = async () =>
    quorumLine(await runStatus(cluster)) === quorumLine(healthyStatus);
  await until(hasAllMembers, 'the member has rejoined the quorum');
});

test('a member with an outdated build exits, its log and status explain why, and no data is lost', async () => {
  const next = MAX_SUPPORTED_VERSION + 1;
  const cluster = await ProcessCluster.start({ launch: { changes: newerBuildPatches() } });
  expect((await runStatus(cluster)).out).toMatch(new RegExp(`version ${next}$`, 'm'));
  await cluster.stop('r3');
  const put = ['tree', 'create', '/kept', 'value', '--endpoints', cluster.endpoints.join()];
  expect((await run(...put).ended).code).toBe(0);

  cluster.start('r3', {});
  expect((await cluster.exited('r3')).code).toBe(1);
  const { log } = cluster.member('r3');
  const versions = {
    next: new RegExp(`\\b${next}\\b`, 'g'),
    known: new RegExp(`\\b${MAX_SUPPORTED_VERSION}\\b`, 'g'),
  };
  expect(
    normalizeOutput(exitMessage(log), { index: /(?<=entry )\d+/g, ...versions }),
  ).toMatchInlineSnapshot(`
    "error: NEWER_VERSION: entry <index> on this disk requires cluster version <next>, but this build supports only up to version <known>
      hint: run a newer version of Rollcall on <tmp>/r3; the directory was not modified"
  `);
  expect(log).not.toMatch(/^\s+at /m);
  // Poll, because the other members take two seconds to notice that r3 has exited.
  await expect.poll(async () => (await runStatus(cluster)).code, { timeout: 10_000 }).toBe(1);
  const { err } = await runStatus(cluster);
  expect(normalizeOutput(err, versions)).toMatchInlineSnapshot(
    `"error: r3 has stopped: its build supports cluster version <known>, and the cluster is at <next>; start it with a newer build"`,
  );

  cluster.start('r3');
  await cluster.untilReady('r3');
  const get = await run('tree', 'get', '/kept', '--endpoints', cluster.member('r3').clientAddress)
    .ended;
  expect(get.out).toContain('value');
  expect((await runStatus(cluster)).code).toBe(0);
});

test('a member restarted on an older copy of its data directory stops serving until it has resynchronized with the cluster', async () => {
  const cluster = await ProcessCluster.start();
  const { dataDir } = cluster.member('r3');
  const copy = join(cluster.dir, 'copy');
  const createNode = async (path: string) => {
    const put = ['tree', 'create', path, 'value', '--endpoints', cluster.endpoints.join()];
    expect((await run(...put).ended).code).toBe(0);
  };
  await cluster.stop('r3');
  cpSync(dataDir, copy, { recursive: true });
  cluster.start('r3');
  await cluster.untilReady('r3');
  await createNode('/kept');
  await until(async () => (await runStatus(cluster)).code === 0, 'all follow');
  await cluster.stop('r3');
  rmSync(dataDir, { recursive: true });
  renameSync(copy, dataDir);

  cluster.start('r3');
  const log = () => cluster.member('r3').log;
  await until(() => logEvents(log()).includes('member.fenced'), 'the member is fenced');
  await cluster.untilReady('r3');
  const { clientAddress } = cluster.member('r3');
  const get = async () =>
    (await run('tree', 'get', '/kept', '--endpoints', clientAddress).ended).out;
  await until(async () => (await get()).includes('value'), 'the member is resynchronized');
  expect((await runStatus(cluster)).code).toBe(0);
});

test('config check fails when --listen is missing for a non-loopback address, and passes when it is explicit', async () => {
  const args = ['config', 'check', '--name', 'r1', '--data-dir', '/tmp/rollcall-none'];
  const members = ['--initial-members', 'r1=10.0.0.1:8656,r2=10.0.0.2:8656,r3=10.0.0.3:8656'];
  const { code, err } = await run(...args, ...members).ended;
  expect(code).toBe(1);
  expect(normalizeOutput(err)).toMatchInlineSnapshot(
    `"error: other members connect to r1 at 10.0.0.1, but it listens only on 127.0.0.1: add --listen 10.0.0.1, or --listen 127.0.0.1 if a proxy forwards to it"`,
  );
  expect(err).toContain('--listen 10.0.0.1');
  expect((await run(...args, ...members, '--listen', '127.0.0.1').ended).code).toBe(0);
  const mixed = ['--initial-members', 'r1=127.0.0.1:8656,r2=10.0.0.2:8656'];
  expect(normalizeOutput((await run(...args, ...mixed).ended).err)).toMatchInlineSnapshot(
    `"error: initial-members lists r1 at the loopback address 127.0.0.1, which r2 (10.0.0.2:8656) cannot reach: use an address that all members can reach"`,
  );
});
