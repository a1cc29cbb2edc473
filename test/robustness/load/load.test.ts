/**
 * Load tests: very many watches and streams, sessions that reconnect or expire together, contention
 * on one node, a flooding client, and large states. Such load may slow the cluster down, but must
 * not expire a healthy session or change the leader.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { type Client, connect, isRollcallError } from '../../../src/client/index.js';
import { WatchScope } from '../../../src/gen/index.js';
import { until } from '../../support/drill.js';
import { LiveInstances } from '../../support/live-roll.js';
import { connectRaw, RawStream } from '../../support/raw-stream.js';
import type { Rig } from '../../support/rig.js';
import { startRig } from '../../support/rig-row.js';
import { faultyMemberLaunch } from '../../support/strace.js';

const MIB = 1024 * 1024;
/** Request timeout, generous enough for a machine with two cores. */
const PATIENCE_MS = 60_000;

function client(endpoints: readonly string[]): Client {
  const made = connect(endpoints, { learnMembers: false, timeoutMs: PATIENCE_MS });
  onTestFinished(() => made.close());
  return made;
}

/**
 * Starts a cluster whose members connect to each other directly. All clients run in this process,
 * so peer traffic must not go through proxies in it.
 */
const startLoaded = (options: Parameters<typeof startRig>[0] = {}): Promise<Rig> =>
  startRig({ ...options, arePeersDirect: true });

const endpointsOf = (rig: Rig): string[] => rig.members.map((member) => member.clientAddress);

/** Opens a session on an otherwise idle client, to check that the load does not affect it. */
async function bystander(rig: Rig) {
  const session = await client(endpointsOf(rig)).session({ timeoutMs: 20_000 });
  const states: string[] = [];
  void (async () => {
    for await (const state of session.states()) states.push(state);
  })();
  return { session, isWell: () => session.state === 'CONNECTED' && !states.includes('LOST') };
}

test('E2 100,000 watches on one member all receive each change in order', async () => {
  const rig = await startLoaded();
  const one = endpointsOf(rig).slice(0, 1);
  const writer = client(endpointsOf(rig));
  await writer.create('/seen', '0');
  const [clients, each] = [20, 5_000];
  let [told, disorder, live] = [0, 0, 0];
  for (let i = 0; i < clients; i++) {
    const watcher = client(one);
    // After this read, the watches below cannot receive the node's creation event.
    expect(await watcher.get('/seen')).toBeDefined();
    for (let j = 0; j < each; j++) {
      let last = 0;
      watcher.watch('/seen', { from: 'now' }).subscribe((event) => {
        if (event.type === 'live') live++;
        if (event.type !== 'change') return;
        if (event.revision <= last) disorder++;
        last = event.revision;
        told++;
      });
    }
    await until(() => live >= (i + 1) * each, `client ${i} watches`, 60_000);
  }
  const before = rig.usage('r1').rssBytes;
  const term = await rig.term();
  for (let i = 1; i <= 3; i++) await writer.set('/seen', `${i}`, { timeoutMs: PATIENCE_MS });
  await until(() => told === 3 * clients * each, 'every watch is notified', 120_000);
  expect(disorder).toBe(0);
  expect(await rig.term()).toBe(term);
  expect(rig.usage('r1').rssBytes - before).toBeLessThan(300 * MIB);
}, 300_000);

const WATCH = {
  path: '/rollcall.v1.Tree/Watch',
  request: 'WatchRequest',
  response: 'WatchResponse',
} as const;

test('E3 memory stays bounded when 5,000 streams with 3 KB events all catch up at once', async () => {
  const rig = await startLoaded();
  const [one] = endpointsOf(rig);
  const writer = client(endpointsOf(rig));
  await writer.create('/wide', '');
  const streams = 5_000;
  const seen = new Array<number>(streams).fill(0);
  const connections = Array.from({ length: 50 }, () => connectRaw(one!));
  const raw = Array.from({ length: streams }, (_, i) => {
    const message = { path: '/wide', scope: WatchScope.WATCH_SCOPE_NODE, afterRevision: 1 };
    const stream = new RawStream(connections[i % connections.length]!, WATCH, message);
    stream.read(({ events }) => {
      if (events !== undefined) seen[i] = events.revision;
    });
    return stream;
  });
  const data = Buffer.alloc(3_000, 'x');
  let { revision } = await writer.set('/wide', data, { timeoutMs: PATIENCE_MS });
  await until(() => seen.every((at) => at >= revision), 'all streams are there', 120_000);
  for (const stream of raw) stream.stop();
  const before = rig.usage('r1').rssBytes;
  for (let i = 0; i < 100; i++) {
    revision = (await writer.set('/wide', data, { timeoutMs: PATIENCE_MS })).revision;
  }
  for (const [i, stream] of raw.entries()) {
    stream.read(({ events }) => {
      if (events !== undefined) seen[i] = events.revision;
    });
  }
  await until(() => seen.every((at) => at >= revision), 'all have caught up', 180_000);
  expect(rig.usage('r1').rssBytes - before).toBeLessThan(600 * MIB);
}, 400_000);

/**
 * A session timeout longer than the test, so that any expiry is premature, however slow the machine
 * is.
 */
const STORM_SESSIONS_MS = 500_000;

test('E4 no session expires when 3,000 sessions fail over after the leader is killed', async () => {
  const rig = await startLoaded();
  const roll = await LiveInstances.start({
    endpoints: endpointsOf(rig),
    clients: 30,
    perClient: 100,
    sessionTimeoutMs: STORM_SESSIONS_MS,
    timeoutMs: PATIENCE_MS,
    service: 'storm',
    onEnd: onTestFinished,
  });
  await until(() => roll.size === 3_000, 'the watcher sees everyone', 120_000);
  await rig.kill(await rig.untilLeader());
  await until(() => roll.registered === 3_000, 'everyone is registered again', 120_000);
  for (const name of rig.names) if (!rig.running.includes(name)) rig.startMember(name);
  await rig.untilReady();
  expect(roll.leaves).toEqual([]);
  expect(roll.disruptions).toEqual([]);
}, 400_000);

test('E5 2,000 sessions that expire at once each lose their nodes at one revision, without affecting other clients', async () => {
  const rig = await startLoaded();
  const dying = await Promise.all(
    Array.from({ length: 10 }, async (_, i) => {
      const made = connect(await rig.createClientProxies(`dying-${i}`), {
        learnMembers: false,
        timeoutMs: PATIENCE_MS,
      });
      onTestFinished(() => made.close());
      return made;
    }),
  );
  const { isWell } = await bystander(rig);
  const root = client(endpointsOf(rig));
  await root.create('/dying', '');
  for (const [i, one] of dying.entries()) {
    const opened = Array.from({ length: 200 }, async (_, j) => {
      const session = await one.session({ timeoutMs: 20_000 });
      for (const end of ['a', 'b']) await session.create(`/dying/${i}-${j}-${end}`, '');
    });
    await Promise.all(opened);
  }
  const term = await rig.term();
  const gone = new Map<string, number>();
  root.watch('/dying', { scope: 'children', from: 'now' }).subscribe((event) => {
    if (event.type !== 'change') return;
    for (const { path, type } of event.changes)
      if (type === 'deleted') gone.set(path, event.revision);
  });
  const doors = dying.flatMap((_, i) => rig.names.map((name) => [`dying-${i}`, name] as const));
  rig.breakLinks(doors, 'silent', 'all of them');
  await until(() => gone.size === 4_000, 'all are gone', 90_000);
  for (const [path, revision] of gone)
    if (path.endsWith('a')) expect(gone.get(`${path.slice(0, -1)}b`)).toBe(revision);
  expect(await rig.term()).toBe(term);
  expect(isWell()).toBe(true);
}, 300_000);

test('E7, E8 with 300,000 children of one node, the leader stays stable and listings are paginated', async () => {
  const limits = { CHECKPOINT_ENTRIES: 50, CHECKPOINT_INTERVAL_MS: 2_000 };
  const rig = await startLoaded({ launch: faultyMemberLaunch({ limits }) });
  const { isWell } = await bystander(rig);
  const writer = client(endpointsOf(rig));
  await writer.create('/many', '');
  const term = await rig.term();
  const [batches, each] = [300, 1_000];
  for (let i = 0; i < batches; i++) {
    await writer.transact(
      (t) => {
        for (let j = 0; j < each; j++) t.create(`/many/${i}-${j}`, 'x');
      },
      { timeoutMs: PATIENCE_MS },
    );
  }
  expect(await rig.metric(await rig.untilLeader(), 'checkpoints_total')).toBeGreaterThan(0);
  let listed = 0;
  for (let after: string | undefined = ''; after !== undefined; ) {
    const page = await writer.list('/many', { after, timeoutMs: PATIENCE_MS });
    listed += page.nodes.length;
    after = page.next;
  }
  expect(listed).toBe(batches * each);
  const refused = await writer.delete('/many', { recursive: true }).catch((error) => error);
  expect(isRollcallError(refused, 'TOO_LARGE')).toBe(true);
  const notEmpty = await writer.delete('/many').catch((error) => error);
  expect(isRollcallError(notEmpty, 'NOT_EMPTY')).toBe(true);
  expect(await rig.term()).toBe(term);
  expect(isWell()).toBe(true);
}, 600_000);

test('E10 50 writers that compete with compare-and-set on one node all succeed, and no session is lost', async () => {
  const rig = await startLoaded();
  const { isWell } = await bystander(rig);
  const setUp = client(endpointsOf(rig));
  await setUp.create('/hot', '0');
  const wins = new Array<number>(50).fill(0);
  const untilMs = performance.now() + 8_000;
  const writers = wins.map(async (_, i) => {
    const own = client(endpointsOf(rig));
    while (performance.now() < untilMs || wins[i] === 0) {
      const node = await own.get('/hot', { timeoutMs: PATIENCE_MS });
      const { version } = node!.stat;
      const won = await own
        .transact((t) => t.check('/hot', { version }).set('/hot', `${i}`), {
          timeoutMs: PATIENCE_MS,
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
  const node = await setUp.get('/hot');
  expect(node!.stat.version).toBe(wins.reduce((sum, count) => sum + count, 0));
  expect(isWell()).toBe(true);
}, 180_000);

test("E11 other clients' watches, sessions and writes are served while one client floods the cluster", async () => {
  const rig = await startLoaded();
  const { isWell } = await bystander(rig);
  const other = client(endpointsOf(rig));
  await other.create('/watched', '');
  await other.create('/flood', '');
  const lagsMs: number[] = [];
  other.watch('/watched', { from: 'now' }).subscribe((event) => {
    if (event.type !== 'change') return;
    lagsMs.push(performance.now() - Number(`${event.changes[0]!.node.data}`));
  });
  const flooder = client(endpointsOf(rig));
  const untilMs = performance.now() + 8_000;
  const flood = async () => {
    while (performance.now() < untilMs) {
      await flooder.get('/flood', { timeoutMs: PATIENCE_MS }).catch(() => undefined);
      await flooder.set('/flood', 'x', { timeoutMs: PATIENCE_MS }).catch(() => undefined);
    }
  };
  const floods = Array.from({ length: 1_000 }, flood);
  let sets = 0;
  while (performance.now() < untilMs) {
    await other.set('/watched', `${performance.now()}`, { timeoutMs: PATIENCE_MS });
    sets++;
    await sleep(100);
  }
  await Promise.all(floods);
  expect(sets).toBeGreaterThan(3);
  await until(() => lagsMs.length === sets, 'the watch has received every change');
  expect(isWell()).toBe(true);
}, 180_000);

test('E12 a follower that falls behind on a 1 Mbit/s link under heavy writes catches up afterwards', async () => {
  const rig = await startRig();
  const [behind, other] = await rig.followers();
  const writer = client(endpointsOf(rig).filter((_, i) => rig.names[i] !== behind));
  await writer.create('/heavy', '');
  const others = rig.names
    .filter((name) => name !== behind)
    .map((name) => [name, behind!] as const);
  const undo = rig.applyLinkRule(others, { bytesPerSecond: 125_000 }, `1 Mbit/s to ${behind}`);
  const untilMs = performance.now() + 15_000;
  const write = async () => {
    while (performance.now() < untilMs) {
      await writer.set('/heavy', Buffer.alloc(4_000), { timeoutMs: PATIENCE_MS });
    }
  };
  await Promise.all(Array.from({ length: 50 }, write));
  undo();
  const { revision } = await writer.set('/heavy', 'done', { timeoutMs: PATIENCE_MS });
  const applied = () => rig.metric(behind!, 'raft_applied_index');
  await until(async () => (await applied()) >= revision, 'it has caught up', 60_000);
  expect(await rig.metric(other!, 'raft_applied_index')).toBeGreaterThanOrEqual(revision);
}, 240_000);
