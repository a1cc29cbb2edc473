/**
 * Tests locks on a real cluster: mutual exclusion, FIFO order, and no leftover nodes or sessions.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { systemEntropy } from '../../../src/client/core/random.js';
import { type Client, connect, type HeldLock, type Session } from '../../../src/client/index.js';
import { createLock, joinQueue } from '../../../src/client/recipes/lock.js';
import { RollcallError } from '../../../src/model/errors.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';
import {
  createRecipeDeps,
  listWaiters,
  SHORT_SESSION_TIMEOUT_MS,
  waitForWaiterCount,
} from '../../support/client/recipes-setup.js';
import { errorWith } from '../../support/errors.js';
import { FaultProxy } from '../../support/proxy.js';

let cluster: TestCluster;
let paths = 0;

beforeAll(async () => {
  cluster = await startTestCluster();
});

afterAll(() => cluster.close());

function client(options = {}): Client {
  const made = cluster.connect(options);
  onTestFinished(() => made.close());
  return made;
}

const fresh = (): string => `/locks/${paths++}`;

/** Connects a client to a single member through a proxy, with member discovery disabled. */
async function behindProxy(name: string) {
  const { endpoint } = cluster.members.find((member) => member.name === name)!;
  const proxy = await FaultProxy.start({ target: endpoint });
  const made = connect(proxy.address, { learnMembers: false, timeoutMs: 1_000 });
  onTestFinished(async () => {
    await Promise.all([made.close(), proxy.close()]);
  });
  return { client: made, proxy };
}

describe('a lock', () => {
  test('a lock is granted in FIFO order to one holder at a time, with increasing fencing tokens', async () => {
    const clients = Array.from({ length: 4 }, () => client());
    const path = fresh();
    const first = await clients[0]!.lock(path).acquire();
    const order: number[] = [];
    const tokens = [first.fencingToken];
    let holders = 1;
    const waiters: Promise<void>[] = [];
    for (let i = 0; i < 20; i++) {
      const waiter = clients[i % 4]!.lock(path).run(async ({ fencingToken, signal }) => {
        expect([++holders, signal.aborted]).toEqual([1, false]);
        order.push(i);
        tokens.push(fencingToken);
        await sleep(1);
        holders--;
      });
      waiters.push(waiter);
      await waitForWaiterCount(clients[0]!, path, i + 2);
    }
    holders--;
    await first.release();
    await Promise.all(waiters);
    expect(order).toEqual(Array.from({ length: 20 }, (_, i) => i));
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
    expect(await listWaiters(clients[0]!, path)).toEqual([]);
  });

  test('each lock waiter watches only its own node and its predecessor', async () => {
    const [holder, waiter] = [client(), client()];
    const path = fresh();
    await using _held = await holder.lock(path).acquire();
    const second = holder.lock(path).acquire();
    await waitForWaiterCount(holder, path, 2);
    const third = waiter.lock(path).acquire();
    await waitForWaiterCount(holder, path, 3);
    const line = [...(await holder.list(path)).nodes].sort(
      (a, b) => a.stat.createRevision - b.stat.createRevision,
    );
    const watched = () => waiter.describe().watches.map((watch) => watch.path);
    const expected = line.slice(1).map((node) => node.path);
    await expect.poll(() => watched().sort()).toEqual(expected.sort());
    await _held.release();
    await (await second).release();
    await (await third).release();
    expect(watched()).toEqual([]);
  });

  test('a lock waiter keeps waiting when its predecessor aborts and leaves the queue', async () => {
    const one = client();
    const path = fresh();
    const held = await one.lock(path).acquire();
    const leaving = new AbortController();
    const second = one.lock(path).acquire({ signal: leaving.signal });
    await waitForWaiterCount(one, path, 2);
    let isGranted = false;
    const third = one.lock(path).acquire();
    void third.then(() => {
      isGranted = true;
    });
    await waitForWaiterCount(one, path, 3);
    leaving.abort();
    await expect(second).rejects.toMatchObject({ code: 'ABORTED' });
    await waitForWaiterCount(one, path, 2);
    await one.get('/');
    expect(isGranted).toBe(false);
    await held.release();
    await (await third).release();
  });

  test('acquire with timeoutMs 0 fails on a held lock without creating a node or keeping a session', async () => {
    const [one, other] = [client(), client()];
    const path = fresh();
    const held = await one.lock(path).acquire({ timeoutMs: 0 });
    const { createCount } = (await one.get(path))!.stat;
    const tried = other.lock(path).acquire({ timeoutMs: 0 });
    await expect(tried).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'not-applied' });
    expect((await one.get(path))!.stat.createCount).toBe(createCount);
    expect(other.describe().sessions).toEqual([]);
    await held.release();
    await (await other.lock(path).acquire({ timeoutMs: 0 })).release();
  });

  test('a lock node stores the holder’s label, and its missing parents are created as containers', async () => {
    const one = client({ label: 'the one' });
    const path = `/made/as/needed${fresh()}`;
    await using _held = await one.lock(path).acquire();
    const { nodes } = await one.list(path, { withData: true });
    expect(nodes.map(({ data, stat }) => [String(data), stat.kind])).toEqual([
      ['the one', 'ephemeral'],
    ]);
    for (const parent of ['/made', '/made/as', path])
      expect((await one.get(parent))!.stat.kind).toBe('container');
  });

  test('a lock path is resolved relative to the client’s root', async () => {
    const plain = client();
    await plain.create('/apart');
    const path = fresh();
    await using _held = await client({ root: '/apart' }).lock(path).acquire();
    expect(await listWaiters(plain, path)).toEqual([]);
    expect((await listWaiters(plain, `/apart${path}`)).length).toBe(1);
    await (await plain.lock(path).acquire({ timeoutMs: 0 })).release();
  });

  test('all locks of a client share one session, which closes when the last lock is released', async () => {
    const one = client();
    const held = await Promise.all([fresh(), fresh()].map((path) => one.lock(path).acquire()));
    expect(one.describe().sessions.map(({ graceMs }) => graceMs)).toEqual([0]);
    await held[0]!.release();
    expect(one.describe().sessions.length).toBe(1);
    await held[1]!.release();
    await expect.poll(() => one.describe().sessions).toEqual([]);
  });

  test('lock() throws INVALID_ARGUMENT for the root path and for malformed paths', () => {
    const one = client();
    for (const path of ['/', 'relative', '/ends/', ''])
      expect(() => one.lock(path)).toThrow(errorWith('INVALID_ARGUMENT'));
  });
});

describe('a lock waiter', () => {
  test('a lock waiter that aborts or times out is rejected immediately and leaves no node', async () => {
    const [one, other] = [client(), client()];
    const path = fresh();
    await using _held = await one.lock(path).acquire();
    const abort = new AbortController();
    const aborted = other.lock(path).acquire({ signal: abort.signal });
    await waitForWaiterCount(one, path, 2);
    abort.abort(new Error('enough'));
    // It rejects before the next iteration of the event loop, so without a round trip.
    const atOnce = Promise.race([aborted, new Promise((resolve) => setImmediate(resolve))]);
    await expect(atOnce).rejects.toMatchObject({ code: 'ABORTED', cause: abort.signal.reason });
    const late = other.lock(path).acquire({ timeoutMs: 100 });
    await expect(late).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'not-applied' });
    await waitForWaiterCount(one, path, 1);
    expect(other.describe().watches).toEqual([]);
    await expect(other.lock(path).acquire({ signal: abort.signal })).rejects.toMatchObject({
      code: 'ABORTED',
    });
  });

  test('a lock waiter that aborts before its node is created leaves no node', async () => {
    const [one, other] = [client(), client()];
    const path = fresh();
    await using _held = await one.lock(path).acquire();
    await other.ready();
    for (let i = 0; i < 30; i++) {
      const abort = new AbortController();
      const gone = other.lock(path).acquire({ signal: abort.signal });
      setTimeout(() => abort.abort(), i / 4);
      await expect(gone).rejects.toMatchObject({ code: 'ABORTED' });
    }
    await waitForWaiterCount(one, path, 1);
    await expect.poll(() => other.describe().sessions).toEqual([]);
  });

  test('a lock waiter is rejected with NO_NODE when another client deletes its node', async () => {
    const [one, other] = [client(), client()];
    const path = fresh();
    const held = await one.lock(path).acquire();
    const waiting = other.lock(path).acquire();
    waiting.catch(() => undefined);
    await waitForWaiterCount(one, path, 2);
    const { nodes } = await one.list(path);
    const newest = [...nodes].sort((a, b) => b.stat.createRevision - a.stat.createRevision)[0]!;
    await one.delete(newest.path);
    await expect(waiting).rejects.toMatchObject({ code: 'NO_NODE' });
    await held.release();
  });

  test('a lock waiter whose session is lost rejoins at the end of the queue', async () => {
    const [one, other] = [client(), client()];
    const path = fresh();
    const held = await one.lock(path).acquire();
    const waiting = other.lock(path).acquire();
    await waitForWaiterCount(one, path, 2);
    const [session] = other.describe().sessions;
    await one.admin.revokeSession(session!.id);
    await waitForWaiterCount(one, path, 1);
    await waitForWaiterCount(one, path, 2);
    await held.release();
    await (await waiting).release();
  });

  test('a lock waiter is rejected with CLOSED and leaves the queue when its client closes', async () => {
    const [one, other] = [client(), client()];
    const path = fresh();
    await using _held = await one.lock(path).acquire();
    const waiting = other.lock(path).acquire();
    waiting.catch(() => undefined);
    await waitForWaiterCount(one, path, 2);
    await other.close();
    await expect(waiting).rejects.toMatchObject({ code: 'CLOSED' });
    expect((await listWaiters(one, path)).length).toBe(1);
  });
});

describe('a lock holder', () => {
  test('lock.run releases the lock whether the callback succeeds or fails', async () => {
    const lock = client().lock(fresh());
    const failure = new Error('of the work');
    await expect(lock.run(() => Promise.reject(failure))).rejects.toBe(failure);
    let signal: AbortSignal | undefined;
    const result = await lock.run(async (held) => {
      signal = held.signal;
      return held.fencingToken;
    });
    expect(result).toBeGreaterThan(0);
    expect(signal).toMatchObject({ aborted: true, reason: { code: 'CLOSED' } });
    await (await lock.acquire({ timeoutMs: 0 })).release();
  });

  test('releasing a lock twice, or after it was lost, succeeds', async () => {
    const one = client();
    const path = fresh();
    const held = await one.lock(path).acquire();
    await Promise.all([held.release(), held.release()]);
    await held.release();
    const again = await one.lock(path).acquire();
    await one.close();
    expect(again.signal.reason).toMatchObject({ code: 'CLOSED' });
    await again.release();
  });

  test('closing a lock holder’s client aborts its signal and passes the lock on immediately', async () => {
    const [one, other] = [client(), client()];
    const path = fresh();
    const held = await one.lock(path).acquire();
    const toldMs = momentOf(held);
    const next = other.lock(path).acquire();
    await waitForWaiterCount(other, path, 2);
    const beganMs = performance.now();
    await one.close();
    const granted = await next;
    expect(performance.now() - beganMs).toBeLessThan(1_000);
    expect(toldMs()).toBeLessThanOrEqual(performance.now());
    expect(granted.fencingToken).toBeGreaterThan(held.fencingToken);
    await granted.release();
  });

  test('a lock holder’s signal aborts with NO_NODE when its node is deleted', async () => {
    const one = client();
    const path = fresh();
    const held = await one.lock(path).acquire();
    const [node] = await listWaiters(one, path);
    await one.delete(node!);
    await expect.poll(() => held.signal.aborted).toBe(true);
    expect(held.signal.reason).toMatchObject({ code: 'NO_NODE' });
    await held.release();
  });

  test('a partitioned lock holder’s signal aborts before the next waiter gets the lock at the session timeout', async () => {
    const other = client();
    const path = fresh();
    const { client: one, proxy } = await behindProxy('r1');
    const held = await createLock(createRecipeDeps(one), path).acquire();
    const toldMs = momentOf(held);
    let grantedMs = 0;
    const next = createLock(createRecipeDeps(other), path).acquire();
    void next.then(() => {
      grantedMs = performance.now();
    });
    await waitForWaiterCount(other, path, 2);
    const cutMs = performance.now();
    proxy.blackhole();
    const granted = await next;
    expect(toldMs()).toBeLessThan(grantedMs);
    expect(held.signal.reason).toMatchObject({ code: 'SESSION_EXPIRED' });
    // A third of the timeout may have passed since the last touch.
    expect(grantedMs - cutMs).toBeGreaterThan(SHORT_SESSION_TIMEOUT_MS * 0.6);
    expect(grantedMs - cutMs).toBeLessThan(SHORT_SESSION_TIMEOUT_MS * 2);
    expect(granted.fencingToken).toBeGreaterThan(held.fencingToken);
    await granted.release();
  });

  test('a crashed lock holder keeps the lock for the full session timeout, with no shorter grace period', async () => {
    const other = client();
    const path = fresh();
    const { client: one, proxy } = await behindProxy('r2');
    await createLock(createRecipeDeps(one), path).acquire();
    const next = createLock(createRecipeDeps(other), path).acquire();
    await waitForWaiterCount(other, path, 2);
    const diedMs = performance.now();
    proxy.refuse();
    proxy.closeConnections('reset');
    await (await next).release();
    expect(performance.now() - diedMs).toBeGreaterThan(SHORT_SESSION_TIMEOUT_MS * 0.6);
    expect(performance.now() - diedMs).toBeLessThan(SHORT_SESSION_TIMEOUT_MS * 2);
  });

  test('a lock release that times out reports an unknown outcome, and the node is deleted once the network heals', async () => {
    const other = client();
    const path = fresh();
    const { client: one, proxy } = await behindProxy('r3');
    const held = await createLock(createRecipeDeps(one, { timeoutMs: 10_000 }), path).acquire();
    proxy.blackhole();
    const beganMs = performance.now();
    await expect(held.release()).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
    expect(performance.now() - beganMs).toBeLessThan(1_500);
    expect(held.signal.aborted).toBe(true);
    expect((await listWaiters(other, path)).length).toBe(1);
    proxy.heal();
    await waitForWaiterCount(other, path, 0);
  });

  test('joining a lock queue leaves no orphaned node when the create has an unknown outcome', async () => {
    const one = client();
    const path = fresh();
    const session = await one.session();
    const forgetful = {
      create: async (...asked: Parameters<Session['create']>) => {
        const done = await session.create(...asked);
        if (done.stat.kind === 'container') return done;
        throw new RollcallError('RESULT_DROPPED', 'as told', { outcome: 'unknown' });
      },
      list: session.list.bind(session),
      delete: session.delete.bind(session),
      signal: session.signal,
    } as unknown as Session;
    const joining = joinQueue(forgetful, { path, kind: 'lock', data: '' }, systemEntropy);
    await expect(joining).rejects.toMatchObject({ code: 'RESULT_DROPPED' });
    expect((await one.get(path))!.stat).toMatchObject({ childCount: 0, createCount: 1 });
  });
});

/**
 * Returns a function that gives the time at which the lock's signal aborted, or infinity if it has
 * not.
 */
function momentOf({ signal }: HeldLock): () => number {
  let atMs = Number.POSITIVE_INFINITY;
  signal.addEventListener('abort', () => {
    atMs = performance.now();
  });
  return () => atMs;
}
