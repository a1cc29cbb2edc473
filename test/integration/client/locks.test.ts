/**
 * Tests locks on a real cluster: mutual exclusion, FIFO order, and no leftover nodes or sessions.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Client, HeldLock, Session } from '../../../src/client/index.js';
import { getLocalQueue } from '../../../src/client/recipes/local-queue.js';
import { createLock } from '../../../src/client/recipes/lock.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import {
  createRecipeDeps,
  listWaiters,
  SHORT_SESSION_TIMEOUT_MS,
  waitForWaiterCount,
} from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';

let cluster: TestCluster;
let pathCount = 0;

beforeAll(async () => {
  cluster = await startTestCluster();
});

afterAll(() => cluster.close());

function createClient(options = {}): Client {
  const newClient = cluster.connect(options);
  onTestFinished(() => newClient.close());
  return newClient;
}

const newLockPath = (): string => `/locks/${pathCount++}`;

/** Connects a client to a single member through a proxy, with member discovery disabled. */
async function connectThroughProxy(name: string) {
  const { endpoint } = cluster.members.find((member) => member.name === name)!;
  const proxy = await FaultProxy.start({ target: endpoint });
  const newClient = connect(proxy.address, { learnMembers: false, timeoutMs: 1_000 });
  onTestFinished(async () => {
    await Promise.all([newClient.close(), proxy.close()]);
  });
  return { client: newClient, proxy };
}

describe('a lock', () => {
  test('a lock is granted in FIFO order to one holder at a time, with increasing fencing tokens', async () => {
    const clients = Array.from({ length: 4 }, () => createClient());
    const path = newLockPath();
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
    const [holder, waiter] = [createClient(), createClient()];
    const path = newLockPath();
    await using _held = await holder.lock(path).acquire();
    const second = holder.lock(path).acquire();
    await waitForWaiterCount(holder, path, 2);
    const third = waiter.lock(path).acquire();
    await waitForWaiterCount(holder, path, 3);
    const queue = [...(await holder.list(path)).nodes].sort(
      (a, b) => a.stat.createRevision - b.stat.createRevision,
    );
    const getWatchedPaths = () => waiter.describe().watches.map((watch) => watch.path);
    const expected = queue.slice(1).map((node) => node.path);
    await expect.poll(() => getWatchedPaths().sort()).toEqual(expected.sort());
    await _held.release();
    await (await second).release();
    await (await third).release();
    expect(getWatchedPaths()).toEqual([]);
  });

  test('a lock waiter keeps waiting when its predecessor aborts and leaves the queue', async () => {
    const clientA = createClient();
    const path = newLockPath();
    const held = await clientA.lock(path).acquire();
    const waiterController = new AbortController();
    const second = clientA.lock(path).acquire({ signal: waiterController.signal });
    await waitForWaiterCount(clientA, path, 2);
    let isGranted = false;
    const third = clientA.lock(path).acquire();
    void third.then(() => {
      isGranted = true;
    });
    await waitForWaiterCount(clientA, path, 3);
    waiterController.abort();
    await expect(second).rejects.toMatchObject({ code: 'ABORTED' });
    await waitForWaiterCount(clientA, path, 2);
    await clientA.get('/');
    expect(isGranted).toBe(false);
    await held.release();
    await (await third).release();
  });

  test('acquire with timeoutMs 0 fails on a held lock without creating a node or keeping a session', async () => {
    const [clientA, clientB] = [createClient(), createClient()];
    const path = newLockPath();
    const held = await clientA.lock(path).acquire({ timeoutMs: 0 });
    const { createCount } = (await clientA.get(path))!.stat;
    const attempt = clientB.lock(path).acquire({ timeoutMs: 0 });
    await expect(attempt).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'not-applied' });
    expect((await clientA.get(path))!.stat.createCount).toBe(createCount);
    expect(clientB.describe().sessions).toEqual([]);
    await held.release();
    await (await clientB.lock(path).acquire({ timeoutMs: 0 })).release();
  });

  test('a lock node stores the holder’s label, and its missing parents are created as containers', async () => {
    const clientA = createClient({ label: 'the one' });
    const path = `/made/as/needed${newLockPath()}`;
    await using _held = await clientA.lock(path).acquire();
    const { nodes } = await clientA.list(path, { withData: true });
    expect(nodes.map(({ data, stat }) => [String(data), stat.kind])).toEqual([
      ['the one', 'ephemeral'],
    ]);
    for (const parent of ['/made', '/made/as', path])
      expect((await clientA.get(parent))!.stat.kind).toBe('container');
  });

  test('a lock path is resolved relative to the client’s root', async () => {
    const rootClient = createClient();
    await rootClient.create('/apart');
    const path = newLockPath();
    await using _held = await createClient({ root: '/apart' }).lock(path).acquire();
    expect(await listWaiters(rootClient, path)).toEqual([]);
    expect((await listWaiters(rootClient, `/apart${path}`)).length).toBe(1);
    await (await rootClient.lock(path).acquire({ timeoutMs: 0 })).release();
  });

  test('all locks of a client share one session, which closes when the last lock is released', async () => {
    const clientA = createClient();
    const held = await Promise.all(
      [newLockPath(), newLockPath()].map((path) => clientA.lock(path).acquire()),
    );
    expect(clientA.describe().sessions.map(({ graceMs }) => graceMs)).toEqual([0]);
    await held[0]!.release();
    expect(clientA.describe().sessions.length).toBe(1);
    await held[1]!.release();
    await expect.poll(() => clientA.describe().sessions).toEqual([]);
  });

  test('lock() throws INVALID_ARGUMENT for the root path and for malformed paths', () => {
    const clientA = createClient();
    for (const path of ['/', 'relative', '/ends/', ''])
      expect(() => clientA.lock(path)).toThrow(errorWith('INVALID_ARGUMENT'));
  });
});

describe('a lock waiter', () => {
  test('a lock waiter that aborts or times out is rejected immediately and leaves no node', async () => {
    const [clientA, clientB] = [createClient(), createClient()];
    const path = newLockPath();
    await using _held = await clientA.lock(path).acquire();
    const abort = new AbortController();
    const aborted = clientB.lock(path).acquire({ signal: abort.signal });
    await waitForWaiterCount(clientA, path, 2);
    abort.abort(new Error('enough'));
    // The aborted acquire() must reject before the next event loop iteration, which shows that it
    // does not wait for the server.
    const immediateResult = Promise.race([
      aborted,
      new Promise((resolve) => setImmediate(resolve)),
    ]);
    await expect(immediateResult).rejects.toMatchObject({
      code: 'ABORTED',
      cause: abort.signal.reason,
    });
    const timedOutAcquire = clientB.lock(path).acquire({ timeoutMs: 100 });
    await expect(timedOutAcquire).rejects.toMatchObject({
      code: 'TIMEOUT',
      outcome: 'not-applied',
    });
    await waitForWaiterCount(clientA, path, 1);
    expect(clientB.describe().watches).toEqual([]);
    await expect(clientB.lock(path).acquire({ signal: abort.signal })).rejects.toMatchObject({
      code: 'ABORTED',
    });
  });

  test('a lock waiter that aborts before its node is created leaves no node', async () => {
    const [clientA, clientB] = [createClient(), createClient()];
    const path = newLockPath();
    await using _held = await clientA.lock(path).acquire();
    await clientB.ready();
    for (let i = 0; i < 30; i++) {
      const abort = new AbortController();
      const abortedAcquire = clientB.lock(path).acquire({ signal: abort.signal });
      setTimeout(() => abort.abort(), i / 4);
      await expect(abortedAcquire).rejects.toMatchObject({ code: 'ABORTED' });
    }
    await waitForWaiterCount(clientA, path, 1);
    await expect.poll(() => clientB.describe().sessions).toEqual([]);
  });

  test('a lock waiter rejoins the queue when another client deletes its node', async () => {
    const [clientA, clientB] = [createClient(), createClient()];
    const path = newLockPath();
    const held = await clientA.lock(path).acquire();
    const pendingAcquire = clientB.lock(path).acquire();
    pendingAcquire.catch(() => undefined);
    await waitForWaiterCount(clientA, path, 2);
    const { nodes } = await clientA.list(path);
    const newest = [...nodes].sort((a, b) => b.stat.createRevision - a.stat.createRevision)[0]!;
    await clientA.delete(newest.path);
    await waitForWaiterCount(clientA, path, 2);
    await held.release();
    expect((await pendingAcquire).fencingToken).toBeGreaterThan(newest.stat.createRevision);
  });

  test('a lock waiter whose session is lost rejoins at the end of the queue', async () => {
    const [clientA, clientB] = [createClient(), createClient()];
    const path = newLockPath();
    const held = await clientA.lock(path).acquire();
    const pendingAcquire = clientB.lock(path).acquire();
    await waitForWaiterCount(clientA, path, 2);
    const [session] = clientB.describe().sessions;
    await clientA.admin.revokeSession(session!.id);
    await waitForWaiterCount(clientA, path, 1);
    await waitForWaiterCount(clientA, path, 2);
    await held.release();
    await (await pendingAcquire).release();
  });

  test('a lock waiter is rejected with CLOSED and leaves the queue when its client closes', async () => {
    const [clientA, clientB] = [createClient(), createClient()];
    const path = newLockPath();
    await using _held = await clientA.lock(path).acquire();
    const pendingAcquire = clientB.lock(path).acquire();
    pendingAcquire.catch(() => undefined);
    await waitForWaiterCount(clientA, path, 2);
    await clientB.close();
    await expect(pendingAcquire).rejects.toMatchObject({ code: 'CLOSED' });
    expect((await listWaiters(clientA, path)).length).toBe(1);
  });
});

describe('a lock holder', () => {
  test('lock.run releases the lock whether the callback succeeds or fails', async () => {
    const lock = createClient().lock(newLockPath());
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
    const clientA = createClient();
    const path = newLockPath();
    const held = await clientA.lock(path).acquire();
    await Promise.all([held.release(), held.release()]);
    await held.release();
    const secondLock = await clientA.lock(path).acquire();
    await clientA.close();
    expect(secondLock.signal.reason).toMatchObject({ code: 'CLOSED' });
    await secondLock.release();
  });

  test('closing a lock holder’s client aborts its signal and passes the lock on immediately', async () => {
    const [clientA, clientB] = [createClient(), createClient()];
    const path = newLockPath();
    const held = await clientA.lock(path).acquire();
    const getLossTimeMs = trackLossTime(held);
    const next = clientB.lock(path).acquire();
    await waitForWaiterCount(clientB, path, 2);
    const startMs = performance.now();
    await clientA.close();
    const nextLock = await next;
    expect(performance.now() - startMs).toBeLessThan(1_000);
    expect(getLossTimeMs()).toBeLessThanOrEqual(performance.now());
    expect(nextLock.fencingToken).toBeGreaterThan(held.fencingToken);
    await nextLock.release();
  });

  test('a lock holder’s signal aborts with NO_NODE when its node is deleted', async () => {
    const clientA = createClient();
    const path = newLockPath();
    const held = await clientA.lock(path).acquire();
    const [node] = await listWaiters(clientA, path);
    await clientA.delete(node!);
    await expect.poll(() => held.signal.aborted).toBe(true);
    expect(held.signal.reason).toMatchObject({ code: 'NO_NODE' });
    await held.release();
  });

  test('a partitioned lock holder’s signal aborts before its session times out and the next waiter gets the lock', async () => {
    const clientB = createClient();
    const path = newLockPath();
    const { client: clientA, proxy } = await connectThroughProxy('r1');
    const held = await createLock(createRecipeDeps(clientA), path).acquire();
    const getLossTimeMs = trackLossTime(held);
    let grantedMs = 0;
    const next = createLock(createRecipeDeps(clientB), path).acquire();
    void next.then(() => {
      grantedMs = performance.now();
    });
    await waitForWaiterCount(clientB, path, 2);
    const partitionedAtMs = performance.now();
    proxy.blackhole();
    const nextLock = await next;
    expect(getLossTimeMs()).toBeLessThan(grantedMs);
    expect(held.signal.reason).toMatchObject({ code: 'SESSION_EXPIRED' });
    // The session timeout counts from the last heartbeat, which may have been up to a third of the
    // timeout before the partition.
    expect(grantedMs - partitionedAtMs).toBeGreaterThan(SHORT_SESSION_TIMEOUT_MS * 0.6);
    expect(grantedMs - partitionedAtMs).toBeLessThan(SHORT_SESSION_TIMEOUT_MS * 2);
    expect(nextLock.fencingToken).toBeGreaterThan(held.fencingToken);
    await nextLock.release();
  });

  test('a crashed lock holder keeps the lock for the full session timeout, with no shorter grace period', async () => {
    const clientB = createClient();
    const path = newLockPath();
    const { client: clientA, proxy } = await connectThroughProxy('r2');
    await createLock(createRecipeDeps(clientA), path).acquire();
    const next = createLock(createRecipeDeps(clientB), path).acquire();
    await waitForWaiterCount(clientB, path, 2);
    const diedAtMs = performance.now();
    proxy.refuse();
    proxy.closeConnections('reset');
    await (await next).release();
    expect(performance.now() - diedAtMs).toBeGreaterThan(SHORT_SESSION_TIMEOUT_MS * 0.6);
    expect(performance.now() - diedAtMs).toBeLessThan(SHORT_SESSION_TIMEOUT_MS * 2);
  });

  test('a lock release that times out reports an unknown outcome, and the node is deleted once the network heals', async () => {
    const clientB = createClient();
    const path = newLockPath();
    const { client: clientA, proxy } = await connectThroughProxy('r3');
    const held = await createLock(createRecipeDeps(clientA, { timeoutMs: 10_000 }), path).acquire();
    proxy.blackhole();
    const startMs = performance.now();
    await expect(held.release()).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
    expect(performance.now() - startMs).toBeLessThan(1_500);
    expect(held.signal.aborted).toBe(true);
    expect((await listWaiters(clientB, path)).length).toBe(1);
    proxy.heal();
    await waitForWaiterCount(clientB, path, 0);
  });

  test('joining a lock queue leaves no orphaned node when the create has an unknown outcome', async () => {
    const clientA = createClient();
    const path = newLockPath();
    const session = await clientA.session();
    const lossySession = {
      create: async (...args: Parameters<Session['create']>) => {
        const created = await session.create(...args);
        if (created.stat.kind === 'container') return created;
        throw new RollcallError('RESULT_DROPPED', 'injected error', { outcome: 'unknown' });
      },
      list: session.list.bind(session),
      transact: session.transact.bind(session),
      id: session.id,
      signal: session.signal,
    } as unknown as Session;
    const joining = getLocalQueue(
      lossySession,
      { path, prefix: 'lock-seq-', limit: 1 },
      systemTime,
    ).join('');
    await expect(joining).rejects.toMatchObject({ code: 'RESULT_DROPPED' });
    expect((await clientA.get(path))!.stat).toMatchObject({ childCount: 0, createCount: 1 });
  });
});

/**
 * Returns a function that gives the time at which the lock's signal aborted, or infinity if it has
 * not.
 */
function trackLossTime({ signal }: HeldLock): () => number {
  let atMs = Number.POSITIVE_INFINITY;
  signal.addEventListener('abort', () => {
    atMs = performance.now();
  });
  return () => atMs;
}
