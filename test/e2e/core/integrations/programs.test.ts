/**
 * Tests programs that use the integrations: which modules they load, and that they exit cleanly.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { startServer as startGrpc } from '../../../support/integrations/grpc/support.js';
import { startServer as startHttp } from '../../../support/integrations/http/support.js';

function run(name: string, ...args: readonly string[]) {
  const path = fileURLToPath(new URL(`../../../support/programs/${name}.mjs`, import.meta.url));
  const child = spawn(process.execPath, [path, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  return { ended: once(child, 'close'), output: () => output };
}

test('a program exits after closing its client and gRPC channel, even if other integrations are still open', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const [names, web] = await Promise.all([
    startGrpc('names', { health: 'SERVING' }),
    startHttp('web'),
  ]);
  onTestFinished(() => names[Symbol.asyncDispose]());
  onTestFinished(() => web[Symbol.asyncDispose]());
  const client = cluster.connect();
  for (const { name, port } of [names, web])
    await client.register(name, { address: '127.0.0.1', port });

  const { ended, output } = run('calls', cluster.endpoints.join());
  expect(await ended).toEqual([0, null]);
  expect(output()).toBe('names,web,web,web\n');
});

test.each([
  ['client/integrations/grpc', /\/node_modules\/(undici|express|fastify)\//],
  ['client/integrations/http/agent', /\/node_modules\//],
  ['client/integrations/http', /\/node_modules\/(?!undici\/)/],
  ['client/integrations/metrics', /\/node_modules\//],
  ['client/integrations/opentelemetry', /\/node_modules\/(?!@opentelemetry\/api\/)/],
])(
  'importing %s loads no unneeded library and no client or server code',
  async (entry, unneededPattern) => {
    const { ended, output } = run('loads', entry);
    expect(await ended).toEqual([0, null]);
    const loaded = output().split('\n');
    expect(loaded.some((url) => url.includes(`/dist/${entry}/index.js`))).toBe(true);
    // `run` and the integrations share `attempts`, which loads no other part of the client.
    const serverModulePattern = /\/dist\/(client(?!\/integrations|\/attempts)|server|cli)\//;
    // `createGrpcTarget` takes part in the shutdown sequence, which does not load the client.
    const needed = entry.endsWith('/grpc')
      ? [
          'deferred-calls.js',
          'graceful-shutdown.js',
          'intercept.js',
          'limits.js',
          'port-requests.js',
          'server-adapter.js',
        ]
      : [];
    const found = loaded.filter(
      (url) => unneededPattern.test(url) || serverModulePattern.test(url),
    );
    expect(found.map((url) => url.split('/client/lifecycle/').at(-1)).sort()).toEqual(needed);
  },
);
