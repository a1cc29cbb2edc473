/**
 * One Catalog.Subscribe call. Its instances come from an `InstanceFeed` on the shared catalog cache.
 * The call's own watch supplies bookmarks and staleness, and makes it count as a caller and against
 * its quota.
 */

import type { ServiceState } from '../../common/catalog/catalog-reader.js';
import type { InstanceUpdate } from '../../common/catalog/instance-cursor.js';
import { getKeepPreviousMs } from '../../common/catalog/previous-list.js';
import { getSplitRouting, type SplitRouting } from '../../common/catalog/split-routing.js';
import { servicePath } from '../../common/codec/instance.js';
import type * as wire from '../../common/gen/index.js';
import { invalidArgument, isRollcallError, RollcallError } from '../../common/model/errors.js';
import type { InstanceFilter } from '../../common/model/instance.js';
import { toWireMs } from '../../common/rpc/proto-conversions.js';
import type { Delivery } from '../../server/member/member-api.js';
import type { InstanceFeed } from '../api/cache/instance-feed.js';
import { parseInstanceFilter, validateServiceName } from '../api/catalog-operations.js';
import { getRejection } from '../api/operation.js';
import { getPrincipal } from '../grpc-common/principal.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext } from './adapter-context.js';
import { AttachedCall } from './attached-call.js';
import { encodeBookmark, encodeSubscribeResponse, encodeUpdate } from './subscribe-encoder.js';

type Call = ServerCall<wire.SubscribeRequest, unknown>;

const WATCH = {
  type: 'watch',
  id: 1,
  timeoutMs: 0,
  watch: 1,
  scope: 'subtree',
  start: 'now',
  skipsEvents: true,
} as const;

export function subscribe(context: GrpcContext, call: Call): RollcallError | undefined {
  const filter = parseInstanceFilter(call.request.filter);
  if (filter instanceof RollcallError) return filter;
  const validationError = validateServiceName(call.request.service);
  if (validationError !== undefined) return validationError;
  if (call.request.withSplitRouting && call.request.appliesSplits)
    return invalidArgument('with_split_routing cannot be combined with applies_splits');
  new Subscription(context, call, filter);
  return undefined;
}

class Subscription extends AttachedCall {
  readonly #call: Call;
  /** Undefined if the cache has rejected the request, as it does for an unknown region. */
  readonly #feed: InstanceFeed<Buffer> | undefined;
  /** Revision of the unsent `live` message, which tells the client that it is no longer stale. */
  #liveRevision: number | undefined;
  #isBookmarkDue = false;
  /** The latest shared penalties, until they are sent. */
  #penalties: wire.Penalties | undefined;
  #hasFlushedChanges = false;
  /** The split routing that the client has. Undefined until the first has been sent. */
  #sent: { readonly routing: SplitRouting | undefined } | undefined;

  constructor(context: GrpcContext, call: Call, filter: InstanceFilter | undefined) {
    super(context, call);
    this.#call = call;
    try {
      this.#feed = this.#subscribe(call, filter);
      if (call.request.withPenalties)
        this.attachment.submit([{ type: 'optIn', delivery: 'penalties' }]);
      this.attachment.submit([{ ...WATCH, path: servicePath(call.request.service) }]);
    } catch (error) {
      this.#failWith(error);
    }
  }

  #subscribe(call: Call, filter: InstanceFilter | undefined): InstanceFeed<Buffer> {
    const { context } = this;
    const { service, afterRevision: revision, appliesSplits, withSplitRouting } = call.request;
    const clusterEpoch = context.epochInterceptor.getClientEpoch(call);
    return context.catalogCache.subscribe(service, getPrincipal(call), {
      filter,
      appliesRouting: !appliesSplits,
      resumeFrom: revision === 0 ? undefined : { clusterEpoch, revision },
      onChange: () => this.#flush(),
      sink: {
        encode: (update, state) => {
          this.#batchWrites(update);
          const messages = encodeUpdate(update, state, () => {
            const { epochAgeMs } = context.service.status();
            const isNewEpoch = update.type === 'snapshot' && update.isEpochChanged;
            const keepPreviousMs = isNewEpoch
              ? getKeepPreviousMs(clusterEpoch, state, epochAgeMs)
              : 0;
            return { epochAgeMs, keepPreviousMs };
          });
          return withSplitRouting ? this.#addSplitRouting(messages, state, filter) : messages;
        },
        hasCapacity: (measureNext) => this.writer.hasCapacity(measureNext),
        write: (bytes) => this.writer.write(bytes),
      },
    });
  }

  /**
   * Adds the split routing if it has changed. Pinning begins before the instances change, and ends
   * after that, so that no key reaches the wrong side in between.
   */
  *#addSplitRouting(
    messages: Iterable<Buffer>,
    state: ServiceState,
    filter: InstanceFilter | undefined,
  ): Generator<Buffer> {
    const routing = getSplitRouting(state, filter);
    const sent = this.#sent;
    if (sent !== undefined && sent.routing === routing) return yield* messages;
    this.#sent = { routing };
    const endsPinning = sent?.routing?.pinsKeys === true && routing?.pinsKeys !== true;
    if (endsPinning) yield* messages;
    yield encodeSubscribeResponse({ splitRouting: routing ?? {} });
    if (!endsPinning) yield* messages;
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      const rejection = getRejection(delivery);
      if (rejection !== undefined) return this.fail(rejection.error);
      if (delivery.type === 'outcome') this.#open();
      else if (delivery.type === 'bookmark') this.#isBookmarkDue = true;
      else if (delivery.type === 'live') this.#liveRevision = delivery.revision;
      else if (delivery.type === 'stale') this.#sendStale(delivery.ageMs);
      else if (delivery.type === 'penalties') this.#penalties = delivery;
    }
    if (this.#isBookmarkDue || this.#liveRevision !== undefined || this.#penalties) this.#flush();
  }

  /** Always 0, because the feed applies backpressure and the watch's events are not sent. */
  override unsentBytes(): number {
    return 0;
  }

  protected override drained(): void {
    this.#flush();
  }

  protected override close(reason: 'peerClosed' | 'local'): boolean {
    if (!super.close(reason)) return false;
    this.context.writeBatcher.remove(this.#call);
    this.#feed?.close();
    return true;
  }

  /** Opens the feed once the watch has been admitted. */
  #open(): void {
    this.#feed?.open().then(
      () => this.#flush(),
      (error: unknown) => this.#failWith(error),
    );
  }

  #sendStale(ageMs: number): void {
    this.#liveRevision = undefined;
    this.#isBookmarkDue = false;
    this.writer.write(encodeSubscribeResponse({ stale: { ageMs: toWireMs(ageMs) } }));
  }

  #batchWrites({ type }: InstanceUpdate): void {
    if (type !== 'changes' || this.#hasFlushedChanges) return;
    this.#hasFlushedChanges = true;
    this.context.writeBatcher.beforeChanges(this.#call);
  }

  /** Never throws: the shared cache calls it, and one call's failure must not affect others. */
  #flush(): void {
    this.#hasFlushedChanges = false;
    try {
      const state = this.#feed?.flush();
      if (state !== undefined) this.#sendProgress(state.revision);
    } catch (error) {
      this.#failWith(error);
    }
  }

  /** Called once the client has been sent every change up to `revision`. */
  #sendProgress(revision: number): void {
    if (this.#liveRevision !== undefined && this.#liveRevision <= revision) {
      this.#liveRevision = undefined;
      this.writer.write(encodeSubscribeResponse({ live: revision }));
    }
    if (this.#penalties) this.writer.write(encodeSubscribeResponse({ penalties: this.#penalties }));
    this.#penalties = undefined;
    if (this.#isBookmarkDue) this.writer.write(encodeBookmark(revision));
    this.#isBookmarkDue = false;
  }

  #failWith(error: unknown): void {
    this.#feed?.close();
    this.fail(isRollcallError(error) ? error : this.context.onFault(error));
  }
}
