/**
 * Tests how a client keeps one watch consistent across reconnects: event ordering, snapshots, and
 * recovery from missed events.
 */

import { describe, expect, test } from 'vitest';
import { WatchAssembler } from '../../../src/client/core/watch.js';
import type * as wire from '../../../src/common/gen/index.js';
import { WatchScope } from '../../../src/common/gen/index.js';
import type { EventType } from '../../../src/common/model/event.js';
import { toEventTypeEnum } from '../../../src/common/rpc/proto-conversions.js';

function node(path: string, data = ''): wire.Node {
  return { path, data: Buffer.from(data), stat: undefined, nullData: false };
}

function events(revision: number, ...changes: readonly (readonly [EventType, string])[]) {
  const list = changes.map(([type, path]) => ({
    type: toEventTypeEnum(type),
    node: node(path, `${revision}`),
    cause: 'client',
    override: undefined,
  }));
  return response({ events: { revision, events: list } });
}

function snapshot(revision: number, paths: readonly string[], overrides: object = {}) {
  const nodes = paths.map((path) => ({ node: node(path), override: undefined }));
  return response({ snapshot: { nodes, revision, complete: true, resync: false, ...overrides } });
}

function response(fields: object): wire.WatchResponse {
  return fields as wire.WatchResponse;
}

function createChildrenFeed(from: 'snapshot' | 'now' | number = 'snapshot'): WatchAssembler {
  return new WatchAssembler({ path: '/s', scope: 'children', from, getEpoch: () => 'c1.1' });
}

describe('a watch that starts with a snapshot', () => {
  test('a watch emits a chunked snapshot only once it is complete', () => {
    const feed = createChildrenFeed();
    expect(feed.start()).toEqual({ path: '/s', scope: WatchScope.CHILDREN, snapshot: true });
    expect(feed.receive(snapshot(5, ['/s/a'], { complete: false }))).toEqual([]);
    const [emitted] = feed.receive(snapshot(5, ['/s/b']));
    expect(emitted).toMatchObject({ type: 'snapshot', revision: 5, resync: false });
    expect(emitted).toHaveProperty('nodes.length', 2);
  });

  test('a watch emits a revision split over several messages atomically, or not at all', () => {
    const feed = createChildrenFeed(4);
    const makeChunk = (more: boolean, path: string) => {
      const { events: message } = events(5, ['created', path]);
      return response({ events: { ...message, more } });
    };
    expect(feed.receive(makeChunk(true, '/s/a'))).toEqual([]);
    expect(feed.start().afterRevision).toBe(4);
    expect(feed.receive(makeChunk(true, '/s/a'))).toEqual([]);
    const [emitted] = feed.receive(makeChunk(false, '/s/b'));
    expect(emitted).toMatchObject({ changes: [{ path: '/s/a' }, { path: '/s/b' }] });
    expect(feed.revision).toBe(5);
  });

  test('a watch requests a new snapshot when the previous one was interrupted', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, ['/s/a'], { complete: false }));
    expect(feed.start().snapshot).toBe(true);
    const [emitted] = feed.receive(snapshot(6, ['/s/b']));
    expect(emitted).toMatchObject({ nodes: [{ path: '/s/b' }] });
  });

  test('a watch discards earlier snapshot chunks when the member restarts the snapshot', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, ['/s/gone'], { complete: false }));
    feed.receive(snapshot(9, ['/s/a'], { complete: false, restarted: true }));
    const [emitted] = feed.receive(snapshot(9, ['/s/b']));
    expect(emitted).toMatchObject({ nodes: [{ path: '/s/a' }, { path: '/s/b' }] });
  });

  test('changes that arrive between the chunks of a snapshot are merged into the snapshot', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, ['/s/a', '/s/b'], { complete: false }));
    expect(feed.receive(events(6, ['deleted', '/s/a'], ['created', '/s/0']))).toEqual([]);
    const [emitted] = feed.receive(snapshot(7, ['/s/c']));
    const paths = emitted?.type === 'snapshot' ? emitted.nodes.map(({ path }) => path) : [];
    expect(paths).toEqual(['/s/0', '/s/b', '/s/c']);
  });

  test('a watch resumes after the last revision that it has received', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, []));
    feed.receive(events(7, ['created', '/s/a']));
    expect(feed.start()).toMatchObject({ afterRevision: 7 });
    feed.confirm(9);
    expect(feed.start()).toMatchObject({ afterRevision: 9 });
  });
});

describe('changes', () => {
  test('the changes of one revision are emitted as one event', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, []));
    const [change] = feed.receive(events(6, ['created', '/s/a'], ['created', '/s/b']));
    expect(change).toMatchObject({ type: 'change', revision: 6, changes: [{}, {}] });
  });

  test('a watch does not emit changes at or below a revision that it has already emitted', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, []));
    feed.receive(events(6, ['created', '/s/a']));
    expect(feed.receive(events(6, ['created', '/s/a']))).toEqual([]);
    expect(feed.receive(events(4, ['created', '/s/old']))).toEqual([]);
  });

  test('emitted changes hold a copy of the node data, not a view of the message buffer', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, []));
    const message = events(6, ['created', '/s/a']);
    const [change] = feed.receive(message);
    message.events!.events[0]!.node!.data.fill(0);
    expect(change?.type === 'change' && String(change.changes[0]!.node.data)).toBe('6');
  });
});

describe('after missed events', () => {
  test('a watch marks a snapshot that replaces missed events with resync: true, even if the member did not', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, ['/s/a']));
    const [resyncSnapshot] = feed.receive(snapshot(50, ['/s/b']));
    expect(resyncSnapshot).toMatchObject({ revision: 50, resync: true });
  });

  test('a watch whose buffered events were dropped requests a new snapshot and marks it with resync: true', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, []));
    feed.requireResync();
    expect(feed.start()).toMatchObject({ snapshot: true });
    expect(feed.receive(events(6, ['created', '/s/a']))).toEqual([]);
    expect(feed.receive(snapshot(6, ['/s/a']))[0]).toMatchObject({ resync: true });
  });

  test('a watch emits nothing from a lagging member until that member has caught up', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, []));
    feed.receive(events(20, ['created', '/s/a']));
    feed.start();
    expect(feed.receive(snapshot(10, ['/s/old'], { resync: true }))).toEqual([]);
    expect(feed.receive(events(15, ['deleted', '/s/old']))).toEqual([]);
    const [emitted] = feed.receive(events(20, ['created', '/s/a']));
    expect(emitted).toMatchObject({ type: 'snapshot', revision: 20, nodes: [{ path: '/s/a' }] });
    expect(feed.receive(events(21, ['created', '/s/b']))[0]).toMatchObject({ type: 'change' });
  });

  test("a watch holds back a lagging member's snapshot until the member confirms the last revision that the watch had seen", () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, []));
    feed.confirm(20);
    feed.start();
    feed.receive(snapshot(10, ['/s/a'], { resync: true }));
    expect(feed.confirm(19)).toEqual([]);
    expect(feed.confirm(20)).toMatchObject([{ type: 'snapshot', revision: 20, resync: true }]);
  });
});

describe('a watch that starts from a revision of another cluster epoch', () => {
  const epochChanged = { resync: true, epochChanged: true };

  test('a watch resumed from a revision of another cluster epoch emits the new snapshot at once, although its revision is lower', () => {
    const feed = createChildrenFeed(1_000);
    const [emitted] = feed.receive(snapshot(10, ['/s/a'], epochChanged));
    expect(emitted).toMatchObject({ type: 'snapshot', revision: 10, resync: true });
    expect(feed.receive(events(11, ['created', '/s/b']))[0]).toMatchObject({ type: 'change' });
    expect(feed.start()).toMatchObject({ afterRevision: 11 });
  });

  test('a watch from another cluster epoch requests a new snapshot when the first one was interrupted', () => {
    const feed = createChildrenFeed(1_000);
    feed.receive(snapshot(10, ['/s/a'], { ...epochChanged, complete: false }));
    expect(feed.start()).toMatchObject({ snapshot: true });
    const [emitted] = feed.receive(snapshot(9, ['/s/b']));
    expect(emitted).toMatchObject({ revision: 9, resync: true, nodes: [{ path: '/s/b' }] });
  });
});

describe('liveness', () => {
  test('a watch emits "live" and "stale" only when its liveness changes', () => {
    const feed = createChildrenFeed();
    feed.receive(snapshot(5, []));
    const types = [
      ...feed.confirm(5),
      ...feed.confirm(6),
      ...feed.markStale(1_600),
      ...feed.markStale(1_700),
      ...feed.confirm(6),
    ].map(({ type }) => type);
    expect(types).toEqual(['live', 'stale', 'live']);
  });

  test('a watch does not emit "live" before its first snapshot', () => {
    expect(createChildrenFeed().confirm(5)).toEqual([]);
  });
});

describe('start position of a watch', () => {
  test('a watch from "now" sends no start revision until it has learned one', () => {
    const feed = createChildrenFeed('now');
    expect(feed.start()).toEqual({ path: '/s', scope: WatchScope.CHILDREN });
    feed.confirm(7);
    expect(feed.start()).toMatchObject({ afterRevision: 7 });
  });

  test.each([
    ['a bookmark', response({ bookmark: 0 })],
    ['a snapshot', snapshot(0, [], { resync: true })],
  ])('a watch from "now" resumes after %s at revision 0', (_, message) => {
    const feed = createChildrenFeed('now');
    feed.receive(message);
    expect(feed.start()).toMatchObject({ afterRevision: 0 });
  });

  test('a watch can start after any given revision, including 0', () => {
    expect(createChildrenFeed(0).start()).toMatchObject({ afterRevision: 0 });
    expect(createChildrenFeed(9).start()).toMatchObject({ afterRevision: 9 });
  });
});
