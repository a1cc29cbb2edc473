/**
 * Encodes watch events once for all subscribers. An event batch is shared by all watchers of the
 * same path, so its encoded form is cached for the lifetime of the batch.
 */

import type { SharedFilter } from '../../common/catalog/shared-watch-filter.js';
import type * as wire from '../../common/gen/index.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { RollcallError } from '../../common/model/errors.js';
import type { EventBatch, TreeEvent } from '../../common/model/event.js';
import { estimateExtensionBytes } from '../../common/model/instance-extension.js';
import { PAGE_BYTES_MAX } from '../../common/model/limits.js';
import type { Override, TreeNode } from '../../common/model/node.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import {
  toEventMessage,
  toSnapshotNodeMessage,
  toWireMs,
} from '../../common/rpc/proto-conversions.js';
import { codec } from '../../common/rpc/service-definitions.js';
import type { Delivery, WatchStart } from '../../server/member/member-api.js';
import { UTF8_BYTES_PER_CHAR_MAX } from '../api/cluster-operations.js';
import { getRejection } from '../api/operation.js';
import { toWatchRequest } from '../api/tree-operations.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext } from './adapter-context.js';
import { AttachedCall } from './attached-call.js';
import { StreamFrames } from './stream-frames.js';

/**
 * Returns a function that encodes a batch as a WatchResponse, or as several if one would exceed the
 * receiver's size limit.
 */
function createBatchEncoder(toMessage: (event: TreeEvent) => Outgoing<wire.Event>) {
  return memoizeWeak(({ revision, events }: EventBatch): readonly Buffer[] =>
    chunkByBytes(events).map((part, i, chunks) => {
      const message = { revision, events: part.map(toMessage), more: i < chunks.length - 1 };
      return codec('WatchResponse').encode({ events: message });
    }),
  );
}

export const encodeEventBatch = createBatchEncoder(toEventMessage);
const encodeEventBatchWithProtocolData = createBatchEncoder((event) =>
  addProtocolData(toEventMessage(event), event),
);

const NO_PROTOCOL_DATA = { protocol: '', json: '' };

function addProtocolData<Message>(message: Message, { extension }: Sized) {
  return { ...message, protocolData: extension && (extension.protocolData ?? NO_PROTOCOL_DATA) };
}

/** The options of a watch that affect only the encoding of its responses. */
export interface WatchFormat {
  readonly filter?: SharedFilter | undefined;
  readonly withProtocolData?: boolean;
}

type SnapshotDelivery = Delivery & { readonly type: 'snapshot' };

/**
 * Encodes one chunk of a snapshot as WatchResponses, split so that none exceeds the receiver's size
 * limit.
 */
export function encodeWatchSnapshot(
  snapshot: SnapshotDelivery,
  { filter, withProtocolData }: WatchFormat = {},
): Buffer[] {
  const { revision, resync, isEpochChanged: epochChanged, restarted, epochAgeMs = 0 } = snapshot;
  const parts = chunkByBytes(filter?.nodes(snapshot.nodes) ?? snapshot.nodes);
  const toMessage = withProtocolData
    ? (node: TreeNode) => addProtocolData(toSnapshotNodeMessage(node), node)
    : toSnapshotNodeMessage;
  return parts.map((nodes, i) => {
    const complete = snapshot.complete && i === parts.length - 1;
    const flags = { complete, resync, epochChanged, restarted: restarted && i === 0 };
    const message = { nodes: nodes.map(toMessage), revision, epochAgeMs, ...flags };
    return codec('WatchResponse').encode({ snapshot: message });
  });
}

/** Upper bound on a node's encoded size, excluding its path, data, override and extension. */
const NODE_OVERHEAD_BYTES = 128;

type Sized = Pick<TreeNode, 'path' | 'data' | 'override' | 'extension'>;

/**
 * Splits nodes into chunks of about PAGE_BYTES_MAX bytes. Always returns at least one chunk, which
 * may be empty.
 */
function chunkByBytes<T extends Sized>(nodes: readonly T[]): (readonly T[])[] {
  const parts: T[][] = [[]];
  let bytes = 0;
  for (const node of nodes) {
    const size = estimateSize(node);
    if (bytes > 0 && bytes + size > PAGE_BYTES_MAX) {
      parts.push([]);
      bytes = 0;
    }
    bytes += size;
    parts.at(-1)!.push(node);
  }
  return parts;
}

function estimateSize({ path, data, override, extension }: Sized): number {
  const characterCount = path.length + (override === undefined ? 0 : textLength(override));
  const bytes = data.length + estimateExtensionBytes(extension);
  return NODE_OVERHEAD_BYTES + bytes + UTF8_BYTES_PER_CHAR_MAX * characterCount;
}

function textLength({ action, actor, reason, host = '' }: Override): number {
  return action.length + actor.length + reason.length + host.length;
}

/**
 * Encodes a watch update as WatchResponse messages. Returns an empty list if the update is not of a
 * kind that watches report, or if the filter excludes all its events.
 */
export function encodeWatchResponses(delivery: Delivery, format?: WatchFormat): readonly Buffer[] {
  switch (delivery.type) {
    case 'events': {
      const batch = format?.filter ? format.filter.filterEvents(delivery.batch) : delivery.batch;
      const encode = format?.withProtocolData ? encodeEventBatchWithProtocolData : encodeEventBatch;
      return batch === undefined ? [] : encode(batch);
    }
    case 'snapshot':
      return encodeWatchSnapshot(delivery, format);
    case 'bookmark':
      return [codec('WatchResponse').encode({ bookmark: delivery.revision })];
    case 'stale':
      return [codec('WatchResponse').encode({ stale: { ageMs: toWireMs(delivery.ageMs) } })];
    case 'live':
      return [codec('WatchResponse').encode({ live: delivery.revision })];
    default:
      return [];
  }
}

let lastFramed:
  | { watch: number; responses: readonly Buffer[]; frames: readonly Buffer[] }
  | undefined;

/**
 * Wraps a watch's responses in session stream frames, caching the last result. Replicas of an
 * application use the same watch IDs and are notified consecutively, so they share the frames.
 */
export function frameWatchResponses(
  watch: number,
  responses: readonly Buffer[],
): readonly Buffer[] {
  if (lastFramed?.responses !== responses || lastFramed.watch !== watch) {
    const frames = new StreamFrames();
    for (const response of responses) frames.addWatch(watch, response);
    lastFramed = { watch, responses, frames: frames.take() };
  }
  return lastFramed.frames;
}

type Call = ServerCall<wire.WatchRequest, unknown>;

export function watch(context: GrpcContext, call: Call): RollcallError | undefined {
  const message = call.request;
  const watchRequest = toWatchRequest(message, { id: 1, seq: 0, timeoutMs: 0 });
  if (watchRequest instanceof RollcallError) return watchRequest;
  new WatchCall(context, call, context.epochInterceptor.resolveWatchStart(call, watchRequest));
  return undefined;
}

class WatchCall extends AttachedCall {
  readonly #format: WatchFormat;

  constructor(context: GrpcContext, call: Call, watchRequest: WatchStart) {
    super(context, call);
    this.#format = { withProtocolData: call.request.withProtocolData };
    this.attachment.submit([watchRequest]);
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      const rejection = getRejection(delivery);
      if (rejection !== undefined) return this.fail(rejection.error);
      for (const bytes of encodeWatchResponses(delivery, this.#format)) this.writer.write(bytes);
    }
  }
}
