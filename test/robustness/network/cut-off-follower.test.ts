/**
 * Tests that a follower partitioned from the leader, but not from its clients, does no harm. The
 * follower marks its watch streams STALE within 2 s and acknowledges no session heartbeats. Clients
 * fail over to members that have a leader, and keep their cached instance lists.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import type { Client, Discovery, SessionState } from '../../../src/client/index.js';
import { CONFIRMATION_AGE_MS_MAX } from '../../../src/server/member/limits.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster, type TestMember } from '../../support/clusters/processes.js';
import { formatSeconds, recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';
import { LiveInstances } from '../../support/load/live-instances.js';
import { holdsPort } from '../../support/network/socket-owner.js';

const SERVERS = 5;
/**
 * Maximum time for a partitioned follower to mark its watch streams STALE: the 1.5 s limit (design
 * 3.8), plus half a second for timer granularity and a busy machine.
 */
const STALE_MS_MAX = 2_000;
/** Duration of the partition, which is shorter than the session timeouts. */
const PARTITION_MS = 6_000;

/** Fault-injecting proxies in front of the members' peer ports, keyed by member name. */
const links = new Map<string, FaultProxy>();

async function startCluster(): Promise<ProcessCluster> {
  const peerAddress = async (name: string, port: number): Promise<string> => {
    const proxy = await FaultProxy.start({ target: `127.0.0.1:${port}` });
    onTestFinished(() => proxy.close());
    links.set(name, proxy);
    return proxy.address;
  };
  return ProcessCluster.start({ peerAddress });
}

/**
 * Partitions a member from all others by dropping its peer traffic, without closing connections.
 */
function cutOff({ name, pid }: TestMember): void {
  const belongsToMember = (port: number): boolean => holdsPort(pid!, port);
  for (const [target, link] of links)
    if (target === name) link.blackhole();
    else link.blackhole(belongsToMember);
}

function connectClient(endpoints: string | readonly string[], learnMembers = true): Client {
  const sdkClient = connect(endpoints, { learnMembers });
  onTestFinished(() => sdkClient.close());
  return sdkClient;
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
async function measureTimeToStale(discovery: Discovery): Promise<number> {
  const startMs = performance.now();
  await until(() => discovery.state === 'STALE', 'the stream turns STALE');
  return performance.now() - startMs;
}

async function collectStates(states: AsyncIterable<SessionState>): Promise<SessionState[]> {
  const sessionStates: SessionState[] = [];
  for await (const state of states) sessionStates.push(state);
  return sessionStates;
}

test('a follower partitioned from the leader marks its watch streams STALE, and its clients fail over or keep their cached instance lists', async () => {
  const cluster = await startCluster();
  const leader = await cluster.untilLeader();
  const partitioned = cluster.members.find(({ name }) => name !== leader)!;
  const others = cluster.endpoints.filter((endpoint) => endpoint !== partitioned.clientAddress);
  const catalog = await LiveInstances.start({
    endpoints: [partitioned.clientAddress, ...others],
    watchEndpoints: others,
    clients: SERVERS,
    onEnd: onTestFinished,
  });
  await until(() => catalog.size === SERVERS, 'the watcher sees everyone');

  // Create one client that is pinned to the follower and one that may fail over. The short grace
  // period makes the session notice a fault quickly.
  const pinned = connectClient(partitioned.clientAddress, false);
  const session = await pinned.session({ timeoutMs: 20_000, graceMs: 2_000 });
  const sessionStates = collectStates(session.states());
  const pinnedDiscovery = await pinned.discover('live').ready();
  const pinnedHistory = record(pinnedDiscovery);
  const failoverClient = connectClient(partitioned.clientAddress);
  const failoverDiscovery = await failoverClient.discover('live').ready();
  const failoverHistory = record(failoverDiscovery);

  cutOff(partitioned);
  const partitionedAtMs = performance.now();
  const staleMs = await measureTimeToStale(pinnedDiscovery);
  // Detect the failover with a linearizable read, which succeeds only on a member that has a
  // leader. Waiting for STALE would be unreliable, because on a busy machine the client may fail
  // over first.
  await failoverClient.get('/', { timeoutMs: 20_000 });
  await until(() => failoverDiscovery.state === 'LIVE', 'the other client moves and is LIVE');
  const failoverMs = performance.now() - partitionedAtMs;
  await expect(pinned.get('/', { timeoutMs: 1_500 })).rejects.toMatchObject({
    code: expect.stringMatching(/NO_QUORUM|TIMEOUT|UNAVAILABLE/),
  });
  // The partitioned follower still serves reads with session consistency from its local state.
  expect(await pinned.get('/services', { consistency: 'session' })).toBeDefined();
  await sleep(Math.max(0, partitionedAtMs + PARTITION_MS - performance.now()));
  expect(session.state).toBe('SUSPENDED');

  for (const link of links.values()) link.heal();
  await until(() => session.state === 'CONNECTED', 'the session is confirmed again');
  await until(() => pinnedDiscovery.state === 'LIVE', 'the stream is LIVE again');
  await pinned.close();
  expect(await sessionStates).not.toContain('LOST');
  for (const { sizes } of [pinnedHistory, failoverHistory]) expect([...sizes]).toEqual([SERVERS]);
  expect(catalog.leaves).toEqual([]);
  expect(catalog.disruptions).toEqual([]);
  recordMeasurement('follower cut off: its streams STALE after', formatSeconds(staleMs));
  recordMeasurement('  clients that may move LIVE elsewhere after', formatSeconds(failoverMs));
  expect(staleMs).toBeGreaterThan(CONFIRMATION_AGE_MS_MAX - 500);
  expect(staleMs).toBeLessThan(STALE_MS_MAX);
}, 90_000);
