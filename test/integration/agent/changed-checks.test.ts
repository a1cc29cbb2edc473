/** Tests the status of a running instance when the checks in its service file change. */
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { parseConsulFile } from '../../../src/agent/config/consul-format.js';
import { parseYamlFile } from '../../../src/agent/config/yaml-format.js';
import type { ServiceDefinition } from '../../../src/agent/registry/service-definition.js';
import type { Client } from '../../../src/client/index.js';
import { serveHttp } from '../../support/agent/proxy.js';
import { HOUR_MS, TestRegistry } from '../../support/agent/registry.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const SETTINGS = { host: 'host1', address: '127.0.0.1' };
const SCHEDULE = { interval: '1h', timeout: '1h' };

let client: Client;
let agent: TestRegistry;
let port: number;
/** Each probe waits here for the test, by its path. */
let probes: Map<string, (status: number) => void>;

beforeEach(async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  client = cluster.connect();
  agent = new TestRegistry(cluster.endpoints);
  probes = new Map();
  port = await serveHttp(({ url = '' }, response) => {
    probes.set(url, (status) => response.writeHead(status).end());
  });
});

afterEach(() => agent.registry.close());

const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS, interval: 10 });

/** Returns the state in the cluster, once the agent's changes have reached it. */
async function readState(): Promise<string | undefined> {
  await agent.registry.findRefusals();
  return (await client.instances('web')).instances[0]?.state;
}

async function respond(path: string, status: number): Promise<void> {
  await poll(() => probes.has(path)).toBe(true);
  probes.get(path)!(status);
  probes.delete(path);
}

function inYaml(checks: readonly (string | object)[], rise = 1): ServiceDefinition[] {
  const toCheck = (it: string | object) =>
    typeof it === 'string' ? { url: it, ...SCHEDULE, rise } : it;
  const text = JSON.stringify({ service: 'web', port, checks: checks.map(toCheck) });
  return parseYamlFile(text, SETTINGS).flatMap((entry) =>
    'service' in entry ? { ...entry.service, file: 'web.yaml' } : [],
  );
}

function inJson(paths: readonly string[], nodePaths: readonly string[] = []): ServiceDefinition[] {
  const toCheck = (path: string) => ({ http: `http://127.0.0.1:${port}${path}`, interval: '1h' });
  const service = { name: 'web', port, checks: paths.map(toCheck) };
  const checks = nodePaths.map((path) => ({ ...toCheck(path), id: path.slice(1) }));
  const entries = parseConsulFile(JSON.stringify({ service, checks }), SETTINGS.host);
  return entries.map((entry) => ({ ...entry.service, file: 'web.json' }));
}

async function startHealthy(services: ServiceDefinition[]): Promise<void> {
  await agent.start(services, SETTINGS);
  await respond('/a', 200);
  await poll(readState).toBe('UP');
}

const reload = (services: ServiceDefinition[]) => agent.reload(services);
const restart = (services: ServiceDefinition[]) =>
  agent.registry.close().then(() => agent.start(services, SETTINGS));

test.each([
  ['is added to a YAML file', inYaml, () => reload(inYaml(['/a', '/new']))],
  ['takes the default ID of another', inYaml, () => reload(inYaml(['/new', '/a']))],
  ['replaces another', inYaml, () => reload(inYaml(['/new']))],
  ['is added before a restart', inYaml, () => restart(inYaml(['/a', '/new']))],
  ["is added to Consul's JSON", inJson, () => reload(inJson(['/a', '/new']))],
  ['is added to the host', inJson, () => reload(inJson(['/a'], ['/new']))],
])('an instance stays UP until the first result of a check that %s', async (_, define, change) => {
  await startHealthy(define(['/a']));
  await change();
  expect(await readState()).toBe('UP');
  await respond('/new', 500);
  await poll(readState).toBe('DOWN');
});

test('an instance stays UP when checks are added and removed, whatever their `rise`', async () => {
  await startHealthy(inYaml(['/a']));
  for (const checks of [['/a', '/b'], ['/b'], [], ['/c']]) {
    await reload(inYaml(checks, 2));
    expect(await readState()).toBe('UP');
  }
});

test('an instance stays UP for one TTL of an added TTL check', async () => {
  await startHealthy(inYaml(['/a']));
  await reload(inYaml([{ ttl: '1h' }]));
  expect(await agent.list()).toEqual(['web:UP']);
  await agent.time.advance(HOUR_MS);
  await poll(() => agent.list()).toEqual(['web:DOWN']);
});

test('a failing instance stays DOWN when its checks move to other default IDs', async () => {
  await agent.start(inYaml(['/a', '/b', '/bad']), SETTINGS);
  for (const path of ['/a', '/b']) await respond(path, 200);
  const readStatuses = async () =>
    (await client.instances('web')).instances[0]?.checks?.map(({ status }) => status);
  await poll(readStatuses).toEqual(['passing', 'passing', 'critical']);
  for (const checks of [
    ['/a', '/bad'],
    ['/bad', '/a'],
    ['/a', '/new'],
  ]) {
    await reload(inYaml(checks));
    expect(await readState()).toBe('DOWN');
  }
});

test('a check that is added during a long stop starts as critical', async () => {
  await agent.start(inYaml([]), SETTINGS);
  await agent.registry.close();
  await agent.time.advance(HOUR_MS);
  await agent.start(inYaml([{ ttl: '1h' }]), SETTINGS);
  expect(await agent.list()).toEqual(['web:DOWN']);
});

test('the checks of a new host start as critical', async () => {
  await agent.start(inJson([], ['/a']), SETTINGS);
  expect(await readState()).toBe('DOWN');
});

test('after a leave, the first probe ends a passing status of the previous run', async () => {
  await startHealthy(inYaml(['/a']));
  await agent.registry.leave();
  await agent.start(inYaml(['/a']), SETTINGS);
  await respond('/a', 503);
  await poll(readState).toBe('DOWN');
});
