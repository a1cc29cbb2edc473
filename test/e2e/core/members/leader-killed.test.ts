/**
 * Tests that a leader that crashes, hangs or is shut down causes only a pause. Every acknowledged
 * write is present exactly once, and no live instance is deregistered.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import { connect } from '../../../support/client/connect.js';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import {
  formatSeconds,
  printProgress,
  recordMeasurement,
  scaled,
  summarizeDurations,
  until,
} from '../../../support/fault-injection/drill.js';
import { LiveInstances } from '../../../support/load/live-instances.js';
import { WriteLoad } from '../../../support/load/write-load.js';

const REGISTERED_CLIENTS = 6;
const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };
/**
 * Longest acceptable pause in writes during a leader failover, chosen to stay below the 10 s
 * session timeout. Actual failovers are much shorter; the test reports their duration.
 */
const GAP_MS_MAX = 8_000;
/** How long to keep measuring after a fault, before anything else disturbs the cluster. */
const POST_FAULT_MS = scaled(700, 2_000);
const REST_MS = scaled(300, 2_000);
const HANG_MS = scaled(3_000, 5_000);

let cluster: ProcessCluster;
let client: Client;
let catalog: LiveInstances;
const cleanups: (() => Promise<void>)[] = [];

/**
 * Starts one cluster for all tests in this file, so each test also checks that the cluster has
 * recovered from the previous test's fault.
 */
beforeAll(async () => {
  const onEnd = (close: () => Promise<void>) => void cleanups.push(close);
  cluster = await ProcessCluster.start({ onEnd });
  const { endpoints } = cluster;
  client = connect(endpoints);
  onEnd(() => client.close());
  catalog = await LiveInstances.start({ endpoints, clients: REGISTERED_CLIENTS, onEnd });
  await until(() => catalog.size === REGISTERED_CLIENTS, 'the watcher sees all instances');
});

afterAll(async () => {
  for (const close of cleanups.reverse()) await close();
});

async function startLoad(parent: string): Promise<WriteLoad> {
  const load = await WriteLoad.start(client, { parent });
  onTestFinished(() => load.stop());
  await sleep(REST_MS);
  return load;
}

async function verifyLoad(load: WriteLoad): Promise<void> {
  await load.stop();
  expect(await load.compare()).toEqual(NO_DISCREPANCIES);
  expect(load.failures).toEqual([]);
  expect(load.count).toBeGreaterThan(100);
  expect(catalog.leaves).toEqual([]);
  expect(catalog.disruptions).toEqual([]);
  expect(catalog.size).toBe(REGISTERED_CLIENTS);
}

/**
 * Injects a fault and returns the longest pause between two write acknowledgements around it, in
 * milliseconds.
 */
async function measureWriteGap(
  load: WriteLoad,
  injectFault: () => Promise<unknown>,
): Promise<number> {
  const startMs = performance.now();
  const count = load.count;
  await injectFault();
  await sleep(POST_FAULT_MS);
  await until(() => load.count > count, 'writes are acknowledged again', 15_000);
  return load.longestGapMs(startMs, performance.now());
}

test('killing the leader under load loses or duplicates no write and deregisters no instance', async () => {
  const load = await startLoad('/load-killed');
  const gaps: number[] = [];
  for (let i = 0; i < scaled(1, 10); i++) {
    const leader = await cluster.untilLeader();
    const gapMs = await measureWriteGap(load, () => cluster.kill(leader));
    gaps.push(gapMs);
    printProgress(`kill ${i + 1} of ${leader}: ${formatSeconds(gapMs)} without an acknowledgement`);
    cluster.start(leader);
    await cluster.untilReady(leader);
    await sleep(REST_MS);
  }
  const longestMs = load.longestGapMs(0, performance.now());
  await verifyLoad(load);
  recordMeasurement('writes acknowledged, 200 a second', load.count);
  recordMeasurement(
    `longest gap per kill -9 of the leader (${gaps.length})`,
    summarizeDurations(gaps),
  );
  recordMeasurement('longest gap of all, restarts included', formatSeconds(longestMs));
  expect(Math.max(...gaps)).toBeLessThan(GAP_MS_MAX);
});

test('a hung leader loses or duplicates no write, expires no session and serves no stale read when it resumes', async () => {
  const load = await startLoad('/load-hung');
  await client.create('/hung', '');
  const gaps: number[] = [];
  const readOutcomes: string[] = [];
  for (let i = 0; i < scaled(1, 5); i++) {
    const leader = await cluster.untilLeader();
    const gapMs = await measureWriteGap(load, async () => {
      readOutcomes.push(await hangLeaderAndRead(leader, `written while it hung, ${i}`));
    });
    gaps.push(gapMs);
    printProgress(
      `${leader} hung for ${HANG_MS} ms: ${formatSeconds(gapMs)} without an acknowledgement`,
    );
    await cluster.untilReady(leader);
    await sleep(REST_MS);
  }
  await verifyLoad(load);
  recordMeasurement(
    `longest gap per leader hung for ${formatSeconds(HANG_MS)} (${gaps.length})`,
    summarizeDurations(gaps),
  );
  recordMeasurement(
    '  reads that it was asked while it hung, and answered',
    readOutcomes.join(', '),
  );
  expect(Math.max(...gaps)).toBeLessThan(GAP_MS_MAX);
});

/**
 * Suspends the leader, writes through the other members, sends the leader a read and resumes it.
 * The read must return the acknowledged value or fail. Returns a description of the outcome.
 */
async function hangLeaderAndRead(leader: string, text: string): Promise<string> {
  const pinned = connect(cluster.member(leader).clientAddress, { learnMembers: false });
  onTestFinished(() => pinned.close());
  await pinned.get('/hung');
  cluster.signal(leader, 'SIGSTOP');
  await sleep(HANG_MS - 500);
  await client.set('/hung', text, { timeoutMs: 20_000 });
  const pendingRead = pinned.get('/hung', { timeoutMs: 10_000 });
  await sleep(500);
  cluster.signal(leader, 'SIGCONT');
  const readResult = await pendingRead.then(
    (node) => Buffer.from(node!.data).toString(),
    (error: unknown) => error,
  );
  if (readResult instanceof Error) return `failed: ${readResult.message}`;
  expect(readResult).toBe(text);
  return 'current';
}

test('on SIGTERM the leader transfers leadership and exits with 0, and no write fails', async () => {
  const load = await startLoad('/load-notified');
  const gaps: number[] = [];
  for (let i = 0; i < scaled(1, 5); i++) {
    const leader = await cluster.untilLeader();
    const gapMs = await measureWriteGap(load, async () => {
      expect(await cluster.stop(leader)).toEqual({ code: 0, signal: null });
    });
    gaps.push(gapMs);
    printProgress(`${leader} received SIGTERM: ${formatSeconds(gapMs)} without an acknowledgement`);
    cluster.start(leader);
    await cluster.untilReady(leader);
    await sleep(REST_MS);
  }
  await verifyLoad(load);
  recordMeasurement(
    `longest gap per SIGTERM of the leader (${gaps.length})`,
    summarizeDurations(gaps),
  );
  expect(Math.max(...gaps)).toBeLessThan(GAP_MS_MAX);
});
