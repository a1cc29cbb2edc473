/**
 * Fills three members with 512 MiB each up to their default storage quota. None may die or lose an
 * instance, even while one restarts and another is replaced.
 */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import type { Client, ClientOptions, Registration } from '../../../src/client/index.js';
import { startGenerator } from '../../bench/generators/generator.mjs';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  createMemoryLimit,
  describeMissingCgroupSupport,
} from '../../support/fault-injection/cgroup.mjs';
import { readMetric } from '../../support/fault-injection/cluster-under-load.js';
import { until } from '../../support/fault-injection/drill.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const MIB = 1024 * 1024;
const TIMEOUT_MS = 120_000;
const READERS = fileURLToPath(new URL('../../bench/generators/estate.mjs', import.meta.url));
/** A minute of changes, in which each reader reaches each member several times. */
const CHANGES = 300;
const CHANGE_INTERVAL_MS = 200;
const VALUE = randomBytes(200 * 1024);
const toAddress = (i: number) => ({
  address: `10.${i >> 16}.${(i >> 8) & 255}.${i & 255}`,
  port: 80,
});

interface Load {
  readonly name: string;
  readonly clients: number;
  readonly concurrency: number;
  readonly leavesReserve?: true;
  /** If true, the readers of the estate benchmark run from the time at which the cluster is full. */
  readonly hasReaders?: true;
  add(client: Client, i: number): Promise<unknown>;
}

const LOADS: readonly Load[] = [
  {
    name: 'large values',
    clients: 1,
    concurrency: 4,
    leavesReserve: true,
    // The overwritten values fill the value history.
    add: async (client, i) => {
      await client.create(`/data/${i}`, VALUE);
      await client.transact((t) => t.set(`/data/${i}`, VALUE.subarray(1)), { actor: 'job' });
    },
  },
  {
    name: 'tiny nodes',
    clients: 1,
    concurrency: 4,
    leavesReserve: true,
    add: (client, i) =>
      client.transact((t) => {
        for (let j = 0; j < 200; j++) t.create(`/data/${i}-${j}`, 'x');
      }),
  },
  {
    name: 'instances',
    clients: 20,
    concurrency: 200,
    hasReaders: true,
    add: (client, i) => client.register(`service-${i % 100}`, toAddress(i), { id: `i-${i}` }),
  },
  {
    name: 'sessions',
    clients: 200,
    concurrency: 50,
    add: (client) => client.session({ timeoutMs: 5 * TIMEOUT_MS, graceMs: 0 }),
  },
];

async function startCluster({ hasReaders }: Load) {
  const cluster = await ProcessCluster.create(hasReaders && { consul: true, eureka: true });
  const limits = new Map(cluster.members.map(({ name }) => [name, createMemoryLimit(512 * MIB)]));
  for (const [name, limit] of limits) {
    onTestFinished(limit.remove);
    cluster.start(name, limit);
  }
  for (const name of limits.keys()) await cluster.untilReady(name);
  const open = (options?: ClientOptions) => {
    const client = connect(cluster.endpoints, { timeoutMs: TIMEOUT_MS, ...options });
    onTestFinished(() => client.close(), TIMEOUT_MS);
    return client;
  };
  return { cluster, limits, open };
}

/** Adds items until the quota rejects them, and returns about how many were accepted. */
async function fill({ add, concurrency }: Load, clients: readonly Client[]): Promise<number> {
  let count = 0;
  const addAll = async () => {
    for (;;) await add(clients[++count % clients.length]!, count);
  };
  const errors = await Promise.all(
    Array.from({ length: concurrency }, () => addAll().catch((error) => error)),
  );
  expect(errors.filter(({ code }) => code !== 'QUOTA_EXCEEDED')).toEqual([]);
  return count - concurrency;
}

/** Returns a function that checks that all members run, and logs their peak memory in a phase. */
function monitorMemory({ members }: ProcessCluster): (phase: string) => void {
  const peaks = members.map(() => 0);
  const timer = setInterval(async () => {
    for (const [i, { pid }] of members.entries()) {
      const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
      peaks[i] = Math.max(peaks[i]!, Number(/RssAnon:\s+(\d+)/.exec(status)?.[1]) >> 10);
    }
  }, 100);
  onTestFinished(() => clearInterval(timer));
  return (phase) => {
    console.log(`${phase}: peak MiB ${peaks.join(', ')}`);
    peaks.fill(0);
    for (const { pid, name, log } of members) expect(pid, `${name} exited: ${log}`).toBeDefined();
  };
}

/** Makes a running member install a snapshot, during which it holds two states. */
async function forceSnapshot(cluster: ProcessCluster, client: Client, name: string) {
  cluster.signal(name, 'SIGSTOP');
  for (let i = 0; i < 250; i++) await client.set('/scratch', VALUE);
  const { appliedIndex } = await client.status();
  cluster.signal(name, 'SIGCONT');
  const member = cluster.member(name);
  const isDone = async () =>
    member.pid === undefined ||
    (await readMetric(member, 'rollcall_raft_applied_index').catch(() => 0)) >= appliedIndex;
  await expect.poll(isDone, { timeout: TIMEOUT_MS, interval: 500 }).toBe(true);
}

/**
 * Starts the readers, and changes the catalog for a while. The readers then keep running. Returns the
 * reads that failed until then.
 */
async function runReaders(
  cluster: ProcessCluster,
  leaving: readonly Registration[],
): Promise<string[]> {
  const generator = startGenerator(READERS);
  onTestFinished(generator.end);
  const members = cluster.members.map(({ httpAddress, consulPort, eurekaPort }) => ({
    http: httpAddress,
    consulAddress: `127.0.0.1:${consulPort}`,
    eurekaAddress: `127.0.0.1:${eurekaPort}`,
  }));
  await generator.request({ step: 'startReaders', members });
  // The quota rejects joins, so the changes are leaves.
  for (const registration of leaving) {
    await registration.close();
    await sleep(CHANGE_INTERVAL_MS);
  }
  const { failures } = await generator.request({ step: 'stopReaders' });
  await generator.request({ step: 'startReaders', members });
  return failures;
}

test.for(LOADS)(
  'a cluster that is full of $name keeps serving',
  { timeout: 900_000 },
  async (load, context) => {
    skipIfMissing(context, describeMissingCgroupSupport('memory'));
    const { cluster, limits, open } = await startCluster(load);
    const endPhase = monitorMemory(cluster);
    const client = open();
    await expect.poll(async () => (await client.status()).storage?.limitBytes).toBe(96 * MIB);
    await client.create('/data');
    await client.create('/scratch', VALUE);
    await client.register('web', toAddress(0));
    const { instances } = await client.instances('web');

    const leaving = await Promise.all(
      Array.from({ length: load.hasReaders ? CHANGES : 0 }, (_, i) =>
        client.register(
          `service-${i % 100}`,
          { ...toAddress(i), port: 81 },
          { id: `leaving-${i}` },
        ),
      ),
    );

    // Each client has its own identity, because the fair share of one does not fill the cluster.
    const tokens = await Promise.all(
      Array.from({ length: load.clients }, (_, i) =>
        client.admin.access.createToken(`client-${i}`, { roles: ['admin'] }),
      ),
    );
    const count = await fill(
      load,
      tokens.map((token) => open({ token })),
    );
    const nodes = (await client.status()).nodes - leaving.length;
    endPhase(`${load.name}, ${count} writes, ${nodes} nodes`);
    if (load.hasReaders) {
      const failures = await runReaders(cluster, leaving);
      endPhase('readers');
      expect.soft([...new Set(failures)]).toEqual([]);
    }
    await forceSnapshot(cluster, client, 'r3');
    endPhase('snapshot');
    await cluster.kill('r1');
    cluster.start('r1', limits.get('r1'));
    await cluster.untilReady('r1', TIMEOUT_MS);
    endPhase('restart');
    const replacedId = (await client.members()).find(({ name }) => name === 'r2')!.id;
    expect(await cluster.stop('r2')).toMatchObject({ code: 0 });
    cluster.rejoinWithEmptyDisk('r2', limits.get('r2'));
    await cluster.untilReady('r2', TIMEOUT_MS);
    const countVoters = async () =>
      (await client.members()).filter(({ voter, id }) => voter && id !== replacedId).length;
    await until(async () => (await countVoters()) === 3, 'the replacement votes');

    expect((await client.instances('web')).instances).toEqual(instances);
    expect((await client.services()).filter(({ suspect }) => suspect > 0)).toEqual([]);
    expect((await client.status()).nodes).toBeGreaterThanOrEqual(nodes);
    await expect(client.create('/more', randomBytes(MIB))).rejects.toMatchObject({
      code: 'QUOTA_EXCEEDED',
    });
    endPhase('replacement');
    await open().delete('/scratch');
    if (load.leavesReserve) await open().register('api', toAddress(1));
  },
);
