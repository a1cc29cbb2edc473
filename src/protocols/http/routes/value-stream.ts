/**
 * Streams a node or its subtree to one client as server-sent events: a snapshot first, then every
 * change without coalescing.
 */
import { attachContained, type CallSink } from '../../../api/fault-isolation.js';
import { refusalIn } from '../../../api/operation.js';
import { historyToken } from '../../../model/cluster-epoch.js';
import type { RollcallError } from '../../../model/errors.js';
import type { EventBatch } from '../../../model/event.js';
import { asRevision } from '../../../model/ids.js';
import { eventsMessage, snapshotNodeMessage, wholeMs } from '../../../rpc/convert.js';
import { toJson } from '../../../rpc/json.js';
import type { Attachment, Delivery, WatchStart } from '../../../server/service.js';
import { type EncodedText, EventStream, encodeText } from '../event-stream.js';
import { partyOf, type Request } from './request.js';
import type { Parts } from './route.js';
import { type EventId, eventText, seenBy } from './sse-format.js';

export interface Followed {
  readonly path: string;
  readonly isSubtree: boolean;
}

export function followValue(c: Request, parts: Parts, followed: Followed): Promise<Response> {
  const history = historyToken(parts.context.service.status().history);
  const { path, isSubtree } = followed;
  const scope = isSubtree ? 'subtree' : 'node';
  const start = startOf(seenBy(c), history);
  const watch = { type: 'watch', id: 1, timeoutMs: 0, watch: 1, path, scope, start } as const;
  return new ValueStream(c, parts, { watch, history }).answer;
}

function startOf(seen: EventId | undefined, history: string): WatchStart['start'] {
  if (seen === undefined) return 'snapshot';
  return seen.history === history ? asRevision(seen.revision) : 'foreign';
}

class ValueStream implements CallSink {
  readonly #context: Parts['context'];
  readonly #history: string;
  readonly #stream: EventStream;
  readonly #attachment: Attachment;

  constructor(
    c: Request,
    { context, streams }: Parts,
    { watch, history }: { readonly watch: WatchStart; readonly history: string },
  ) {
    this.#context = context;
    this.#history = history;
    const party = partyOf(c);
    this.#stream = new EventStream(c, streams);
    this.#attachment = attachContained(context, { ...party, ordered: false }, this);
    this.#stream.onRoom = () => this.#attachment.drained();
    this.#stream.signal.addEventListener('abort', () => this.#end(), { once: true });
    this.#attachment.submit([watch]);
  }

  get answer(): Promise<Response> {
    return this.#stream.answer;
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      const refusal = refusalIn(delivery);
      if (refusal !== undefined) return this.fail(refusal.error);
      if (delivery.type === 'bookmark') this.#stream.place(`${this.#history}:${delivery.revision}`);
      const text = textOf(delivery, this.#history);
      if (text !== undefined) this.#stream.write(text);
    }
  }

  unsentBytes(): number {
    return this.#stream.unsentBytes();
  }

  fail(error: RollcallError): void {
    this.#stream.fail(error);
  }

  /**
   * Closes the attachment in a later event-loop iteration, because a sink must not call back into
   * it.
   */
  #end(): void {
    this.#context.ports.defer(() => this.#attachment.close('local'));
  }
}

/** Formats a delivery as a server-sent event. Returns undefined if it produces no event. */
function textOf(delivery: Delivery, history: string): string | EncodedText | undefined {
  switch (delivery.type) {
    case 'snapshot':
      return snapshotText(delivery, history);
    case 'events':
      return eventsText(delivery.batch, history);
    case 'stale':
      return eventText('stale', JSON.stringify({ ageMs: wholeMs(delivery.ageMs) }));
    case 'live':
      return eventText('live', JSON.stringify({ revision: delivery.revision }));
    default:
      return undefined;
  }
}

type SnapshotDelivery = Delivery & { readonly type: 'snapshot' };

/**
 * Formats a snapshot chunk. Only the final chunk has an event ID, because a client can resume only
 * from a complete snapshot.
 */
function snapshotText(snapshot: SnapshotDelivery, history: string): string {
  const { revision, complete, resync, isForeign: epochChanged, restarted } = snapshot;
  const nodes = snapshot.nodes.map(snapshotNodeMessage);
  const message = { nodes, revision, complete, resync, epochChanged, restarted };
  const data = JSON.stringify(toJson('Snapshot', message));
  return eventText('snapshot', data, complete ? { history, revision } : undefined);
}

/** Cache of encoded event batches, shared by all clients that watch the same path. */
const texts = new WeakMap<EventBatch, EncodedText>();

function eventsText(batch: EventBatch, history: string): EncodedText {
  let text = texts.get(batch);
  if (text === undefined) {
    const { revision } = batch;
    const data = JSON.stringify(toJson('Events', eventsMessage(batch)));
    text = encodeText(eventText('events', data, { history, revision }));
    texts.set(batch, text);
  }
  return text;
}
