/** Tests what SIGTERM does to a process that holds a lock. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { listWaiters, waitForWaiterCount } from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const PROGRAM = fileURLToPath(
  new URL('../../support/programs/stops-with-lock.mjs', import.meta.url),
);

let cluster: TestCluster;
let client: Client;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
});
afterAll(() => cluster.close());

function launch(mode: string, path = `/${mode}`) {
  const child = spawn(process.execPath, [PROGRAM, cluster.endpoints.join(), path, mode]);
  const program = { child, output: '', exited: once(child, 'close') };
  child.stdout.on('data', (chunk) => (program.output += chunk));
  onTestFinished(() => void child.kill('SIGKILL'));
  return program;
}

async function start(mode: string) {
  const program = launch(mode);
  await until(() => program.output.includes('ready'), 'the program holds the lock');
  return program;
}

test.each(['run', 'acquire', 'retries'])(
  'a process without a server or a handler finishes its step, releases and exits (%s)',
  async (mode) => {
    const program = await start(mode);
    program.child.kill('SIGTERM');
    await program.exited;
    expect(program.output).toBe('ready\nfinished with 1 nodes\n');
    expect(await listWaiters(client, `/${mode}`)).toEqual([]);
  },
);

test('a process that never releases a lock by hand passes it on as it exits', async () => {
  const program = await start('never-releases');
  program.child.kill('SIGTERM');
  expect(await program.exited).toEqual([null, 'SIGTERM']);
  expect(await listWaiters(client, '/never-releases')).toEqual([]);
});

test('a waiting process leaves the queue', async () => {
  await using _held = await client.lock('/waits').acquire();
  const program = launch('run', '/waits');
  await waitForWaiterCount(client, '/waits', 2);
  program.child.kill('SIGTERM');
  expect(await program.exited).toEqual([null, 'SIGTERM']);
  expect(await listWaiters(client, '/waits')).toHaveLength(1);
});

test.each([
  ['aborts', [null, 'SIGTERM']],
  ['elects', [null, 'SIGTERM']],
  ['fails', [1, null]],
])('only an error other than the shutdown makes the stop a crash (%s)', async (mode, status) => {
  const program = await start(mode);
  program.child.kill('SIGTERM');
  expect(await program.exited).toEqual(status);
  expect(await listWaiters(client, `/${mode}`)).toEqual([]);
});

test('a job that the signal has interrupted does not go on, or exit, as if it were complete', async () => {
  const program = await start('job');
  program.child.kill('SIGTERM');
  expect(await program.exited).toEqual([null, 'SIGTERM']);
  expect(program.output).toBe('ready\nfinished with 1 nodes\n');
});

test('a server that holds a lock for life passes it on, and exits by itself', async () => {
  const program = await start('server-holds');
  program.child.kill('SIGTERM');
  expect(await program.exited).toEqual([0, null]);
  expect(await listWaiters(client, '/server-holds')).toEqual([]);
});

test('a process that no longer holds a lock is ended by the signal at once', async () => {
  const program = await start('idle');
  program.child.kill('SIGTERM');
  expect(await program.exited).toEqual([null, 'SIGTERM']);
});

test('a busy process whose last lock has gone is ended by the signal', async () => {
  const program = await start('computes');
  program.child.kill('SIGTERM');
  expect(await program.exited).toEqual([null, 'SIGTERM']);
});

test('after a synchronous call that outlasts the session, the signal has aborted', async () => {
  const program = launch('blocks');
  await program.exited;
  expect(program.output).toBe('aborted: true\nLOCK_LOST\n');
});

test('a closed client keeps the lock of a running function beyond the session timeout', async () => {
  const program = await start('closes');
  await using _next = await client.lock('/closes').acquire();
  expect(program.output).toBe('ready\nfinished\n');
  expect(await program.exited).toEqual([0, null]);
});

test('a closed client does not keep the process alive for a function that can never end', async () => {
  const program = await start('closes-and-hangs');
  expect(await program.exited).toEqual([0, null]);
});

test('a signal aborts nothing in a process with a handler of its own', async () => {
  const program = await start('handler');
  program.child.kill('SIGTERM');
  await until(() => program.output.includes('handled'), 'the handler has run');
  await sleep(1_000);
  expect(program.output).toBe('ready\nhandled\n');
  expect(await listWaiters(client, '/handler')).toHaveLength(1);
});

test('a request can take a lock while its server drains, and functions stop afterwards', async () => {
  const program = await start('server');
  const response = fetch(program.output.split('\n')[0]!, { headers: { connection: 'close' } });
  await until(() => program.output.includes('requested'), 'the request has arrived');
  program.child.kill('SIGTERM');
  expect(await (await response).text()).toBe('locked');
  await program.exited;
  expect(program.output).toContain('finished with 1 nodes');
  expect(await listWaiters(client, '/server')).toEqual([]);
});
