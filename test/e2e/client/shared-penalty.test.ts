/** Tests shared penalties with real processes: where they help, and that they do no harm. */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import type { Client, Discovery } from '../../../src/client/index.js';
import { createFetch } from '../../../src/client/integrations/http/index.js';
import { AgentProcess } from '../../support/agent/process.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { Program } from '../../support/system/languages.js';
import { Processes } from '../../support/system/processes.js';

const PROGRAMS = fileURLToPath(new URL('../../support/programs', import.meta.url));
const POLL = { timeout: 60_000, interval: 50 };
const TEST = { timeout: 180_000 };

async function startServer(endpoints: readonly string[], ...args: string[]): Promise<Program> {
  const env = { ...process.env, ROLLCALL_ENDPOINTS: endpoints.join() };
  const program = new Program([process.execPath, 'penalty-server.mjs', ...args], PROGRAMS, env);
  onTestFinished(() => void program.child.kill('SIGKILL'));
  await program.until(/^ready/);
  return program;
}

async function setBehavior(server: Program, behavior: string): Promise<void> {
  const from = server.lines.length;
  server.writeLine(behavior);
  await server.until(new RegExp(behavior), from);
}

async function setUp(members: number, versions: readonly string[]) {
  const cluster = await ProcessCluster.start({ members });
  const { endpoints } = cluster;
  const servers = await Promise.all(
    versions.map((version, i) => startServer(endpoints, 'web', `s${i}`, version)),
  );
  const clients = Array.from({ length: 10 }, () => connect(endpoints));
  const cli = new Processes();
  cli.endpoints = endpoints;
  onTestFinished(async () => {
    await Promise.all([cli.stopAll(), ...clients.map((client) => client.close())]);
  });
  const views = await Promise.all(
    clients.map((client) => client.discover('web').ready({ min: versions.length })),
  );
  return { cluster, servers, cli, client: clients[0]!, views };
}

/** Makes 50 calls a second until `work` ends, and returns the server or `failed` for each. */
async function callDuring(
  views: readonly Discovery[],
  work: Promise<unknown>,
  { path = '/', timeoutMs = 10_000 } = {},
) {
  const fetches = views.map((view) => createFetch(view));
  const results: Promise<string>[] = [];
  for (let i = 0; (await Promise.race([work.then(() => 'done'), sleep(20)])) !== 'done'; i++)
    results.push(
      fetches[i % fetches.length]!(path, { signal: AbortSignal.timeout(timeoutMs) }).then(
        async (response) => (await response.text()) || 'failed',
        () => 'failed',
      ),
    );
  return Promise.all(results);
}

const getPenalty = async (client: Client, id: string) =>
  (await client.admin.explain('web', { id }))[0]?.penalty;

test('a failing server is shown and raises the alert, but changes no instance', TEST, async () => {
  const { servers, cli, client, views } = await setUp(1, ['7', '7', '7', '7', '7']);
  const watch = cli.start('watch', 'web', '--exec', 'echo ran');
  await watch.until(({ lines }) => lines.find((line) => line === 'ran'));
  const { instances } = views[0]!;
  const checks = setInterval(() => void fetch(`${instances[0]!.url}/check`).catch(() => {}), 1_000);
  onTestFinished(() => clearInterval(checks));
  await callDuring(views, sleep(3_000));
  const { id } = instances[0]!;
  const server = servers[Number(id.slice(1))]!;
  await setBehavior(server, 'errors');
  const observe = async () => {
    await expect.poll(() => getPenalty(client, id), POLL).toBe('failing');
    // The penalty is lifted briefly for each trial request.
    for (const name of ['web', `web/${id}`])
      await expect
        .poll(async () => (await cli.run('why', name)).out, POLL)
        .toMatch(/avoid it, because its requests/);
    await expect
      .poll(async () => (await client.services())[0], POLL)
      .toSatisfy(({ reason, failedShare }) => reason === 'calls_failing' && failedShare < 0.05);
    await setBehavior(server, 'healthy');
    await expect
      .poll(async () => (await client.services())[0]!.reason, POLL)
      .not.toBe('calls_failing');
    await expect.poll(() => getPenalty(client, id), POLL).toBeUndefined();
  };
  await callDuring(views, observe());
  expect(watch.lines.filter((line) => line === 'ran')).toHaveLength(1);
  expect(views[0]!.instances).toBe(instances);
});

test.each(['the SDK', 'the agent', 'rollcall register'])(
  'a frozen server under %s has a penalty until it runs again',
  TEST,
  async (registrar) => {
    const { cluster, servers, cli, client, views } = await setUp(1, ['7', '7', '7']);
    const [port] = await freePorts(1);
    const id = registrar === 'the SDK' ? 's0' : 'external';
    const server = id === 's0' ? servers[0]! : await startServer(cluster.endpoints, `${port}`);
    if (registrar === 'the agent') {
      const agent = new AgentProcess(cluster.endpoints);
      agent.writeFile('web.yaml', { service: 'web', id, port });
      await agent.start();
    } else if (registrar === 'rollcall register') {
      const command = ['--', 'sleep', '600'];
      cli.start(
        'register',
        'web',
        '--id',
        id,
        '--address',
        '127.0.0.1',
        '--port',
        `${port}`,
        ...command,
      );
    }
    const view = await views[0]!.ready({ min: id === 's0' ? 3 : 4, timeoutMs: POLL.timeout });
    for (let i = 0; i < 5; i++) view.acquire().report('ok', 1);
    const holdCall = () => view.acquire({ prefer: id });
    const reports = setInterval(holdCall, 300);
    onTestFinished(() => clearInterval(reports));
    await sleep(2_000);
    await expect.poll(() => getPenalty(client, id), POLL).toBeUndefined();
    server.child.kill('SIGSTOP');
    await expect.poll(() => getPenalty(client, id), POLL).toBe('unresponsive');
    server.child.kill('SIGCONT');
    await expect.poll(() => getPenalty(client, id), POLL).toBeUndefined();
    expect(view.instances.find((it) => it.id === id)).toMatchObject({ state: 'UP' });
  },
);

test('a shared outage, poison, long polls, lies and slow members fail no call', TEST, async () => {
  const { cluster, servers, client, views } = await setUp(3, ['7', '7', '7', '7', '7']);
  const [odd, ...callers] = views as [Discovery, ...Discovery[]];
  const lie = async () => {
    for (let i = 0; i < 5; i++) odd.acquire().report('ok', 1);
    for (let i = 0; i < 15; i++) {
      using _call = odd.acquire({ prefer: 's0' });
      await sleep(300);
    }
  };
  const freezeMembers = async () => {
    for (const { name } of cluster.members) {
      cluster.signal(name, 'SIGSTOP');
      await sleep(1_500);
      cluster.signal(name, 'SIGCONT');
    }
  };
  // Each member gets a tenth of the time, as under a CPU limit, and more writes than it can take.
  const overloadMembers = async () => {
    const writes = Array.from({ length: 5_000 }, (_, i) => client.put(`/load/${i}`, 'x'));
    const written = Promise.allSettled(writes);
    for (let i = 0; i < 15; i++) {
      for (const { name } of cluster.members) cluster.signal(name, 'SIGSTOP');
      await sleep(270);
      for (const { name } of cluster.members) cluster.signal(name, 'SIGCONT');
      await sleep(30);
    }
    await written;
  };
  const expectNoHarm = async (name: string, work: Promise<unknown>) => {
    const results = await callDuring(callers, work);
    const counts = Object.entries(Object.groupBy(results, (it) => it)).sort();
    recordMeasurement(name, counts.map(([id, calls]) => `${id} ${calls!.length}`).join(', '));
    expect(new Set(results), name).toEqual(new Set(['s0', 's1', 's2', 's3', 's4']));
  };
  await expectNoHarm('no fault', sleep(3_000));
  await expectNoHarm('lying caller', lie());
  await expectNoHarm('frozen members', Promise.all([lie(), freezeMembers()]));
  await expectNoHarm('overloaded members', Promise.all([lie(), overloadMembers()]));
  await expectNoHarm('poison', callDuring([odd], sleep(4_000), { path: '/poison' }));
  await expectNoHarm('long polls', callDuring([odd], sleep(4_000), { path: '/poll' }));
  for (const server of servers) await setBehavior(server, 'errors');
  await callDuring(callers, sleep(3_000));
  for (const server of servers) await setBehavior(server, 'healthy');
  await expectNoHarm('after a shared outage', sleep(4_000));
});

test.each(['errors', 'stuck', 'frozen'])(
  'a canary is rolled back if one of its three servers is faulty: %s',
  TEST,
  async (fault) => {
    const { servers, cli, client, views } = await setUp(1, ['8', '8', '8', '7', '7', '7']);
    await callDuring(views, sleep(3_000));
    const rollout = cli.start('rollout', 'start', 'web', 'version=8', '--steps', '50,100');
    await expect.poll(() => views[0]!.settings?.release.split?.weight, POLL).toBe(50);
    if (fault === 'frozen') servers[0]!.child.kill('SIGSTOP');
    else await setBehavior(servers[0]!, fault);
    await callDuring(
      views,
      sleep(2_000).then(async () => {
        expect(await getPenalty(client, 's0')).toBeUndefined();
        await rollout.ended;
      }),
      { timeoutMs: 2_000 },
    );
    expect(await rollout.ended).toMatchObject({
      code: 1,
      err: expect.stringMatching(/rolled back/),
    });
  },
);
