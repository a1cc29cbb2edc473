/** Tests that SIGTERM moves the keys of a group before the worker's port closes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const PROGRAM = fileURLToPath(
  new URL('../../support/programs/sharing-server.mjs', import.meta.url),
);

test('a worker serves requests until its keys have moved, and then exits by itself', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const child = spawn(process.execPath, [PROGRAM, cluster.endpoints.join(), '/workers']);
  onTestFinished(() => void child.kill('SIGKILL'));
  const exited = once(child, 'close');
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  await until(() => output !== '', 'the key runs');
  await using group = cluster.connect().group('/workers');
  const moved = Promise.withResolvers();
  void (await group.join()).share(['key'], moved.resolve);
  child.kill('SIGTERM');
  await moved.promise;
  expect(await exited).toEqual([0, null]);
  expect(output).toBe('started\nserved\nresolved after the port closed\n');
});
