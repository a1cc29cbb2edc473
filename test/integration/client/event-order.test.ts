/**
 * Tests that the client never returns a response at a revision before it has delivered all watch
 * events up to that revision, including after failover to another member.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Client, WatchEvent } from '../../../src/client/index.js';
import { A, B, setUp } from '../../support/client/connection-setup.js';
import { errorDetail } from '../../support/client/fake-messages.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

describe('during failover to another member', () => {
  test('after failover the client restarts its watches before it resends pending reads', async () => {
    const { cluster, time, tree } = setUp();
    cluster.change('/s/a', '1');
    const events: WatchEvent[] = [];
    tree.watch('/s', { scope: 'children' }).subscribe((event) => events.push(event));
    await time.advance(10);
    cluster.member(A).isHung = true;
    const read = tree.get('/s/a', { consistency: 'session' });
    cluster.change('/s/a', '2');
    await time.advance(2_000);
    expect(String((await read)!.data)).toBe('2');
    const [first] = cluster.member(B).frames;
    const kinds = first!.operations!.map(({ watch }) => (watch === undefined ? 'read' : 'watch'));
    expect(kinds).toEqual(['watch', 'read']);
    expect(events.at(-1)).toMatchObject({ revision: cluster.revision });
  });

  test('after failover, a session-consistent read asks for at least the highest revision that the client has seen in any watch event or response', async () => {
    const { cluster, time, tree } = setUp();
    tree.watch('/s', { scope: 'children' }).subscribe(() => undefined);
    await time.advance(10);
    const seenRevision = cluster.change('/s/a', '1');
    await time.advance(10);
    cluster.member(A).crash();
    const read = tree.get('/s/a', { consistency: 'session' });
    await time.advance(100);
    await read;
    const sentOperations = cluster.member(B).frames.flatMap(({ operations = [] }) => operations);
    expect(sentOperations.find(({ get }) => get !== undefined)!.get).toMatchObject({
      minRevision: seenRevision,
    });
  });

  test('after failover, a watch reports isLive false while the new member rejects it, and true once the member accepts it', async () => {
    const { cluster, time, tree } = setUp();
    const watch = tree.watch('/s', { scope: 'children' });
    watch.subscribe(() => undefined);
    await time.advance(10);
    for (const stream of cluster.activeMember!.streams) stream.deliver([{ bookmark: 10 }]);
    expect(watch.isLive).toBe(true);
    cluster.member(B).watchErrorCode = 'OVERLOADED';
    cluster.member(A).crash();
    await time.advance(10);
    expect(watch.isLive).toBe(false);
    cluster.member(B).watchErrorCode = undefined;
    await time.advance(500);
    for (const stream of cluster.activeMember!.streams) stream.deliver([{ bookmark: 11 }]);
    expect(watch.isLive).toBe(true);
  });
});

describe('a resumed watch that the new member rejects at first', () => {
  /**
   * Starts a watch that receives its snapshot from member A. The client fails over to member B
   * next.
   */
  async function setUpWatch(session: { isLazy: boolean }) {
    const fixture = setUp({ session: { timeoutMs: 10_000, graceMs: 0, ...session } });
    const { cluster, time, tree } = fixture;
    cluster.change('/s/a', '1');
    const watchRevisions: number[] = [];
    tree.watch('/s', { scope: 'children' }).subscribe((event) => {
      if (event.type === 'snapshot' || event.type === 'change') watchRevisions.push(event.revision);
    });
    await time.advance(10);
    expect(watchRevisions).toHaveLength(1);
    return { ...fixture, watchRevisions, secondMember: cluster.member(B) };
  }

  test('a watch that was rejected after failover is restarted before later writes are sent, so it delivers their events before they resolve', async () => {
    const { cluster, time, tree, watchRevisions, secondMember } = await setUpWatch({
      isLazy: false,
    });
    secondMember.watchErrorCode = secondMember.sessionErrorCode = 'UNAVAILABLE';
    cluster.member(A).crash();
    await time.advance(5);
    secondMember.watchErrorCode = secondMember.sessionErrorCode = undefined;
    const writeResult = tree
      .set('/s/a', '2')
      .then(({ revision }) => ({ revision, lastWatched: watchRevisions.at(-1) }));
    await time.advance(50);
    const { revision } = cluster;
    expect(await writeResult).toEqual({ revision, lastWatched: revision });
  });

  test("after failover, a read's response is held back until a watch that was rejected has been restarted and has caught up to that revision", async () => {
    const { cluster, time, tree, watchRevisions, secondMember } = await setUpWatch({
      isLazy: true,
    });
    secondMember.hasNoLeader = true;
    cluster.member(A).crash();
    await time.advance(5);
    const read = tree.get('/s/a').then((node) => ({ node, lastWatched: watchRevisions.at(-1) }));
    await time.advance(5);
    const [watchId, readId] = secondMember.frames.flatMap(({ operations = [] }) =>
      operations.flatMap(({ id, watch, get }) => (watch || get?.path === '/s/a' ? id : [])),
    );
    secondMember.hasNoLeader = false;
    const revision = cluster.change('/s/a', '2');
    const get = { node: cluster.nodeMessage('/s/a'), revision };
    const [stream] = secondMember.streams;
    stream!.deliver([
      { response: { id: watchId, error: errorDetail('UNAVAILABLE') } },
      { response: { id: readId, get } },
    ]);
    await time.advance(5);
    expect(await read).toMatchObject({ node: { stat: { version: 1 } }, lastWatched: revision });
  });

  test('a watch that a member keeps rejecting does not block calls that the member accepts', async () => {
    const { cluster, time, tree, secondMember } = await setUpWatch({ isLazy: true });
    secondMember.watchErrorCode = 'OVERLOADED';
    cluster.member(A).crash();
    for (let i = 0; i < 20; i++) {
      const calls = [tree.set('/s/a', `${i}`), tree.get('/s/a')] as const;
      await time.advance(2);
      expect(String((await Promise.all(calls))[1]!.data)).toBe(`${i}`);
    }
    const sentOperations = secondMember.frames.flatMap(({ operations = [] }) => operations);
    expect(sentOperations.filter(({ watch }) => watch !== undefined).length).toBeLessThan(8);
    // The first write was sent twice but applied only once.
    expect(sentOperations.filter(({ set, seq }) => set !== undefined && seq === 1)).toHaveLength(2);
    expect(cluster.applied).toEqual([
      '/s/a=1',
      ...Array.from({ length: 20 }, (_, i) => `/s/a=${i}`),
    ]);
  });
});

class ConcurrentReader {
  reads = 0;
  /** Revisions that a read returned before the watch had delivered their events. */
  readonly prematureRevisions: number[] = [];

  /** Reads in a tight loop until the signal aborts. */
  async run(
    client: Client,
    getLastEventRevision: () => number,
    signal: AbortSignal,
  ): Promise<void> {
    for (let i = 0; !signal.aborted; i++) {
      const consistency = i % 2 === 0 ? 'session' : 'linearizable';
      const node = await client.get('/n', { consistency, timeoutMs: 2_000 }).catch(() => undefined);
      if (node === undefined) continue;
      this.reads++;
      if (node.stat.modifyRevision > getLastEventRevision())
        this.prematureRevisions.push(node.stat.modifyRevision);
    }
  }

  async waitForMoreReads(count: number): Promise<void> {
    const initialReads = this.reads;
    await until(() => this.reads >= initialReads + count, `${count} more reads`);
  }
}

test("a read never returns a change before the client's watch has delivered it, while members are killed and restarted", async () => {
  const cluster = await startTestCluster();
  onTestFinished(() => cluster.close());
  const [writer, reader] = [cluster.connect(), cluster.connect()];
  await writer.create('/n');
  let lastEventRevision = 0;
  const revisions: number[] = [];
  reader.watch('/n').subscribe((event) => {
    if (event.type === 'snapshot' || event.type === 'change') lastEventRevision = event.revision;
    if (event.type === 'change') revisions.push(event.revision);
  });
  await until(() => lastEventRevision > 0, 'the first snapshot');
  const controller = new AbortController();
  const concurrentReader = new ConcurrentReader();
  const reading = Promise.all(
    [1, 2, 3].map(() => concurrentReader.run(reader, () => lastEventRevision, controller.signal)),
  );
  const writing = (async () => {
    for (let i = 0; !controller.signal.aborted; i++) {
      await writer.set('/n', `${i}`).catch(() => undefined);
      await sleep(1);
    }
  })();
  for (let round = 0; round < 4; round++) {
    await concurrentReader.waitForMoreReads(50);
    const { endpoint } = reader.describe().endpoints.find(({ use }) => use === 'current')!;
    const { name } = cluster.members.find((member) => member.endpoint === endpoint)!;
    await cluster.kill(name);
    await concurrentReader.waitForMoreReads(50);
    await cluster.restart(name);
  }
  controller.abort();
  await Promise.all([reading, writing]);
  expect(concurrentReader.prematureRevisions).toEqual([]);
  expect(revisions.length).toBeGreaterThan(0);
  expect(revisions).toEqual([...new Set(revisions)].sort((a, b) => a - b));
});
