/**
 * Tests that a cluster can grow, have every disk replaced, and shrink again under load without
 * affecting clients. Three members become five and then three again, under writes, watches and
 * sessions. Each joining member is killed once at a random moment while it joins. `node
 * test/tools/drill.mjs recovery/replaced-disks` runs at full rates and prints the write pauses.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { EXIT } from '../../../src/cli/errors.js';
import type { Client } from '../../../src/client/index.js';
import { TreeMirror } from '../../support/assertions/tree-mirror.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { connectClient } from '../../support/fault-injection/cluster-under-load.js';
import {
  formatSeconds,
  printProgress,
  recordMeasurement,
  scaled,
  seed,
  summarizeDurations,
  until,
} from '../../support/fault-injection/drill.js';
import { createSeededRandom } from '../../support/fault-injection/tcp-proxy.js';
import { LiveInstances } from '../../support/load/live-instances.js';
import { WriteLoad } from '../../support/load/write-load.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };
const INITIAL_MEMBERS = ['r1', 'r2', 'r3'];
const JOINING_MEMBERS = ['r4', 'r5'];

const WRITES_PER_SECOND = scaled(100, 1_000);
const WATCHES = scaled(50, 1_000);
const WATCHES_PER_CLIENT = 50;
const SESSIONS_PER_CLIENT = 10;
const SESSION_CLIENTS = scaled(3, 30);
/**
 * Approximate time that a new member needs to join: it catches up as a learner, then waits until
 * the member that it replaces has been unreachable for long enough.
 */
const JOINING_MS = 6_000;
const REST_MS = scaled(200, 2_000);
const CHANGE_MS_MAX = 120_000;

interface WritePause {
  readonly change: string;
  readonly gapMs: number;
  readonly isLeaderKilled: boolean;
}

interface Drill {
  readonly cluster: ProcessCluster;
  readonly client: Client;
  readonly load: WriteLoad;
  readonly catalog: LiveInstances;
  readonly mirrors: readonly TreeMirror[];
  readonly pauses: WritePause[];
}

const random = createSeededRandom(seed);

test('H5 growing to five members, replacing every disk and shrinking to three loses no write, session or watch event', async () => {
  const drill = await startDrill();
  const { client } = drill;
  await measureChange(drill, 'voters 5, r4 and r5 join', async () => {
    await client.admin.setVoters(5);
    await Promise.all(
      JOINING_MEMBERS.map((name) => startAndKillOnce(drill, name, () => drill.cluster.start(name))),
    );
    await untilVoters(client, 5);
  });
  for (const name of [...INITIAL_MEMBERS, ...JOINING_MEMBERS]) await replaceDisk(drill, name);
  await measureChange(drill, 'voters 3', async () => {
    await client.admin.setVoters(3);
    await untilVoters(client, 3);
  });
  for (const name of JOINING_MEMBERS)
    await measureChange(drill, `remove ${name}`, async () => {
      await client.admin.changeMember('remove', name);
      expect((await drill.cluster.exited(name)).code).toBe(EXIT.cannotRestart);
      await untilVoters(client, 3);
    });
  await verifyDrill(drill);
  report(drill);
}, 900_000);

async function startDrill(): Promise<Drill> {
  const cluster = await ProcessCluster.create({ members: 5, initialMembers: 3, logLevel: 'info' });
  for (const name of INITIAL_MEMBERS) cluster.start(name);
  await Promise.all(INITIAL_MEMBERS.map((name) => cluster.untilReady(name)));
  const { endpoints } = cluster;
  const client = connectClient(endpoints);
  const onEnd = onTestFinished;
  const catalog = await LiveInstances.start({
    endpoints,
    clients: SESSION_CLIENTS,
    perClient: SESSIONS_PER_CLIENT,
    onEnd,
  });
  await until(
    () => catalog.size === SESSION_CLIENTS * SESSIONS_PER_CLIENT,
    'everyone is registered',
  );
  const load = await WriteLoad.start(client, { perSecond: WRITES_PER_SECOND, folders: WATCHES });
  onEnd(() => load.stop());
  const mirrors = watchEach(load.folders, endpoints);
  await until(() => mirrors.every(({ isLive }) => isLive), 'every watch is live', 60_000);
  await sleep(REST_MS);
  return { cluster, client, load, catalog, mirrors, pauses: [] };
}

function watchEach(parentPaths: readonly string[], endpoints: readonly string[]): TreeMirror[] {
  let client: Client;
  return parentPaths.map((path, i) => {
    if (i % WATCHES_PER_CLIENT === 0) client = connectClient(endpoints);
    return TreeMirror.withClient({ client, path });
  });
}

async function replaceDisk(drill: Drill, name: string): Promise<void> {
  const { cluster, client } = drill;
  const isLeaderKilled = (await cluster.untilLeader()) === name;
  const before = await fetchMemberId(client, name);
  const description = `disk of ${name} replaced${isLeaderKilled ? ', the leader' : ''}`;
  await measureChange(
    drill,
    description,
    async () => {
      await cluster.kill(name);
      await startAndKillOnce(drill, name, () => cluster.rejoinWithEmptyDisk(name));
      await untilVoters(client, 5);
    },
    isLeaderKilled,
  );
  expect(await fetchMemberId(client, name)).not.toBe(before);
}

/**
 * Starts a member, kills it at a random moment of its join, and restarts it on the data that it had
 * by then.
 */
async function startAndKillOnce(
  { cluster }: Drill,
  name: string,
  start: () => void,
): Promise<void> {
  start();
  const atMs = random() * JOINING_MS;
  await sleep(atMs);
  await cluster.kill(name);
  printProgress(`  ${name} killed ${formatSeconds(atMs)} after its start`);
  cluster.start(name);
  await cluster.untilReady(name, CHANGE_MS_MAX);
}

/**
 * Performs a membership change under write load. Records the longest write pause, and logs it next
 * to this process's own event-loop delay, which affects the measurement.
 */
async function measureChange(
  { load, pauses }: Drill,
  description: string,
  action: () => Promise<void>,
  isLeaderKilled = false,
): Promise<void> {
  const eventLoopDelay = monitorEventLoopDelay({ resolution: 5 });
  eventLoopDelay.enable();
  const startMs = performance.now();
  await action();
  const durationMs = performance.now() - startMs;
  const count = load.count;
  await until(() => load.count > count + 20, 'writes continue');
  await sleep(REST_MS);
  const gapMs = load.longestGapMs(startMs, performance.now());
  eventLoopDelay.disable();
  pauses.push({ change: description, gapMs, isLeaderKilled });
  const text = `longest pause of writes ${formatSeconds(gapMs)}`;
  printProgress(
    `${description}: ${text}, of this process ${formatSeconds(eventLoopDelay.max / 1e6)}; took ${formatSeconds(durationMs)}`,
  );
}

/**
 * Waits until the cluster has `count` voters. Polling is needed because the member that answers the
 * query may not have applied the latest membership change yet.
 */
function untilVoters(client: Client, count: number): Promise<unknown> {
  const hasVoterCount = async () => {
    const members = await client.members();
    return members.filter(({ voter }) => voter).length === count;
  };
  return until(hasVoterCount, `${count} voters`, CHANGE_MS_MAX);
}

async function fetchMemberId(client: Client, name: string): Promise<string | undefined> {
  return (await client.members()).find((member) => member.name === name)?.id;
}

async function verifyDrill({ cluster, client, load, catalog, mirrors }: Drill): Promise<void> {
  await load.stop();
  expect(load.failures).toEqual([]);
  expect((await client.members()).map(({ name }) => name).sort()).toEqual(INITIAL_MEMBERS);
  for (const name of INITIAL_MEMBERS)
    expect(await load.compare(connectClient([cluster.member(name).clientAddress]))).toEqual(
      NO_DISCREPANCIES,
    );
  expect({ leaves: catalog.leaves, upsets: catalog.disruptions }).toEqual({
    leaves: [],
    upsets: [],
  });
  const watchedNodeCount = () => mirrors.reduce((sum, { nodes }) => sum + nodes.size, 0);
  // Each watch holds its parent node in addition to the written nodes, so expect one extra node per
  // watch.
  await until(
    () => watchedNodeCount() === load.count + mirrors.length,
    'the watches have shown every write',
  );
  expect(mirrors.flatMap(({ faults }) => faults)).toEqual([]);
}

function report({ load, catalog, mirrors, pauses }: Drill): void {
  recordMeasurement(`writes acknowledged, ${WRITES_PER_SECOND} a second`, load.count);
  recordMeasurement('sessions, none ended', catalog.size);
  recordMeasurement('watches, notified of every write in order', mirrors.length);
  const resyncs = mirrors.reduce((sum, mirror) => sum + mirror.resyncs, 0);
  recordMeasurement('  snapshots marked as replacing what was missed', resyncs);
  for (const pause of pauses)
    recordMeasurement(`longest pause of writes: ${pause.change}`, formatSeconds(pause.gapMs));
  const gaps = (isKilled: boolean) =>
    pauses.filter(({ isLeaderKilled }) => isLeaderKilled === isKilled).map(({ gapMs }) => gapMs);
  recordMeasurement(
    `${gaps(false).length} changes in which the leader lives`,
    summarizeDurations(gaps(false)),
  );
  if (gaps(true).length > 0) recordMeasurement('where it dies', summarizeDurations(gaps(true)));
}
