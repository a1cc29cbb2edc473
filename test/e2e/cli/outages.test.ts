/** Tests that the CLI's procedures outlast an outage, say what they leave, and can be repeated. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import { createProgram } from '../../../src/cli/program.js';
import { WAIT } from '../../support/cli/drain.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

const MAIN = fileURLToPath(new URL('../../../dist/command/main.js', import.meta.url));
/** A client that fails fast has given up by then. */
const OUTAGE_MS = 3_000;

/** The call of the CLI's client before which the member dies: a method, and its ordinal. */
type Trigger = readonly [method: string, ordinal: number];

async function setUp() {
  const cluster = await startTestCluster({ members: 1 });
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-outages-'));
  onTestFinished(async () => {
    rmSync(dir, { recursive: true });
    await cluster.close();
  });
  const { name, endpoint } = cluster.members[0]!;
  const client = cluster.connect();
  for (const [i, id] of ['a', 'b'].entries())
    await client.register('web', { address: `10.0.0.${i + 1}`, port: 80 }, { id, static: true });
  const cli = { printed: '', restarted: undefined as Promise<void> | undefined };
  const run = async (line: string, [method, ordinal]: Trigger = ['', 0]) => {
    const deps = getCommandDeps();
    let callCount = 0;
    const connect: typeof deps.connect = async (...args) => {
      const own = await deps.connect(...args);
      const owner = method in own ? own : own.admin;
      const original = owner[method]?.bind(owner);
      if (original === undefined) return own;
      owner[method] = async (...parameters: unknown[]) => {
        if (++callCount === ordinal) {
          await cluster.kill(name);
          cli.restarted = sleep(OUTAGE_MS).then(() => cluster.restart(name));
        }
        return original(...parameters);
      };
      return own;
    };
    const write = (_: string, text: string) => {
      cli.printed += text;
    };
    const args = ['--endpoints', endpoint, ...line.split(' ')];
    await commandDepsStorage.run({ ...deps, connect, write }, async () =>
      (await createProgram(args)).parseAsync(args, { from: 'user' }),
    );
    expect(callCount).toBeGreaterThanOrEqual(ordinal);
  };
  const fill = async (nodeCount: number, data = '') => {
    await client.create('/big', '');
    for (let start = 0; start < nodeCount; start += 500)
      await client.transact((transaction) => {
        for (let i = start; i < start + 500; i++) transaction.create(`/big/${i}`, data);
      });
  };
  return { client, endpoint, dir, cli, run, fill };
}

test.each<[string, Trigger]>([
  ['web/a', ['previewDrain', 2]],
  ['web/a', ['drain', 2]],
  ['--host 10.0.0.1', ['host', 3]],
])('`drain %s -- COMMAND` outlasts a restart of its member at %j', async (target, trigger) => {
  const { client, run } = await setUp();
  await run(`drain ${target} --delay 1ms -- true`, trigger);
  expect((await client.instances('web')).instances.map(({ state }) => state)).toEqual(['UP', 'UP']);
});

test('`drain -- COMMAND` says what a longer outage has left, and can be repeated', async () => {
  const { client, cli, run } = await setUp();
  const line = 'drain web/a --delay 1ms --timeout 1s -- true';
  await expect(run(line, ['previewDrain', 3])).rejects.toThrow();
  expect(cli.printed).toContain('true has not run; if web/a is still drained, repeat this command');
  await cli.restarted;
  expect(await client.admin.overrides()).toHaveLength(1);
  await run(line);
  expect(await client.admin.overrides()).toEqual([]);
});

test.each([
  ['SIGKILL', '1m', 'for active requests'],
  ['SIGINT', '1ms', 'web/a is not registered'],
] as const)('`drain -- COMMAND` can be repeated after %s', async (signal, delay, progress) => {
  const { client, endpoint, run } = await setUp();
  await client.deregister('web', 'a');
  const args = [MAIN, '--endpoints', endpoint, 'drain', 'web/a', '--delay', delay, '--', 'true'];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'pipe'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  let printed = '';
  child.stderr.on('data', (text) => {
    printed += text;
  });
  await expect.poll(() => printed, WAIT).toContain(progress);
  child.kill(signal);
  expect(await once(child, 'close')).toEqual([null, signal]);
  if (signal === 'SIGINT') expect(printed).toContain('web/a stays drained: repeat this command');
  await client.register('web', { address: '10.0.0.1', port: 80 }, { id: 'a' });
  await run('drain web/a --delay 1ms -- true');
  expect(await client.admin.overrides()).toEqual([]);
});

test('`drain --host` outlasts a restart of its member while callers learn of the drain', async () => {
  const { cli, run } = await setUp();
  await run('drain --host 10.0.0.1 --reason reboot', ['host', 2]);
  expect(cli.printed).toContain('callers pick none of its instances');
});

test('`tree import` outlasts a restart of its member', async () => {
  const { client, dir, run } = await setUp();
  const paths = ['/big', ...Array.from({ length: 1_000 }, (_, i) => `/big/${i}`)];
  const lines = paths.map((path) => `${JSON.stringify({ path, data: '' })}\n`);
  writeFileSync(join(dir, 'nodes'), lines.join(''));
  await run(`tree import ${join(dir, 'nodes')}`, ['transact', 2]);
  expect((await client.get('/big'))?.stat.childCount).toBe(1_000);
});

test('`tree export` outlasts a restart of its member', async () => {
  const { client, cli, run } = await setUp();
  await client.create('/config/a', '', { parents: true });
  await run('tree export /config', ['acl', 1]);
  expect(cli.printed).toContain('exported 2 nodes');
});

test('`tree remove -r` says how far it has come, and outlasts a restart of its member', async () => {
  const { client, cli, run, fill } = await setUp();
  await fill(13_000);
  await expect(run('tree remove -r /big --timeout 1s', ['list', 2])).rejects.toThrow();
  expect(cli.printed).toMatch(/before the failure: [\d,]+ nodes removed; repeat this command/);
  await cli.restarted;
  await run('tree remove -r /big', ['list', 2]);
  expect(await client.get('/big')).toBeUndefined();
});

test('`apply` outlasts a restart of its member', async () => {
  const { client, dir, run } = await setUp();
  const resource = { kind: 'Instance', name: 'db/a', address: '10.0.0.9', port: 1 };
  writeFileSync(join(dir, 'a.yaml'), JSON.stringify(resource));
  await run(`apply -f ${dir}`, ['register', 1]);
  expect((await client.instances('db')).instances).toHaveLength(1);
});

test('`backup save` starts again when its connection breaks', async () => {
  const { endpoint, dir, cli, run, fill } = await setUp();
  await fill(4_000, 'x'.repeat(1_000));
  let hasBroken = false;
  const proxy = createServer((socket) => {
    const member = createConnection(Number(endpoint.split(':')[1]), '127.0.0.1');
    for (const end of [socket, member]) end.on('error', () => {});
    socket.on('close', () => member.destroy());
    socket.pipe(member).pipe(socket);
    member.on('data', () => {
      if (hasBroken || member.bytesRead < 2_000_000) return;
      hasBroken = true;
      socket.destroy();
    });
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void proxy.close());
  await once(proxy, 'listening');
  const file = join(dir, 'backup');
  await run(`backup save ${file} --endpoints 127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  expect(cli.printed).toContain('starting the backup again');
  await run(`backup check ${file}`);
});
