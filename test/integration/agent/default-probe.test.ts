/** Tests the states of an instance whose service file has no check. */
import { createServer } from 'node:http';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { parseServiceEntry } from '../../../src/agent/config/yaml-format.js';
import type { Client } from '../../../src/client/index.js';
import { DEFAULT_PROBE_INTERVAL_MS } from '../../../src/common/health/limits.js';
import { TestRegistry } from '../../support/agent/registry.js';
import { findClosedPort, listen } from '../../support/cli/check/servers.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const SETTINGS = { host: 'host1', address: '127.0.0.1' };

let client: Client;
let agent: TestRegistry;
let port: number;

beforeEach(async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  client = cluster.connect();
  agent = new TestRegistry(cluster.endpoints);
  port = await findClosedPort();
});

afterEach(() => agent.registry.close());

function define(fields: object = {}) {
  const entry = { service: 'web', id: 'a', port: `${port}`, ...fields };
  return [{ ...parseServiceEntry(entry, SETTINGS).service, file: 'web.yaml' }];
}

/** Returns the state and the check's output, once the agent's changes have reached the cluster. */
async function read(): Promise<string> {
  await agent.registry.findRefusals();
  const [instance] = (await client.instances('web')).instances;
  return `${instance?.state}: ${instance?.checks?.[0]?.output}`;
}

const poll = () =>
  expect.poll(() => agent.time.advance(DEFAULT_PROBE_INTERVAL_MS).then(read), {
    timeout: WAIT_TIMEOUT_MS,
    interval: 10,
  });

async function serve() {
  const server = createServer((_, response) => response.writeHead(404).end());
  await listen(server, port);
  return server;
}

test('it is STARTING until its first response, and DOWN when its port closes later', async () => {
  await agent.start(define(), SETTINGS);
  await poll().toMatch(/^STARTING: connection refused/);
  await agent.reload(define({ weight: '5' }));
  expect(await read()).toMatch(/^STARTING/);
  const server = await serve();
  await poll().toBe('UP: the server responds');
  server.close();
  await poll().toMatch(/^DOWN: connection refused/);
  await agent.reload(define());
  expect(await read()).toMatch(/^DOWN/);
});

test('it is STARTING again when its ID moves to a port that is closed', async () => {
  await serve();
  await agent.start(define(), SETTINGS);
  await poll().toMatch(/^UP/);
  await agent.reload(define({ port: `${await findClosedPort()}` }));
  await poll().toMatch(/^STARTING: connection refused/);
});

test('it stays UP when the agent restarts and it gains the probe, as in an upgrade', async () => {
  await serve();
  await agent.start(define({ 'default-probe': 'false' }), SETTINGS);
  await poll().toBe('UP: undefined');
  await agent.registry.close();
  await agent.start(define(), SETTINGS);
  expect(await agent.list()).toEqual(['web:UP']);
  await poll().toMatch(/^UP: (?!undefined)/);
});

test('it is UP at once when the probe is turned off while it is STARTING', async () => {
  await agent.start(define(), SETTINGS);
  await poll().toMatch(/^STARTING/);
  await agent.reload(define({ 'default-probe': 'false' }));
  expect(await read()).toBe('UP: undefined');
});

test('the end of a drain waits for a restarted server', async () => {
  const server = await serve();
  await agent.start(define(), SETTINGS);
  await poll().toMatch(/^UP/);
  await client.admin.drain('web', 'a', { force: true });
  server.close();
  await client.admin.undrain('web', 'a');
  expect(await read()).toMatch(/^DOWN/);
  await serve();
  await poll().toMatch(/^UP/);
});
