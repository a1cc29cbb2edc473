/**
 * Encodes watch events once for all subscribers. An event batch is shared by all watchers of the
 * same path, so its encoded form is cached for the lifetime of the batch.
 */

import { UTF8_BYTES_PER_CHAR_MAX } from '../../api/cluster-operations.js';
import { getRejection } from '../../api/operation.js';
import { toWatchRequest } from '../../api/tree-operations.js';
import type { SharedFilter } from '../../catalog/shared-watch-filter.js';
import type * as wire from '../../gen/index.js';
import { memoizeWeak } from '../../lib/collections/group-by.js';
import { RollcallError } from '../../model/errors.js';
import type { EventBatch } from '../../model/event.js';
import { estimateHealthBytes } from '../../model/health-check.js';
import { PAGE_BYTES_MAX } from '../../model/limits.js';
import type { Override, TreeNode } from '../../model/node.js';
import { toSnapshotNodeMessage, toWireMs } from '../../rpc/proto-conversions.js';
import { codec } from '../../rpc/service-definitions.js';
import type { Delivery, WatchStart } from '../../server/member-api.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext } from './adapter-context.js';
import { AttachedCall } from './attached-call.js';
import { encodeMessage, writeWatchEvents } from './fast-encoders.js';

/**
 * Encodes a batch as a WatchResponse, or as several if one would exceed the receiver's size limit.
 */
export const encodeEventBatch = memoizeWeak(({ revision, events }: EventBatch): readonly Buffer[] =>
  chunkByBytes(events).map((part, i, chunks) =>
    encodeMessage(writeWatchEvents, { revision, events: part }, i < chunks.length - 1),
  ),
);

type SnapshotDelivery = Delivery & { readonly type: 'snapshot' };

/**
 * Encodes one chunk of a snapshot as WatchResponses, split so that none exceeds the receiver's size
 * limit.
 */
export function encodeWatchSnapshot(snapshot: SnapshotDelivery): Buffer[] {
  const { revision, resync, isEpochChanged: epochChanged, restarted } = snapshot;
  const parts = chunkByBytes(snapshot.nodes);
  return parts.map((nodes, i) => {
    const complete = snapshot.complete && i === parts.length - 1;
    const flags = { complete, resync, epochChanged, restarted: restarted && i === 0 };
    const message = { nodes: nodes.map(toSnapshotNodeMessage), revision, ...flags };
    return codec('WatchResponse').encode({ snapshot: message });
  });
}

/** Upper bound on a node's encoded size, excluding its path, data, override and health. */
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
  const healthBytes = estimateHealthBytes(extension?.health);
  return NODE_OVERHEAD_BYTES + data.length + healthBytes + UTF8_BYTES_PER_CHAR_MAX * characterCount;
}

function textLength({ action, actor, reason }: Override): number {
  return action.length + actor.length + reason.length;
}

/**
 * Encodes a watch update as WatchResponse messages. Returns an empty list if the update is not of a
 * kind that watches report, or if the filter excludes all its events.
 */
export function encodeWatchResponses(delivery: Delivery, filter?: SharedFilter): readonly Buffer[] {
  switch (delivery.type) {
    case 'events': {
      const batch = filter === undefined ? delivery.batch : filter.filterEvents(delivery.batch);
      return batch === undefined ? [] : encodeEventBatch(batch);
    }
    case 'snapshot':
      if (filter === undefined) return encodeWatchSnapshot(delivery);
      return encodeWatchSnapshot({ ...delivery, nodes: filter.nodes(delivery.nodes) });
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

type Call = ServerCall<wire.WatchRequest, unknown>;

export function watch(context: GrpcContext, call: Call): RollcallError | undefined {
  const message = call.request;
  const watchRequest = toWatchRequest(message, { id: 1, seq: 0, timeoutMs: 0 });
  if (watchRequest instanceof RollcallError) return watchRequest;
  new WatchCall(context, call, context.epochInterceptor.resolveWatchStart(call, watchRequest));
  return undefined;
}

class WatchCall extends AttachedCall {
  constructor(context: GrpcContext, call: Call, watchRequest: WatchStart) {
    super(context, call);
    this.attachment.submit([watchRequest]);
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      const rejection = getRejection(delivery);
      if (rejection !== undefined) return this.fail(rejection.error);
      for (const bytes of encodeWatchResponses(delivery)) this.writer.write(bytes);
    }
  }
}
