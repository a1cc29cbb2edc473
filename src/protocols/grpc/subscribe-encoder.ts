/**
 * Encodes the updates of a service as SubscribeResponse messages. Each instance and each message of
 * changes is encoded once for all subscribers. Large updates are encoded chunk by chunk, as the
 * client reads them.
 */

import type { ServiceState } from '../../common/catalog/catalog-reader.js';
import type { InstanceChange } from '../../common/catalog/instance-changes.js';
import type {
  ChangesUpdate,
  InstanceUpdate,
  SnapshotUpdate,
} from '../../common/catalog/instance-cursor.js';
import * as wire from '../../common/gen/index.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { Instance } from '../../common/model/instance.js';
import { asMessage, type Outgoing } from '../../common/rpc/message-types.js';
import { toInstanceMessage } from '../../common/rpc/proto-conversions.js';
import { toReleaseMessage } from '../../common/rpc/release-messages.js';
import { codec } from '../../common/rpc/service-definitions.js';
import { SNAPSHOT_CHUNK_BYTES_MAX } from './limits.js';

const CHANGE_TYPES: Readonly<Record<InstanceChange['type'], number>> = {
  join: wire.ChangeType.JOIN,
  change: wire.ChangeType.CHANGE,
  leave: wire.ChangeType.LEAVE,
};

type EpochTimes = Pick<wire.InstanceSnapshot, 'epochAgeMs' | 'keepPreviousMs'>;

export function encodeUpdate(
  update: InstanceUpdate,
  state: ServiceState,
  getEpochTimes: () => EpochTimes,
): IterableIterator<Buffer> {
  if (update.type === 'changes') return encodeChanges(update);
  if (update.type === 'snapshot') return encodeSnapshot(update, state.revision, getEpochTimes());
  const { settings } = state;
  return [
    encodeSubscribeResponse({ settings, release: toReleaseMessage(settings.release) }),
  ].values();
}

/** The last encoded bookmark. All subscribers on a member get the same one, twice a second. */
let lastBookmark: { readonly revision: number; readonly bytes: Buffer } | undefined;

export function encodeBookmark(revision: number): Buffer {
  if (lastBookmark?.revision !== revision)
    lastBookmark = { revision, bytes: encodeSubscribeResponse({ bookmark: revision }) };
  return lastBookmark.bytes;
}

function toChangeMessage(change: InstanceChange): Outgoing<wire.InstanceChange> {
  const instance = toEncodedInstance(change.instance);
  const reason = change.type === 'leave' ? change.reason : '';
  return { type: CHANGE_TYPES[change.type], instance, reason };
}

const encodeInstance = memoizeWeak((instance: Instance) =>
  codec('Instance').encode(toInstanceMessage(instance)),
);

const toEncodedInstance = (instance: Instance) =>
  asMessage<wire.Instance>(encodeInstance(instance));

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

function* encodeSnapshot(
  snapshot: SnapshotUpdate,
  revision: number,
  { epochAgeMs, keepPreviousMs }: EpochTimes,
): Generator<Buffer> {
  const { instances, resync, isEpochChanged } = snapshot;
  let chunkStart = 0;
  do {
    const chunkEnd = findChunkEnd(instances, chunkStart, (instance) => instance);
    yield encodeSubscribeResponse({
      snapshot: {
        instances: instances.slice(chunkStart, chunkEnd).map(toEncodedInstance),
        revision,
        resync,
        more: chunkEnd < instances.length,
        epochChanged: isEpochChanged,
        epochAgeMs,
        keepPreviousMs,
      },
    });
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

function* encodeChanges({ changes, revision, isCoalesced }: ChangesUpdate): Generator<Buffer> {
  const parts = getEncodedChunks(changes);
  for (let chunkStart = 0; chunkStart < changes.length; chunkStart = parts.get(chunkStart)!.end) {
    if (!parts.has(chunkStart)) {
      const chunkEnd = findChunkEnd(changes, chunkStart, ({ instance }) => instance);
      const flags = { revision, more: chunkEnd < changes.length, coalesced: isCoalesced };
      const part = { ...flags, changes: changes.slice(chunkStart, chunkEnd).map(toChangeMessage) };
      parts.set(chunkStart, { end: chunkEnd, bytes: encodeSubscribeResponse({ changes: part }) });
    }
    yield parts.get(chunkStart)!.bytes;
  }
}

export function encodeSubscribeResponse(response: Outgoing<wire.SubscribeResponse>): Buffer {
  return codec('SubscribeResponse').encode(response);
}
