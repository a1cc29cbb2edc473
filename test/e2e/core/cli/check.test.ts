/**
 * Tests that an instance's state follows its health check, for wrapped commands, external servers
 * and static instances. Uses real servers that fail in different ways, and checks their state in
 * the catalog.
 */
import type { ServerResponse } from 'node:http';
import { createServer } from 'node:net';
import { HealthImplementation } from 'grpc-health-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import type { Client } from '../../../../src/client/index.js';
import { normalizeOutput } from '../../../support/assertions/process-output.js';
import {
  findClosedPort,
  listen,
  startGrpcServer,
  startHttpServer,
} from '../../../support/cli/check/servers.js';
import { connect } from '../../../support/client/connect.js';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import { type Process, Processes } from '../../../support/system/processes.js';

const processes = new Processes();
const FAST_CHECK_FLAGS = '--check-interval 100ms --check-timeout 200ms --check-fall 2'.split(' ');
const POLL_OPTIONS = { timeout: 15_000, interval: 25 };

let closeCluster: () => Promise<void>;
let client: Client;

beforeAll(async () => {
  const cluster = await ProcessCluster.start({
    members: 1,
    onEnd: (close) => (closeCluster = close),
  });
  processes.endpoints = cluster.endpoints;
  client = connect(cluster.endpoints);
});

afterAll(async () => {
  await processes.stopAll();
  await client.close();
  await closeCluster();
});

function register(service: string, port: number, ...options: string[]): Process {
  return processes.start(
    'register',
    service,
    '--id',
    'a',
    '--port',
    `${port}`,
    ...options,
    ...FAST_CHECK_FLAGS,
  );
}

async function getState(service: string): Promise<string | undefined> {
  const { instances } = await client.instances(service);
  const instance = instances.find(({ id }) => id === 'a');
  return instance?.suspect ? 'SUSPECT' : instance?.state;
}

async function waitForState(service: string, state: string | undefined): Promise<void> {
  await expect.poll(() => getState(service), POLL_OPTIONS).toBe(state);
}

describe('an already running server', () => {
  it('`register --check` sets UP and DOWN from an HTTP check, and deregisters on exit', async () => {
    let respond = (response: ServerResponse): unknown => response.writeHead(503).end();
    const port = await startHttpServer((_, response) => void respond(response));
    const registrar = register('http', port, '--check', '/health');
    await waitForState('http', 'STARTING');
    respond = (response) => response.end('well');
    await waitForState('http', 'UP');
    respond = (response) => response.writeHead(500).end();
    await waitForState('http', 'DOWN');
    respond = (response) => response.end('well');
    await waitForState('http', 'UP');
    // Accept the request but never respond. The service has no other instance, so it is still served.
    respond = () => undefined;
    await waitForState('http', 'SUSPECT');
    // Wait for the log line before sending the signal. It is printed only after the cluster
    // responds, and the signal would cancel that call.
    await expect.poll(() => registrar.err, POLL_OPTIONS).toMatch(/DOWN\b.*\b200ms\b.*\n$/);
    registrar.kill('SIGINT');
    const { code, err } = await registrar.ended;
    expect(code).toBe(0);
    expect(err).toMatch(/http\/a DOWN\b.*\b500\b/);
    expect(err).toMatch(/http\/a DOWN\b.*\b200ms\b/);
    await waitForState('http', undefined);
  });

  it('`register` runs every --check with its method and headers, and reports the output of the failing one', async () => {
    let isDatabaseUp = true;
    const port = await startHttpServer(({ url, method, headers }, response) => {
      if (method !== 'POST' || headers['x-key'] !== 'k') response.writeHead(403).end();
      else if (url === '/live' || isDatabaseUp) response.end();
      else response.writeHead(503).end('database unreachable');
    });
    const urls = ['/live', '/ready?token=secret', `tcp://127.0.0.1:${port}`];
    const flags = ['--check-method', 'POST', '--check-header', 'X-Key: k'];
    register('several', port, ...urls.flatMap((url) => ['--check', url]), ...flags);
    await waitForState('several', 'UP');
    isDatabaseUp = false;
    await waitForState('several', 'DOWN');
    const checks = (await client.instances('several')).instances[0]!.checks!;
    expect(checks).toHaveLength(3);
    expect(checks.filter(({ status }) => status !== 'passing')).toMatchObject([
      { id: '/ready', kind: 'http', status: 'critical', output: '503: database unreachable' },
    ]);
  });

  it('`register --check tcp://` sets UP and DOWN from whether the port accepts connections', async () => {
    const port = await findClosedPort();
    register('tcp', port, '--check', `tcp://127.0.0.1:${port}`);
    await waitForState('tcp', 'STARTING');
    const first = createServer((socket) => socket.end()).listen(port, '127.0.0.1');
    await waitForState('tcp', 'UP');
    first.close();
    await waitForState('tcp', 'DOWN');
    await listen(
      createServer((socket) => socket.end()),
      port,
    );
    await waitForState('tcp', 'UP');
  });

  it('`register --check grpc://` sets UP and DOWN from the gRPC health service', async () => {
    const health = new HealthImplementation({ 'a.B': 'SERVING' });
    const { port } = await startGrpcServer(health);
    register('grpc', port, '--check', `grpc://127.0.0.1:${port}/a.B`);
    await waitForState('grpc', 'UP');
    health.setStatus('a.B', 'NOT_SERVING');
    await waitForState('grpc', 'DOWN');
    health.setStatus('a.B', 'SERVING');
    await waitForState('grpc', 'UP');
  });

  it('`register` reports that its instance was taken over, and returns when the ID is free', async () => {
    const port = await startHttpServer((_, response) => response.end());
    const first = register('taken', port, '--check', '/');
    await waitForState('taken', 'UP');
    const second = register('taken', await findClosedPort(), '--check', '/', '--takeover');
    await expect.poll(() => first.err).toMatch(/taken\/a.*until its ID is free.*REPLACED/);
    await waitForState('taken', 'STARTING');
    second.kill('SIGTERM');
    await waitForState('taken', 'UP');
    expect((await client.instances('taken')).instances).toMatchObject([{ port }]);
  });
});

const SERVER_SCRIPT = `
  let status = 200;
  process.on('SIGUSR2', () => (status = 503));
  const { createServer } = require('node:http');
  createServer((request, response) => response.writeHead(status).end()).listen(process.env.PORT);
  console.log('pid', process.pid);`;

describe('a wrapped command', () => {
  it('`rollcall register` sets its child process’s instance state from the health check, and drains the instance before forwarding SIGTERM', async () => {
    const args = [
      '--id',
      'a',
      '--check',
      '/health',
      ...FAST_CHECK_FLAGS,
      '--',
      'node',
      '-e',
      SERVER_SCRIPT,
    ];
    const registrar = processes.start('register', 'wrapped', ...args);
    const line = await registrar.until(({ lines }) =>
      lines.find((outputLine) => outputLine.startsWith('pid')),
    );
    await waitForState('wrapped', 'UP');
    process.kill(Number(line.split(' ')[1]), 'SIGUSR2');
    await waitForState('wrapped', 'DOWN');
    registrar.kill('SIGTERM');
    expect((await registrar.ended).code).toBe(143);
    expect(registrar.err).toMatch(/wrapped.*SIGTERM.*draining/i);
    await waitForState('wrapped', undefined);
  });
});

describe('a static instance', () => {
  it('a static instance stays registered after `register --static` exits, until it is deregistered', async () => {
    const args = ['static', '--id', 'a', '--port', '80', '--static', '--tag', 'v=1'];
    args.push('--named-port', 'metrics=9100', '--zone', 'a', '--weight', '5', '--state', 'DOWN');
    const { code, out } = await processes.run('register', ...args);
    expect(code).toBe(0);
    expect(out).toContain('rollcall deregister static/a');
    const listing = await processes.run('instances', 'static', '-o', 'yaml');
    const expectedFields = {
      tags: { v: '1' },
      ports: { metrics: 9100 },
      zone: 'a',
      weight: 5,
      state: 'DOWN',
    };
    expect(parse(listing.out)).toMatchObject([expectedFields]);
    await client.deregister('static', 'a');
    expect(await getState('static')).toBeUndefined();
  });

  it('a static instance follows its health check, and keeps its last state when `register` exits', async () => {
    let status = 200;
    const port = await startHttpServer((_, response) => response.writeHead(status).end());
    const checkProcess = register('kept', port, '--static', '--check', '/');
    await waitForState('kept', 'UP');
    status = 500;
    await waitForState('kept', 'DOWN');
    checkProcess.kill('SIGTERM');
    const { code, err } = await checkProcess.ended;
    expect(code).toBe(0);
    expect(normalizeOutput(err.trimEnd().split('\n').at(-1))).toMatchInlineSnapshot(
      `"rollcall: kept/a stays DOWN"`,
    );
    expect(await getState('kept')).toBe('DOWN');
  });
});

describe('a server behind NAT or port mapping', () => {
  // The servers listen only on 127.0.0.1, so a check of this address fails, and stays on loopback.
  const advertisedAddress = '127.0.0.2:1';
  const ADVERTISED_URL = `http://${advertisedAddress}`;
  const getUrl = async (service: string) => (await client.instances(service)).instances[0]?.url;

  it('`register --advertise` checks the local port but registers the advertised address', async () => {
    const port = await startHttpServer((_, response) => response.end());
    register('outer', port, '--advertise', advertisedAddress, '--check', '/health');
    await waitForState('outer', 'UP');
    expect(await getUrl('outer')).toBe(ADVERTISED_URL);
  });

  it('`rollcall register --advertise` marks the instance UP once its child process listens on the local port', async () => {
    const serverScript =
      "require('http').createServer((_, to) => to.end()).listen(process.env.PORT, '127.0.0.1')";
    const args = ['--advertise', advertisedAddress, '--', process.execPath, '-e', serverScript];
    processes.start('register', 'outer-wrapped', '--id', 'a', ...args);
    await waitForState('outer-wrapped', 'UP');
    expect(await getUrl('outer-wrapped')).toBe(ADVERTISED_URL);
  });

  it('`register --advertise` rejects a value that is not HOST:PORT', async () => {
    const { code, err } = await processes.run('register', 'x', '--port', '1', '--advertise', 'web');
    expect(code).toBe(2);
    expect(err).toContain('HOST:PORT');
  });
});
