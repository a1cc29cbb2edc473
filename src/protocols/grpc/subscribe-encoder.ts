/**
 * Encodes the snapshots and changes of a service as messages for one subscriber. All unfiltered
 * subscribers receive the same bytes, which are encoded once per batch. Large messages are encoded
 * chunk by chunk, as the client reads them.
 */
import type { SubscriptionEncoder } from '../../api/subscription-buffer.js';
import type { InstanceChange } from '../../catalog/instance-changes.js';
import {
  type BacklogBatch,
  InstanceEventTranslator,
} from '../../catalog/instance-event-translator.js';
import { readSettingsView } from '../../catalog/service-view.js';
import type { ServiceSnapshot } from '../../catalog/snapshot-assembler.js';
import * as wire from '../../gen/index.js';
import * as tags from '../../gen/tags.js';
import { memoizeWeak } from '../../lib/collections/group-by.js';
import type { EventBatch } from '../../model/event.js';
import type { Revision } from '../../model/id-types.js';
import type { Instance, InstanceFilter } from '../../model/instance.js';
import type { TreeNode } from '../../model/node.js';
import { parentPath } from '../../model/path.js';
import type { Outgoing } from '../../rpc/message-types.js';
import { toInstanceMessage, toWireMs } from '../../rpc/proto-conversions.js';
import { MessageWriter } from '../../rpc/protobuf-writer.js';
import { codec } from '../../rpc/service-definitions.js';
import type { EncodedInstanceCache } from './encoded-instance-cache.js';
import { SNAPSHOT_CHUNK_BYTES_MAX } from './limits.js';
import { chunkByBytes } from './watch-encoder.js';

const CHANGE_TYPES: Readonly<Record<InstanceChange['type'], number>> = {
  join: wire.ChangeType.JOIN,
  change: wire.ChangeType.CHANGE,
  leave: wire.ChangeType.LEAVE,
};

/**
 * The translator from node events to instance changes that all subscribers without a filter share.
 */
const UNFILTERED_READER = new InstanceEventTranslator();
const unfilteredCache = new WeakMap<EventBatch, readonly Buffer[]>();
/**
 * The last encoded bookmark (a message confirming progress up to a revision). It is cached because
 * all subscribers on a member get the same one, twice a second.
 */
let lastBookmark: { readonly revision: Revision; readonly bytes: Buffer } | undefined;

export class SubscribeEncoder implements SubscriptionEncoder<Buffer> {
  readonly #path: string;
  readonly #reader: InstanceEventTranslator;
  readonly #instances: EncodedInstanceCache;
  /** The revision of the settings last sent, or undefined if none were sent. */
  #settingsRevision: number | undefined;

  /** @param path The path of the service's node. */
  constructor(path: string, filter: InstanceFilter | undefined, instances: EncodedInstanceCache) {
    this.#path = path;
    this.#reader = filter === undefined ? UNFILTERED_READER : new InstanceEventTranslator(filter);
    this.#instances = instances;
  }

  *snapshot({ instances, service, ...flags }: ServiceSnapshot): Generator<Buffer> {
    this.#reader.beginSnapshot();
    const parts = chunkByBytes(instances, SNAPSHOT_CHUNK_BYTES_MAX);
    for (const [i, nodes] of parts.entries()) {
      const visibleNodes = this.#reader.filterSnapshot(nodes);
      const encodedInstances = visibleNodes.flatMap((node) => this.#instances.get(node) ?? []);
      yield encodeSnapshot(encodedInstances, { ...flags, more: i < parts.length - 1 });
    }
    this.#settingsRevision = undefined;
    yield* this.settings(service);
  }

  changes(batch: EventBatch): readonly Buffer[] {
    if (this.#reader !== UNFILTERED_READER) return encodeChanges(batch, this.#path, this.#reader);
    let parts = unfilteredCache.get(batch);
    if (parts === undefined) {
      parts = encodeChanges(batch, this.#path, UNFILTERED_READER);
      unfilteredCache.set(batch, parts);
    }
    return parts;
  }

  *caughtUp({ events, revision, coalesced }: BacklogBatch): Generator<Buffer> {
    const visibleChanges = events.flatMap(({ event, wasRegistered }) => {
      const { path, data, override, extension } = event;
      const change = this.#reader.translate(event, wasRegistered);
      const metadata = { ...(override && { override }), ...(extension && { extension }) };
      return change === undefined ? [] : [{ path, data, change, ...metadata }];
    });
    const parts = chunkByBytes(visibleChanges);
    for (const [i, part] of parts.entries()) {
      if (part.length === 0) return;
      const changes = part.map(({ change }) => toChangeMessage(change));
      const more = i < parts.length - 1;
      yield encodeSubscribeResponse({ changes: { revision, changes, more, coalesced } });
    }
  }

  settings(service: TreeNode | undefined): readonly Buffer[] {
    const settings = readSettingsView(service);
    if (settings.revision === this.#settingsRevision) return [];
    this.#settingsRevision = settings.revision;
    return [encodeSubscribeResponse({ settings })];
  }

  bookmark(revision: Revision): Buffer {
    if (lastBookmark?.revision !== revision)
      lastBookmark = { revision, bytes: encodeSubscribeResponse({ bookmark: revision }) };
    return lastBookmark.bytes;
  }

  stale(ageMs: number): Buffer {
    return encodeSubscribeResponse({ stale: { ageMs: toWireMs(ageMs) } });
  }

  live(revision: Revision): Buffer {
    return encodeSubscribeResponse({ live: revision });
  }
}

function encodeChanges(
  batch: EventBatch,
  path: string,
  reader: InstanceEventTranslator,
): readonly Buffer[] {
  const { revision } = batch;
  const events = batch.events.filter((event) => parentPath(event.path) === path);
  const parts = chunkByBytes(events)
    .map((part) =>
      part.map((event) => reader.translate(event)).filter((change) => change !== undefined),
    )
    .filter((changes) => changes.length > 0);
  return parts.map((visibleChanges, i) => {
    const changes = visibleChanges.map(toChangeMessage);
    return encodeSubscribeResponse({ changes: { revision, changes, more: i < parts.length - 1 } });
  });
}

function toChangeMessage(change: InstanceChange): Outgoing<wire.InstanceChange> {
  const instance = toInstanceMessage(change.instance);
  const reason = change.type === 'leave' ? change.reason : '';
  return { type: CHANGE_TYPES[change.type], instance, reason };
}

const writer = new MessageWriter();

type SnapshotFlags = Pick<ServiceSnapshot, 'resync' | 'isEpochChanged'> & {
  readonly revision: number;
};

const encodeInstance = memoizeWeak((instance: Instance) =>
  codec('Instance').encode(toInstanceMessage(instance)),
);

/**
 * Returns the exclusive end index of the chunk that starts at `startIndex` and fills one message.
 */
function findChunkEnd<T>(
  items: readonly T[],
  startIndex: number,
  getInstance: (item: T) => Instance,
): number {
  let endIndex = startIndex;
  for (let bytes = 0; endIndex < items.length && bytes < SNAPSHOT_CHUNK_BYTES_MAX; endIndex++)
    bytes += encodeInstance(getInstance(items[endIndex]!)).length;
  return endIndex;
}

/**
 * Encodes a snapshot of a service's instances after routing is applied, in chunks. Each instance is
 * encoded once for all subscribers.
 */
export function* encodeEffectiveSnapshot(
  instances: readonly Instance[],
  flags: SnapshotFlags,
): Generator<Buffer> {
  let chunkStart = 0;
  do {
    const chunkEnd = findChunkEnd(instances, chunkStart, (instance) => instance);
    const encodedInstances = instances.slice(chunkStart, chunkEnd).map(encodeInstance);
    yield encodeSnapshot(encodedInstances, { ...flags, more: chunkEnd < instances.length });
    chunkStart = chunkEnd;
  } while (chunkStart < instances.length);
}

/**
 * Returns the cache of encoded messages for a list of instance changes, keyed by the index of each
 * message's first change.
 */
const getEncodedChunks = memoizeWeak(
  (_: readonly InstanceChange[]) =>
    new Map<number, { readonly end: number; readonly bytes: Buffer }>(),
);

/**
 * Encodes changes to a service's instances after routing is applied, in chunks. Each message is
 * encoded once for all subscribers.
 */
export function* encodeEffectiveChanges(
  changes: readonly InstanceChange[],
  coalesced: boolean,
): Generator<Buffer> {
  const parts = getEncodedChunks(changes);
  for (let chunkStart = 0; chunkStart < changes.length; chunkStart = parts.get(chunkStart)!.end) {
    if (!parts.has(chunkStart)) {
      const chunkEnd = findChunkEnd(changes, chunkStart, ({ instance }) => instance);
      const flags = {
        revision: changes[chunkStart]!.revision,
        more: chunkEnd < changes.length,
        coalesced,
      };
      const part = { ...flags, changes: changes.slice(chunkStart, chunkEnd).map(toChangeMessage) };
      parts.set(chunkStart, { end: chunkEnd, bytes: encodeSubscribeResponse({ changes: part }) });
    }
    yield parts.get(chunkStart)!.bytes;
  }
}

/** Encodes a snapshot SubscribeResponse from instances that are already encoded. */
function encodeSnapshot(
  instances: readonly Buffer[],
  flags: SnapshotFlags & { readonly more: boolean },
): Buffer {
  const snapshotOffset = writer.begin(tags.SUBSCRIBE_RESPONSE_SNAPSHOT);
  for (const instance of instances)
    writer.lengthDelimited(tags.INSTANCE_SNAPSHOT_INSTANCES, instance);
  writer.uint(tags.INSTANCE_SNAPSHOT_REVISION, flags.revision);
  writer.uint(tags.INSTANCE_SNAPSHOT_RESYNC, Number(flags.resync));
  writer.uint(tags.INSTANCE_SNAPSHOT_MORE, Number(flags.more));
  writer.uint(tags.INSTANCE_SNAPSHOT_EPOCH_CHANGED, Number(flags.isEpochChanged));
  writer.end(snapshotOffset);
  return writer.take();
}

export function encodeSubscribeResponse(response: Outgoing<wire.SubscribeResponse>): Buffer {
  return codec('SubscribeResponse').encode(response);
}
