/**
 * Tests the checker of the watch guarantees: a valid watch passes, and each kind of violation is
 * detected by the rule responsible for it.
 */
import { expect, it } from 'vitest';
import { asRevision } from '../../../../../src/common/model/id-types.js';
import { SampleHistoryBuilder } from '../../../../sim/checkers/fixtures/sample.js';
import type { History, WatchItem, WatchRecord } from '../../../../sim/checkers/history.js';
import { checkHistory } from '../../../../sim/checkers/index.js';
import { eventWith } from '../../../../support/builders/event-with.js';
import { bytes, create, remove, set } from '../../../../support/state/driver.js';

type Events = WatchItem & { readonly type: 'events' };

/**
 * Records a few writes and three watches: of children from a snapshot, of a subtree from a
 * revision, and of a single node from now.
 */
function createValidSample(): SampleHistoryBuilder {
  const sample = new SampleHistoryBuilder();
  sample.change('a', create('/a'));
  sample.change('a', create('/a/x', { data: bytes('1') }));
  const session = sample.open('w');
  const watches = [
    sample.watch('w', { path: '/a', scope: 'children', start: 'snapshot', session }),
    sample.watch('w', { path: '/a', scope: 'subtree', start: 1, session }),
    sample.watch('w', { path: '/a/x', scope: 'node', start: 'now', session }),
  ];
  sample.change('a', set('/a/x', '2'));
  sample.change('a', {
    kind: 'transact',
    guards: [],
    operations: [create('/a/y'), create('/a/y/z'), set('/a/x', '3')],
  });
  const deliverEvents = () => {
    for (const watch of watches.slice(0, 2)) watch.deliverEvents();
  };
  deliverEvents();
  const sender = { session, epoch: 1, seq: 1, beforeResponse: deliverEvents };
  sample.change('w', create('/a/v', { nodeKind: 'ephemeral' }), sender);
  sample.change('a', remove('/a/x'));
  deliverEvents();
  for (const { watch } of watches) watch.resumed(sample.revision);
  sample.change('a', create('/a/x', { data: bytes('4') }));
  deliverEvents();
  return sample;
}

const violatedRules = (history: History) =>
  [...new Set(checkHistory(history).map(({ rule }) => rule))].sort();

/** Returns a history that contains only the children watch, with `change` applied to its items. */
function withItems(
  change: (items: WatchItem[]) => void,
  overrides: Partial<WatchRecord> = {},
): History {
  const history = createValidSample().history();
  const items = [...history.watches[0]!.items];
  change(items);
  return { ...history, watches: [{ ...history.watches[0]!, ...overrides, items }] };
}

/** Returns the index of the event batch with the given revision among a watch's items. */
function indexOfRevision(items: readonly WatchItem[], revision: number): number {
  return items.findIndex((item) => item.type === 'events' && item.batch.revision === revision);
}

function withEvent(items: WatchItem[], revision: number, change: object): void {
  const i = indexOfRevision(items, revision);
  const item = items[i] as Events;
  const [event, ...rest] = item.batch.events;
  items[i] = { ...item, batch: { ...item.batch, events: [eventWith(event!, change), ...rest] } };
}

it('the watch checker accepts valid watches', () => {
  expect(checkHistory(createValidSample().history())).toEqual([]);
  expect(checkHistory(createValidSample().history({ isBlackBox: true }))).toEqual([]);
  expect(checkHistory(withItems(() => {}))).toEqual([]);
});

it('the watch checker detects an event outside the watched scope', () => {
  const corrupted = withItems((items) => withEvent(items, 4, { path: '/b' }));
  expect(violatedRules(corrupted)).toContain('I16 filter');
});

it('the watch checker detects batches out of order and events out of order within a batch', () => {
  const swapped = withItems((items) => {
    const [i, j] = [indexOfRevision(items, 4), indexOfRevision(items, 5)];
    const [first, second] = [items[i] as Events, items[j] as Events];
    items[i] = { ...first, batch: second.batch };
    items[j] = { ...second, batch: first.batch };
  });
  expect(violatedRules(swapped)).toContain('I16 ordered');
  const reversedBatch = withItems((items) => {
    const i = indexOfRevision(items, 5);
    const { batch } = items[i] as Events;
    items[i] = {
      ...(items[i] as Events),
      batch: { ...batch, events: [...batch.events].reverse() },
    };
  });
  expect(violatedRules(reversedBatch)).toContain('I16 ordered');
});

it('the watch checker detects an event batch that is delivered twice', () => {
  const corrupted = withItems(
    (items) => void items.splice(indexOfRevision(items, 5), 0, items[indexOfRevision(items, 5)]!),
  );
  expect(violatedRules(corrupted)).toContain('I16 unique');
});

it("the watch checker detects a batch with only some of its revision's events", () => {
  const corrupted = withItems((items) => {
    const i = indexOfRevision(items, 5);
    const { batch } = items[i] as Events;
    items[i] = { ...(items[i] as Events), batch: { ...batch, events: batch.events.slice(1) } };
  });
  expect(violatedRules(corrupted)).toContain('I16 atomic');
});

it('the watch checker detects a progress notification (bookmark) that is delivered before the events it covers', () => {
  const corrupted = withItems((items) => {
    const i = items.findIndex(({ type }) => type === 'bookmark');
    items.splice(indexOfRevision(items, 5), 0, ...items.splice(i, 1));
  });
  expect(violatedRules(corrupted)).toContain('I16 bookmarkable');
});

it('the watch checker detects a watch that resumes at the wrong revision after a reconnect', () => {
  const late = withItems((items) => {
    const i = items.findIndex(({ type }) => type === 'resumed');
    items.splice(indexOfRevision(items, 6), i - indexOfRevision(items, 6));
  });
  expect(violatedRules(late)).toContain('I16 resumable');
  const resumedAtZero = withItems((items) => {
    const i = items.findIndex(({ type }) => type === 'resumed');
    items[i] = { ...(items[i] as WatchItem & { type: 'resumed' }), revision: 0 };
  });
  expect(violatedRules(resumedAtZero)).toEqual(
    expect.arrayContaining(['I16 resumable', 'I16 reliable']),
  );
});

it('the watch checker detects a missing event and an event with the wrong data or cause', () => {
  const gap = withItems((items) => void items.splice(indexOfRevision(items, 4), 1));
  expect(violatedRules(gap)).toContain('I16 reliable');
  const wrongData = withItems((items) => withEvent(items, 4, { data: bytes('5') }));
  expect(violatedRules(wrongData)).toContain('I16 reliable');
  const cause = withItems((items) => withEvent(items, 4, { cause: 'expiry' }));
  expect(violatedRules(cause)).toContain('I16 reliable');
});

it('the watch checker detects a wrong snapshot, and one that skips events without the resync flag', () => {
  const emptySnapshot = withItems((items) => {
    items[0] = { ...(items[0] as WatchItem & { type: 'snapshot' }), nodes: [] };
  });
  expect(violatedRules(emptySnapshot)).toContain('I16 reliable');
  const snapshot = (resync: boolean) =>
    withItems((items) => {
      const nodes = (items[0] as WatchItem & { type: 'snapshot' }).nodes;
      const changed = nodes.map((node) => ({
        ...node,
        data: bytes('2'),
        stat: {
          ...node.stat,
          version: 1,
          modifyRevision: asRevision(4),
          modifyTime: node.stat.modifyTime + 2_000,
        },
      }));
      const { clientOrder, atMs } = items[indexOfRevision(items, 4)]!;
      const snapshotItem = {
        clientOrder,
        atMs,
        type: 'snapshot',
        revision: 4,
        nodes: changed,
        resync,
      } as const;
      items.splice(indexOfRevision(items, 4), 1, snapshotItem);
    });
  expect(violatedRules(snapshot(true))).toEqual([]);
  expect(violatedRules(snapshot(false))).toEqual(['I16 reliable']);
});

it('the watch checker detects a snapshot that is older than events already delivered', () => {
  const corrupted = withItems((items) => {
    const first = items[0] as WatchItem & { type: 'snapshot' };
    items.splice(indexOfRevision(items, 5) + 1, 0, { ...first, resync: true });
  });
  expect(violatedRules(corrupted)).toContain('I16 ordered');
});

it("the watch checker detects a delete event that does not carry the node's last value", () => {
  const corrupted = withItems((items) => withEvent(items, 7, { data: bytes('2') }));
  expect(violatedRules(corrupted)).toContain('I16 previous value');
});

it('the watch checker detects an update reported as a create, and a create reported as an update', () => {
  const changed = withItems((items) => withEvent(items, 4, { type: 'created' }));
  expect(violatedRules(changed)).toContain('I16 create flag');
  const created = withItems((items) => withEvent(items, 8, { type: 'changed' }));
  expect(violatedRules(created)).toContain('I16 create flag');
});

it('the watch checker detects events and bookmarks older than the requested start revision', () => {
  const watch = { ...createValidSample().history().watches[0]!, start: 100 };
  const bookmark = watch.items.filter(({ type }) => type === 'bookmark');
  for (const items of [watch.items, bookmark]) {
    const history = { ...createValidSample().history(), watches: [{ ...watch, items }] };
    expect(violatedRules(history)).toContain('I16 future revision');
  }
});

it('the watch checker allows an older resync snapshot only if the start revision was in the future', () => {
  const history = createValidSample().history();
  const resyncedFrom = (start: number, startMs: number) => {
    const [first, ...rest] = history.watches[0]!.items as [WatchItem & { type: 'snapshot' }];
    const items = [{ ...first, resync: true }, ...rest];
    return { ...history, watches: [{ ...history.watches[0]!, start, startMs, items }] };
  };
  const { revision, appliedMs } = history.truth.entries!.at(-1)!;
  expect(violatedRules(resyncedFrom(100, appliedMs + 1))).toEqual([]);
  expect(violatedRules(resyncedFrom(revision, appliedMs))).toEqual([]);
  expect(violatedRules(resyncedFrom(revision, appliedMs + 1))).toContain('I16 future revision');
});

it('the watch checker detects an event delivered after a newer response or a newer event on another watch of the same client', () => {
  const lateEvent = withItems((items) => {
    const i = indexOfRevision(items, 5);
    items[i] = { ...(items[i] as Events), clientOrder: 1_000 };
  });
  expect(violatedRules(lateEvent)).toContain('W10 one order');
  const history = createValidSample().history();
  const [first, second] = history.watches;
  const items = second!.items.map((item) =>
    item.type === 'events' && item.batch.revision === 5 ? { ...item, clientOrder: 1_000 } : item,
  );
  const ahead = { ...history, operations: [], watches: [first!, { ...second!, items }] };
  expect(violatedRules(ahead)).toContain('W10 one order');
});

it('the watch checker detects a watch that was cancelled for being slow', () => {
  expect(violatedRules(withItems(() => {}, { end: 'SESSION_EXPIRED' }))).toEqual([]);
  expect(violatedRules(withItems(() => {}, { end: 'COMPACTED' }))).toEqual(['I17 end']);
});

it('the watch checker detects a watch that never receives its remaining events after faults heal', () => {
  const sample = createValidSample();
  const before = { ...sample.history(), healedMs: sample.nowMs };
  sample.nowMs += 10_000;
  const after = { ...sample.history(), healedMs: before.endMs };
  const { watches } = after;
  expect(checkHistory({ ...after, watches: watches.slice(0, 2) })).toEqual([]);
  expect(violatedRules({ ...after, watches: watches.slice(2) })).toEqual(['I21 eventual delivery']);
  const incomplete = watches.map((watch) => ({ ...watch, isComplete: false }));
  expect(checkHistory({ ...after, watches: incomplete })).toEqual([]);
});
