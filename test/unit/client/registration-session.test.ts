/**
 * Tests the session that owns a client's instances: how little it sends while all is well, and that
 * it still leaves a failed member in time.
 */
import { describe, expect, test } from 'vitest';
import type { SessionConfig } from '../../../src/client/core/session.js';
import { TreeWatch } from '../../../src/client/core/watch.js';
import type { Random } from '../../../src/common/lib/environment.js';
import { A, B, setUp } from '../../support/client/connection-setup.js';
import { firstChoice } from '../../support/client/test-time.js';

const REGISTRATIONS = {
  timeoutMs: 10_000,
  graceMs: 2_000,
  isLazy: false,
  isForRegistrations: true,
};

/** Opens a session that watches one node, as a registration does. */
async function setUpSession(config: Partial<SessionConfig> = {}, random = firstChoice) {
  const fixture = setUp({ session: { ...REGISTRATIONS, ...config }, random });
  const { cluster, connection, time } = fixture;
  new TreeWatch(connection.watches, '/services/s/i', {});
  await time.advance(0);
  const members = [...cluster.members.values()];
  const takeFrames = () => members.flatMap(({ frames }) => frames.splice(0));
  const countConnections = () => members.reduce((sum, { channels }) => sum + channels.size, 0);
  const { state } = connection.sessionManager;
  return { ...fixture, members, state, takeFrames, countConnections };
}

describe('heartbeats', () => {
  test('an idle session of registrations sends only three heartbeats per timeout, and requests its bookmarks with them', async () => {
    const { time, state, takeFrames } = await setUpSession();
    const states: string[] = [];
    state.listen(() => void states.push(state.value));
    takeFrames();
    await time.advance(10_100);
    expect(takeFrames()).toMatchObject(
      [1, 2, 3].map((touch) => ({ touch, operations: [], bookmarkOnTouch: true })),
    );
    expect(states).toEqual([]);
  });

  test('a request of a session of registrations carries a heartbeat unless the last one is recent', async () => {
    const { time, tree, takeFrames } = await setUpSession();
    await time.advance(1_000);
    takeFrames();
    for (const data of ['a', 'b']) await Promise.all([tree.set('/n', data), time.advance(10)]);
    expect(takeFrames().map(({ touch }) => touch)).toEqual([1, 0]);
  });

  test.each([
    ['a grace period too short for TCP keepalive', { graceMs: 1_500 }, 20],
    ['a grace period and nodes other than instances', { isForRegistrations: false }, 15],
  ])('a session with %s sends three heartbeats per grace period', async (_, config, count) => {
    const { time, takeFrames } = await setUpSession(config);
    await time.advance(10_100);
    expect(takeFrames().filter(({ touch }) => touch !== 0)).toHaveLength(count);
  });

  test('a session of registrations repeats an unacknowledged heartbeat early, and so survives an outage that spans two regular ones', async () => {
    const { time, members, state } = await setUpSession();
    for (const member of members) member.hasNoLeader = true;
    await time.advance(5_000);
    expect(state.value).toBe('CONNECTED');
    await time.advance(300);
    expect(state.value).toBe('SUSPENDED');
    await time.advance(1_500);
    for (const member of members) member.hasNoLeader = false;
    await time.advance(2_600);
    expect(state.value).toBe('CONNECTED');
  });

  test('a session of registrations that cannot reconnect is SUSPENDED within its grace period, and reports within its timeout that it may have expired (S13)', async () => {
    const { connection, time, members, state } = await setUpSession();
    for (const member of members) member.crash();
    await time.advance(1_800);
    expect(state.value).toBe('CONNECTED');
    await time.advance(150);
    expect(state.value).toBe('SUSPENDED');
    await time.advance(7_600);
    expect([state.value, connection.sessionManager.mayHaveExpired.value]).toEqual([
      'SUSPENDED',
      true,
    ]);
  });

  test('a session of registrations leaves a member that hangs right after a heartbeat within half its timeout', async () => {
    const { time, cluster, state, links } = await setUpSession();
    await time.advance(20_010);
    const endpoint = cluster.activeMember!.endpoint;
    cluster.member(endpoint).isHung = true;
    await time.advance(5_000);
    expect(cluster.activeMember?.endpoint).toBe(endpoint === A ? B : A);
    expect([links.state.value, state.value]).toEqual(['READY', 'CONNECTED']);
  });
});

describe('failover with the longest random delays', () => {
  const longestDelays: Random = { below: (bound) => (bound < 8 ? 0 : bound - 1) };
  const STALE_AFTER_MS = 1_500;
  /** The session must have moved by then, which leaves time for slow connects and commits. */
  const FAILOVER_MS_MAX = 7_000;
  const cases = [2_000, 0].flatMap((graceMs) =>
    [3_300, 23_300].flatMap((failsAtMs) =>
      ['hangs', 'is partitioned'].map((failure) => ({ graceMs, failsAtMs, failure })),
    ),
  );

  test.each(cases)(
    'a session with grace $graceMs leaves in time a member that $failure at $failsAtMs ms, just before a heartbeat',
    async ({ graceMs, failsAtMs, failure }) => {
      const { time, cluster, connection, state } = await setUpSession({ graceMs }, longestDelays);
      await time.advance(failsAtMs);
      const member = cluster.activeMember!;
      const ackedAtMs = time.nowMs() - connection.describe().session!.ageMs;
      if (failure === 'hangs') member.isHung = true;
      else member.hasNoLeader = true;
      member.frames.length = 0;
      // A partitioned member reports once that it is stale, and still responds to probes.
      for (let ms = 0; cluster.activeMember === member; ms += 10) {
        const probes = member.frames.splice(0).flatMap(({ operations = [] }) => operations);
        for (const stream of member.streams) {
          stream.deliver(probes.map(({ id }) => ({ response: { id, services: { revision: 1 } } })));
          if (ms === STALE_AFTER_MS) stream.deliver([{ stale: { ageMs: ms } }]);
        }
        await time.advance(10);
      }
      expect(time.nowMs() - ackedAtMs).toBeLessThan(FAILOVER_MS_MAX);
      expect(state.value).toBe('CONNECTED');
    },
  );
});

test.each([true, false])(
  'a client has one connection (only registrations: %s)',
  async (isForRegistrations) => {
    const { time, countConnections } = await setUpSession({ isForRegistrations });
    await time.advance(15_000);
    expect(countConnections()).toBe(1);
  },
);

test('a client reattaches with one frame, and informs the member that it leaves, so that no grace period starts', async () => {
  const { time, cluster } = await setUpSession();
  cluster.member(A).isHung = true;
  await time.advance(5_000);
  expect(cluster.member(A).frames.at(-1)).toEqual({ leaving: true });
  expect(cluster.member(B).frames).toMatchObject([{ operations: [{ watch: {} }, { attach: {} }] }]);
});

describe('failover to members with a long accept queue', () => {
  async function crashActiveMember() {
    const fixture = setUp({ session: REGISTRATIONS, endpoints: [A, B, 'c:1'] });
    const { cluster, connection, time } = fixture;
    new TreeWatch(connection.watches, '/services/s/i', {});
    await time.advance(100);
    const failedMember = cluster.activeMember!;
    const others = [...cluster.members.values()].filter((member) => member !== failedMember);
    for (const member of others) member.isHung = true;
    failedMember.crash();
    await time.advance(200);
    const dialed = others.find(({ channels }) => channels.size > 0)!;
    return { ...fixture, dialed, other: others.find((member) => member !== dialed)! };
  }

  test('a client keeps its place in the queue beyond the connect timeout', async () => {
    const { cluster, time, dialed } = await crashActiveMember();
    const [channel] = dialed.channels;
    await time.advance(7_000);
    dialed.isHung = false;
    await time.advance(10);
    expect(cluster.activeMember).toBe(dialed);
    expect([...dialed.channels]).toEqual([channel]);
  });

  test('a member that never accepts does not keep the client from the others', async () => {
    const { cluster, time, other } = await crashActiveMember();
    await time.advance(3_000);
    other.isHung = false;
    await time.advance(3_000);
    expect(cluster.activeMember).toBe(other);
  });

  /** The member accepts the connection, and is then too busy to read the request. */
  async function acceptWithoutReading() {
    const fixture = await crashActiveMember();
    fixture.dialed.isHung = false;
    await Promise.resolve();
    fixture.dialed.isHung = true;
    await fixture.time.advance(0);
    expect(fixture.dialed.streams.size).toBe(1);
    return fixture;
  }

  test('a client waits as long for its first response as for being accepted', async () => {
    const { time, other } = await acceptWithoutReading();
    await time.advance(3_000);
    expect(other.channels.size).toBe(0);
  });

  test('a client does not give up an unread request for a place in an accept queue', async () => {
    const { cluster, time, dialed } = await acceptWithoutReading();
    const [stream] = dialed.streams;
    await time.advance(9_000);
    dialed.isHung = false;
    await time.advance(10);
    expect(cluster.activeMember).toBe(dialed);
    expect(dialed.streams.has(stream!)).toBe(true);
  });

  test('a member that hangs after accepting does not keep the client from the others', async () => {
    const { cluster, time, other } = await acceptWithoutReading();
    other.isHung = false;
    await time.advance(4_000);
    expect(cluster.activeMember).toBe(other);
  });

  test('a client whose own event loop was blocked reads its sockets before it dials again', async () => {
    const { cluster, connection, time } = setUp({
      session: REGISTRATIONS,
      endpoints: [A, B, 'c:1'],
    });
    new TreeWatch(connection.watches, '/services/s/i', {});
    await time.advance(100);
    const failedMember = cluster.activeMember!;
    const others = [...cluster.members.values()].filter((member) => member !== failedMember);
    const listChannels = () => others.flatMap(({ channels }) => [...channels]);
    for (const member of others) Object.assign(member, { isHung: true, dropsPackets: true });
    failedMember.crash();
    await time.advance(100);
    // Node.js runs the overdue timers first, and then sees that the TCP handshake has completed.
    time.after(900, () => Object.assign(listChannels()[0]!, { isReached: true }));
    await time.stall(1_000);
    expect(listChannels()).toHaveLength(1);
  });
});
