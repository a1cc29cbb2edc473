/** Restarts the agent under load, while a supervisor holds its sockets as systemd does. */
import { spawn, spawnSync } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { Agent, createServer, type RequestOptions, request, type ServerResponse } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const ACTIVATE = 'systemd-socket-activate';
/** Starts the agent again whenever it has exited cleanly, and prints its process ID. */
const SUPERVISOR = `while sh -c 'echo $$; LISTEN_PID=$$ exec "$@"' sh "$@"; do :; done`;
const RESTARTS = 20;
const POLL = { timeout: 30_000 };

beforeEach((context) => {
  const isInstalled = spawnSync(ACTIVATE, ['--version']).status === 0;
  skipIfMissing(context, isInstalled ? undefined : `needs ${ACTIVATE}`);
});

/** Sends a request without retries, and rejects unless the status is 200. */
async function send(port: number, options: RequestOptions = {}): Promise<string> {
  const outgoing = request({ host: '127.0.0.1', port, agent: false, ...options }).end();
  const [response] = await once(outgoing, 'response');
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${body}`);
  return body;
}

async function setUp() {
  const { endpoints } = await ProcessCluster.start({ members: 1 });
  const held: ServerResponse[] = [];
  const server = createServer(({ url }, response) => {
    if (url === '/hold') held.push(response);
    else setTimeout(() => response.end('ok'), 20);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const all = await freePorts(7);
  const [proxy = 0, consul = 0, dns = 0, xds = 0, http = 0, fixedHttp = 0, fixedTcp = 0] = all;
  const ports = { proxy, consul, dns, xds, http };
  const agent = new AgentProcess(endpoints);
  agent.writeFile('web.yaml', { service: 'web', port: (server.address() as AddressInfo).port });
  agent.writeFile('http.yaml', { service: 'web', listen: fixedHttp, protocol: 'http' });
  agent.writeFile('tcp.yaml', { service: 'web', listen: fixedTcp });
  const args = [
    all.map((port) => `--listen=127.0.0.1:${port}`),
    [ACTIVATE, '--datagram', `--listen=127.0.0.1:${dns}`, 'sh', '-c', SUPERVISOR, 'sh'],
    [process.execPath, MAIN, 'agent', `--endpoints=${endpoints}`, '--address=127.0.0.1'],
    ['--services', agent.servicesDir, '--data-dir', agent.dataDir],
    Object.entries(ports).map(([name, port]) => `--${name}-port=${port}`),
  ];
  const supervisor = spawn(ACTIVATE, args.flat(), { detached: true });
  const log = text(supervisor.stderr);
  onTestFinished(async () => {
    if (supervisor.exitCode === null) process.kill(-supervisor.pid!, 'SIGKILL');
    await log;
  });
  const lines = createInterface(supervisor.stdout)[Symbol.asyncIterator]();
  const untilReady = async (): Promise<number> => {
    const { value } = await lines.next();
    if ((await lines.next()).done) throw new Error(`the agent has failed: ${await log}`);
    return Number(value);
  };
  let [pid] = await Promise.all([
    untilReady(),
    expect.poll(() => send(fixedHttp), POLL).toBe('ok'),
  ]);
  const restart = async (): Promise<void> => {
    process.kill(pid, 'SIGTERM');
    pid = await untilReady();
  };
  return { ...ports, fixedHttp, fixedTcp, agent, held, restart };
}

test('restarts under load refuse no connection and fail no request', async () => {
  const { proxy, consul, dns, xds, http, fixedHttp, fixedTcp, restart } = await setUp();
  const resolver = new Resolver({ timeout: 5_000 });
  resolver.setServers([`127.0.0.1:${dns}`]);
  const calls: Record<string, () => Promise<unknown>> = {
    tcp: () => send(fixedTcp),
    dns: () => resolver.resolve4('web.service.consul'),
    xds: () => once(connect(xds, '127.0.0.1').resume().end(), 'close'),
  };
  for (const keepAlive of [true, false]) {
    const agent = new Agent({ keepAlive });
    onTestFinished(() => agent.destroy());
    const post = { agent, method: 'POST', headers: { host: 'web.localhost' } };
    calls[`proxy ${keepAlive}`] = () => send(proxy, post);
    calls[`fixed ${keepAlive}`] = () => send(fixedHttp, post);
    calls[`consul ${keepAlive}`] = () => send(consul, { agent, path: '/v1/health/service/web' });
    calls[`rest ${keepAlive}`] = () => send(http, { agent, path: '/api/v1/services/web' });
  }
  const failures: string[] = [];
  const active = new Set<string>();
  let isRunning = true;
  let count = 0;
  const loops = Object.entries(calls).map(async ([name, call]) => {
    for (; isRunning; count++) {
      await call().catch((error) => failures.push(`${name}: ${error.message}`));
      active.add(name);
      if (!name.endsWith('true')) await sleep(10);
    }
  });
  try {
    for (let i = 0; i < RESTARTS; i++) {
      await sleep(300);
      await restart();
      active.clear();
      await expect.poll(() => active.size, POLL).toBe(loops.length);
    }
  } finally {
    isRunning = false;
  }
  await Promise.all(loops);
  process.stdout.write(`${RESTARTS} restarts: ${failures.length} of ${count} requests failed\n`);
  expect(failures).toEqual([]);
}, 300_000);

test('a restart finishes requests that outlast the idle connections, and ends event streams', async () => {
  const { http, fixedHttp, fixedTcp, held, restart } = await setUp();
  const idle = connect(fixedTcp, '127.0.0.1').resume();
  const pending = [fixedHttp, fixedTcp].map((port) => send(port, { path: '/hold' }));
  const stream = await fetch(`http://127.0.0.1:${http}/api/v1/services/web`, {
    headers: { accept: 'text/event-stream' },
  });
  expect(stream.status).toBe(200);
  await expect.poll(() => held.length, POLL).toBe(2);
  const restarted = restart();
  await Promise.all([once(idle, 'close'), stream.text()]);
  await sleep(100);
  for (const response of held) response.end('late');
  expect(await Promise.all(pending)).toEqual(['late', 'late']);
  await restarted;
});

test('a fixed port that a reload removes resets connections, and can be added again', async () => {
  const { agent, fixedTcp, restart } = await setUp();
  agent.writeFile('tcp.yaml', { service: 'other', port: 1, 'default-probe': false });
  expect((await agent.control('reload')).code).toBe(0);
  await expect(send(fixedTcp)).rejects.toMatchObject({ code: 'ECONNRESET' });
  await restart();
  await expect(send(fixedTcp)).rejects.toMatchObject({ code: 'ECONNRESET' });
  agent.writeFile('tcp.yaml', { service: 'web', listen: fixedTcp });
  expect((await agent.control('reload')).code).toBe(0);
  expect(await send(fixedTcp)).toBe('ok');
});
