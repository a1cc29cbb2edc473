/** Tests a rollout with only Python callers, and a Redis failover behind a fixed port. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { hasCommand } from '../../support/system/languages.js';

const PROGRAMS = fileURLToPath(new URL('../../support/programs/plain', import.meta.url));

function start(command: string, args: readonly (string | number)[], env = process.env) {
  const child = spawn(command, args.map(String), { cwd: PROGRAMS, env, stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

/** Runs a Redis command, and returns its output or its error. */
function redis(port: number, ...args: string[]): Promise<string> {
  const result = promisify(execFile)('redis-cli', ['-p', `${port}`, ...args], { timeout: 2_000 });
  return result.then(({ stdout }) => stdout.trim(), String);
}

async function setUp() {
  const { endpoints } = await ProcessCluster.start({ members: 1 });
  const client = connect(endpoints);
  onTestFinished(() => client.close());
  return { client, agent: new AgentProcess(endpoints) };
}

test('a failing canary with only Python callers is rolled back', async (context) => {
  skipIfMissing(context, hasCommand('python3') ? undefined : 'python3');
  const { client, agent } = await setUp();
  const [oldPort = 0, newPort = 0] = await freePorts(2);
  start('python3', ['server.py', oldPort]);
  start('python3', ['server.py', newPort, 500]);
  const checks = [{ url: '/health', interval: '200ms' }];
  agent.writeFile('web.yaml', [
    { service: 'web', port: oldPort, tags: { version: '7' }, checks },
    { service: 'web', port: newPort, tags: { version: '8' }, checks },
  ]);
  await agent.start();
  await client.discover('web').ready({ min: 2, timeoutMs: 30_000 });
  expect((await agent.cli.run('split', 'web', 'version=8', '--weight', '0')).code).toBe(0);
  const env = { PATH: process.env.PATH, http_proxy: `http://127.0.0.1:${agent.ports.proxy}` };
  for (let i = 0; i < 3; i++) start('python3', ['caller.py', 'http://web.rollcall.internal/'], env);

  const rollout = await agent.cli.run('rollout', 'start', 'web', 'version=8', '--steps', '25,100');
  expect(rollout).toMatchObject({ code: 1, err: expect.stringContaining('it fails more often') });
}, 150_000);

test('a fixed port follows a promoted Redis replica, and closes connections to the old primary', async (context) => {
  skipIfMissing(context, hasCommand('redis-server') ? undefined : 'redis-server');
  const { agent } = await setUp();
  const [first = 0, second = 0, listen = 0] = await freePorts(3);
  const startRedis = (port: number, ...flags: (string | number)[]) => {
    const files = ['--dir', temporaryDirectory(), '--repl-diskless-sync-delay', 0];
    return start('redis-server', ['--port', port, '--bind', '127.0.0.1', ...files, ...flags]);
  };
  const writeRoles = (roles: Record<number, string>) =>
    agent.writeFile('db.yaml', [
      ...Object.entries(roles).map(([port, role]) => ({ service: 'db', port, tags: { role } })),
      { service: 'db', select: 'primary', listen },
    ]);
  const primary = startRedis(first);
  startRedis(second, '--replicaof', '127.0.0.1', first);
  writeRoles({ [first]: 'primary', [second]: 'replica' });
  await agent.start();
  await until(async () => (await redis(listen, 'set', 'a', '1')) === 'OK', 'a write succeeds');
  await until(async () => (await redis(second, 'get', 'a')) === '1', 'the replica has the write');
  const sockets = Array.from({ length: 5 }, () => createConnection(listen, '127.0.0.1'));
  for (const socket of sockets) socket.on('error', () => {}).write('PING\r\n');
  await Promise.all(sockets.map((socket) => once(socket, 'data')));

  // A stopped process closes no connection itself.
  primary.kill('SIGSTOP');
  const startMs = performance.now();
  await redis(second, 'replicaof', 'no', 'one');
  writeRoles({ [first]: 'replica', [second]: 'primary' });
  expect((await agent.control('reload')).code).toBe(0);
  await until(async () => (await redis(listen, 'incr', 'b')) === '1', 'a write succeeds again');
  recordMeasurement('Redis failover, ms', Math.round(performance.now() - startMs));
  expect(await redis(listen, 'get', 'a')).toBe('1');
  await until(() => sockets.every(({ destroyed }) => destroyed), 'the old connections are closed');
});
