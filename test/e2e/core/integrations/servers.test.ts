/**
 * Tests applications started with `serve()` in separate processes: graceful shutdown, and which
 * modules they load.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { recordLifecycle, useServeFixture } from '../../../support/integrations/servers/setup.js';

const stage = useServeFixture();

async function start(service: string, slowMs: number, ...behaviorArgs: string[]) {
  const path = fileURLToPath(new URL('../../../support/programs/served-app.mjs', import.meta.url));
  const args = [path, stage.cluster.endpoints.join(), service, String(slowMs), ...behaviorArgs];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  const ended = once(child, 'exit');
  const [line] = await once(child.stdout.setEncoding('utf8'), 'data');
  return { child, ended, url: String(line).trim() };
}

// A process started by npm receives Ctrl-C twice: once from the terminal and once from npm.
test.each(['SIGTERM', 'SIGINT'] as const)(
  'an application started with serve() finishes in-flight requests, deregisters and exits with 0 when it receives %s twice in quick succession',
  async (signal) => {
    const { child, ended, url } = await start(signal, 600);
    const getEvents = await recordLifecycle(stage.client, signal);
    const requestArrived = once(child.stdout, 'data');
    const slowResponse = fetch(url).then((response) => response.text());
    await requestArrived;
    child.kill(signal);
    await new Promise((resolve) => setTimeout(resolve, 50));
    child.kill(signal);
    expect(await slowResponse).toBe('late');
    expect(await getEvents()).toEqual(['DRAINING', 'closed']);
    expect(await ended).toEqual([0, null]);
  },
);

test('a second Ctrl-C one second after the first terminates an application started with serve() immediately, despite in-flight requests', async () => {
  const { child, ended, url } = await start('hurried', 60_000);
  const requestArrived = once(child.stdout, 'data');
  fetch(url).catch(() => undefined);
  await requestArrived;
  child.kill('SIGINT');
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  expect(child.signalCode).toBeNull();
  child.kill('SIGINT');
  expect(await ended).toEqual([null, 'SIGINT']);
});

test('an application started with serve() terminates on SIGINT even if it leaves a handle open', async () => {
  const { child, ended } = await start('open', 0, 'open');
  const getEvents = await recordLifecycle(stage.client, 'open');
  child.kill('SIGINT');
  expect(await getEvents()).toEqual(['DRAINING', 'closed']);
  expect(await ended).toEqual([null, 'SIGINT']);
});

test('an application that installs its own signal handler decides when the process exits', async () => {
  const { child, ended } = await start('handles', 0, 'handles');
  const getEvents = await recordLifecycle(stage.client, 'handles');
  child.kill('SIGINT');
  expect(await getEvents()).toEqual(['DRAINING', 'closed']);
  expect(await ended).toEqual([7, null]);
});

test('an application started with serve() exits within 10 s of SIGTERM when the cluster is unreachable', async () => {
  const { child, ended } = await start('alone', 0);
  stage.cluster.pause('r1');
  onTestFinished(() => stage.cluster.resume('r1'));
  const startMs = performance.now();
  child.kill('SIGTERM');
  expect(await ended).toEqual([0, null]);
  expect(performance.now() - startMs).toBeLessThan(10_000);
});

test('importing integrations/servers loads no framework and no client code other than its log and context helpers', async () => {
  const path = fileURLToPath(new URL('../../../support/programs/loads.mjs', import.meta.url));
  const child = spawn(process.execPath, [path, 'client/integrations/servers']);
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  await once(child, 'close');
  const loaded = output.split('\n');
  expect(loaded.some((url) => url.includes('/dist/client/integrations/servers/serve.js'))).toBe(
    true,
  );
  const unneededPattern =
    /\/node_modules\/|\/dist\/client\/(?!integrations\/|lifecycle\/|core\/(log|async-context)\.js)/;
  expect(loaded.filter((url) => unneededPattern.test(url))).toEqual([]);
});
