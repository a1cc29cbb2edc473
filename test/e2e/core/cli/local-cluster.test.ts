/**
 * Tests `rollcall serve` and `rollcall dev` as a user runs them, and that they leave nothing
 * behind. Uses the built CLI, real processes and free ports.
 */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { extractNumbers, normalizeOutput } from '../../../support/assertions/process-output.js';
import { connect } from '../../../support/client/connect.js';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import { freeBasePort } from '../../../support/network/ports.js';
import { Process } from '../../../support/system/processes.js';

function createTempDir(): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-e2e-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

/**
 * Starts the CLI with its temporary directories under `cwd`, so that the test can see any
 * leftovers.
 */
function start(cwd: string, ...args: string[]): Process {
  const child = new Process(args, { ...process.env, TMPDIR: cwd, NO_COLOR: '1' }, { cwd });
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await child.ended;
  });
  return child;
}

const findReadyLine = ({ lines }: Process) => lines.find((line) => line.startsWith('ready  '));

async function isLive(httpAddress: string): Promise<boolean> {
  return fetch(`http://${httpAddress}/livez`).then(
    ({ ok }) => ok,
    () => false,
  );
}

async function until(
  condition: () => Promise<boolean> | boolean,
  description: string,
): Promise<void> {
  const deadline = performance.now() + 15_000;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`timed out waiting until ${description}`);
    await new Promise((resolve) => setTimeout(resolve, 30));
  }
}

test('`dev` prints its endpoints when ready, and leaves no files or processes after Ctrl-C', async () => {
  const dir = createTempDir();
  const base = await freeBasePort();
  const dev = start(dir, 'dev', '--base-port', String(base));
  const line = await dev.until(findReadyLine);
  const endpoints = [base, base + 10, base + 20].map((port) => `127.0.0.1:${port}`).join();
  expect(line).toMatch(new RegExp(`^ready  ${endpoints} .*\\d+\\.\\d s$`));
  expect(readFileSync(join(dir, '.rollcall', 'endpoint'), 'utf8').trim()).toBe(endpoints);
  const zooKeeperAddresses = [0, 1, 2].map((i) => `127.0.0.1:${2181 + base - 8655 + i}`).join();
  await dev.until(({ lines }) => lines.find((line) => line === `zookeeper  ${zooKeeperAddresses}`));
  dev.kill('SIGINT');
  expect((await dev.ended).code).toBe(0);
  expect(readdirSync(dir)).toEqual([]);
  for (const port of [base, base + 10, base + 20]) {
    expect(await isLive(`127.0.0.1:${port + 2}`)).toBe(false);
  }
});

test('`dev --consul` accepts Consul health checks against every local address without extra flags', async () => {
  const base = await freeBasePort();
  const args = ['--base-port', String(base), '--members', '1', '--consul'];
  const dev = start(createTempDir(), 'dev', ...args);
  const line = await dev.until(({ lines }) =>
    lines.find((outputLine) => outputLine.startsWith('consul  ')),
  );
  const url = `http://${line.replace('consul  ', '')}/v1/agent/service/register`;
  const localAddresses = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  for (const { address } of localAddresses.filter(({ family }) => family === 'IPv4')) {
    const Check = { HTTP: `http://${address}:${base + 2}/livez`, Interval: '10s' };
    const body = JSON.stringify({ Name: 'web', Port: 1, Check });
    const response = await fetch(url, { method: 'PUT', body });
    expect([response.status, await response.text()]).toEqual([200, '']);
  }
});

test('`dev --demo --release` sends some traffic to a bad version and then rolls it back', async () => {
  const dir = createTempDir();
  const base = String(await freeBasePort());
  const demo = start(dir, 'dev', '--demo', '--release', '--base-port', base);
  const waitForLine = (text: string) =>
    demo.until(({ lines }) => lines.find((outputLine) => outputLine.includes(text)));
  await waitForLine('version=8 receives 5 % of the traffic');
  expect(await waitForLine('version=8 was rolled back')).toMatch(/version=8\D+\d+\D+\d+/);
  demo.kill('SIGINT');
  expect((await demo.ended).code).toBe(0);
});

test('`dev` interrupted before it is ready exits promptly instead of waiting for its startup timeout', async () => {
  const dir = createTempDir();
  const dev = start(dir, 'dev', '--base-port', String(await freeBasePort()));
  await dev.until(({ lines }) => lines[0]);
  dev.kill('SIGINT');
  const startMs = performance.now();
  expect((await dev.ended).code).toBe(0);
  expect(performance.now() - startMs).toBeLessThan(12_000);
  expect(readdirSync(dir)).toEqual([]);
});

test('members of a local cluster exit when the `dev` supervisor is killed', async () => {
  const dir = createTempDir();
  const base = await freeBasePort();
  const dev = start(dir, 'dev', '--members', '1', '--base-port', String(base));
  await dev.until(findReadyLine);
  expect(await isLive(`127.0.0.1:${base + 2}`)).toBe(true);
  dev.kill('SIGKILL');
  await until(async () => !(await isLive(`127.0.0.1:${base + 2}`)), 'the member exits');
});

test('`dev` keeps an explicit data directory and restarts the cluster from it', async () => {
  const dir = createTempDir();
  const base = String(await freeBasePort());
  for (let i = 0; i < 2; i++) {
    const dev = start(dir, 'dev', '--members', '1', '--base-port', base, '--data-dir', 'kept');
    await dev.until(findReadyLine);
    dev.kill('SIGTERM');
    expect((await dev.ended).code).toBe(0);
    expect(existsSync(join(dir, 'kept', 'r1'))).toBe(true);
  }
});

test('`dev` grows a cluster from one member to three in the same data directory, and refuses to shrink it', async () => {
  const dir = createTempDir();
  const base = await freeBasePort();
  const commonArgs = ['--base-port', String(base), '--data-dir', 'kept'];
  const singleMemberRun = start(dir, 'dev', '--members', '1', ...commonArgs);
  await singleMemberRun.until(findReadyLine);
  const client = connect(`127.0.0.1:${base}`);
  await client.create('/kept', 'x');
  await client.close();
  singleMemberRun.kill('SIGTERM');
  await singleMemberRun.ended;

  const threeMemberRun = start(dir, 'dev', ...commonArgs);
  await threeMemberRun.until(findReadyLine);
  const thirdMemberClient = connect(`127.0.0.1:${base + 20}`);
  onTestFinished(() => thirdMemberClient.close());
  expect(await thirdMemberClient.get('/kept')).toBeDefined();
  await until(
    async () => (await thirdMemberClient.members()).every(({ voter }) => voter),
    'all three members are voters',
  );
  threeMemberRun.kill('SIGTERM');
  await threeMemberRun.ended;

  const { code, err } = await start(dir, 'dev', '--members', '1', ...commonArgs).ended;
  expect(code).toBe(2);
  expect(normalizeOutput(err)).toMatchInlineSnapshot(`
    "error: kept contains the data of a cluster of 3 members
      hint: --members 3, or another directory with --data-dir"
  `);
});

test('`dev` names a port that is in use and suggests a free --base-port', async () => {
  const dir = createTempDir();
  const base = await freeBasePort();
  const blockingServer = createServer().listen(base + 11, '127.0.0.1');
  onTestFinished(() => void blockingServer.close());
  await new Promise((resolve) => blockingServer.once('listening', resolve));
  const { code, err } = await start(dir, 'dev', '--base-port', String(base)).ended;
  expect(code).toBe(2);
  expect(extractNumbers(err)).toContain(base + 11);
  expect(err).toMatch(/--base-port \d+/);
  expect(existsSync(join(dir, '.rollcall'))).toBe(false);
});

test.each(['dev', 'dev --demo'])(
  '`%s` exits with an error when the data directory cannot be created',
  async (command) => {
    const dir = createTempDir();
    const base = String(await freeBasePort());
    const data = '/proc/rollcall/data';
    const { code, err } = await start(
      dir,
      ...command.split(' '),
      '--base-port',
      base,
      '--data-dir',
      data,
    ).ended;
    expect(code).toBe(1);
    expect(err).toContain(data);
    expect(err).toContain('--data-dir');
    expect(err).not.toMatch(/^\s+at /m);
  },
);

test('`dev` exits and shows the member’s error when a member cannot start', async () => {
  const dir = createTempDir();
  mkdirSync(join(dir, 'data'));
  writeFileSync(join(dir, 'data', 'r2'), 'no folder');
  const base = String(await freeBasePort());
  const { code, err } = await start(dir, 'dev', '--base-port', base, '--data-dir', 'data').ended;
  expect(code).toBe(1);
  expect(normalizeOutput(err)).toMatchInlineSnapshot(`
    "error: <tmp>/data/r2 is not a directory
      hint: set --data-dir to a directory that this user can write to
    error: member r2 could not start
      hint: see its log output above"
  `);
});

test('`dev` runs in a read-only working directory and prints the ROLLCALL_ENDPOINTS value to use', async () => {
  const dir = createTempDir();
  const base = await freeBasePort();
  const args = ['dev', '--members', '1', '--base-port', String(base)];
  const dev = new Process(args, { ...process.env, TMPDIR: dir }, { cwd: '/proc' });
  onTestFinished(() => void dev.kill('SIGKILL'));
  await dev.until(findReadyLine);
  dev.kill('SIGTERM');
  const { code, err } = await dev.ended;
  expect(code).toBe(0);
  expect(err).toContain(`ROLLCALL_ENDPOINTS=127.0.0.1:${base}`);
});

test('`serve` rejects invalid flags with a message and creates no data directory', async () => {
  const dir = createTempDir();
  const flags = [
    '--name',
    'r1',
    '--data-dir',
    'd',
    '--initial-members',
    'r2=127.0.0.1:1',
    '--listen',
    '::',
  ];
  const { code, err } = await start(dir, 'serve', ...flags).ended;
  expect(code).toBe(2);
  expect(err).toMatch(/--initial-members.*\br1\b/);
  expect(existsSync(join(dir, 'd'))).toBe(false);
});

test('a member exits cleanly on SIGTERM while it waits for the other initial members', async () => {
  const cluster = await ProcessCluster.create({ members: 3 });
  cluster.start('r1');
  await until(() => existsSync(cluster.member('r1').dataDir), 'r1 creates its data directory');
  expect(await cluster.stop('r1')).toEqual({ code: 0, signal: null });
});
