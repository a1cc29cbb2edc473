/**
 * Tests that every dashboard panel has data from real members, and that an outage is visible in
 * each panel meant to show it. A real Prometheus scrapes a cluster, a caller and this host while
 * most of a service's instances and the leader are killed. The test then runs every query as
 * Grafana would, with 15-minute windows shortened to 15 seconds.
 *
 * Instances lost in a mass failure stay listed as suspects (possibly still alive), so one more
 * server deregisters explicitly to give the panels about departed instances some data.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Registry } from 'prom-client';
import { expect, onTestFinished, test } from 'vitest';
import { QUERIES } from '../../../cluster/grafana/generate.mjs';
import type { Client, Discovery, Registration } from '../../../src/client/index.js';
import { instrument } from '../../../src/client/integrations/metrics/index.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { toScrapeTarget } from '../../support/monitoring/alert-scenarios.js';
import {
  Monitoring,
  missingMonitoringTools,
  type ScrapeTarget,
} from '../../support/monitoring/prometheus.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const PROGRAM = fileURLToPath(
  new URL('../../support/programs/registers-many.mjs', import.meta.url),
);
const EXPORTER = 'prometheus-node-exporter';
const BASELINE_MS = 12_000;
const OUTAGE_MS = 12_000;
const TTL_MS = 4_000;
const RETRY_INTERVAL_MS = 2_000;
const RETRIES_MAX = 10;

/** Panels that must change when instances or the leader are lost. */
const OUTAGE_PANELS = [
  'Rollcall: daily overview: Missing instances',
  'Rollcall: daily overview: Current failure tolerance',
  'Rollcall: daily overview: 1. Services that are degraded or down',
  'Rollcall: daily overview: Instances in state UP',
  'Rollcall: daily overview: 2. Departed instances by reason',
  'Rollcall: daily overview: 3. Failure tolerance',
  'Rollcall: on-call: Active alerts',
  'Rollcall: on-call: Failed calls, by service',
  'Rollcall: on-call: Failed requests, by caller and service',
  'Rollcall: on-call: If one more member fails',
  'Rollcall: on-call: Reachable members',
  'Rollcall: on-call: Change in instance count over 15 minutes',
  'Rollcall: on-call: Elections and running versions',
  'Rollcall: on-call: Departed instances, by service and reason',
  'Rollcall: member details: Role',
];

/**
 * Dashboard panels that may be empty, because they show only problems: callers with an outdated
 * instance list, and requests that members rejected.
 */
const NORMALLY_EMPTY_PANELS = [
  // The test runs no rollout.
  'Rollcall: daily overview: Rollouts in progress',
  'Rollcall: daily overview: 4. Subscribers with an outdated instance list',
  'Rollcall: on-call: Subscribers with an outdated instance list, by member',
  'Rollcall: member details: Failed requests',
];

/** Starts a process that registers the given instances, and returns a function that kills it. */
async function startInstances(endpoints: readonly string[], ids: readonly string[]) {
  const request = JSON.stringify({ endpoints, service: 'web', ids });
  const child = spawn(process.execPath, [PROGRAM, request], { stdio: ['ignore', 'pipe', 2] });
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout!, 'data');
  return () => child.kill('SIGKILL');
}

/** Registers an instance from this process, so that the test can deregister it deliberately. */
async function registerLocalInstance(client: Client, id: string): Promise<Registration> {
  const port = await listen(createServer((_, response) => response.end()));
  return client.register('web', { address: '127.0.0.1', port }, { id });
}

/**
 * Registers three instances with a TTL and never renews them, so that they become suspects
 * (timed-out instances that are still listed because they may be alive).
 */
async function registerExpiring(httpAddress: string): Promise<void> {
  for (const port of [1, 2, 3]) {
    const url = `http://${httpAddress}/api/v1/services/silent/instances/${port}`;
    const body = JSON.stringify({ port, ttlMs: TTL_MS });
    expect((await fetch(url, { method: 'PUT', body })).status).toBe(200);
  }
}

async function listen(server: Server): Promise<number> {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Calls the service continuously and exposes the client metrics for Prometheus to scrape. */
async function startCaller(client: Client): Promise<ScrapeTarget> {
  const registry = new Registry();
  const web = await client.discover('web').ready();
  instrument(web, { registry });
  const server = createServer(async (_, response) => response.end(await registry.metrics()));
  const port = await listen(server);
  const calls = setInterval(() => void call(web), 50);
  onTestFinished(() => clearInterval(calls));
  return { job: 'callers', addresses: [`127.0.0.1:${port}`] };
}

async function call(web: Discovery): Promise<void> {
  await web.run(async ({ url }) => (await fetch(url)).text()).catch(() => {});
}

/** Starts the node exporter. Returns undefined if it is not installed. */
async function startExporter(): Promise<ScrapeTarget | undefined> {
  if (spawnSync(EXPORTER, ['--version']).error !== undefined) return undefined;
  const [port] = await freePorts(1);
  const address = `127.0.0.1:${port}`;
  const child = spawn(EXPORTER, [`--web.listen-address=${address}`], { stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  return { job: 'node', addresses: [address] };
}

interface PanelResult {
  readonly title: string;
  /** The panel's series before the outage, each as text without timestamps. */
  readonly baseline: readonly string[];
  readonly duringOutage: readonly string[];
}

const toTestQuery = (expr: string) =>
  expr.replaceAll('$__rate_interval', '5s').replaceAll('15m', '15s').replaceAll(/\$\w+/g, '.*');

async function queryPanels(
  monitoring: Monitoring,
  outageAt: number,
): Promise<readonly PanelResult[]> {
  const panels: PanelResult[] = [];
  for (const { title, expr } of QUERIES) {
    const queryRange = (from: number, to: number) =>
      monitoring.queryRange(toTestQuery(expr), from, to);
    const baseline = await queryRange(outageAt - 4, outageAt - 1);
    panels.push({
      title,
      baseline,
      duringOutage: await queryRange(outageAt, Date.now() / 1000 - 1),
    });
  }
  return panels;
}

/** Returns the titles of panels that should have data but have none. */
function findEmptyPanels(
  panels: readonly PanelResult[],
  hasNodeExporter: boolean,
): readonly string[] {
  const empty = panels.filter(
    ({ baseline, duringOutage }) => baseline.length + duringOutage.length === 0,
  );
  const isHostPanel = (title: string) => title.startsWith('Rollcall: host machine');
  return empty
    .map(({ title }) => title)
    .filter(
      (title) => !NORMALLY_EMPTY_PANELS.includes(title) && (hasNodeExporter || !isHostPanel(title)),
    );
}

/** Returns the titles of panels that should reflect the outage but did not change. */
function findUnchangedPanels(panels: readonly PanelResult[]): readonly string[] {
  const changedPanels = panels.filter(({ baseline, duringOutage }) =>
    duringOutage.some((series) => !baseline.includes(series)),
  );
  const titles = new Set(changedPanels.map(({ title }) => title));
  return OUTAGE_PANELS.filter((title) => !titles.has(title));
}

test('the first on-call graph needs only the members, and any other panel says what it needs', () => {
  const needsOtherTarget = ({ expr }: { expr: string }) => /\b(node|rollcall_client)_/.test(expr);
  const [, firstGraph] = QUERIES.filter(({ title }) => title.startsWith('Rollcall: on-call'));
  expect(needsOtherTarget(firstGraph!)).toBe(false);
  const mayBeEmpty = QUERIES.filter(
    (query) => needsOtherTarget(query) || NORMALLY_EMPTY_PANELS.includes(query.title),
  );
  expect(mayBeEmpty.filter(({ noValue }) => noValue === undefined)).toEqual([]);
});

test('every dashboard panel has data, and the outage panels reflect the loss of instances and the leader', async (context) => {
  skipIfMissing(context, missingMonitoringTools());
  const cluster = await ProcessCluster.start();
  const leader = await cluster.untilLeader();
  const others = cluster.members.filter(({ name }) => name !== leader);
  // Connect the caller only to members that stay alive. After a failover, its call statistics would
  // start a new counter series on another member, and Prometheus does not count a series' first
  // sample as an increase.
  const client = connect(
    others.map(({ clientAddress }) => clientAddress),
    { learnMembers: false },
  );
  onTestFinished(() => client.close());
  await client.admin.setService('web', { fields: { expected: '10' } });
  await startInstances(cluster.endpoints, ['a', 'b', 'c']);
  const killInstances = await startInstances(cluster.endpoints, ['d', 'e', 'f', 'g', 'h', 'i']);
  const leaving = await registerLocalInstance(client, 'j');
  const exporter = await startExporter();
  const targets = [
    toScrapeTarget('shown', cluster),
    await startCaller(client),
    ...(exporter ? [exporter] : []),
  ];
  const monitoring = await Monitoring.start(targets, { interval: '1s', lookback: '15s' });

  await sleep(BASELINE_MS);
  const outageAt = Date.now() / 1000;
  killInstances();
  await leaving.close();
  await registerExpiring(others[0]!.httpAddress);
  await cluster.kill(leader);
  await sleep(OUTAGE_MS);

  const hasNodeExporter = exporter !== undefined;
  let panels = await queryPanels(monitoring, outageAt);
  for (
    let i = 0;
    i < RETRIES_MAX &&
    [...findEmptyPanels(panels, hasNodeExporter), ...findUnchangedPanels(panels)].length > 0;
    i++
  ) {
    // Wait before querying again: the new leader restarts all session timers, so the killed
    // instances may take longer to expire.
    await sleep(RETRY_INTERVAL_MS);
    // Deregister another instance for the panels to show, in case Prometheus was starved of CPU and
    // missed the earlier deregistration.
    await (await registerLocalInstance(client, `another-${i}`)).close();
    await sleep(RETRY_INTERVAL_MS);
    panels = await queryPanels(monitoring, outageAt);
  }
  expect(findEmptyPanels(panels, hasNodeExporter)).toEqual([]);
  expect(findUnchangedPanels(panels)).toEqual([]);
}, 120_000);
