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
import { asRevision } from '../../../../src/model/id-types.js';
import type { TreeNode } from '../../../../src/model/node.js';
import { fromStatMessage } from '../../../../src/rpc/proto-conversions.js';
import type { Delivery } from '../../../../src/server/member-api.js';
import { FeedReader } from '../../../support/feed-reader.js';
import { spec } from '../../../support/instance.js';

const PATH = '/services/s';
const { JOIN, CHANGE, LEAVE } = ChangeType;

function encodeTestInstance(id: string, weight: number): Uint8Array {
  return encodeInstance(spec({ id, weight, zone: weight % 2 === 0 ? 'even' : 'odd' }));
}

/**
 * Fake service that holds instance nodes and produces a watch event for each change that the test
 * makes.
 */
class FakeService {
  readonly nodes = new Map<string, TreeNode>();
  revision = 0;

  /** Creates the instance if it does not exist, and otherwise changes or deletes it. */
  change(id: string, action: 'change' | 'leave'): TreeEvent {
    const path = `${PATH}/${id}`;
    const existing = this.nodes.get(path);
    const revision = asRevision(++this.revision);
    const type: EventType =
      existing === undefined ? 'created' : action === 'leave' ? 'deleted' : 'changed';
    const createRevision = existing?.stat.createRevision ?? revision;
    const stat = { ...fromStatMessage(undefined), createRevision, modifyRevision: revision };
    const data = type === 'deleted' ? existing!.data : encodeTestInstance(id, this.revision);
    if (type === 'deleted') this.nodes.delete(path);
    else this.nodes.set(path, { path, data, stat });
    return { type, path, revision, ordinal: 0, stat, data, cause: 'client', aclId: 0 };
  }

  snapshot(resync = false): Delivery {
    const revision = asRevision(this.revision);
    const flags = { complete: true, resync, isEpochChanged: false, restarted: false };
    return { type: 'snapshot', watch: 1, nodes: [...this.nodes.values()], revision, ...flags };
  }
}

const toEventsDelivery = (event: TreeEvent): Delivery => ({
  type: 'events',
  watch: 1,
  batch: { revision: event.revision, events: [event] },
});

/** A subscriber that applies the messages it receives and asserts that they are consistent. */
class CheckingSubscriber extends FeedReader {
  readonly createRevisionById = new Map<string, number>();
  readonly messages: SubscribeResponse[] = [];
  readonly #zone: string;

  constructor(zone = '') {
    super(PATH, zone === '' ? undefined : { zone }, (message) => this.#applyMessage(message));
    this.#zone = zone;
  }

  #applyMessage(message: SubscribeResponse): void {
    this.messages.push(message);
    if (message.snapshot !== undefined) {
      this.createRevisionById.clear();
      for (const { id, createRevision } of message.snapshot.instances)
        this.createRevisionById.set(id, createRevision);
    }
    for (const { type, instance } of message.changes?.changes ?? []) {
      const { id, createRevision, zone } = instance!;
      expect([id, type !== JOIN]).toEqual([id, this.createRevisionById.has(id)]);
      if (type === LEAVE) this.createRevisionById.delete(id);
      else {
        if (type === CHANGE) expect(this.createRevisionById.get(id)).toBe(createRevision);
        if (this.#zone !== '') expect(zone).toBe(this.#zone);
        this.createRevisionById.set(id, createRevision);
      }
    }
  }
}

function getExpectedInstances(service: FakeService, zone: string): Map<string, number> {
  const nodesInZone = [...service.nodes.values()].filter(({ data }) =>
    Buffer.from(data).includes(`"zone":"${zone}`),
  );
  return new Map(
    nodesInZone.map(({ path, stat }) => [path.slice(PATH.length + 1), stat.createRevision]),
  );
}

const step = fc.record({
  id: fc.constantFrom('a', 'b', 'c', 'd'),
  action: fc.constantFrom('change' as const, 'leave' as const),
  hasCapacity: fc.boolean(),
  pulls: fc.nat(3),
  snapshot: fc.integer({ min: 0, max: 20 }).map((n) => n === 0),
});

describe('a subscriber of any speed', () => {
  it('the changes that a subscriber receives add up to the current instance list, with and without a filter', () => {
    const zones = fc.constantFrom('', 'even');
    fc.assert(
      fc.property(zones, fc.array(step, { maxLength: 60 }), (zone, steps) => {
        const service = new FakeService();
        const reader = new CheckingSubscriber(zone);
        service.change('a', 'change');
        reader.deliver(service.snapshot(), true);
        for (const { id, action, hasCapacity, pulls, snapshot } of steps) {
          const event = service.change(id, action);
          reader.deliver(snapshot ? service.snapshot(true) : toEventsDelivery(event), hasCapacity);
          reader.pull(pulls);
          expect(reader.feed.size).toBeLessThanOrEqual(4 * 4);
        }
        reader.pull();
        expect(reader.createRevisionById).toEqual(getExpectedInstances(service, zone));
        expect(reader.feed.size).toBe(0);
      }),
      { numRuns: 300 },
    );
  });

  it('a subscriber that keeps up receives every change without coalescing', () => {
    const service = new FakeService();
    const reader = new CheckingSubscriber();
    reader.deliver(service.snapshot(), true);
    reader.pull();
    for (let i = 0; i < 10; i++)
      reader.deliver(toEventsDelivery(service.change('a', 'change')), true);
    const changes = reader.messages.flatMap((message) => message.changes ?? []);
    expect(changes.map(({ revision, coalesced }) => [revision, coalesced])).toEqual(
      Array.from({ length: 10 }, (_, i) => [i + 1, false]),
    );
  });
});

describe('a filtered subscriber that resumes from a revision', () => {
  /**
   * Returns the changes that a subscriber filtering on zone "even" receives for one instance. Each
   * update moves the instance between the zones "odd" and "even".
   */
  function collectChanges(
    actions: readonly ('change' | 'leave')[],
    resumeIndex: number,
  ): [number, string][] {
    const service = new FakeService();
    const received: [number, string][] = [];
    const reader = new FeedReader(PATH, { zone: 'even' }, ({ changes }) => {
      for (const { type, reason } of changes!.changes) received.push([type, reason]);
    });
    for (const [i, action] of actions.entries()) {
      const delivery = toEventsDelivery(service.change('a', action));
      if (i >= resumeIndex) reader.deliver(delivery);
    }
    return received;
  }

  it('a resumed subscriber gets one leave for an instance that does not match its filter, and a join when it matches', () => {
    const actions = ['change', 'change', 'change', 'change'] as const;
    expect(collectChanges(actions, 2)).toEqual([
      [LEAVE, 'filtered'],
      [JOIN, ''],
    ]);
    expect(collectChanges([...actions, 'leave', 'change', 'change', 'change'], 4)).toEqual([
      [LEAVE, 'deregistered'],
      [JOIN, ''],
      [LEAVE, 'filtered'],
      [JOIN, ''],
    ]);
  });

  it('a subscriber gets no event for an instance that registers without matching its filter', () => {
    expect(collectChanges(['change', 'leave'], 0)).toEqual([]);
  });
});

describe('a slow subscriber', () => {
  function setUpSlowSubscriber(): { service: FakeService; reader: CheckingSubscriber } {
    const service = new FakeService();
    service.change('old', 'change');
    const reader = new CheckingSubscriber();
    reader.deliver(service.snapshot(), true);
    reader.pull();
    reader.messages.length = 0;
    return { service, reader };
  }

  const getReceivedChanges = ({ messages }: CheckingSubscriber) =>
    messages.flatMap(({ changes }) =>
      (changes?.changes ?? []).map(({ type, instance }) => [type, instance!.id]),
    );

  it('many changes of one instance are coalesced into one for a slow subscriber, at the latest revision', () => {
    const { service, reader } = setUpSlowSubscriber();
    for (let i = 0; i < 1_000; i++)
      reader.deliver(toEventsDelivery(service.change('old', 'change')), false);
    expect(reader.feed.size).toBe(1);
    reader.pull();
    expect(getReceivedChanges(reader)).toEqual([[CHANGE, 'old']]);
    expect(reader.messages[0]!.changes).toMatchObject({
      revision: service.revision,
      coalesced: true,
    });
    expect(reader.messages[0]!.changes!.changes[0]!.instance!.weight).toBe(service.revision);
  });

  it('instances that join and leave before a slow subscriber reads are neither buffered nor reported', () => {
    const { service, reader } = setUpSlowSubscriber();
    for (let i = 0; i < 1_000; i++) {
      reader.deliver(toEventsDelivery(service.change(`brief-${i}`, 'change')), false);
      reader.deliver(toEventsDelivery(service.change(`brief-${i}`, 'leave')), false);
    }
    expect(reader.feed.size).toBe(0);
    reader.pull();
    expect(getReceivedChanges(reader)).toEqual([]);
  });

  it('a slow subscriber sees a re-registered ID as a leave and a join, and a new ID as one join', () => {
    const { service, reader } = setUpSlowSubscriber();
    reader.deliver(toEventsDelivery(service.change('old', 'leave')), false);
    reader.deliver(toEventsDelivery(service.change('new', 'change')), false);
    reader.deliver(toEventsDelivery(service.change('new', 'change')), false);
    reader.deliver(toEventsDelivery(service.change('old', 'change')), false);
    reader.pull();
    expect(getReceivedChanges(reader)).toEqual([
      [LEAVE, 'old'],
      [JOIN, 'new'],
      [JOIN, 'old'],
    ]);
  });

  it('a slow subscriber gets no progress notification (bookmark or live message) while changes are still queued for it', () => {
    const { service, reader } = setUpSlowSubscriber();
    reader.deliver(toEventsDelivery(service.change('old', 'change')), false);
    reader.deliver({ type: 'stale', ageMs: 2_000 }, false);
    reader.deliver({ type: 'bookmark', revision: asRevision(service.revision) }, false);
    reader.deliver({ type: 'live', revision: asRevision(service.revision) }, false);
    expect(reader.messages.map(({ kind }) => kind)).toEqual(['stale']);
    reader.pull();
    expect(reader.messages.map(({ kind }) => kind)).toEqual(['stale', 'changes', 'live']);
    reader.deliver({ type: 'bookmark', revision: asRevision(service.revision) }, true);
    expect(reader.messages.at(-1)?.bookmark).toBe(service.revision);
  });

  it('a queued "live" status message is dropped if the subscription becomes stale again before it is sent', () => {
    const { service, reader } = setUpSlowSubscriber();
    reader.deliver(toEventsDelivery(service.change('old', 'change')), false);
    reader.deliver({ type: 'live', revision: asRevision(service.revision) }, false);
    reader.deliver({ type: 'stale', ageMs: 2_000 }, false);
    reader.pull();
    expect(reader.messages.map(({ kind }) => kind)).toEqual(['stale', 'changes']);
  });

  it('a subscriber whose backlog was dropped gets a resync snapshot, and no changes before it', () => {
    const { service, reader } = setUpSlowSubscriber();
    reader.deliver(toEventsDelivery(service.change('old', 'change')), false);
    expect(reader.feed.dropPendingChanges()).toBe(true);
    expect(reader.feed.dropPendingChanges()).toBe(false);
    reader.deliver(toEventsDelivery(service.change('new', 'change')), true);
    reader.pull();
    expect([reader.messages, reader.feed.needsSnapshot]).toEqual([[], true]);
    reader.deliver(service.snapshot(), true);
    reader.deliver(toEventsDelivery(service.change('newer', 'change')), true);
    reader.pull();
    expect(reader.messages.map(({ kind }) => kind)).toEqual(['snapshot', 'settings', 'changes']);
    expect(reader.messages[0]!.snapshot!.resync).toBe(true);
    expect(reader.createRevisionById).toEqual(getExpectedInstances(service, ''));
  });
});

describe('service settings in a subscription', () => {
  const settingsEvent = (revision: number, version: number, text: string): TreeEvent => ({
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
    const reader = new CheckingSubscriber();
    reader.deliver(new FakeService().snapshot(), true);
    reader.pull();
    reader.deliver(toEventsDelivery(settingsEvent(5, 1, '{"policy":"p2c"}')), true);
    reader.deliver(toEventsDelivery(settingsEvent(6, 2, '{"policy":"random"}')), false);
    reader.deliver(toEventsDelivery(settingsEvent(7, 3, '{"policy":"hash"}')), false);
    reader.pull();
    const received = reader.messages.flatMap(({ settings }) => settings ?? []);
    expect(received.map(({ policy, version, revision }) => [policy, version, revision])).toEqual([
      ['', 0, 0],
      ['p2c', 1, 5],
      ['hash', 3, 7],
    ]);
  });

  it('a subscriber receives empty settings when the service is deleted', () => {
    const reader = new CheckingSubscriber();
    reader.deliver(toEventsDelivery(settingsEvent(5, 1, '{"policy":"p2c"}')), true);
    reader.deliver(
      toEventsDelivery({ ...settingsEvent(8, 1, '{"policy":"p2c"}'), type: 'deleted' }),
      true,
    );
    const received = reader.messages.flatMap(({ settings }) => settings ?? []);
    expect(received.map(({ policy, revision }) => [policy, revision])).toEqual([
      ['p2c', 5],
      ['', 0],
    ]);
  });
});
