/** Tests sessions across leader changes (guarantee S2, S3, S5, S8, S10, S11). */
import { describe, expect, it } from 'vitest';
import type { SessionId } from '../../../../src/common/model/id-types.js';
import { create } from '../../../support/state/driver.js';
import type { TestClient } from './support.js';
import { ThreeMemberCluster } from './three-member-cluster.js';

const TIMEOUT_MS = 2_000;

function openSessionAt(
  trio: ThreeMemberCluster,
  secret: number,
  core = trio.followers[0]!,
): TestClient {
  const client = trio.connect(core);
  client.open(secret);
  trio.advance(60);
  client.write(create(`/${secret}`, { nodeKind: 'ephemeral' }), 1);
  trio.advance(60);
  client.takeDeliveries();
  return client;
}

function sendHeartbeatsFor(trio: ThreeMemberCluster, client: TestClient, ms: number): string[] {
  const deliveries: string[] = [];
  for (let number = 1; number <= ms / 300; number++) {
    client.submit({ type: 'touch', number });
    trio.advance(300);
    deliveries.push(...client.takeDeliveries());
  }
  return deliveries;
}

describe('a session whose client sends heartbeats', () => {
  it('a session with heartbeats survives repeated leader changes (S3)', () => {
    const trio = new ThreeMemberCluster();
    // This member has the longest election timeout, so leadership alternates between the other two.
    const stable = trio.cores[2]!;
    const client = openSessionAt(trio, 1, stable);
    let changes = 0;
    for (; changes < 5; changes++) {
      const { leader } = trio;
      const id = trio.idOf(leader);
      expect(leader).not.toBe(stable);
      trio.partitioned.add(id);
      sendHeartbeatsFor(trio, client, 1_500);
      trio.partitioned.clear();
      sendHeartbeatsFor(trio, client, 900);
    }
    expect(changes).toBe(5);
    expect(trio.sessionEndCauses).toEqual([]);
    expect(trio.leader.tree.get('/1')).toBeDefined();
  });

  it('a session does not expire without a quorum, nor immediately after the quorum returns (S5)', () => {
    const trio = new ThreeMemberCluster();
    const client = openSessionAt(trio, 1);
    for (const core of trio.cores) trio.partitioned.add(trio.idOf(core));
    trio.advance(20_000);
    expect(trio.sessionEndCauses).toEqual([]);
    trio.partitioned.clear();
    trio.advance(1_000);
    const deliveries = sendHeartbeatsFor(trio, client, 3_000);
    expect(deliveries.some((text) => text.startsWith('touched'))).toBe(true);
    expect(trio.sessionEndCauses).toEqual([]);
  });

  it('a partitioned leader acknowledges no heartbeat, even before it notices the partition (S2)', () => {
    const trio = new ThreeMemberCluster();
    const { leader } = trio;
    const client = openSessionAt(trio, 1, leader);
    trio.partitioned.add(trio.idOf(leader));
    const deliveries = sendHeartbeatsFor(trio, client, 3_000);
    expect(deliveries.filter((text) => text.startsWith('touched'))).toEqual([]);
    expect(deliveries).toContain('stale');
  });
});

describe('a session whose member is partitioned before it can report to the leader', () => {
  /** Each function sends a request and returns the response that the client should receive. */
  const requests: readonly [what: string, ask: (client: TestClient, other: SessionId) => string][] =
    [
      ['a write', (client) => `${client.write(create('/late'), 2)} created`],
      [
        'a revocation of another session',
        (client, session) =>
          `${client.write({ kind: 'revokeSession', session, actor: 'ann', reason: 'x' }, 2)} removed`,
      ],
      [
        'an undecodable command',
        (client) => {
          const body = Uint8Array.of(255);
          client.submit({ type: 'write', id: 99, timeoutMs: 0, kind: 'delete', seq: 2, body });
          return '99 INVALID_ARGUMENT';
        },
      ],
    ];

  it.each(requests)(
    'a session lives for a full timeout after the response to %s (S2, S7)',
    (_, sendRequest) => {
      const trio = new ThreeMemberCluster();
      const follower = trio.followers[0]!;
      const client = openSessionAt(trio, 1, follower);
      openSessionAt(trio, 2);
      const [session, other] = [...trio.leader.tree.sessions()].map(({ id }) => id);
      trio.advance(1_500);
      const expectedResponse = sendRequest(client, other!);
      trio.turn();
      expect(client.takeDeliveries()).toContain(expectedResponse);
      trio.partitioned.add(trio.idOf(follower));
      const sentMs = trio.nowMs;
      while (trio.leader.tree.session(session!) !== undefined) trio.advance(15);
      expect(trio.nowMs - sentMs).toBeGreaterThanOrEqual(TIMEOUT_MS);
      expect(trio.nowMs - sentMs).toBeLessThan(TIMEOUT_MS + 300);
    },
  );
});

describe('a session whose client sends no heartbeats', () => {
  it('a session without heartbeats expires within its timeout plus two ticks (S8)', () => {
    const trio = new ThreeMemberCluster();
    openSessionAt(trio, 1);
    const startedAtMs = trio.nowMs;
    while (trio.leader.tree.get('/1') !== undefined) trio.advance(15);
    const tookMs = trio.nowMs - startedAtMs;
    expect(tookMs).toBeGreaterThan(TIMEOUT_MS - 200);
    expect(tookMs).toBeLessThan(TIMEOUT_MS + 200);
  });

  it("a failover delays a session's expiry by at most one timeout plus the election (S8)", () => {
    const trio = new ThreeMemberCluster();
    openSessionAt(trio, 1);
    trio.advance(1_500);
    trio.partitioned.add(trio.idOf(trio.leader));
    trio.advance(1_500);
    const startedAtMs = trio.nowMs;
    const survivor = () => trio.cores.find((core) => !trio.partitioned.has(trio.idOf(core)))!;
    while (survivor().tree.get('/1') !== undefined) trio.advance(15);
    expect(trio.nowMs - startedAtMs).toBeLessThan(TIMEOUT_MS + 200);
  });
});

describe('a session that reconnects', () => {
  it('a session reattaches at any member until it expires, and the old connection gets MOVED (S10, S11)', () => {
    const trio = new ThreeMemberCluster();
    const first = openSessionAt(trio, 1);
    const session = [...trio.leader.tree.sessions()][0]!.id;
    const second = trio.connect(trio.leader);
    const attach = second.attachSession(session, 1);
    trio.advance(90);
    expect(second.takeDeliveries()).toContain(`${attach} attached`);
    expect(first.takeDeliveries()).toContain('sessionEnded moved');
    const lateWriteId = first.write(create('/late'), 2);
    trio.advance(60);
    expect(first.takeDeliveries()).toContain(`${lateWriteId} MOVED`);
    trio.advance(3_000);
    const third = trio.connect(trio.followers[1]!);
    const reattachId = third.attachSession(session, 1);
    trio.advance(90);
    expect(third.takeDeliveries()).toContain(`${reattachId} SESSION_EXPIRED`);
    expect(trio.leader.tree.sessionCount).toBe(0);
  });
});
