/**
 * Streams a node or its subtree to one client as server-sent events: a snapshot first, then every
 * change without coalescing.
 */

import type { ResumePoint } from '../../../common/catalog/instance-cursor.js';
import { formatEpochToken } from '../../../common/model/cluster-epoch.js';
import type { RollcallError } from '../../../common/model/errors.js';
import type { EventBatch } from '../../../common/model/event.js';
import { asRevision } from '../../../common/model/id-types.js';
import {
  toEventsMessage,
  toSnapshotNodeMessage,
  toWireMs,
} from '../../../common/rpc/proto-conversions.js';
import { toJson } from '../../../common/rpc/proto-json.js';
import type { Attachment, Delivery, WatchStart } from '../../../server/member/member-api.js';
import { attachIsolated, type CallSink } from '../../api/fault-isolation.js';
import { getRejection } from '../../api/operation.js';
import { type EncodedText, EventStream, encodeText } from '../sse-stream.js';
import type { WatchTarget } from './node-reads.js';
import { getPrincipal, type Request } from './request-params.js';
import type { RouteDeps } from './route-builders.js';
import { formatSseEvent, parseLastEventId } from './sse-format.js';

export function streamValue(c: Request, deps: RouteDeps, target: WatchTarget): Promise<Response> {
  const clusterEpoch = formatEpochToken(deps.context.service.status().clusterEpoch);
  const { path, isSubtree } = target;
  const scope = isSubtree ? 'subtree' : 'node';
  const start = toWatchStart(parseLastEventId(c), clusterEpoch);
  const watch = { type: 'watch', id: 1, timeoutMs: 0, watch: 1, path, scope, start } as const;
  return new ValueStream(c, deps, { watch, clusterEpoch }).response;
}

function toWatchStart(
  lastEventId: ResumePoint | undefined,
  clusterEpoch: string,
): WatchStart['start'] {
  if (lastEventId === undefined) return 'snapshot';
  return lastEventId.clusterEpoch === clusterEpoch
    ? asRevision(lastEventId.revision)
    : 'epochChanged';
}

class ValueStream implements CallSink {
  readonly #context: RouteDeps['context'];
  readonly #clusterEpoch: string;
  readonly #stream: EventStream;
  readonly #attachment: Attachment;

  constructor(
    c: Request,
    { context, streams }: RouteDeps,
    { watch, clusterEpoch }: { readonly watch: WatchStart; readonly clusterEpoch: string },
  ) {
    this.#context = context;
    this.#clusterEpoch = clusterEpoch;
    const principal = getPrincipal(c);
    this.#stream = new EventStream(c, streams);
    // Only local clients may read values while access rules are not enforced.
    if (!c.get('client').isLocalClient)
      this.#stream.mustReconnect = () => context.service.status().accessMode !== 'enforce';
    this.#attachment = attachIsolated(
      context,
      { ...principal, ordered: false, protocol: 'sse' },
      this,
    );
    this.#stream.onDrained = () => this.#attachment.drained();
    this.#stream.signal.addEventListener('abort', () => this.#closeAttachment(), { once: true });
    this.#attachment.submit([watch]);
  }

  get response(): Promise<Response> {
    return this.#stream.response;
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      const rejection = getRejection(delivery);
      if (rejection !== undefined) return this.fail(rejection.error);
      if (delivery.type === 'bookmark')
        this.#stream.setLastEventId(`${this.#clusterEpoch}:${delivery.revision}`);
      const text = formatDelivery(delivery, this.#clusterEpoch);
      if (text !== undefined) this.#stream.write(text);
    }
  }

  unsentBytes(measureNext: () => number): number {
    return this.#stream.unsentBytes(measureNext);
  }

  fail(error: RollcallError): void {
    this.#stream.fail(error);
  }

  /**
   * Closes this stream's connection to the member's API. This is deferred, because the API must not
   * be called from inside one of its own callbacks.
   */
  #closeAttachment(): void {
    this.#context.deps.defer(() => this.#attachment.close('local'));
  }
}

/** Formats a delivery as a server-sent event. Returns undefined if it produces no event. */
function formatDelivery(
  delivery: Delivery,
  clusterEpoch: string,
): string | EncodedText | undefined {
  switch (delivery.type) {
    case 'snapshot':
      return formatSnapshot(delivery, clusterEpoch);
    case 'events':
      return encodeEvents(delivery.batch, clusterEpoch);
    case 'stale':
      return formatSseEvent('stale', JSON.stringify({ ageMs: toWireMs(delivery.ageMs) }));
    case 'live':
      return formatSseEvent('live', JSON.stringify({ revision: delivery.revision }));
    default:
      return undefined;
  }
}

type SnapshotDelivery = Delivery & { readonly type: 'snapshot' };

/**
 * Formats a snapshot chunk. Only the final chunk has an event ID, because a client can resume only
 * from a complete snapshot.
 */
function formatSnapshot(snapshot: SnapshotDelivery, clusterEpoch: string): string {
  const {
    revision,
    complete,
    resync,
    isEpochChanged: epochChanged,
    restarted,
    epochAgeMs = 0,
  } = snapshot;
  const nodes = snapshot.nodes.map(toSnapshotNodeMessage);
  const message = { nodes, revision, complete, resync, epochChanged, restarted, epochAgeMs };
  const data = JSON.stringify(toJson('Snapshot', message));
  return formatSseEvent('snapshot', data, complete ? { clusterEpoch, revision } : undefined);
}

/** Cache of encoded event batches, shared by all clients that watch the same path. */
const encodedBatches = new WeakMap<EventBatch, EncodedText>();

function encodeEvents(batch: EventBatch, clusterEpoch: string): EncodedText {
  let text = encodedBatches.get(batch);
  if (text === undefined) {
    const { revision } = batch;
    const data = JSON.stringify(toJson('Events', toEventsMessage(batch)));
    text = encodeText(formatSseEvent('events', data, { clusterEpoch, revision }));
    encodedBatches.set(batch, text);
  }
  return text;
}
