/**
 * Tests that a rolled-back version gets no traffic after 20 s, whichever protocol its callers use
 * for discovery, and that HAProxy keeps each user on one version. Uses `rollcall split`, a real
 * member, six kinds of callers, and HAProxy with the settings of docs/guides/traffic-splitting.md.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer, get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { createDnsClient } from '../../support/protocols/dns/query.js';
import { children, ZooKeeperWireClient } from '../../support/protocols/zookeeper/wire-client.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Processes } from '../../support/system/processes.js';

const ROLLBACK_MS_MAX = 20_000;
const VERSION_BY_ADDRESS = { '127.0.0.1': '7', '127.0.0.2': '7', '127.0.0.8': '8' } as const;
const NEW_VERSION_ADDRESS = '127.0.0.8';

const processes = new Processes();
let cluster: ProcessCluster;
let closeCluster: () => Promise<void>;
let client: Client;
/** The port that all servers listen on. */
let port: number;

/** Registers three servers, one of which has version 8. */
beforeAll(async () => {
  const adapters = { dns: true, consul: true, zookeeper: true };
  const onEnd = (close: () => Promise<void>) => (closeCluster = close);
  cluster = await ProcessCluster.start({ members: 1, ...adapters, onEnd });
  processes.endpoints = cluster.endpoints;
  client = connect(cluster.endpoints);
  [port] = (await freePorts(1)) as [number];
  for (const [address, version] of Object.entries(VERSION_BY_ADDRESS))
    await client.register('web', { address, port, tags: { version } }, { id: address });
});

afterAll(async () => {
  await processes.stopAll();
  await client.close();
  await closeCluster();
});

async function split(weight: number): Promise<void> {
  const { code, err } = await processes.run('split', 'web', 'version=8', '--weight', `${weight}`);
  expect([code, err]).toEqual([0, '']);
}

type Weights = Readonly<Record<string, number>>;
/**
 * Waits for a caller's next update and resolves with the weights that the caller uses from then on.
 */
type FetchWeights = () => Promise<Weights>;

const pause = (ms: number) => sleep(ms, undefined);

/**
 * Returns one caller per protocol. Each learns of changes and applies weights as that protocol's
 * clients do.
 */
function createCallers(): Readonly<Record<string, FetchWeights>> {
  const [{ httpAddress, consulPort, dnsPort, zookeeperPort }] = cluster.members as [
    ProcessCluster['members'][0],
  ];
  const discovery = client.discover('web');
  const service = `http://${httpAddress}/api/v1/services/web`;
  const srv = createDnsClient(`127.0.0.1:${dnsPort}`);
  let [changed, index] = [0, 0];
  let zkConnection: ZooKeeperWireClient | undefined;
  return {
    'the SDK': async () => {
      await pause(20);
      return { [(await discovery.ready()).pick().address]: 1 };
    },
    'HTTP, one by one': async () => {
      await pause(20);
      const { address } = (await (await fetch(`${service}/pick`)).json()) as { address: string };
      return { [address]: 1 };
    },
    'HTTP, a list': async () => {
      const response = await fetch(`${service}?after=${changed}&wait=5s`);
      const serviceState = (await response.json()) as {
        changed: number;
        instances: { address: string; weight: number }[];
      };
      changed = serviceState.changed;
      return Object.fromEntries(
        serviceState.instances.map(({ address, weight }) => [address, weight]),
      );
    },
    Consul: async () => {
      const path = `v1/health/service/web?passing=1&index=${index}&wait=5s`;
      const response = await fetch(`http://127.0.0.1:${consulPort}/${path}`);
      index = Number(response.headers.get('x-consul-index'));
      const found = (await response.json()) as {
        Service: { Address: string; Weights: { Passing: number } };
      }[];
      return Object.fromEntries(
        found.map(({ Service }) => [Service.Address, Service.Weights.Passing]),
      );
    },
    DNS: async () => {
      // Wait for the TTL, during which a resolver may reuse a response.
      await pause(1_000);
      const { answers } = await srv('_web._tcp.rollcall.internal', 'SRV');
      const records = answers as { data: { target: string; weight: number } }[];
      return Object.fromEntries(
        records.map(({ data }) => [
          Buffer.from(data.target.slice(0, 8), 'hex').join('.'),
          data.weight,
        ]),
      );
    },
    ZooKeeper: async () => {
      if (zkConnection === undefined)
        zkConnection = await ZooKeeperWireClient.begin(`127.0.0.1:${zookeeperPort}`);
      else await zkConnection.event();
      return listInstances(zkConnection);
    },
  };
}

/** Lists the instances, and sets a watch on the list. */
async function listInstances(zkConnection: ZooKeeperWireClient): Promise<Weights> {
  const { body } = await zkConnection.do(...children('/services/web', true));
  return Object.fromEntries(Array.from({ length: body.int() }, () => [body.text()!, 1]));
}

function pickWeighted(weights: Weights): string {
  const entries = Object.entries(weights);
  let remaining = Math.random() * entries.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [address, weight] of entries) {
    remaining -= weight;
    if (remaining < 0) return address;
  }
  return '';
}

test('after a rollback no caller uses the new version, whichever discovery protocol it uses', async () => {
  await split(50);
  const callers = Object.entries(createCallers()).map(([name, fetchWeights]) => {
    return {
      name,
      fetchWeights,
      weights: {} as Weights,
      calls: 0,
      newVersionCalls: 0,
      lastNewVersionCallAtMs: 0,
    };
  });
  let isStopped = false;
  onTestFinished(() => {
    isStopped = true;
  });
  const updateLoops = callers.map(async (caller) => {
    while (!isStopped) caller.weights = await caller.fetchWeights();
  });
  // Requests that are still in flight when the test ends fail as the member stops. Only earlier
  // errors count.
  for (const loop of updateLoops)
    loop.catch((error) => expect(isStopped, String(error)).toBe(true));
  const callTimer = setInterval(() => {
    for (const caller of callers) {
      const address = pickWeighted(caller.weights);
      if (address !== '') caller.calls++;
      if (address !== NEW_VERSION_ADDRESS) continue;
      caller.newVersionCalls++;
      caller.lastNewVersionCallAtMs = performance.now();
    }
  }, 10);
  onTestFinished(() => clearInterval(callTimer));
  await until(
    () => callers.every(({ newVersionCalls }) => newVersionCalls > 10),
    'every caller has called the new version',
  );
  await split(0);
  const rollbackAtMs = performance.now();
  const isQuiet = () =>
    callers.every(
      ({ lastNewVersionCallAtMs }) => performance.now() - lastNewVersionCallAtMs > 2_500,
    );
  await until(isQuiet, 'no caller uses the new version', ROLLBACK_MS_MAX);
  for (const { name, calls, lastNewVersionCallAtMs } of callers) {
    expect(calls, name).toBeGreaterThan(100);
    recordMeasurement(
      `${name} stops using a rolled-back version after`,
      `${Math.max(0, lastNewVersionCallAtMs - rollbackAtMs)} ms`,
    );
  }
});

/** Returns the HAProxy configuration block from a documentation page. */
function readHaproxyConfig(page: string): string {
  const markdown = readFileSync(
    fileURLToPath(new URL(`../../../docs/${page}`, import.meta.url)),
    'utf8',
  );
  return /```haproxy\n([\s\S]*?)```/.exec(markdown)![1]!;
}

test("HAProxy keeps each user on one version until that version's weight drops to 0", async (context) => {
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
  const isMissing = spawnSync('haproxy', ['-v'], { env }).error !== undefined;
  skipIfMissing(context, isMissing ? 'not installed: haproxy' : undefined);
  const [proxyPort] = await freePorts(1);
  for (const [address, version] of Object.entries(VERSION_BY_ADDRESS)) {
    const server = createServer((_, response) => response.end(version)).listen(port, address);
    await once(server, 'listening');
    onTestFinished(() => void server.close());
  }
  const tempPath = (name: string) => join(cluster.dir, name);
  const defaults =
    'defaults\n  mode http\n  timeout connect 1s\n  timeout client 9s\n  timeout server 9s\n';
  writeFileSync(
    tempPath('main.cfg'),
    defaults + readHaproxyConfig('guides/templates.md').replace('8080', `${proxyPort}`),
  );
  writeFileSync(tempPath('web.mustache'), readHaproxyConfig('guides/traffic-splitting.md'));
  await split(50);
  const renderSpec = `${tempPath('web.mustache')}:${tempPath('web.cfg')}`;
  expect((await processes.run('render', '--once', renderSpec)).code).toBe(0);
  const haproxy = spawn(
    'haproxy',
    ['-W', '-db', '-f', tempPath('main.cfg'), '-f', tempPath('web.cfg')],
    {
      env,
    },
  );
  let log = '';
  haproxy.stderr.on('data', (chunk) => (log += chunk));
  onTestFinished(async () => {
    if (haproxy.kill('SIGTERM')) await once(haproxy, 'exit');
  });
  // Use a new connection for each request, because HAProxy closes idle connections when it reloads
  // its configuration.
  const sendRequest = async (cookie = '') => {
    const request = get(`http://127.0.0.1:${proxyPort}/`, { agent: false, headers: { cookie } });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    const [setCookie = cookie] = response.headers['set-cookie'] ?? [];
    return { version: await text(response), cookie: setCookie.split(';')[0]! };
  };
  await until(
    () =>
      sendRequest().then(
        () => true,
        () => false,
      ),
    'HAProxy responds',
  );
  // Start rendering only now, because the reload signal would terminate an HAProxy that is still
  // starting.
  processes.start('render', renderSpec, '--exec', `kill -USR2 ${haproxy.pid}`);
  // HAProxy ignores the reload signal while a reload is in progress, so wait for this reload to
  // finish before changing the traffic split.
  await until(() => log.split('Loading success').length > 2, 'HAProxy has reloaded');
  const users = await Promise.all(Array.from({ length: 20 }, () => sendRequest()));
  expect(new Set(users.map(({ version }) => version))).toEqual(new Set(['7', '8']));
  for (const { cookie, version } of users)
    expect((await sendRequest(cookie)).version).toBe(version);
  await split(0);
  const versions = async () =>
    (await Promise.all(users.map(({ cookie }) => sendRequest(cookie)))).map(
      ({ version }) => version,
    );
  await until(
    async () => !(await versions()).includes('8'),
    'all users are back on the old version',
  );
});
