/**
 * Tests that unmodified Consul clients can watch and register services in Rollcall while servers
 * and members fail. All clients go through one scenario together, with three real members and 20
 * requests per second through Traefik.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  installPrograms,
  type Programs,
  startFailoverProxy,
} from '../../support/consul/programs.js';
import { WatcherScenario } from '../../support/consul/watcher-scenario.js';
import { type ConsulWatcher, WATCHERS } from '../../support/consul/watchers.js';
import { findShellBlock } from '../../support/docs/blocks.js';
import { type DocsCluster, isSecured, startDocsMembers } from '../../support/docs/cluster.js';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import { TrafficGenerator } from '../../support/load/traffic.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Program } from '../../support/system/languages.js';

/**
 * Setup timeout. With an empty Go build cache, compiling consul-template takes a minute on all
 * cores.
 */
const SETUP_TIMEOUT_MS = 600_000;
const SCENARIO_TIMEOUT_MS = 180_000;
/**
 * How long the test observes the clients after it kills a member. This exceeds the 3 s health
 * checks that keep the Consul registrations alive.
 */
const OUTAGE_MS = 5_000;
/**
 * How long a server keeps running after it is deregistered, so that callers with an outdated
 * instance list do not fail.
 */
const LINGER_MS = 2_000;
const NAMES = ['go', 'python', 'npm', 'template', 'prometheus', 'traefik'] as const;

const dir = mkdtempSync(join(tmpdir(), 'rollcall-consul-'));
const cleanups: (() => unknown)[] = [];
let programs: Programs;

beforeAll(async () => {
  programs = await installPrograms(dir);
}, SETUP_TIMEOUT_MS);
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
  rmSync(dir, { recursive: true, force: true });
});

/**
 * Starts an HTTP server that responds with its port number, and returns a function that stops it.
 */
async function startServer(port: number): Promise<() => void> {
  const server = createServer((_, response) => response.end(String(port)));
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const stop = () => {
    server.close();
    server.closeAllConnections();
  };
  cleanups.push(stop);
  return stop;
}

/** Returns the environment of a client with `role`, including the variables in the Consul guide. */
async function createConsulEnv(cluster: DocsCluster, role: string): Promise<NodeJS.ProcessEnv> {
  const env = await cluster.createEnv(role);
  if (!isSecured()) return env;
  const exports = findShellBlock('docs/compatibility/consul.md', 'CONSUL_CACERT');
  const script = `${exports}\n"${process.execPath}" -p 'JSON.stringify(process.env)'`;
  return JSON.parse(execFileSync('bash', ['-ec', script], { env, encoding: 'utf8' }));
}

/**
 * Starts every watching client that is available on this machine, all connected to the given Consul
 * port.
 */
async function startWatchers(
  consulPort: number,
  env: NodeJS.ProcessEnv,
): Promise<Map<string, ConsulWatcher & { readonly port: number }>> {
  const watchers = new Map<string, ConsulWatcher & { readonly port: number }>();
  for (const name of NAMES) {
    const command = programs[name];
    if (typeof command === 'string') continue;
    const ports = (await freePorts(2)) as [number, number];
    const watcher = WATCHERS[name](command, {
      dir,
      env,
      address: `127.0.0.1:${consulPort}`,
      ports,
    });
    cleanups.push(() => watcher.program.kill());
    watchers.set(name, { ...watcher, port: ports[0] });
  }
  return watchers;
}

/**
 * Returns a function that registers a server, rotating through the client libraries (Go, Python,
 * npm) that are available on this machine.
 */
function createRegistrar(
  address: string,
  env: NodeJS.ProcessEnv,
): (nth: number, port: number) => Promise<Program> {
  const clients = [programs.go, programs.python, programs.npm].filter(
    (found) => typeof found !== 'string',
  );
  return async (nth, port) => {
    const serveArgs = ['serve', address, 'web', `server-${nth}`, String(port)];
    const program = new Program([...clients[nth % clients.length]!, ...serveArgs], dir, env);
    cleanups.push(() => program.kill());
    await program.until(/^registered$/);
    return program;
  };
}

let scenarioResult: {
  readonly story: WatcherScenario;
  readonly traffic: TrafficGenerator | undefined;
};

async function runScenario(): Promise<typeof scenarioResult> {
  const cluster = await startDocsMembers({ members: 3, consul: true });
  cleanups.push(() => cluster.close());
  const consulPorts = cluster.processes.members.map(({ consulPort }) => consulPort);
  const [p0, p1, p2, p3] = (await freePorts(4)) as [number, number, number, number];
  const [, stop1, stop2] = [await startServer(p0), await startServer(p1), await startServer(p2)];
  await startServer(p3);
  const watchers = await startWatchers(consulPorts[0]!, await createConsulEnv(cluster, 'caller'));
  const story = new WatcherScenario(watchers);
  const client = cluster.admin;
  const loadBalancer = await startFailoverProxy([...consulPorts].reverse());
  cleanups.push(loadBalancer.close);
  const register = createRegistrar(
    loadBalancer.address,
    await createConsulEnv(cluster, 'service:web'),
  );
  const registrars: Program[] = [];
  const registerAll = async () => {
    for (const [nth, port] of [p0, p1, p2].entries()) registrars.push(await register(nth, port));
  };

  await story.expectChange('three register', registerAll, { healthy: [p0, p1, p2] });
  const traefik = watchers.get('traefik');
  const proxy = traefik && { name: 'Traefik', port: traefik.port };
  const traffic = proxy && new TrafficGenerator(proxy, () => story.phase);
  const registerViaSdk = () =>
    client.register('web', { port: p3, address: '127.0.0.1' }, { id: 'sdk' });
  await story.expectChange('one joins by the SDK', registerViaSdk, { healthy: [p0, p1, p2, p3] });
  const drainInstance = () => client.admin.drain('web', 'sdk', { force: true });
  await story.expectChange('it is drained', drainInstance, {
    healthy: [p0, p1, p2],
    unhealthy: [p3],
  });
  const sendSigterm = () => registrars[1]!.child.kill('SIGTERM');
  await story.expectChange('SIGTERM', sendSigterm, { healthy: [p0, p2], unhealthy: [p3] });
  setTimeout(stop1, LINGER_MS);
  await story.expectChange('its registrar is killed', () => registrars[2]!.kill(), {
    healthy: [p0],
    unhealthy: [p2, p3],
  });
  setTimeout(stop2, LINGER_MS);
  // All registering clients are connected to r3.
  await story.expectUnchanged('a member is killed', () => cluster.processes.kill('r3'), OUTAGE_MS);
  await story.expectUnchanged('one member is left', () => cluster.processes.kill('r2'), OUTAGE_MS);
  await traffic?.end();
  return { story, traffic };
}

test(
  'the Consul compatibility scenario runs with every client available on this machine',
  async () => {
    const found = NAMES.filter((name) => typeof programs[name] !== 'string');
    scenarioResult = await runScenario();
    expect(found.length).toBeGreaterThan(0);
  },
  SCENARIO_TIMEOUT_MS,
);

test.for(NAMES)(
  'the Consul client %s observes every change in the scenario and no spurious ones',
  (name, context) => {
    const found = programs[name];
    skipIfMissing(context, typeof found === 'string' ? found : undefined);
    expect(scenarioResult.story.failures.get(name) ?? []).toEqual([]);
  },
);

test('no request through Traefik fails while servers leave and members are killed', (context) => {
  skipIfMissing(context, typeof programs.traefik === 'string' ? programs.traefik : undefined);
  const { responseCounts, failures } = scenarioResult.traffic!;
  recordMeasurement(
    'requests served through Traefik',
    [...responseCounts].map((entry) => entry.join(' ')).join(', '),
  );
  expect(failures).toEqual([]);
  expect([...responseCounts.values()].reduce((sum, count) => sum + count, 0)).toBeGreaterThan(200);
});
