/**
 * Tests that a member that must not start explains why and what to do, without affecting the other
 * members. Covers a wiped disk, a data directory in use and a port in use.
 */
import { readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import { exitMessage, normalizeOutput } from '../../../support/assertions/process-output.js';
import { connect } from '../../../support/client/connect.js';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import { until } from '../../../support/fault-injection/drill.js';
import { WriteLoad } from '../../../support/load/write-load.js';
import { freePorts } from '../../../support/network/ports.js';
import { Process, type ProcessResult } from '../../../support/system/processes.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };
let cluster: ProcessCluster;
let client: Client;
let closeCluster: () => Promise<void>;

beforeAll(async () => {
  cluster = await ProcessCluster.start({
    onEnd: (close) => {
      closeCluster = close;
    },
  });
  client = connect(cluster.endpoints);
});

afterAll(async () => {
  await client?.close();
  await closeCluster?.();
});

/**
 * Runs `rollcall serve` as the only initial member of its own cluster, so that it never contacts a
 * peer.
 */
function serve(flags: Record<string, string | number>): Promise<ProcessResult> {
  const args = Object.entries(flags).flatMap(([flag, value]) => [flag, String(value)]);
  const child = new Process(['serve', ...args], { ...process.env, NO_COLOR: '1' });
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await child.ended;
  });
  return child.ended;
}

async function createMemberFlags(): Promise<Record<string, string | number>> {
  const [clientPort, peerPort, httpPort] = await freePorts(3);
  return {
    '--name': 'other',
    '--data-dir': join(cluster.dir, 'other'),
    '--initial-members': `other=127.0.0.1:${peerPort}`,
    '--client-port': clientPort!,
    '--peer-port': peerPort!,
    '--http-port': httpPort!,
  };
}

test("C18: a second process on a member's data directory fails to start and reports the PID of the first", async () => {
  const first = cluster.member('r1');
  const flags = { ...(await createMemberFlags()), '--data-dir': first.dataDir };
  const { code, err } = await serve(flags);
  expect(code).not.toBe(0);
  expect(
    normalizeOutput(exitMessage(err), { data: first.dataDir, pid: first.pid! }),
  ).toMatchInlineSnapshot(`
    "error: <data> is in use by process <pid>
      hint: stop it, or give this member a directory of its own with --data-dir"
  `);
  expect(err).not.toMatch(/^\s+at /m);
  await cluster.untilReady('r1');
});

test('a member started with --exit-with-parent and no standard input shuts down gracefully', async () => {
  const flags = await createMemberFlags();
  const args = Object.entries(flags).flatMap(([flag, value]) => [flag, String(value)]);
  const child = new Process(['serve', ...args, '--exit-with-parent'], process.env);
  const { code, err } = await child.ended;
  expect(err).not.toContain('Error');
  expect(code).toBe(0);
});

test.each(['--client-port', '--peer-port', '--http-port'])(
  'when the port of %s is in use, the error names the port and the flag and gives a hint',
  async (flag) => {
    const portOccupant = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void portOccupant.close());
    await new Promise((resolve) => portOccupant.once('listening', resolve));
    const address = portOccupant.address();
    const port = typeof address === 'object' && address !== null ? address.port : 0;
    const flags = { ...(await createMemberFlags()), [flag]: port };
    if (flag === '--peer-port') flags['--initial-members'] = `other=127.0.0.1:${port}`;
    const { code, err } = await serve(flags);
    expect(code).not.toBe(0);
    expect(err).toContain(String(port));
    expect(normalizeOutput(exitMessage(err))).toMatchSnapshot();
    expect(err).toContain(flag);
    expect(err).not.toMatch(/^\s+at /m);
  },
);

test('C17: a member with a wiped data directory refuses to start, and the other two keep serving', async () => {
  const load = await WriteLoad.start(client);
  onTestFinished(() => load.stop());
  await until(() => load.count > 20, 'writes are acknowledged');
  await cluster.kill('r2');
  const { dataDir } = cluster.member('r2');
  rmSync(dataDir, { recursive: true });
  cluster.start('r2');
  const { code } = await cluster.exited('r2');
  expect(code).toBe(4);
  const { log } = cluster.member('r2');
  expect(exitMessage(log)).toContain('--join');
  expect(log).not.toMatch(/^\s+at /m);

  const before = load.count;
  await sleep(500);
  await until(() => load.count > before, 'writes go on');
  await load.stop();
  expect(await load.compare()).toEqual(NO_DISCREPANCIES);
  expect(load.failures).toEqual([]);
  await Promise.all(['r1', 'r3'].map((name) => cluster.untilReady(name)));
  expect(await client.members()).toHaveLength(3);

  // Restarting the wiped member fails too, although its data directory is no longer empty. It must
  // never rejoin under its old member ID.
  expect(readdirSync(dataDir)).not.toEqual([]);
  cluster.start('r2');
  expect((await cluster.exited('r2')).code).toBe(4);
  expect(exitMessage(cluster.member('r2').log)).toContain('--join');
});
