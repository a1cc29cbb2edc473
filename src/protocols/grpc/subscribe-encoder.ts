/**
 * Encodes the snapshots and changes of a service as messages for one subscriber. All unfiltered
 * subscribers receive the same bytes, which are encoded once per batch. Large messages are encoded
 * chunk by chunk, as the client reads them.
 */
import type { RollTeller } from '../../api/subscription-buffer.js';
import type { RollChange } from '../../catalog/changes.js';
import { type Caught, RollReader } from '../../catalog/event-translator.js';
import { settingsOf } from '../../catalog/service-view.js';
import type { ServiceSnapshot } from '../../catalog/snapshot.js';
import * as wire from '../../gen/index.js';
import * as tags from '../../gen/tags.js';
import { madeOnce } from '../../lib/collections/group-by.js';
import type { EventBatch } from '../../model/event.js';
import type { Revision } from '../../model/ids.js';
import type { Instance, InstanceFilter } from '../../model/instance.js';
import { ROLL_PART_BYTES_MAX } from '../../model/limits.js';
import type { TreeNode } from '../../model/node.js';
import { parentPath } from '../../model/path.js';
import { instanceMessage, wholeMs } from '../../rpc/convert.js';
import { codec } from '../../rpc/definitions.js';
import type { Outgoing } from '../../rpc/message-types.js';
import { MessageWriter } from '../../rpc/message-writer.js';
import type { InstanceBytes } from './instance-bytes.js';
import { cutByBytes } from './watch-encoder.js';

const CHANGE_TYPES: Readonly<Record<RollChange['type'], number>> = {
  join: wire.ChangeType.JOIN,
  change: wire.ChangeType.CHANGE,
  leave: wire.ChangeType.LEAVE,
};

/** The reader shared by all subscribers that have no filter. */
const EVERYBODY = new RollReader();
const bytesForEverybody = new WeakMap<EventBatch, readonly Buffer[]>();
/**
 * The last encoded bookmark. It is cached because all subscribers on a member get the same one,
 * twice a second.
 */
let lastBookmark: { readonly revision: Revision; readonly bytes: Buffer } | undefined;

export class RollBytes implements RollTeller<Buffer> {
  readonly #path: string;
  readonly #reader: RollReader;
  readonly #instances: InstanceBytes;
  /** The revision of the settings last sent, or undefined if none were sent. */
  #settings: number | undefined;

  /** @param path The path of the service's node. */
  constructor(path: string, filter: InstanceFilter | undefined, instances: InstanceBytes) {
    this.#path = path;
    this.#reader = filter === undefined ? EVERYBODY : new RollReader(filter);
    this.#instances = instances;
  }

  *snapshot({ instances, service, ...marks }: ServiceSnapshot): Generator<Buffer> {
    this.#reader.startOver();
    const parts = cutByBytes(instances, ROLL_PART_BYTES_MAX);
    for (const [i, nodes] of parts.entries()) {
      const shown = this.#reader.show(nodes);
      const encoded = shown.flatMap((node) => this.#instances.of(node) ?? []);
      yield snapshotBytes(encoded, { ...marks, more: i < parts.length - 1 });
    }
    this.#settings = undefined;
    yield* this.settings(service);
  }

  changes(batch: EventBatch): readonly Buffer[] {
    if (this.#reader !== EVERYBODY) return changesBytes(batch, this.#path, this.#reader);
    let parts = bytesForEverybody.get(batch);
    if (parts === undefined) {
      parts = changesBytes(batch, this.#path, EVERYBODY);
      bytesForEverybody.set(batch, parts);
    }
    return parts;
  }

  *caughtUp({ waited, revision, coalesced }: Caught): Generator<Buffer> {
    const told = waited.flatMap(({ event, wasThere }) => {
      const { path, data, override } = event;
      const change = this.#reader.see(event, wasThere);
      return change === undefined ? [] : [{ path, data, change, ...(override && { override }) }];
    });
    const parts = cutByBytes(told);
    for (const [i, part] of parts.entries()) {
      if (part.length === 0) return;
      const changes = part.map(({ change }) => changeMessage(change));
      const more = i < parts.length - 1;
      yield subscribeBytes({ changes: { revision, changes, more, coalesced } });
    }
  }

  settings(service: TreeNode | undefined): readonly Buffer[] {
    const settings = settingsOf(service);
    if (settings.revision === this.#settings) return [];
    this.#settings = settings.revision;
    return [subscribeBytes({ settings })];
  }

  bookmark(bookmark: Revision): Buffer {
    if (lastBookmark?.revision !== bookmark)
      lastBookmark = { revision: bookmark, bytes: subscribeBytes({ bookmark }) };
    return lastBookmark.bytes;
  }

  stale(ageMs: number): Buffer {
    return subscribeBytes({ stale: { ageMs: wholeMs(ageMs) } });
  }

  live(live: Revision): Buffer {
    return subscribeBytes({ live });
  }
}

function changesBytes(batch: EventBatch, path: string, reader: RollReader): readonly Buffer[] {
  const { revision } = batch;
  const events = batch.events.filter((event) => parentPath(event.path) === path);
  const parts = cutByBytes(events)
    .map((part) => part.map((event) => reader.see(event)).filter((seen) => seen !== undefined))
    .filter((changes) => changes.length > 0);
  return parts.map((seen, i) => {
    const changes = seen.map(changeMessage);
    return subscribeBytes({ changes: { revision, changes, more: i < parts.length - 1 } });
  });
}

function changeMessage(change: RollChange): Outgoing<wire.InstanceChange> {
  const instance = instanceMessage(change.instance);
  const reason = change.type === 'leave' ? change.reason : '';
  return { type: CHANGE_TYPES[change.type], instance, reason };
}

const writer = new MessageWriter();

type SnapshotFlags = Pick<ServiceSnapshot, 'resync' | 'isForeign'> & { readonly revision: number };

const instanceBytes = madeOnce((instance: Instance) =>
  codec('Instance').encode(instanceMessage(instance)),
);

/** Returns the end index of the message that starts with the item at `from`. */
function partEnd<T>(items: readonly T[], from: number, instanceOf: (item: T) => Instance): number {
  let end = from;
  for (let bytes = 0; end < items.length && bytes < ROLL_PART_BYTES_MAX; end++)
    bytes += instanceBytes(instanceOf(items[end]!)).length;
  return end;
}

/** A snapshot of effective instances. Each instance is encoded once for all subscribers. */
export function* effectiveSnapshotBytes(
  instances: readonly Instance[],
  flags: SnapshotFlags,
): Generator<Buffer> {
  let from = 0;
  do {
    const end = partEnd(instances, from, (instance) => instance);
    const encoded = instances.slice(from, end).map(instanceBytes);
    yield snapshotBytes(encoded, { ...flags, more: end < instances.length });
    from = end;
  } while (from < instances.length);
}

/** The messages that have been encoded so far, by the index of their first change. */
const partsOf = madeOnce(
  (_: readonly RollChange[]) => new Map<number, { readonly end: number; readonly bytes: Buffer }>(),
);

/** Changes of effective instances. Each message is encoded once for all subscribers. */
export function* effectiveChangesBytes(
  changes: readonly RollChange[],
  coalesced: boolean,
): Generator<Buffer> {
  const parts = partsOf(changes);
  for (let from = 0; from < changes.length; from = parts.get(from)!.end) {
    if (!parts.has(from)) {
      const end = partEnd(changes, from, ({ instance }) => instance);
      const flags = { revision: changes[from]!.revision, more: end < changes.length, coalesced };
      const part = { ...flags, changes: changes.slice(from, end).map(changeMessage) };
      parts.set(from, { end, bytes: subscribeBytes({ changes: part }) });
    }
    yield parts.get(from)!.bytes;
  }
}

/** Encodes a snapshot SubscribeResponse from instances that are already encoded. */
function snapshotBytes(
  instances: readonly Buffer[],
  flags: SnapshotFlags & { readonly more: boolean },
): Buffer {
  const snapshot = writer.begin(tags.SUBSCRIBE_RESPONSE_SNAPSHOT);
  for (const instance of instances) writer.block(tags.INSTANCE_SNAPSHOT_INSTANCES, instance);
  writer.uint(tags.INSTANCE_SNAPSHOT_REVISION, flags.revision);
  writer.uint(tags.INSTANCE_SNAPSHOT_RESYNC, Number(flags.resync));
  writer.uint(tags.INSTANCE_SNAPSHOT_MORE, Number(flags.more));
  writer.uint(tags.INSTANCE_SNAPSHOT_EPOCH_CHANGED, Number(flags.isForeign));
  writer.end(snapshot);
  return writer.take();
}

export function subscribeBytes(response: Outgoing<wire.SubscribeResponse>): Buffer {
  return codec('SubscribeResponse').encode(response);
}
