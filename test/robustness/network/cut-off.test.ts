/**
 * Tests that network faults between clients and members expire no session and produce no wrong
 * result. Connections are closed, blackholed, delayed or corrupted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  formatSeconds,
  printProgress,
  recordMeasurement,
  scaled,
  seed,
  until,
} from '../../support/fault-injection/drill.js';
import { createSeededRandom, FaultProxy } from '../../support/fault-injection/tcp-proxy.js';
import { LiveInstances } from '../../support/load/live-instances.js';
import { WriteLoad } from '../../support/load/write-load.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };
const CLIENTS = 20;
const SESSIONS = scaled(200, 1_000);
const OUTAGE_MS = 3_000;
/**
 * How long the test watches for session expiries after the network recovers. This exceeds the grace
 * period of a disconnected session and, in a full-length run, also the 10 s session timeout.
 */
const OBSERVE_MS = scaled(3_000, 12_000);

let cluster: ProcessCluster;
let proxies: FaultProxy[] = [];
let closeCluster: () => Promise<void>;

beforeAll(async () => {
  cluster = await ProcessCluster.start({
    onEnd: (close) => {
      closeCluster = close;
    },
  });
  const targets = cluster.endpoints;
  proxies = await Promise.all(
    targets.map((target, i) => FaultProxy.start({ target, seed: seed + i })),
  );
});

afterAll(async () => {
  await Promise.all(proxies.map((proxy) => proxy.close()));
  await closeCluster?.();
});

function connectViaProxies(): Client {
  const client = connect(addresses(), { learnMembers: false });
  onTestFinished(() => client.close());
  return client;
}

const addresses = () => proxies.map(({ address }) => address);
const healAll = () => {
  for (const proxy of proxies) proxy.heal();
};

async function interruptLinks(ms: number, faultKind: 'close' | 'blackhole'): Promise<void> {
  for (const proxy of proxies) {
    if (faultKind === 'blackhole') proxy.blackhole();
    else {
      proxy.refuse();
      proxy.closeConnections('reset');
    }
  }
  await sleep(ms);
  healAll();
}

test.each(['close', 'blackhole'] as const)(
  'no session expires when all clients are disconnected for 3 s (%s)',
  async (faultKind) => {
    onTestFinished(healAll);
    const catalog = await LiveInstances.start({
      endpoints: addresses(),
      watchEndpoints: cluster.endpoints,
      clients: CLIENTS,
      perClient: SESSIONS / CLIENTS,
      service: `cut-${faultKind}`,
      learnMembers: false,
      onEnd: onTestFinished,
    });
    await until(() => catalog.size === SESSIONS, 'the watcher sees everyone', 30_000);
    printProgress(`${SESSIONS} sessions registered; cut: ${faultKind}`);
    await sleep(1_000);
    await interruptLinks(OUTAGE_MS, faultKind);
    const healedAtMs = performance.now();
    const suspended = catalog.suspended;
    await until(() => catalog.registered === SESSIONS, 'everyone is registered again', 30_000);
    const recoveredMs = performance.now() - healedAtMs;
    await sleep(OBSERVE_MS);
    const { sessions } = await connectDirectly().status();
    recordMeasurement(`sessions registered and cut off for 3 s (${faultKind})`, SESSIONS);
    recordMeasurement(`  SUSPENDED at the end of the cut (${faultKind})`, suspended);
    recordMeasurement(
      `  all confirmed after the cut, within (${faultKind})`,
      formatSeconds(recoveredMs),
    );
    recordMeasurement(
      `  sessions expired, instances deregistered (${faultKind})`,
      catalog.leaves.length,
    );
    expect(catalog.leaves).toEqual([]);
    expect(catalog.disruptions).toEqual([]);
    expect(catalog.size).toBe(SESSIONS);
    expect(sessions).toBeGreaterThanOrEqual(SESSIONS);
  },
  180_000,
);

function connectDirectly(): Client {
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  return client;
}

/**
 * Injects a series of connection faults under write load, and checks that every write is applied
 * exactly once.
 */
async function writeDuringFaults(
  parent: string,
  injectFault: (i: number) => Promise<void>,
): Promise<void> {
  onTestFinished(healAll);
  const load = await WriteLoad.start(connectViaProxies(), { parent });
  onTestFinished(() => load.stop());
  for (let i = 0; i < scaled(4, 20); i++) {
    await injectFault(i);
    const count = load.count;
    await until(() => load.count > count, 'writes are acknowledged', 15_000);
  }
  healAll();
  await load.stop();
  expect(await load.compare(connectDirectly())).toEqual(NO_DISCREPANCIES);
  expect(load.failures).toEqual([]);
  recordMeasurement(`writes acknowledged, none lost or doubled, ${parent}`, load.count);
}

test('no write is lost or duplicated when client connections are cut in the middle of a message', async () => {
  const random = createSeededRandom(seed);
  await writeDuringFaults('/cut', async (i) => {
    const direction = i % 2 === 0 ? 'toTarget' : 'toClient';
    for (const proxy of proxies) {
      proxy.cutAt(100 + Math.floor(random() * 4_000), direction);
      proxy.closeConnections();
    }
    await sleep(100);
  });
}, 120_000);

test('no write is lost or duplicated when a byte is flipped on a client connection', async () => {
  const random = createSeededRandom(seed + 1);
  await writeDuringFaults('/framing', async () => {
    for (const proxy of proxies) {
      proxy.flipByteAt(Math.floor(random() * 60), 'toTarget');
      proxy.closeConnections();
    }
    await sleep(100);
  });
}, 120_000);

test('no write is lost, duplicated or rejected on a slow client network', async () => {
  await writeDuringFaults('/slow', async () => {
    for (const proxy of proxies) proxy.delay(5, 60);
    await sleep(150);
  });
}, 120_000);
