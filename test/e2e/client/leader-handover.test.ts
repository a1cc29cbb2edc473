/** Tests that SIGTERM moves leadership before the leader's port closes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { waitForWaiterCount } from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const PROGRAM = fileURLToPath(
  new URL('../../support/programs/leading-server.mjs', import.meta.url),
);

let cluster: TestCluster;
let client: Client;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
});
afterAll(() => cluster.close());

function launch(path: string, mode: string) {
  const child = spawn(process.execPath, [PROGRAM, cluster.endpoints.join(), path, mode]);
  const program = { child, output: '', exited: once(child, 'close') };
  child.stdout.on('data', (chunk) => (program.output += chunk));
  onTestFinished(() => void child.kill('SIGKILL'));
  return program;
}

test.each([
  ['run', 'CLOSED after the port closed\n'],
  ['handler', 'CLOSED after the port closed\n'],
  ['handler-aborts', 'result after the port closed\n'],
  ['campaign', ''],
  ['never-resigns', ''],
])('a leader serves requests with locks until it has resigned (%s)', async (mode, lastLine) => {
  const program = launch(`/${mode}`, mode);
  await until(() => program.output.includes('leading'), 'the program leads');
  const next = client.election(`/${mode}`).campaign('next');
  await waitForWaiterCount(client, `/${mode}`, 2);
  program.child.kill('SIGTERM');
  await using _leadership = await next;
  expect(await program.exited).toEqual([0, null]);
  expect(program.output).toBe(`leading\nlocked\n${lastLine}`);
});

test('a draining candidate leaves the queue, and does not lead', async () => {
  await using _leadership = await client.election('/waits').campaign('first');
  const program = launch('/waits', 'handler');
  await waitForWaiterCount(client, '/waits', 2);
  program.child.kill('SIGTERM');
  await waitForWaiterCount(client, '/waits', 1);
  expect(await program.exited).toEqual([0, null]);
  expect(program.output).toBe('CLOSED after the port closed\n');
});
