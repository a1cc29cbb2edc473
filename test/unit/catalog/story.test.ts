/**
 * Checks that all watchers of a service receive the same event sequence, whatever happens to its
 * nodes: gRPC subscribers with and without a filter, subscribers that resume from a revision, the
 * SDK, and `rollcall watch --exec`. A slow reader receives fewer events but ends in the same state.
 */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { ServiceView } from '../../../src/catalog/service-view.js';
import { SharedFilter } from '../../../src/catalog/shared-filter.js';
import { watchInstanceChanges } from '../../../src/cli/watch/hooks.js';
import { toInstanceEvents } from '../../../src/client/discovery/catalog.js';
import type { InstanceEvent } from '../../../src/client/index.js';
import { encodeInstance, servicePath } from '../../../src/codec/instance.js';
import type * as wire from '../../../src/gen/index.js';
import type { CommandBody, TransactOperation } from '../../../src/model/command.js';
import type { EventBatch } from '../../../src/model/event.js';
import { asRevision } from '../../../src/model/ids.js';
import type { Instance, InstanceFilter } from '../../../src/model/instance.js';
import { parentPath } from '../../../src/model/path.js';
import { fromInstanceMessage } from '../../../src/rpc/convert.js';
import type { Delivery } from '../../../src/server/service.js';
import { FeedReader } from '../../support/feed-reader.js';
import { spec } from '../../support/instance.js';
import { propertyRuns } from '../../support/property-runs.js';
import { create, Driver, remove } from '../../support/state/driver.js';

const SERVICE = 'web';
const PATH = servicePath(SERVICE);
const FILTERS: readonly (InstanceFilter | undefined)[] = [undefined, { zone: 'a', states: ['UP'] }];

/**
 * The data to write to a node: an instance in zone a or b, empty data, or data that is not a valid
 * instance.
 */
type Content = 'a' | 'b' | '' | '{"port":1}';

const id = fc.constantFrom('x', 'y');
/** Generates node contents. `undefined` means that the node is deleted. */
const content = fc.constantFrom<Content | undefined>('a', 'b', '', '{"port":1}', undefined);
const written = fc.record({ id, content });
const overridden = fc.record({ id, action: fc.constantFrom('drain', 'deregister', 'lift') });
/** Generates one step: several node writes in one revision, or an operator override. */
const step = fc.oneof(
  { weight: 4, arbitrary: fc.array(written, { minLength: 1, maxLength: 4 }) },
  { weight: 1, arbitrary: overridden },
);
const pace = fc.record({ hasRoom: fc.boolean(), pulls: fc.nat(3) });
const plot = fc.array(fc.record({ step, pace }), { minLength: 1, maxLength: 25 });
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

class Service {
  readonly driver = new Driver();

  constructor() {
    this.driver.checksInvariants = false;
    for (const path of ['/services', PATH]) this.driver.apply(create(path));
  }

  take(step: Step): EventBatch {
    const { events } = this.driver.apply('action' in step ? override(step) : this.#writes(step));
    const { revision } = this.driver.tree;
    return { revision, events: events.filter(({ path }) => parentPath(path) === PATH) };
  }

  #writes(steps: readonly { readonly id: string; readonly content: Content | undefined }[]) {
    const isThere = new Map<string, boolean>();
    const operations: TransactOperation[] = [];
    for (const { id, content } of steps) {
      const path = `${PATH}/${id}`;
      const was = isThere.get(path) ?? this.driver.tree.get(path) !== undefined;
      isThere.set(path, content !== undefined);
      if (content !== undefined) {
        const data = dataOf(id, content);
        operations.push(was ? { kind: 'set', path, data, version: -1 } : create(path, { data }));
      } else if (was) operations.push(remove(path));
    }
    return { kind: 'transact', guards: [], operations } as const;
  }
}

function dataOf(id: string, content: Content): Uint8Array {
  if (content !== 'a' && content !== 'b') return Buffer.from(content);
  return encodeInstance(spec({ service: SERVICE, id, zone: content }));
}

function override({ id, action }: { readonly id: string; readonly action: string }): CommandBody {
  const by = { service: SERVICE, id, actor: 'op', reason: '', until: 0 };
  return { kind: 'setOverride', ...by, action } as CommandBody;
}

/** A gRPC subscriber that records the events it receives. */
class Subscriber extends FeedReader {
  readonly story: string[] = [];
  readonly roll = new Map<string, string>();

  constructor(filter: InstanceFilter | undefined, known: readonly Instance[] = []) {
    super(PATH, filter, ({ changes }) => {
      for (const change of changes?.changes ?? []) this.#hear(change, changes!.revision);
    });
    for (const each of known) this.roll.set(each.id, shown(each));
  }

  /** Delivers the initial snapshot of a service that has no instances. */
  begin(revision: number): this {
    const flags = { complete: true, resync: false, isForeign: false, restarted: false };
    const snapshot = { type: 'snapshot', watch: 1, nodes: [], ...flags } as const;
    this.deliver({ ...snapshot, revision: asRevision(revision) });
    this.pull();
    return this;
  }

  /**
   * Records one change and checks that it is a join only for an unknown instance. A subscriber that
   * resumes from a revision starts with its own instance list.
   */
  #hear({ type, instance: told, reason }: wire.InstanceChange, revision: number): void {
    const found = fromInstanceMessage(told!);
    const isKnown = this.roll.has(found.id);
    this.story.push(line(revision, (['join', 'change', 'leave'] as const)[type]!, found, reason));
    expect([this.story.at(-1), isKnown]).toEqual([this.story.at(-1), type !== 0]);
    if (type === 2) this.roll.delete(found.id);
    else this.roll.set(found.id, shown(found));
  }
}

function eventsOf(batch: EventBatch): Delivery {
  return { type: 'events', watch: 1, batch };
}

function line(
  revision: number,
  type: 'join' | 'change' | 'leave',
  of: Instance,
  reason = '',
): string {
  return `${revision} ${type} ${type === 'leave' ? `${of.id} ${reason}` : shown(of)}`;
}

function shown({ id, createRevision, ordinal, zone, state }: Instance): string {
  return [id, createRevision, ordinal, zone, state].join(' ');
}

function told(event: InstanceEvent): string[] {
  if (event.type === 'leave')
    return [line(event.revision, event.type, event.instance, event.reason)];
  if (event.type !== 'join' && event.type !== 'change') return [];
  return [line(event.revision, event.type, event.instance)];
}

/** Simulates the SDK's event stream for a service. */
class Follower {
  readonly events: InstanceEvent[] = [];
  readonly view: ServiceView;

  constructor(filter: InstanceFilter | undefined, revision: number) {
    this.view = new ServiceView(filter);
    this.#take({ type: 'snapshot', revision, nodes: [], resync: false });
  }

  get story(): string[] {
    return this.events.flatMap(told);
  }

  give({ events, revision }: EventBatch): void {
    const changes = events.map((event) => {
      const { type, path, cause } = event;
      return { type, path, cause, node: event };
    });
    this.#take({ type: 'change', revision, changes });
  }

  #take(event: Parameters<typeof toInstanceEvents>[1]): void {
    this.events.push(...toInstanceEvents(this.view, event, 0));
  }
}

function isAfter(revision: number): (entry: string) => boolean {
  return (entry) => Number.parseInt(entry, 10) > revision;
}

it.each(FILTERS)('gRPC subscribers, the SDK and `watch --exec` see the same instance events with the filter %j', async (filter) => {
  await fc.assert(
    fc.asyncProperty(plot, async (steps) => {
      const service = new Service();
      const { revision } = service.driver.tree;
      const sdk = new Follower(filter, revision);
      // This watcher receives only the events that pass the server-side filter.
      const spared = new Follower(filter, revision);
      const sieve = new SharedFilter(filter ?? {});
      const [quick, slow] = [0, 1].map(() => new Subscriber(filter).begin(revision));
      for (const { step, pace } of steps) {
        const batch = service.take(step);
        sdk.give(batch);
        const sifted = sieve.filterEvents(batch);
        if (sifted !== undefined) spared.give(sifted);
        quick!.deliver(eventsOf(batch));
        slow!.deliver(eventsOf(batch), pace.hasRoom);
        slow!.pull(pace.pulls);
      }
      slow!.pull();
      const end = sdk.view.instances.map(shown).sort();
      expect(quick!.story).toEqual(sdk.story);
      expect(spared.story).toEqual(sdk.story);
      expect([...slow!.roll.values()].sort()).toEqual(end);
      expect(await heardByCommands(sdk.events)).toEqual({ story: sdk.story, end });
    }),
    { numRuns: propertyRuns(300) },
  );
});

/** Collects the events for which `rollcall watch --exec` would run its command. */
async function heardByCommands(events: readonly InstanceEvent[]) {
  const first = { instances: [], revision: events[0]!.revision };
  const client = {
    async *watchInstances() {
      yield* events;
    },
    instances: async () => first,
  };
  const heard = { story: [] as string[], end: [] as string[] };
  for await (const change of watchInstanceChanges(client, SERVICE, new AbortController().signal)) {
    heard.story.push(...told(change.event));
    heard.end = change.instances.map(shown).sort();
  }
  return heard;
}

it('a subscriber that resumes from a revision receives exactly the events after that revision', () => {
  fc.assert(
    fc.property(plot, fc.nat(25), (steps, at) => {
      const service = new Service();
      const sdk = new Follower(undefined, service.driver.tree.revision);
      let known = sdk.view.instances;
      let revision = sdk.view.revision;
      steps.forEach(({ step }, i) => {
        sdk.give(service.take(step));
        if (i < at) [known, revision] = [sdk.view.instances, sdk.view.revision];
      });
      const { tree } = service.driver;
      const matches = ({ path }: { readonly path: string }) => parentPath(path) === PATH;
      const page = tree.since(asRevision(revision), matches);
      const late = new Subscriber(undefined, known);
      if (page !== 'compacted') for (const batch of page.batches) late.deliver(eventsOf(batch));
      expect(late.story).toEqual(sdk.story.filter(isAfter(revision)));
    }),
    { numRuns: propertyRuns(300) },
  );
});
