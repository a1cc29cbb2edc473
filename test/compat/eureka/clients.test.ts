/**
 * Tests that Eureka clients lose no request with Rollcall in place of Eureka, while servers join,
 * drain and leave and members die. Uses the unmodified published clients of three languages, at 20
 * requests per second each, and a Prometheus that discovers the same instances.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import {
  describeMissingPrometheus,
  type EurekaClient,
  fetchClients,
} from '../../support/protocols/eureka-programs.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Program, removeDir } from '../../support/system/languages.js';

const SERVER = fileURLToPath(new URL('../../support/programs/dns-served.mjs', import.meta.url));
const NAMES = ['npm', 'python', 'netflix'];
/** Timeout for a client to notice a change on its own polling schedule. */
const TIMEOUT_MS = 40_000;

const dir = mkdtempSync(join(tmpdir(), 'rollcall-eureka-'));
const cleanups: (() => unknown)[] = [() => removeDir(dir)];
const running = new Map<string, Program>();
/** Each client's output up to the point where a server is killed. */
const outputBeforeKill = new Map<string, readonly string[]>();
let clients: readonly EurekaClient[];
let cluster: ProcessCluster;
let sdkClient: ReturnType<typeof connect>;
let serverPort: number;
let fetchTargets: () => Promise<string>;

const host = (i: number) => `127.0.1.${i}:${serverPort}`;

async function serve(i: number): Promise<ChildProcess> {
  const args = [SERVER, cluster.endpoints.join(), `127.0.1.${i}`, `${serverPort}`];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  cleanups.push(() => child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  return child;
}

/** Waits until every client and Prometheus use exactly these servers. */
async function untilSeen(...servers: number[]): Promise<void> {
  const expectedHosts = servers.map(host).join(' ');
  const lastSeenLine = ({ lines }: Program) => lines.findLast((line) => line.startsWith('sees'));
  for (const [name, program] of running)
    await until(
      () => lastSeenLine(program) === `sees ${expectedHosts}`,
      `${name} sees ${expectedHosts}`,
      TIMEOUT_MS,
    );
  if (describeMissingPrometheus() === undefined)
    await until(
      async () => (await fetchTargets()) === expectedHosts,
      `Prometheus sees ${expectedHosts}`,
      TIMEOUT_MS,
    );
}

interface Targets {
  readonly data: {
    readonly activeTargets: readonly { readonly discoveredLabels: Record<string, string> }[];
  };
}

function startPrometheus(port: number, server: string): void {
  const eureka = { server, refresh_interval: '1s' };
  const job = { job_name: 'eureka', eureka_sd_configs: [eureka] };
  const file = join(dir, 'prometheus.yaml');
  writeFileSync(file, stringify({ scrape_configs: [job] }));
  const storage = `--storage.tsdb.path=${join(dir, 'prometheus')}`;
  const args = [`--config.file=${file}`, storage, `--web.listen-address=127.0.0.1:${port}`];
  const child = spawn('prometheus', args, { stdio: 'ignore' });
  cleanups.push(async () => child.kill('SIGKILL') && (await once(child, 'exit')));
  fetchTargets = async () => {
    const response = await fetch(`http://127.0.0.1:${port}/api/v1/targets`).catch(() => undefined);
    const body = (await response?.json().catch(() => undefined)) as Targets | undefined;
    const labels = body?.data.activeTargets.map(({ discoveredLabels }) => discoveredLabels) ?? [];
    // Prometheus also lists draining instances, as it does with Netflix Eureka, so filter by
    // status.
    const upTargets = labels.filter(
      (targetLabels) =>
        targetLabels.__meta_eureka_app_name === 'WEB' &&
        targetLabels.__meta_eureka_app_instance_status === 'UP',
    );
    return upTargets
      .map(({ __address__: address }) => address)
      .sort()
      .join(' ');
  };
}

async function startAll(): Promise<void> {
  clients = await fetchClients(dir);
  const onEnd = (close: () => Promise<void>) => void cleanups.push(close);
  cluster = await ProcessCluster.start({ eureka: true, onEnd });
  sdkClient = connect(cluster.endpoints);
  cleanups.push(() => sdkClient.close());
  const ports = await freePorts(2 + clients.length);
  serverPort = ports.pop()!;
  // Prometheus uses the last member's Eureka URL, because the test never kills that member.
  const members = cluster.members.map(({ eurekaPort }) => `http://127.0.0.1:${eurekaPort}/eureka`);
  if (describeMissingPrometheus() === undefined) startPrometheus(ports.pop()!, members.at(-1)!);
  for (const { name, command, env, missing } of clients) {
    if (missing !== undefined) continue;
    const program = new Program([...command, members.join(), `${ports.pop()}`], dir, env);
    running.set(name, program);
    cleanups.push(() => program.kill());
  }
}

beforeAll(async () => {
  await startAll();
  const servers = [await serve(1), await serve(2), await serve(3)];
  await untilSeen(1, 2, 3);
  servers.push(await serve(4));
  await untilSeen(1, 2, 3, 4);
  servers[0]!.kill('SIGTERM');
  await once(servers[0]!, 'exit');
  await untilSeen(2, 3, 4);
  const { instances } = await sdkClient.instances('web');
  const drained = instances.find(({ address }) => address === '127.0.1.2')!;
  await sdkClient.admin.drain('web', drained.id, { reason: 'deploy', force: true });
  await untilSeen(3, 4);
  for (const name of ['r1', 'r2']) {
    await cluster.kill(name);
    await new Promise((resolve) => setTimeout(resolve, 3_000));
  }
  await untilSeen(3, 4);
  for (const [name, { lines }] of running) outputBeforeKill.set(name, lines);
  cluster.start('r1');
  await cluster.untilReady('r1');
  servers[2]!.kill('SIGKILL');
  await untilSeen(4);
}, 180_000);

afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

describe.each(NAMES)('Eureka client %s', (name) => {
  const missing = () => clients.find((client) => client.name === name)!.missing;

  test("a Eureka client's only failed requests are those to the killed server", (context) => {
    skipIfMissing(context, missing());
    const count = (prefix: string) =>
      outputBeforeKill.get(name)!.filter((line) => line.startsWith(prefix)).length;
    recordMeasurement(`${name}: requests`, count('called'));
    expect(outputBeforeKill.get(name)!.filter((line) => line.startsWith('failed'))).toEqual([]);
    expect(count('called')).toBeGreaterThan(100);
    const laterLines = running.get(name)!.lines.slice(outputBeforeKill.get(name)!.length);
    const failed = laterLines.filter((line) => line.startsWith('failed'));
    expect(failed.filter((line) => !line.includes(host(3)))).toEqual([]);
  });

  test('a Eureka client is registered while it runs and deregisters when it exits', async (context) => {
    skipIfMissing(context, missing());
    const listClientInstances = async () => (await sdkClient.instances(name)).instances;
    expect(await listClientInstances()).toMatchObject([{ state: 'UP' }]);
    running.get(name)!.child.stdin!.end();
    await running.get(name)!.ended;
    expect(await listClientInstances()).toEqual([]);
  });
});

test("Prometheus's Eureka discovery lists only the remaining server as a target", async (context) => {
  skipIfMissing(context, describeMissingPrometheus());
  expect(await fetchTargets()).toBe(host(4));
});
