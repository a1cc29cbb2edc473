/**
 * Load tests: very many watches and streams, sessions that reconnect or expire together, contention
 * on one node, a flooding client, and large states. Such load may slow the cluster down, but must
 * not expire a healthy session or change the leader.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { type Client, isRollcallError } from '../../../src/client/index.js';
import { WatchScope } from '../../../src/common/gen/index.js';
import { connect } from '../../support/client/connect.js';
import type { FaultCluster } from '../../support/fault-injection/cluster.js';
import { until } from '../../support/fault-injection/drill.js';
import { startFaultCluster } from '../../support/fault-injection/scenario.js';
import { faultyMemberLaunch } from '../../support/fault-injection/strace.js';
import { LiveInstances } from '../../support/load/live-instances.js';
import { connectRaw, RawStream } from '../../support/protocols/grpc/raw-stream.js';

const MIB = 1024 * 1024;
/** Request timeout, generous enough for a machine with two cores. */
const TIMEOUT_MS = 60_000;

function connectClient(endpoints: readonly string[]): Client {
  const sdkClient = connect(endpoints, { learnMembers: false, timeoutMs: TIMEOUT_MS });
  onTestFinished(() => sdkClient.close());
  return sdkClient;
}

/**
 * Starts a cluster whose members connect to each other directly, without fault-injecting proxies.
 * Such proxies would run in this test process, where the load clients would slow them down.
 */
const startLoaded = (
  options: Parameters<typeof startFaultCluster>[0] = {},
): Promise<FaultCluster> => startFaultCluster({ ...options, arePeersDirect: true });

const endpointsOf = (fixture: FaultCluster): string[] =>
  fixture.members.map((member) => member.clientAddress);

/** Opens a session on an otherwise idle client, to check that the load does not affect it. */
async function openIdleSession(fixture: FaultCluster) {
  const session = await connectClient(endpointsOf(fixture)).session({ timeoutMs: 20_000 });
  const states: string[] = [];
  void (async () => {
    for await (const state of session.states()) states.push(state);
  })();
  return {
    session,
    isSessionHealthy: () => session.state === 'CONNECTED' && !states.includes('LOST'),
  };
}

test('E2 100,000 watches on one member all receive each change in order', async () => {
  const fixture = await startLoaded();
  const firstEndpoints = endpointsOf(fixture).slice(0, 1);
  const writer = connectClient(endpointsOf(fixture));
  await writer.create('/seen', '0');
  const [clients, watchesPerClient] = [20, 5_000];
  let [deliveredCount, outOfOrderCount, liveCount] = [0, 0, 0];
  for (let i = 0; i < clients; i++) {
    const watcher = connectClient(firstEndpoints);
    // This read makes sure that the member has applied the creation of `/seen`, so the watches
    // opened next report only later changes.
    expect(await watcher.get('/seen')).toBeDefined();
    for (let j = 0; j < watchesPerClient; j++) {
      let last = 0;
      watcher.watch('/seen', { from: 'now' }).subscribe((event) => {
        if (event.type === 'live') liveCount++;
        if (event.type !== 'change') return;
        if (event.revision <= last) outOfOrderCount++;
        last = event.revision;
        deliveredCount++;
      });
    }
    await until(() => liveCount >= (i + 1) * watchesPerClient, `client ${i} watches`, 60_000);
  }
  const before = fixture.usage('r1').rssBytes;
  const term = await fixture.term();
  for (let i = 1; i <= 3; i++) await writer.set('/seen', `${i}`, { timeoutMs: TIMEOUT_MS });
  await until(
    () => deliveredCount === 3 * clients * watchesPerClient,
    'every watch is notified',
    120_000,
  );
  expect(outOfOrderCount).toBe(0);
  expect(await fixture.term()).toBe(term);
  expect(fixture.usage('r1').rssBytes - before).toBeLessThan(300 * MIB);
}, 300_000);

const WATCH = {
  path: '/rollcall.v1.Tree/Watch',
  request: 'WatchRequest',
  response: 'WatchResponse',
} as const;

test('E3 memory stays bounded when 5,000 streams with 3 KB events all catch up at once', async () => {
  const fixture = await startLoaded();
  const [endpoint] = endpointsOf(fixture);
  const writer = connectClient(endpointsOf(fixture));
  await writer.create('/wide', '');
  const streams = 5_000;
  const lastRevisions = new Array<number>(streams).fill(0);
  const connections = Array.from({ length: 50 }, () => connectRaw(endpoint!));
  const rawStreams = Array.from({ length: streams }, (_, i) => {
    const message = { path: '/wide', scope: WatchScope.NODE, afterRevision: 1 };
    const stream = new RawStream(connections[i % connections.length]!, WATCH, message);
    stream.read(({ events }) => {
      if (events !== undefined) lastRevisions[i] = events.revision;
    });
    return stream;
  });
  const data = Buffer.alloc(3_000, 'x');
  let { revision } = await writer.set('/wide', data, { timeoutMs: TIMEOUT_MS });
  await until(
    () => lastRevisions.every((lastRevision) => lastRevision >= revision),
    'all streams are there',
    120_000,
  );
  for (const stream of rawStreams) stream.stop();
  const before = fixture.usage('r1').rssBytes;
  for (let i = 0; i < 100; i++) {
    revision = (await writer.set('/wide', data, { timeoutMs: TIMEOUT_MS })).revision;
  }
  for (const [i, stream] of rawStreams.entries()) {
    stream.read(({ events }) => {
      if (events !== undefined) lastRevisions[i] = events.revision;
    });
  }
  await until(
    () => lastRevisions.every((lastRevision) => lastRevision >= revision),
    'all have caught up',
    180_000,
  );
  expect(fixture.usage('r1').rssBytes - before).toBeLessThan(600 * MIB);
}, 400_000);

/**
 * A session timeout longer than the test, so that any expiry is premature, however slow the machine
 * is.
 */
const STORM_SESSIONS_MS = 500_000;

test('E4 no session expires when 3,000 sessions fail over after the leader is killed', async () => {
  const fixture = await startLoaded();
  const catalog = await LiveInstances.start({
    endpoints: endpointsOf(fixture),
    clients: 30,
    perClient: 100,
    sessionTimeoutMs: STORM_SESSIONS_MS,
    timeoutMs: TIMEOUT_MS,
    service: 'storm',
    onEnd: onTestFinished,
  });
  await until(() => catalog.size === 3_000, 'the watcher sees everyone', 120_000);
  await fixture.kill(await fixture.untilLeader());
  await until(() => catalog.registered === 3_000, 'everyone is registered again', 120_000);
  for (const name of fixture.names) if (!fixture.running.includes(name)) fixture.startMember(name);
  await fixture.untilReady();
  expect(catalog.leaves).toEqual([]);
  expect(catalog.disruptions).toEqual([]);
}, 400_000);

test("E5 when 2,000 sessions expire at once, each session's ephemeral nodes are deleted atomically and other clients are unaffected", async () => {
  const fixture = await startLoaded();
  const doomedClients = await Promise.all(
    Array.from({ length: 10 }, async (_, i) => {
      const sdkClient = connect(await fixture.createClientProxies(`dying-${i}`), {
        learnMembers: false,
        timeoutMs: TIMEOUT_MS,
      });
      onTestFinished(() => sdkClient.close());
      return sdkClient;
    }),
  );
  const { isSessionHealthy } = await openIdleSession(fixture);
  const root = connectClient(endpointsOf(fixture));
  await root.create('/dying', '');
  for (const [i, doomedClient] of doomedClients.entries()) {
    const sessionSetups = Array.from({ length: 200 }, async (_, j) => {
      const session = await doomedClient.session({ timeoutMs: 20_000 });
      for (const suffix of ['a', 'b']) await session.create(`/dying/${i}-${j}-${suffix}`, '');
    });
    await Promise.all(sessionSetups);
  }
  const term = await fixture.term();
  const deletedAtRevision = new Map<string, number>();
  root.watch('/dying', { scope: 'children', from: 'now' }).subscribe((event) => {
    if (event.type !== 'change') return;
    for (const { path, type } of event.changes)
      if (type === 'deleted') deletedAtRevision.set(path, event.revision);
  });
  const clientLinks = doomedClients.flatMap((_, i) =>
    fixture.names.map((name) => [`dying-${i}`, name] as const),
  );
  fixture.breakLinks(clientLinks, 'silent', 'all of them');
  await until(() => deletedAtRevision.size === 4_000, 'all are gone', 90_000);
  for (const [path, revision] of deletedAtRevision)
    if (path.endsWith('a')) expect(deletedAtRevision.get(`${path.slice(0, -1)}b`)).toBe(revision);
  expect(await fixture.term()).toBe(term);
  expect(isSessionHealthy()).toBe(true);
}, 300_000);

test('E7, E8 with 300,000 children of one node, the leader stays stable and listings are paginated', async () => {
  const limits = { CHECKPOINT_ENTRIES: 50, CHECKPOINT_INTERVAL_MS: 2_000 };
  const fixture = await startLoaded({ launch: faultyMemberLaunch({ limits }) });
  const { isSessionHealthy } = await openIdleSession(fixture);
  const writer = connectClient(endpointsOf(fixture));
  await writer.create('/many', '');
  const term = await fixture.term();
  const [batches, batchSize] = [300, 1_000];
  for (let i = 0; i < batches; i++) {
    await writer.transact(
      (t) => {
        for (let j = 0; j < batchSize; j++) t.create(`/many/${i}-${j}`, 'x');
      },
      { timeoutMs: TIMEOUT_MS },
    );
  }
  expect(await fixture.metric(await fixture.untilLeader(), 'checkpoints_total')).toBeGreaterThan(0);
  let listedCount = 0;
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = await writer.list('/many', { after, timeoutMs: TIMEOUT_MS });
    listedCount += page.nodes.length;
    after = page.next;
  }
  expect(listedCount).toBe(batches * batchSize);
  const tooLargeError = await writer.delete('/many', { recursive: true }).catch((error) => error);
  expect(isRollcallError(tooLargeError, 'TOO_LARGE')).toBe(true);
  const notEmpty = await writer.delete('/many').catch((error) => error);
  expect(isRollcallError(notEmpty, 'NOT_EMPTY')).toBe(true);
  expect(await fixture.term()).toBe(term);
  expect(isSessionHealthy()).toBe(true);
}, 600_000);

test('E10 50 writers that compete with compare-and-set on one node all succeed, and no session is lost', async () => {
  const fixture = await startLoaded();
  const { isSessionHealthy } = await openIdleSession(fixture);
  const setupClient = connectClient(endpointsOf(fixture));
  await setupClient.create('/hot', '0');
  const wins = new Array<number>(50).fill(0);
  const untilMs = performance.now() + 8_000;
  const writers = wins.map(async (_, i) => {
    const writerClient = connectClient(endpointsOf(fixture));
    while (performance.now() < untilMs || wins[i] === 0) {
      const node = await writerClient.get('/hot', { timeoutMs: TIMEOUT_MS });
      const { version } = node!.stat;
      const won = await writerClient
        .transact((t) => t.check('/hot', { version }).set('/hot', `${i}`), {
          timeoutMs: TIMEOUT_MS,
        })
        .then(
          () => true,
          (error: unknown) => {
            if (!isRollcallError(error, 'GUARD_FAILED')) throw error;
            return false;
          },
        );
      if (won) wins[i]!++;
    }
  });
  await Promise.all(writers);
  const node = await setupClient.get('/hot');
  expect(node!.stat.version).toBe(wins.reduce((sum, count) => sum + count, 0));
  expect(isSessionHealthy()).toBe(true);
}, 180_000);

test("E11 other clients' watches, sessions and writes are served while one client floods the cluster", async () => {
  const fixture = await startLoaded();
  const { isSessionHealthy } = await openIdleSession(fixture);
  const normalClient = connectClient(endpointsOf(fixture));
  await normalClient.create('/watched', '');
  await normalClient.create('/flood', '');
  const lagsMs: number[] = [];
  normalClient.watch('/watched', { from: 'now' }).subscribe((event) => {
    if (event.type !== 'change') return;
    lagsMs.push(performance.now() - Number(`${event.changes[0]!.node.data}`));
  });
  const flooder = connectClient(endpointsOf(fixture));
  const untilMs = performance.now() + 8_000;
  const flood = async () => {
    while (performance.now() < untilMs) {
      await flooder.get('/flood', { timeoutMs: TIMEOUT_MS }).catch(() => undefined);
      await flooder.set('/flood', 'x', { timeoutMs: TIMEOUT_MS }).catch(() => undefined);
    }
  };
  const floods = Array.from({ length: 1_000 }, flood);
  let sets = 0;
  while (performance.now() < untilMs) {
    await normalClient.set('/watched', `${performance.now()}`, { timeoutMs: TIMEOUT_MS });
    sets++;
    await sleep(100);
  }
  await Promise.all(floods);
  expect(sets).toBeGreaterThan(3);
  await until(() => lagsMs.length === sets, 'the watch has received every change');
  expect(isSessionHealthy()).toBe(true);
}, 180_000);

test('E12 a follower that falls behind on a 1 Mbit/s link under heavy writes catches up afterwards', async () => {
  const fixture = await startFaultCluster();
  const [slowFollower, otherFollower] = await fixture.followers();
  const writer = connectClient(
    endpointsOf(fixture).filter((_, i) => fixture.names[i] !== slowFollower),
  );
  await writer.create('/heavy', '');
  const others = fixture.names
    .filter((name) => name !== slowFollower)
    .map((name) => [name, slowFollower!] as const);
  const undo = fixture.applyLinkRule(
    others,
    { bytesPerSecond: 125_000 },
    `1 Mbit/s to ${slowFollower}`,
  );
  const untilMs = performance.now() + 15_000;
  const write = async () => {
    while (performance.now() < untilMs) {
      await writer.set('/heavy', Buffer.alloc(4_000), { timeoutMs: TIMEOUT_MS });
    }
  };
  await Promise.all(Array.from({ length: 50 }, write));
  undo();
  const { revision } = await writer.set('/heavy', 'done', { timeoutMs: TIMEOUT_MS });
  const applied = () => fixture.metric(slowFollower!, 'raft_applied_index');
  await until(async () => (await applied()) >= revision, 'it has caught up', 60_000);
  expect(await fixture.metric(otherFollower!, 'raft_applied_index')).toBeGreaterThanOrEqual(
    revision,
  );
}, 240_000);
