/** Tests that a call whose role a drain has ended lets the application's signal handler finish. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { waitForWaiterCount } from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const PROGRAM = fileURLToPath(
  new URL('../../support/programs/cleaning-server.mjs', import.meta.url),
);

let cluster: TestCluster;
let client: Client;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
});
afterAll(() => cluster.close());

test.each([
  ['share', 'close', 'resolved'],
  ['share', 'leave', 'resolved'],
  ['share', 'resend', 'resolved'],
  ['share-again', 'close', 'resolved'],
  ['group-share', 'close-group', 'resolved'],
  ['group-share', 'nothing', 'resolved'],
  ['run', 'close', 'CLOSED'],
  ['campaign', 'close', 'CLOSED'],
])('%s settles after the cleanup of a handler that ends with %s', async (call, ending, result) => {
  const path = `/${call}-${ending}`;
  const isStandby = call === 'campaign';
  await using _leadership = isStandby ? await client.election(path).campaign('first') : undefined;
  const child = spawn(process.execPath, [PROGRAM, cluster.endpoints.join(), path, call, ending]);
  onTestFinished(() => void child.kill('SIGKILL'));
  const exited = once(child, 'close');
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  if (isStandby) await waitForWaiterCount(client, path, 2);
  else await until(() => output !== '', 'the function runs');
  child.kill('SIGTERM');
  expect(await exited).toEqual([0, null]);
  expect(output.replace('working\n', '')).toBe(`flushed\n${result}\n`);
});
