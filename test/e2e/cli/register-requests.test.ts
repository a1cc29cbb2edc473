/** Tests that `rollcall register` lets the requests of a server without a graceful shutdown end. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';

const MAIN = fileURLToPath(new URL('../../../dist/command/main.js', import.meta.url));
const SERVER = `require('http').createServer((request, response) => {
  if (request.method !== 'POST') return response.end();
  console.log('request');
  setTimeout(() => response.end('done'), 8000);
}).listen(process.env.PORT, '127.0.0.1')`;

test('SIGTERM reaches the server only after a request of 8 s has ended', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const flags = ['--endpoints', cluster.endpoints[0]!, '--address', '127.0.0.1'];
  const args = [MAIN, 'register', 'web', ...flags, '--', process.execPath, '-e', SERVER];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  const closed = once(child, 'close');
  const web = await cluster.connect().discover('web').ready({ timeoutMs: 30_000 });
  const response = web.run(async ({ url }) => (await fetch(url, { method: 'POST' })).text());
  await once(child.stdout, 'data');
  child.kill('SIGTERM');
  expect(await response).toBe('done');
  await closed;
});
