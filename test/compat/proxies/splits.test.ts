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
import { type Client, connect } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import { recordMeasurement, until } from '../../support/drill.js';
import { skipIfMissing } from '../../support/needs.js';
import { freePorts } from '../../support/ports.js';
import { Processes } from '../../support/processes.js';
import { createDnsClient } from '../../support/protocols/dns/ask.js';
import { get as read, ZooKeeperWireClient } from '../../support/protocols/zookeeper/talk.js';

const GONE_MS_MAX = 20_000;
const PLACES = { '127.0.0.1': '7', '127.0.0.2': '7', '127.0.0.8': '8' } as const;
const NEW = '127.0.0.8';

const processes = new Processes();
let cluster: TestCluster;
let closeCluster: () => Promise<void>;
let client: Client;
/** The port that all servers listen on. */
let port: number;

/** Registers three servers, one of which has version 8. */
beforeAll(async () => {
  const guests = { dns: true, consul: true, zookeeper: true };
  const onEnd = (close: () => Promise<void>) => (closeCluster = close);
  cluster = await TestCluster.start({ members: 1, ...guests, onEnd });
  processes.endpoints = cluster.endpoints;
  client = connect(cluster.endpoints);
  [port] = (await freePorts(1)) as [number];
  for (const [address, version] of Object.entries(PLACES))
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
type Learn = () => Promise<Weights>;

const pause = (ms: number) => sleep(ms, undefined);

/**
 * Returns one caller per protocol. Each learns of changes and applies weights as that protocol's
 * clients do.
 */
function callersOf(): Readonly<Record<string, Learn>> {
  const [{ httpAddress, consulPort, dnsPort, zookeeperPort }] = cluster.members as [
    TestCluster['members'][0],
  ];
  const discovery = client.discover('web');
  const service = `http://${httpAddress}/api/v1/services/web`;
  const srv = createDnsClient(`127.0.0.1:${dnsPort}`);
  let [changed, index] = [0, 0];
  let talk: ZooKeeperWireClient | undefined;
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
      const answer = await fetch(`${service}?after=${changed}&wait=5s`);
      const set = (await answer.json()) as {
        changed: number;
        instances: { address: string; weight: number }[];
      };
      changed = set.changed;
      return Object.fromEntries(set.instances.map(({ address, weight }) => [address, weight]));
    },
    Consul: async () => {
      const path = `v1/health/service/web?passing=1&index=${index}&wait=5s`;
      const answer = await fetch(`http://127.0.0.1:${consulPort}/${path}`);
      index = Number(answer.headers.get('x-consul-index'));
      const found = (await answer.json()) as {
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
      if (talk === undefined) talk = await ZooKeeperWireClient.begin(`127.0.0.1:${zookeeperPort}`);
      else await talk.event();
      return enabledBy(talk);
    },
  };
}

/** Reads each instance's `enabled` flag as Curator does, and sets a watch on each node. */
async function enabledBy(talk: ZooKeeperWireClient): Promise<Weights> {
  const weights: Record<string, number> = {};
  for (const address of Object.keys(PLACES)) {
    const { body } = await talk.do(...read(`/services/web/${address}`, true));
    if (JSON.parse(Buffer.from(body.bytes()).toString()).enabled) weights[address] = 1;
  }
  return weights;
}

function drawn(weights: Weights): string {
  const entries = Object.entries(weights);
  let rest = Math.random() * entries.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [address, weight] of entries) {
    rest -= weight;
    if (rest < 0) return address;
  }
  return '';
}

test('after a rollback no caller uses the new version, whichever discovery protocol it uses', async () => {
  await split(50);
  const callers = Object.entries(callersOf()).map(([name, learn]) => {
    return { name, learn, weights: {} as Weights, calls: 0, met: 0, metAtMs: 0 };
  });
  let isOver = false;
  onTestFinished(() => {
    isOver = true;
  });
  const learning = callers.map(async (caller) => {
    while (!isOver) caller.weights = await caller.learn();
  });
  // Requests that are still in flight when the test ends fail as the member stops. Only earlier
  // errors count.
  for (const each of learning) each.catch((error) => expect(isOver, String(error)).toBe(true));
  const calling = setInterval(() => {
    for (const caller of callers) {
      const address = drawn(caller.weights);
      if (address !== '') caller.calls++;
      if (address !== NEW) continue;
      caller.met++;
      caller.metAtMs = performance.now();
    }
  }, 10);
  onTestFinished(() => clearInterval(calling));
  await until(() => callers.every(({ met }) => met > 10), 'every caller has called the new version');
  await split(0);
  const beganAtMs = performance.now();
  const isQuiet = () => callers.every(({ metAtMs }) => performance.now() - metAtMs > 2_500);
  await until(isQuiet, 'no caller uses the new version', GONE_MS_MAX);
  for (const { name, calls, metAtMs } of callers) {
    expect(calls, name).toBeGreaterThan(100);
    recordMeasurement(
      `${name} stops using a rolled-back version after`,
      `${Math.max(0, metAtMs - beganAtMs)} ms`,
    );
  }
});

/** Returns the HAProxy configuration block from a documentation page. */
function settingsIn(page: string): string {
  const said = readFileSync(
    fileURLToPath(new URL(`../../../docs/${page}`, import.meta.url)),
    'utf8',
  );
  return /```haproxy\n([\s\S]*?)```/.exec(said)![1]!;
}

test("HAProxy keeps each user on one version until that version's weight drops to 0", async (context) => {
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
  const isMissing = spawnSync('haproxy', ['-v'], { env }).error !== undefined;
  skipIfMissing(context, isMissing ? 'not installed: haproxy' : undefined);
  const [front] = await freePorts(1);
  for (const [address, version] of Object.entries(PLACES)) {
    const server = createServer((_, response) => response.end(version)).listen(port, address);
    await once(server, 'listening');
    onTestFinished(() => void server.close());
  }
  const at = (name: string) => join(cluster.dir, name);
  const defaults =
    'defaults\n  mode http\n  timeout connect 1s\n  timeout client 9s\n  timeout server 9s\n';
  writeFileSync(
    at('main.cfg'),
    defaults + settingsIn('guides/templates.md').replace('8080', `${front}`),
  );
  writeFileSync(at('web.mustache'), settingsIn('guides/traffic-splitting.md'));
  await split(50);
  const place = `${at('web.mustache')}:${at('web.cfg')}`;
  expect((await processes.run('render', '--once', place)).code).toBe(0);
  const haproxy = spawn('haproxy', ['-W', '-db', '-f', at('main.cfg'), '-f', at('web.cfg')], {
    env,
  });
  let log = '';
  haproxy.stderr.on('data', (chunk) => (log += chunk));
  onTestFinished(async () => {
    if (haproxy.kill('SIGTERM')) await once(haproxy, 'exit');
  });
  // Use a new connection for each request, because HAProxy closes idle connections when it reloads
  // its configuration.
  const ask = async (cookie = '') => {
    const request = get(`http://127.0.0.1:${front}/`, { agent: false, headers: { cookie } });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    const [given = cookie] = response.headers['set-cookie'] ?? [];
    return { version: await text(response), cookie: given.split(';')[0]! };
  };
  await until(
    () =>
      ask().then(
        () => true,
        () => false,
      ),
    'HAProxy answers',
  );
  // Start rendering only now, because the reload signal would terminate an HAProxy that is still
  // starting.
  processes.start('render', place, '--exec', `kill -USR2 ${haproxy.pid}`);
  // HAProxy ignores the signal while it reloads, so the next change must come after that.
  await until(() => log.split('Loading success').length > 2, 'HAProxy has reloaded');
  const users = await Promise.all(Array.from({ length: 20 }, () => ask()));
  expect(new Set(users.map(({ version }) => version))).toEqual(new Set(['7', '8']));
  for (const { cookie, version } of users) expect((await ask(cookie)).version).toBe(version);
  await split(0);
  const versions = async () =>
    (await Promise.all(users.map(({ cookie }) => ask(cookie)))).map(({ version }) => version);
  await until(async () => !(await versions()).includes('8'), 'all users are back on the old version');
});
