/** Tests sessions across leader changes (contract S2, S3, S5, S8, S10, S11). */
import { describe, expect, it } from 'vitest';
import type { SessionId } from '../../../src/model/ids.js';
import { create } from '../../support/state/driver.js';
import type { TestClient } from './support.js';
import { Trio } from './trio.js';

const TIMEOUT_MS = 2_000;

function openAt(trio: Trio, secret: number, core = trio.followers[0]!): TestClient {
  const client = trio.connect(core);
  client.open(secret);
  trio.pass(60);
  client.write(create(`/${secret}`, { nodeKind: 'ephemeral' }), 1);
  trio.pass(60);
  client.take();
  return client;
}

function touching(trio: Trio, client: TestClient, ms: number): string[] {
  const told: string[] = [];
  for (let number = 1; number <= ms / 300; number++) {
    client.submit({ type: 'touch', number });
    trio.pass(300);
    told.push(...client.take());
  }
  return told;
}

describe('a session whose client sends heartbeats', () => {
  it('a session with heartbeats survives repeated leader changes (S3)', () => {
    const trio = new Trio();
    // This member has the longest election timeout, so leadership alternates between the other two.
    const stable = trio.cores[2]!;
    const client = openAt(trio, 1, stable);
    let changes = 0;
    for (; changes < 5; changes++) {
      const { leader } = trio;
      const id = trio.idOf(leader);
      expect(leader).not.toBe(stable);
      trio.cut.add(id);
      touching(trio, client, 1_500);
      trio.cut.clear();
      touching(trio, client, 900);
    }
    expect(changes).toBe(5);
    expect(trio.ended).toEqual([]);
    expect(trio.leader.tree.get('/1')).toBeDefined();
  });

  it('a session does not expire without a quorum, nor immediately after the quorum returns (S5)', () => {
    const trio = new Trio();
    const client = openAt(trio, 1);
    for (const core of trio.cores) trio.cut.add(trio.idOf(core));
    trio.pass(20_000);
    expect(trio.ended).toEqual([]);
    trio.cut.clear();
    trio.pass(1_000);
    const told = touching(trio, client, 3_000);
    expect(told.some((text) => text.startsWith('touched'))).toBe(true);
    expect(trio.ended).toEqual([]);
  });

  it('a partitioned leader acknowledges no heartbeat, even before it notices the partition (S2)', () => {
    const trio = new Trio();
    const { leader } = trio;
    const client = openAt(trio, 1, leader);
    trio.cut.add(trio.idOf(leader));
    const told = touching(trio, client, 3_000);
    expect(told.filter((text) => text.startsWith('touched'))).toEqual([]);
    expect(told).toContain('stale');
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
          client.submit({ type: 'write', id: 99, timeoutMs: 0, kind: 'set', seq: 2, body });
          return '99 INVALID_ARGUMENT';
        },
      ],
    ];

  it.each(requests)('a session lives for a full timeout after the response to %s (S2, S7)', (_, ask) => {
    const trio = new Trio();
    const follower = trio.followers[0]!;
    const client = openAt(trio, 1, follower);
    openAt(trio, 2);
    const [session, other] = [...trio.leader.tree.sessions()].map(({ id }) => id);
    trio.pass(1_500);
    const told = ask(client, other!);
    trio.turn();
    expect(client.take()).toContain(told);
    trio.cut.add(trio.idOf(follower));
    const sentMs = trio.nowMs;
    while (trio.leader.tree.session(session!) !== undefined) trio.pass(15);
    expect(trio.nowMs - sentMs).toBeGreaterThanOrEqual(TIMEOUT_MS);
    expect(trio.nowMs - sentMs).toBeLessThan(TIMEOUT_MS + 300);
  });
});

describe('a session whose client sends no heartbeats', () => {
  it('a session without heartbeats expires within its timeout plus two ticks (S8)', () => {
    const trio = new Trio();
    openAt(trio, 1);
    const begun = trio.nowMs;
    while (trio.leader.tree.get('/1') !== undefined) trio.pass(15);
    const tookMs = trio.nowMs - begun;
    expect(tookMs).toBeGreaterThan(TIMEOUT_MS - 200);
    expect(tookMs).toBeLessThan(TIMEOUT_MS + 200);
  });

  it("a failover delays a session's expiry by at most one timeout plus the election (S8)", () => {
    const trio = new Trio();
    openAt(trio, 1);
    trio.pass(1_500);
    trio.cut.add(trio.idOf(trio.leader));
    trio.pass(1_500);
    const begun = trio.nowMs;
    const survivor = () => trio.cores.find((core) => !trio.cut.has(trio.idOf(core)))!;
    while (survivor().tree.get('/1') !== undefined) trio.pass(15);
    expect(trio.nowMs - begun).toBeLessThan(TIMEOUT_MS + 200);
  });
});

describe('a session that reconnects', () => {
  it('a session reattaches at any member until it expires, and the old connection gets MOVED (S10, S11)', () => {
    const trio = new Trio();
    const first = openAt(trio, 1);
    const session = [...trio.leader.tree.sessions()][0]!.id;
    const second = trio.connect(trio.leader);
    const attach = second.attachSession(session, 1);
    trio.pass(90);
    expect(second.take()).toContain(`${attach} attached`);
    expect(first.take()).toContain('sessionEnded moved');
    const late = first.write(create('/late'), 2);
    trio.pass(60);
    expect(first.take()).toContain(`${late} MOVED`);
    trio.pass(3_000);
    const third = trio.connect(trio.followers[1]!);
    const again = third.attachSession(session, 1);
    trio.pass(90);
    expect(third.take()).toContain(`${again} SESSION_EXPIRED`);
    expect(trio.leader.tree.sessionCount).toBe(0);
  });
});
