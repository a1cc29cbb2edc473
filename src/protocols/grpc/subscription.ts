/**
 * One Catalog.Subscribe call. It accepts every delivery immediately, however slowly the client
 * reads. Anything that the connection cannot take is coalesced in the feed, whose size is bounded
 * by the size of the service rather than the number of changes. When the member's total buffer
 * exceeds its limit, buffered changes are dropped in favor of a resync snapshot, and subscribers
 * with nothing to drop are disconnected.
 *
 * Events are forwarded one by one as long as the effective instances equal the registered ones,
 * which needs no copy of the service. Once they differ, the call continues with an EffectiveFeed.
 */

import { filterFrom, serviceProblem } from '../../api/catalog.js';
import type { Party } from '../../api/member-fanout.js';
import { refusalIn } from '../../api/operation.js';
import { RollFeed } from '../../api/subscription-buffer.js';
import type { EffectiveView } from '../../catalog/effective-view.js';
import { servicePath } from '../../codec/instance.js';
import type * as wire from '../../gen/index.js';
import { isRollcallError, overloaded, RollcallError } from '../../model/errors.js';
import { asRevision } from '../../model/ids.js';
import type { InstanceFilter } from '../../model/instance.js';
import { SUBSCRIPTIONS_WAITING_MAX } from '../../model/limits.js';
import type { Delivery, WatchStart } from '../../server/service.js';
import type { GrpcContext } from './context.js';
import { EffectiveFeed, type FeedStart } from './effective-feed.js';
import { partyOf } from './principal.js';
import { AttachedCall } from './stream-writer.js';
import { RollBytes } from './subscribe-encoder.js';
import type { ServerCall } from './wire/call.js';

type Call = ServerCall<wire.SubscribeRequest, unknown>;

export function subscribe(context: GrpcContext, call: Call): RollcallError | undefined {
  const message = call.request;
  const { service, afterRevision } = message;
  const filter = filterFrom(message.filter);
  if (filter instanceof RollcallError) return filter;
  const problem = serviceProblem(service);
  if (problem !== undefined) return problem;
  const path = servicePath(service);
  const feed = new RollFeed(path, new RollBytes(path, filter, context.instances));
  const start = afterRevision === 0 ? 'snapshot' : asRevision(afterRevision);
  const watch = context.history.beginOf(call, watchOf(path, start));
  const target = message.appliesSplits ? undefined : { service, filter, party: partyOf(call) };
  new Subscription(context, call, { feed, watch, target });
  return undefined;
}

/** The request of a subscriber that receives effective instances. */
interface Target {
  readonly service: string;
  readonly filter: InstanceFilter | undefined;
  readonly party: Party;
}

interface Parts {
  readonly feed: RollFeed<Buffer>;
  readonly watch: WatchStart;
  /** Undefined if the client applies splits itself. */
  readonly target: Target | undefined;
}

/**
 * Creates a watch on the service's subtree, including the service node itself, which holds the
 * settings.
 */
function watchOf(path: string, start: WatchStart['start']): WatchStart {
  return { type: 'watch', id: 1, timeoutMs: 0, watch: 1, path, scope: 'subtree', start };
}

const holders = new WeakMap<EffectiveView, number>();

/**
 * Adjusts a view's reference count. Returns the view's size for the first and last reference and 0
 * otherwise, so that a shared view is counted once.
 */
function countHolder(view: EffectiveView | undefined, step: 1 | -1): number {
  if (view === undefined) return 0;
  const before = holders.get(view) ?? 0;
  holders.set(view, before + step);
  return before === 0 || before + step === 0 ? view.instances.length : 0;
}

class Subscription extends AttachedCall {
  readonly #feed: RollFeed<Buffer>;
  readonly #watch: WatchStart;
  readonly #target: Target | undefined;
  /** Takes over from `#feed`, after the messages that are waiting there. */
  #effective: EffectiveFeed | undefined;
  /** The revision that the client resumed from; infinite if its list began with a snapshot here. */
  #resumedFrom: number;
  /** The client has, or is about to get, the registered instances as of the last delivery. */
  #hasRegistered = false;
  /** This subscription's share of the instances buffered on the member. */
  #held = 0;
  #heldView: EffectiveView | undefined;
  /** True from requesting a snapshot until the client has read it. */
  #isAsking = false;
  /** Whether all chunks of the requested snapshot have arrived. */
  #isWhole = false;
  /** Whether any snapshot has arrived completely. */
  #hasSnapshot = false;

  constructor(context: GrpcContext, call: Call, { feed, watch, target }: Parts) {
    super(context, call);
    this.#feed = feed;
    this.#watch = watch;
    this.#target = target;
    const { start } = watch;
    this.#resumedFrom = typeof start === 'number' ? start : Number.POSITIVE_INFINITY;
    if (start === 'snapshot' || start === 'foreign') this.#askSnapshot(start);
    else this.attachment.submit([watch]);
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      const refusal = refusalIn(delivery);
      if (refusal !== undefined) return this.fail(refusal.error);
      if (this.#effective === undefined) this.#checkRouting(delivery);
      const messages =
        this.#effective?.take(delivery) ?? this.#feed.take(delivery, this.outlet.hasRoom());
      for (const bytes of messages) this.outlet.write(bytes);
      if (delivery.type === 'snapshot' && delivery.complete) {
        this.#isWhole = true;
        this.#hasSnapshot = true;
      }
    }
    this.#goOn();
  }

  /** Switches to effective instances unless the delivery can be passed on as it is. */
  #checkRouting(delivery: Delivery): void {
    const target = this.#target;
    const isSnapshot = delivery.type === 'snapshot';
    if (target === undefined) return;
    if (!isSnapshot && delivery.type !== 'events' && delivery.type !== 'bookmark') return;
    if (isSnapshot) {
      this.#hasRegistered = false;
      this.#resumedFrom = Number.POSITIVE_INFINITY;
    }
    const { service, filter, party } = target;
    if (this.context.service.isUnrouted({ service, since: this.#resumedFrom }, party)) {
      this.#hasRegistered ||= isSnapshot ? delivery.complete : !this.#isAsking;
      return;
    }
    const effective = new EffectiveFeed(filter, this.#startAt(delivery));
    this.#effective = effective;
    const live = this.#feed.stop();
    if (live !== undefined) effective.take({ type: 'live', revision: live });
    // Deferred because a sink must not call back into its attachment.
    this.context.ports.defer(() => {
      this.#follow(effective, target).catch((error: unknown) => this.#failWith(error));
    });
  }

  async #follow(effective: EffectiveFeed, { service, party }: Target): Promise<void> {
    if (!this.context.longCalls.has(this)) return;
    await effective.open(this.context.rolls.follow(service, party, () => this.#goOn()));
    this.#goOn();
  }

  #startAt(delivery: Delivery): FeedStart {
    const { needsSnapshot } = this.#feed;
    if (delivery.type === 'snapshot')
      return { resync: delivery.resync || needsSnapshot, isForeign: delivery.isForeign };
    const isFirst = this.#watch.start === 'snapshot' && !this.#hasSnapshot;
    const start = {
      resync: !isFirst,
      isForeign: this.#watch.start === 'foreign' && !this.#hasSnapshot,
    };
    if (delivery.type !== 'events' || !this.#hasRegistered || needsSnapshot) return start;
    const { events, revision } = delivery.batch;
    const isSettingsOnly = events.every(({ path }) => path === this.#watch.path);
    return isSettingsOnly ? { ...start, registeredAt: revision } : start;
  }

  /** Always 0, because this call buffers in its feed instead of applying backpressure. */
  override unsentBytes(): number {
    return 0;
  }

  protected override drained(): void {
    this.#goOn();
  }

  /**
   * Sends buffered messages and catches any error. The shared service cache also calls this, and
   * one call's failure must not affect it.
   */
  #goOn(): void {
    if (!this.context.longCalls.has(this)) return;
    try {
      this.#send();
    } catch (error) {
      this.#failWith(error);
    }
  }

  #failWith(error: unknown): void {
    this.fail(isRollcallError(error) ? error : this.context.fault(error));
  }

  #send(): void {
    while (this.outlet.hasRoom()) {
      const bytes = this.#feed.next() ?? this.#effective?.next();
      if (bytes === undefined) break;
      this.outlet.write(bytes);
    }
    this.#count(this.#feed.size, this.#effective?.outdated);
    if (this.context.waiting.total > SUBSCRIPTIONS_WAITING_MAX) this.#makeRoom();
    if (this.#effective !== undefined) {
      if (this.#isWhole) this.#shown();
      return;
    }
    if (this.#isWhole && !this.#feed.isShowing) this.#shown();
    if (this.#feed.needsSnapshot && this.outlet.hasRoom()) this.#askSnapshot();
  }

  #makeRoom(): void {
    if (this.#held === 0 && this.#heldView === undefined) return;
    const hasDropped = this.#effective?.giveUp() ?? this.#feed.giveUp();
    if (!hasDropped)
      return this.fail(overloaded('this member holds too much data for slow subscribers'));
    this.#count(this.#feed.size, this.#effective?.outdated);
  }

  /**
   * Queues a snapshot request. It is submitted in a later event-loop iteration, because a sink must
   * not call back into its attachment.
   */
  #askSnapshot(start: 'snapshot' | 'foreign' = 'snapshot'): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    this.context.snapshots.enter(this, () => {
      this.attachment.submit([{ ...this.#watch, start }]);
    });
  }

  #shown(): void {
    this.#isAsking = false;
    this.#isWhole = false;
    this.context.snapshots.leave(this);
  }

  #count(held: number, view?: EffectiveView): void {
    const shared = countHolder(view, 1) - countHolder(this.#heldView, -1);
    this.context.waiting.total += held - this.#held + shared;
    this.#held = held;
    this.#heldView = view;
  }

  protected override close(reason: 'peerClosed' | 'local'): boolean {
    if (!super.close(reason)) return false;
    this.context.snapshots.leave(this);
    this.#effective?.close();
    this.#count(0);
    return true;
  }
}
