/**
 * Tests the watch guarantees that apply to a whole connection (guarantee W3–W5, W7, W9, W10):
 * revisions arrive in one order, no event is lost silently, and nothing is buffered for a client
 * that does not read.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../../../src/common/model/limits.js';
import type { Delivery } from '../../../../src/server/member/member-api.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import { bytes, create, remove, set } from '../../../support/state/driver.js';
import { formatDelivery, SingleMemberCluster } from './support.js';
import { WatchFixture } from './watch-fixture.js';

/**
 * Returns the revisions of the event batches and snapshots that a client received, in delivery
 * order.
 */
function revisionsOf(deliveries: readonly Delivery[]): number[] {
  return deliveries.flatMap((delivery) => {
    if (delivery.type === 'events') return [delivery.batch.revision as number];
    return delivery.type === 'snapshot' ? [delivery.revision as number] : [];
  });
}

const sortAscending = (numbers: readonly number[]) => [...numbers].sort((a, b) => a - b);

describe('two watches on one connection', () => {
  it('two watches on one connection that catch up from different revisions share one revision order', () => {
    const fixture = new WatchFixture();
    fixture.applyAndPublish(create('/a'), create('/b'));
    for (let i = 0; i < 5; i++) fixture.applyAndPublish(create(`/a/${i}`), create(`/b/${i}`));
    const reader = fixture.addWatcher('/a', 'children', 6);
    reader.watch('/b', 'children', 2, 2);
    reader.flush();
    const revisions = revisionsOf(reader.client.deliveries);
    expect(revisions).toEqual([4, 6, 7, 8, 9, 10, 11, 12]);
  });

  it('two watches on one connection keep revision order while only one of them is lagging', () => {
    const fixture = new WatchFixture();
    fixture.applyAndPublish(create('/a'), create('/b'));
    for (let i = 0; i < 3_000; i++) fixture.applyAndPublish(set('/a', `${i}`));
    const reader = fixture.addWatcher('/b', 'node', 'now');
    reader.watch('/a', 'node', 2, 2);
    for (let turn = 0; turn < 6; turn++) {
      fixture.applyAndPublish(set('/b', `${turn}`));
      reader.flush();
    }
    const revisions = revisionsOf(reader.client.deliveries);
    expect(revisions).toHaveLength(3_006);
    expect(revisions).toEqual(sortAscending(revisions));
    expect(reader.connection.laggingCount).toBe(0);
  });

  it('two watches on one connection keep revision order while one receives a large snapshot', () => {
    const fixture = new WatchFixture();
    fixture.applyAndPublish(create('/a'), create('/b'));
    for (let i = 0; i < 3_500; i++)
      fixture.applyAndPublish(create(`/a/${String(i).padStart(5, '0')}`));
    const reader = fixture.addWatcher('/b', 'node', 'now');
    reader.watch('/a', 'subtree', 'snapshot', 2);
    for (let turn = 0; turn < 6; turn++) {
      fixture.applyAndPublish(set('/b', `${turn}`), set('/a/00001', `${turn}`));
      reader.flush();
    }
    const { deliveries } = reader.client;
    const revisions = revisionsOf(deliveries);
    expect(revisions).toEqual(sortAscending(revisions));
    const eventsForB = deliveries.filter(
      (delivery) => delivery.type === 'events' && delivery.watch === 1,
    );
    expect(eventsForB).toHaveLength(6);
    const pages = deliveries.filter((delivery) => delivery.type === 'snapshot');
    expect(pages.map((delivery) => delivery.type === 'snapshot' && delivery.complete)).toEqual([
      false,
      false,
      false,
      true,
    ]);
  });

  it('snapshot pages of two watches on one connection are sent round-robin', () => {
    const fixture = new WatchFixture();
    fixture.applyAndPublish(create('/a'), create('/b'), create('/b/x'));
    for (let i = 0; i < 3_500; i++)
      fixture.applyAndPublish(create(`/a/${i}`, { data: bytes('x'.repeat(300)) }));
    const reader = fixture.addWatcher('/a', 'subtree', 'snapshot');
    reader.watch('/b', 'subtree', 'snapshot', 2);
    for (let turn = 0; turn < 8; turn++) reader.flush();
    const order = reader.client.deliveries.map(
      (delivery) => delivery.type === 'snapshot' && delivery.watch,
    );
    expect(order.indexOf(2)).toBeLessThan(3);
    expect(order.filter((watch) => watch === 1).length).toBeGreaterThan(3);
  });
});

describe('the watches of one connection under random writes and backpressure', () => {
  const step = fc.constantFrom('/a', '/a/b', '/c', 'block', 'drain', 'flush', 'flush');
  const history = fc.constantFrom(3, 8, 1_000);

  it("a connection's watches share one revision order, and each gets every event or a resync snapshot", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), history, (steps, historyEventsMax) => {
        const fixture = new WatchFixture(historyEventsMax);
        fixture.applyAndPublish(create('/a'), create('/a/b'), create('/c'));
        const reader = fixture.addWatcher('/a', 'subtree', 'snapshot');
        reader.watch('/c', 'node', 'snapshot', 2);
        reader.watch('/', 'children', 'snapshot', 3);
        for (const action of steps) {
          if (action === 'block') reader.block();
          else if (action === 'drain') reader.drain();
          else if (action === 'flush') reader.flush();
          else fixture.applyAndPublish(set(action, 'x'));
        }
        reader.drain();
        for (let turn = 0; turn < 3; turn++) reader.flush();
        const { deliveries } = reader.client;
        const revisions = revisionsOf(deliveries);
        expect(revisions).toEqual(sortAscending(revisions));
        expect(reader.connection.laggingCount).toBe(0);
        for (const [watch, path] of [
          [1, '/a/b'],
          [2, '/c'],
          [3, '/a'],
        ] as const)
          expect(lastSeenRevision(deliveries, watch, path)).toBe(
            fixture.driver.tree.get(path)!.stat.modifyRevision,
          );
      }),
      { numRuns: propertyRuns(300) },
    );
  });
});

/**
 * Returns the revision of a node's latest change, according to the deliveries that a client
 * received.
 */
function lastSeenRevision(deliveries: readonly Delivery[], watch: number, path: string): number {
  let revision = 0;
  for (const delivery of deliveries) {
    if (delivery.type === 'events' && delivery.watch === watch)
      for (const event of delivery.batch.events) if (event.path === path) revision = event.revision;
    if (delivery.type === 'snapshot' && delivery.watch === watch)
      for (const node of delivery.nodes)
        if (node.path === path) revision = node.stat.modifyRevision;
  }
  return revision;
}

describe('a revision with thousands of events', () => {
  it('a revision with 5,000 events arrives as one batch, for live and catching-up watches alike (W4)', () => {
    const solo = SingleMemberCluster.elected();
    const owner = solo.connectSession(1);
    owner.write(create('/a'), 1);
    for (let i = 0; i < 5_000; i++) {
      owner.write(create(`/a/${i}`, { nodeKind: 'ephemeral' }), i + 2);
      if (i % 500 !== 0) continue;
      solo.turn();
      owner.attachment.acknowledge(i + 3);
    }
    solo.turn();
    expect(solo.core.tree.get('/a')?.stat.childCount).toBe(5_000);
    const [live, late] = [solo.connect(), solo.connect()];
    live.watch('/a');
    solo.turn();
    const before = solo.core.tree.revision;
    owner.write({ kind: 'closeSession' }, 5_002);
    solo.turn();
    late.watch('/a', before);
    solo.turn();
    for (const client of [live, late]) {
      const batches = client.deliveries.filter(({ type }) => type === 'events');
      expect(batches).toHaveLength(1);
      expect(batches[0]).toMatchObject({ batch: { revision: before + 1 } });
      expect(batches[0]?.type === 'events' && batches[0].batch.events.length).toBe(5_000);
    }
  });
});

describe('an idle connection', () => {
  it('an idle connection with a watch gets a progress notification (bookmark) at least every second (W5)', () => {
    const solo = SingleMemberCluster.elected();
    const reader = solo.connect();
    reader.watch('/');
    solo.advance(300);
    for (let second = 0; second < 5; second++) {
      reader.takeDeliveries();
      solo.advance(1_000);
      const bookmarks = reader.deliveries.filter(({ type }) => type === 'bookmark');
      expect(bookmarks.length).toBeGreaterThan(0);
      expect(bookmarks.at(-1)).toMatchObject({ revision: solo.core.tree.revision });
    }
  });
});

describe('event history compaction', () => {
  it('compacting the event history up to just before a deletion still delivers that deletion (W9)', () => {
    const fixture = new WatchFixture(2);
    fixture.applyAndPublish(
      create('/a'),
      create('/a/x'),
      set('/a/x', '1'),
      remove('/a/x'),
      create('/a/y'),
    );
    const { tree } = fixture.driver;
    expect(tree.compactRevision).toBe(3);
    expect(fixture.addWatcher('/a', 'children', 3).takeDeliveries()).toEqual([
      'deleted /a/x',
      'created /a/y',
    ]);
    expect(fixture.addWatcher('/a', 'children', 2).takeDeliveries()).toEqual([
      'marked complete [/a/y]',
    ]);
  });

  it('compaction resyncs only the watch that needed the dropped events, and the resync is counted', () => {
    const fixture = new WatchFixture(4);
    fixture.applyAndPublish(create('/a'), create('/b'), create('/a/1'));
    const reader = fixture.addWatcher('/a', 'children', 'now');
    reader.watch('/b', 'children', 'now', 2);
    reader.block();
    fixture.applyAndPublish(create('/a/2'));
    reader.flush();
    fixture.applyAndPublish(create('/a/3'));
    for (let i = 0; i < 4; i++) fixture.applyAndPublish(create(`/b/${i}`));
    reader.drain();
    reader.flush();
    const received = reader.client.deliveries
      .filter(({ type }) => type !== 'bookmark')
      .map(formatDelivery);
    // The first event was queued before the full send buffer was detected. The later events for /a
    // were compacted, so that watch must end with a resync snapshot.
    expect(received.at(-1)).toBe('marked complete [/a/1 /a/2 /a/3]');
    expect(received.filter((text) => text.startsWith('marked'))).toHaveLength(1);
    expect(received.filter((text) => text.startsWith('created /b'))).toHaveLength(4);
    expect(fixture.hub.resyncs).toBe(1);
  });
});

describe('a client that stops reading', () => {
  it('a client that stops reading is sent at most its buffer limit plus one page, then is resynced', () => {
    const solo = SingleMemberCluster.elected({ historyEventsMax: 500 });
    const writer = solo.connect();
    writer.write(create('/a'));
    writer.write(create('/a/x'));
    solo.turn();
    const reader = solo.connect();
    let deliveredBytes = 0;
    const sink = {
      deliver: (batch: readonly Delivery[]) => {
        for (const delivery of batch)
          if (delivery.type === 'events')
            for (const { data } of delivery.batch.events) deliveredBytes += data.length;
        reader.deliveries.push(...batch);
      },
      unsentBytes: () => deliveredBytes,
    };
    reader.attachment = solo.core.attach({ identities: [], ordered: true }, sink);
    reader.watch('/a', 'snapshot');
    solo.turn();
    const data = new Uint8Array(4 * 1024);
    for (let i = 0; i < 2_000; i++) {
      writer.write({ kind: 'set', path: '/a/x', data, version: -1 });
      if (i % 10 === 0) solo.turn();
    }
    solo.turn();
    expect(deliveredBytes).toBeLessThan(2 * ATTACHMENT_UNSENT_BYTES_MAX);
    deliveredBytes = 0;
    reader.takeDeliveries();
    reader.attachment.drained();
    solo.turn();
    expect(reader.takeDeliveries()).toContain('marked complete [/a/x]');
  });
});

describe('a client that resumes reading', () => {
  it('a client that resumes reading gets the missed events in chunks of about the send buffer limit', () => {
    const fixture = new WatchFixture();
    fixture.applyAndPublish(create('/a'));
    const reader = fixture.addWatcher('/a', 'node', 'now');
    reader.block();
    fixture.applyAndPublish(set('/a', '0'));
    reader.flush();
    for (let i = 0; i < 200; i++) fixture.applyAndPublish(set('/a', `${i}`.repeat(10_000)));
    reader.drain();
    const chunkSizes: number[] = [];
    while (reader.connection.laggingCount > 0) {
      reader.client.deliveries.length = 0;
      reader.flush();
      const batches = reader.client.deliveries.filter((delivery) => delivery.type === 'events');
      chunkSizes.push(
        batches.flatMap(({ batch }) => batch.events).reduce((sum, e) => sum + e.data.length, 0),
      );
    }
    expect(Math.max(...chunkSizes)).toBeLessThan(ATTACHMENT_UNSENT_BYTES_MAX + 30_000);
    expect(chunkSizes.length).toBeGreaterThan(10);
  });
});

describe('a watch from a revision that the cluster never reached', () => {
  it('a watch from a future revision is treated as another cluster epoch and gets a resync snapshot (W8)', () => {
    const solo = SingleMemberCluster.elected();
    const writer = solo.connect();
    writer.write(create('/a'));
    solo.turn();
    const futureRevision = solo.core.tree.revision + 3;
    const reader = solo.connect();
    reader.watch('/', futureRevision);
    solo.advance(100);
    const [watchResponse, snapshot] = reader.takeDeliveries();
    expect([watchResponse, snapshot]).toEqual(['1 done', 'marked complete [/a]']);
  });
});
