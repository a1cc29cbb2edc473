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
import { type Client, connect } from '../../../../src/client/index.js';
import {
  findClosedPort,
  listen,
  startGrpcServer,
  startHttpServer,
} from '../../../support/cli/check/servers.js';
import { TestCluster } from '../../../support/cluster.js';
import { DURATION, normalizeOutput } from '../../../support/process-output.js';
import { type Process, Processes } from '../../../support/processes.js';

const processes = new Processes();
const FAST = '--check-interval 100ms --check-timeout 200ms --check-fall 2'.split(' ');
const PATIENCE = { timeout: 15_000, interval: 25 };

let closeCluster: () => Promise<void>;
let client: Client;

beforeAll(async () => {
  const cluster = await TestCluster.start({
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
    ...FAST,
  );
}

async function stateOf(service: string): Promise<string | undefined> {
  const { instances } = await client.instances(service);
  return instances.find(({ id }) => id === 'a')?.state;
}

async function until(service: string, state: string | undefined): Promise<void> {
  await expect.poll(() => stateOf(service), PATIENCE).toBe(state);
}

describe('an already running server', () => {
  it('`register --check` sets UP and DOWN from an HTTP check, and deregisters on exit', async () => {
    let answer = (response: ServerResponse): unknown => response.writeHead(503).end();
    const port = await startHttpServer((_, response) => void answer(response));
    const registrar = register('http', port, '--check', '/health');
    await until('http', 'STARTING');
    answer = (response) => response.end('well');
    await until('http', 'UP');
    answer = (response) => response.writeHead(500).end();
    await until('http', 'DOWN');
    answer = (response) => response.end('well');
    await until('http', 'UP');
    // Accept the request but never respond.
    answer = () => undefined;
    await until('http', 'DOWN');
    // Wait for the log line before sending the signal. It is printed only after the cluster
    // responds, and the signal would cancel that call.
    await expect.poll(() => registrar.err, PATIENCE).toMatch(/DOWN\b.*\b200ms\b.*\n$/);
    registrar.kill('SIGINT');
    const { code, err } = await registrar.ended;
    expect(code).toBe(0);
    expect(err).toMatch(/http\/a DOWN\b.*\b500\b/);
    expect(err).toMatch(/http\/a DOWN\b.*\b200ms\b/);
    await until('http', undefined);
  });

  it('`register --check tcp://` sets UP and DOWN from whether the port accepts connections', async () => {
    const port = await findClosedPort();
    register('tcp', port, '--check', `tcp://127.0.0.1:${port}`);
    await until('tcp', 'STARTING');
    const first = createServer((socket) => socket.end()).listen(port, '127.0.0.1');
    await until('tcp', 'UP');
    first.close();
    await until('tcp', 'DOWN');
    await listen(
      createServer((socket) => socket.end()),
      port,
    );
    await until('tcp', 'UP');
  });

  it('`register --check grpc://` sets UP and DOWN from the gRPC health service', async () => {
    const health = new HealthImplementation({ 'a.B': 'SERVING' });
    const { port } = await startGrpcServer(health);
    register('grpc', port, '--check', `grpc://127.0.0.1:${port}/a.B`);
    await until('grpc', 'UP');
    health.setStatus('a.B', 'NOT_SERVING');
    await until('grpc', 'DOWN');
    health.setStatus('a.B', 'SERVING');
    await until('grpc', 'UP');
  });

  it('`register` exits with code 1 and reports REPLACED when its instance is taken over', async () => {
    const port = await startHttpServer((_, response) => response.end());
    const former = register('taken', port, '--check', '/');
    await until('taken', 'UP');
    register('taken', await findClosedPort(), '--check', '/', '--takeover');
    const { code, err } = await former.ended;
    expect(code).toBe(1);
    expect(err).toMatch(/taken\/a.*REPLACED/);
    await until('taken', 'STARTING');
  });
});

const SERVER = `
  let status = 200;
  process.on('SIGUSR2', () => (status = 503));
  const { createServer } = require('node:http');
  createServer((request, response) => response.writeHead(status).end()).listen(process.env.PORT);
  console.log('pid', process.pid);`;

describe('a wrapped command', () => {
  it('a wrapped command’s state follows its health check, and it drains before it receives SIGTERM', async () => {
    const words = ['--id', 'a', '--check', '/health', ...FAST, '--', 'node', '-e', SERVER];
    const registrar = processes.start('register', 'wrapped', ...words);
    const line = await registrar.until(({ lines }) => lines.find((each) => each.startsWith('pid')));
    await until('wrapped', 'UP');
    process.kill(Number(line.split(' ')[1]), 'SIGUSR2');
    await until('wrapped', 'DOWN');
    registrar.kill('SIGTERM');
    expect((await registrar.ended).code).toBe(143);
    expect(registrar.err).toMatch(/wrapped.*SIGTERM.*draining/i);
    await until('wrapped', undefined);
  });
});

describe('a static instance', () => {
  it('a static instance stays registered after `register --static` exits, until it is deregistered', async () => {
    const words = ['static', '--id', 'a', '--port', '80', '--static', '--tag', 'v=1'];
    words.push('--named-port', 'metrics=9100', '--zone', 'a', '--weight', '5', '--state', 'DOWN');
    const { code, out } = await processes.run('register', ...words);
    expect(code).toBe(0);
    expect(out).toContain('rollcall deregister static/a');
    const shown = await processes.run('instances', 'static', '-o', 'yaml');
    const told = {
      tags: { v: '1' },
      ports: { metrics: 9100 },
      zone: 'a',
      weight: 5,
      state: 'DOWN',
    };
    expect(parse(shown.out)).toMatchObject([told]);
    const dry = await processes.run('register', ...words, '--dry-run');
    expect(dry.out).toContain('static');
    await client.deregister('static', 'a');
    expect(await stateOf('static')).toBeUndefined();
  });

  it('a static instance follows its health check, and keeps its last state when `register` exits', async () => {
    let status = 200;
    const port = await startHttpServer((_, response) => response.writeHead(status).end());
    const keeper = register('kept', port, '--static', '--check', '/');
    await until('kept', 'UP');
    status = 500;
    await until('kept', 'DOWN');
    keeper.kill('SIGTERM');
    const { code, err } = await keeper.ended;
    expect(code).toBe(0);
    expect(normalizeOutput(err.trimEnd().split('\n').at(-1))).toMatchInlineSnapshot(
      `"rollcall: kept/a stays DOWN"`,
    );
    expect(await stateOf('kept')).toBe('DOWN');
  });
});

describe('a server behind NAT or port mapping', () => {
  const outer = '203.0.113.7:32768';
  const URL_THERE = `http://${outer}`;
  const urlOf = async (service: string) => (await client.instances(service)).instances[0]?.url;

  it('`register --advertise` checks the local port but registers the advertised address', async () => {
    const port = await startHttpServer((_, response) => response.end());
    register('outer', port, '--advertise', outer, '--check', '/health');
    await until('outer', 'UP');
    expect(await urlOf('outer')).toBe(URL_THERE);
  });

  it('a wrapped command with --advertise turns UP once it listens on its local port', async () => {
    const serve = "require('http').createServer((_, to) => to.end()).listen(process.env.PORT)";
    const words = ['--advertise', outer, '--', process.execPath, '-e', serve];
    processes.start('register', 'outer-wrapped', '--id', 'a', ...words);
    await until('outer-wrapped', 'UP');
    expect(await urlOf('outer-wrapped')).toBe(URL_THERE);
  });

  it('`register --advertise` rejects a value that is not HOST:PORT', async () => {
    const { code, err } = await processes.run('register', 'x', '--port', '1', '--advertise', 'web');
    expect(code).toBe(2);
    expect(err).toContain('HOST:PORT');
  });
});

describe('a dry run', () => {
  it('`register --dry-run` shows who holds the ID, fails as a real run would, and changes nothing', async () => {
    const port = await startHttpServer((_, response) => response.end());
    register('dry', port);
    await until('dry', 'UP');
    const words = ['register', 'dry', '--id', 'a', '--port', '1', '--dry-run'];
    const refused = await processes.run(...words);
    expect(refused.code).toBe(1);
    expect(refused.out).toContain(`127.0.0.1:${port}`);
    expect(normalizeOutput(refused.out, { duration: DURATION })).toMatchInlineSnapshot(`
      "would register dry/a
        at       http://127.0.0.1:1
        because  the whole cluster runs on this machine
        state    UP
        weight   100
        stays    while the registering process runs: session <duration>, grace <duration>
        its id   held by 127.0.0.1:<port>, UP since rev <revision>, session <session> (rollcall register pid <pid> on <host>)
        so       the id is in use by a live registration: 127.0.0.1:<port>"
    `);
    expect(refused.err).toContain('--takeover');
    const allowed = await processes.run(...words, '--takeover');
    expect(allowed.code).toBe(0);
    expect(normalizeOutput(allowed.out, { duration: DURATION })).toMatchInlineSnapshot(`
      "would register dry/a
        at       http://127.0.0.1:1
        because  the whole cluster runs on this machine
        state    UP
        weight   100
        stays    while the registering process runs: session <duration>, grace <duration>
        its id   held by 127.0.0.1:<port>, UP since rev <revision>, session <session> (rollcall register pid <pid> on <host>)
        so       it would replace 127.0.0.1:<port>"
    `);
    expect((await client.instances('dry')).instances).toMatchObject([{ id: 'a', port }]);
  });

  it('`register --dry-run` reports that only local checks ran when the cluster is unreachable', async () => {
    const line = ['--endpoints', '127.0.0.1:1', 'register', 'dry', '--dry-run'];
    const { code, err, out } = await processes.run(...line, '--port', '1');
    expect({ code, out }).toEqual({ code: 3, out: '' });
    expect(normalizeOutput(err)).toMatchInlineSnapshot(`
      "error: the local checks passed, but the cluster did not respond: no member responded in time at 127.0.0.1:1
        hint: see whether its members run, or name the client addresses (port 8655) of others with --endpoints or ROLLCALL_ENDPOINTS; \`rollcall dev\` starts a cluster to try things out"
    `);
    expect((await processes.run(...line, '--port', '0')).code).toBe(2);
  });
});
