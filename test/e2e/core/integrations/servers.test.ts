/**
 * Tests the graceful shutdown of registered applications in separate processes.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { recordLifecycle, useServerFixture } from '../../../support/integrations/servers/setup.js';

const stage = useServerFixture();

async function start(service: string, slowMs: number, ...behaviorArgs: string[]) {
  const path = fileURLToPath(new URL('../../../support/programs/served-app.mjs', import.meta.url));
  const args = [path, stage.cluster.endpoints.join(), service, String(slowMs), ...behaviorArgs];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit', 'ipc'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  const ended = once(child, 'exit');
  const [line] = await once(child.stdout!.setEncoding('utf8'), 'data');
  return { child, ended, url: String(line).trim() };
}

// A process started by npm receives Ctrl-C twice: once from the terminal and once from npm.
test.each(['SIGTERM', 'SIGINT'] as const)(
  'a registered application finishes in-flight requests, deregisters and exits with 0 when it receives %s twice in quick succession',
  async (signal) => {
    const { child, ended, url } = await start(signal, 600);
    const getEvents = await recordLifecycle(stage.client, signal);
    const requestArrived = once(child.stdout!, 'data');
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

test('a second Ctrl-C one second after the first terminates a registered application immediately, despite in-flight requests', async () => {
  const { child, ended, url } = await start('hurried', 60_000);
  const requestArrived = once(child.stdout!, 'data');
  fetch(url).catch(() => undefined);
  await requestArrived;
  child.kill('SIGINT');
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  expect(child.signalCode).toBeNull();
  child.kill('SIGINT');
  expect(await ended).toEqual([null, 'SIGINT']);
});

test('a registered application terminates on SIGINT even if it leaves a handle open', async () => {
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

test('a registered application exits within 10 s of SIGTERM when the cluster is unreachable', async () => {
  const { child, ended } = await start('alone', 0);
  stage.cluster.pause('r1');
  onTestFinished(() => stage.cluster.resume('r1'));
  const startMs = performance.now();
  child.kill('SIGTERM');
  expect(await ended).toEqual([0, null]);
  expect(performance.now() - startMs).toBeLessThan(10_000);
});

test.each([
  ['port', [null, 'SIGTERM']],
  ['port-close', [0, null]],
])(
  'a registration of kind %s finishes an active request on SIGTERM, deregisters and exits',
  async (kind, exit) => {
    const { child, ended, url } = await start(kind, 1_500, kind);
    const getEvents = await recordLifecycle(stage.client, kind);
    const requestArrived = once(child.stdout!, 'data');
    const response = fetch(url);
    await requestArrived;
    child.kill('SIGTERM');
    expect(await (await response).text()).toBe('late');
    expect(await getEvents()).toEqual(['DRAINING', 'closed']);
    expect(await ended).toEqual(exit);
  },
);

test('the IPC channel of a process manager does not keep an application alive after its shutdown', async () => {
  const { child, ended } = await start('ipc', 0, 'ipc');
  child.kill('SIGINT');
  expect(await ended).toEqual([0, null]);
});

test('a server that registers after SIGTERM shuts down too', async () => {
  const { child, ended } = await start('late', 0, 'late');
  child.kill('SIGTERM');
  expect(await ended).toEqual([0, null]);
  expect(await stage.find('late')).toBeUndefined();
});

test('a signal that another handler sends again at the end of the shutdown terminates the process', async () => {
  const { child, ended } = await start('resends', 0, 'resends');
  child.kill('SIGTERM');
  expect(await ended).toEqual([null, 'SIGTERM']);
});
