/**
 * One Catalog.Subscribe call. It accepts every update immediately, however slowly the client reads.
 * Updates that the connection cannot take are coalesced in a buffer, whose size is bounded by the
 * number of instances rather than the number of changes. When the member's total buffer exceeds its
 * limit, buffered changes are dropped in favor of a resync snapshot, and subscribers with nothing
 * to drop are disconnected.
 *
 * While routing (such as a traffic split) leaves the registered instances unchanged, events are
 * forwarded one by one, which needs no copy of the service. Otherwise the call switches to an
 * `EffectiveFeed`, which sends the instances with routing applied.
 */

import { parseInstanceFilter, validateServiceName } from '../../api/catalog-operations.js';
import type { Principal } from '../../api/member-fanout.js';
import { getRejection } from '../../api/operation.js';
import { SubscriptionBuffer } from '../../api/subscription-buffer.js';
import type { EffectiveView } from '../../catalog/effective-instances.js';
import { servicePath } from '../../codec/instance.js';
import type * as wire from '../../gen/index.js';
import { isRollcallError, overloadedError, RollcallError } from '../../model/errors.js';
import { asRevision } from '../../model/id-types.js';
import type { InstanceFilter } from '../../model/instance.js';
import type { Delivery, WatchStart } from '../../server/member-api.js';
import { getPrincipal } from '../grpc-common/principal.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext } from './adapter-context.js';
import { AttachedCall } from './attached-call.js';
import { SUBSCRIPTIONS_WAITING_MAX } from './limits.js';
import { EffectiveFeed, type FeedStart } from './routed-instance-feed.js';
import { SubscribeEncoder } from './subscribe-encoder.js';

type Call = ServerCall<wire.SubscribeRequest, unknown>;

export function subscribe(context: GrpcContext, call: Call): RollcallError | undefined {
  const message = call.request;
  const { service, afterRevision } = message;
  const filter = parseInstanceFilter(message.filter);
  if (filter instanceof RollcallError) return filter;
  const validationError = validateServiceName(service);
  if (validationError !== undefined) return validationError;
  const path = servicePath(service);
  const feed = new SubscriptionBuffer(path, new SubscribeEncoder(path, filter, context.instances));
  const start = afterRevision === 0 ? 'snapshot' : asRevision(afterRevision);
  const watch = context.epochInterceptor.resolveWatchStart(call, createServiceWatch(path, start));
  const target = message.appliesSplits
    ? undefined
    : { service, filter, principal: getPrincipal(call) };
  new Subscription(context, call, { feed, watch, target });
  return undefined;
}

/**
 * The service, filter and identity of a subscriber for which the server applies routing (such as
 * traffic splits) to the instances.
 */
interface SubscriptionTarget {
  readonly service: string;
  readonly filter: InstanceFilter | undefined;
  readonly principal: Principal;
}

interface SubscriptionOptions {
  readonly feed: SubscriptionBuffer<Buffer>;
  readonly watch: WatchStart;
  /**
   * The subscription for which the server applies routing, or undefined if the client applies
   * traffic splits itself.
   */
  readonly target: SubscriptionTarget | undefined;
}

/**
 * Creates a watch on the service's subtree, including the service node itself, which holds the
 * settings.
 */
function createServiceWatch(path: string, start: WatchStart['start']): WatchStart {
  return { type: 'watch', id: 1, timeoutMs: 0, watch: 1, path, scope: 'subtree', start };
}

const viewRefCounts = new WeakMap<EffectiveView, number>();

/**
 * Adjusts the reference count of an instance list that slow subscribers retain. Returns the list's
 * length when the first reference is added or the last removed, and 0 otherwise, so that a shared
 * list is counted once.
 */
function adjustViewRefCount(view: EffectiveView | undefined, step: 1 | -1): number {
  if (view === undefined) return 0;
  const previousCount = viewRefCounts.get(view) ?? 0;
  viewRefCounts.set(view, previousCount + step);
  return previousCount === 0 || previousCount + step === 0 ? view.instances.length : 0;
}

class Subscription extends AttachedCall {
  readonly #call: Call;
  readonly #feed: SubscriptionBuffer<Buffer>;
  readonly #watch: WatchStart;
  readonly #target: SubscriptionTarget | undefined;
  /**
   * The feed of instances with routing applied, set once routing affects the service. It replaces
   * `#feed` after the messages buffered there are sent.
   */
  #effective: EffectiveFeed | undefined;
  /**
   * The revision from which the client resumed its subscription, or Infinity if it received a
   * snapshot on this call.
   */
  #resumedFrom: number;
  /**
   * True if the client has, or is about to receive, the complete unrouted instance list as of the
   * last update.
   */
  #hasRegistered = false;
  /** This subscription's share of the instances buffered on the member. */
  #bufferedCount = 0;
  #retainedView: EffectiveView | undefined;
  /** True from requesting a snapshot until the client has read it. */
  #isSnapshotPending = false;
  /** Whether all chunks of the requested snapshot have arrived. */
  #isSnapshotComplete = false;
  /** Whether any snapshot has arrived completely. */
  #hasSnapshot = false;

  constructor(context: GrpcContext, call: Call, { feed, watch, target }: SubscriptionOptions) {
    super(context, call);
    this.#call = call;
    this.#feed = feed;
    this.#watch = watch;
    this.#target = target;
    const { start } = watch;
    this.#resumedFrom = typeof start === 'number' ? start : Number.POSITIVE_INFINITY;
    if (start === 'snapshot' || start === 'epochChanged') this.#requestSnapshot(start);
    else this.attachment.submit([watch]);
  }

  deliver(batch: readonly Delivery[]): void {
    if (batch.some(({ type }) => type === 'events'))
      this.context.writeBatcher.beforeChanges(this.#call);
    for (const delivery of batch) {
      const rejection = getRejection(delivery);
      if (rejection !== undefined) return this.fail(rejection.error);
      if (this.#effective === undefined) this.#checkRouting(delivery);
      const messages =
        this.#effective?.handleDelivery(delivery) ??
        this.#feed.push(delivery, this.writer.hasCapacity());
      for (const bytes of messages) this.writer.write(bytes);
      if (delivery.type === 'snapshot' && delivery.complete) {
        this.#isSnapshotComplete = true;
        this.#hasSnapshot = true;
      }
    }
    this.#flush();
  }

  /**
   * Switches this subscription to sending instances with routing applied if routing (such as a
   * traffic split) now affects the service.
   */
  #checkRouting(delivery: Delivery): void {
    const target = this.#target;
    const isSnapshot = delivery.type === 'snapshot';
    if (target === undefined) return;
    if (!isSnapshot && delivery.type !== 'events' && delivery.type !== 'bookmark') return;
    if (isSnapshot) {
      this.#hasRegistered = false;
      this.#resumedFrom = Number.POSITIVE_INFINITY;
    }
    const { service, filter, principal } = target;
    if (this.context.service.isUnrouted({ service, since: this.#resumedFrom }, principal)) {
      this.#hasRegistered ||= isSnapshot ? delivery.complete : !this.#isSnapshotPending;
      return;
    }
    const effectiveFeed = new EffectiveFeed(filter, this.#getFeedStart(delivery));
    this.#effective = effectiveFeed;
    const liveRevision = this.#feed.stop();
    if (liveRevision !== undefined)
      effectiveFeed.handleDelivery({ type: 'live', revision: liveRevision });
    // Open the feed in a later event-loop iteration, because the member's API must not be called
    // from inside one of its own callbacks.
    this.context.deps.defer(() => {
      this.#openEffectiveFeed(effectiveFeed, target).catch((error: unknown) =>
        this.#failWith(error),
      );
    });
  }

  async #openEffectiveFeed(
    effectiveFeed: EffectiveFeed,
    { service, principal }: SubscriptionTarget,
  ): Promise<void> {
    if (!this.context.longCalls.has(this)) return;
    await effectiveFeed.open(
      this.context.catalogCache.watch(service, principal, () => this.#flush()),
    );
    this.#flush();
  }

  #getFeedStart(delivery: Delivery): FeedStart {
    const { needsSnapshot } = this.#feed;
    if (delivery.type === 'snapshot')
      return { resync: delivery.resync || needsSnapshot, isEpochChanged: delivery.isEpochChanged };
    const isInitialSnapshot = this.#watch.start === 'snapshot' && !this.#hasSnapshot;
    const start = {
      resync: !isInitialSnapshot,
      isEpochChanged: this.#watch.start === 'epochChanged' && !this.#hasSnapshot,
    };
    if (delivery.type !== 'events' || !this.#hasRegistered || needsSnapshot) return start;
    const { events, revision } = delivery.batch;
    const isSettingsOnly = events.every(({ path }) => path === this.#watch.path);
    return isSettingsOnly ? { ...start, registeredAt: revision } : start;
  }

  /**
   * Always returns 0, because a subscription coalesces updates in its own buffer instead of
   * applying backpressure to the member.
   */
  override unsentBytes(): number {
    return 0;
  }

  protected override drained(): void {
    this.#flush();
  }

  /**
   * Sends buffered messages and catches any error. The shared service cache also calls this, and
   * one call's failure must not affect it.
   */
  #flush(): void {
    if (!this.context.longCalls.has(this)) return;
    try {
      this.#send();
    } catch (error) {
      this.#failWith(error);
    }
  }

  #failWith(error: unknown): void {
    this.fail(isRollcallError(error) ? error : this.context.onFault(error));
  }

  #send(): void {
    while (this.writer.hasCapacity()) {
      const bytes = this.#feed.next() ?? this.#effective?.next();
      if (bytes === undefined) break;
      this.writer.write(bytes);
    }
    this.#updateBufferedTotal(this.#feed.size, this.#effective?.outdated);
    if (this.context.waiting.total > SUBSCRIPTIONS_WAITING_MAX) this.#shedBuffered();
    if (this.#effective !== undefined) {
      if (this.#isSnapshotComplete) this.#finishSnapshot();
      return;
    }
    if (this.#isSnapshotComplete && !this.#feed.isSendingSnapshot) this.#finishSnapshot();
    if (this.#feed.needsSnapshot && this.writer.hasCapacity()) this.#requestSnapshot();
  }

  #shedBuffered(): void {
    if (this.#bufferedCount === 0 && this.#retainedView === undefined) return;
    const hasDropped = this.#effective?.dropOutdatedView() ?? this.#feed.dropPendingChanges();
    if (!hasDropped)
      return this.fail(overloadedError('this member holds too much data for slow subscribers'));
    this.#updateBufferedTotal(this.#feed.size, this.#effective?.outdated);
  }

  /**
   * Queues a request for a snapshot of the service. It is submitted in a later event-loop
   * iteration, because the member's API must not be called from inside one of its own callbacks.
   */
  #requestSnapshot(start: 'snapshot' | 'epochChanged' = 'snapshot'): void {
    if (this.#isSnapshotPending) return;
    this.#isSnapshotPending = true;
    this.context.snapshots.enqueue(this, () => {
      this.attachment.submit([{ ...this.#watch, start }]);
    });
  }

  #finishSnapshot(): void {
    this.#isSnapshotPending = false;
    this.#isSnapshotComplete = false;
    this.context.snapshots.release(this);
  }

  #updateBufferedTotal(bufferedCount: number, view?: EffectiveView): void {
    const sharedDelta = adjustViewRefCount(view, 1) - adjustViewRefCount(this.#retainedView, -1);
    this.context.waiting.total += bufferedCount - this.#bufferedCount + sharedDelta;
    this.#bufferedCount = bufferedCount;
    this.#retainedView = view;
  }

  protected override close(reason: 'peerClosed' | 'local'): boolean {
    if (!super.close(reason)) return false;
    this.context.snapshots.release(this);
    this.context.writeBatcher.remove(this.#call);
    this.#effective?.close();
    this.#updateBufferedTotal(0);
    return true;
  }
}
