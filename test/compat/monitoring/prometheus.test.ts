/**
 * Tests that Prometheus discovers the hosts of all services, scrapes each once, and keeps scraping
 * them when members fail. Uses a real Prometheus with the scrape job of cluster/prometheus, and a
 * real node exporter.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const CONFIG = new URL('../../../cluster/prometheus/prometheus.yaml', import.meta.url);
const TOOLS = ['prometheus', 'prometheus-node-exporter'];
/**
 * How long to wait after killing members: long enough for Prometheus to refresh its target list
 * several times.
 */
const SETTLE_MS = 4_000;

function run(program: string, ...args: string[]): void {
  const child: ChildProcess = spawn(program, args, { stdio: 'ignore' });
  onTestFinished(async () => {
    if (child.exitCode === null && child.kill('SIGKILL')) await once(child, 'exit');
  });
}

interface QueryResponse {
  readonly data: { readonly result: readonly { readonly metric: { readonly instance: string } }[] };
}

/**
 * Returns a Prometheus configuration with only the `node` job, adapted to one-second intervals and
 * the test's addresses.
 */
function createConfig(member: string, exporterPort: number): string {
  const { scrape_configs: jobs } = parse(readFileSync(CONFIG, 'utf8'));
  const job = jobs.find(({ job_name: name }: { readonly job_name: string }) => name === 'node');
  const [discovery] = job.http_sd_configs;
  discovery.url = discovery.url.replace('members:8657', member);
  discovery.refresh_interval = '1s';
  // The members run on this same host, so point their static target at an unused port.
  job.static_configs[0].targets = ['127.0.0.1:1'];
  const config = { global: { scrape_interval: '1s' }, scrape_configs: [job] };
  return stringify(config).replaceAll(':9100', `:${exporterPort}`);
}

async function startPrometheus(
  member: string,
): Promise<{ readonly url: string; readonly exporter: number }> {
  const [port, exporter] = (await freePorts(2)) as [number, number];
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-prometheus-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const file = join(dir, 'prometheus.yaml');
  writeFileSync(file, createConfig(member, exporter));
  const storage = `--storage.tsdb.path=${join(dir, 'data')}`;
  // A scrape must finish within one second, and the test needs only the memory metrics.
  const memoryOnlyFlags = ['--collector.disable-defaults', '--collector.meminfo'];
  run('prometheus-node-exporter', `--web.listen-address=:${exporter}`, ...memoryOnlyFlags);
  run('prometheus', `--config.file=${file}`, storage, `--web.listen-address=127.0.0.1:${port}`);
  return { url: `http://127.0.0.1:${port}`, exporter };
}

test('Prometheus HTTP service discovery finds each service host once and keeps its targets when members are down', async (context) => {
  const missing = TOOLS.filter((tool) => spawnSync(tool, ['--version']).error !== undefined);
  skipIfMissing(context, missing.length === 0 ? undefined : `needs ${missing.join(' and ')}`);
  const cluster = await ProcessCluster.start();
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  const [first, ...others] = ['r1', 'r2', 'r3'];
  await client.register('web', { address: '127.0.0.1', port: 81 }, { id: 'a' });
  await client.register('web', { address: '127.0.0.1', port: 82 }, { id: 'b' });
  await client.register('api', { address: '127.0.0.2', port: 81 }, { id: 'a' });
  const { url, exporter } = await startPrometheus(cluster.member(first!).httpAddress);

  /** Returns the sorted addresses of the hosts for which Prometheus has a series. */
  const scrapedHosts = async (): Promise<string> => {
    const query = new URLSearchParams({ query: 'node_memory_MemAvailable_bytes' });
    const response = await fetch(`${url}/api/v1/query?${query}`).catch(() => undefined);
    const body = (await response?.json().catch(() => undefined)) as QueryResponse | undefined;
    const found = body?.data.result ?? [];
    return found
      .map(({ metric }) => metric.instance)
      .sort()
      .join();
  };
  const formatTargets = (...hosts: string[]) => hosts.map((host) => `${host}:${exporter}`).join();
  const twoHosts = formatTargets('127.0.0.1', '127.0.0.2');
  await until(async () => (await scrapedHosts()) === twoHosts, 'each host is scraped once');

  const third = await client.register('api', { address: '127.0.0.3', port: 81 }, { id: 'b' });
  const threeHosts = formatTargets('127.0.0.1', '127.0.0.2', '127.0.0.3');
  await until(async () => (await scrapedHosts()) === threeHosts, 'a new host is scraped');
  await third.close();
  await until(
    async () => (await scrapedHosts()) === twoHosts,
    'a deregistered host is no longer scraped',
  );

  for (const name of others) await cluster.kill(name);
  await sleep(SETTLE_MS);
  expect(await scrapedHosts(), 'with one member of three').toBe(twoHosts);
  await cluster.kill(first!);
  await sleep(SETTLE_MS);
  expect(await scrapedHosts(), 'without members').toBe(twoHosts);

  // The restarted member has its stored state, but no quorum to confirm that the state is current.
  cluster.start(first!);
  const base = `http://${cluster.member(first!).httpAddress}/api/v1`;
  await until(
    async () => (await fetch(`${base}/members`).catch(() => undefined))?.ok,
    'the member responds',
  );
  for (const path of ['/prometheus', '/prometheus?service=web', '/services/web'])
    expect((await fetch(`${base}${path}`)).status, path).toBe(503);
  expect(await scrapedHosts(), 'with a member that knows nothing yet').toBe(twoHosts);
}, 180_000);
