/**
 * Checks that the changes a subscriber receives always add up to the current instance list, however
 * slowly it reads. It never gets a duplicate join, or a leave for an instance that it never saw,
 * and its backlog stays small.
 */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { encodeInstance } from '../../../../src/codec/instance.js';
import { ChangeType, type SubscribeResponse } from '../../../../src/gen/index.js';
import type { EventType, TreeEvent } from '../../../../src/model/event.js';
import { asRevision } from '../../../../src/model/ids.js';
import type { TreeNode } from '../../../../src/model/node.js';
import { fromStatMessage } from '../../../../src/rpc/convert.js';
import type { Delivery } from '../../../../src/server/service.js';
import { FeedReader } from '../../../support/feed-reader.js';
import { spec } from '../../../support/instance.js';

const PATH = '/services/s';
const { JOIN, CHANGE, LEAVE } = ChangeType;

function dataOf(id: string, weight: number): Uint8Array {
  return encodeInstance(spec({ id, weight, zone: weight % 2 === 0 ? 'even' : 'odd' }));
}

/** The nodes of one service, changed one at a time by the test. */
class Roll {
  readonly nodes = new Map<string, TreeNode>();
  revision = 0;

  /** Creates the instance if it does not exist, and otherwise changes or deletes it. */
  change(id: string, act: 'change' | 'leave'): TreeEvent {
    const path = `${PATH}/${id}`;
    const held = this.nodes.get(path);
    const revision = asRevision(++this.revision);
    const type: EventType =
      held === undefined ? 'created' : act === 'leave' ? 'deleted' : 'changed';
    const createRevision = held?.stat.createRevision ?? revision;
    const stat = { ...fromStatMessage(undefined), createRevision, modifyRevision: revision };
    const data = type === 'deleted' ? held!.data : dataOf(id, this.revision);
    if (type === 'deleted') this.nodes.delete(path);
    else this.nodes.set(path, { path, data, stat });
    return { type, path, revision, ordinal: 0, stat, data, cause: 'client', aclId: 0 };
  }

  snapshot(resync = false): Delivery {
    const revision = asRevision(this.revision);
    const flags = { complete: true, resync, isForeign: false, restarted: false };
    return { type: 'snapshot', watch: 1, nodes: [...this.nodes.values()], revision, ...flags };
  }
}

const eventsOf = (event: TreeEvent): Delivery => ({
  type: 'events',
  watch: 1,
  batch: { revision: event.revision, events: [event] },
});

/** A subscriber that applies the messages it receives and asserts that they are consistent. */
class Reader extends FeedReader {
  readonly roll = new Map<string, number>();
  readonly messages: SubscribeResponse[] = [];
  readonly #zone: string;

  constructor(zone = '') {
    super(PATH, zone === '' ? undefined : { zone }, (message) => this.#hear(message));
    this.#zone = zone;
  }

  #hear(message: SubscribeResponse): void {
    this.messages.push(message);
    if (message.snapshot !== undefined) {
      this.roll.clear();
      for (const { id, createRevision } of message.snapshot.instances)
        this.roll.set(id, createRevision);
    }
    for (const { type, instance } of message.changes?.changes ?? []) {
      const { id, createRevision, zone } = instance!;
      expect([id, type !== JOIN]).toEqual([id, this.roll.has(id)]);
      if (type === LEAVE) this.roll.delete(id);
      else {
        if (type === CHANGE) expect(this.roll.get(id)).toBe(createRevision);
        if (this.#zone !== '') expect(zone).toBe(this.#zone);
        this.roll.set(id, createRevision);
      }
    }
  }
}

function expected(roll: Roll, zone: string): Map<string, number> {
  const held = [...roll.nodes.values()].filter(({ data }) =>
    Buffer.from(data).includes(`"zone":"${zone}`),
  );
  return new Map(held.map(({ path, stat }) => [path.slice(PATH.length + 1), stat.createRevision]));
}

const step = fc.record({
  id: fc.constantFrom('a', 'b', 'c', 'd'),
  act: fc.constantFrom('change' as const, 'leave' as const),
  hasRoom: fc.boolean(),
  pulls: fc.nat(3),
  snapshot: fc.integer({ min: 0, max: 20 }).map((n) => n === 0),
});

describe('a subscriber of any speed', () => {
  it('the changes that a subscriber receives add up to the current instance list, with and without a filter', () => {
    const zones = fc.constantFrom('', 'even');
    fc.assert(
      fc.property(zones, fc.array(step, { maxLength: 60 }), (zone, steps) => {
        const roll = new Roll();
        const reader = new Reader(zone);
        roll.change('a', 'change');
        reader.deliver(roll.snapshot(), true);
        for (const { id, act, hasRoom, pulls, snapshot } of steps) {
          const event = roll.change(id, act);
          reader.deliver(snapshot ? roll.snapshot(true) : eventsOf(event), hasRoom);
          reader.pull(pulls);
          expect(reader.feed.size).toBeLessThanOrEqual(4 * 4);
        }
        reader.pull();
        expect(reader.roll).toEqual(expected(roll, zone));
        expect(reader.feed.size).toBe(0);
      }),
      { numRuns: 300 },
    );
  });

  it('a subscriber that keeps up receives every change without coalescing', () => {
    const roll = new Roll();
    const reader = new Reader();
    reader.deliver(roll.snapshot(), true);
    reader.pull();
    for (let i = 0; i < 10; i++) reader.deliver(eventsOf(roll.change('a', 'change')), true);
    const changes = reader.messages.flatMap((message) => message.changes ?? []);
    expect(changes.map(({ revision, coalesced }) => [revision, coalesced])).toEqual(
      Array.from({ length: 10 }, (_, i) => [i + 1, false]),
    );
  });
});

describe('a filtered subscriber that resumes from a revision', () => {
  /**
   * Returns the changes received for one instance that alternates between zones. It matches the
   * filter when its weight is even.
   */
  function heardOf(acts: readonly ('change' | 'leave')[], begun: number): [number, string][] {
    const roll = new Roll();
    const told: [number, string][] = [];
    const reader = new FeedReader(PATH, { zone: 'even' }, ({ changes }) => {
      for (const { type, reason } of changes!.changes) told.push([type, reason]);
    });
    for (const [i, act] of acts.entries()) {
      const delivery = eventsOf(roll.change('a', act));
      if (i >= begun) reader.deliver(delivery);
    }
    return told;
  }

  it('a resumed subscriber gets one leave for an instance that does not match its filter, and a join when it matches', () => {
    const acts = ['change', 'change', 'change', 'change'] as const;
    expect(heardOf(acts, 2)).toEqual([
      [LEAVE, 'filtered'],
      [JOIN, ''],
    ]);
    expect(heardOf([...acts, 'leave', 'change', 'change', 'change'], 4)).toEqual([
      [LEAVE, 'deregistered'],
      [JOIN, ''],
      [LEAVE, 'filtered'],
      [JOIN, ''],
    ]);
  });

  it('a subscriber gets no event for an instance that registers without matching its filter', () => {
    expect(heardOf(['change', 'leave'], 0)).toEqual([]);
  });
});

describe('a slow subscriber', () => {
  function slow(): { roll: Roll; reader: Reader } {
    const roll = new Roll();
    roll.change('old', 'change');
    const reader = new Reader();
    reader.deliver(roll.snapshot(), true);
    reader.pull();
    reader.messages.length = 0;
    return { roll, reader };
  }

  const heard = ({ messages }: Reader) =>
    messages.flatMap(({ changes }) =>
      (changes?.changes ?? []).map(({ type, instance }) => [type, instance!.id]),
    );

  it('many changes of one instance are coalesced into one for a slow subscriber, at the latest revision', () => {
    const { roll, reader } = slow();
    for (let i = 0; i < 1_000; i++) reader.deliver(eventsOf(roll.change('old', 'change')), false);
    expect(reader.feed.size).toBe(1);
    reader.pull();
    expect(heard(reader)).toEqual([[CHANGE, 'old']]);
    expect(reader.messages[0]!.changes).toMatchObject({ revision: roll.revision, coalesced: true });
    expect(reader.messages[0]!.changes!.changes[0]!.instance!.weight).toBe(roll.revision);
  });

  it('instances that join and leave before a slow subscriber reads are neither buffered nor reported', () => {
    const { roll, reader } = slow();
    for (let i = 0; i < 1_000; i++) {
      reader.deliver(eventsOf(roll.change(`brief-${i}`, 'change')), false);
      reader.deliver(eventsOf(roll.change(`brief-${i}`, 'leave')), false);
    }
    expect(reader.feed.size).toBe(0);
    reader.pull();
    expect(heard(reader)).toEqual([]);
  });

  it('a slow subscriber sees a re-registered ID as a leave and a join, and a new ID as one join', () => {
    const { roll, reader } = slow();
    reader.deliver(eventsOf(roll.change('old', 'leave')), false);
    reader.deliver(eventsOf(roll.change('new', 'change')), false);
    reader.deliver(eventsOf(roll.change('new', 'change')), false);
    reader.deliver(eventsOf(roll.change('old', 'change')), false);
    reader.pull();
    expect(heard(reader)).toEqual([
      [LEAVE, 'old'],
      [JOIN, 'new'],
      [JOIN, 'old'],
    ]);
  });

  it('a slow subscriber gets no bookmark or live message while changes are still pending', () => {
    const { roll, reader } = slow();
    reader.deliver(eventsOf(roll.change('old', 'change')), false);
    reader.deliver({ type: 'stale', ageMs: 2_000 }, false);
    reader.deliver({ type: 'bookmark', revision: asRevision(roll.revision) }, false);
    reader.deliver({ type: 'live', revision: asRevision(roll.revision) }, false);
    expect(reader.messages.map(({ kind }) => kind)).toEqual(['stale']);
    reader.pull();
    expect(reader.messages.map(({ kind }) => kind)).toEqual(['stale', 'changes', 'live']);
    reader.deliver({ type: 'bookmark', revision: asRevision(roll.revision) }, true);
    expect(reader.messages.at(-1)?.bookmark).toBe(roll.revision);
  });

  it('a pending live message is dropped if the subscription becomes stale again before it is sent', () => {
    const { roll, reader } = slow();
    reader.deliver(eventsOf(roll.change('old', 'change')), false);
    reader.deliver({ type: 'live', revision: asRevision(roll.revision) }, false);
    reader.deliver({ type: 'stale', ageMs: 2_000 }, false);
    reader.pull();
    expect(reader.messages.map(({ kind }) => kind)).toEqual(['stale', 'changes']);
  });

  it('a subscriber whose backlog was dropped gets a resync snapshot, and no changes before it', () => {
    const { roll, reader } = slow();
    reader.deliver(eventsOf(roll.change('old', 'change')), false);
    expect(reader.feed.dropPendingChanges()).toBe(true);
    expect(reader.feed.dropPendingChanges()).toBe(false);
    reader.deliver(eventsOf(roll.change('new', 'change')), true);
    reader.pull();
    expect([reader.messages, reader.feed.needsSnapshot]).toEqual([[], true]);
    reader.deliver(roll.snapshot(), true);
    reader.deliver(eventsOf(roll.change('newer', 'change')), true);
    reader.pull();
    expect(reader.messages.map(({ kind }) => kind)).toEqual(['snapshot', 'settings', 'changes']);
    expect(reader.messages[0]!.snapshot!.resync).toBe(true);
    expect(reader.roll).toEqual(expected(roll, ''));
  });
});

describe('service settings in a subscription', () => {
  const node = (revision: number, version: number, text: string): TreeEvent => ({
    type: 'changed',
    path: PATH,
    revision: asRevision(revision),
    ordinal: 0,
    stat: { ...fromStatMessage(undefined), modifyRevision: asRevision(revision), version },
    data: Buffer.from(text),
    cause: 'operator',
    aclId: 0,
  });

  it('service settings are sent after the snapshot and on every change, coalesced for a slow subscriber', () => {
    const reader = new Reader();
    reader.deliver(new Roll().snapshot(), true);
    reader.pull();
    reader.deliver(eventsOf(node(5, 1, '{"policy":"p2c"}')), true);
    reader.deliver(eventsOf(node(6, 2, '{"policy":"random"}')), false);
    reader.deliver(eventsOf(node(7, 3, '{"policy":"hash"}')), false);
    reader.pull();
    const told = reader.messages.flatMap(({ settings }) => settings ?? []);
    expect(told.map(({ policy, version, revision }) => [policy, version, revision])).toEqual([
      ['', 0, 0],
      ['p2c', 1, 5],
      ['hash', 3, 7],
    ]);
  });

  it('a subscriber receives empty settings when the service is deleted', () => {
    const reader = new Reader();
    reader.deliver(eventsOf(node(5, 1, '{"policy":"p2c"}')), true);
    reader.deliver(eventsOf({ ...node(8, 1, '{"policy":"p2c"}'), type: 'deleted' }), true);
    const told = reader.messages.flatMap(({ settings }) => settings ?? []);
    expect(told.map(({ policy, revision }) => [policy, revision])).toEqual([
      ['p2c', 5],
      ['', 0],
    ]);
  });
});
