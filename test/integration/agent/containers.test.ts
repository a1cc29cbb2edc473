/** Tests the registration of containers with a real cluster and a recorded engine that fails. */
import { once } from 'node:events';
import { utimes } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { ContainerWatcher } from '../../../src/agent/containers/container-watcher.js';
import { LIST_INTERVAL_MS } from '../../../src/agent/containers/limits.js';
import type { Client } from '../../../src/client/index.js';
import { TestRegistry } from '../../support/agent/registry.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { RECORDED, RecordedEngine, withLabels } from '../../support/containers/recorded-engine.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const { docker, podman } = RECORDED;

let client: Client;
let agent: TestRegistry;
let engine: RecordedEngine;
let watcher: ContainerWatcher;
let server: Server;
let token: string;

const read = async () => (await client.instances('web')).instances;
const readStates = async () => (await read()).map(({ state }) => state);

/** Advances the agent's clock by one list before each attempt. */
const poll = <T>(get: () => T) =>
  expect.poll(() => agent.time.advance(LIST_INTERVAL_MS).then(get), {
    timeout: WAIT_TIMEOUT_MS,
    interval: 10,
  });

/** The second inspection of a container begins after the first has been applied. */
const waitForInspection = () =>
  poll(() => engine.inspections).toBeGreaterThan(engine.inspections + 1);

function put(container = docker.healthy, StartedAt = '2020-01-01T00:00:00Z'): void {
  const HostPort = `${(server.address() as AddressInfo).port}`;
  const NetworkSettings = { Ports: { '80/tcp': [{ HostIp: '0.0.0.0', HostPort }] } };
  engine.containers.set(container.Id, {
    ...container,
    State: { ...container.State, StartedAt },
    NetworkSettings,
  });
}

/** Replaces the container by one without published ports. */
function putOnNetwork(IPAddress: string, network = 'services'): void {
  const container = engine.containers.get(docker.healthy.Id)!;
  const Ports = { [`${(server.address() as AddressInfo).port}/tcp`]: [] };
  const NetworkSettings = { Ports, Networks: { [network]: { IPAddress } } };
  engine.containers.set(container.Id, { ...container, NetworkSettings });
}

function sendSignal(signal: string): void {
  const Actor = { ...docker.kill.Actor, Attributes: { ...docker.kill.Actor.Attributes, signal } };
  engine.emit({ ...docker.kill, Actor, timeNano: Date.now() * 1e6 });
}

async function start(): Promise<void> {
  const { socketPath } = engine;
  await agent.start([], {
    address: '127.0.0.1',
    containers: { socketPath, tokenFile: '', network: 'services' },
  });
  const services = agent.registry.containers;
  watcher = new ContainerWatcher({
    ...agent.context,
    socketPath,
    services,
    readToken: () => token,
  });
}

function stop(): Promise<void> {
  watcher.close();
  return agent.registry.close();
}

beforeEach(async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  await eventually(() => harness.member.service.clusterVersion >= 7);
  const owner = { token: (await harness.readDataFile('owner.token')).trim() };
  client = connect(harness.address, { ...owner, timeoutMs: WAIT_TIMEOUT_MS });
  onTestFinished(() => client.close());
  await client.admin.access.setRoles('cert:ann', ['admin']);
  await client.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  token = await client.admin.access.createToken('containers', { roles: ['service'] });
  server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  agent = new TestRegistry([harness.address], owner);
  engine = new RecordedEngine();
  await engine.start();
  put();
  await start();
  await poll(readStates).toEqual(['UP']);
});

afterEach(stop);

test.each<[string, RegExp, (response: ServerResponse) => unknown]>([
  ['hangs', /./, () => {}],
  ['hangs in the body', /json/, (response) => response.write('[')],
  ['resets connections', /./, (response) => response.destroy()],
  ['responds with 500', /./, (response) => response.writeHead(500).end('[]')],
  ['responds with another format', /json$/, (response) => response.end('{}')],
  [
    'is behind a proxy that responds with 404',
    /json$/,
    (response) => response.writeHead(404).end(),
  ],
])('an engine that %s changes no instance, also across a restart', async (_, path, respond) => {
  const before = await read();
  engine.fault = { path, respond };
  await poll(() => watcher.isEngineUnreadable).toBe(true);
  await stop().then(start);
  await poll(() => watcher.isEngineUnreadable).toBe(true);
  await poll(() => agent.countSynced()).toBe(1);
  expect(await read()).toEqual(before);
  engine.containers.clear();
  engine.fault = undefined;
  await poll(readStates).toEqual([]);
  await poll(() => watcher.isEngineUnreadable).toBe(false);
});

test('an empty list, a reload and a local client change no instance', async () => {
  const before = await read();
  engine.fault = { path: /containers\/json/, respond: (response) => response.end('[]') };
  await agent.reload([]);
  await expect(agent.instances.deregister(before[0]!, agent.caller(token))).rejects.toEqual(
    errorWith('DENIED'),
  );
  await waitForInspection();
  expect(await read()).toEqual(before);
});

test('a container that ends while the engine is down fails its port check', async () => {
  engine.stop();
  server.close();
  await poll(() => agent.list()).toEqual(['web:DOWN']);
});

test('after a long stop of the agent, an open port is not enough to be UP', async () => {
  engine.stop();
  await stop();
  await utimes(join(agent.dataDir, 'registry'), 1, 1);
  await start();
  await poll(async () => (await read())[0]?.checks?.map(({ status }) => status)).toEqual([
    'critical',
    'passing',
  ]);
  await engine.start();
  await poll(() => agent.list()).toEqual(['web:UP']);
});

test('only the stop signal deregisters, even if inspections hang or the agent restarts', async () => {
  sendSignal('1');
  await waitForInspection();
  expect(await agent.list()).toEqual(['web:UP']);
  engine.fault = { path: /json$/, respond: () => {} };
  sendSignal('15');
  await poll(readStates).toEqual([]);
  engine.fault = undefined;
  await stop().then(start);
  await waitForInspection();
  expect(await agent.list()).toEqual([]);
});

test('a container that hangs and an invalid one do not affect the life cycle of a third', async () => {
  engine.fault = { path: new RegExp(docker.healthy.Id), respond: () => {} };
  put(withLabels({ ...docker.healthy, Id: 'bad' }, { 'rollcall.address': '10.0.0.9' }));
  await poll(() => watcher.isEngineUnreadable && watcher.hasInvalidContainer).toBe(true);
  put(podman.healthy);
  await poll(() => agent.list()).toEqual(['web:UP', 'web:UP']);
  put(podman.starting);
  await poll(() => agent.list()).toEqual(['web:DOWN', 'web:UP']);
  put(podman.stopping);
  await poll(() => agent.list()).toEqual(['web:UP']);
  expect(agent.logs.filter(({ event }) => event === 'agent.container_invalid')).toHaveLength(1);
  engine.containers.delete('bad');
  await poll(() => watcher.hasInvalidContainer).toBe(false);
});

test('a container leaves when its stop begins, although Podman 5.6 calls it running', async () => {
  put({ ...docker.healthy, State: { ...podman.stopping.State, Status: 'running' } });
  engine.emit({ ...docker.kill, Action: 'health_status' });
  await waitForInspection();
  expect(await agent.list()).toEqual([]);
});

test('an instance that an operator deregistered returns when its container restarts', async () => {
  await client.deregister('web', (await read())[0]!.id);
  await poll(() => agent.list()).toEqual([]);
  await waitForInspection();
  expect(await agent.list()).toEqual([]);
  put(docker.healthy, '2021-01-01T00:00:00Z');
  await poll(readStates).toEqual(['UP']);
});

test("a revoked token is reported and not replaced by the agent's, and a new one is used", async () => {
  await client.admin.access.remove('token', 'containers', { allowDeregistrations: true });
  await poll(() => agent.registry.listRefused().map(({ code }) => code)).toEqual([
    'UNAUTHENTICATED',
  ]);
  await poll(readStates).toEqual([]);
  token = await client.admin.access.createToken('next', { roles: ['service'] });
  await poll(readStates).toEqual(['UP']);
});

test('a label named "signal" on one container does not hide the stop of another', async () => {
  // Engines copy a container's labels into the attributes of its events.
  const Actor = { ID: 'bad', Attributes: { 'rollcall.service': 'other', signal: 'traces' } };
  for (const Action of ['start', 'kill']) engine.emit({ ...docker.kill, Action, Actor });
  sendSignal('15');
  await poll(readStates).toEqual([]);
  expect(watcher.isEngineUnreadable).toBe(false);
});

test.each(['two\nlines', 'rct_trunc'])(
  'the token %j does not replace the last one',
  async (text) => {
    const before = await read();
    token = text;
    await poll(() => agent.logs).not.toEqual([]);
    await waitForInspection();
    expect(await read()).toEqual(before);
    expect(agent.logs.map(({ event }) => event)).toEqual(['agent.config_invalid']);
  },
);

test('a port that reopens is not UP until the engine confirms that the container has it', async () => {
  const { port } = server.address() as AddressInfo;
  const readPortCheck = async () => (await read())[0]?.checks?.[1]?.status;
  engine.stop();
  server.close();
  await poll(readPortCheck).toBe('critical');
  server.listen(port, '127.0.0.1');
  await poll(readPortCheck).toBe('passing');
  expect(await readStates()).toEqual(['DOWN']);
  await engine.start();
  await poll(readStates).toEqual(['UP']);
});

test('an instance stays registered while its token is rotated, also a second time', async () => {
  for (const name of ['containers', 'next']) {
    const { incarnation, createRevision } = (await read())[0]!;
    const options = { roles: ['service'], ...(name === 'containers' && { overlapMs: 3_600_000 }) };
    token = await client.admin.access.createToken(name, options);
    await poll(async () => (await read())[0]?.incarnation).toBeGreaterThan(incarnation);
    await waitForInspection();
    expect(await read()).toMatchObject([{ state: 'UP', createRevision }]);
  }
  engine.containers.clear();
  await poll(readStates).toEqual([]);
});

test('a new token that may not register leaves no instance without checks behind', async () => {
  token = await client.admin.access.createToken('next', { roles: ['caller'] });
  await poll(readStates).toEqual([]);
});

test('an agent that restarts without --containers deregisters the containers', async () => {
  await stop();
  await agent.start();
  await poll(readStates).toEqual([]);
});

test('an event registers a labeled container, and no other container is inspected', async () => {
  const paths: string[] = [];
  engine.fault = {
    path: /containers\/(json|bad)/,
    respond: (response) => paths.push(response.end('[]').req.url!),
  };
  put(podman.healthy);
  engine.emit({ ...podman.kill, Action: 'start', Actor: { ID: 'bad', Attributes: {} } });
  engine.emit({ ...podman.kill, Action: 'start' });
  await poll(readStates).toEqual(['UP', 'UP']);
  expect(paths).not.toContain('/containers/bad/json');
});

test('a one-off container of Compose is neither registered nor reported', async () => {
  put(withLabels(podman.healthy, { 'com.docker.compose.oneoff': 'False' }));
  await poll(() => agent.list()).toEqual(['web:UP', 'web:UP']);
  put(withLabels(podman.healthy, { 'com.docker.compose.oneoff': 'True' }));
  await poll(() => agent.list()).toEqual(['web:UP']);
  expect(agent.logs).toEqual([]);
});

test.each([
  ['Docker', { ID: 'overlay1', Attributes: { container: docker.healthy.Id } }],
  ['Podman', { ID: docker.healthy.Id, Attributes: {} }],
])('the network events of %s deregister and register a container', async (_, Actor) => {
  // Without lists, only an event causes an inspection.
  engine.fault = { path: /containers\/json/, respond: (response) => response.destroy() };
  await poll(() => watcher.isEngineUnreadable).toBe(true);
  putOnNetwork('127.0.0.1', 'other');
  engine.emit({ ...docker.kill, Type: 'network', Action: 'disconnect', Actor });
  await poll(readStates).toEqual([]);
  expect(watcher.hasInvalidContainer).toBe(true);
  putOnNetwork('127.0.0.1');
  engine.emit({ ...docker.kill, Type: 'network', Action: 'connect', Actor });
  await poll(readStates).toEqual(['UP']);
  expect(watcher.hasInvalidContainer).toBe(false);
});

test('a container whose address changes does not keep the result of its port check', async () => {
  putOnNetwork('127.0.0.2');
  engine.emit({ ...docker.kill, Action: 'update' });
  await expect.poll(read, { timeout: WAIT_TIMEOUT_MS }).toMatchObject([{ address: '127.0.0.2' }]);
  expect(await readStates()).not.toEqual(['UP']);
});

test('a container that exits is deregistered while its address is reused and inspections hang', async () => {
  const before = await read();
  // The stream replays the exits of earlier runs.
  engine.emit({ ...docker.kill, Action: 'die', timeNano: Date.parse('2019-01-01') * 1e6 });
  await waitForInspection();
  expect(await read()).toEqual(before);
  engine.fault = { path: /json$/, respond: () => {} };
  engine.emit({ ...docker.kill, Action: 'die' });
  await poll(readStates).toEqual([]);
});

test.each<[string, { exitCode: number; signal?: string; hasEvent?: false }, string, string]>([
  ['crashes', { exitCode: 3 }, 'disconnected', 'exited with 3'],
  ['crashes without an event', { exitCode: 3, hasEvent: false }, 'disconnected', 'exited with 3'],
  ['runs out of memory', { exitCode: 137 }, 'disconnected', 'exited with 137'],
  ['succeeds', { exitCode: 0 }, 'closed', ''],
  ['is stopped by Podman, without an event', { exitCode: 143 }, 'closed', ''],
  ['fails after its stop signal', { exitCode: 1, signal: '15' }, 'closed', ''],
])(
  'a container that %s counts as lost only if it was not stopped',
  async (_, { exitCode, signal, hasEvent }, reason, text) => {
    if (signal !== undefined) sendSignal(signal);
    const Actor = {
      ...docker.kill.Actor,
      Attributes: { ...docker.kill.Actor.Attributes, exitCode: `${exitCode}` },
    };
    if (hasEvent === false)
      put({ ...docker.stopped, State: { ...docker.stopped.State, ExitCode: exitCode } });
    else {
      engine.fault = { path: /json$/, respond: () => {} };
      engine.emit({ ...docker.kill, Action: 'die', Actor });
    }
    await poll(readStates).toEqual([]);
    expect(await client.admin.departures('web')).toMatchObject([
      { reason, actorReason: expect.stringContaining(text) },
    ]);
  },
);
