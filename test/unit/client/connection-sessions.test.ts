/** Tests sessions and watches on a client connection while members fail and recover. */
import { describe, expect, test } from 'vitest';
import { ClientSession } from '../../../src/client/client-session.js';
import { NO_ROOT } from '../../../src/client/core/path-prefix.js';
import {
  A,
  B,
  captureError,
  countListeners,
  setUp,
} from '../../support/client/connection-setup.js';

describe('the implicit session of a client', () => {
  test("when the client's automatic session expires, in-flight writes fail with an unknown outcome, and later writes succeed on a new session", async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    cluster.member(A).isHung = true;
    const second = captureError(tree.set('/x', 'second'));
    await time.advance(10);
    cluster.expireSessions();
    cluster.member(A).crash();
    const third = tree.set('/x', 'third');
    await time.advance(1_000);
    expect(await second).toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'unknown' });
    await third;
    expect(cluster.applied).toEqual(['/x=first', '/x=third']);
  });

  test('the session that a client opens automatically for writes is kept alive while in use, and released when idle', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    await time.advance(8_000);
    expect(cluster.member(A).frames.filter(({ touch }) => touch! > 0).length).toBe(2);
    await time.advance(60_000);
    expect(cluster.activeMember).toBeUndefined();
    const retriedWrite = captureError(tree.set('/x', 'again')).catch(() => 'applied');
    await time.advance(10);
    expect([...cluster.applied]).toEqual(['/x=first', '/x=again']);
    expect(await retriedWrite).toBe('applied');
  });

  test('an idle session survives a hung member by failing over', async () => {
    const session = { timeoutMs: 10_000, graceMs: 0, isLazy: false };
    const { cluster, time, connection } = setUp({ session });
    await time.advance(10_000);
    cluster.member(A).isHung = true;
    await time.advance(30_000);
    expect(cluster.activeMember!.endpoint).toBe(B);
    expect(connection.sessionManager.state.value).toBe('CONNECTED');
  });

  test('a session whose sequence numbers the cluster no longer knows is replaced instead of retried forever', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), tree.set('/x', 'second'), time.advance(10)]);
    for (const session of cluster.sessions.values()) session.results.clear();
    const failedWrite = captureError(tree.set('/x', 'third'));
    await time.advance(4_000);
    expect((await failedWrite).code).toBe('SESSION_EXPIRED');
    await Promise.all([tree.set('/x', 'fourth'), time.advance(10)]);
    expect(cluster.applied.at(-1)).toBe('/x=fourth');
  });

  test('a client reclaims its session after one unexpected MOVED error, and gives the session up after a second', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    const bumpAttachEpoch = () => {
      for (const session of cluster.sessions.values()) session.epoch++;
    };
    bumpAttachEpoch();
    const second = tree.set('/x', 'second');
    await time.advance(200);
    await second;
    bumpAttachEpoch();
    const third = captureError(tree.set('/x', 'third'));
    await time.advance(200);
    expect((await third).code).toBe('SESSION_EXPIRED');
  });
});

describe('an explicit session', () => {
  const session = { timeoutMs: 10_000, graceMs: 0, isLazy: false };

  test('a session survives its own delayed reconnect requests, but is LOST when another process keeps taking it over', async () => {
    const { cluster, time, connection, tree } = setUp({ session, endpoints: [A] });
    const members = [...cluster.members.values()];
    for (const member of members) member.hasNoLeader = true;
    await time.advance(12_000);
    for (const member of members) member.hasNoLeader = false;
    await time.advance(6_000);
    expect(connection.sessionManager.state.value).toBe('CONNECTED');
    const [openSession] = cluster.sessions.values();
    for (let lateAttach = 0; lateAttach < 2; lateAttach++) {
      openSession!.epoch++;
      await Promise.all([tree.set('/x', `after ${lateAttach}`), time.advance(300)]);
    }
    expect(connection.sessionManager.state.value).toBe('CONNECTED');
    for (
      let takeoverCount = 0;
      takeoverCount < 20 && connection.endError === undefined;
      takeoverCount++
    ) {
      openSession!.epoch++;
      await Promise.all([tree.set('/x', 'mine').catch(() => undefined), time.advance(300)]);
    }
    expect(connection.sessionManager.state.value).toBe('LOST');
  });

  test('an explicit session opens immediately and survives the crash of its member', async () => {
    const { cluster, time, connection } = setUp({ session });
    await time.advance(10);
    expect(connection.sessionManager.state.value).toBe('CONNECTED');
    const { id } = connection.sessionManager;
    cluster.member(A).crash();
    await time.advance(10);
    expect(connection.sessionManager.state.value).toBe('CONNECTED');
    expect(connection.sessionManager.id).toBe(id);
    expect(cluster.activeMember!.endpoint).toBe(B);
  });

  test('an explicit session becomes LOST by its local timer when no member responds', async () => {
    const { cluster, time, connection, tree } = setUp({ session });
    await time.advance(10);
    for (const member of cluster.members.values()) member.isHung = true;
    await time.advance(9_000);
    expect(connection.sessionManager.state.value).toBe('CONNECTED');
    await time.advance(4_000);
    expect(connection.sessionManager.state.value).toBe('LOST');
    expect((await captureError(tree.get('/x'))).code).toBe('SESSION_EXPIRED');
  });

  test('an explicit session becomes LOST on time even while a call with a longer deadline is pending', async () => {
    const { cluster, time, connection, tree } = setUp({ session });
    await time.advance(10);
    for (const member of cluster.members.values()) member.isHung = true;
    const pendingCall = captureError(tree.get('/x', { timeoutMs: 60_000 }));
    await time.advance(9_480);
    expect(connection.sessionManager.state.value).toBe('CONNECTED');
    await time.advance(15);
    expect(connection.sessionManager.state.value).toBe('LOST');
    expect((await pendingCall).code).toBe('SESSION_EXPIRED');
  });

  test('an explicit session becomes LOST immediately when the cluster reports it expired', async () => {
    const { cluster, time, connection } = setUp({ session });
    await time.advance(10);
    for (const stream of cluster.member(A).streams)
      stream.deliver([{ ended: { cause: 'expired' } }]);
    expect(connection.sessionManager.state.value).toBe('LOST');
    expect(connection.endError!.code).toBe('SESSION_EXPIRED');
  });

  test('an explicit session fails with the error of the member when opening it is rejected', async () => {
    const { cluster, time, connection } = setUp({ session });
    cluster.member(A).sessionErrorCode = 'INVALID_ARGUMENT';
    await time.advance(10);
    expect(connection.endError!.code).toBe('INVALID_ARGUMENT');
  });
});

describe('a member without a leader', () => {
  test('a client leaves a leaderless member once another is reachable, even if none was when the leader was lost', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    const [currentMember, otherMember] = [cluster.member(A), cluster.member(B)];
    otherMember.crash();
    await time.advance(1_000);
    currentMember.hasNoLeader = true;
    const pendingCall = tree.set('/x', 'second', { timeoutMs: 30_000 });
    const deliverItem = async (item: object) => {
      for (const stream of currentMember.streams) stream.deliver([item]);
      await time.advance(200);
    };
    await deliverItem({ stale: { ageMs: 2_000 } });
    for (let i = 0; i < 10; i++) await deliverItem({ progress: true });
    otherMember.isDown = false;
    for (let i = 0; i < 50 && cluster.applied.length < 2; i++)
      await deliverItem({ progress: true });
    expect(cluster.applied).toEqual(['/x=first', '/x=second']);
    await pendingCall;
    expect(cluster.activeMember!.endpoint).toBe(B);
  });
});

describe('a watch', () => {
  test('a watch resumes on the next member after a crash, without missing or repeating events', async () => {
    const { cluster, time, tree } = setUp();
    cluster.change('/s/a', '1');
    const observed: string[] = [];
    const watch = tree.watch('/s', { scope: 'children' });
    const done = (async () => {
      for await (const event of watch) {
        if (event.type === 'snapshot')
          observed.push(`snapshot ${event.nodes.map(({ path }) => path)}`);
        if (event.type === 'change') observed.push(...event.changes.map(({ path }) => path));
      }
    })();
    await time.advance(10);
    cluster.change('/s/b', '1');
    await time.advance(10);
    cluster.member(A).crash();
    await time.advance(10);
    cluster.change('/s/c', '1');
    await time.advance(10);
    await watch.close();
    await done;
    expect(observed).toEqual(['snapshot /s/a', '/s/b', '/s/c']);
  });

  test('an idle watch detects a hung member and fails over within 5 s', async () => {
    const { cluster, time, tree } = setUp();
    const watch = tree.watch('/s', { scope: 'children' });
    await time.advance(10);
    cluster.member(A).isHung = true;
    await time.advance(4_200);
    expect(cluster.activeMember!.endpoint).toBe(B);
    await watch.close();
  });

  test('a watch emits "stale" when no leader confirms it, and "live" when one does again', async () => {
    const { cluster, time, tree } = setUp();
    const watch = tree.watch('/s', { scope: 'children' });
    const types: string[] = [];
    const done = (async () => {
      for await (const { type } of watch) types.push(type);
    })();
    await time.advance(10);
    await time.advance(3_000);
    for (const stream of cluster.activeMember!.streams) stream.deliver([{ bookmark: 10 }]);
    await time.advance(10);
    await watch.close();
    await done;
    expect(types).toEqual(['snapshot', 'stale', 'live']);
  });

  test.each([
    ['is still stale', ['stale', 'snapshot']],
    ['has recovered', ['snapshot']],
    ['has been replaced', ['snapshot']],
  ])('a new watch on a stale stream that %s emits %j', async (situation, expected) => {
    const { cluster, time, tree } = setUp();
    await using _first = tree.watch('/first');
    await time.advance(10);
    const member = cluster.activeMember!;
    for (const stream of member.streams) {
      stream.deliver([{ stale: { ageMs: 1_500, clusterWide: true } }]);
      if (situation === 'has recovered') stream.deliver([{ live: 0 }]);
    }
    await time.advance(10);
    if (situation === 'has been replaced') member.crash();
    await time.advance(500);
    const types: string[] = [];
    using _second = tree.watch('/s').subscribe(({ type }) => types.push(type));
    await time.advance(10);
    expect(types).toEqual(expected);
  });

  test('an aborted watch ends, removes its signal listener and sends an unwatch request', async () => {
    const { time, tree, cluster } = setUp();
    const controller = new AbortController();
    const listeners = countListeners(controller.signal);
    const watch = tree.watch('/s', { signal: controller.signal });
    const done = (async () => {
      for await (const _ of watch);
    })();
    await time.advance(10);
    controller.abort();
    await done;
    await time.advance(10);
    expect(listeners()).toBe(0);
    expect(cluster.member(A).frames.at(-1)!.operations![0]!.unwatch).toBeDefined();
  });
});

test('closing a connection ends every call and watch and releases its streams', async () => {
  const { cluster, time, tree, connection, links } = setUp();
  await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
  const watch = tree.watch('/s');
  const watchDone = (async () => {
    for await (const _ of watch);
  })();
  cluster.member(A).isHung = true;
  const set = captureError(tree.set('/x', 'second'));
  const closed = connection.close();
  await time.advance(2_000);
  await Promise.all([closed, watchDone]);
  expect((await set).code).toBe('CLOSED');
  links.close();
  expect(cluster.activeMember).toBeUndefined();
});

describe('a watch that a member rejects', () => {
  test('a watch is retried with backoff when the member has not reached its start revision yet', async () => {
    const { cluster, time, tree } = setUp();
    cluster.change('/s/a', '1');
    await Promise.all([tree.get('/s/a'), time.advance(10)]);
    const member = cluster.member(A);
    member.watchErrorCode = 'BEHIND';
    const watch = tree.watch('/s', { scope: 'children', from: cluster.revision });
    const next = watch[Symbol.asyncIterator]().next();
    await time.advance(1_000);
    expect(member.frames.length).toBeLessThan(20);
    member.watchErrorCode = undefined;
    await time.advance(400);
    cluster.change('/s/b', '1');
    await time.advance(10);
    expect((await next).value).toMatchObject({ type: 'change', revision: cluster.revision });
  });

  test('a rejected watch ends without an error when the connection closes while it waits to retry', async () => {
    const { cluster, time, tree, connection } = setUp();
    cluster.member(A).watchErrorCode = 'OVERLOADED';
    const next = tree.watch('/s')[Symbol.asyncIterator]().next();
    await time.advance(10);
    await connection.close();
    expect(await next).toEqual({ value: undefined, done: true });
  });
});

describe('while a connection closes', () => {
  test('a watch started while the connection is closing fails with CLOSED', async () => {
    const { cluster, time, tree, connection } = setUp();
    await Promise.all([tree.set('/x', '1'), time.advance(10)]);
    for (const member of cluster.members.values()) member.isHung = true;
    const closing = connection.close();
    const next = captureError(tree.watch('/s')[Symbol.asyncIterator]().next());
    expect(connection.close()).toBe(closing);
    await time.advance(1_100);
    expect((await next).code).toBe('CLOSED');
    await closing;
  });
});

test('a session reads as LOST right after a long process stall, before its expiry timer fires', async () => {
  const { time, connection } = setUp({
    session: { timeoutMs: 10_000, graceMs: 0, isLazy: false },
  });
  const session = new ClientSession(
    connection,
    { root: NO_ROOT, time, timeoutMs: 5_000 },
    { onEnd: () => undefined },
  );
  await time.advance(100);
  expect(session.state).toBe('CONNECTED');
  const observed: unknown[] = [];
  time.after(1, () => observed.push(session.state, session.signal.aborted));
  await time.stall(20_000);
  expect(observed).toEqual(['LOST', true]);
});
