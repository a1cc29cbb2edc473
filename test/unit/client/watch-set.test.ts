/**
 * Tests the watches of one connection. A bookmark (a message confirming progress up to a revision)
 * covers all watches at once, so the client must know which of them the member had already started
 * when it sent the bookmark.
 */

import { expect, test } from 'vitest';
import { StreamActivity } from '../../../src/client/core/session-stream.js';
import { TreeWatch } from '../../../src/client/core/watch.js';
import { WatchSet } from '../../../src/client/core/watch-set.js';
import type { WatchEvent } from '../../../src/client/index.js';
import type * as wire from '../../../src/common/gen/index.js';
import { EventType } from '../../../src/common/gen/index.js';
import { FakeCluster } from '../../support/client/fake-cluster.js';
import { firstChoice, TestTime } from '../../support/client/test-time.js';

function setUp() {
  const activity = new StreamActivity(0);
  const [time, seen] = [new TestTime(), { revision: 0, clusterEpoch: '' }];
  const watches = new WatchSet({
    time,
    random: firstChoice,
    activity,
    seen,
    onChanged: () => undefined,
  });
  let lastId = 0;
  const takeId = (): number => ++lastId;
  const send = () => watches.takeMessages(takeId).messages;
  return { watches, send, time, seen };
}

function eventsAt(revision: number, type: number = EventType.DELETED): wire.WatchResponse {
  const cluster = new FakeCluster([]);
  cluster.revision = revision - 1;
  cluster.change('/n', 'x');
  const event = { type, node: cluster.nodeMessage('/n'), cause: 'client' };
  return { events: { revision, events: [event] } } as unknown as wire.WatchResponse;
}

test('a progress notification (bookmark) sent before the member started a watch does not make that watch skip events', () => {
  const { watches, send } = setUp();
  const watch = new TreeWatch(watches, '/n', { from: 5 });
  const events: WatchEvent[] = [];
  watch.deliverTo({ onEvent: (event) => void events.push(event), onEnd: () => undefined });
  const messages = send();
  const startMessage = messages.find((message) => message.watch !== undefined)!;
  watches.confirm(9);
  expect([watch.revision, watch.isLive]).toEqual([5, false]);
  watches.receive(startMessage.id, eventsAt(7));
  expect(events).toMatchObject([{ type: 'change', revision: 7 }]);
  watches.confirm(9);
  expect([watch.revision, watch.isLive]).toEqual([9, true]);
});

test('a resumed watch without events becomes live only after the member has responded to its request', () => {
  const { watches, send } = setUp();
  const watch = new TreeWatch(watches, '/n', { from: 5 });
  const messages = send();
  expect(messages.map(({ watch: startMessage }) => startMessage?.path)).toEqual(['/n']);
  watches.confirm(9);
  expect(watch.isLive).toBe(false);
  watches.onResponse(messages[0]!.id);
  watches.confirm(9);
  expect([watch.revision, watch.isLive]).toEqual([9, true]);
});

test('the response to cancelling one watch is not taken as proof that the member has started another watch', () => {
  const { watches, send } = setUp();
  const otherWatch = new TreeWatch(watches, '/other', { from: 5 });
  send();
  const watch = new TreeWatch(watches, '/n', { from: 5 });
  send();
  void otherWatch.close();
  const unwatchMessage = send().find((message) => message.unwatch !== undefined)!;
  watches.onResponse(unwatchMessage.id);
  watches.confirm(9);
  expect([watch.revision, watch.isLive]).toEqual([5, false]);
});

test('the response to a later request is not taken as proof that the watch has started', () => {
  const { watches, send } = setUp();
  const watch = new TreeWatch(watches, '/n', { from: 5 });
  watches.onResponse(send()[0]!.id + 1);
  watches.confirm(9);
  expect([watch.revision, watch.isLive]).toEqual([5, false]);
});

test.each(['snapshot', 'now', 5] as const)(
  'a watch from %s that starts after a STALE notice is stale once the member accepts it',
  (from) => {
    const { watches, send } = setUp();
    watches.onStale(1_500);
    const events: WatchEvent[] = [];
    const watch = new TreeWatch(watches, '/n', { from });
    watch.deliverTo({ onEvent: (event) => void events.push(event), onEnd: () => undefined });
    watches.onResponse(send()[0]!.id);
    expect(events).toEqual([{ type: 'stale', ageMs: 1_500 }]);
  },
);

test.each([EventType.UNSPECIFIED, 99])(
  'an event of the unknown type %i is not delivered: the watch restarts from a snapshot, or fails if it may not',
  (type) => {
    const { watches, send } = setUp();
    const events: WatchEvent[] = [];
    const errorCodes: unknown[] = [];
    for (const onOverflow of ['resync', 'fail'] as const)
      new TreeWatch(watches, `/${onOverflow}`, { from: 5, onOverflow }).deliverTo({
        onEvent: (event) => void events.push(event),
        onEnd: (error) => void errorCodes.push(error?.code),
      });
    for (const { id } of send()) watches.receive(id, eventsAt(7, type));
    watches.confirm(9);
    expect({ events, errorCodes }).toEqual({ events: [], errorCodes: ['PROTOCOL'] });
    const restarts = send().flatMap(({ watch }) => watch ?? []);
    expect(restarts).toMatchObject([{ path: '/resync', snapshot: true }]);
  },
);

test('the age of a cluster epoch grows from its first snapshot, also if that reports none', async () => {
  const { watches, time, seen } = setUp();
  const receive = (epochAgeMs: number) =>
    watches.receive(1, { snapshot: { revision: 1, epochAgeMs } } as wire.WatchResponse);
  // A restored cluster reports 0 until its first write, and so does a member whose clock is behind.
  seen.clusterEpoch = 'c.2.n';
  receive(0);
  await time.advance(60_000);
  expect(watches.epochAgeMs).toBe(60_000);
  receive(0);
  expect(watches.epochAgeMs).toBe(60_000);
  receive(70_000);
  expect(watches.epochAgeMs).toBe(70_000);
  seen.clusterEpoch = 'c.3.m';
  expect(watches.epochAgeMs).toBe(0);
  receive(5);
  expect(watches.epochAgeMs).toBe(5);
});

test('watches are loading from a chunk that is not the last, until none has followed for 3 s', async () => {
  const { watches, time } = setUp();
  watches.receive(1, { snapshot: { nodes: [], revision: 1, complete: true } });
  expect(watches.isLoading).toBe(false);
  watches.receive(1, { snapshot: { nodes: [], revision: 1, complete: false } });
  expect(watches.isLoading).toBe(true);
  await time.advance(3_000);
  expect(watches.isLoading).toBe(false);
});
