/**
 * Tests the targets that Prometheus finds with `consul_sd_configs`. It opens a connection and a
 * blocking query for each service, all at once and from one address.
 */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { type CommandOrReason, installPrometheus } from '../../support/consul/programs.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { Program, removeDir } from '../../support/system/languages.js';

const SERVICES = 1_300;
const INSTANCES = 4 * SERVICES;
const CONCURRENCY = 100;
/** Less than the 2 min for which Prometheus blocks, so that a missed change fails the test. */
const POLL = { timeout: 90_000, interval: 2_000 };

interface Targets {
  readonly data: { readonly droppedTargets: { discoveredLabels: Record<string, string> }[] };
}

const installDir = mkdtempSync(join(tmpdir(), 'rollcall-prometheus-'));
let command: CommandOrReason;

beforeAll(async () => {
  command = await installPrometheus(installDir);
}, 300_000);

afterAll(() => removeDir(installDir));

async function startPrometheus(consulPort: number) {
  const dir = temporaryDirectory();
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const job = {
    job_name: 'consul',
    consul_sd_configs: [{ server: `127.0.0.1:${consulPort}`, refresh_interval: '1s' }],
    // The targets do not exist. Dropped ones are listed, but not scraped.
    relabel_configs: [{ action: 'drop' }],
  };
  writeFileSync(join(dir, 'prometheus.yml'), JSON.stringify({ scrape_configs: [job] }));
  const program = new Program([...command, `--web.listen-address=${address}`], dir);
  onTestFinished(async () => void (await program.kill()));
  const listTargets = async () => {
    const { data } = (await (await fetch(`http://${address}/api/v1/targets`)).json()) as Targets;
    return data.droppedTargets
      .map(
        ({ discoveredLabels: labels }) => `${labels.__meta_consul_service} ${labels.__address__}`,
      )
      .filter((target) => !target.startsWith('consul '))
      .sort();
  };
  return { listTargets, listErrors: () => program.stderr.match(/level=error.*/g) ?? [] };
}

async function startAgent({ endpoints }: ProcessCluster): Promise<number> {
  const agent = new AgentProcess(endpoints);
  await agent.start();
  return agent.ports.consul;
}

test.for(['a member', 'the agent'])(
  'through %s, Prometheus keeps a canary and a drained instance as targets, which callers do not list',
  { timeout: 200_000 },
  async (server, context) => {
    skipIfMissing(context, typeof command === 'string' ? command : undefined);
    const cluster = await ProcessCluster.start({ members: 1, consul: true });
    const client = connect(cluster.endpoints);
    onTestFinished(() => client.close());
    const register = (id: string, port: number, version = '7') =>
      client.register('web', { address: '10.1.0.1', port, tags: { version } }, { id });
    await Promise.all([register('kept', 1), register('drained', 2), register('canary', 3, '8')]);
    await client.admin.setSplit('web', { version: 'version=8', weight: 1 });
    await client.admin.drain('web', 'drained');
    const port = server === 'a member' ? cluster.members[0]!.consulPort : await startAgent(cluster);
    const { listTargets } = await startPrometheus(port);
    const toTargets = (...ports: number[]) => ports.map((it) => `web 10.1.0.1:${it}`);
    await expect.poll(listTargets, POLL).toEqual(toTargets(1, 2, 3));
    // The first response came from a query without an index, and this one comes from a blocking one.
    await register('later', 4);
    await expect.poll(listTargets, POLL).toEqual(toTargets(1, 2, 3, 4));
    const response = await fetch(`http://127.0.0.1:${port}/v1/health/service/web`);
    expect(await response.json()).toMatchObject([
      { Service: { Port: 1 } },
      { Service: { Port: 4 } },
    ]);
  },
);

test.for(['a member', 'the agent'])(
  'Prometheus follows 1,300 services through %s, without a failed query or an election',
  { timeout: 400_000 },
  async (server, context) => {
    skipIfMissing(context, typeof command === 'string' ? command : undefined);
    const cluster = await ProcessCluster.start({ consul: true });
    const client = connect(cluster.endpoints);
    onTestFinished(() => client.close());
    const targets = new Set<string>();
    const register = async (i: number, service = `s${i % SERVICES}`) => {
      const address = `10.1.${i >> 8}.${i & 255}`;
      const registration = await client.register(service, { address, port: 80 }, { id: `i${i}` });
      const target = `${service} ${address}:80`;
      targets.add(target);
      return () => registration.close().then(() => targets.delete(target));
    };
    const deregisterFirst = await register(0);
    for (let first = 1; first < INSTANCES; first += CONCURRENCY)
      await Promise.all(Array.from({ length: CONCURRENCY }, (_, i) => register(first + i)));
    const leader = cluster.member(await cluster.untilLeader());
    const port = server === 'a member' ? leader.consulPort : await startAgent(cluster);
    const { term } = await client.status();

    const { listTargets, listErrors } = await startPrometheus(port);
    const expectTargets = () => expect.poll(listTargets, POLL).toEqual([...targets].sort());
    await expectTargets();
    await register(INSTANCES + 1);
    await expectTargets();
    await deregisterFirst();
    await expectTargets();
    await register(INSTANCES + 2, 'new');
    await expectTargets();

    const errors = listErrors();
    expect(errors.length, errors[0]).toBe(0);
    expect((await client.status()).term).toBe(term);
  },
);
