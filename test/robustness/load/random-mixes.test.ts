/**
 * Tests that members with 512 MiB serve random mixes of all operations, 1,000 at once from one
 * client, and get their memory back.
 */
import { readFileSync } from 'node:fs';
import { expect, inject, onTestFinished, test } from 'vitest';
import { createSeededRandom } from '../../../src/testing/cluster.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster, type TestMember } from '../../support/clusters/processes.js';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import {
  CALL_TIMEOUT_MS,
  createMixData,
  generateMixes,
  MIX_SIZE,
  type Mix,
  REST_OPERATIONS,
  SDK_OPERATIONS,
  ZOOKEEPER_OPERATIONS,
} from '../../support/load/random-mix.js';
import { RawClient } from '../../support/zookeeper/raw-client.js';

const seed = inject('seed');
const MEMORY_MIB = 512;
const TEST_OPTIONS = { timeout: 1_800_000 };

async function startCluster() {
  // A member derives its budgets from this limit, which V8 also chooses in a container of 512 MiB.
  const env = { NODE_OPTIONS: `--max-old-space-size=${MEMORY_MIB / 2}` };
  const cluster = await ProcessCluster.start({ zookeeper: true, launch: { env } });
  const open = () => {
    const client = connect(cluster.endpoints, { timeoutMs: CALL_TIMEOUT_MS });
    onTestFinished(() => client.close(), CALL_TIMEOUT_MS);
    return client;
  };
  const client = open();
  await createMixData(client);
  await client.close();
  return { cluster, open };
}

function readPeakMib({ pid, log }: TestMember): number {
  expect(pid, `a member exited: ${log.slice(-2_000)}`).toBeDefined();
  return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]) >> 10;
}

async function readClientKib({ httpAddress }: TestMember): Promise<number> {
  const text = await fetch(`http://${httpAddress}/metrics`).then((response) => response.text());
  const pattern = /^rollcall_resource_used.*(?:client_memory|send_buffer)_bytes.* (\S+)$/gm;
  const rows = [...text.matchAll(pattern)];
  expect(rows).toHaveLength(2);
  return rows.reduce((sum, [, bytes]) => sum + Math.abs(Number(bytes)), 0) / 1024;
}

/** `run` returns the distinct failures of a mix. */
async function runMixes(
  cluster: ProcessCluster,
  names: readonly string[],
  run: (mix: Mix) => Promise<readonly string[]>,
): Promise<number> {
  const exit = Promise.race(cluster.members.map(({ name }) => cluster.exited(name)));
  const readPeak = () => Math.max(...cluster.members.map(readPeakMib));
  for (const mix of generateMixes(names, createSeededRandom(seed))) {
    const failures = await Promise.race([run(mix), exit]);
    expect(readPeak(), mix.name).toBeLessThan(MEMORY_MIB);
    expect.soft(failures, mix.name).toEqual([]);
  }
  for (const member of cluster.members)
    await expect.poll(() => readClientKib(member), { timeout: 30_000 }).toBeLessThan(256);
  return readPeak();
}

test(`members serve random mixes of the SDK's calls (seed ${seed})`, TEST_OPTIONS, async () => {
  const { cluster, open } = await startCluster();
  let callCount = 0;
  const peakMib = await runMixes(cluster, Object.keys(SDK_OPERATIONS), async ({ calls }) => {
    const client = open();
    const failures = new Set<string>();
    const call = (name: string) =>
      SDK_OPERATIONS[name]!(client, callCount++).then(
        () => {},
        (error) => void failures.add(`${name}: ${error}`),
      );
    await Promise.all(calls.map(call));
    await client.close();
    return [...failures];
  });
  recordMeasurement('peak MiB with mixes of SDK calls', peakMib);
});

test(`members serve random mixes of ZooKeeper requests (seed ${seed})`, TEST_OPTIONS, async () => {
  const { cluster } = await startCluster();
  const peakMib = await runMixes(cluster, Object.keys(ZOOKEEPER_OPERATIONS), async ({ calls }) => {
    const failures = new Set<string>();
    let responseCount = 0;
    const client = new RawClient(cluster.member('r1').zookeeperPort, {
      nameSession: String,
      onObservation(observation) {
        if (observation.what === 'event') return;
        if (observation.what !== 'answer') failures.add(observation.what);
        else if (observation.kind === 0) responseCount++;
        else failures.add(`${observation.ask.op}: ${observation.kind}`);
      },
    });
    const newSession = { session: 0n, password: new Uint8Array(16), lastZxid: 0n };
    await client.sendHandshake({ ...newSession, timeoutMs: 30_000, isReadOnly: false });
    await client.ask(
      calls.map((name) => ZOOKEEPER_OPERATIONS[name]!),
      () => 0n,
    );
    await client.abandon();
    return responseCount === MIX_SIZE ? [...failures] : [...failures, `${responseCount} responses`];
  });
  recordMeasurement('peak MiB with mixes of ZooKeeper requests', peakMib);
});

test(
  `members serve or reject random mixes of REST requests (seed ${seed})`,
  TEST_OPTIONS,
  async () => {
    const { cluster } = await startCluster();
    const base = `http://${cluster.member('r1').httpAddress}/api/v1`;
    const peakMib = await runMixes(cluster, Object.keys(REST_OPERATIONS), async ({ calls }) => {
      const failures = new Set<string>();
      let successCount = 0;
      // Each request has its own connection, so a busy member sheds some, with a retryable error or
      // by closing the connection.
      const call = async (name: string, n: number) => {
        const [path, init] = REST_OPERATIONS[name]!(n);
        const response = await fetch(base + path, init);
        const text = await response.text();
        if (response.ok) successCount++;
        else if (!text.includes('"retryable":true')) failures.add(`${name}: ${text}`);
      };
      await Promise.allSettled(calls.map(call));
      return successCount > 0 ? [...failures] : ['no request succeeded'];
    });
    recordMeasurement('peak MiB with mixes of REST requests', peakMib);
  },
);
