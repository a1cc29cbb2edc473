/**
 * Tests calls on a client connection against in-memory members with a manual clock: what is resent,
 * how often a write is applied, and which errors callers see.
 */
import { describe, expect, test } from 'vitest';
import {
  A,
  B,
  captureError,
  countListeners,
  setUp,
} from '../../support/client/connection-setup.js';

describe('calls', () => {
  test('calls made in one event-loop iteration are batched into one frame', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', '0'), time.advance(10)]);
    const { frames } = cluster.member(A);
    const initialFrameCount = frames.length;
    const sets = Array.from({ length: 100 }, (_, i) => tree.set('/x', `${i}`));
    await time.advance(1);
    await Promise.all(sets);
    expect(frames.length).toBe(initialFrameCount + 1);
    expect(frames.at(-1)!.operations!.map(({ seq }) => seq)).toEqual(
      Array.from({ length: 100 }, (_, i) => i + 2),
    );
  });

  test('a session-consistency read proceeds while the session cannot attach', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    cluster.member(B).sessionErrorCode = 'NO_QUORUM';
    cluster.member(A).crash();
    const pendingRead = tree.get('/x', { consistency: 'session' });
    await time.advance(100);
    expect(String((await pendingRead)!.data)).toBe('first');
  });

  test('calls that share an abort signal add one listener to it, and remove it when they finish', async () => {
    const { time, tree } = setUp();
    const controller = new AbortController();
    const count = countListeners(controller.signal);
    const sets = Array.from({ length: 50 }, () =>
      tree.set('/x', '', { signal: controller.signal }),
    );
    expect(count()).toBe(1);
    await time.advance(10);
    await Promise.all(sets);
    expect(count()).toBe(0);
    const abortedReads = Array.from({ length: 3 }, () =>
      tree.get('/x', { signal: controller.signal }),
    );
    const failures = abortedReads.map(captureError);
    controller.abort();
    for (const error of failures) expect((await error).code).toBe('ABORTED');
    expect(count()).toBe(0);
  });

  test('reads and writes fail with UNAVAILABLE at their deadline when no member is reachable', async () => {
    const { cluster, time, tree } = setUp();
    for (const member of cluster.members.values()) member.isDown = true;
    const calls = [tree.get('/x', { timeoutMs: 700 }), tree.set('/x', '', { timeoutMs: 700 })];
    const failures = calls.map(captureError);
    await time.advance(700);
    for (const error of failures) {
      expect(await error).toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
    }
  });

  test('read-only calls do not open a session', async () => {
    const { cluster, time, tree } = setUp();
    const pendingRead = tree.get('/nowhere');
    await time.advance(1);
    expect(await pendingRead).toBeUndefined();
    expect(cluster.sessions.size).toBe(0);
  });

  test('calls keep their order, so a read issued after a write sees it', async () => {
    const { time, tree } = setUp();
    const set = tree.set('/x', 'new');
    const pendingRead = tree.get('/x');
    await time.advance(1);
    await set;
    expect(String((await pendingRead)!.data)).toBe('new');
  });

  test('a client never has more than 1,024 unacknowledged writes in flight', async () => {
    const { cluster, time, tree } = setUp();
    const sets = Array.from({ length: 3_000 }, (_, i) => tree.set('/x', `${i}`));
    await time.advance(1);
    await Promise.all(sets);
    for (const { operations, ackedSeq } of cluster.member(A).frames) {
      const seqs = operations!.map(({ seq }) => seq).filter((seq) => seq > 0);
      expect(Math.max(0, ...seqs)).toBeLessThan(Math.max(1, ackedSeq!) + 1_024);
    }
    expect(cluster.applied.length).toBe(3_000);
  });

  test('a call is rejected with OVERLOADED when 100,000 calls are already queued', async () => {
    const { tree, connection } = setUp();
    const queuedCalls = Array.from({ length: 100_000 }, () => captureError(tree.set('/x', '')));
    expect((await captureError(tree.set('/x', ''))).code).toBe('OVERLOADED');
    await connection.close();
    expect((await queuedCalls[0]!).code).toBe('CLOSED');
  });

  test('an oversized write is rejected with TOO_LARGE before it is sent', async () => {
    const { tree } = setUp();
    const error = await captureError(tree.set('/x', Buffer.alloc(2 * 1024 * 1024)));
    expect([error.code, error.outcome]).toEqual(['TOO_LARGE', 'not-applied']);
  });
});

describe('rebalancing to a restarted member', () => {
  test('a client moves to a restarted member with far fewer clients, without losing writes or reporting a disconnect', async () => {
    const { cluster, time, links, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    const states: string[] = [];
    links.state.listen(() => states.push(links.state.value));
    const sets: Promise<unknown>[] = [];
    for (let i = 0; i < 100; i++) {
      sets.push(tree.set('/x', `${i}`));
      if (i === 50) for (const stream of cluster.member(A).streams) stream.deliver([{ moveTo: B }]);
      await time.advance(100);
    }
    expect(cluster.member(A).frames.at(-1)).toEqual({ leaving: true });
    expect(cluster.member(A).streams.size).toBe(0);
    await Promise.all(sets);
    expect(cluster.activeMember!.endpoint).toBe(B);
    expect(cluster.applied).toEqual(['/x=first', ...sets.map((_, i) => `/x=${i}`)]);
    expect(states).toEqual([]);
  });
});

describe('failover from an unavailable member', () => {
  test('a client fails over to another member, and every write is applied once, in order', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    cluster.member(A).isHung = true;
    const sets = Array.from({ length: 50 }, (_, i) => tree.set('/x', `${i}`));
    await time.advance(1);
    cluster.member(A).crash();
    await time.advance(1);
    await Promise.all(sets);
    expect(cluster.activeMember!.endpoint).toBe(B);
    expect(cluster.applied).toEqual(['/x=first', ...sets.map((_, i) => `/x=${i}`)]);
  });

  test('a write that was applied but not acknowledged before a crash returns its original result on retry', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    const member = cluster.member(A);
    for (const stream of member.streams) stream.deliver = () => undefined;
    const set = tree.set('/x', 'second');
    await time.advance(1);
    expect(cluster.applied).toEqual(['/x=first', '/x=second']);
    member.crash();
    await time.advance(10);
    expect((await set).stat.version).toBe(1);
    expect(cluster.applied).toEqual(['/x=first', '/x=second']);
  });

  test('a client fails over after 450 ms without a response to a pending request', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    cluster.member(A).isHung = true;
    const set = tree.set('/x', 'second');
    await time.advance(440);
    expect(cluster.applied).toEqual(['/x=first']);
    await time.advance(90);
    await set;
    expect(cluster.applied).toEqual(['/x=first', '/x=second']);
    expect(cluster.activeMember!.endpoint).toBe(B);
  });

  test('a client dials a second member in parallel when the first is slow to connect', async () => {
    const { cluster, time, tree } = setUp();
    cluster.member(A).isHung = true;
    const set = tree.set('/x', 'first');
    await time.advance(240);
    expect(cluster.member(B).connections).toBe(0);
    await time.advance(20);
    await set;
    expect(cluster.activeMember!.endpoint).toBe(B);
  });

  test('the time spent connecting does not count as unresponsiveness of the member', async () => {
    const { cluster, time, tree } = setUp({ endpoints: [A] });
    const member = cluster.member(A);
    member.isHung = true;
    const set = tree.set('/x', 'first');
    await time.advance(1_000);
    const deliveries: (() => void)[] = [];
    for (const stream of member.streams) {
      const deliver = stream.deliver.bind(stream);
      stream.deliver = (items) => void deliveries.push(() => deliver(items));
    }
    member.isHung = false;
    await time.advance(300);
    expect(cluster.activeMember!.endpoint).toBe(A);
    for (const stream of member.streams) Reflect.deleteProperty(stream, 'deliver');
    for (const deliver of deliveries) deliver();
    await time.advance(10);
    await set;
    expect(cluster.activeMember!.endpoint).toBe(A);
  });

  test('a stall of the client process does not count as unresponsiveness of the member', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    const member = cluster.member(A);
    const deliveries: (() => void)[] = [];
    for (const stream of member.streams) {
      const deliver = stream.deliver.bind(stream);
      stream.deliver = (items) => void deliveries.push(() => deliver(items));
    }
    const set = tree.set('/x', 'second');
    await time.advance(100);
    await time.stall(2_000);
    for (const deliver of deliveries) deliver();
    await time.advance(1);
    await set;
    expect(cluster.activeMember!.endpoint).toBe(A);
  });

  test('a client does not fail over while the member sends progress messages', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    const [stream] = cluster.member(A).streams;
    const deliver = stream!.deliver.bind(stream);
    stream!.deliver = () => undefined;
    const set = captureError(tree.set('/x', 'second'));
    for (let i = 0; i < 22; i++) {
      await time.advance(250);
      deliver([{ progress: true }]);
    }
    expect((await set).code).toBe('TIMEOUT');
    expect(cluster.activeMember!.endpoint).toBe(A);
  });
});

describe('call deadlines', () => {
  test('an unanswered write fails with TIMEOUT and an unknown outcome at its deadline', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    for (const member of cluster.members.values()) member.isHung = true;
    const set = captureError(tree.set('/x', 'second', { timeoutMs: 1_000 }));
    const pendingRead = captureError(tree.get('/x', { timeoutMs: 1_000 }));
    await time.advance(1_000);
    expect(await set).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
    expect(await pendingRead).toMatchObject({ outcome: 'not-applied' });
  });

  test('a deadline that passes during a process stall still lets the client read the pending response', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    const member = cluster.member(A);
    member.isHung = true;
    const set = tree.set('/x', 'second', { timeoutMs: 100 });
    await time.advance(50);
    // The member responds during the stall, but the client reads the response only after its timers
    // have fired.
    time.after(200, () => {
      member.isHung = false;
    });
    await time.stall(300);
    await time.advance(1);
    expect((await set).stat.version).toBe(1);
  });

  test('a write that timed out is still applied once the members recover, before any later write', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    for (const member of cluster.members.values()) member.isHung = true;
    const set = captureError(tree.set('/x', 'second', { timeoutMs: 100 }));
    await time.advance(200);
    expect((await set).outcome).toBe('unknown');
    for (const member of cluster.members.values()) member.isHung = false;
    const third = tree.set('/x', 'third', { timeoutMs: 60_000 });
    await time.advance(10_000);
    await third;
    expect(cluster.applied).toEqual(['/x=first', '/x=second', '/x=third']);
  });

  test('a write that was rejected and then timed out is applied at most once and does not block later writes', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    cluster.member(A).writesToReject = 3;
    const second = captureError(tree.set('/x', 'second', { timeoutMs: 1 }));
    const third = tree.set('/x', 'third');
    await time.advance(2_000);
    expect((await second).code).toBe('TIMEOUT');
    await third;
    expect(cluster.applied.filter((entry) => entry === '/x=second').length).toBeLessThanOrEqual(1);
    expect(cluster.applied.at(-1)).toBe('/x=third');
  });

  test('a call fails at its deadline with UNAVAILABLE and the connection error when all members are down', async () => {
    const { cluster, time, tree } = setUp();
    for (const member of cluster.members.values()) member.isDown = true;
    const set = captureError(tree.set('/x', ''));
    await time.advance(5_000);
    expect(await set).toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
    expect(String(await set)).toContain('is gone');
  });

  test('with failFast, a call fails without waiting for its deadline when all members are down', async () => {
    const { cluster, time, tree } = setUp({ failFast: true });
    for (const member of cluster.members.values()) member.isDown = true;
    const set = captureError(tree.set('/x', ''));
    await time.advance(100);
    expect((await set).code).toBe('UNAVAILABLE');
  });

  test('with failFast, a call outlasts a refused connection to a sole endpoint, which may be a load balancer', async () => {
    const { cluster, time, tree } = setUp({ failFast: true, endpoints: [A] });
    cluster.member(A).isDown = true;
    const set = tree.set('/x', '').catch(({ code }) => code);
    await time.advance(2);
    cluster.member(A).isDown = false;
    await time.advance(1_000);
    expect(await set).toHaveProperty('revision');
  });

  test('with failFast, a call fails within a second if a sole endpoint refuses every connection', async () => {
    const { cluster, time, tree } = setUp({ failFast: true, endpoints: [A] });
    cluster.member(A).isDown = true;
    const set = captureError(tree.set('/x', ''));
    await time.advance(1_000);
    expect(await set).toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
  });
});

describe('aborting a call', () => {
  test('aborting a call rejects it immediately with ABORTED and removes the signal listener', async () => {
    const { time, tree } = setUp();
    const controller = new AbortController();
    const listeners = countListeners(controller.signal);
    const set = tree.set('/x', 'one', { signal: controller.signal });
    await time.advance(1);
    await set;
    expect(listeners()).toBe(0);
    const second = captureError(tree.set('/x', 'two', { signal: controller.signal }));
    expect(listeners()).toBe(1);
    controller.abort('enough');
    expect(await second).toMatchObject({
      code: 'ABORTED',
      outcome: 'not-applied',
      cause: 'enough',
    });
    expect(listeners()).toBe(0);
    expect((await captureError(tree.get('/x', { signal: controller.signal }))).code).toBe(
      'ABORTED',
    );
  });

  test('a write that is aborted before it is sent is never applied', async () => {
    const { cluster, time, tree } = setUp();
    const controller = new AbortController();
    const set = captureError(tree.set('/x', 'one', { signal: controller.signal }));
    controller.abort();
    await set;
    await time.advance(100);
    expect(cluster.applied).toEqual([]);
  });
});

test('a read rejected by a member that is shutting down is retried elsewhere, ahead of a later write', async () => {
  const { cluster, time, tree } = setUp();
  await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
  cluster.activeMember!.isShuttingDown = true;
  const read = tree.get('/x');
  const set = tree.set('/x', 'second');
  await time.advance(2_000);
  expect(String((await read)?.data)).toBe('first');
  await set;
  expect(cluster.applied).toEqual(['/x=first', '/x=second']);
});

describe('a write that a member rejects temporarily', () => {
  test('a temporarily rejected write is resent with its sequence number, followed by later writes in order', async () => {
    const { cluster, time, tree } = setUp();
    await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
    cluster.member(A).writesToReject = 2;
    const sets = Array.from({ length: 20 }, (_, i) => tree.set('/x', `${i}`));
    await time.advance(2_000);
    await Promise.all(sets);
    expect(cluster.applied).toEqual(['/x=first', ...sets.map((_, i) => `/x=${i}`)]);
  });
});
