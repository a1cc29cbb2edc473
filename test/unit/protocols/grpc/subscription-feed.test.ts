/**
 * Checks that the changes a subscriber receives always add up to the current instance list, however
 * slowly it reads. It never gets a duplicate join, or a leave for an instance that it never saw,
 * and its backlog stays small.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { translateEvents } from '../../../../src/common/catalog/instance-changes.js';
import { encodeInstance } from '../../../../src/common/codec/instance.js';
import { ChangeType, type SubscribeResponse } from '../../../../src/common/gen/index.js';
import type { EventBatch, EventType, TreeEvent } from '../../../../src/common/model/event.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { fromStatMessage } from '../../../../src/common/rpc/proto-conversions.js';
import { CATALOG_CACHE_CHANGES_MAX } from '../../../../src/protocols/api/limits.js';
import { spec } from '../../../support/builders/instance.js';
import { FeedReader } from '../../../support/protocols/grpc/feed-reader.js';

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
}

const toBatch = (event: TreeEvent): EventBatch => ({ revision: event.revision, events: [event] });

/** A subscriber that applies the messages it receives and asserts that they are consistent. */
class CheckingSubscriber extends FeedReader {
  readonly createRevisionById = new Map<string, number>();
  readonly messages: SubscribeResponse[] = [];
  readonly #zone: string;

  constructor(zone = '') {
    super('s', zone === '' ? undefined : { zone }, (message) => this.#applyMessage(message));
    this.#zone = zone;
  }

  loadFrom({ nodes, revision }: FakeService): this {
    return this.load([...nodes.values()], revision);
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
  it('the changes that a subscriber receives add up to the current instance list, with and without a filter', async () => {
    const zones = fc.constantFrom('', 'even');
    await fc.assert(
      fc.property(zones, fc.array(step, { maxLength: 60 }), async (zone, steps) => {
        const service = new FakeService();
        service.change('a', 'change');
        const reader = await new CheckingSubscriber(zone).loadFrom(service).open();
        for (const { id, action, hasCapacity, pulls, snapshot } of steps) {
          const event = service.change(id, action);
          if (snapshot) reader.loadFrom(service);
          else reader.apply(toBatch(event), hasCapacity);
          reader.pull(pulls);
          expect(reader.retainedLists.size).toBeLessThanOrEqual(2);
        }
        reader.pull();
        expect(reader.createRevisionById).toEqual(getExpectedInstances(service, zone));
        expect(reader.retainedLists.used).toBe(0);
      }),
      { numRuns: 300 },
    );
  });

  it('a subscriber that keeps up receives every change without coalescing', async () => {
    const service = new FakeService();
    const reader = await new CheckingSubscriber().loadFrom(service).open();
    service.revision = 1;
    for (let i = 0; i < 10; i++) reader.apply(toBatch(service.change('a', 'change')));
    const changes = reader.messages.flatMap((message) => message.changes ?? []);
    expect(changes.map(({ revision, coalesced }) => [revision, coalesced])).toEqual(
      Array.from({ length: 10 }, (_, i) => [i + 2, false]),
    );
  });
});

describe('a filtered subscriber that resumes from a revision', () => {
  async function resume(missedCount: number) {
    const service = new FakeService();
    for (const id of ['odd', 'even']) service.change(id, 'change');
    const missed = Array.from({ length: missedCount }, () => service.change('odd', 'change'));
    const reader = new CheckingSubscriber('even').loadFrom(service);
    reader.createRevisionById.set('even', 2);
    await reader.open({ revision: 2, missed: translateEvents(missed) });
    return { service, reader };
  }

  it('it gets a resync snapshot if it has missed a change', async () => {
    const { reader } = await resume(1);
    expect(reader.messages[0]!.snapshot).toMatchObject({ resync: true, epochChanged: false });
  });

  it('it otherwise continues with the instances that match its filter', async () => {
    const { service, reader } = await resume(0);
    for (const id of ['odd', 'even']) reader.apply(toBatch(service.change(id, 'leave')));
    expect(reader.messages.map(({ kind }) => kind)).toEqual(['settings', 'changes']);
    expect(reader.createRevisionById.size).toBe(0);
  });
});

describe('a slow subscriber', () => {
  async function setUpSlowSubscriber() {
    const service = new FakeService();
    service.change('old', 'change');
    const reader = await new CheckingSubscriber().loadFrom(service).open();
    reader.messages.length = 0;
    const change = (id: string, action: 'change' | 'leave' = 'change') =>
      reader.apply(toBatch(service.change(id, action)), false);
    return { service, reader, change };
  }

  const getReceivedChanges = ({ messages }: CheckingSubscriber) =>
    messages.flatMap(({ changes }) =>
      (changes?.changes ?? []).map(({ type, instance }) => [type, instance!.id]),
    );

  it('many changes of one instance are coalesced into one for a slow subscriber, at the latest revision', async () => {
    const { service, reader, change } = await setUpSlowSubscriber();
    for (let i = 0; i < 1_000; i++) change('old');
    expect(reader.retainedLists.size).toBe(1);
    reader.pull();
    expect(getReceivedChanges(reader)).toEqual([[CHANGE, 'old']]);
    expect(reader.messages[0]!.changes).toMatchObject({
      revision: service.revision,
      coalesced: true,
    });
    expect(reader.messages[0]!.changes!.changes[0]!.instance!.weight).toBe(service.revision);
  });

  it('instances that join and leave before a slow subscriber reads are neither buffered nor reported', async () => {
    const { reader, change } = await setUpSlowSubscriber();
    for (let i = 0; i < 1_000; i++) {
      change(`brief-${i}`);
      change(`brief-${i}`, 'leave');
    }
    expect(reader.retainedLists.size).toBe(1);
    reader.pull();
    expect(getReceivedChanges(reader)).toEqual([]);
  });

  it('a slow subscriber sees a re-registered ID as a leave and a join, and a new ID as one join', async () => {
    const { reader, change } = await setUpSlowSubscriber();
    change('old', 'leave');
    for (let i = 0; i < CATALOG_CACHE_CHANGES_MAX; i++) change('new');
    change('old');
    reader.pull();
    expect(getReceivedChanges(reader)).toEqual([
      [LEAVE, 'old'],
      [JOIN, 'new'],
      [JOIN, 'old'],
    ]);
  });

  it('a subscriber whose list was dropped gets a resync snapshot, and no changes before it', async () => {
    const { service, reader, change } = await setUpSlowSubscriber();
    reader.retainedLists.used += reader.retainedLists.limit;
    change('old');
    expect(reader.retainedLists.used).toBe(reader.retainedLists.limit);
    change('new');
    reader.pull();
    reader.apply(toBatch(service.change('newer', 'change')));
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

  it('service settings are sent after the snapshot and on every change, coalesced for a slow subscriber', async () => {
    const reader = await new CheckingSubscriber().load([], 1).open();
    reader.apply(toBatch(settingsEvent(5, 1, '{"settings":{"policy":"p2c"}}')), true);
    reader.apply(toBatch(settingsEvent(6, 2, '{"settings":{"policy":"random"}}')), false);
    reader.apply(toBatch(settingsEvent(7, 3, '{"settings":{"policy":"hash"}}')), false);
    reader.pull();
    const received = reader.messages.flatMap(({ settings }) => settings ?? []);
    expect(received.map(({ policy, version, revision }) => [policy, version, revision])).toEqual([
      ['', 0, 0],
      ['p2c', 1, 5],
      ['hash', 3, 7],
    ]);
  });

  it('a subscriber receives empty settings when the service is deleted', async () => {
    const reader = await new CheckingSubscriber().load([], 1).open();
    reader.apply(toBatch(settingsEvent(5, 1, '{"settings":{"policy":"p2c"}}')), true);
    reader.apply(
      toBatch({ ...settingsEvent(8, 1, '{"settings":{"policy":"p2c"}}'), type: 'deleted' }),
      true,
    );
    const received = reader.messages.flatMap(({ settings }) => settings ?? []);
    expect(received.map(({ policy, revision }) => [policy, revision])).toEqual([
      ['', 0],
      ['p2c', 5],
      ['', 0],
    ]);
  });
});
