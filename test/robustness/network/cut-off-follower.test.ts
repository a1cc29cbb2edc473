/**
 * Tests that a follower partitioned from the leader but not from its clients does no harm. Its
 * streams turn STALE within 2 s, it confirms no session touch, clients fail over to members that
 * have a leader, and discovery views keep their instance list.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import {
  type Client,
  connect,
  type Discovery,
  type SessionState,
} from '../../../src/client/index.js';
import { CONFIRMATION_AGE_MS_MAX } from '../../../src/model/limits.js';
import { TestCluster, type TestMember } from '../../support/cluster.js';
import { formatSeconds, recordMeasurement, until } from '../../support/drill.js';
import { LiveInstances } from '../../support/live-roll.js';
import { FaultProxy } from '../../support/proxy.js';
import { holdsPort } from '../../support/socket-owner.js';

const SERVERS = 5;
/**
 * Time within which streams must turn STALE: the bound of design 3.8, plus half a second for the
 * tick that detects it and for a busy machine.
 */
const STALE_MS_MAX = 2_000;
/** Duration of the partition, which is shorter than the session timeouts. */
const CUT_MS = 6_000;

/** Fault-injecting proxies in front of the members' peer ports, keyed by member name. */
const links = new Map<string, FaultProxy>();

async function startCluster(): Promise<TestCluster> {
  const peerAddress = async (name: string, port: number): Promise<string> => {
    const proxy = await FaultProxy.start({ target: `127.0.0.1:${port}` });
    onTestFinished(() => proxy.close());
    links.set(name, proxy);
    return proxy.address;
  };
  return TestCluster.start({ peerAddress });
}

/**
 * Partitions a member from all others by dropping its peer traffic, without closing connections.
 */
function cutOff({ name, pid }: TestMember): void {
  const isItsOwn = (port: number): boolean => holdsPort(pid!, port);
  for (const [target, link] of links)
    if (target === name) link.blackhole();
    else link.blackhole(isItsOwn);
}

function client(endpoints: string | readonly string[], learnMembers = true): Client {
  const made = connect(endpoints, { learnMembers });
  onTestFinished(() => made.close());
  return made;
}

/** Records the size of every instance list that `discovery` reports, and its state transitions. */
function record(discovery: Discovery) {
  const sizes = new Set<number>();
  const states: string[] = [];
  discovery.subscribe(({ instances, state }) => {
    sizes.add(instances.length);
    if (states.at(-1) !== state) states.push(state);
  });
  return { sizes, states };
}

/** Returns the milliseconds from now until `discovery` turns STALE. */
async function staleAfter(discovery: Discovery): Promise<number> {
  const startMs = performance.now();
  await until(() => discovery.state === 'STALE', 'the stream turns STALE');
  return performance.now() - startMs;
}

async function observe(states: AsyncIterable<SessionState>): Promise<SessionState[]> {
  const seen: SessionState[] = [];
  for await (const state of states) seen.push(state);
  return seen;
}

test('a follower partitioned from the leader turns its streams STALE, and its clients fail over or keep their lists', async () => {
  const cluster = await startCluster();
  const leader = await cluster.untilLeader();
  const cut = cluster.members.find(({ name }) => name !== leader)!;
  const others = cluster.endpoints.filter((endpoint) => endpoint !== cut.clientAddress);
  const roll = await LiveInstances.start({
    endpoints: [cut.clientAddress, ...others],
    watchEndpoints: others,
    clients: SERVERS,
    onEnd: onTestFinished,
  });
  await until(() => roll.size === SERVERS, 'the watcher sees everyone');

  // Create one client that is pinned to the follower and one that may fail over. The short grace
  // period makes the session notice a fault quickly.
  const pinned = client(cut.clientAddress, false);
  const session = await pinned.session({ timeoutMs: 20_000, graceMs: 2_000 });
  const seen = observe(session.states());
  const stuck = await pinned.discover('live').ready();
  const stuckShows = record(stuck);
  const mover = client(cut.clientAddress);
  const moving = await mover.discover('live').ready();
  const movingShows = record(moving);

  cutOff(cut);
  const cutMs = performance.now();
  const staleMs = await staleAfter(stuck);
  // This read succeeds only on a member with a leader. On a busy machine the client may have failed
  // over before its stream turned STALE.
  await mover.get('/', { timeoutMs: 20_000 });
  await until(() => moving.state === 'LIVE', 'the other client moves and is LIVE');
  const movedMs = performance.now() - cutMs;
  await expect(pinned.get('/', { timeoutMs: 1_500 })).rejects.toMatchObject({
    code: expect.stringMatching(/NO_QUORUM|TIMEOUT|UNAVAILABLE/),
  });
  // The partitioned follower still serves reads with session consistency from its local state.
  expect(await pinned.get('/services', { consistency: 'session' })).toBeDefined();
  await sleep(Math.max(0, cutMs + CUT_MS - performance.now()));
  expect(session.state).toBe('SUSPENDED');

  for (const link of links.values()) link.heal();
  await until(() => session.state === 'CONNECTED', 'the session is confirmed again');
  await until(() => stuck.state === 'LIVE', 'the stream is LIVE again');
  await pinned.close();
  expect(await seen).not.toContain('LOST');
  for (const { sizes } of [stuckShows, movingShows]) expect([...sizes]).toEqual([SERVERS]);
  expect(roll.leaves).toEqual([]);
  expect(roll.disruptions).toEqual([]);
  recordMeasurement('follower cut off: its streams STALE after', formatSeconds(staleMs));
  recordMeasurement('  clients that may move LIVE elsewhere after', formatSeconds(movedMs));
  expect(staleMs).toBeGreaterThan(CONFIRMATION_AGE_MS_MAX - 500);
  expect(staleMs).toBeLessThan(STALE_MS_MAX);
}, 90_000);
