/**
 * Tests that network faults between members cause only delays. Whether traffic is cut, delayed,
 * dropped or corrupted, all members end up with the same tree and no instance is deregistered.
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
const ROUNDS = scaled(5, 40);
/** Approximate number of bytes that the write load sends between two members in one round. */
const BYTES_PER_ROUND = 30_000;
/**
 * The proxy corrupts one byte in every `FLIP_BYTES` bytes of peer traffic, a few per second under
 * the write load. Each corruption closes the link, and this rate leaves the members time to
 * reconnect.
 */
const FLIP_BYTES = 200_000;

/** Fault-injecting proxies in front of the members' peer ports, keyed by member name. */
const proxies = new Map<string, FaultProxy>();
let cluster: ProcessCluster;
let client: Client;
let catalog: LiveInstances;
const cleanups: (() => Promise<void>)[] = [];

beforeAll(async () => {
  const onEnd = (close: () => Promise<void>) => void cleanups.push(close);
  const peerAddress = async (name: string, port: number): Promise<string> => {
    const proxy = await FaultProxy.start({ target: `127.0.0.1:${port}`, seed: seed + port });
    proxies.set(name, proxy);
    onEnd(() => proxy.close());
    return proxy.address;
  };
  cluster = await ProcessCluster.start({ peerAddress, onEnd });
  const { endpoints } = cluster;
  client = connect(endpoints);
  onEnd(() => client.close());
  catalog = await LiveInstances.start({ endpoints, clients: 4, onEnd });
  await until(() => catalog.size === 4, 'the watcher sees everyone');
});

afterAll(async () => {
  for (const close of cleanups.reverse()) await close();
});

const allProxies = () => [...proxies.values()];
const healAll = () => {
  for (const proxy of allProxies()) proxy.heal();
};

interface FaultScenario {
  readonly parent: string;
  readonly rounds?: number;
  readonly bytes?: number;
  readonly injectFault: (round: number) => Promise<void>;
}

async function writeDuringFaults({
  parent,
  rounds = ROUNDS,
  bytes = 0,
  injectFault,
}: FaultScenario): Promise<void> {
  onTestFinished(healAll);
  const load = await WriteLoad.start(client, { parent, bytes });
  onTestFinished(() => load.stop());
  const startMs = performance.now();
  for (let round = 0; round < rounds; round++) {
    const count = load.count;
    await injectFault(round);
    await until(() => load.count > count, 'writes are acknowledged', 15_000);
    printProgress(`${parent}, round ${round + 1} of ${rounds}`);
  }
  healAll();
  const gapMs = load.longestGapMs(startMs, performance.now());
  await load.stop();
  await Promise.all(cluster.members.map(({ name }) => cluster.untilReady(name)));
  await expectSameEverywhere(load);
  expect(load.failures).toEqual([]);
  expect(catalog.leaves).toEqual([]);
  expect(catalog.disruptions).toEqual([]);
  recordMeasurement(`${parent}: writes acknowledged in ${rounds} rounds`, load.count);
  recordMeasurement(`${parent}: longest gap`, formatSeconds(gapMs));
}

/**
 * Checks each member's local tree against the acknowledged writes, after the member has applied the
 * latest write.
 */
async function expectSameEverywhere(load: WriteLoad): Promise<void> {
  await client.set(load.parent, 'the last word');
  for (const { clientAddress } of cluster.members) {
    const memberClient = connect(clientAddress, { learnMembers: false });
    onTestFinished(() => memberClient.close());
    await memberClient.get(load.parent);
    expect(await load.compare(memberClient, 'session')).toEqual(NO_DISCREPANCIES);
  }
}

test('members stay consistent when peer links are cut in the middle of a message', async () => {
  const random = createSeededRandom(seed);
  const injectFault = async (round: number) => {
    for (const proxy of allProxies()) {
      proxy.cutAt(
        Math.floor(random() * BYTES_PER_ROUND),
        round % 2 === 0 ? 'toTarget' : 'toClient',
      );
      proxy.closeConnections(round % 3 === 0 ? 'reset' : 'end');
    }
    await sleep(400);
  };
  await writeDuringFaults({ parent: '/cut', injectFault });
}, 180_000);

test('no member accepts corrupted data when bytes are flipped on peer links', async () => {
  const injectFault = async () => {
    for (const proxy of allProxies()) {
      proxy.flipWithinEvery(FLIP_BYTES);
      proxy.closeConnections();
    }
    await sleep(600);
    healAll();
  };
  // Use large values, so that most corrupted bytes are payload that the protocol's own parsing
  // would not notice.
  await writeDuringFaults({ parent: '/flip', injectFault, rounds: scaled(6, 60), bytes: 500 });
}, 180_000);

test('members stay consistent when peer links are slow', async () => {
  const injectFault = async () => {
    for (const proxy of allProxies()) proxy.delay(1, 40);
    await sleep(400);
  };
  await writeDuringFaults({ parent: '/slow', injectFault, rounds: scaled(2, 20) });
}, 120_000);

test('members stay consistent when the leader can send but receives nothing for 2 s', async () => {
  const injectFault = async () => {
    const leader = await cluster.untilLeader();
    proxies.get(leader)!.blackhole();
    await sleep(2_000);
    healAll();
    await cluster.untilReady(leader);
  };
  await writeDuringFaults({ parent: '/deaf', injectFault, rounds: scaled(1, 5) });
}, 120_000);
