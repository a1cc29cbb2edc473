/**
 * Checks that all watchers of a service receive the same event sequence, whatever happens to its
 * nodes: gRPC subscribers with and without a filter, subscribers that resume from a revision, the
 * SDK, and `rollcall watch --exec`. A slow reader receives fewer events but ends in the same state.
 */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { toInstanceEvents } from '../../../../src/client/discovery/catalog-operations.js';
import type { InstanceEvent } from '../../../../src/client/index.js';
import { translateEvents } from '../../../../src/common/catalog/instance-changes.js';
import { ServiceView } from '../../../../src/common/catalog/service-view.js';
import { SharedFilter } from '../../../../src/common/catalog/shared-watch-filter.js';
import {
  decodeInstance,
  encodeInstance,
  servicePath,
} from '../../../../src/common/codec/instance.js';
import type * as wire from '../../../../src/common/gen/index.js';
import { ChangeType } from '../../../../src/common/gen/index.js';
import type { CommandBody, TransactOperation } from '../../../../src/common/model/command.js';
import type { EventBatch, TreeEvent } from '../../../../src/common/model/event.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Instance, InstanceFilter } from '../../../../src/common/model/instance.js';
import { parentPath } from '../../../../src/common/model/path.js';
import {
  fromInstanceMessage,
  toEventsMessage,
} from '../../../../src/common/rpc/proto-conversions.js';
import { codec } from '../../../../src/common/rpc/service-definitions.js';
import { spec } from '../../../support/builders/instance.js';
import { startWatchService } from '../../../support/cli/watch-setup.js';
import { snapshot } from '../../../support/client/service-cache-setup.js';
import { settle } from '../../../support/client/test-time.js';
import { FeedReader } from '../../../support/protocols/grpc/feed-reader.js';
import { create, Driver, remove } from '../../../support/state/driver.js';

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
const writeArbitrary = fc.record({ id, content });
const overrideArbitrary = fc.record({ id, action: fc.constantFrom('drain', 'block', 'lift') });
/** Generates one step: several node writes in one revision, or an operator override. */
const step = fc.oneof(
  { weight: 4, arbitrary: fc.array(writeArbitrary, { minLength: 1, maxLength: 4 }) },
  { weight: 1, arbitrary: overrideArbitrary },
);
const pace = fc.record({ hasCapacity: fc.boolean(), pulls: fc.nat(3) });
const scenarioArbitrary = fc.array(fc.record({ step, pace }), { minLength: 1, maxLength: 25 });
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

class ServiceFixture {
  readonly driver = new Driver();

  constructor() {
    this.driver.checksInvariants = false;
    for (const path of ['/services', PATH]) this.driver.apply(create(path));
  }

  applyStep(step: Step): EventBatch {
    const { events } = this.driver.apply(
      'action' in step ? override(step) : this.#buildTransaction(step),
    );
    const { revision } = this.driver.tree;
    return { revision, events: events.filter(({ path }) => parentPath(path) === PATH) };
  }

  #buildTransaction(
    steps: readonly { readonly id: string; readonly content: Content | undefined }[],
  ) {
    const existsByPath = new Map<string, boolean>();
    const operations: TransactOperation[] = [];
    for (const { id, content } of steps) {
      const path = `${PATH}/${id}`;
      const existed = existsByPath.get(path) ?? this.driver.tree.get(path) !== undefined;
      existsByPath.set(path, content !== undefined);
      if (content !== undefined) {
        const data = encodeContent(id, content);
        operations.push(
          existed ? { kind: 'set', path, data, version: -1 } : create(path, { data }),
        );
      } else if (existed) operations.push(remove(path));
    }
    return { kind: 'transact', guards: [], operations } as const;
  }
}

function encodeContent(id: string, content: Content): Uint8Array {
  if (content !== 'a' && content !== 'b') return Buffer.from(content);
  return encodeInstance(spec({ service: SERVICE, id, zone: content }));
}

function override({ id, action }: { readonly id: string; readonly action: string }): CommandBody {
  const overrideFields = { service: SERVICE, id, actor: 'op', reason: '', until: 0, force: true };
  return { kind: 'setOverride', ...overrideFields, action } as CommandBody;
}

/** A gRPC subscriber that records the events it receives. */
class Subscriber extends FeedReader {
  readonly eventLog: string[] = [];
  readonly instancesById = new Map<string, string>();
  hasResynced = false;

  constructor(filter: InstanceFilter | undefined, knownInstances: readonly Instance[] = []) {
    super(SERVICE, filter, ({ changes, snapshot }) => {
      this.hasResynced ||= snapshot?.resync === true;
      for (const change of changes?.changes ?? []) this.#applyChange(change, changes!.revision);
    });
    for (const instance of knownInstances)
      this.instancesById.set(instance.id, formatInstance(instance));
  }

  /**
   * Records one change and checks that it is a join only for an unknown instance. A subscriber that
   * resumes from a revision starts with its own instance list.
   */
  #applyChange(
    { type, instance: instanceMessage, reason }: wire.InstanceChange,
    revision: number,
  ): void {
    const instance = fromInstanceMessage(instanceMessage!);
    const isKnown = this.instancesById.has(instance.id);
    this.eventLog.push(
      formatEvent(revision, (['join', 'change', 'leave'] as const)[type - 1]!, instance, reason),
    );
    expect([this.eventLog.at(-1), isKnown]).toEqual([
      this.eventLog.at(-1),
      type !== ChangeType.JOIN,
    ]);
    if (type === ChangeType.LEAVE) this.instancesById.delete(instance.id);
    else this.instancesById.set(instance.id, formatInstance(instance));
  }
}

function formatEvent(
  revision: number,
  type: 'join' | 'change' | 'leave',
  instance: Instance,
  reason = '',
): string {
  return `${revision} ${type} ${type === 'leave' ? `${instance.id} ${reason}` : formatInstance(instance)}`;
}

function formatInstance({ id, createRevision, ordinal, zone, state }: Instance): string {
  return [id, createRevision, ordinal, zone, state].join(' ');
}

function formatInstanceEvent(event: InstanceEvent): string[] {
  if (event.type === 'leave')
    return [formatEvent(event.revision, event.type, event.instance, event.reason)];
  if (event.type !== 'join' && event.type !== 'change') return [];
  return [formatEvent(event.revision, event.type, event.instance)];
}

/** Simulates the SDK's event stream for a service. */
class SdkWatcher {
  readonly events: InstanceEvent[] = [];
  readonly view: ServiceView;

  constructor(filter: InstanceFilter | undefined, revision: number) {
    this.view = new ServiceView(filter);
    this.#applyEvent({ type: 'snapshot', revision, nodes: [], resync: false });
  }

  get eventLog(): string[] {
    return this.events.flatMap(formatInstanceEvent);
  }

  deliver({ events, revision }: EventBatch): void {
    const changes = events.map((event) => {
      const { type, path, cause } = event;
      return { type, path, cause, node: event };
    });
    this.#applyEvent({ type: 'change', revision, changes });
  }

  #applyEvent(event: Parameters<typeof toInstanceEvents>[1]): void {
    this.events.push(...toInstanceEvents(this.view, event, 0));
  }
}

function isAfter(revision: number): (entry: string) => boolean {
  return (entry) => Number.parseInt(entry, 10) > revision;
}

it.each(FILTERS)(
  'gRPC subscribers, the SDK and `watch --exec` see the same instance events with the filter %j',
  async (filter) => {
    await fc.assert(
      fc.property(scenarioArbitrary, async (steps) => {
        const service = new ServiceFixture();
        const { revision } = service.driver.tree;
        const sdk = new SdkWatcher(filter, revision);
        // This watcher receives only the events that pass the server-side filter.
        const prefilteredWatcher = new SdkWatcher(filter, revision);
        const sharedFilter = new SharedFilter(filter ?? {}, () => 'dc1');
        const [fastSubscriber, slow] = await Promise.all(
          [0, 1].map(() => new Subscriber(filter).load([], revision).open()),
        );
        const batches: EventBatch[] = [];
        for (const { step, pace } of steps) {
          const batch = service.applyStep(step);
          batches.push(batch);
          sdk.deliver(batch);
          const filteredBatch = sharedFilter.filterEvents(batch);
          if (filteredBatch !== undefined) prefilteredWatcher.deliver(filteredBatch);
          fastSubscriber!.apply(batch);
          slow!.apply(batch, pace.hasCapacity);
          slow!.pull(pace.pulls);
        }
        slow!.pull();
        const end = sdk.view.instances.map(formatInstance).sort();
        expect(fastSubscriber!.eventLog).toEqual(sdk.eventLog);
        expect(prefilteredWatcher.eventLog).toEqual(sdk.eventLog);
        expect([...slow!.instancesById.values()].sort()).toEqual(end);
        // `watch --exec` has no filter.
        if (filter !== undefined) return;
        expect(await collectExecEvents(revision, batches)).toEqual({ eventLog: sdk.eventLog, end });
      }),
      { numRuns: 300 },
    );
  },
);

/** Collects the events for which `rollcall watch --exec` would run its command. */
async function collectExecEvents(revision: number, batches: readonly EventBatch[]) {
  const { watch, reads, stream, updates, stop } = startWatchService(SERVICE);
  watch.receive(snapshot(revision, []));
  reads[0]!.resolve({ instances: [], revision, clusterEpoch: stream.clusterEpoch });
  await settle();
  const { encode, decode } = codec('WatchResponse');
  for (const batch of batches) watch.receive(decode(encode({ events: toEventsMessage(batch) })));
  await settle();
  stop();
  const events = updates.flatMap((update) => update.events as readonly InstanceEvent[]);
  const end = updates.at(-1)!.instances.map(formatInstance).sort();
  return { eventLog: events.flatMap(formatInstanceEvent), end };
}

it('a subscriber that resumes from a revision receives exactly the events after that revision', async () => {
  await fc.assert(
    fc.property(scenarioArbitrary, fc.nat(25), async (steps, resumeAfterStep) => {
      const service = new ServiceFixture();
      const sdk = new SdkWatcher(undefined, service.driver.tree.revision);
      let knownInstances = sdk.view.instances;
      let revision = sdk.view.revision;
      steps.forEach(({ step }, i) => {
        sdk.deliver(service.applyStep(step));
        if (i < resumeAfterStep)
          [knownInstances, revision] = [sdk.view.instances, sdk.view.revision];
      });
      const { tree } = service.driver;
      const matches = ({ path }: { readonly path: string }) => parentPath(path) === PATH;
      const page = tree.since(asRevision(revision), matches);
      const events = page === 'compacted' ? [] : page.batches.flatMap((batch) => batch.events);
      const resumedSubscriber = await new Subscriber(undefined, knownInstances)
        .load([], tree.revision)
        .open({ revision, missed: translateEvents(events) });
      const isOverwritten = (event: TreeEvent) =>
        event.type === 'changed' && event.wasVacant !== true && decodeInstance(event) === undefined;
      expect(resumedSubscriber.hasResynced).toBe(events.some(isOverwritten));
      if (resumedSubscriber.hasResynced) return;
      expect(resumedSubscriber.eventLog).toEqual(sdk.eventLog.filter(isAfter(revision)));
    }),
    { numRuns: 300 },
  );
});
