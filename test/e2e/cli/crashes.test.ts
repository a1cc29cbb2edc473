/** Tests that the cluster can tell a crash of a wrapped command from a graceful stop. */
import { expect, onTestFinished, test } from 'vitest';
import { DEFAULT_CHECK_ID } from '../../../src/common/health/default-probe.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';
import { Processes } from '../../support/system/processes.js';

const SERVER_SCRIPT = `require('node:http').createServer(({ url }) =>
  url === '/kill' ? process.kill(process.pid, 'SIGKILL') : process.exit(Number(url.slice(1)))
).listen(Number(process.env.PORT), '127.0.0.1')`;

test.each([
  ['3', 'DOWN', ['exited with 3'], ['none_up']],
  ['kill', 'DOWN', ['exited with SIGKILL'], ['none_up']],
  ['0', 'UP', [], []],
  ['stop', 'DRAINING', [], []],
])(
  'a command that ends with "%s" is %s when it is deregistered',
  async (end, state, outputs, problems) => {
    await using cluster = await startTestCluster({ members: 1 });
    const processes = new Processes();
    onTestFinished(() => processes.stopAll());
    const registrar = processes.start(
      'register',
      'web',
      '--endpoints',
      cluster.members[0]!.endpoint,
      '--',
      'node',
      '-e',
      SERVER_SCRIPT,
    );
    const web = await cluster.connect().discover('web').ready({ timeoutMs: 30_000 });
    let last = web.pick();
    web.subscribe(({ instances }) => {
      last = instances[0] ?? last;
    });
    if (end === 'stop') registrar.kill('SIGTERM');
    else await fetch(`${last.url}/${end}`).catch(() => {});
    await registrar.ended;
    await until(() => web.instances.length === 0, 'the deregistration');
    const reported = (last.checks ?? []).filter(({ id }) => id !== DEFAULT_CHECK_ID);
    expect([last.state, reported.map(({ output }) => output)]).toEqual([state, outputs]);
    // The alerts use the same reason.
    const { out } = await processes.run(
      'status',
      '-o',
      'json',
      '--endpoints',
      cluster.members[0]!.endpoint,
    );
    const reasons = JSON.parse(out).unhealthy.map(({ reason }: { reason: string }) => reason);
    expect(reasons.filter((reason: string) => reason !== 'empty')).toEqual(problems);
  },
);

test.each([
  ['3', 'none_up'],
  ['stop', 'not_ready'],
])('a service that is starting again after "%s" has the reason %s', async (end, reason) => {
  await using cluster = await startTestCluster({ members: 1 });
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = [cluster.members[0]!.endpoint];
  const start = (script: string) =>
    processes.start('register', 'web', '--id', 'a', '--', 'node', '-e', script);
  const registrar = start(SERVER_SCRIPT);
  const web = await cluster.connect().discover('web').ready({ timeoutMs: 30_000 });
  if (end === 'stop') registrar.kill('SIGTERM');
  else await fetch(`${web.pick().url}/${end}`).catch(() => {});
  await registrar.ended;
  start('setInterval(() => {}, 1000)');
  await until(() => web.instances[0]?.state === 'STARTING', 'the new registration');
  const { out } = await processes.run('status', '-o', 'json');
  expect(JSON.parse(out).unhealthy).toMatchObject([{ reason }]);
});
